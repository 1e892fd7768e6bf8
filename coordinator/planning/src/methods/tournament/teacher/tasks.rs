//! The tasks of a teacher.

use crate::methods::tournament::TournamentPlanner;
use crate::methods::tournament::rounds::Halt;
use crate::plan::Stage;
use imgcalc_shared::dataset::{ObjectRef, Subset};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::task::{Features, Outcome, Task, Taught, TeachStep, TeachTask, Viewer};

/// Features are made in parts, which have no checkpoints: of about so many seconds, but not more parts than this.
const PART_SECONDS: f64 = 60.0;
const PARTS_MAX: u32 = 128;

impl<'a> TournamentPlanner<'_, 'a> {
    /// Adds tasks to the round that give the features of these images, without the first `skipped` training images. The net takes so
    /// many seconds for each. Returns the files once all exist.
    pub(super) fn see(
        &mut self,
        dataset: Digest,
        viewer: &Viewer,
        seconds: f64,
        images: Subset,
        skipped: u32,
    ) -> Option<Vec<ObjectRef>> {
        let train = images.train - skipped;
        let whole_seconds = seconds * f64::from(train);
        let busy = (whole_seconds / (PART_SECONDS / 6.0)).min(self.workers() as f64);
        let parts = ((whole_seconds / PART_SECONDS).max(busy) as u32).clamp(1, PARTS_MAX);
        let parts = if parts as usize > self.workers() {
            parts.next_multiple_of(self.workers() as u32)
        } else {
            parts
        };
        let start = |part: u32| skipped + (u64::from(train) * u64::from(part) / u64::from(parts)) as u32;
        let mut files = Vec::new();
        for part in 0..parts {
            let task = TeachTask {
                dataset,
                step: TeachStep::See {
                    viewer: viewer.clone(),
                    images: if part + 1 == parts {
                        images
                    } else {
                        Subset::first(start(part + 1), 0, 0)
                    },
                    skipped: start(part),
                },
                threads: self.draft.build.threads,
            };
            if task.images_seen() > 0 {
                files.push(match self.want(None, Task::Teach(task), Stage::Nets).outcome {
                    Some(Outcome::Exported { file }) => Some(file.clone()),
                    _ => None,
                });
            }
        }
        files.into_iter().collect()
    }

    /// Runs a round that fits a head to features.
    pub(super) fn fit_head(
        &mut self,
        features: Vec<Features>,
        images: Subset,
        unlabelled: u32,
    ) -> Result<Option<&'a Taught>, Halt> {
        let build = self.draft.build;
        let task = TeachTask {
            dataset: build.dataset,
            step: TeachStep::Label {
                features,
                images,
                unlabelled,
                measure: build.scratch.measure,
            },
            threads: build.threads,
        };
        let outcome = self.want(None, Task::Teach(task), Stage::Nets).outcome;
        self.end_round()?;
        Ok(match outcome {
            Some(Outcome::Taught(taught)) => Some(taught),
            _ => None,
        })
    }

    /// What an image has taken in the teacher's tasks from this place in the plan on. Loading the net is not counted.
    pub(super) fn seconds_per_image(&self, first_task: usize) -> Option<f64> {
        let mut rates = Vec::new();
        for planned in &self.draft.tasks()[first_task..] {
            if let Task::Teach(task) = &planned.task
                && let Some((_, took)) = self
                    .draft
                    .results
                    .ended(&planned.id)
                    .and_then(|ended| ended.took.as_ref())
            {
                rates.push(took.device_ms() as f64 / 1e3 / f64::from(task.images_seen().max(1)));
            }
        }
        rates.into_iter().filter(|rate| *rate > 0.0).reduce(f64::min)
    }
}
