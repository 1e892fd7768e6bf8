//! The progress and the results of a build, as `--json` and the page's API give them.

use crate::progress::{self};
use imgcalc_coordinator::ledger::{BuildPhase, Ending};
use imgcalc_coordinator::view::BuildView;
use imgcalc_planning::explore::Answer;
use imgcalc_planning::plan::Plan;
use serde_json::{Value, json};

/// The progress of a build as JSON. The field names are part of the public interface. `coordinator` says whether a
/// coordinator is running.
pub fn value(
    view: &BuildView,
    plan: &Plan,
    answer: &Answer,
    waits: Option<&str>,
    coordinator: bool,
) -> Value {
    let (done, expected) = plan.counts();
    json!({
        "build": view.id,
        "state": view.phase.to_string(),
        "refused": refusal(&view.phase),
        "coordinator": coordinator,
        "tasks_done": done,
        "tasks_expected": expected,
        "seconds_left": progress::time_left(view, plan),
        "device_seconds": device_seconds(view),
        "bytes_read": progress::bytes_read(view),
        "running": view.running,
        "waits_for": waits,
        "bytes_beside": progress::bytes_beside(view, plan),
        "batch_size": plan.findings.batch.unwrap_or(view.build.scratch.batch_size),
        "chain": answer.chain,
        "strategies": answer.strategies,
        "embedding": answer.embedding,
        "sensitivity": answer.sensitivity,
        "nets": answer.nets,
        "search": answer.hyper,
        "times_doubtful": answer.doubtful().0,
        "missing": answer.missing,
        "versions": view.build.versions,
        "attempts": view.attempts,
        "quarantined": view.quarantined().collect::<Vec<_>>(),
    })
}

/// Why the build cannot be done.
pub fn refusal(phase: &BuildPhase) -> Option<&str> {
    match phase {
        BuildPhase::Ended {
            ending: Ending::Refused(reason),
            ..
        } => Some(reason),
        _ => None,
    }
}

pub fn device_seconds(view: &BuildView) -> f64 {
    let took = view.results.values().filter_map(|ended| ended.took_for(&view.id));
    took.map(|took| took.device_ms() as f64 / 1e3).sum()
}
