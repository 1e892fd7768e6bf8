//! What a table's rounds have measured, and the gain that follows.

use imgcalc_shared::predict::{Findings, Round, Spent, Stage};
use serde::Serialize;

use super::Job;

/// The time of all rounds under some limits. The field names are part of the public interface.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Gain {
    /// Of cores or GPUs, while they were busy.
    pub seconds: f64,
    /// What the model alone would have taken for the same images, from its time on the samples.
    pub model_seconds: f64,
    pub speedup: f64,
    /// The same by the wall clock, so with idle devices. `None` if version 0.4.0 has done some of the rounds.
    pub elapsed: Option<Elapsed>,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Elapsed {
    pub seconds: f64,
    pub model_seconds: f64,
    pub speedup: f64,
    /// The cores or GPUs that have worked side by side, and the GPUs among them.
    pub devices: u32,
    pub gpus: u32,
}

impl Job<'_> {
    /// With so many seconds that no round has counted. `None` unless the model has answered any image under these limits.
    pub fn gain(&self, more: f64) -> Option<Gain> {
        let limits = Some(self.limits.digest());
        let has_student = self
            .rounds
            .iter()
            .any(|round| round.limits == limits && matches!(round.stage, Stage::Prove(_)));
        // What a student has learned under other limits is part of the set-up.
        let is_learning = |round: &Round| {
            round.stage.lesson_format().is_some() || matches!(round.stage, Stage::See(_) | Stage::Ask { .. })
        };
        let counted = self
            .rounds
            .iter()
            .filter(|round| round.limits == limits || has_student && is_learning(round));
        let sum =
            |part: fn(&Findings) -> f64| counted.clone().map(|round| part(&round.findings)).sum::<f64>();
        let seconds = more + sum(|findings| findings.seconds);
        let answered = sum(|findings| findings.answered as f64);
        let model_seconds = answered * self.model_seconds();
        let elapsed = counted
            .clone()
            .all(|round| round.findings.elapsed > 0.0)
            .then(|| {
                let seconds = more + sum(|findings| findings.elapsed);
                let model_seconds =
                    answered * self.of_model(|findings| findings.model_elapsed) / self.width();
                let crews = self.rounds.iter().map(|round| round.findings.crew);
                Elapsed {
                    seconds,
                    model_seconds,
                    speedup: model_seconds / seconds,
                    devices: self.width() as u32,
                    gpus: crews.max_by_key(|crew| crew.width).map_or(0, |crew| crew.gpus),
                }
            });
        (model_seconds > 0.0).then(|| Gain {
            seconds,
            model_seconds,
            speedup: model_seconds / seconds,
            elapsed,
        })
    }

    /// The number of cores or GPUs that work side by side. A small round reaches only some of a group's workers.
    pub(super) fn width(&self) -> f64 {
        let widths = self.current().map(|round| round.findings.crew.width);
        let latest = || self.rounds.last().map(|round| round.findings.crew.width);
        f64::from(widths.max().or_else(latest).unwrap_or(1).max(1))
    }

    /// For an image.
    pub(super) fn model_seconds(&self) -> f64 {
        self.of_model(|findings| findings.model.seconds)
    }

    /// The mean of some time for each of the model's images. Those that a student was unsure of are no random sample.
    pub(super) fn of_model(&self, time: fn(&Findings) -> f64) -> f64 {
        let is_random = |round: &&Round| match round.stage {
            Stage::Teach { .. } | Stage::Learn(_) | Stage::Ask { head: None, .. } => true,
            Stage::Compare(_) | Stage::Prove(_) | Stage::Model { .. } => true,
            Stage::Package
            | Stage::TeachUnsure(..)
            | Stage::See(_)
            | Stage::Ask { .. }
            | Stage::Cascade(_) => false,
        };
        let mut spent = Spent::default();
        // A run without --faster may have had other machines.
        for round in self
            .rounds
            .iter()
            .filter(is_random)
            .filter(|round| round.limits.is_some())
        {
            spent.add(Spent {
                images: round.findings.model.images,
                seconds: time(&round.findings),
            });
        }
        spent.each()
    }

    /// What the model would take for [`Job::images`].
    pub(super) fn plain_seconds(&self) -> f64 {
        self.images() as f64 * self.model_seconds()
    }

    /// What a small net takes for an image before it runs.
    pub(super) fn decoding_seconds(&self) -> f64 {
        let mut spent = Spent::default();
        self.random_lessons()
            .for_each(|round| spent.add(round.findings.student));
        spent.each()
    }

    /// The time of the current rounds that has given no answer of the model.
    pub(super) fn learning_seconds(&self) -> f64 {
        let besides = |round: &Round| round.findings.seconds - round.findings.model.seconds;
        self.current().map(besides).sum()
    }
}
