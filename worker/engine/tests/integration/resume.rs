//! Trainings that are stopped and resumed, and damaged checkpoints.

use crate::support::*;
use imgcalc_engine::{EngineError, Init, Position, Wish};
use imgcalc_shared::training::{Hyper, Net, Normalisation, Representation};

#[test]
fn a_training_resumed_at_any_epoch_equals_an_uninterrupted_one_bit_for_bit() {
    setup();
    let data = data(6, 2);
    let picture = Representation::Picture(Normalisation::default());
    // The gate learns until the middle of the second epoch.
    let gated = Representation::Gated { selected: 2 };
    for representation in [Representation::Coefficients, picture, gated] {
        let hyper = Hyper {
            representation,
            ..hyper(4)
        };
        let (whole, kept) = run(&hyper, &data, Init::Scratch, None).unwrap();
        assert_eq!(kept.checkpoints.len(), 4);
        for (epoch, (_, checkpoint)) in kept.checkpoints.iter().enumerate() {
            let (resumed, again) = run(&hyper, &data, Init::Scratch, Some(checkpoint)).unwrap();
            let place = format!("{representation:?} after epoch {}", epoch + 1);
            assert!(resumed == whole, "{place}");
            assert!(again.checkpoints == kept.checkpoints[epoch + 1..], "{place}");
        }
    }
}

#[test]
fn a_training_stopped_at_any_step_and_resumed_equals_an_uninterrupted_one_bit_for_bit() {
    setup();
    // Enough steps for the losses to be read from the device several at a time.
    let data = TrainData {
        train: samples(300, 6, 2, 1),
        ..data(6, 2)
    };
    // The tests of legs stop a training on coefficients in the middle of an epoch.
    let hyper = Hyper {
        batch_size: 8,
        representation: Representation::Picture(Normalisation::default()),
        ..hyper(3)
    };
    let (whole, kept) = run(&hyper, &data, Init::Scratch, None).unwrap();
    let steps = kept.reports[0].steps;
    // Knuth's generator, so that every run tests the same positions.
    let mut state = 5_u64;
    let mut below = |n: u64| {
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (state >> 33) % n
    };
    for round in 0..6 {
        let mut stops: Vec<u64> = (0..3).map(|_| 1 + below(3 * steps - 1)).collect();
        stops.sort_unstable();
        stops.dedup();
        let places: Vec<Position> = stops
            .iter()
            .map(|stop| position((stop / steps) as u32, stop % steps))
            .collect();
        let mut resume: Option<Vec<u8>> = None;
        for &at in &places {
            let mut keeper = Keeper {
                at: vec![(at, Wish::CheckpointAndStop)],
                ..Keeper::default()
            };
            let stopped = train(
                &net(),
                &hyper,
                &data,
                Init::Scratch,
                resume.as_deref(),
                &mut keeper,
            );
            assert!(
                matches!(stopped, Err(EngineError::Stopped)),
                "round {round}: {at:?}"
            );
            let (last, bytes) = keeper.checkpoints.pop().unwrap();
            assert_eq!(last, at, "round {round}");
            resume = Some(bytes);
        }
        let (resumed, again) = run(&hyper, &data, Init::Scratch, resume.as_deref()).unwrap();
        assert!(resumed == whole, "round {round}: stopped at {places:?}");
        assert!(
            again.checkpoints.last() == kept.checkpoints.last(),
            "round {round}: {places:?}"
        );
    }
}

#[test]
fn a_checkpoint_in_the_middle_of_an_epoch_does_not_change_the_result() {
    setup();
    let data = data(6, 1);
    let (whole, _) = run(&hyper(2), &data, Init::Scratch, None).unwrap();
    let mut keeper = Keeper {
        at: (1..6).map(|step| (position(1, step), Wish::Checkpoint)).collect(),
        ..Keeper::default()
    };
    let trained = train(&net(), &hyper(2), &data, Init::Scratch, None, &mut keeper).unwrap();
    assert!(trained == whole);
    let places: Vec<Position> = keeper.checkpoints.iter().map(|(position, _)| *position).collect();
    assert_eq!(
        places,
        [(1, 0), (1, 1), (1, 2), (1, 3), (1, 4), (1, 5), (2, 0)].map(|(epoch, step)| position(epoch, step))
    );
}

#[test]
fn a_training_stopped_before_its_first_step_stores_nothing() {
    setup();
    let mut keeper = Keeper {
        at: vec![(position(0, 0), Wish::CheckpointAndStop)],
        ..Keeper::default()
    };
    let stopped = train(&net(), &hyper(1), &data(3, 1), Init::Scratch, None, &mut keeper);
    assert!(matches!(stopped, Err(EngineError::Stopped)));
    assert!(keeper.checkpoints.is_empty());
}

/// To change a file format, increment its version and regenerate these files with `IMGCALC_REGENERATE=1`.
#[test]
fn the_golden_checkpoint_and_weights_are_read() {
    setup();
    let data = data(6, 2);
    let path = |name| format!("{}/tests/golden/{name}.safetensors", env!("CARGO_MANIFEST_DIR"));
    let (whole, kept) = run(&hyper(3), &data, Init::Scratch, None).unwrap();
    if std::env::var_os("IMGCALC_REGENERATE").is_some() {
        std::fs::write(path("checkpoint"), &kept.checkpoints[1].1).unwrap();
        std::fs::write(path("weights"), &whole.weights).unwrap();
    }
    let [checkpoint, weights] = ["checkpoint", "weights"].map(|name| std::fs::read(path(name)).unwrap());
    let (resumed, _) = run(&hyper(3), &data, Init::Scratch, Some(&checkpoint)).unwrap();
    // Sums on another machine may differ in their last bits.
    assert!((resumed.curve[2].loss - whole.curve[2].loss).abs() < 1e-3);
    let found = |weights: &[u8]| predict(&net(), weights, &data.validation).unwrap();
    assert_eq!(found(&weights), found(&whole.weights));
}

#[test]
fn any_flipped_bit_or_lost_byte_of_a_checkpoint_is_an_error() {
    setup();
    let data = TrainData {
        test: None,
        ..data(3, 1)
    };
    let checkpoint = run(&hyper(1), &data, Init::Scratch, None)
        .unwrap()
        .1
        .checkpoints
        .remove(0)
        .1;
    let refused = |bytes: &[u8]| {
        let error = run(&hyper(1), &data, Init::Scratch, Some(bytes))
            .map(|_| ())
            .unwrap_err();
        assert!(matches!(&error, EngineError::BadCheckpoint(_)), "{error}");
    };
    let header = 8 + u64::from_le_bytes(checkpoint[..8].try_into().unwrap()) as usize;
    let positions = (0..16)
        .chain((16..header).step_by(23))
        .chain((header..checkpoint.len()).step_by(499));
    for position in positions.chain([header - 1, header, checkpoint.len() - 1]) {
        let mut damaged = checkpoint.clone();
        damaged[position] ^= 1 << (position % 8);
        refused(&damaged);
    }
    for len in [0, 7, 8, 9, header - 1, header, checkpoint.len() - 1] {
        refused(&checkpoint[..len]);
    }
    refused(&[checkpoint.as_slice(), &[0]].concat());
}

#[test]
fn a_checkpoint_or_weights_of_something_else_are_refused_with_the_reason() {
    setup();
    let data = data(6, 1);
    let (trained, mut kept) = run(&hyper(2), &data, Init::Scratch, None).unwrap();
    let checkpoint = kept.checkpoints.remove(0).1;
    let reason = |hyper: &Hyper, data: &TrainData, resume: &[u8]| {
        run(hyper, data, Init::Scratch, Some(resume))
            .map(|_| ())
            .unwrap_err()
            .to_string()
    };
    assert!(reason(&Hyper { seed: 8, ..hyper(2) }, &data, &checkpoint).contains("hyper-parameters"));
    let mut other = data.clone();
    other.train.values[5] += 1;
    assert!(reason(&hyper(2), &other, &checkpoint).contains("training images"));
    assert!(reason(&hyper(2), &data, &trained.weights).contains("not \"imgcalc-checkpoint\""));

    let wider = Net::SmallResnet {
        width: 5,
        blocks: vec![1, 1],
    };
    let init = Init::Weights(&trained.weights);
    let error = train(&wider, &hyper(1), &data, init, None, &mut Keeper::default()).unwrap_err();
    assert!(
        matches!(&error, EngineError::BadWeights(reason) if reason.contains("width: 4")),
        "{error}"
    );
    let error = run(&hyper(1), &data, Init::Weights(&checkpoint), None)
        .map(|_| ())
        .unwrap_err();
    assert!(matches!(error, EngineError::BadWeights(_)), "{error}");
}
