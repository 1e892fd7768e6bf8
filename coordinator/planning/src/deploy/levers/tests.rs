use super::*;
use crate::deploy::gain::{Gain, ReadTimes};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::package::order::Measured;
use imgcalc_shared::task::Bits;
use serde_json::json;

const IMAGES: u32 = 10_000;

/// The first images are the hardest.
fn answers(wrong: u32) -> Answers {
    Answers::Classes {
        sizes: vec![IMAGES],
        right: Bits::of(&Vec::from_iter((0..IMAGES).map(|image| image >= wrong))),
    }
}

fn cost(bytes: f64, time_us: f64) -> Cost {
    Cost {
        bytes,
        times_us: vec![time_us],
        alone_us: vec![time_us],
    }
}

/// The format loses 0.6 points against a perfect net on JPEG files, and the first net 20.
fn judged(is_confirmed: bool, wrong_in_int8: u32) -> Levers {
    delivered(is_confirmed.then_some(0), true, wrong_in_int8, &[1, 0]).0
}

fn delivered(
    wrong_in_reference: Option<u32>,
    covers_reference: bool,
    wrong_in_int8: u32,
    steps: &[usize],
) -> (Levers, Delivery) {
    let (digest, images) = (Digest::of(b""), Subset::first(0, 0, IMAGES));
    let package = json!({
        "name": "n", "format": "1x1-b8-k4-q20", "size": {"height": 8, "width": 8}, "channels": 1, "classes": [],
        "accuracy": 0, "images": 0, "dataset": digest, "task": digest,
    });
    let net =
        json!({"package": package, "net": {"name": "resnet18"}, "storage": "1x1-b8-k4-q20", "weights": []});
    let order = serde_json::from_value(json!({
        "base": "", "precisions": ["float32", "int8"], "images": images, "validation": images, "compared": images, "reference": "jpeg-75",
        "nets": [net, net], "serving": {"device": "cpu", "cores": 1, "batch": 32},
    }));
    let measured = |wrong, cost| Measured {
        file: "".into(),
        answers: Some(answers(wrong)),
        confidences: (0..IMAGES).map(|image| image as f32).collect(),
        logit_difference: None,
        validated: None,
        cost,
    };
    let delivery = Delivery {
        serving: imgcalc_shared::serving::Serving::one_core(32),
        precisions: Vec::new(),
        packages: vec![
            vec![
                measured(60, cost(600.0, 100.0)),
                measured(wrong_in_int8, cost(600.0, 50.0)),
            ],
            vec![
                measured(2000, cost(100.0, 20.0)),
                measured(2000, cost(100.0, 10.0)),
            ],
        ],
        reference: vec![cost(900.0, 400.0), cost(900.0, 200.0)],
        replaced_net: Some(cost(600.0, 25.0)),
        unconverted: Some(cost(900.0, 150.0)),
    };
    let limit = LossLimit {
        jpeg: wrong_in_reference.map(answers),
        covers_reference,
        groups: Vec::new(),
        validation: images,
        images,
        measure: Measure::default(),
        lose: 0.01,
    };
    let levers = Levers::judge(&order.unwrap(), &delivery, &limit, steps, false);
    (levers, delivery)
}

#[test]
fn the_gain_counts_reading_on_both_sides_and_keeps_packing_apart() {
    let (levers, delivery) = delivered(Some(0), true, 70, &[1, 0]);
    let read_times = ReadTimes {
        reference_us: 100.0,
        deployed_us: 100.0,
        unpacked_us: 4600.0,
    };
    let gain = Gain::of(&levers, &delivery, Some(read_times)).unwrap();
    let parts = gain.speedup_parts;
    assert!((gain.speedup - 500.0 / 120.0).abs() < 1e-9, "{gain:?}");
    assert_eq!(
        [parts.format, parts.net, parts.packing, gain.speedup_unconverted],
        [4.0, 0.625, 10.0, 2.0].map(Some)
    );
    let in_memory = Gain::of(&levers, &delivery, None).unwrap();
    assert_eq!(
        (in_memory.speedup.round(), in_memory.speedup_parts.packing),
        (20.0, None)
    );
}

#[test]
fn the_loss_of_a_confirmed_format_counts_towards_the_limit() {
    assert_eq!(judged(false, 120).verdict, Verdict::Holds);
    assert_eq!(judged(true, 120).verdict, Verdict::Refused);
}

#[test]
fn the_format_is_not_credited_with_the_gain_of_int8() {
    let levers = judged(true, 70);
    let speedups = levers
        .rows
        .iter()
        .map(|row| [row.speedup, row.speedup_same_precision].map(|times| times.unwrap().round() as u8));
    assert_eq!(
        Vec::from_iter(speedups),
        [[1, 1], [2, 1], [4, 4], [8, 4], [10, 10], [20, 10]]
    );
    let effect = levers.cascade.unwrap();
    assert_eq!(
        (effect.sure, effect.bytes.round(), effect.accuracy),
        (0.8, 200.0, 0.993)
    );
}

#[test]
fn a_weak_reference_lets_no_lever_spend_the_lead_of_the_net() {
    for covers_reference in [false, true] {
        let judged = |wrong_in_int8, steps| delivered(Some(9_400), covers_reference, wrong_in_int8, steps).0;
        let levers = judged(70, &[1, 0]);
        let deployed = levers.rows.last().unwrap();
        assert!(deployed.incremental && deployed.difference > Some(0.9));
        assert!(deployed.difference_from_net_low > Some(-0.01), "{deployed:?}");
        assert_eq!(levers.cascade.unwrap().accuracy, 0.993);
        assert_eq!(judged(300, &[1, 0]).verdict, Verdict::Refused);
        // A limit on the latency has left only the small net.
        assert_eq!(judged(70, &[1]).verdict, Verdict::Refused);
    }
}

#[test]
fn a_better_reference_limits_the_levers_only_if_the_build_has_promised_that() {
    let judged = |covers_reference| delivered(Some(0), covers_reference, 120, &[1, 0]).0;
    assert_eq!(judged(true).verdict, Verdict::Refused);
    let levers = judged(false);
    assert_eq!(levers.verdict, Verdict::Holds);
    assert!(levers.cascade.is_some() && !levers.lose_covers_reference);
}
