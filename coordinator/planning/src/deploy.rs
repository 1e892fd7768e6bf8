//! The decisions of a deployment: what its nets read, which of them are trained, and which become its steps.

mod choice;
pub mod early;
pub mod gain;
pub mod levers;

pub use choice::{as_deployed, best_within, finalist_within};

use crate::build::{Amendment, Build};
use crate::confirm::result::Confirmation;
use crate::net_errors::test_of;
use crate::performance::is_better_than_guessing;
use crate::plan::{Plan, Results};
use imgcalc_shared::dataset::{ObjectRef, Splits};
use imgcalc_shared::format::Format;
use imgcalc_shared::task::{Answers, Files, Storage, Task, TaskId};
use imgcalc_shared::training::Net;
use std::time::Duration;

/// A build, the splits of its dataset, and the options of `imgcalc deploy` with these names.
#[derive(Debug)]
pub struct Request<'a> {
    pub build: &'a Build,
    pub splits: Splits,
    pub all_images: bool,
    pub incremental: bool,
    pub latency: Option<Duration>,
    pub steps: &'a [early::NamedStep],
    pub first_keep: Option<u16>,
}

/// A net that is ready for a package.
#[derive(Clone, Debug)]
pub struct TrainedNet {
    pub storage: Storage,
    pub net: Net,
    pub task: TaskId,
    /// One for each net of an ensemble.
    pub weights: Vec<ObjectRef>,
    pub train_images: u32,
    /// Its accuracy, what that measures, and on how many images.
    pub accuracy: f64,
    pub measure: String,
    pub images: u32,
    /// What guessing would score.
    pub guessing: f64,
    pub beats_guessing: bool,
    /// What it got right in the confirmation, if it comes from one.
    pub answers: Option<Answers>,
}

impl Request<'_> {
    /// The request for the final training on a format.
    pub fn amendment(&self, format: Format) -> Amendment {
        let (splits, used) = (self.splits, self.build.images.train);
        Amendment::Deploy {
            format,
            test: splits.test,
            train: (self.all_images && splits.train > used).then_some(splits.train),
        }
    }

    /// The net that a confirmation has tested on this format, unless the user wants more training images than it had.
    pub fn confirmed(
        &self,
        results: &impl Results,
        plan: &Plan,
        found: &Confirmation,
        storage: Storage,
    ) -> Option<TrainedNet> {
        if self.all_images && found.train_images < self.splits.train {
            return None;
        }
        // Files that were no finalist are trained like the reference, unless that lacks what a search has found.
        let example = if found.has_two_recipes() {
            &found.format
        } else {
            &found.reference
        };
        let own = found
            .contender(storage)
            .or(storage.format().is_none().then_some(example))?;
        let has_net_of_spec = found.has_two_recipes() && own.name == found.reference.name;
        Some(TrainedNet {
            storage: own.name,
            answers: confirmed_answers(self.build, results, plan, own.task),
            net: found
                .recipes
                .as_ref()
                .filter(|_| !has_net_of_spec)
                .map_or(&self.build.net, |all| &all.used.net)
                .clone(),
            task: own.task,
            weights: vec![results.trained(&own.task)?.weights.clone()],
            train_images: found.train_images,
            accuracy: own.task_accuracy,
            measure: found.measure.clone(),
            images: found.images,
            guessing: found.guessing,
            beats_guessing: own.beats_guessing,
        })
    }

    /// The best net so far of a build that has no confirmation, if it reads this format and the user wants no more training images.
    pub fn best_so_far(&self, results: &impl Results, plan: &Plan, storage: Storage) -> Option<TrainedNet> {
        let wants_more = self.all_images && self.build.images.train < self.splits.train;
        let best = plan
            .findings
            .best_so_far
            .as_ref()
            .filter(|best| best.name == storage && !wants_more)?;
        Some(TrainedNet {
            storage,
            net: best.net.clone(),
            task: best.task,
            weights: vec![results.trained(&best.task)?.weights.clone()],
            train_images: self.build.images.train,
            accuracy: best.accuracy,
            measure: best.measure.clone(),
            images: best.images,
            guessing: best.guessing,
            beats_guessing: best.beats_guessing,
            answers: None,
        })
    }

    /// The prefix whose final training was requested right after that of `format`, as releases with a single early step did.
    pub fn stored_step(&self, format: Format) -> Option<Format> {
        if !self.incremental || !self.steps.is_empty() || self.latency.is_some() {
            return None;
        }
        let own = self.amendment(format);
        let next = self
            .build
            .amendments
            .iter()
            .skip_while(|one| **one != own)
            .nth(1)?;
        let keeps = (1..format.keep()).filter(|&keep| self.first_keep.is_none_or(|named| named == keep));
        keeps
            .filter_map(|keep| format.prefix(keep))
            .find(|&prefix| self.amendment(prefix) == *next)
    }
}

/// The net of a tournament's entrant, with its accuracy on the validation images. Entrants are numbered from 1.
pub fn entrant(build: &Build, results: &impl Results, plan: &Plan, number: usize) -> Option<TrainedNet> {
    let standing = plan.findings.standings()?.entrants.get(number.checked_sub(1)?)?;
    let own = standing.deployable?;
    let Task::Train(task) = &plan.tasks.iter().find(|planned| planned.id == own.task)?.task else {
        return None;
    };
    let trained = results.trained(&own.task)?;
    Some(TrainedNet {
        storage: Storage::Format(task.input.stored_format()?),
        net: task.net.clone(),
        task: own.task,
        weights: vec![trained.weights.clone()],
        train_images: task.images.train,
        accuracy: own.accuracy,
        measure: build.measure_words(build.scratch.measure).into(),
        images: task.images.validation,
        guessing: trained.guessing,
        beats_guessing: is_better_than_guessing(trained, task.images.validation),
        answers: None,
    })
}

/// Whether a host can serve a net of this build on these files.
pub fn can_serve(build: &Build, files: Files) -> bool {
    match files {
        Files::Encoded(encoding) => encoding.codec.facts().file_type.is_some(),
        Files::Source | Files::SourceScaled => files == build.reference(),
    }
}

/// What the net of this training got right on the unseen images of the confirmation.
fn confirmed_answers(
    build: &Build,
    results: &impl Results,
    plan: &Plan,
    training: TaskId,
) -> Option<Answers> {
    let images = build.confirmation()?.images;
    let (_, evaluated) = test_of(plan, results, training, |tested| tested == images)?;
    Some(evaluated.answers.clone())
}

#[cfg(test)]
mod tests;
