//! Finds out why a build is making no progress: which kind of worker its ready tasks are waiting for.

use imgcalc_coordinator::view::{BuildView, Overview, PoolView, WorkerView};
use imgcalc_planning::plan::{Plan, Planned, Readiness, Results};
use imgcalc_program::printable;
use imgcalc_shared::profile::class_serves;
use imgcalc_shared::task::{Task, Versions};
use std::collections::BTreeSet;

/// Maximum number of worker problems listed.
const TROUBLES_MAX: usize = 3;

/// Describes the missing worker, if none of the registered workers can run any of the ready tasks.
pub fn waits_for(view: &BuildView, plan: &Plan, overview: &Overview) -> Option<String> {
    let ready = plan.tasks.iter();
    let ready: Vec<&Planned> = ready
        .filter(|planned| planned.status == Readiness::Ready)
        .collect();
    if !view.running.is_empty() || ready.is_empty() {
        return None;
    }
    let workers = overview.workers.iter();
    let staying: Vec<&WorkerView> = workers.filter(|worker| !worker.draining).collect();
    if staying.is_empty() && !overview.pools.is_empty() {
        let pools: Vec<String> = overview.pools.iter().map(pool_words).collect();
        return Some(format!("a worker: {}", pools.join("; ")));
    }
    if staying.is_empty() {
        return Some("a worker: none is registered; start `imgcalc-worker --coordinators …`".into());
    }
    let base = &view.build.base;
    let with_base = staying
        .into_iter()
        .filter(|worker| worker.base.as_ref().is_none_or(|only| only == base));
    let with_base: Vec<&WorkerView> = with_base.collect();
    if with_base.is_empty() {
        return Some(format!(
            "a worker that may use {base}: the registered workers were started for other bases (--base)"
        ));
    }
    // A worker without a class has not yet reported its class to the new leader.
    let is_of_class = |planned: &Planned, worker: &WorkerView| {
        let (wanted, class) = (planned.class(), worker.hardware.as_deref());
        class
            .zip(wanted)
            .is_none_or(|(own, wanted)| class_serves(own, wanted))
    };
    let suits = |worker: &&WorkerView| ready.iter().any(|planned| is_of_class(planned, worker));
    let suitable: Vec<&WorkerView> = with_base.iter().copied().filter(suits).collect();
    if suitable.is_empty() {
        let wanted = ready.iter().filter_map(|planned| planned.class());
        let classes = with_base.iter().filter_map(|worker| worker.hardware.as_deref());
        let list = |classes: BTreeSet<&str>| printable(classes.into_iter().collect::<Vec<_>>().join(", "));
        let advice = if view.build.is_pinned {
            "start one of that class, or submit the build without naming a class"
        } else {
            "if no pool supplies that class, the build soon moves to theirs, though never between GPUs and CPUs"
        };
        return Some(format!(
            "a worker of hardware class {}: the registered workers have {}; {advice}",
            list(wanted.collect()),
            list(classes.collect())
        ));
    }
    let version = |planned: &Planned| view.results.version_of(&planned.task, &view.build.versions);
    let can_run = |planned: &Planned, worker: &WorkerView| {
        let runs = |versions: &Versions| versions.takes(&planned.task, version(planned));
        is_of_class(planned, worker) && worker.versions.as_ref().is_none_or(runs)
    };
    if !suitable
        .iter()
        .any(|worker| ready.iter().any(|planned| can_run(planned, worker)))
    {
        let kind = ready[0].task.kind_name();
        let mut releases = suitable.iter().flat_map(|worker| &worker.versions);
        if releases.any(|versions| versions.runs(kind, version(ready[0]))) {
            return Some(format!(
                "a worker of a newer release: the registered ones cannot read these `{kind}` tasks, so upgrade them"
            ));
        }
        return Some(format!(
            "a worker that runs version {} of `{}` tasks: the registered workers are of other releases, see `imgcalc workers list`",
            version(ready[0]),
            ready[0].task.kind_name()
        ));
    }
    let mut troubles = Vec::new();
    for worker in suitable {
        for planned in ready.iter().filter(|planned| can_run(planned, worker)) {
            let mut known = worker.troubles.iter();
            let has_model = matches!(planned.task, Task::Model(_));
            let trouble = known.find(|trouble| trouble.concerns(&planned.id, base, has_model))?;
            troubles.push(printable(format!("{}: {}", worker.name, trouble.what)));
        }
        troubles.dedup();
    }
    let more = match troubles.len().saturating_sub(TROUBLES_MAX) {
        0 => String::new(),
        more => format!("; and {more} more, see `imgcalc workers list`"),
    };
    troubles.truncate(TROUBLES_MAX);
    Some(format!(
        "a worker that can continue; the registered ones will try again later: {}{more}",
        troubles.join("; ")
    ))
}

/// Describes the state of a pool that has no workers.
fn pool_words(pool: &PoolView) -> String {
    let is_unasked = pool.wanted() + pool.seen.queued + pool.seen.starting == 0;
    match (pool.note(), pool.hardware.as_ref().filter(|_| is_unasked)) {
        (Some(why), _) => format!("pool {} has none ({why})", pool.name),
        (None, Some(class)) => format!("pool {} has none (its class is {})", pool.name, printable(class)),
        (None, None) => format!("pool {} is starting workers", pool.name),
    }
}
