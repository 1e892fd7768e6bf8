//! The builds that simulated users submit: small ones, with tasks in common.

use crate::leader::Lease;
use crate::ledger::{BuildPhase, State, TaskRecord};
use imgcalc_planning::build::{Amendment, Build, BuildId};
use imgcalc_planning::methods::chain::Strategy;
use imgcalc_planning::methods::nets::settings::NetSearch;
use imgcalc_planning::methods::nets::settings::{NetAlgorithm, NetScore};
use imgcalc_planning::methods::trials::settings::HyperSearch;
use imgcalc_planning::plan::{Plan, Stage, plan};
use imgcalc_planning::search::Algorithm;
use imgcalc_planning::testing;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::task::{Outcome, TaskId};
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

/// The plan and the outcomes of a build that runs without faults.
pub(super) type Undisturbed = (Plan, BTreeMap<TaskId, Outcome>);

/// Builds that train a chain.
pub(super) fn chains() -> &'static [(Build, Undisturbed)] {
    static ALL: OnceLock<Vec<(Build, Undisturbed)>> = OnceLock::new();
    ALL.get_or_init(|| {
        let small = small(testing::build());
        let mut wider = small.clone();
        wider.buckets_sampled = 3;
        let mut other = small.clone();
        (other.formats_per_bucket, other.name) = (1, "other".into());
        // One build compares strategies, and another chooses its batch size.
        wider.compared = vec![Strategy::FromDensest];
        (other.scratch.batch_auto, other.transfer.batch_auto) = (true, true);
        [small, wider, other].map(with_end).into()
    })
}

/// Builds that search for formats by embedding, for nets, and for hyper-parameters. They use only algorithms
/// whose result does not depend on the order in which trainings finish.
pub(super) fn that_search() -> &'static [(Build, Undisturbed)] {
    static ALL: OnceLock<Vec<(Build, Undisturbed)>> = OnceLock::new();
    ALL.get_or_init(|| {
        let mut embedding = small(testing::embedding(true));
        embedding.name = "embedding".into();
        let mut nets = small(testing::over_nets(NetAlgorithm::Proxies { by: NetScore::Naswot }));
        nets.name = "nets".into();
        if let Some(search) = nets.settings.get_mut::<NetSearch>() {
            (search.candidates, search.budget.trainings) = (5, Some(2));
        }
        let mut hyper = small(testing::searching(Algorithm::Random {}, None));
        hyper.name = "hyper".into();
        if let Some(search) = hyper.settings.get_mut::<HyperSearch>() {
            search.search.budget.trainings = Some(4);
        }
        [embedding, nets, hyper].map(with_end).into()
    })
}

fn small(mut build: Build) -> Build {
    build.space.samplings.truncate(1);
    build.space.quants.truncate(1);
    (build.buckets, build.buckets_sampled, build.formats_per_bucket) = (4, 2, 2);
    build
}

fn with_end(build: Build) -> (Build, Undisturbed) {
    let end = undisturbed(&build);
    (build, end)
}

fn undisturbed(build: &Build) -> Undisturbed {
    let (_, results) = testing::run(build, |_| 0, |_| false);
    (plan(build, &testing::ended(&results)), results)
}

/// A build with many trainings, for a simulated day. Builds with different numbers have different datasets,
/// so they share no training.
pub(super) fn of_a_day(number: usize) -> Build {
    let mut build = testing::build();
    build.space.samplings.truncate(1);
    build.dataset = Digest::of(format!("day {number}").as_bytes());
    build
}

/// The outcome of an attempt. It is the same for every attempt at a task, except for the token, which is in a
/// field that no plan uses.
pub(super) fn outcome(lease: &Lease) -> Outcome {
    let mut outcome = testing::outcome(&lease.task);
    if let Outcome::Train(trained) = &mut outcome {
        trained.seconds = lease.token as f64;
    }
    outcome
}

/// Checks that the ledger has exactly the results of an undisturbed run of the build.
pub(super) fn check_end(state: &State, build: &Build, (expected_plan, expected): &Undisturbed) {
    let unmarked = |(id, record): (&TaskId, &Arc<TaskRecord>)| {
        let mut outcome = record.ended()?.outcome.clone()?;
        if let Outcome::Train(trained) = &mut outcome {
            trained.seconds = 1.0;
        }
        Some((*id, outcome))
    };
    let mut results: BTreeMap<TaskId, Outcome> = state.tasks().iter().filter_map(unmarked).collect();
    // A budget that is raised in time replaces the comparison of what the smaller search would have found.
    let ended = &state.builds()[&build.id()];
    let stored = state.search(&build.id()).unwrap();
    if stored.search_budget() != build.search_budget() {
        for planned in expected_plan
            .tasks
            .iter()
            .filter(|planned| planned.stage == Stage::Confirm)
        {
            results
                .entry(planned.id)
                .or_insert_with(|| expected[&planned.id].clone());
        }
    }
    for (task, outcome) in expected {
        assert_eq!(
            results.get(task),
            Some(outcome),
            "the result of {task} differs from that of an undisturbed run"
        );
    }
    // Ignores when tasks ended and how long they took, because both vary from run to run.
    let ended_tasks = testing::ended(&results);
    let derived = plan(build, &ended_tasks);
    assert!(
        derived == *expected_plan,
        "the plan differs from that of an undisturbed run"
    );
    // Refinements do not change any of this, and their own results are also those of an undisturbed run.
    if !stored.amendments.is_empty() && matches!(ended.phase, BuildPhase::Ended { .. }) {
        let (expected_plan, expected) = undisturbed(stored);
        for (task, outcome) in &expected {
            assert_eq!(
                results.get(task),
                Some(outcome),
                "the result of the refinement {task} differs from that of an undisturbed run"
            );
        }
        let derived = plan(stored, &ended_tasks);
        assert!(
            derived == expected_plan,
            "the plan with refinements differs from that of an undisturbed run"
        );
    }
}

/// Checks a build that may have raised versions, and whose ids then differ from those of an undisturbed run: it has all
/// its results, and unless a task was `given_up`, it has kept each one that it had before a raise.
pub(super) fn check_upgraded(state: &State, id: &BuildId, build: &Build, given_up: bool) {
    let plan = state.plan(id).unwrap();
    let is_done = |task: &TaskId| state.tasks().get(task).is_some_and(|record| record.is_done());
    assert!(
        plan.complete && plan.tasks.iter().all(|planned| is_done(&planned.id)),
        "{id} lacks results after the upgrade"
    );
    // A larger budget may find another recipe, and then drops the tasks of the earlier one.
    let is_extended = build
        .amendments
        .iter()
        .any(|one| matches!(one, Amendment::Budget(_)));
    let keeps_all = !(given_up || is_extended && build.compares_recipes());
    let Some(raise) = build.versions.raises.first().filter(|_| keeps_all) else {
        return;
    };
    for (task, record) in state.tasks() {
        let was_done = record
            .ended()
            .is_some_and(|ended| ended.order <= raise.after && ended.took_for(id).is_some());
        assert!(
            !was_done || plan.tasks.iter().any(|planned| planned.id == *task),
            "{id} has dropped the result of {} in the upgrade",
            record.task
        );
    }
}
