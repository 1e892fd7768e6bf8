//! Tests the placement rules one by one. `random` checks them on random problems.

mod random;

use super::{Busy, GpuDemand, Last, Problem, Ready, Share, SharedGpu, Worker};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::format::Family;
use imgcalc_shared::task::TaskId;
use std::collections::BTreeSet;

/// The pairs of a task and its worker.
fn place(problem: &Problem) -> Vec<(usize, usize)> {
    let all = super::place(problem).into_iter();
    all.map(|placed| (placed.task, placed.worker)).collect()
}

fn worker(machine: &str) -> Worker {
    Worker {
        machine: machine.into(),
        hardware: "cpu".into(),
        waiting: true,
        ..Worker::default()
    }
}

fn busy(machine: &str, busy: Busy) -> Worker {
    Worker {
        waiting: false,
        busy: Some(busy),
        ..worker(machine)
    }
}

fn training(build: usize, path: f64) -> Ready {
    Ready {
        build,
        path,
        exclusive: false,
        hardware: None,
        base: Some("b".into()),
        parent: None,
        family: None,
        gpus: GpuDemand::Most,
        borrowed_gpus: 0,
    }
}

fn profile(build: usize) -> Ready {
    Ready {
        exclusive: true,
        hardware: Some("cpu".into()),
        ..training(build, 100.0)
    }
}

fn problem(tasks: Vec<Ready>, workers: Vec<Worker>) -> Problem {
    let builds = tasks.iter().map(|task| task.build + 1).max().unwrap_or(0);
    Problem {
        builds: vec![Share::default(); builds],
        tasks,
        workers,
        ..Problem::default()
    }
}

fn placed(tasks: Vec<Ready>, workers: Vec<Worker>) -> Vec<(usize, usize)> {
    place(&problem(tasks, workers))
}

fn id(number: u8) -> TaskId {
    TaskId(Digest::of(&[number]))
}

fn family(text: &str) -> Family {
    text.parse().unwrap()
}

/// A worker that last ran task `number` of build 0, on the columns of 1x1-b8.
fn after(machine: &str, number: u8) -> Worker {
    Worker {
        last: Some(Last {
            task: id(number),
            build: 0,
            family: Some(family("1x1-b8")),
        }),
        ..worker(machine)
    }
}

fn child(number: u8) -> Ready {
    Ready {
        parent: Some(id(number)),
        family: Some(family("1x1-b8")),
        ..training(0, 1.0)
    }
}

#[test]
fn a_profile_has_its_machine_to_itself() {
    let found = placed(
        vec![profile(0), profile(0), training(0, 1.0)],
        vec![worker("a"), worker("a")],
    );
    assert_eq!(found, [(0, 0)]);
    let profiling = vec![busy("a", Busy::Profile), worker("a")];
    assert_eq!(placed(vec![training(0, 1.0)], profiling), []);
}

#[test]
fn every_idle_machine_of_the_class_may_measure() {
    let gpu = Worker {
        hardware: "gpu".into(),
        ..worker("c")
    };
    let found = placed(
        vec![profile(0), profile(0), profile(0)],
        vec![worker("a"), worker("b"), gpu],
    );
    assert_eq!(found, [(0, 0), (1, 1)]);
}

#[test]
fn a_waiting_profile_is_not_starved_by_trainings() {
    let workers = vec![busy("a", Busy::Work), worker("a"), worker("b")];
    let tasks = vec![profile(0), training(0, 1.0), training(0, 1.0)];
    assert_eq!(placed(tasks, workers), [(0, 2), (1, 1)]);
    let only_machine = vec![busy("a", Busy::Work), worker("a")];
    assert_eq!(
        placed(
            vec![profile(0), training(0, 200.0), training(1, 1.0)],
            only_machine
        ),
        []
    );
}

#[test]
fn while_one_machine_measures_the_others_keep_working() {
    let workers = vec![busy("a", Busy::Profile), busy("b", Busy::Work), worker("b")];
    assert_eq!(placed(vec![profile(0), training(0, 1.0)], workers), [(1, 2)]);
}

#[test]
fn a_profile_of_another_hardware_class_reserves_no_machine() {
    let task = Ready {
        hardware: Some("gpu".into()),
        ..profile(0)
    };
    assert_eq!(placed(vec![task, training(0, 1.0)], vec![worker("a")]), [(1, 0)]);
}

#[test]
fn a_profile_takes_the_machine_where_the_fewest_workers_have_to_wait() {
    let workers = vec![worker("a"), worker("a"), worker("b")];
    let tasks = vec![profile(0), training(0, 1.0), training(0, 1.0)];
    assert_eq!(placed(tasks, workers), [(0, 2), (1, 0), (2, 1)]);
}

#[test]
fn the_longest_path_goes_first() {
    let tasks = vec![training(0, 1.0), training(0, 9.0), training(0, 4.0)];
    assert_eq!(placed(tasks, vec![worker("a"), worker("a")]), [(1, 0), (2, 1)]);
}

#[test]
fn a_higher_priority_goes_first_and_a_lower_one_fills_what_is_left() {
    let mut given = problem(
        vec![training(0, 9.0), training(0, 9.0), training(1, 1.0)],
        vec![worker("a"), worker("a")],
    );
    given.builds[1].priority = 5;
    given.builds[1].held = 10;
    assert_eq!(place(&given), [(2, 0), (0, 1)]);
    // A waiting low-priority profile does not keep higher-priority work off a machine.
    given.tasks = vec![profile(0), training(1, 1.0), training(1, 1.0)];
    given.workers[0] = busy("a", Busy::Work);
    assert_eq!(place(&given), [(1, 1)]);
}

#[test]
fn builds_of_one_priority_share_and_the_one_served_longest_ago_is_next() {
    let tasks: Vec<Ready> = (0..6).map(|number| training(number / 3, 1.0)).collect();
    let mut given = problem(tasks, vec![worker("a"); 4]);
    assert_eq!(place(&given), [(0, 0), (3, 1), (1, 2), (4, 3)]);
    given.builds[0].held = 3;
    assert_eq!(place(&given), [(3, 0), (4, 1), (5, 2), (0, 3)]);
    given.builds = vec![
        Share {
            served: 7,
            ..Share::default()
        },
        Share {
            served: 6,
            ..Share::default()
        },
    ];
    given.workers.truncate(1);
    assert_eq!(place(&given), [(3, 0)]);
}

#[test]
fn a_training_goes_where_its_parents_weights_are() {
    let workers = vec![worker("a"), after("a", 1), after("a", 2)];
    assert_eq!(placed(vec![child(2)], workers.clone()), [(0, 2)]);
    // Otherwise it goes where the columns are, and avoids a worker that another task prefers.
    let other = Ready {
        family: Some(family("4x4-b8")),
        ..child(9)
    };
    assert_eq!(
        placed(vec![child(9), child(1), other], workers),
        [(0, 2), (1, 1), (2, 0)]
    );
    // A worker's runner keeps weights and columns loaded only within one build.
    let stranger = Ready { build: 1, ..child(2) };
    assert_eq!(placed(vec![stranger], vec![worker("a"), after("a", 2)]), [(0, 0)]);
}

#[test]
fn a_preferred_worker_is_waited_for_only_while_it_is_about_to_ask() {
    let away = Worker {
        waiting: false,
        ..after("a", 1)
    };
    let workers = vec![worker("b"), away.clone()];
    assert_eq!(placed(vec![child(1)], workers), [(0, 0)]);
    let returning = Worker {
        returning: true,
        ..away
    };
    let workers = vec![worker("b"), returning.clone()];
    assert_eq!(placed(vec![child(1), training(0, 0.5)], workers), [(1, 0)]);
    let closed = Worker {
        closed: true,
        ..returning
    };
    assert_eq!(placed(vec![child(1)], vec![worker("b"), closed]), [(0, 0)]);
}

#[test]
fn closed_excluded_and_foreign_workers_get_nothing() {
    let closed = Worker {
        closed: true,
        ..worker("a")
    };
    let foreign = Worker {
        base: Some("c".into()),
        ..worker("b")
    };
    let own = Worker {
        base: Some("b".into()),
        ..worker("b")
    };
    let mut given = problem(vec![training(0, 1.0)], vec![closed, foreign, own]);
    assert_eq!(place(&given), [(0, 2)]);
    given.excluded = BTreeSet::from([(0, 2)]);
    assert_eq!(place(&given), []);
}

#[test]
fn a_task_that_failed_on_a_machine_goes_to_another_if_there_is_one() {
    let mut given = problem(vec![training(0, 1.0)], vec![worker("a"), busy("b", Busy::Work)]);
    given.failed = BTreeSet::from([(0, 0)]);
    assert_eq!(place(&given), [], "the other machine is worth waiting for");
    given.failed.insert((0, 1));
    assert_eq!(place(&given), [(0, 0)], "there is no better machine");
    given.failed = BTreeSet::from([(0, 0)]);
    given.workers[1].closed = true;
    assert_eq!(place(&given), [(0, 0)]);
}

#[test]
fn the_training_that_most_work_waits_for_gets_the_most_gpus() {
    let with_gpus = |gpus: u16| Worker {
        hardware: imgcalc_shared::profile::hardware_class_devices("gpu-dgx-t8".into(), gpus).into(),
        ..worker(&gpus.to_string())
    };
    let pool = || vec![worker("cpu"), with_gpus(1), with_gpus(8), with_gpus(2)];
    let trainings = [1.0, 9.0, 5.0].map(|path| training(0, path));
    assert_eq!(placed(trainings.into(), pool()), [(1, 2), (2, 3), (0, 1)]);

    // A baseline and columns are ready before the root is.
    let early = |gpus| {
        vec![Ready {
            gpus,
            ..training(0, 1.0)
        }]
    };
    assert_eq!(placed(early(GpuDemand::Spare), pool()), [(0, 3)]);
    assert_eq!(placed(early(GpuDemand::Spare), vec![with_gpus(8)]), [(0, 0)]);
    assert_eq!(
        placed(early(GpuDemand::One), vec![with_gpus(8), with_gpus(1)]),
        [(0, 1)]
    );

    for waiting in [true, false] {
        let has_parent = Worker {
            last: Some(Last {
                task: id(1),
                build: 0,
                family: None,
            }),
            waiting,
            returning: !waiting,
            ..with_gpus(1)
        };
        assert_eq!(placed(vec![child(1)], vec![has_parent, with_gpus(8)]), [(0, 1)]);
    }
}

fn with_gpu(machine: &str, group: &str, gpu: u8) -> Worker {
    Worker {
        gpu: Some(SharedGpu {
            group: group.into(),
            name: gpu.to_string().into(),
        }),
        ..worker(machine)
    }
}

/// The workers of each training that wants so many GPUs, its own first.
fn teams(gpus: &[usize], workers: Vec<Worker>) -> Vec<Vec<usize>> {
    let task = |gpus: &usize| Ready {
        borrowed_gpus: gpus - 1,
        ..training(0, 1.0)
    };
    let mut all = super::place(&problem(gpus.iter().map(task).collect(), workers));
    all.sort_by_key(|placed| placed.task);
    all.into_iter()
        .map(|placed| [vec![placed.worker], placed.lenders].concat())
        .collect()
}

#[test]
fn trainings_on_several_gpus_fill_the_nodes_without_a_gap() {
    let nodes = ["a", "b"]
        .into_iter()
        .flat_map(|machine| (0..4).map(move |gpu| with_gpu(machine, "g", gpu)));
    assert_eq!(
        teams(&[1, 2, 1, 4], nodes.collect()),
        [vec![6], vec![4, 5], vec![7], vec![0, 1, 2, 3]]
    );
}

#[test]
fn a_training_borrows_only_idle_gpus_that_its_worker_can_reach() {
    let workers = vec![
        with_gpu("a", "g", 0),
        // It has just finished a task.
        Worker {
            waiting: false,
            ..with_gpu("a", "g", 1)
        },
        Worker {
            waiting: false,
            ..with_gpu("a", "g", 1)
        },
        Worker {
            waiting: false,
            ..with_gpu("a", "g", 0)
        },
        Worker {
            waiting: false,
            busy: Some(Busy::Work),
            ..with_gpu("a", "g", 2)
        },
        Worker {
            waiting: false,
            ..with_gpu("a", "g", 2)
        },
        Worker {
            closed: true,
            ..with_gpu("a", "g", 3)
        },
        with_gpu("a", "other job", 4),
        with_gpu("b", "g", 5),
        worker("a"),
    ];
    assert_eq!(teams(&[8], workers), [[0, 1]]);
}

#[test]
fn a_training_waits_for_the_other_workers_of_a_new_node() {
    let node = |registered: u8| {
        Vec::from_iter((0..registered).map(|gpu| Worker {
            is_new: true,
            ..with_gpu("a", "g", gpu)
        }))
    };
    assert!(teams(&[4], node(3)).is_empty());
    assert_eq!(teams(&[4], node(4)), [[0, 1, 2, 3]]);
    assert_eq!(teams(&[1], node(1)), [[0]]);
}
