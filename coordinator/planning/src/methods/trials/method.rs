//! The search over hyper-parameters as a method. It follows a search among formats, or is a part of a joint search.

use super::settings::HyperSearch;
use super::{TRIALS_GUESSED, forecast, plan};
use crate::build::{Amendment, Build};
use crate::plan::draft::Draft;
use crate::plan::forecast::unplanned::{SecondsAhead, Unplanned};
use crate::plan::method::{Costs, Method, MethodFacts};
use crate::plan::pending::Pending;
use crate::plan::rehearsal::DryRun;
use crate::plan::{Plan, Stage};
use crate::search::{Algorithm, Slots};

pub(crate) fn of(build: &Build) -> Option<&dyn Method> {
    Some(build.search_hyper()?)
}

impl Build {
    /// The number of concurrent trials in the hyper-parameter search, and how it has changed over time.
    pub fn search_slots(&self) -> Option<Slots> {
        let mut slots = Slots::new(self.search_hyper()?.parallel.into());
        for amendment in &self.amendments {
            if let Amendment::Slots { slots: now, after } = amendment {
                slots.raise(*after, (*now).into());
            }
        }
        Some(slots)
    }

    /// The search over hyper-parameters with its current budget and number of parallel trials.
    pub fn hyper_search(&self) -> Option<HyperSearch> {
        let mut search = self.search_hyper().cloned()?;
        search.search.budget = self.raised(search.search.budget);
        let slots = self.search_slots().map_or(0, |slots| slots.now());
        search.parallel = u16::try_from(slots).unwrap_or(u16::MAX);
        Some(search)
    }
}

impl Method for HyperSearch {
    fn plan(&self, draft: &mut Draft) -> Result<(), Pending> {
        let with_raises = draft.build.hyper_search();
        with_raises.map_or(Ok(()), |search| plan::plan(draft, &search))
    }

    fn seconds_ahead(&self, rest: &Unplanned) -> SecondsAhead {
        SecondsAhead {
            searches: forecast::seconds(rest),
            ..SecondsAhead::default()
        }
    }

    fn facts(&self, _build: &Build) -> MethodFacts {
        MethodFacts {
            time: self.time.map(|time| ("search.hyper.time", time)),
            ..MethodFacts::USUAL
        }
    }

    fn costs(&self) -> &dyn Costs {
        self
    }
}

impl Costs for HyperSearch {
    fn tasks_ahead(&self, build: &Build, plan: &Plan) -> Vec<(Stage, usize)> {
        vec![(Stage::Trials, forecast::trials(build, &plan.findings))]
    }

    fn adapt(&self, build: &mut Build, run: DryRun) {
        let workers = build.workers() as u16;
        let Some(trials) = build.settings.get_mut::<HyperSearch>() else {
            return;
        };
        let search = &mut trials.search;
        match run {
            DryRun::WithoutLimits => trials.time = None,
            DryRun::Rehearsal if search.budget.is_in_hours() => {
                search.budget.trainings = Some(TRIALS_GUESSED)
            }
            // The leader does this while workers are idle.
            DryRun::OnPool if trials.widens => trials.parallel = trials.parallel.max(workers),
            // Fitting a Gaussian process for each trial would take most of the time. Random points are promoted by the same rule.
            DryRun::Repeated if let Algorithm::Bayes { eta } = search.algorithm => {
                search.algorithm = Algorithm::Asha { eta }
            }
            DryRun::Rehearsal | DryRun::OnPool | DryRun::Repeated => {}
        }
    }
}
