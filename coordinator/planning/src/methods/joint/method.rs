//! The joint search as a method.

use super::FinalTest;
use super::settings::JointSearch;
use crate::build::{Amendment, Build};
use crate::confirm::{Confirm, Goal};
use crate::findings::Findings;
use crate::methods::chain::method::Chain;
use crate::methods::chain::rounds;
use crate::methods::embedding;
use crate::plan::confirm::Confirming;
use crate::plan::draft::Draft;
use crate::plan::forecast::unplanned::{SecondsAhead, Unplanned};
use crate::plan::method::{Candidates, Costs, Estimated, Method, MethodFacts, Requests};
use crate::plan::pending::Pending;
use crate::plan::{Unrehearsed, profile};
use imgcalc_shared::field::{FieldError, ensure};
use imgcalc_shared::format::Format;
use imgcalc_shared::task::Storage;

pub(crate) fn of(build: &Build) -> Option<&dyn Method> {
    Some(build.joint()?)
}

impl Build {
    /// Whether it is a joint search whose winner can also get an ordinary confirmation, with other seeds, formats or goals. With a time
    /// or a budget, the lengths of its trainings depend on timings, so further trainings would not be equal.
    pub fn confirms_anew(&self) -> bool {
        self.joint().is_some_and(|joint| joint.time.is_none()) && self.budget.is_none()
    }
}

/// The method with which a joint search compares formats.
fn among_formats(build: &Build) -> &dyn Method {
    embedding::method::of(build).unwrap_or(&Chain)
}

pub(in crate::methods) fn refuse_without_budget(draft: &mut Draft, joint: JointSearch) {
    if let Some(time) = joint.time.filter(|_| draft.build.grants().is_empty()) {
        draft.refused.get_or_insert(format!(
                "search.joint.time = {time}: this search also needs a budget for training; add --budget 30min, or `budget = \"30min\"` \
                 at the top of the spec"
            ));
    }
}

impl Method for JointSearch {
    fn plan(&self, draft: &mut Draft) -> Result<(), Pending> {
        rounds::begin(draft, 0);
        refuse_without_budget(draft, *self);
        profile::plan(draft)?;
        // It times its nets itself before it begins.
        draft.findings.has_first_times = false;
        let trained = super::plan(draft, *self);
        let has_formats = trained.is_ok() || draft.findings.nets().is_some();
        let chain = draft.findings.chain_mut();
        chain.is_running = !has_formats;
        chain.confirmed_before = trained.is_ok().then(|| chain.next_round());
        draft.awaits_recipe = trained.is_err();
        trained
    }

    fn seconds_ahead(&self, rest: &Unplanned) -> SecondsAhead {
        match rest.plan.findings.division() {
            Some(division) => SecondsAhead {
                searches: division.search_seconds_ahead,
                confirmation: division.confirm_seconds_ahead,
                has_open_tasks: true,
            },
            None => Chain.seconds_ahead(rest),
        }
    }

    fn confirm<'a>(&'a self, confirming: &mut Confirming<'_, 'a>) -> Result<(), Pending> {
        if !confirming.request.suits_joint_test() {
            return confirming.run();
        }
        confirming.unknown = 0;
        confirming.ahead = Default::default();
        let test = confirming
            .draft
            .findings
            .own
            .get::<FinalTest>()
            .ok_or(Pending::Waits)?
            .clone();
        Confirming::new(confirming.draft, &test.request).test_joint(&test)
    }

    fn facts(&self, build: &Build) -> MethodFacts {
        MethodFacts {
            has_baselines: false,
            divides_budget: true,
            deploys_from_links: false,
            shares_columns: false,
            ..among_formats(build).facts(build)
        }
    }

    fn candidates(&self) -> &dyn Candidates {
        self
    }

    fn costs(&self) -> &dyn Costs {
        self
    }

    fn requests(&self) -> &dyn Requests {
        self
    }
}

impl Costs for JointSearch {
    fn simplify(&self, build: &mut Build) -> Result<bool, Unrehearsed> {
        among_formats(&build.clone()).costs().simplify(build)
    }
}

impl Candidates for JointSearch {
    fn formats(&self, confirming: &Confirming) -> Result<Vec<Estimated>, Pending> {
        among_formats(confirming.draft.build)
            .candidates()
            .formats(confirming)
    }

    fn is_measured(&self, findings: &Findings, storage: Storage) -> bool {
        Chain.is_measured(findings, storage)
    }

    /// If it [can be confirmed anew](Build::confirms_anew), any keep and factor will do.
    fn can_have(&self, build: &Build, format: Format) -> Option<bool> {
        let has_family = || {
            build
                .space
                .split(build.size)
                .0
                .iter()
                .any(|other| other.family() == format.family())
        };
        (build.confirms_anew() && !format.has_table() && has_family() && build.net_takes(format))
            .then_some(true)
    }
}

impl Requests for JointSearch {
    fn unfit(&self, build: &Build, amendment: &Amendment) -> Option<String> {
        matches!(amendment, Amendment::Refine { .. } | Amendment::Budget(_)).then(|| {
            format!(
                "build {0} divides its budget among its searches itself; raise that with `imgcalc extend {0} --budget …`",
                build.id()
            )
        })
    }

    fn check_confirmation(&self, build: &Build, request: &Confirm) -> Result<(), FieldError> {
        if build.confirms_anew() {
            return Ok(());
        }
        let allowed = "a joint search with a time or a budget is for time, chooses its own format, and trains its winner once";
        ensure(request.goal == Goal::Time, "for", request.goal.name(), allowed)?;
        ensure(request.formats.is_empty(), "formats", "[…]", allowed)?;
        ensure(request.seeds == 1, "seeds", request.seeds, allowed)
    }
}
