//! A build that loses its hardware class at any moment ends on another, and trains nothing again.

use super::super::{Ended, Plan, Planned, Readiness, Stage, plan};
use super::model::resolved;
use crate::build::{Amendment, Build};
use crate::methods::nets::settings::NetAlgorithm;
use crate::testing::{after_a_minute, build, ended, outcome, over_nets, run};
use imgcalc_shared::task::{FasterStep, ModelStep, ModelTask, Outcome, Task, TaskId};
use std::collections::{BTreeMap, BTreeSet};

const OTHER: &str = "cpu-other";

/// On any other class, what was fast is slow, and students learn at a third of the speed.
fn made_up(task: &Task) -> Option<Outcome> {
    let mut found = if matches!(task, Task::Model(_)) {
        super::faster::made_up(task)?
    } else {
        outcome(task)
    };
    match (task.hardware().is_some_and(|class| class != "cpu"), &mut found) {
        (true, Outcome::ProfileExecute(profile)) => {
            profile.batch.median_us = 1e4 / profile.batch.median_us;
            profile.batch.p95_us = profile.batch.median_us;
        }
        (true, Outcome::ProfileTraining { rows }) => rows[0].step.median_us *= 3.0,
        _ => {}
    }
    Some(found)
}

/// Only so many timings run on the first class. As the leader does, it moves the build when another one is ready. Returns the last
/// plan, after checking that this has all trainings that were ever done; `None` if the build has not moved.
fn moved_after(mut build: Build, mut timings: usize) -> Option<Plan> {
    let mut results = BTreeMap::new();
    let mut trained = BTreeSet::new();
    loop {
        let derived = plan(&build, &results);
        let Some(next) = derived.tasks.iter().find(|one| one.status == Readiness::Ready) else {
            let planned: BTreeSet<_> = derived.tasks.iter().map(|one| one.id).collect();
            assert!(derived.complete && trained.is_subset(&planned));
            // A client sees only the results of the plan's tasks.
            results.retain(|id, _| planned.contains(id));
            assert_eq!(plan(&build, &results), derived);
            return build.moves().next().is_some().then_some(derived);
        };
        if next.task.hardware().is_some_and(|class| class != OTHER) {
            if timings == 0 {
                assert!(
                    build.amend(&Amendment::Hardware {
                        class: OTHER.into(),
                        anew: false
                    }),
                    "{}",
                    next.task
                );
                continue;
            }
            timings -= 1;
        }
        trained.extend(matches!(next.task, Task::Train(_)).then_some(next.id));
        let ended = after_a_minute(&build.id(), results.len() as u64, made_up(&next.task));
        results.insert(next.id, ended);
    }
}

/// The plans after a move at every so many timings.
fn moves(build: &Build, every: usize) -> Vec<Plan> {
    (0..)
        .step_by(every)
        .map_while(|timings| moved_after(build.clone(), timings))
        .collect()
}

fn classes(plan: &Plan, is_wanted: impl Fn(&Planned) -> bool) -> BTreeSet<&str> {
    let tasks = plan.tasks.iter().filter(|one| is_wanted(one));
    tasks.filter_map(|one| one.task.hardware()).collect()
}

#[test]
fn an_unfinished_profile_is_measured_again_as_a_whole() {
    let plans = moves(&build(), 3);
    assert!(plans.len() > 2);
    for plan in plans {
        assert_eq!(classes(&plan, |_| true), [OTHER].into());
        assert_eq!(plan.answer(&build()).hardware, OTHER);
    }
}

#[test]
fn a_build_that_is_called_back_forgets_the_other_class() {
    let to = |class: &str, anew| Amendment::Hardware {
        class: class.into(),
        anew,
    };
    let mut build = build();
    build.amend(&to(OTHER, false));
    let results = ended(&run(&build, |_| 0, |_| false).1);
    for (anew, class) in [(false, OTHER), (true, "cpu")] {
        let mut back = build.clone();
        back.amend(&to("cpu", anew));
        assert_eq!(classes(&plan(&back, &results), |_| true), [class].into());
    }
}

#[test]
fn nets_are_compared_with_a_profile_of_their_own_class_and_the_chain_stays() {
    let build = over_nets(NetAlgorithm::Random {});
    let plan = moves(&build, 9).pop().unwrap();
    assert_eq!(
        classes(&plan, |one| one.stage == Stage::Profile),
        ["cpu", OTHER].into()
    );
    assert_eq!(classes(&plan, |one| one.stage == Stage::Nets), [OTHER].into());
    assert_eq!(plan.answer(&build).hardware, OTHER);
}

#[test]
fn a_design_times_its_tables_beside_a_profile_and_its_finalists_alone() {
    let build = super::design::confirmed();
    let whole = plan(&build, &BTreeMap::new()).progress(Stage::Profile).1;
    for (timings, of_profile) in [(whole, OTHER), (whole + 1, "cpu")] {
        let plan = moved_after(build.clone(), timings).unwrap();
        assert_eq!(plan.answer(&build).hardware, of_profile);
        assert_eq!(
            classes(&plan, |one| one.stage == Stage::Design),
            [of_profile].into()
        );
        assert_eq!(plan.findings.confirmation.unwrap().hardware, OTHER);
    }
}

#[test]
fn students_keep_their_epochs_and_the_result_is_timed_on_one_class() {
    let build = resolved(
        "[faster]\nplain = [[4, 4], [5, 8]]\nepochs = 10000\nseconds = 2",
        1600,
        &["x"],
    )
    .unwrap();
    let plans = moves(&build, 1);
    assert!(plans.len() > 4);
    for plan in plans {
        let is_result = |one: &Planned| {
            matches!(
                one.task,
                Task::Model(ModelTask {
                    step: ModelStep::Faster(FasterStep::Measure { .. }),
                    ..
                })
            )
        };
        assert_eq!(classes(&plan, is_result), [OTHER].into());
        assert_eq!(plan.findings.faster().cloned().unwrap().hardware, OTHER);
    }
}

/// Runs the build to its end. Returns its plan, and the tasks that this took.
fn finish(build: &Build, results: &mut BTreeMap<TaskId, Ended>, fails: bool) -> (Plan, Vec<Planned>) {
    let mut ran = Vec::new();
    loop {
        let derived = plan(build, results);
        if derived.complete {
            return (derived, ran);
        }
        let ready = Vec::from_iter(
            derived
                .tasks
                .into_iter()
                .filter(|planned| planned.status == Readiness::Ready),
        );
        assert!(!ready.is_empty());
        for planned in ready {
            let outcome = made_up(&planned.task).filter(|_| !fails);
            results.insert(
                planned.id,
                after_a_minute(&build.id(), results.len() as u64, outcome),
            );
            ran.push(planned);
        }
    }
}

#[test]
fn times_are_measured_again_on_the_same_class_and_nothing_else_runs() {
    for mut build in [
        build(),
        over_nets(NetAlgorithm::Random {}),
        super::design::confirmed(),
        resolved("[faster]\nplain = [[4, 4]]", 1600, &["x"]).unwrap(),
    ] {
        let mut results = BTreeMap::new();
        let before = finish(&build, &mut results, false).0.answer(&build);
        for stamp in [1, 2] {
            assert!(build.amend(&Amendment::retiming("cpu", stamp, false)));
            let (derived, ran) = finish(&build, &mut results, false);
            assert!(!ran.is_empty() && ran.iter().all(|planned| planned.class() == Some("cpu")));
            let after = derived.answer(&build);
            assert_eq!((&after.chain, &after.missing), (&before.chain, &before.missing));
            assert!(!format!("{after:?}").contains("cpu#"));
            if build.model().is_none() {
                assert_ne!(after.candidates[0].time_us, before.candidates[0].time_us);
            }
            if let Some((after, before)) = after.nets.zip(before.nets.as_ref()) {
                assert_eq!(after.best, before.best);
                assert_ne!(after.candidates[0].time_us, before.candidates[0].time_us);
            }
        }
        if let Some(mut request) = build.confirm.clone() {
            request.cores += 1;
            request.hardware = "cpu".into();
            build.amend(&Amendment::Confirm(request));
            assert_eq!(build.confirming_class(), "cpu#2");
        }
    }
}

#[test]
fn the_earlier_times_stay_if_the_new_ones_fail() {
    let mut build = build();
    let mut results = BTreeMap::new();
    let before = finish(&build, &mut results, false).0.answer(&build);
    build.amend(&Amendment::retiming(OTHER, 1, false));
    let after = finish(&build, &mut results, true).0.answer(&build);
    assert_eq!(
        (after.hardware, after.candidates),
        (before.hardware, before.candidates)
    );
    assert_eq!(after.missing, ["the new times on cpu-other"]);
}

#[test]
fn new_times_can_lift_a_refusal() {
    let mut build = build();
    let mut results = BTreeMap::new();
    finish(&build, &mut results, false);
    for ended in results.values_mut() {
        if let Some(Outcome::ProfileExecute(profile)) = &mut ended.outcome {
            profile.batch.median_us = 1e7;
        }
    }
    build.times = vec!["500ms".parse().unwrap()];
    assert!(plan(&build, &results).refused.is_some());
    build.amend(&Amendment::retiming("cpu", 1, true));
    assert_eq!(finish(&build, &mut results, false).0.refused, None);
}
