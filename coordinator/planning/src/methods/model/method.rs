//! The search for a model's format as a method. It has no search apart from its confirmation.

use super::runs::Runner;
use super::{ModelSetup, forecast, plan, silence};
use crate::build::{Amendment, Build, ONLY_MAP};
use crate::confirm::result::Avif;
use crate::confirm::{Confirm, Goal};
use crate::plan::confirm::Confirming;
use crate::plan::draft::Draft;
use crate::plan::forecast::unplanned::{SecondsAhead, Unplanned};
use crate::plan::method::{Candidates, Costs, Method, MethodFacts, Requests, Subject};
use crate::plan::pending::Pending;
use crate::plan::{Planned, Work};
use imgcalc_shared::field::{FieldError, ensure};
use imgcalc_shared::format::Format;
use imgcalc_shared::task::Task;

/// After a cutoff, about how often the model still runs on each image for choosing, and on each tested image.
const PASSES_AFTER_CUTOFF: [f64; 2] = [8.0, 5.0];

pub(crate) fn of(build: &Build) -> Option<&dyn Method> {
    Some(build.model()?)
}

impl Method for ModelSetup {
    fn plan(&self, _draft: &mut Draft) -> Result<(), Pending> {
        Ok(())
    }

    fn seconds_ahead(&self, rest: &Unplanned) -> SecondsAhead {
        forecast::seconds_ahead(rest, rest.plan.confirm.ahead.epochs, 0.0)
    }

    fn confirm<'a>(&'a self, confirming: &mut Confirming<'_, 'a>) -> Result<(), Pending> {
        confirm_with(confirming, self, PASSES_AFTER_CUTOFF, plan::plan)
    }

    fn facts(&self, _build: &Build) -> MethodFacts {
        MethodFacts {
            subject: Subject::Model { seconds: None },
            has_baselines: false,
            ..MethodFacts::USUAL
        }
    }

    fn candidates(&self) -> &dyn Candidates {
        &AnyModel
    }

    fn costs(&self) -> &dyn Costs {
        &AnyModel
    }

    fn requests(&self) -> &dyn Requests {
        &AnyModel
    }
}

/// Checks that the model answers at all, and then lets `search` plan its runs. See [`PASSES_AFTER_CUTOFF`] for the passes.
pub(crate) fn confirm_with<'a>(
    confirming: &mut Confirming<'_, 'a>,
    setup: &'a ModelSetup,
    [choosing, testing]: [f64; 2],
    search: impl FnOnce(&mut Runner<'_, '_, 'a>) -> Result<(), Pending>,
) -> Result<(), Pending> {
    let build = confirming.draft.build;
    let request = confirming.request;
    confirming.unknown = 0;
    confirming.ahead.formats = Work::of_model(build, request);
    confirming.ahead.files = Work::default();
    confirming.avif = match request.goal {
        Goal::Time => Avif::TooSlow,
        Goal::Bytes if request.terms.is_some_and(|terms| terms.has_avif) => Avif::Compared,
        Goal::Bytes => Avif::NotCompared,
    };
    let mut runner = Runner { confirming, setup };
    let searched = silence::refusal(&mut runner).and_then(|refusal| match refusal {
        Some(why) => {
            runner.confirming.draft.refused = Some(why);
            Ok(())
        }
        None => search(&mut runner),
    });
    if confirming.draft.cuts.end_choices() && !AnyModel.has_shared_test(build, confirming.draft.tasks()) {
        let passes =
            choosing * f64::from(request.search_images.total()) + testing * f64::from(request.images.total());
        confirming.ahead.formats = Work::of_passes(build, passes, 0.0);
    }
    searched
}

/// What holds for every build with a model, also with students.
pub(crate) struct AnyModel;

impl Candidates for AnyModel {
    fn can_have(&self, build: &Build, format: Format) -> Option<bool> {
        let setup = build.model()?;
        Some(format.family() == setup.family() || Some(format.family()) == setup.halved())
    }
}

impl Costs for AnyModel {
    fn has_shared_test(&self, build: &Build, tasks: &[Planned]) -> bool {
        let first_tested = build.model().map(|setup| setup.first_tested);
        let is_test = |planned: &Planned| matches!(&planned.task, Task::Model(task) if Some(task.images.start) == first_tested);
        tasks.iter().any(is_test)
    }

    fn tasks_per_candidate(&self, build: &Build) -> u32 {
        build
            .model()
            .map_or(1, |setup| build.images.train.div_ceil(setup.images_per_task(2)))
    }
}

impl Requests for AnyModel {
    fn unfit(&self, build: &Build, amendment: &Amendment) -> Option<String> {
        let trains = matches!(
            amendment,
            Amendment::Refine { .. } | Amendment::Deploy { .. } | Amendment::Columns { .. }
        );
        trains.then(|| {
            format!(
                "build {0} tests a model, and trains nothing; `imgcalc confirm {0}` tests other formats or another loss",
                build.id()
            )
        })
    }

    fn check_confirmation(&self, build: &Build, request: &Confirm) -> Result<(), FieldError> {
        ensure(
            request.seeds == 1,
            "seeds",
            request.seeds,
            "a model is not trained, so it has no seeds",
        )?;
        let Some(setup) = build.model().filter(|_| !request.measure.is_plain()) else {
            return Ok(());
        };
        let allowed = "needs labels whose names are the model's";
        ensure(!setup.outputs.is_empty(), "measure", "balanced_accuracy", allowed)?;
        ensure(
            !setup.model.needs_boxes(),
            "measure",
            "balanced_accuracy",
            ONLY_MAP,
        )
    }
}

impl Build {
    /// See [`imgcalc_shared::task::ModelTask::gallery`].
    pub fn gallery_images(&self) -> u32 {
        self.images.train.min(super::GALLERY_MAX)
    }
}
