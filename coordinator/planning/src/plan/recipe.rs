//! Applies the net and the hyper-parameters that a search has found to confirmations and final trainings.

use super::draft::Draft;
use crate::build::Build;
use imgcalc_shared::task::{Input, TrainTask};
use imgcalc_shared::training::Net;

/// The same training on another input. A found augmentation was tried on only one format; where it is impossible, the spec's is used.
pub(crate) fn on_input(build: &Build, task: &TrainTask, input: Input) -> TrainTask {
    let mut task = TrainTask {
        input,
        ..task.clone()
    };
    let augment = &mut task.hyper.augment;
    let checked = match input {
        Input::Format(format) => {
            *augment = augment.in_format(format, build.size);
            augment.check(format, build.size, build.channels)
        }
        Input::Encoded(encoding) => augment.check_pixels(encoding.rounded_up(build.size), build.channels),
        Input::Pixels => augment.check_pixels(build.size, build.channels),
    };
    if checked.is_err() {
        *augment = build.scratch.augment;
    }
    task
}

impl Draft<'_> {
    /// The training of the recipe that is used, unless that is the spec's own.
    pub(crate) fn found_training(&self) -> Option<&TrainTask> {
        let used = &self.findings.recipes.as_ref()?.used;
        self.training(&used.task).filter(|_| used.is_found())
    }

    /// The net of a confirmation.
    pub(crate) fn net(&self) -> Net {
        self.found_training()
            .map_or(&self.build.net, |task| &task.net)
            .clone()
    }
}
