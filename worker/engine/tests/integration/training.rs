//! Trains tiny nets on toy problems: they learn, results are repeatable, and invalid input is refused.

use crate::support::*;
use imgcalc_engine::{EngineError, Init, Wish};
use imgcalc_shared::training::{Hyper, Normalisation, Representation};

/// Images of one block of noise. `mark` changes the 64 values of an image according to its class.
fn marked(classes: u16, mark: fn(&mut [i16], u16)) -> TrainData {
    let split = |images: u16, seed| {
        let mut split = samples(images.into(), 8, 8, seed);
        // The brighter pixels of `samples` would give the class away.
        split
            .values
            .iter_mut()
            .for_each(|value| *value = (*value + 32) % 100);
        split.labels = (0..images).map(|image| image % classes).collect();
        for (values, &label) in split.values.chunks_mut(64).zip(&split.labels) {
            mark(values, label);
        }
        split
    };
    TrainData {
        train: split(480, 1),
        validation: split(96, 2),
        test: None,
        classes,
    }
}

#[test]
fn a_gate_selects_the_channels_that_tell_the_class_and_closes_the_others() {
    setup();
    let mut data = marked(4, |values, label| {
        values[37] += 200 * (label % 2) as i16;
        values[62] += 200 * (label / 2) as i16;
    });
    let hyper = Hyper {
        representation: Representation::Gated { selected: 2 },
        ..hyper(6)
    };
    let (trained, keeper) = run(&hyper, &data, Init::Scratch, None).unwrap();
    let note = keeper.notes.concat();
    assert!(note.ends_with("[37, 62]") || note.ends_with("[62, 37]"), "{note}");
    assert!(trained.accuracy > 0.9, "{:?}", trained.curve);
    assert_eq!(trained.top5_accuracy, None);

    let values = data.validation.values.iter_mut().enumerate();
    for (_, value) in values.filter(|(at, _)| ![37, 62].contains(&(at % 64))) {
        *value *= 100;
    }
    let (disturbed, _) = run(&hyper, &data, Init::Scratch, None).unwrap();
    assert_eq!(disturbed.accuracy, trained.accuracy);
}

#[test]
fn top5_accuracy_counts_the_five_most_probable_classes_and_survives_a_resumption() {
    setup();
    // Identical images get the same five classes, and each of the eight classes is equally frequent.
    let data = marked(8, |values, _| values.fill(1));
    let (trained, keeper) = run(&hyper(1), &data, Init::Scratch, None).unwrap();
    assert_eq!((trained.accuracy, trained.top5_accuracy), (0.125, Some(0.625)));
    let (resumed, _) = run(&hyper(1), &data, Init::Scratch, Some(&keeper.checkpoints[0].1)).unwrap();
    assert_eq!(resumed.top5_accuracy, trained.top5_accuracy);
}

#[test]
fn a_separable_problem_is_learnt() {
    setup();
    let data = data(9, 1);
    let (trained, keeper) = run(&hyper(6), &data, Init::Scratch, None).unwrap();
    assert!(
        trained.accuracy > 0.9 && trained.test_accuracy.unwrap() > 0.9,
        "{:?}",
        trained.curve
    );
    assert!(trained.loss < trained.curve[0].loss);
    assert_eq!(
        (trained.curve.len(), trained.curve[5].accuracy),
        (6, trained.accuracy)
    );

    let found = predict(&net(), &trained.weights, data.test.as_ref().unwrap()).unwrap();
    let right = found
        .iter()
        .zip(&data.test.unwrap().labels)
        .filter(|(a, b)| a == b)
        .count();
    assert_eq!(right as f64 / 30.0, trained.test_accuracy.unwrap());

    let last = keeper.reports.last().unwrap();
    assert_eq!((last.epoch, last.epochs, last.step, last.steps), (6, 6, 0, 6));
    assert_eq!((last.loss, last.accuracy), (trained.loss, Some(trained.accuracy)));
    assert!(keeper.reports.len() == 36 && keeper.reports.iter().all(|report| report.images_per_second > 0.0));
}

#[test]
fn equal_seeds_give_equal_weights_and_different_seeds_do_not() {
    setup();
    let data = data(6, 1);
    let weights = |seed| {
        run(&Hyper { seed, ..hyper(2) }, &data, Init::Scratch, None)
            .unwrap()
            .0
            .weights
    };
    assert!(weights(1) == weights(1));
    assert!(weights(1) != weights(2));
}

#[test]
fn a_net_for_pictures_learns_and_its_weights_cannot_start_a_training_on_coefficients() {
    setup();
    let hyper = |epochs, representation| Hyper {
        representation,
        ..hyper(epochs)
    };
    let picture = Representation::Picture(Normalisation::default());
    let data = data(12, 2);
    let before = run(&hyper(6, picture), &data, Init::Scratch, None).unwrap().0;
    assert!(before.accuracy > 0.8, "{}", before.accuracy);
    let found = predict(&net(), &before.weights, &data.validation).unwrap();
    let pairs = found.iter().zip(&data.validation.labels);
    assert_eq!(
        pairs.filter(|(a, b)| a == b).count() as f64 / 30.0,
        before.accuracy
    );
    assert!(run(&hyper(1, picture), &data, Init::Weights(&before.weights), None).is_ok());
    let other = hyper(1, Representation::Coefficients);
    let refused = run(&other, &data, Init::Weights(&before.weights), None);
    let error = refused.err().map(|error| error.to_string()).unwrap_or_default();
    assert!(error.contains("training.input"), "{error}");
}

#[test]
fn a_training_can_start_from_weights_of_another_size_and_format() {
    setup();
    let before = run(&hyper(6), &data(12, 2), Init::Scratch, None).unwrap().0;
    let start = Hyper {
        learning_rate: 0.0,
        weight_decay: 0.0,
        ..hyper(1)
    };
    for (side, block) in [(9, 1), (9, 3), (1, 1)] {
        let after = run(&start, &data(side, block), Init::Weights(&before.weights), None)
            .unwrap()
            .0;
        assert_eq!(after.parameters, before.parameters);
        assert!(side == 1 || after.accuracy > 0.5, "{side}: {}", after.accuracy);
        // The new training has its own standardisation.
        let own = predict(&net(), &after.weights, &data(side, block).validation);
        assert!(own.is_ok(), "{own:?}");
        assert!(predict(&net(), &before.weights, &data(side, block).validation).is_err());
    }
}

#[test]
fn a_diverging_training_is_a_numeric_failure_that_names_epoch_and_step() {
    setup();
    let wild = Hyper {
        learning_rate: 1e38,
        momentum: 0.99,
        ..hyper(3)
    };
    let error = run(&wild, &data(6, 1), Init::Scratch, None)
        .map(|_| ())
        .unwrap_err();
    assert!(
        matches!(
            error,
            EngineError::Numeric {
                epoch: 1,
                step: 2..=6,
                ..
            }
        ),
        "{error}"
    );
}

#[test]
fn impossible_settings_are_refused() {
    setup();
    let refused = |hyper: Hyper, data: &TrainData, reason: &str| {
        let error = run(&hyper, data, Init::Scratch, None).map(|_| ()).unwrap_err();
        assert!(
            matches!(&error, EngineError::BadData(text) if text.contains(reason)),
            "{error}"
        );
    };
    let good = data(6, 1);
    refused(hyper(0), &good, "epochs = 0");
    refused(
        Hyper {
            batch_size: 1,
            ..hyper(1)
        },
        &good,
        "two images",
    );
    refused(
        Hyper {
            learning_rate: f64::NAN,
            ..hyper(1)
        },
        &good,
        "learning_rate",
    );
    refused(
        Hyper {
            momentum: 1.0,
            ..hyper(1)
        },
        &good,
        "momentum",
    );
    refused(
        hyper(1),
        &TrainData {
            classes: 2,
            ..good.clone()
        },
        "has label 2",
    );
    refused(
        hyper(1),
        &TrainData {
            validation: samples(3, 9, 1, 1),
            ..good.clone()
        },
        "validation: images of 1x9x9",
    );
    refused(
        hyper(1),
        &TrainData {
            test: Some(samples(0, 6, 1, 1)),
            ..good
        },
        "0 values do not make up whole images",
    );
}

#[test]
fn a_training_stops_on_request_and_when_a_checkpoint_cannot_be_stored() {
    setup();
    let mut keeper = Keeper {
        at: vec![(position(0, 0), Wish::Stop)],
        ..Keeper::default()
    };
    let stopped = train(&net(), &hyper(1), &data(3, 1), Init::Scratch, None, &mut keeper);
    assert!(matches!(stopped, Err(EngineError::Stopped)) && keeper.reports.is_empty());
    let mut keeper = Keeper {
        refuse: true,
        ..Keeper::default()
    };
    let failed = train(&net(), &hyper(1), &data(3, 1), Init::Scratch, None, &mut keeper);
    assert!(matches!(failed, Err(EngineError::Checkpoint(reason)) if reason == "the disk is full"));
}
