//! What the builds in a ledger need in their bases, and what is no longer needed once some builds are removed.

use crate::ledger::{BuildPhase, Command, State, TaskRecord};
use imgcalc_data::space::{BuildNeeds, Needs, Training};
use imgcalc_planning::build::{Build, BuildId};
use imgcalc_planning::job::TaskRole;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::format::Format;
use imgcalc_shared::task::{Outcome, Start, Task, TaskId};
use imgcalc_shared::training::Net;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The effect of removing builds.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Removal {
    pub builds: Vec<BuildId>,
    /// The bases that they use.
    pub bases: BTreeSet<String>,
    /// Tasks that are removed, because no other build uses them.
    pub tasks: Vec<TaskId>,
    /// Number of the removed builds' results that are kept because other builds use them.
    pub shared: usize,
    /// What the remaining builds need.
    pub after: Needs,
}

impl Removal {
    /// What happens if these builds are removed now. Fails with the reason if one of them cannot be removed.
    pub fn of(state: &State, builds: &[BuildId]) -> Result<Removal, String> {
        if let Some(why) = builds.iter().find_map(|id| state.unremovable(id)) {
            return Err(why);
        }
        let all = state.searches();
        let (gone, rest): (Vec<_>, Vec<_>) = all.partition(|(id, _)| builds.contains(id));
        let datasets: BTreeSet<Digest> = gone.iter().flat_map(|(_, build)| build.datasets()).collect();
        let planned = |id: &BuildId| {
            state
                .plan(id)
                .into_iter()
                .flat_map(|plan| plan.tasks)
                .map(|planned| planned.id)
        };
        let own: BTreeSet<TaskId> = gone.iter().flat_map(|(id, _)| planned(id)).collect();
        // Deriving a plan takes a while. Builds on other datasets share only profiles, which are small.
        let related = rest
            .iter()
            .filter(|(_, build)| build.datasets().any(|dataset| datasets.contains(&dataset)));
        let starts = rest.iter().filter_map(|(_, build)| build.start.parent());
        let others: BTreeSet<TaskId> = related.flat_map(|(id, _)| planned(id)).chain(starts).collect();
        let is_used = |id: &TaskId, record: &TaskRecord| {
            if TaskRole::of(&record.task).is_some() {
                return !record
                    .attempts
                    .iter()
                    .any(|attempt| builds.contains(&attempt.build));
            }
            // A task that is no longer in a build's plan may be needed again, so all tasks that ran for it are kept.
            let mut attempts = record.attempts.iter();
            let ran = attempts.any(|attempt| rest.iter().any(|(id, _)| **id == attempt.build));
            ran || gone.is_empty()
                || others.contains(id)
                || match record.task.dataset() {
                    Some(dataset) => !datasets.contains(&dataset),
                    None => rest
                        .iter()
                        .any(|(_, build)| record.task.hardware() == Some(build.hardware.as_str())),
                }
        };
        let tasks = state.tasks().iter().filter(|(id, record)| !is_used(id, record));
        let tasks: Vec<TaskId> = tasks.map(|(id, _)| *id).collect();
        let is_done = |id: &&TaskId| state.tasks().get(id).is_some_and(|record| record.is_done());
        let mut after = state.clone();
        after.apply(&Command::Remove {
            builds: builds.to_vec(),
            tasks: tasks.clone(),
            at_ms: 0,
        });
        Ok(Removal {
            builds: builds.to_vec(),
            bases: gone
                .iter()
                .filter(|(_, build)| build.table.is_none())
                .map(|(_, build)| build.base.clone())
                .collect(),
            // `tasks` is sorted.
            shared: own
                .iter()
                .filter(is_done)
                .filter(|id| tasks.binary_search(id).is_err())
                .count(),
            tasks,
            after: needs(&after),
        })
    }
}

/// What the searches in a ledger need. A job keeps everything beside its result.
pub fn needs(state: &State) -> Needs {
    let builds = state
        .searches()
        // The build of a table keeps nothing in its base.
        .filter(|(_, build)| build.table.is_none())
        .map(|(id, build)| build_needs(id, build));
    let trainings = state
        .tasks()
        .iter()
        .filter(|(_, record)| record.task.has_objects());
    let mut columns: BTreeMap<Digest, BTreeSet<Format>> = BTreeMap::new();
    for record in state.tasks().values() {
        if let Task::Columns(task) = &record.task {
            columns.entry(task.dataset).or_default().extend(&task.formats);
        }
    }
    let running = state
        .builds()
        .values()
        .filter(|build| build.phase == BuildPhase::Running);
    Needs {
        tokens: state.tokens(),
        builds: builds.collect(),
        trainings: trainings.map(|(id, record)| (*id, training(record))).collect(),
        columns,
        busy: running
            .filter_map(|state| state.build.search())
            .flat_map(Build::datasets)
            .collect(),
    }
}

/// What a build uses, identified by digests.
pub fn build_needs(id: &BuildId, build: &Build) -> BuildNeeds {
    let script = |net: &Net| match net {
        Net::Torchscript { script } => script.parse().ok(),
        _ => None,
    };
    let weights = match build.start {
        Start::File(digest) => Some(digest),
        Start::Scratch | Start::Weights(_) | Start::State(_) => None,
    };
    BuildNeeds {
        build: id.to_string(),
        base: build.base.clone(),
        uses: [
            Some(build.dataset),
            script(&build.net),
            weights,
            build.model().map(|setup| setup.model.digest),
        ]
        .into_iter()
        .chain(
            build
                .faster()
                .iter()
                .flat_map(|faster| &faster.students)
                .flat_map(|student| {
                    [
                        script(&student.net),
                        student.weights.as_ref().map(|file| file.digest),
                    ]
                }),
        )
        .flatten()
        .chain(
            build
                .tournament()
                .into_iter()
                .flat_map(|tournament| tournament.uses()),
        )
        .collect(),
    }
}

fn training(record: &TaskRecord) -> Training {
    let outcome = record.ended().and_then(|ended| ended.outcome.as_ref());
    let keys = |outcome: &Outcome| {
        let objects = outcome.objects().into_iter();
        objects.map(|(_, object)| object.key.clone()).collect()
    };
    Training {
        build: record
            .attempts
            .first()
            .map_or(String::new(), |attempt| attempt.build.to_string()),
        keys: outcome.map(keys),
    }
}
