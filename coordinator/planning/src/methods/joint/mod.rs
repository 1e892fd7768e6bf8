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
pub(crate) mod examples;
pub(crate) mod final_test;
mod finals;
pub mod findings;
mod length;
pub(crate) mod method;
mod searches;
pub mod settings;
pub(super) mod shortlist;
pub(super) mod timing;
mod truncated;

use crate::confirm::Confirm;
use crate::confirm::joint::JointFindings;
use crate::methods::joint::settings::JointSearch;
use crate::plan::draft::Draft;
use crate::plan::pending::Pending;
use division::Shares;
use imgcalc_shared::task::{Storage, TaskId};
use imgcalc_shared::training::Net;
use timing::Timings;

/// What the confirmation compares.
#[derive(Clone, Debug, PartialEq)]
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

#[derive(Clone, Debug, PartialEq)]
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

    /// By the finalists, in all their trainings.
    images_seen: u64,
}

/// Plans as far as the results allow. The profile must have ended.
fn plan(draft: &mut Draft, joint: JointSearch) -> Result<(), Pending> {
    let mut planner = prepare(draft, joint)?;
    let finalists = planner
        .search()
        .and_then(|leader| planner.train_finalists(leader));
    let test = planner.final_test(finalists.clone().unwrap_or_default());
    draft.findings.own.set(test);
    finalists.map(drop)
}

/// Times the nets and divides the budget.
fn prepare<'d, 'a>(draft: &'d mut Draft<'a>, joint: JointSearch) -> Result<JointPlanner<'d, 'a>, Pending> {
    let request = draft.build.confirmation().ok_or(Pending::Waits)?;
    let mut timings = Timings::of_spec(draft, joint)?;
    let mut shares = Shares::reserve(draft, joint, request, &timings)?;
    timings.add_candidates(draft, joint, &shares)?;
    shares.divide(draft, joint, &timings);
    Ok(JointPlanner {
        draft,
        joint,
        request,
        timings,
        shares,

        images_seen: 0,
    })
}
