//! The joint search: one budget for the searches over formats, nets and hyper-parameters, and for the test of their winner.
//!
//! ```text
//! timings ─▶ division ─┬▶ chain ─▶ nets, beside the spec's ─▶ trials ─▶ the leader on its format, and on JPEG files ─┬▶ test
//!                      └▶ reference ─────────────────────────────────────────────────────────────────────────────────┘
//! ```
//!
//! The searches are the usual ones, with lengths and counts that the budget pays for. Each is sized only from tasks that have all
//! ended before it, so later results never change its tasks.

mod division;
#[cfg(test)]
pub(super) mod examples;
pub(crate) mod final_test;
mod finals;
pub mod findings;
mod length;
mod searches;
pub(crate) mod settings;
mod shortlist;
pub(crate) mod spec;
mod timing;
mod truncated;

use crate::build::Build;
use crate::confirm::Confirm;
use crate::methods::joint::findings::JointFindings;
use crate::plan::Trials;
use crate::plan::draft::Draft;
use crate::search::JointSearch;
use division::Shares;
use imgcalc_shared::task::{Storage, TaskId};
use imgcalc_shared::training::Net;
use timing::Timings;

/// How far a joint search has come.
#[derive(Default)]
pub(crate) struct JointProgress {
    /// The search over hyper-parameters, if it is running.
    pub(crate) trials: Option<Trials>,
    /// `None` until the budget is divided.
    pub(crate) test: Option<FinalTest>,
}

/// What the confirmation compares.
pub(crate) struct FinalTest {
    /// The build's, with as many unseen images as the budget pays for.
    pub(crate) request: Confirm,
    pub(super) reference: Entrant,
    /// The leader on its format, and then on JPEG files unless that failed. Empty until they are trained.
    pub(super) finalists: Vec<Entrant>,
    /// Its time limit is still that of the first timing, in which the reference took `reference_us`.
    pub(super) findings: JointFindings,
    pub(super) reference_us: f64,
}

pub(super) struct Entrant {
    pub(super) storage: Storage,
    pub(super) net: Net,
    pub(super) training: TaskId,
}

struct JointPlanner<'d, 'a> {
    draft: &'d mut Draft<'a>,
    joint: JointSearch,
    request: &'a Confirm,
    timings: Timings,
    shares: Shares,
    trials: Option<Trials>,
    /// By the finalists, in all their trainings.
    images_seen: u64,
}

/// Why the search cannot start.
pub(crate) fn lacks_budget(build: &Build) -> Option<String> {
    let time = build.joint?.time.filter(|_| build.grants().is_empty())?;
    Some(format!(
        "search.joint.time = {time}: this search also needs a budget for training; add --budget 30min, or `budget = \"30min\"` \
         at the top of the spec"
    ))
}

/// Plans as far as the results allow. The profile must have ended.
pub(crate) fn plan(draft: &mut Draft, joint: JointSearch) -> JointProgress {
    let Some(mut planner) = prepare(draft, joint) else {
        return JointProgress::default();
    };
    let leader = planner.search();
    let finalists = leader.and_then(|leader| planner.train_finalists(leader));
    let test = planner.final_test(finalists.unwrap_or_default());
    JointProgress {
        trials: planner.trials,
        test: Some(test),
    }
}

/// Times the nets and divides the budget. `None` while it waits, or if it has refused the build.
fn prepare<'d, 'a>(draft: &'d mut Draft<'a>, joint: JointSearch) -> Option<JointPlanner<'d, 'a>> {
    let request = draft.build.confirmation()?;
    let mut timings = Timings::of_spec(draft, joint)?;
    let mut shares = Shares::reserve(draft, request, &timings)?;
    timings.add_candidates(draft, joint, &shares)?;
    shares.divide(draft, joint, &timings);
    Some(JointPlanner {
        draft,
        joint,
        request,
        timings,
        shares,
        trials: None,
        images_seen: 0,
    })
}
