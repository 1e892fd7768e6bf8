//! Trainings that are split into legs give the same result as unsplit ones, and a copy can continue from any leg.

use crate::support;
use crate::support::*;
use imgcalc_engine::{Course, EngineError, Init, Position, Trained, Wish};
use imgcalc_shared::task::EpochRange;
use imgcalc_shared::training::{Augment, Hyper, Net, Normalisation, Optimizer, Representation, Schedule};

/// Uses everything that depends on the position in the training: warm-up, schedule and random draws.
fn hyper_of(optimizer: Optimizer) -> Hyper {
    Hyper {
        learning_rate: if optimizer == Optimizer::AdamW { 0.01 } else { 0.1 },
        optimizer,
        schedule: Schedule::Cosine,
        warmup_epochs: 3,
        augment: Augment {
            horizontal_flip: 0.5,
            vertical_flip: 0.2,
            crop: 0.6,
            translation: 0.4,
            cutout: 0.4,
            brightness: 0.1,
            contrast: 0.2,
            ..Augment::default()
        },
        ..hyper(6)
    }
}

/// Trainings that together cover both optimisers and both inputs.
fn hypers() -> [Hyper; 2] {
    let on_pictures = Hyper {
        representation: Representation::Picture(Normalisation::default()),
        ..hyper_of(Optimizer::AdamW)
    };
    [hyper_of(Optimizer::Sgd), on_pictures]
}

fn leg(hyper: &Hyper, after: u32, until: u32) -> Course<'_> {
    Course {
        hyper,
        leg: Some(EpochRange { after, until }),
        team: None,
    }
}

/// Runs the legs between these epochs, each starting from the previous leg's state.
fn in_legs(hyper: &Hyper, data: &TrainData, first: Init, ends: &[u32]) -> Trained {
    let (mut state, mut curve) = (None::<Vec<u8>>, Vec::new());
    let mut last = None;
    for pair in ends.windows(2) {
        let init = state.as_deref().map_or(first, Init::State);
        let (trained, kept) = run(leg(hyper, pair[0], pair[1]), data, init, None).unwrap();
        let epochs: Vec<u32> = trained.curve.iter().map(|point| point.epoch).collect();
        assert_eq!(epochs, (pair[0] + 1..=pair[1]).collect::<Vec<u32>>());
        assert_eq!(trained.test_accuracy.is_some(), pair[1] == hyper.epochs);
        let reported = kept.reports.iter().map(|report| (report.epoch, report.epochs));
        assert!(reported.clone().all(|(_, all)| all == hyper.epochs));
        assert_eq!(reported.map(|(done, _)| done).min(), Some(pair[0]));
        curve.extend(trained.curve.clone());
        state = trained.state.clone();
        last = Some(trained);
    }
    Trained {
        curve,
        ..last.unwrap()
    }
}

/// Results are compared without their states, because an unsplit training has none and each leg has a different one.
fn stateless(trained: Trained) -> Trained {
    Trained {
        state: None,
        ..trained
    }
}

#[test]
fn a_training_in_legs_equals_a_whole_one_bit_for_bit() {
    setup();
    let data = data(6, 2);
    for hyper in hypers() {
        let optimizer = hyper.optimizer;
        let (whole, _) = run(&hyper, &data, Init::Scratch, None).unwrap();
        assert!(whole.state.is_none() && whole.test_accuracy.is_some());
        for ends in [&[0, 2, 5, 6][..], &[0, 6], &[0, 1, 2, 3, 4, 5, 6]] {
            let cut = in_legs(&hyper, &data, Init::Scratch, ends);
            assert!(stateless(cut) == whole, "{optimizer:?} {ends:?}");
        }
        // The same holds for a training that starts from weights.
        let first = Init::Weights(&whole.weights);
        let (whole, _) = run(&hyper, &data, first, None).unwrap();
        assert!(
            stateless(in_legs(&hyper, &data, first, &[0, 4, 6])) == whole,
            "{optimizer:?} from weights"
        );
    }
}

#[test]
fn a_leg_stopped_in_its_middle_and_resumed_equals_an_uninterrupted_one() {
    setup();
    let data = data(6, 2);
    for hyper in hypers() {
        let optimizer = hyper.optimizer;
        let (first, _) = run(leg(&hyper, 0, 2), &data, Init::Scratch, None).unwrap();
        let first = first.state.unwrap();
        let second = leg(&hyper, 2, 5);
        let (undisturbed, kept) = run(second, &data, Init::State(&first), None).unwrap();
        for at in [position(2, 3), position(3, 0), position(4, 5)] {
            let checkpoint = checkpoint_at(second, &data, Init::State(&first), at);
            let (resumed, _) = run(second, &data, Init::Scratch, Some(&checkpoint)).unwrap();
            assert!(resumed == undisturbed, "{optimizer:?} stopped at {at:?}");
        }
        // A finished leg is not trained again.
        let (at, end) = kept.checkpoints.last().unwrap();
        assert_eq!(*at, position(5, 0));
        let (again, kept) = run(second, &data, Init::Scratch, Some(end)).unwrap();
        assert!(again == undisturbed && kept.reports.is_empty());
    }
}

/// The checkpoint of a training that is stopped at this position.
fn checkpoint_at(course: Course, data: &TrainData, init: Init, at: Position) -> Vec<u8> {
    let mut keeper = Keeper {
        at: vec![(at, Wish::CheckpointAndStop)],
        ..Keeper::default()
    };
    let stopped = train(&net(), course, data, init, None, &mut keeper);
    assert!(matches!(stopped, Err(EngineError::Stopped)));
    let (last, checkpoint) = keeper.checkpoints.pop().unwrap();
    assert_eq!(last, at);
    checkpoint
}

#[test]
fn a_copy_continues_with_its_own_hyper_parameters_and_can_be_cut_too() {
    setup();
    let data = data(6, 2);
    let origin = hyper_of(Optimizer::AdamW);
    let (first, _) = run(leg(&origin, 0, 2), &data, Init::Scratch, None).unwrap();
    let state = first.state.unwrap();
    let continued = |hyper: &Hyper, ends: &[u32]| {
        let trained = in_legs(hyper, &data, Init::State(&state), ends);
        assert!(trained.curve.iter().all(|point| point.loss.is_finite()));
        stateless(trained)
    };
    let same = continued(&origin, &[2, 6]);
    let slower = Hyper {
        learning_rate: 0.001,
        ..origin.clone()
    };
    // This changes the number of steps, so the optimiser's own step count must be stored with its state.
    let smaller_batches = Hyper {
        batch_size: 9,
        ..origin.clone()
    };
    let other_order = Hyper {
        seed: 8,
        ..origin.clone()
    };
    // A different optimiser cannot use this state, so its own state and step count start from zero.
    let other_optimizer = hyper_of(Optimizer::Sgd);
    for hyper in [slower, smaller_batches, other_order, other_optimizer] {
        let whole = continued(&hyper, &[2, 6]);
        assert!(whole.weights != same.weights, "{hyper:?}");
        assert!(continued(&hyper, &[2, 3, 6]) == whole, "{hyper:?} cut");
        let checkpoint = checkpoint_at(leg(&hyper, 2, 6), &data, Init::State(&state), position(3, 2));
        let (resumed, _) = run(leg(&hyper, 2, 6), &data, Init::Scratch, Some(&checkpoint)).unwrap();
        assert!(stateless(resumed) == whole, "{hyper:?} resumed");
    }
}

#[test]
fn a_new_optimiser_does_not_undo_what_a_copy_has_learnt() {
    setup();
    let data = data(6, 2);
    let origin = Hyper {
        augment: Augment::default(),
        ..hyper_of(Optimizer::Sgd)
    };
    let (first, _) = run(leg(&origin, 0, 4), &data, Init::Scratch, None).unwrap();
    let hyper = Hyper {
        learning_rate: 0.002,
        optimizer: Optimizer::AdamW,
        ..origin
    };
    let state = first.state.unwrap();
    let (continued, _) = run(leg(&hyper, 4, 6), &data, Init::State(&state), None).unwrap();
    assert!(
        continued.curve[0].loss < first.curve[2].loss,
        "{:?} after {:?}",
        continued.curve,
        first.curve
    );
}

#[test]
fn the_check_for_guessing_covers_all_legs() {
    setup();
    // 30 steps per epoch, so 34 epochs exceed 1,000 steps. With a learning rate of 0, nothing is learnt.
    let data = TrainData {
        train: samples(90, 3, 1, 1),
        ..data(3, 1)
    };
    let dead = Hyper {
        learning_rate: 0.0,
        batch_size: 3,
        ..hyper(40)
    };
    let (first, _) = run(leg(&dead, 0, 33), &data, Init::Scratch, None).unwrap();
    let state = first.state.unwrap();
    let evidence = |result: Result<_, EngineError>| match result.map(|_| ()).unwrap_err() {
        EngineError::Numeric { epoch, evidence, .. } => (epoch, evidence),
        other => panic!("{other}"),
    };
    let cut = evidence(run(leg(&dead, 33, 40), &data, Init::State(&state), None));
    assert_eq!(cut.0, 34);
    assert_eq!(cut, evidence(run(&dead, &data, Init::Scratch, None)));
    // A net that has learnt something passes, even if its last leg learns nothing.
    let alive = Hyper {
        learning_rate: 0.05,
        ..dead.clone()
    };
    let (first, _) = run(leg(&alive, 0, 2), &data, Init::Scratch, None).unwrap();
    assert!(first.accuracy > 0.6, "{}", first.accuracy);
    let state = first.state.unwrap();
    run(leg(&dead, 2, 40), &data, Init::State(&state), None).unwrap();
}

#[test]
fn a_damaged_or_foreign_state_is_refused_with_the_reason() {
    setup();
    let data = data(6, 2);
    let hyper = hyper_of(Optimizer::AdamW);
    let (first, kept) = run(leg(&hyper, 0, 2), &data, Init::Scratch, None).unwrap();
    let state = first.state.unwrap();
    let refusal = |net: &Net, data: &TrainData, course: Course, init: Init| {
        let mut keeper = Keeper::default();
        train(net, course, data, init, None, &mut keeper)
            .map(|_| ())
            .unwrap_err()
    };
    let refused = |net: &Net, data: &TrainData, bytes: &[u8], words: &str| {
        let error = refusal(net, data, leg(&hyper, 2, 4), Init::State(bytes));
        assert!(
            matches!(&error, EngineError::BadWeights(reason) if reason.contains(words)),
            "{words}: {error}"
        );
    };
    for position in (0..state.len()).step_by(499).chain([state.len() - 1]) {
        let mut damaged = state.clone();
        damaged[position] ^= 1 << (position % 8);
        refused(&net(), &data, &damaged, "the state of a training");
    }
    for len in [0, 8, state.len() / 2, state.len() - 1] {
        refused(&net(), &data, &state[..len], "the state of a training");
    }
    let wider = Net::SmallResnet {
        width: 5,
        blocks: vec![1, 1],
    };
    refused(&wider, &data, &state, "differ in the net");
    refused(&net(), &support::data(6, 1), &state, "differ in the image shape");
    let mut other = data.clone();
    other.classes += 1;
    refused(&net(), &other, &state, "differ in the number of classes");
    let mut other = data.clone();
    other.train.labels.swap(0, 1);
    refused(&net(), &other, &state, "differ in the training images");
    let mut other = data.clone();
    other.train.values[5] += 1;
    refused(&net(), &other, &state, "these training images");
    refused(&net(), &data, &first.weights, "not \"imgcalc-checkpoint\"");
    // States from a different epoch, and from the middle of an epoch.
    refused(
        &net(),
        &data,
        &kept.checkpoints[0].1,
        "not the state after epoch 2",
    );
    let middle = checkpoint_at(leg(&hyper, 0, 3), &data, Init::Scratch, position(2, 1));
    refused(&net(), &data, &middle, "not the state after epoch 2");

    let bad_data = |course: Course, init: Init| {
        let error = refusal(&net(), &data, course, init);
        assert!(matches!(&error, EngineError::BadData(_)), "{error}");
    };
    bad_data(leg(&hyper, 2, 4), Init::Scratch);
    bad_data(leg(&hyper, 2, 4), Init::Weights(&first.weights));
    for (after, until) in [(2, 2), (3, 2), (2, 7)] {
        bad_data(leg(&hyper, after, until), Init::State(&state));
    }
    // An unsplit training cannot continue from a state.
    let error = refusal(&net(), &data, (&hyper).into(), Init::State(&state));
    assert!(matches!(error, EngineError::BadWeights(_)), "{error}");
}

#[test]
fn a_checkpoint_of_one_leg_is_refused_by_every_other_and_by_the_whole() {
    setup();
    let data = data(6, 1);
    let hyper = hyper(4);
    let (_, mut kept) = run(leg(&hyper, 0, 3), &data, Init::Scratch, None).unwrap();
    let checkpoint = kept.checkpoints.remove(1).1;
    for course in [leg(&hyper, 0, 4), leg(&hyper, 1, 3), (&hyper).into()] {
        let error = run(course, &data, Init::Scratch, Some(&checkpoint));
        let error = error.map(|_| ()).unwrap_err();
        assert!(
            matches!(&error, EngineError::BadCheckpoint(reason) if reason.contains("leg")),
            "{error}"
        );
    }
}
