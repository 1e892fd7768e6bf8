//! Checks the placement rules on random problems and random streams of tasks.

use super::{family, id, place, profile, training, worker};
use crate::placement::{Busy, Last, Problem, Ready, Share, Worker};
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};

/// Whether a task may go to a worker at all. These tests have no failed pairs.
fn fits(given: &Problem, task: usize, at: usize) -> bool {
    let (ready, worker) = (&given.tasks[task], &given.workers[at]);
    !worker.closed
        && ready
            .hardware
            .as_ref()
            .is_none_or(|class| **class == *worker.hardware)
        && worker
            .base
            .as_ref()
            .is_none_or(|base| Some(base) == ready.base.as_ref())
        && !given.excluded.contains(&(task, at))
}

/// Panics if a placement breaks a rule that holds for every problem.
fn check(given: &Problem, found: &[(usize, usize)]) {
    let tasks: BTreeMap<usize, usize> = found.iter().copied().collect();
    let workers: BTreeMap<usize, usize> = found.iter().map(|(task, at)| (*at, *task)).collect();
    assert_eq!(tasks.len(), found.len(), "a task is assigned once");
    assert_eq!(workers.len(), found.len(), "a worker gets one task");
    let tasks_on = |machine: &str, wanted: Option<bool>| {
        let on_machine = (0..given.workers.len()).filter(|at| *given.workers[*at].machine == *machine);
        let are_profiles = on_machine.filter_map(|at| match (given.workers[at].busy, workers.get(&at)) {
            (Some(busy), _) => Some(busy == Busy::Profile),
            (None, task) => task.map(|task| given.tasks[*task].exclusive),
        });
        are_profiles
            .filter(|profile| wanted.is_none_or(|wanted| wanted == *profile))
            .count()
    };
    for (&task, &worker) in &tasks {
        assert!(fits(given, task, worker) && given.workers[worker].waiting);
    }
    for machine in given.workers.iter().map(|worker| &worker.machine) {
        let profiles = tasks_on(machine, Some(true));
        assert!(
            profiles == 0 || tasks_on(machine, None) == 1,
            "a profile is alone on {machine}"
        );
    }
    // No worker is idle while a task fits it, except on machines that are reserved for profiles.
    let priority = |task: usize| given.builds[given.tasks[task].build].priority;
    let left: Vec<usize> = (0..given.tasks.len())
        .filter(|task| !tasks.contains_key(task))
        .collect();
    for idle in (0..given.workers.len()).filter(|at| !workers.contains_key(at)) {
        let worker = &given.workers[idle];
        if !worker.waiting || worker.busy.is_some() || tasks_on(&worker.machine, Some(true)) > 0 {
            continue;
        }
        for &task in left.iter().filter(|task| fits(given, **task, idle)) {
            let is_reserved = left.iter().any(|other| {
                let on_machine =
                    |at: usize| given.workers[at].machine == worker.machine && fits(given, *other, at);
                given.tasks[*other].exclusive
                    && priority(*other) >= priority(task)
                    && (0..given.workers.len()).any(on_machine)
            });
            let machine_is_busy = tasks_on(&worker.machine, None) > 0;
            let excused = if given.tasks[task].exclusive {
                machine_is_busy
            } else {
                is_reserved
            };
            assert!(excused, "worker {idle} is idle although task {task} fits it");
        }
    }
}

fn any_problem() -> impl Strategy<Value = Problem> {
    let share = (0..3i32, 0..4usize, 0..9u64).prop_map(|(priority, held, served)| Share {
        priority,
        held,
        served,
    });
    let task = (0..4usize, 0..9u32, 0..4u8, 0..8u8).prop_map(|(build, path, kind, parent)| Ready {
        base: Some(if kind == 1 { "c".into() } else { "b".into() }),
        parent: (parent > 3).then(|| id(parent)),
        family: (parent > 1).then(|| family("1x1-b8")),
        ..match kind {
            0 => profile(build),
            _ => training(build, f64::from(path)),
        }
    });
    let worker = (0..4u8, 0..9u8, 0..12u8).prop_map(|(machine, state, last)| {
        let idle = Worker {
            hardware: if machine == 3 { "gpu".into() } else { "cpu".into() },
            base: (state == 4).then(|| "c".into()),
            closed: state == 5,
            last: (last < 8).then(|| Last {
                task: id(last),
                build: usize::from(last % 4),
                family: Some(family("1x1-b8")),
            }),
            ..worker(&machine.to_string())
        };
        let busy = |what| Worker {
            waiting: false,
            busy: Some(what),
            ..idle.clone()
        };
        match (state, machine) {
            (0 | 1, _) => busy(Busy::Work),
            // This worker is alone on its machine, so it may run a profile.
            (2, 2) => Worker {
                machine: (last.to_string() + "alone").into(),
                ..busy(Busy::Profile)
            },
            _ => idle,
        }
    });
    let excluded = prop::collection::btree_set((0..30usize, 0..12usize), 0..20);
    (
        prop::collection::vec(share, 4),
        prop::collection::vec(task, 0..30),
        prop::collection::vec(worker, 0..12),
        excluded,
    )
        .prop_map(|(builds, tasks, workers, excluded)| {
            // Two profiles cannot run on one machine.
            let mut measuring = BTreeSet::new();
            let alone = |worker: &Worker| {
                worker.busy != Some(Busy::Profile) || measuring.insert(worker.machine.clone())
            };
            Problem {
                builds,
                tasks,
                workers: workers.into_iter().filter(alone).collect(),
                excluded,
                ..Problem::default()
            }
        })
}

proptest! {
    #[test]
    fn every_placement_follows_the_rules_and_is_deterministic(given in any_problem()) {
        let found = place(&given);
        check(&given, &found);
        prop_assert_eq!(place(&given), found);
    }

    /// Builds of equal priority arrive one after another, each with profiles and trainings. Every task takes
    /// a few rounds.
    #[test]
    fn every_build_is_served_and_every_task_is_done(
        arrivals in prop::collection::vec((0..20usize, 0..4usize, 1..12usize), 1..6),
        machines in prop::collection::vec(1..4usize, 1..4),
        lengths in prop::collection::vec(1..5usize, 16),
    ) {
        let mut workers: Vec<Worker> = Vec::new();
        for (number, count) in machines.iter().enumerate() {
            workers.extend(vec![worker(&number.to_string()); *count]);
        }
        let mut shares = vec![Share::default(); arrivals.len()];
        let mut waiting: Vec<Ready> = Vec::new();
        let mut running: BTreeMap<usize, (usize, Ready)> = BTreeMap::new();
        let (mut lease, mut lengths) = (0, lengths.iter().cycle());
        let trainings_total = arrivals.iter().map(|(_, _, trainings)| *trainings).sum::<usize>();
        let profiles_total = arrivals.iter().map(|(_, profiles, _)| *profiles).sum::<usize>();
        let mut unserved = vec![0; arrivals.len()];
        for round in 0..20 + 5 * (trainings_total + 3 * profiles_total + 2) {
            for (build, (_, profiles, trainings)) in arrivals.iter().enumerate().filter(|(_, (at, ..))| *at == round) {
                waiting.extend((0..*profiles).map(|_| profile(build)));
                waiting.extend((0..*trainings).map(|number| training(build, number as f64)));
            }
            running.retain(|at, (left, task)| {
                *left -= 1;
                if *left == 0 {
                    workers[*at].busy = None;
                    workers[*at].waiting = true;
                    shares[task.build].held -= 1;
                }
                *left > 0
            });
            let given = Problem { builds: shares.clone(), tasks: waiting.clone(), workers: workers.clone(), ..Problem::default() };
            let found = place(&given);
            check(&given, &found);
            for (task, at) in &found {
                let task = &waiting[*task];
                workers[*at].busy = Some(if task.exclusive { Busy::Profile } else { Busy::Work });
                workers[*at].waiting = false;
                lease += 1;
                shares[task.build].held += 1;
                shares[task.build].served = lease;
                running.insert(*at, (*lengths.next().unwrap(), task.clone()));
            }
            let taken: BTreeSet<usize> = found.iter().map(|(task, _)| *task).collect();
            waiting = waiting.into_iter().enumerate().filter(|(at, _)| !taken.contains(at)).map(|(_, task)| task).collect();
            // A waiting build without running tasks is served, at the latest, once every other build has had a turn
            // and all profiles have run.
            for build in 0..shares.len() {
                let waits = shares[build].held == 0 && waiting.iter().any(|task| task.build == build);
                unserved[build] = if waits { unserved[build] + 1 } else { 0 };
                prop_assert!(unserved[build] <= 4 * (arrivals.len() + 2 * profiles_total + 2), "build {build} is starved");
            }
        }
        prop_assert!(waiting.is_empty() && running.is_empty(), "{} tasks are left", waiting.len());
    }
}
