use super::*;
use crate::dataset::Subset;
use crate::format::{Format, Sampling};
use crate::profile::AccessProfile;
use crate::training::{Hyper, Net, Representation};

fn columns(keep: u16) -> Task {
    let images = Subset::first(10, 5, 0);
    Task::Columns(ColumnsTask {
        dataset: Digest::of(b"d"),
        formats: vec![Format::new(Sampling::Full, 8, keep, 50).unwrap()],
        images,
        row_groups: None,
    })
}

#[test]
fn equal_inputs_have_equal_ids_and_different_inputs_do_not() {
    assert_eq!(columns(8).id(), columns(8).id());
    assert_ne!(columns(8).id(), columns(7).id());
}

#[test]
fn ids_are_stable_across_releases() {
    // Builds find their results by these ids. A new field of a task must be left out while it has its default.
    assert_eq!(columns(8).id_at(1).to_string()[..16], *"c92dbba63eaacdf0");
}

#[test]
fn proxies_must_be_finite() {
    let task = Task::Proxies(ProxiesTask {
        dataset: Digest::of(b"d"),
        images: Subset::first(10, 5, 0),
        input: Input::Pixels,
        representation: Representation::Coefficients,
        net: Net::Resnet18 {},
        batch: 8,
        seed: 0,
        threads: 1,
    });
    let outcome = |naswot: f64| {
        Outcome::Proxies(Proxies {
            synflow: -3.0,
            grad_norm: 1.0,
            jacobian_covariance: -9.0,
            naswot,
        })
    };
    assert!(task.accepts(&outcome(5.0)));
    assert!(!task.accepts(&outcome(f64::NAN)) && !task.accepts(&outcome(f64::INFINITY)));
    assert!(!columns(8).accepts(&outcome(5.0)));
}

#[test]
fn the_outcome_of_a_training_needs_a_valid_curve_up_to_its_last_epoch() {
    let training = |range: Option<EpochRange>| TrainTask {
        dataset: Digest::of(b"d"),
        images: Subset::first(10, 5, 0),
        input: Input::Pixels,
        net: Net::Resnet18 {},
        hyper: Hyper {
            epochs: 4,
            ..Hyper::default()
        },
        start: Start::Scratch,
        threads: 1,
        range,
        mix: Vec::new(),
        lessons: None,
        teaching: None,
    };
    let object = ObjectRef {
        key: "w".into(),
        bytes: 1,
        digest: Digest::of(b"w"),
    };
    let guess = Guess {
        accuracy: 0.5,
        time_us: &|_| 1.0,
        bytes: &|_| 1.0,
        object,
    };
    let point = |epoch: u32| EpochPoint {
        epoch,
        loss: 1.0,
        accuracy: 0.5,
    };
    for (range, epochs) in [
        (None, 1..=4),
        (Some(EpochRange { after: 2, until: 4 }), 3..=4),
        (Some(EpochRange { after: 0, until: 2 }), 1..=2),
    ] {
        let task = Task::Train(training(range));
        let Outcome::Train(mut trained) = task.guess(&guess) else {
            panic!("{task}");
        };
        trained.curve = epochs.map(point).collect();
        assert!(task.accepts(&Outcome::Train(trained.clone())));
        let refused = |change: &dyn Fn(&mut Trained)| {
            let mut trained = trained.clone();
            change(&mut trained);
            !task.accepts(&Outcome::Train(trained))
        };
        for accuracy in [7.0, -0.1, f64::NAN, f64::INFINITY] {
            assert!(refused(&|trained| trained.accuracy = accuracy));
            assert!(refused(&|trained| trained.guessing = accuracy));
            assert!(refused(&|trained| trained.curve[0].accuracy = accuracy));
        }
        assert!(refused(&|trained| trained.curve[0].loss = f64::NAN));
        assert!(refused(&|trained| trained.curve.clear()));
        assert!(refused(&|trained| trained.curve.reverse()));
        assert!(refused(&|trained| trained.curve.push(point(5))));
        assert!(refused(
            &|trained| trained.curve[0].epoch = range.map_or(0, |range| range.after)
        ));
        assert!(refused(&|trained| trained.curve.truncate(1)));
    }
}

#[test]
fn a_supernet_outcome_needs_a_valid_accuracy_for_each_net() {
    let task = Task::Supernet(SupernetTask {
        dataset: Digest::of(b"d"),
        images: Subset::first(10, 5, 0),
        input: Input::Pixels,
        nets: vec![Net::Resnet18 {}; 2],
        hyper: Hyper {
            epochs: 1,
            ..Hyper::default()
        },
        threads: 1,
    });
    let found = Supernet {
        accuracies: vec![0.5, 1.0],
        curve: vec![EpochPoint {
            epoch: 1,
            loss: 2.0,
            accuracy: 0.5,
        }],
        bytes_read: 1,
        seconds: 1.0,
        batch_halved_to: None,
    };
    assert!(task.accepts(&Outcome::Supernet(found.clone())));
    let refused = |change: fn(&mut Supernet)| {
        let mut found = found.clone();
        change(&mut found);
        !task.accepts(&Outcome::Supernet(found))
    };
    assert!(refused(|found| found.accuracies.truncate(1)));
    assert!(refused(|found| found.accuracies.push(0.5)));
    assert!(refused(|found| found.accuracies[0] = 1.5));
    assert!(refused(|found| found.accuracies[1] = f64::NAN));
    assert!(refused(|found| found.curve.clear()));
    assert!(refused(|found| found.curve[0].epoch = 2));
    assert!(refused(|found| found.curve[0].loss = f64::NAN));
    assert!(refused(|found| found.curve[0].accuracy = -0.5));
    assert!(refused(|found| found.seconds = f64::INFINITY));
    assert!(!columns(8).accepts(&Outcome::Supernet(found)));
    assert_eq!(task.to_string(), "supernet of 2 nets on pixels");
    assert!(!task.is_profile() && task.hardware().is_none() && task.dataset().is_some());
}

#[test]
fn an_outcome_of_another_kind_is_not_accepted() {
    let timing = crate::profile::Timing {
        median_us: 1.0,
        p95_us: 1.0,
        repeats: 1,
        disturbance: 0.0,
        watts: None,
    };
    let access = crate::profile::Access {
        read: timing,
        decode: timing,
        transfer: timing,
        bytes: 1.0,
    };
    let outcome = Outcome::ProfileFiles {
        unpacked_read_us: None,
        access: AccessProfile {
            batch: access,
            single: access,
        },
    };
    assert!(!columns(8).accepts(&outcome));
    assert!(columns(8).accepts(&Outcome::Columns(ColumnsMade { objects: 1, bytes: 1 })));
}

#[test]
fn a_step_of_a_prediction_accepts_only_its_own_plausible_outcomes() {
    let request = ObjectRef {
        key: "r".into(),
        bytes: 1,
        digest: Digest::of(b"r"),
    };
    let task = Task::Prediction(PredictionTask {
        run: JobRun {
            base: "file:///table".into(),
            request,
            number: std::num::NonZeroU64::MIN,
        },
        step: PredictionStep::Answer {
            turn: 0,
            portion: Portion::WHOLE,
        },
    });
    let accepts = |found, seconds| task.accepts(&Outcome::Prediction { found, seconds });
    let answered = |errors| PredictionOutcome::Answered { rows: 2, errors };
    assert!(accepts(answered(2), 0.0));
    assert!(!accepts(answered(3), 0.0) && !accepts(PredictionOutcome::Done, 0.0));
    assert!(!accepts(answered(0), f64::NAN) && !accepts(answered(0), -1.0));
    assert!(Versions::current().takes(&task, 1) && !Versions::unstated().takes(&task, 1));
}

#[test]
fn released_rounds_and_counted_audits_pass_through_an_outcome() {
    use crate::task::round::{Round, Tally};
    let listing = Digest::of(b"");
    let guess = |classes: &[u16]| serde_json::json!({"confidence": 0.7, "classes": classes});
    let findings = serde_json::json!({"classes": [[3, 3, 1], [3], []], "guesses": [guess(&[3]), guess(&[]), guess(&[])]});
    let released =
        serde_json::json!({"stage": "package", "limits": null, "listing": listing, "findings": findings});
    let released: Round = serde_json::from_value(released).unwrap();
    let mut twice = released.clone().with_counted_audits();
    twice.findings.add(twice.findings.clone());
    let audit = &twice.findings.audit;
    assert_eq!(
        [
            audit.all,
            audit.with_objects,
            audit.of_class(1),
            audit.of_class(2),
            audit.of_class(3)
        ],
        [(6, 4), (4, 2), (2, 2), (0, 0), (4, 2)].map(|(images, changed)| Tally { images, changed })
    );
    let found = PredictionOutcome::Collected {
        sections: 1,
        rounds: vec![released, twice],
        listing,
    };
    let outcome = Outcome::Prediction { found, seconds: 0.0 };
    let text = serde_json::to_string(&outcome).unwrap();
    assert_eq!(serde_json::from_str::<Outcome>(&text).unwrap(), outcome);
}
