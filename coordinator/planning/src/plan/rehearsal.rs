//! Runs a build on made-up results, to estimate its work before it starts.

use super::{Ended, Plan, Planned, Readiness, Results, plan};
use crate::build::Build;
use imgcalc_shared::dataset::ObjectRef;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::format::Format;
use imgcalc_shared::task::{Guess, Input, Outcome, Start, Task, TaskId};
use std::collections::{BTreeMap, BTreeSet};

/// Assumed number of trials in a search whose budget is in hours, since the real number is not known in
/// advance.
pub const TRIALS_GUESSED: u32 = 81;

/// The final plan of a build, assuming that inference time is proportional to the size of the net's input and that
/// accuracy rises with that size.
pub fn rehearse(build: &Build) -> Plan {
    // Budgets are in measured units, so they must not be compared with guessed times.
    let mut build = Build {
        times: Vec::new(),
        spaces: Vec::new(),
        ..build.clone()
    };
    if let Some(search) = &mut build.search_nets {
        search.time = None;
    }
    if let Some(search) = &mut build.search_hyper {
        search.time = None;
        let budget = &mut search.search.budget;
        if budget.is_in_hours() {
            budget.trainings = Some(TRIALS_GUESSED);
        }
    }
    let mut results: BTreeMap<TaskId, Ended> = BTreeMap::new();
    let end = |results: &mut BTreeMap<TaskId, Ended>, task: TaskId, outcome: Outcome| {
        let ended = Ended {
            order: results.len() as u64,
            took: None,
            outcome: Some(outcome),
        };
        results.insert(task, ended);
    };
    if let Start::Weights(task) = build.start {
        // Submission checks whether the ledger has this training.
        let training = super::training(&build, Input::Pixels, None, None);
        end(&mut results, task, guess(&build, &training));
    }
    loop {
        let plan = plan(&build, &results);
        let ready = plan.tasks.iter();
        let ready: Vec<_> = ready
            .filter(|planned| planned.status == Readiness::Ready)
            .collect();
        if ready.is_empty() {
            return plan;
        }
        for planned in ready {
            end(&mut results, planned.id, guess(&build, &planned.task));
        }
    }
}

/// Number of tasks that could run if those in `ending` had finished with made-up results. The build could then use that many
/// workers. `tasks` are the tasks in its plan.
pub fn ready_after(
    build: &Build,
    results: &dyn Results,
    tasks: &[Planned],
    ending: &BTreeSet<TaskId>,
) -> usize {
    let mut ahead = Ahead {
        results,
        ended: BTreeMap::new(),
    };
    for planned in tasks.iter().filter(|planned| ending.contains(&planned.id)) {
        let ended = Ended {
            // After all real results.
            order: u64::MAX / 2 + ahead.ended.len() as u64,
            took: None,
            outcome: Some(guess(build, &planned.task)),
        };
        ahead.ended.insert(planned.id, ended);
    }
    let later = plan(build, &ahead);
    let ready = later.tasks.iter();
    ready.filter(|planned| planned.status == Readiness::Ready).count()
}

/// The real results so far, plus made-up ones.
struct Ahead<'a> {
    results: &'a dyn Results,
    ended: BTreeMap<TaskId, Ended>,
}

impl Results for Ahead<'_> {
    fn ended(&self, task: &TaskId) -> Option<&Ended> {
        self.results.ended(task).or_else(|| self.ended.get(task))
    }
}

fn guess(build: &Build, task: &Task) -> Outcome {
    let cost = task.cost(build.size);
    task.guess(&Guess {
        accuracy: cost / (1.0 + cost),
        time_us: &|values| values as f64,
        bytes: &|format: Option<Format>| format.map_or(0.0, |format| format.values(build.size) as f64),
        object: ObjectRef {
            key: String::new(),
            bytes: 0,
            digest: Digest::of(b""),
        },
    })
}
