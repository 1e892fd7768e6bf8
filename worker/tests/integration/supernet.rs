//! Runs the stage that trains nets with shared weights.

use crate::data_support::{idx_folder, import};
use crate::stage_support::{Stopper, context};
use imgcalc_data::{Base, columns};
use imgcalc_shared::dataset::{Manifest, Subset};
use imgcalc_shared::task::{Failure, FailureClass, Input, Outcome, Supernet, SupernetTask, Task};
use imgcalc_shared::training::{Hyper, Net, ResnetStage};
use imgcalc_trainer::stages::{self, Attempt};

const IMAGES: Subset = Subset::first(40, 10, 0);

fn world(folder: &tempfile::TempDir) -> (Base, Manifest) {
    let source = folder.path().join("source");
    idx_folder(&source, 60, 10);
    let base = Base::open(&format!("file://{}", folder.path().join("base").display())).unwrap();
    let manifest = import(&base, &source, |_| {}).unwrap();
    (base, manifest)
}

fn net(width: u16, depth: u16, kernel: u16) -> Net {
    let stage = ResnetStage { width, depth, kernel };
    Net::ResnetLike {
        stem: 4,
        stages: vec![stage; 2],
    }
}

fn attempt(base: &Base, task: &Task, token: u64, observer: &mut Stopper) -> Result<Supernet, Failure> {
    let attempt = Attempt { token, weights: None };
    let outcome = stages::run(task, attempt, &mut context(base), observer)?;
    assert!(task.accepts(&outcome), "{outcome:?}");
    match outcome {
        Outcome::Supernet(found) => Ok(found),
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_stopped_and_resumed_supernet_equals_an_uninterrupted_one() {
    let folders = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let [(one, manifest), (other, _)] = folders.each_ref().map(world);
    let format = "1x1-b8-k2-q20".parse().unwrap();
    for base in [&one, &other] {
        columns::make(base, &manifest, &[format], IMAGES, || false).unwrap();
    }
    let task = Task::Supernet(SupernetTask {
        dataset: manifest.digest,
        images: IMAGES,
        input: Input::Format(format),
        nets: vec![net(4, 1, 3), net(6, 2, 1), net(8, 1, 3)],
        hyper: Hyper {
            learning_rate: 0.05,
            batch_size: 10,
            epochs: 2,
            ..Hyper::default()
        },
        threads: 1,
    });
    let mut never = Stopper::never();
    let whole = attempt(&one, &task, 1, &mut never).unwrap();
    assert!(whole.bytes_read > 0 && never.reports > 0 && whole.batch_halved_to.is_none());

    // During the training, and while the nets are being scored.
    for (token, stop_after) in [(1, 3), (2, 7), (3, 2)] {
        let failure = attempt(&other, &task, token, &mut Stopper::after(stop_after)).unwrap_err();
        assert_eq!(failure.class, FailureClass::Preempted, "{failure}");
    }
    let mut rest = Stopper::never();
    let resumed = attempt(&other, &task, 4, &mut rest).unwrap();
    assert_eq!(resumed.accuracies, whole.accuracies);
    assert_eq!(resumed.curve, whole.curve);
    assert!(
        rest.times_asked.get() < never.times_asked.get(),
        "the supernet started from the beginning"
    );
    assert!(stages::tidy(&other, task.id(), 1).unwrap() > 0);
}
