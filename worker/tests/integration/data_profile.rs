//! Access profiles: the measured times are plausible, and no temporary objects remain.

use crate::data_support::*;
use crate::stage_support::{Stopper, context};
use imgcalc_data::Base;
use imgcalc_shared::dataset::Manifest;
use imgcalc_shared::format::Format;
use imgcalc_shared::task::{AccessTask, Failure, FailureClass, FilesTask, Outcome, Task};
use imgcalc_shared::training::Representation;
use imgcalc_trainer::stages::{self, Attempt};

fn dataset() -> (tempfile::TempDir, Base, Manifest) {
    let folder = tempfile::tempdir().unwrap();
    good_folder(&folder.path().join("in"), 40);
    let base = Base::open(&format!("file://{}/base", folder.path().display())).unwrap();
    let manifest = import(&base, &folder.path().join("in"), |options| {
        options.size = size(32, 32)
    })
    .unwrap();
    (folder, base, manifest)
}

fn formats(texts: &[&str]) -> Vec<Format> {
    texts.iter().map(|text| text.parse().unwrap()).collect()
}

fn task(manifest: &Manifest, texts: &[&str]) -> Task {
    Task::ProfileAccess(AccessTask {
        dataset: manifest.digest,
        formats: formats(texts),
        representation: Representation::Coefficients,
        batch: 16,
        hardware: "any".into(),
    })
}

fn run(base: &Base, task: &Task, stop: bool) -> Result<Outcome, Failure> {
    let attempt = Attempt {
        token: 1,
        weights: None,
    };
    let mut observer = Stopper::after(if stop { 0 } else { u32::MAX });
    stages::run(task, attempt, &mut context(base), &mut observer)
}

#[test]
fn every_format_is_measured_in_batches_and_singly_and_no_objects_remain() {
    let (_folder, base, manifest) = dataset();
    let task = task(&manifest, &["1x1-b8-k8-q20", "1x1-b8-k1-q100", "1x1-b8-k15-q1"]);
    let outcome = run(&base, &task, false).unwrap();
    assert!(task.accepts(&outcome), "{outcome:?}");
    let Outcome::ProfileAccess { rows } = outcome else {
        panic!("{outcome:?}");
    };
    let bytes = |row: usize| (rows[row].access.batch.bytes, rows[row].access.single.bytes);
    assert!(
        bytes(1) < bytes(0) && bytes(0) < bytes(2),
        "a coarser format is smaller"
    );
    for row in &rows {
        for access in [row.access.batch, row.access.single] {
            for timing in [access.read, access.decode, access.transfer] {
                assert!(timing.median_us > 0.0 && timing.repeats >= 15, "{row:?}");
            }
        }
    }
    assert_eq!(base.list("scratch").unwrap(), []);
}

#[test]
fn files_of_baselines_are_measured() {
    let (_folder, base, manifest) = dataset();
    let mut sizes = Vec::new();
    for files in [
        "jpeg-source",
        "jpeg-75",
        "webp-75",
        "jpeg-75/2",
        "webp-75/2",
        "jpeg-dct-75",
        "jpeg-source-scaled",
        "npz",
        "jpeg-dct-75-top24",
        "jpeg-0",
    ] {
        let task = Task::ProfileFiles(FilesTask {
            dataset: manifest.digest,
            files: files.parse().unwrap(),
            packed: files != "jpeg-0",
            batch: 16,
            hardware: "any".into(),
        });
        let outcome = run(&base, &task, false).unwrap();
        assert!(task.accepts(&outcome), "{outcome:?}");
        let Outcome::ProfileFiles { access, .. } = outcome else {
            panic!("{outcome:?}");
        };
        sizes.push(access.batch.bytes);
        if files == "npz" {
            let bytes = [access.batch, access.single].map(|access| access.bytes);
            assert!(bytes[0] < bytes[1], "images of a batch share a file: {bytes:?}");
        }
    }
    assert!(sizes[3] < sizes[1] && sizes[4] < sizes[2], "{sizes:?}");
    assert_eq!([sizes[5], sizes[8]], [sizes[1]; 2]);
    assert!(sizes[9] < sizes[1], "{sizes:?}");
    assert_eq!(base.list("scratch").unwrap(), []);
}

#[test]
fn a_profile_stops_on_request_and_leaves_no_objects() {
    let (_folder, base, manifest) = dataset();
    let failure = run(&base, &task(&manifest, &["1x1-b8-k8-q20"]), true).unwrap_err();
    assert_eq!(failure.class, FailureClass::Preempted);
    assert_eq!(base.list("scratch").unwrap(), []);
}

#[test]
fn what_cannot_be_measured_is_refused() {
    let (_folder, base, manifest) = dataset();
    let refusal = |texts: &[&str]| run(&base, &task(&manifest, texts), false).unwrap_err().message;
    assert!(refusal(&["1x1-b8-k8-q20", "1x1-b16-k8-q20"]).contains("must belong to the same family"));
    assert!(refusal(&["1x1-b64-k8-q20"]).contains("does not fit"));
}
