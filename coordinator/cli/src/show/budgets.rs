//! The budgets of GPU hours that limit pools.

use imgcalc_coordinator::view::{HoursBudget, PoolView};

/// All budgets that limit these pools, each listed once.
pub(crate) fn budgets(pools: &[PoolView]) -> Vec<HoursBudget> {
    let mut all: Vec<HoursBudget> = pools.iter().flat_map(PoolView::budgets).collect();
    all.sort_by_key(|budget| (budget.pools.len(), budget.pools.clone()));
    all.dedup();
    all
}

/// One labelled line for each budget. `needed` is the number of hours that a build is expected to take on one worker,
/// and so the least that it takes in GPU hours.
pub(crate) fn budget_facts(budgets: &[HoursBudget], needed: Option<f64>) -> Vec<(&'static str, String)> {
    let line = |budget: &HoursBudget| {
        let left = (budget.hours_max - budget.hours).max(0.0);
        let warning = match needed.is_some_and(|needed| needed > left) {
            true => ", which is less than this build needs",
            false => "",
        };
        let pools = budget.pools.join(" + ");
        format!(
            "{pools}: {left:.2} of {} GPU hours left{warning}",
            budget.hours_max
        )
    };
    let labels = ["budget"].into_iter().chain(std::iter::repeat(""));
    labels.zip(budgets.iter().map(line)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shared_budget_is_listed_once_and_a_build_that_exceeds_one_is_warned() {
        let shared = HoursBudget {
            pools: vec!["a".into(), "b".into()],
            hours: 5.0,
            hours_max: 20.0,
        };
        let pool = |name: &str, hours, hours_max| PoolView {
            name: name.into(),
            hours,
            hours_max,
            shared: Some(shared.clone()),
            ..PoolView::default()
        };
        let facts = budget_facts(
            &budgets(&[pool("a", 2.0, None), pool("b", 3.0, Some(4.0))]),
            Some(2.0),
        );
        let [(_, own), (_, shared)] = &facts[..] else {
            panic!("{facts:?}");
        };
        assert!(
            own.starts_with("b: 1.00 of 4 ") && own.contains("less than"),
            "{own}"
        );
        assert!(
            shared.starts_with("a + b: 15.00 of 20 ") && !shared.contains("less than"),
            "{shared}"
        );
    }
}
