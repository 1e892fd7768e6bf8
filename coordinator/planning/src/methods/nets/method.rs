//! The search over nets as a method. It follows a search among formats, or is a part of a joint search.

use super::findings::NetStatus;
use super::settings::NetSearch;
use super::{forecast, plan};
use crate::build::Build;
use crate::plan::draft::Draft;
use crate::plan::forecast::unplanned::{SecondsAhead, Unplanned};
use crate::plan::method::{Costs, Method, MethodFacts, Requests};
use crate::plan::pending::Pending;
use crate::plan::rehearsal::DryRun;
use crate::plan::retime::Retiming;
use crate::plan::{Plan, Stage};
use imgcalc_shared::profile::InferenceTime;

pub(crate) fn of(build: &Build) -> Option<&dyn Method> {
    Some(build.search_nets()?)
}

impl Build {
    /// The search over nets with its current budget.
    pub fn net_search(&self) -> Option<NetSearch> {
        let mut search = self.search_nets().cloned()?;
        if self.search_hyper().is_none() {
            search.budget = self.raised(search.budget);
        }
        Some(search)
    }
}

impl Method for NetSearch {
    fn plan(&self, draft: &mut Draft) -> Result<(), Pending> {
        let with_raises = draft.build.net_search();
        with_raises.map_or(Ok(()), |search| plan::plan(draft, search))
    }

    fn seconds_ahead(&self, rest: &Unplanned) -> SecondsAhead {
        SecondsAhead {
            searches: forecast::seconds(rest),
            ..SecondsAhead::default()
        }
    }

    fn facts(&self, build: &Build) -> MethodFacts {
        let budget = build.net_search().map_or(self.budget, |search| search.budget);
        let counts_hours = budget.wall_hours.or(budget.gpu_hours).is_some();
        MethodFacts {
            time: self.time.map(|time| ("search.nets.time", time)),
            changes_net: true,
            stage_in_rounds: (!counts_hours).then_some(Stage::Nets),
            ..MethodFacts::USUAL
        }
    }

    fn costs(&self) -> &dyn Costs {
        self
    }

    fn requests(&self) -> &dyn Requests {
        self
    }
}

impl Costs for NetSearch {
    fn tasks_ahead(&self, build: &Build, plan: &Plan) -> Vec<(Stage, usize)> {
        Vec::from_iter((!plan.complete).then(|| (Stage::Nets, forecast::tasks(build, &plan.findings))))
    }

    fn adapt(&self, build: &mut Build, run: DryRun) {
        if let Some(search) = build
            .settings
            .get_mut::<NetSearch>()
            .filter(|_| run == DryRun::Rehearsal)
        {
            search.time = None;
        }
    }
}

impl Requests for NetSearch {
    fn retime(&self, retiming: &mut Retiming) {
        let build = retiming.draft.build;
        // A joint search times its nets as packages, and only its finalists are timed again.
        let Some(mut search) = retiming
            .draft
            .findings
            .nets()
            .filter(|_| build.joint().is_none())
            .cloned()
        else {
            return;
        };
        let access = retiming.fresh.access.get(&search.format).copied();
        let shape = build.shape(search.format);
        for candidate in search
            .candidates
            .iter_mut()
            .filter(|candidate| candidate.time_us.is_some())
        {
            if let Some((net, access)) = retiming.execute(&candidate.net, shape).zip(access) {
                candidate.time_us = Some(InferenceTime::median(&access.batch, &net.batch).total_us());
                candidate.doubtful = InferenceTime::is_doubtful(&access.batch, &net.batch);
            }
        }
        let references = retiming.fresh.references(build);
        search.time_us = search
            .time
            .and_then(|time| time.us(&references))
            .or(search.time_us);
        search.fit = search.measured.saturating_sub(search.count(NetStatus::TooSlow));
        retiming.fresh.own.set(search);
    }
}
