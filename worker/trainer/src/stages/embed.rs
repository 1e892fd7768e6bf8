//! Embeds formats: one self-supervised training on the dataset's pixels gives a vector for each format.

use super::train::checkpoints::Checkpoints;
use super::{Attempt, Context, Observer, Progress};
use imgcalc_codec::Picture;
use imgcalc_data::{Base, dataset};
use imgcalc_engine::{Position, Wish};
use imgcalc_shared::dataset::{Manifest, Subset};
use imgcalc_shared::format::Format;
use imgcalc_shared::task::{AgreementPoint, EmbedTask, Embedded, Failure, FormatVector, Outcome, TaskId};
use imgcalc_shared::training::Embedding;
use std::ops::Range;
use std::time::Instant;

/// Maximum size in bytes of the images to learn from, and of the probes. If they exceed it, fewer are used. Changing
/// this changes the results: bump the code version for embeddings.
const PIXEL_BYTES_MAX: u64 = 1 << 30;

pub(super) fn run(
    task: &EmbedTask,
    id: TaskId,
    attempt: Attempt,
    context: &Context,
    observer: &mut dyn Observer,
) -> Result<Outcome, Failure> {
    let EmbedTask {
        dataset,
        images,
        formats,
        embedding,
        threads,
    } = task;
    let begin = Instant::now();
    // The task sets the number of threads, because floating-point sums depend on it.
    imgcalc_engine::set_threads((*threads).into());
    let base = &context.base;
    let before = base.bytes_read();
    let manifest = dataset::load_manifest(base, dataset)?;
    let [train, probes] = samples(base, &manifest, *images, embedding)?;
    tracing::info!(
        images = train.len(),
        probes = probes.len(),
        "embedding {} formats",
        formats.len()
    );
    let pictures = dataset::load_pictures(base, &manifest, train)?;
    let probes = dataset::load_pictures(base, &manifest, probes)?;
    let bytes_read = base.bytes_read() - before;
    let mut watch = Watch {
        observer,
        checkpoints: Checkpoints::new(base.clone(), id, attempt.token, context.cadence),
        rounds: None,
    };
    let (rows, curve) = embed(formats, embedding, &pictures, &probes, &mut watch)?;
    Ok(Outcome::Embed(Embedded {
        rows,
        curve,
        images: pictures.len() as u32,
        bytes_read,
        seconds: begin.elapsed().as_secs_f64(),
    }))
}

/// The images to learn from, and the probes: samples of their splits.
fn samples(
    base: &Base,
    manifest: &Manifest,
    images: Subset,
    embedding: &Embedding,
) -> Result<[Range<u32>; 2], Failure> {
    let [train, validation, _] = manifest.subset(images);
    let bytes =
        u64::from(manifest.size.height) * u64::from(manifest.size.width) * u64::from(manifest.channels);
    let most = u32::try_from(PIXEL_BYTES_MAX / bytes.max(1)).unwrap_or(u32::MAX);
    let probes = match validation.len() {
        0 | 1 => &train,
        _ => &validation,
    };
    let samples = [
        0..train.end.min(embedding.images).min(most),
        dataset::sample(base, manifest, probes.clone(), embedding.probes.min(most))?,
    ];
    match samples.iter().all(|range| range.len() >= 2) {
        true => Ok(samples),
        false => Err(Failure::bad_data(
            "an embedding needs at least two training images",
        )),
    }
}

/// Continues from the newest intact checkpoint, or starts from the beginning.
fn embed(
    formats: &[Format],
    embedding: &Embedding,
    pictures: &[Picture],
    probes: &[Picture],
    watch: &mut Watch,
) -> Result<(Vec<FormatVector>, Vec<AgreementPoint>), Failure> {
    let found = watch.checkpoints.furthest_first()?;
    let resumed = found
        .resume(|bytes| imgcalc_engine::embed(formats, embedding, pictures, probes, Some(bytes), watch))?;
    match resumed {
        Some(embedded) => Ok(embedded),
        None => Ok(imgcalc_engine::embed(
            formats, embedding, pictures, probes, None, watch,
        )?),
    }
}

/// Connects the engine to the observer, and writes checkpoints.
struct Watch<'a> {
    observer: &'a mut dyn Observer,
    checkpoints: Checkpoints,
    /// Number of training rounds, known once the first one is done.
    rounds: Option<u32>,
}

impl imgcalc_engine::Observer for Watch<'_> {
    fn progress(&mut self, progress: &Progress) {
        self.rounds = Some(progress.epochs);
        tracing::debug!(round = progress.epoch, loss = progress.loss, "embedding");
        self.observer.progress(progress);
    }

    fn note(&mut self, text: &str) {
        tracing::warn!("{text}");
    }

    fn wish(&self, position: Position) -> Wish {
        if self.observer.should_stop() {
            return match self.observer.wants_checkpoint() {
                true => Wish::CheckpointAndStop,
                false => Wish::Stop,
            };
        }
        // The last checkpoint is always written, because computing the vectors takes a while too.
        match self.rounds == Some(position.epoch) || self.checkpoints.is_due(position) {
            true => Wish::Checkpoint,
            false => Wish::Continue,
        }
    }

    fn checkpoint(&mut self, position: Position, bytes: Vec<u8>) -> Result<(), String> {
        let written = self.checkpoints.write(position, bytes);
        written.map_err(|failure| failure.message)
    }
}
