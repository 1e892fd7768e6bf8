//! The trainings of a tournament: counted steps, a fitted head, and the test on mirrored images.

use crate::support::*;
use imgcalc_engine::{Definition, EngineError, Examples, Init, Linear, Trained, Wish};
use imgcalc_shared::training::{
    Hyper, Measure, Normalisation, Optimizer, Representation, Tuning, TuningSteps,
};

fn tuned(tuning: Tuning) -> Hyper {
    Hyper {
        learning_rate: 0.02,
        optimizer: Optimizer::AdamW,
        representation: Representation::Picture(Normalisation::default()),
        tuning: Some(tuning),
        ..hyper(1)
    }
}

fn steps(steps: u32) -> Hyper {
    tuned(Tuning::Steps(TuningSteps {
        steps,
        borrowed_gpus: 0,
        warmup_steps: 2,
        rate_shares: [1.0, 0.0],
        frozen: 0.0,
        keeps_statistics: false,
        validation_images: 0,
    }))
}

/// The class says where the stripes are. Only a vertical flip moves them.
fn stripes(images: usize, seed: u32) -> Samples {
    let mut samples = samples(images, 6, 1, seed);
    for row in samples.values.chunks_mut(6) {
        let brighter = row.iter().copied().max().filter(|&most| most > 40).map(|_| 100);
        row.iter_mut()
            .for_each(|value| *value = *value % 8 + brighter.unwrap_or(0));
    }
    samples
}

#[test]
fn a_tuning_takes_its_steps_over_several_passes_and_resumes_at_any_of_them_bit_for_bit() {
    setup();
    // A pass has 6 steps.
    let data = data(6, 2);
    let hyper = steps(15);
    let untimed = |trained: Trained| Trained {
        image_seconds: None,
        ..trained
    };
    let (whole, kept) = run(&hyper, &data, Init::Scratch, None).unwrap();
    assert_eq!((whole.curve.len(), kept.reports[0].steps), (1, 15));
    assert!(whole.image_seconds.is_some());
    let whole = untimed(whole);
    for step in [1, 5, 6, 7, 12, 14] {
        let mut keeper = Keeper {
            at: vec![(position(0, step), Wish::CheckpointAndStop)],
            ..Keeper::default()
        };
        let stopped = train(&net(), &hyper, &data, Init::Scratch, None, &mut keeper);
        assert!(matches!(stopped, Err(EngineError::Stopped)), "{step}");
        let (resumed, _) = run(&hyper, &data, Init::Scratch, Some(&keeper.checkpoints[0].1)).unwrap();
        assert!(untimed(resumed) == whole, "{step}");
    }
}

#[test]
fn a_head_learns_from_smoothed_labels_and_for_balanced_accuracy_favours_the_rare_class() {
    setup();
    let mut data = data(6, 2);
    // The classes have 57, 30 and 3 images.
    for label in data.train.labels[9..].iter_mut().filter(|label| **label == 2) {
        *label = 0;
    }
    let (pretrained, _) = run(&steps(4), &data, Init::Scratch, None).unwrap();
    let answers = |measure| {
        let hyper = Hyper {
            measure,
            label_smoothing: 0.3,
            ..tuned(Tuning::Head)
        };
        // The fitted layer ignores the image, and has a slight preference for the first class.
        let learn = |examples: Examples| {
            assert_eq!(examples.features.len(), 90 * examples.width);
            let first = examples.probabilities[..3]
                .iter()
                .map(|share| (100.0 * share).round());
            assert_eq!(Vec::from_iter(first), [80.0, 10.0, 10.0]);
            Linear {
                weights: vec![0.0; 3 * examples.width],
                biases: vec![1.0, 0.0, 0.0],
            }
        };
        let fitted = imgcalc_engine::fit_head_to_labels(
            &Definition::from(&net()),
            &hyper,
            &mut data.feeds().unwrap(),
            Init::Weights(&pretrained.weights),
            learn,
            &mut Keeper::default(),
        );
        predict(&net(), &fitted.unwrap().weights, &data.validation).unwrap()
    };
    assert_eq!(answers(Measure::Accuracy), [0; 30]);
    assert_eq!(answers(Measure::BalancedAccuracy), [2; 30]);
}

#[test]
fn only_the_mirrors_that_change_the_class_lose_accuracy() {
    setup();
    let data = TrainData {
        train: stripes(90, 1),
        validation: stripes(60, 2),
        test: None,
        classes: CLASSES,
    };
    let (trained, _) = run(&steps(60), &data, Init::Scratch, None).unwrap();
    let (tested, mirrors) = imgcalc_engine::test_mirrors(
        &Definition::from(&net()),
        &tuned(Tuning::Mirrors),
        &mut data.feeds().unwrap(),
        Init::Weights(&trained.weights),
        &mut Keeper::default(),
    )
    .unwrap();
    assert!(tested.accuracy > 0.95, "{}", tested.accuracy);
    assert!((tested.accuracy - trained.accuracy).abs() < 1e-9);
    assert!(mirrors.horizontal.loss < 0.05, "{mirrors:?}");
    for harmful in [mirrors.vertical, mirrors.diagonal.unwrap()] {
        assert!(
            harmful.loss > 0.25 && harmful.loss > 3.0 * harmful.error,
            "{mirrors:?}"
        );
    }
}
