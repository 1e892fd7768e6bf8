//! Runs the stage that scores untrained nets.

use crate::data_support::{idx_folder, import};
use crate::stage_support::{Stopper, context};
use imgcalc_data::{Base, columns};
use imgcalc_shared::dataset::Subset;
use imgcalc_shared::task::{FailureClass, Input, Outcome, ProxiesTask, Task};
use imgcalc_shared::training::{Net, Representation, ResnetStage};
use imgcalc_trainer::stages::{self, Attempt};

const IMAGES: Subset = Subset::first(60, 10, 0);

#[test]
fn a_net_is_scored_on_columns_and_on_pixels_with_repeatable_results() {
    let folder = tempfile::tempdir().unwrap();
    let source = folder.path().join("source");
    idx_folder(&source, IMAGES.train + IMAGES.validation, 10);
    let base = Base::open(&format!("file://{}", folder.path().join("base").display())).unwrap();
    let manifest = import(&base, &source, |_| {}).unwrap();
    let images = Subset::first(
        IMAGES.train.min(manifest.splits.train),
        IMAGES.validation.min(manifest.splits.validation),
        0,
    );
    let format = "1x1-b8-k2-q20".parse().unwrap();
    columns::make(&base, &manifest, &[format], images, || false).unwrap();
    let stage = ResnetStage {
        width: 4,
        depth: 1,
        kernel: 3,
    };
    let task = |input: Input, batch: u32| {
        Task::Proxies(ProxiesTask {
            dataset: manifest.digest,
            images,
            input,
            representation: Representation::Coefficients,
            net: Net::ResnetLike {
                stem: 4,
                stages: vec![stage; 2],
            },
            batch,
            seed: 1,
            threads: 1,
        })
    };
    let attempt = Attempt {
        token: 1,
        weights: None,
    };
    let run = |task: &Task, stop: bool| {
        let mut observer = Stopper::after(if stop { 0 } else { u32::MAX });
        stages::run(task, attempt, &mut context(&base), &mut observer)
    };
    let of_columns = task(Input::Format(format), 16);
    let found = run(&of_columns, false).unwrap();
    assert!(of_columns.accepts(&found), "{found:?}");
    assert_eq!(run(&of_columns, false).unwrap(), found);
    let of_pixels = run(&task(Input::Pixels, 16), false).unwrap();
    assert!(matches!(of_pixels, Outcome::Proxies(_)));
    assert_ne!(of_pixels, found);

    let failure = run(&of_columns, true).unwrap_err();
    assert_eq!(failure.class, FailureClass::Preempted, "{failure}");
    let failure = run(&task(Input::Pixels, 1000), false).unwrap_err();
    assert_eq!(failure.class, FailureClass::BadData, "{failure}");
}
