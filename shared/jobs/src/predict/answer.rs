//! Answers the units of one task.
//!
//! ```text
//! feeder ─▶ readers ─▶ lanes ─▶ this thread
//! batches   files, hashes,   nets     puts batches in order,
//!           kept answers              and saves their rows
//! ```
//!
//! The feeder streams shards, and runs ahead as far as its window allows, also into the next unit.

mod batch;
mod crashes;
mod feed;
mod save;
mod window;

use super::draw::Drawn;
use super::files::Files;
use super::round::{UnitProgress, Wanted};
use super::row_file::UnitNote;
use super::stamper::Stamper;
use super::{KeptAnswer, Run};
use crate::pass::listing::Item;
use anyhow::{Context, bail};
use bytes::Bytes;
use crashes::Caution;
use imgcalc_codec::column::ColumnImage;
use imgcalc_codec::sealed::checksum;
use imgcalc_shared::predict::{Course, Findings, Stage, Usage};
use imgcalc_shared::task::{Failure, FailureClass, Portion, PredictionOutcome};
use imgcalc_shared::training::Net;
use rayon::prelude::*;
use std::num::NonZeroU16;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, OnceLock};
use std::time::Instant;
use window::Window;

/// The number of requests to a store that are under way for each lane, and the least and the most for all.
const REQUESTS_OF_LANE: usize = 64;
const REQUESTS: [usize; 2] = [192, 512];

/// What lanes need to know about a round.
#[derive(Clone)]
pub struct RoundFacts {
    pub id: u64,
    /// Whether another process has worked on the task's part of it, so that this one only takes its place.
    pub is_taken_over: bool,
    pub stage: Stage,
    /// The level of 16-bit images that becomes white. Without one, each image decides for itself.
    pub white: Option<NonZeroU16>,
    /// Whether answers need their masks at the image's size, for COCO results.
    pub has_full_masks: bool,
}

/// Follows a task, on the thread that has started it.
pub trait Watcher {
    fn should_stop(&self) -> bool;

    /// The seconds of CPU or GPU time since the last call.
    fn lap(&mut self) -> f64;

    /// The rows and errors so far, and the share of the task that is done, from 0 to 1.
    fn progress(&mut self, rows: u64, errors: u64, share: f64);
}

/// Reads the files of images that came from columns.
pub type Fetch<'a> = &'a dyn Fn(Vec<&mut Loaded>) -> anyhow::Result<()>;

/// Runs nets on one batch after the other, on a thread of its own.
pub trait Lane: Send {
    /// A first estimate of the elapsed time for one image.
    fn image_seconds(&self) -> f64;

    /// The images in a full batch of the last net, if that runs on a GPU.
    fn gpu_batch(&self) -> Option<usize> {
        None
    }

    /// Its devices, and its time in nets since the last call. It is called on the lane's thread.
    fn usage(&self) -> Usage {
        Usage::default()
    }

    /// One reply for each image, or `None` to leave it open. `is_first` holds for the first batch of the round.
    fn answer(
        &mut self,
        images: &mut [Loaded],
        is_first: bool,
        fetch: Fetch<'_>,
    ) -> anyhow::Result<(Vec<Option<Reply>>, Findings)>;
}

/// An image for a lane. It has its values from columns, or else its file.
#[derive(Debug)]
pub struct Loaded {
    item: Item,
    offset: Option<u64>,
    pub values: Option<ColumnImage>,
    /// Or why it cannot be read.
    pub file: Option<Result<Bytes, String>>,
}

#[derive(Clone, Debug)]
pub struct Reply {
    pub answer: Result<KeptAnswer, String>,
    pub is_by_student: bool,
    /// Whether the error need not be the file's fault, so that the next run tries again.
    pub is_passing: bool,
    /// For an image of 16 bits, its brightest level and the level that became white.
    pub levels: Option<(u16, u16)>,
}

/// What the threads of a task share.
struct Pipeline<'a> {
    run: &'a Run,
    drawn: &'a Drawn,
    files: &'a Files,
    stamper: Stamper,
    caution: Caution,
    window: Window,
    /// For the originals of images from columns.
    fetchers: OnceLock<Option<rayon::ThreadPool>>,
}

impl Loaded {
    /// That of its file, if it has been read.
    pub fn checksum(&self) -> Option<u64> {
        Some(checksum(self.file.as_ref()?.as_ref().ok()?))
    }

    pub(super) fn wanted(&self) -> Wanted {
        Wanted::Image(self.item.clone(), self.offset)
    }

    /// Whether it is among this share of all images. Only its name decides, so a resumed run draws the same.
    pub fn is_drawn(&self, share: f64) -> bool {
        (checksum(self.item.name.as_bytes()) as f64) < share * u64::MAX as f64
    }
}

fn stopped() -> Failure {
    Failure::new(FailureClass::Preempted, "stopped on request")
}

impl Run {
    pub(super) fn drawn(&self, turn: u32) -> anyhow::Result<Arc<Drawn>> {
        self.record(&format!("drawn-{turn}"))
            .or_else(|error| self.fence().and(Err(error)))
    }

    /// Does what is missing of a share of a round's units. `open_lanes` is called only if a net may be needed.
    pub fn answer<'a>(
        &self,
        turn: u32,
        portion: Portion,
        open_lanes: impl FnOnce(&RoundFacts) -> anyhow::Result<Vec<Box<dyn Lane + 'a>>>,
        watcher: &mut dyn Watcher,
    ) -> anyhow::Result<PredictionOutcome> {
        let drawn = &*self.drawn(turn)?;
        let plan = &drawn.plan;
        let files = &self.files(&drawn.witnesses)?;
        files.check_sight()?;
        let attempt = crashes::Attempt::begin(self, turn, portion)?;
        let progress = |has_begun: bool| {
            let of_unit = |unit: usize| {
                Ok((
                    unit,
                    if has_begun {
                        plan.progress(&self.base, unit)?
                    } else {
                        UnitProgress::default()
                    },
                ))
            };
            let units = portion.run_of(plan.units.len()).into_par_iter();
            self.threads
                .install(|| units.map(of_unit).collect::<anyhow::Result<Vec<_>>>())
        };
        let work = || {
            let is_taken_over = drawn.is_continued || attempt.is_repeated();
            let mut units = progress(is_taken_over)?;
            let next = units
                .iter()
                .find(|(_, progress)| !progress.is_done)
                .map(|(unit, progress)| (*unit, progress.images));
            let mut lanes = match plan.stage().filter(|_| next.is_some()) {
                Some(stage) => open_lanes(&RoundFacts {
                    id: plan.id,
                    is_taken_over,
                    stage: stage.clone(),
                    white: plan.white,
                    has_full_masks: self.place.is_coco(),
                })?,
                None => Vec::new(),
            };
            // The units of unread shards come last.
            let has_shards = portion.run_of(plan.units.len()).end > plan.units.len() - plan.shards as usize;
            let images =
                (!has_shards).then(|| units.iter().map(|(unit, _)| plan.units[*unit].share.len()).sum());
            let mut caution = attempt.starts_at(next)?;
            loop {
                let seconds = lanes.first().map_or(0.0, |lane| lane.image_seconds());
                let gpu_batch = lanes.first().and_then(|lane| lane.gpu_batch());
                let pipeline = Pipeline {
                    run: self,
                    drawn,
                    files,
                    stamper: Stamper::new(&self.request.source),
                    caution: std::mem::take(&mut caution),
                    window: Window::new(lanes.len().max(1), images, seconds, gpu_batch, plan.stage()),
                    fetchers: OnceLock::new(),
                };
                match pipeline.run(&units, &mut lanes, watcher) {
                    Err(error) if error.is::<save::Overtaken>() => units = progress(true)?,
                    outcome => return outcome,
                }
            }
        };
        let outcome = work();
        if outcome.is_err() {
            attempt.end_in_order();
        }
        outcome
    }

    /// A training of this turn's round; `None` if it is done, or if version 0.4 has planned it for a pretrained net.
    pub fn course(&self, turn: u32, course: u32) -> anyhow::Result<Option<Course>> {
        let plan = &self.drawn(turn)?.plan;
        let unit = plan.units.len() + course as usize;
        let course = plan.courses().get(course as usize);
        let course = course.context("the round has fewer trainings")?;
        let is_due =
            matches!(course.task.net, Net::Plain { .. }) && !plan.progress(&self.base, unit)?.is_done;
        Ok(is_due.then(|| course.clone()))
    }

    /// Notes a training. The fit of a head counts as training 0.
    pub fn note_course(&self, turn: u32, course: u32, findings: Findings) -> anyhow::Result<()> {
        let drawn = &*self.drawn(turn)?;
        let note = UnitNote {
            images: 0,
            is_last: true,
            findings,
        };
        self.save_rows(drawn, (drawn.plan.units.len() + course as usize, 0), &[], note)
            .map(drop)
    }
}

impl Pipeline<'_> {
    fn run(
        &self,
        units: &[(usize, UnitProgress)],
        lanes: &mut [Box<dyn Lane + '_>],
        watcher: &mut dyn Watcher,
    ) -> anyhow::Result<PredictionOutcome> {
        let (to_readers, reads) = crossbeam_channel::unbounded::<batch::Read>();
        let (to_lanes, batches) = crossbeam_channel::unbounded();
        let (to_saver, answered) = crossbeam_channel::unbounded();
        // A census has no nets.
        let mut lanes = Vec::from_iter(lanes.iter_mut().map(Some));
        lanes.resize_with(lanes.len().max(1), || None);
        let lane_count = lanes.len();
        std::thread::scope(|scope| {
            for mut lane in lanes {
                let batches = batches.clone();
                let to_saver = to_saver.clone();
                scope.spawn(move || {
                    let mut idle_since = Instant::now();
                    for batch in batches.into_iter().take_while(|_| !self.window.is_closed()) {
                        let lane = lane.as_mut().map(|lane| &mut ***lane as &mut dyn Lane);
                        let _ = to_saver.send(without_panic(|| self.answer_batch(batch, lane, idle_since)));
                        idle_since = Instant::now();
                    }
                });
            }
            scope.spawn(move || {
                // Readers start when they are needed, so a shard has few.
                let mut readers = 0;
                let mut read = |read: batch::Read, is_remote: bool| {
                    let most = if is_remote {
                        (REQUESTS_OF_LANE * lane_count).clamp(REQUESTS[0], REQUESTS[1])
                    } else {
                        2 * lane_count
                    };
                    if readers < most {
                        let reads = reads.clone();
                        let reader = move || reads.into_iter().for_each(|read| self.read(read));
                        match std::thread::Builder::new().spawn_scoped(scope, reader) {
                            Ok(_) => readers += 1,
                            Err(_) if readers == 0 => return self.read(read),
                            Err(_) => readers = usize::MAX,
                        }
                    }
                    let _ = to_readers.send(read);
                };
                if let Err(error) = without_panic(|| feed::run(self, units, lane_count, &mut read, &to_lanes))
                {
                    let _ = to_saver.send(Err(error));
                }
            });
            let outcome = without_panic(|| save::run(self, units, &answered, watcher));
            self.window.close();
            outcome
        })
    }
}

/// A thread that panics must not leave the others waiting.
fn without_panic<T>(work: impl FnOnce() -> anyhow::Result<T>) -> anyhow::Result<T> {
    catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|_| bail!(Panicked))
}

#[derive(Debug, thiserror::Error)]
#[error("an internal error has occurred; the worker's log has the details")]
struct Panicked;
