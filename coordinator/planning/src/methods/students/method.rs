//! The search for a faster model as a method.

use super::{Faster, forecast, search};
use crate::build::{Amendment, Build};
use crate::confirm::{Confirm, Goal};
use crate::methods::model::method::{AnyModel, confirm_with};
use crate::methods::model::runs::Runner;
use crate::plan::confirm::Confirming;
use crate::plan::draft::Draft;
use crate::plan::forecast::unplanned::{SecondsAhead, Unplanned};
use crate::plan::method::{Candidates, Costs, Method, MethodFacts, Requests, Subject};
use crate::plan::pending::Pending;
use crate::plan::{Planned, Prices, Stage, Work};
use imgcalc_shared::field::{FieldError, ensure};
use imgcalc_shared::task::{FasterStep, ModelStep, Task, TrainTask};

/// After a cutoff, about how often the model still runs on each image for choosing, and on each tested image.
const PASSES_AFTER_CUTOFF: [f64; 2] = [2.0, 3.0];

/// Replaces the search for students.
pub(crate) struct OtherSearch(
    pub(crate) for<'a> fn(&mut Runner<'_, '_, 'a>, &'a Faster) -> Result<(), Pending>,
);

pub(crate) fn of(build: &Build) -> Option<&dyn Method> {
    Some(build.faster()?)
}

impl Build {
    /// Its search for a faster model, if it is one.
    pub fn faster(&self) -> Option<&Faster> {
        self.model()?.faster.as_ref()
    }
}

impl Method for Faster {
    fn plan(&self, _draft: &mut Draft) -> Result<(), Pending> {
        Ok(())
    }

    fn seconds_ahead(&self, rest: &Unplanned) -> SecondsAhead {
        forecast::seconds_ahead(rest, self)
    }

    fn confirm<'a>(&'a self, confirming: &mut Confirming<'_, 'a>) -> Result<(), Pending> {
        let build = confirming.draft.build;
        let setup = build.model().expect("these settings are a part of the model's");
        let OtherSearch(search) = build.detours.replacement().unwrap_or(&OtherSearch(search::plan));
        confirm_with(confirming, setup, PASSES_AFTER_CUTOFF, |runner| {
            search(runner, self)
        })
    }

    fn facts(&self, _build: &Build) -> MethodFacts {
        MethodFacts {
            subject: Subject::Model {
                seconds: Some(self.model_seconds),
            },
            has_baselines: false,
            choices: "the training of students",
            ..MethodFacts::USUAL
        }
    }

    fn candidates(&self) -> &dyn Candidates {
        &AnyModel
    }

    fn costs(&self) -> &dyn Costs {
        self
    }

    fn requests(&self) -> &dyn Requests {
        self
    }
}

impl Costs for Faster {
    fn training_work(&self, build: &Build, task: &TrainTask) -> Option<Work> {
        Some(forecast::training_work(build, self, task))
    }

    fn training_price(&self, build: &Build, prices: &Prices, task: &TrainTask) -> Option<f64> {
        Some(forecast::training_price(build, self, prices, task))
    }

    fn is_optional(&self, task: &Task, stage: Stage) -> Option<bool> {
        (stage == Stage::Confirm).then(|| teaches(task))
    }

    fn has_shared_test(&self, build: &Build, tasks: &[Planned]) -> bool {
        AnyModel.has_shared_test(build, tasks)
    }

    fn tasks_per_candidate(&self, build: &Build) -> u32 {
        AnyModel.tasks_per_candidate(build)
    }
}

/// Whether a task only serves the training of students.
fn teaches(task: &Task) -> bool {
    match task {
        Task::Model(task) => matches!(
            task.step,
            ModelStep::Faster(FasterStep::Teach(_) | FasterStep::TeachScaled(_) | FasterStep::See(_))
        ),
        task => matches!(task, Task::Train(_) | Task::ProfileTraining(_)),
    }
}

impl Requests for Faster {
    fn unfit(&self, build: &Build, amendment: &Amendment) -> Option<String> {
        AnyModel.unfit(build, amendment)
    }

    fn check_confirmation(&self, build: &Build, request: &Confirm) -> Result<(), FieldError> {
        AnyModel.check_confirmation(build, request)?;
        let allowed = "a build with [faster] searches for time, and chooses its own format";
        ensure(request.goal == Goal::Time, "for", request.goal.name(), allowed)?;
        ensure(request.formats.is_empty(), "formats", "[…]", allowed)
    }
}
