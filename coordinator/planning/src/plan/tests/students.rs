//! The whole choice on made-up images, whose true losses are known from a much larger sample.

use imgcalc_shared::dataset::Subset;
use imgcalc_shared::random::Random;
use imgcalc_shared::task::{Answers, BatchTimes, Bits, StepCost};

use crate::confirm::Confirm;
use crate::methods::students::price::Usage;
use crate::methods::students::proof::{Proof, sequence};
use crate::methods::students::sample::{Candidate, Path, Sample, StepAnswers};
use crate::testing;

const LOSE: f64 = 0.03;
const TESTED: u32 = 600;
const RUNS: usize = 300;

/// An image is a number whose sign is its class. The model sees it with noise, and every other step adds its own. `overconfident` is
/// the share of images that students get wrong with full confidence.
fn sample(images: u32, is_labelled: bool, overconfident: f64, random: &mut Random) -> Sample {
    let real: Vec<f64> = (0..images).map(|_| random.symmetric(1.0)).collect();
    let seen: Vec<f64> = real.iter().map(|value| value + random.symmetric(0.1)).collect();
    let classes = |values: &[f64]| Vec::from_iter(values.iter().map(|value| vec![u16::from(*value > 0.0)]));
    let truth = classes(if is_labelled { &real } else { &seen });
    let mut step = |(keep, noise, net_us): (u16, f64, f64)| {
        let own = seen.iter().map(|value| {
            if keep > 0 && random.symmetric(1.0).abs() < overconfident {
                -value
            } else {
                value + random.symmetric(noise)
            }
        });
        let own: Vec<f64> = own.collect();
        let said = classes(&own);
        let right: Vec<bool> = said.iter().zip(&truth).map(|(a, b)| a == b).collect();
        StepAnswers {
            said,
            lost: Vec::new(),
            keep,
            judged: Answers::Classes {
                sizes: vec![images],
                right: Bits::of(&right),
            },
            confidences: own.iter().map(|value| value.abs() as f32).collect(),
            second_guesses: Vec::new(),
            cost: StepCost {
                first_us: 60.0,
                later_us: 1.0,
                converted_us: 1.0,
                net: BatchTimes::each(net_us),
            },
        }
    };
    Sample {
        has_class_labels: is_labelled,
        students: [(1, 0.6, 3.0), (2, 0.35, 10.0), (3, 0.3, 40.0)]
            .map(&mut step)
            .into(),
        lasts: [(0, 0.0, 1000.0), (0, 0.06, 500.0)].map(&mut step).into(),
        converted: [(0, 0.02, 1000.0), (0, 0.07, 500.0)].map(&mut step).into(),
        students_on_pixels: Vec::new(),
        lasts_on_pixels: Vec::new(),
        usage: Usage::SINGLE,
        has_fine_thresholds: true,
        other_proof: None,
        changes_per_risk: None,
        images: (0..images).collect(),
        truth,
        rule: None,
        groups: Vec::new(),
    }
}

fn request(is_labelled: bool) -> Confirm {
    let mut request = Confirm {
        lose: LOSE,
        images: Subset::first(0, 0, TESTED),
        ..testing::confirmation(&testing::build())
    };
    request.terms.as_mut().unwrap().counts_changes = !is_labelled;
    request
}

fn loss(sample: &Sample, cascade: &Candidate, path: Path) -> f64 {
    let wrong = |cascade, path| {
        sample
            .said(cascade, path)
            .zip(&sample.truth)
            .filter(|(a, b)| a != b)
            .count() as f64
    };
    (wrong(cascade, path) - wrong(&Candidate::default(), Path::Source)) / sample.images.len() as f64
}

#[test]
fn the_whole_choice_is_wrong_in_at_most_one_run_of_twenty() {
    for (is_labelled, overconfident, speedup_min) in [(false, 0.0, 3.0), (true, 0.04, 1.2)] {
        let mut random = Random::new(1, "chains");
        let mut draw = |images| sample(images, is_labelled, overconfident, &mut random);
        let all = draw(40_000);
        let request = request(is_labelled);
        let mut wrong = 0;
        let mut speedup = 0.0;
        for _ in 0..RUNS {
            let choice = draw(200);
            let candidates = sequence(&choice, request.search_loss(), Path::Converted).candidates;
            let tested = draw(TESTED);
            if let Some((cascade, path)) =
                Proof::of(&tested, &choice, &candidates, &request).fastest(false, |_| true)
            {
                wrong += usize::from(loss(&all, cascade, Path::Source).max(loss(&all, cascade, path)) > LOSE);
                speedup += tested.speedup(cascade, path) / RUNS as f64;
            }
        }
        assert!(
            20 * wrong <= RUNS && speedup > speedup_min,
            "{is_labelled} {overconfident}: {wrong} wrong, {speedup}×"
        );
    }
}

#[test]
fn labels_for_the_disputed_images_prove_as_much_as_all() {
    let draw = |is_labelled| sample(TESTED, is_labelled, 0.0, &mut Random::new(2, "labels"));
    let whole = draw(true);
    let mut few = draw(false);
    let candidates = sequence(&few, LOSE, Path::Source).candidates;
    let disputed = few.disputed(&candidates);
    assert!((10..150).contains(&disputed.len()), "{}", disputed.len());
    for (image, _) in disputed {
        few.truth[image as usize].clone_from(&whole.truth[image as usize]);
    }
    for cascade in &candidates {
        for path in [Path::Source, Path::Converted] {
            assert_eq!(loss(&few, cascade, path), loss(&whole, cascade, path));
        }
    }
}
