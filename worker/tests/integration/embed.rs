//! Runs the stage that embeds formats.

use crate::data_support::{idx_folder, import, size};
use crate::stage_support::{Stopper, context};
use imgcalc_data::Base;
use imgcalc_shared::dataset::{Manifest, Subset};
use imgcalc_shared::format::Format;
use imgcalc_shared::task::{EmbedTask, Embedded, Failure, FailureClass, Outcome, Task};
use imgcalc_shared::training::Embedding;
use imgcalc_trainer::stages::{self, Attempt};
use tempfile::TempDir;

struct World {
    _folder: TempDir,
    base: Base,
    manifest: Manifest,
}

fn world() -> World {
    let folder = tempfile::tempdir().unwrap();
    let source = folder.path().join("source");
    idx_folder(&source, 120, 10);
    let base = Base::open(&format!("file://{}", folder.path().join("base").display())).unwrap();
    let manifest = import(&base, &source, |options| options.size = size(32, 32)).unwrap();
    World {
        _folder: folder,
        base,
        manifest,
    }
}

fn task(world: &World) -> Task {
    let formats = [
        "1x1-b8-k4-q20",
        "1x1-b8-k3-q20",
        "1x1-b16-k2-q50",
        "4x4-b8-k2-q20",
    ];
    Task::Embed(EmbedTask {
        dataset: world.manifest.digest,
        images: Subset::first(60, 8, 0),
        formats: formats.map(|format| format.parse::<Format>().unwrap()).into(),
        embedding: Embedding {
            steps: 8,
            batch_size: 8,
            width: 2,
            code: 4,
            dimensions: 4,
            images: 40,
            probes: 8,
            ..Embedding::default()
        },
        threads: 1,
    })
}

fn attempt(world: &World, task: &Task, token: u64, observer: &mut Stopper) -> Result<Embedded, Failure> {
    let attempt = Attempt { token, weights: None };
    let outcome = stages::run(task, attempt, &mut context(&world.base), observer)?;
    assert!(task.accepts(&outcome), "{outcome:?}");
    match outcome {
        Outcome::Embed(embedded) => Ok(embedded),
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_stopped_and_resumed_embedding_equals_an_uninterrupted_one() {
    let (one, other) = (world(), world());
    let embed_task = task(&one);
    assert_eq!(embed_task.id(), task(&other).id());
    let mut never = Stopper::never();
    let whole = attempt(&one, &embed_task, 1, &mut never).unwrap();
    assert_eq!(whole.images, 40);
    assert!(whole.bytes_read > 0 && never.reports > 0);

    // During the training, and while the vectors are being computed.
    for (token, stop_after) in [(1, 3), (2, 3), (3, 4)] {
        let failure = attempt(&other, &embed_task, token, &mut Stopper::after(stop_after)).unwrap_err();
        assert_eq!(failure.class, FailureClass::Preempted, "{failure}");
    }
    let mut rest = Stopper::never();
    let resumed = attempt(&other, &embed_task, 4, &mut rest).unwrap();
    assert_eq!(resumed.rows, whole.rows);
    assert_eq!(resumed.curve, whole.curve);
    assert!(
        rest.times_asked.get() < never.times_asked.get(),
        "the embedding started from the beginning"
    );

    // Its checkpoints are deleted once its result is committed.
    assert!(stages::tidy(&other.base, embed_task.id(), 1).unwrap() > 0);
    assert_eq!(stages::tidy(&other.base, embed_task.id(), 1).unwrap(), 0);
}

#[test]
fn a_format_that_does_not_fit_and_too_few_images_are_bad_data() {
    let world = world();
    let refused = |change: fn(&mut Vec<Format>, &mut Subset)| {
        let mut embed_task = task(&world);
        if let Task::Embed(EmbedTask { formats, images, .. }) = &mut embed_task {
            change(formats, images);
        }
        let failure = attempt(&world, &embed_task, 1, &mut Stopper::never()).unwrap_err();
        assert_eq!(failure.class, FailureClass::BadData, "{failure}");
        failure.message
    };
    let message = refused(|formats, _| formats.push("1x1-b64-k1-q20".parse().unwrap()));
    assert!(message.contains("1x1-b64-k1-q20"), "{message}");
    let message = refused(|_, images| images.train = 1);
    assert!(message.contains("two training images"), "{message}");
}
