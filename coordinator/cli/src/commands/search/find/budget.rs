//! `imgcalc find --budget`.

use super::spec::HEAD;
use anyhow::ensure;
use imgcalc_coordinator::view::BuildView;
use imgcalc_planning::budget::Limit;
use imgcalc_program::note;

/// The text of a spec with this budget.
pub(super) fn in_spec(text: &str, budget: Option<Limit>) -> String {
    match budget {
        Some(limit) if !text.contains("\nbudget = \"") => {
            text.replacen(HEAD, &format!("{HEAD}\nbudget = \"{limit}\""), 1)
        }
        _ => text.into(),
    }
}

/// What the training of the reference leaves for the search for a faster model.
pub(super) fn after(reference: &BuildView, budget: Limit) -> anyhow::Result<Limit> {
    let spent = budget.with_amount(reference.spending.spent()).rounded_up();
    let left = budget.with_amount(((budget.amount - spent.amount) * 100.0).round() / 100.0);
    ensure!(
        left.amount > 0.0,
        "a budget of {budget} is too small: the reference has taken {spent}. Run the command again with a larger --budget; \
         finished work is kept"
    );
    note!(
        "the reference has taken {spent}, so the search has a budget of {left}; add {spent} to any --budget that it asks for"
    );
    Ok(left)
}
