//! What the searches among formats share: the chain, the embedding, the design and the sensitivity analysis.
//!
//! ```text
//! profile ─▶ buckets ─▶ the method's rounds ─▶ nets ─▶ trials ─▶ what they have found, against the spec
//! ```
//!
//! A search over nets or hyper-parameters on a format that the spec names does not wait for the rounds.

mod followers;
pub(crate) mod forecast;
mod recipe;
pub(crate) mod searched_format;

use crate::methods::chain::rounds::{self, Rounds};
use crate::plan::draft::Draft;
use crate::plan::pending::{Pending, wait_until};
use crate::plan::profile;
use imgcalc_shared::task::Trained;

/// Plans a search whose rounds `choose` decides, and what follows it. `expected` is that of [`rounds::begin`].
pub(crate) fn plan(
    draft: &mut Draft,
    expected: usize,
    choose: impl FnOnce(&mut Rounds),
) -> Result<(), Pending> {
    let build = draft.build;
    rounds::begin(draft, expected);
    draft.awaits_recipe = build.compares_recipes();
    profile::plan(draft)?;
    let formats = rounds::plan(draft, choose);
    build.followers().try_for_each(|method| method.plan(draft))?;
    if draft.awaits_recipe {
        wait_until(draft.findings.chain().is_sampled)?;
        draft.optionally(recipe::plan)?;
        draft.awaits_recipe = false;
    }
    formats
}

/// Explains why a search has no best trial or net. `trained` is the most accurate of those that did
/// not fail.
pub(crate) fn nothing_learned(what: &str, trained: Option<&Trained>) -> String {
    match trained {
        None => format!("every {what} failed; `imgcalc logs` shows why"),
        Some(trained) if trained.detected.is_some() => format!(
            "no {what} was better than guessing: none reached an mAP clearly above {:.1} %",
            100.0 * trained.guessing
        ),
        Some(trained) => format!(
            "no {what} was better than guessing, which is right for {:.1} % of the validation images",
            100.0 * trained.guessing
        ),
    }
}
