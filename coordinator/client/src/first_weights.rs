//! Checks that the trainings of a build can read the weights that they start from.

use anyhow::bail;
use imgcalc_coordinator::ledger::BuildPhase;
use imgcalc_coordinator::view::BuildView;
use imgcalc_data::Base;
use imgcalc_planning::plan::{Readiness, Results};
use imgcalc_shared::task::TaskId;
use std::collections::BTreeSet;
use tokio::task::block_in_place;

/// Fails if the weights that the next trainings start from are missing. Results are shared by all builds on a dataset,
/// but their weights may be in another build's base or may have been deleted.
pub fn check(view: &BuildView) -> anyhow::Result<()> {
    if view.phase != BuildPhase::Running {
        return Ok(());
    }
    let plan = view.plan();
    let ready = plan.tasks.iter();
    let ready = ready.filter(|planned| planned.status == Readiness::Ready);
    let parents: BTreeSet<TaskId> = ready.filter_map(|planned| planned.task.parent()).collect();
    let url = &view.build.base;
    // If the base cannot be read from here, workers may still be able to reach it.
    let Ok(base) = block_in_place(|| Base::open_existing(url)) else {
        return Ok(());
    };
    for parent in parents {
        let Some(trained) = view.results.trained(&parent) else {
            continue;
        };
        let key = &trained.weights.key;
        let Ok(exists) = block_in_place(|| base.exists(key)) else {
            return Ok(());
        };
        if !exists {
            let took = view.results.get(&parent).and_then(|ended| ended.took.as_ref());
            let owner = took.map_or(&view.id, |(owner, _)| owner);
            bail!(
                "the next trainings start from weights that are not in {url}: {key}\n  they were trained for build {owner}; \
                 `imgcalc repair {}` copies them from that build's base, or trains them again",
                view.id
            );
        }
    }
    Ok(())
}
