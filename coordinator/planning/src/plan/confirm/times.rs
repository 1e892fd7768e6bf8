//! Times the reference and the finalists of a confirmation, and explains their speed-ups.

use super::Confirming;
use crate::build::Build;
use crate::confirm::gain::{SpeedupParts, WrongReference, is_distorted, median_ratio};
use crate::confirm::result::Confirmation;
use crate::detours::PlanStep;
use crate::plan::pending::Pending;
use imgcalc_shared::profile::InferenceTime;
use imgcalc_shared::task::{AlternatingTask, FinalistTimes, Outcome, Storage, Task};
use imgcalc_shared::training::Net;

pub(crate) struct Times<'a> {
    /// The reference first, and then each finalist.
    pub(crate) rows: &'a [Vec<InferenceTime>],
    /// `None` before version 0.5.0.
    details: Option<&'a FinalistTimes>,
}

/// The timing that a confirmation of this net has, so that a method can ask for it earlier. The first storage is the reference.
pub(crate) fn finalists_timing(build: &Build, storages: Vec<Storage>, net: Net, class: &str) -> Task {
    Task::ProfileAlternating(alternating(build, storages, net, class))
}

fn alternating(build: &Build, storages: Vec<Storage>, net: Net, class: &str) -> AlternatingTask {
    AlternatingTask {
        dataset: build.dataset,
        storages,
        net,
        representation: build.scratch.representation,
        batch: build.timed_batch(),
        hardware: class.into(),
        reference_net: Some(build.net.clone()),
        on_source: build.facts().times_nets,
        serving: build.serving(),
        is_net_only: false,
    }
}

impl<'a> Confirming<'_, 'a> {
    /// The first storage is the reference.
    pub(crate) fn times(&mut self, storages: Vec<Storage>) -> Result<Times<'a>, Pending> {
        let build = self.draft.build;
        let count = storages.len();
        let mut task = alternating(build, storages, self.draft.net(), build.confirming_class());
        task.reference_net
            .take_if(|_| !self.request.detours.keeps(PlanStep::OwnReference));
        match self.outcome(None, Task::ProfileAlternating(task))? {
            Outcome::ProfileAlternating { rows } => Ok(Times { rows, details: None }),
            Outcome::ProfileFinalists(details) => Ok(Times {
                rows: &details.rows[..count],
                details: Some(details),
            }),
            _ => Err(Pending::Waits),
        }
    }
}

impl Times<'_> {
    /// Adds the parts of each speed-up, or else what is wrong with the reference.
    pub(crate) fn explain(&self, found: &mut Confirmation) {
        let reference = found.reference.speed;
        let Some(details) = self.details else {
            if found
                .recipes
                .as_ref()
                .is_some_and(|recipes| recipes.used.is_found())
            {
                found.wrong_reference = Some(WrongReference::FoundRecipe);
            } else if is_distorted(reference.time_us, reference.read_us, found.format.speed.read_us) {
                found.wrong_reference = Some(WrongReference::UnpackedFiles);
            }
            return;
        };
        found.runtime = Some(details.runtime);
        // They were timed without reading, which is much of the time in a small batch.
        let on_source_us = |at: usize| Some(details.on_source_us.get(at)? + reference.read_us);
        found.reference.on_source_us = on_source_us(0);
        found.format.on_source_us = on_source_us(1);
        found.unpacked_read_us = Some(details.unpacked_read_us);
        let packing = 1.0 + (details.unpacked_read_us - reference.read_us) / reference.time_us;
        let speedup = |row: &[InferenceTime], cost: fn(&InferenceTime) -> f64| {
            median_ratio(self.rows[0].iter().map(cost), row.iter().map(cost))
        };
        for (at, finalist) in found.finalists.iter_mut().enumerate() {
            let with_net_of_spec = details.rows.get(self.rows.len() + at);
            let format = with_net_of_spec.and_then(|row| speedup(row, InferenceTime::total_us));
            let without_reading = speedup(&self.rows[1 + at], |time| time.total_us() - time.read_us);
            finalist.speed.speedup_parts = without_reading.map(|without_reading| SpeedupParts {
                format,
                net: format.map(|format| finalist.speed.speedup / format),
                without_reading,
                packing: Some(packing),
            });
            for chosen in found.rival.iter_mut().chain([&mut found.format]) {
                if chosen.name == finalist.name {
                    chosen.speed = finalist.speed;
                }
            }
        }
    }
}
