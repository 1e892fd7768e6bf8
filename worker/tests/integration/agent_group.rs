//! Runs the agent as a process with several coordinators, one of which is the leader.

use crate::agent_support::agent::{Agent, ENDLESS, wait_for_training};
use crate::agent_support::coordinator::{Coordinator, elect, wait_until_missed};
use crate::agent_support::held::Held;
use crate::agent_support::{World, measurement, wait_until};

fn group() -> Vec<Coordinator> {
    let group: Vec<Coordinator> = (0..3).map(|_| Coordinator::start()).collect();
    elect(&group, Some(2));
    group
}

#[test]
fn a_worker_finds_the_leader_from_any_coordinator() {
    let world = World::new();
    let group = group();
    group[2].assign("one", 1, &world.url(), &measurement());
    let _agent = Agent::of(&group, "");
    wait_until("the task is completed", || !group[2].book().completed.is_empty());
    assert_eq!(group[0].book().hints, 1, "one hint is enough");
    assert_eq!(group[1].book().hints, 0);
    let book = group[2].book();
    assert_eq!((book.registered.len(), book.leases), (1, 1));
    assert!(
        book.lease_numbers.iter().all(|&number| number > 0) && book.lease_numbers.is_sorted_by(|a, b| a < b),
        "{:?}",
        book.lease_numbers
    );
}

#[test]
fn a_training_continues_when_the_leader_changes() {
    let world = World::new();
    let group = group();
    let task = world.training(ENDLESS);
    group[2].assign("one", 7, &world.url(), &task);
    let agent = Agent::of(&group, "");
    wait_for_training(&group[2]);
    let runner = agent.runner();
    for leader in [0, 1, 2] {
        group[leader].book().updates.clear();
        group[leader].forget_workers();
        elect(&group, Some(leader));
        wait_for_training(&group[leader]);
        assert!(
            group[leader]
                .book()
                .updates
                .iter()
                .all(|update| update.token == 7)
        );
        assert_eq!(agent.runner(), runner);
    }
    assert_eq!(
        group[0].book().registered.len(),
        1,
        "the new leader did not know the worker"
    );
    assert!(
        group
            .iter()
            .all(|coordinator| coordinator.book().failed.is_empty())
    );
}

#[test]
fn a_result_is_kept_while_there_is_no_leader_and_no_coordinator() {
    let world = World::new();
    let mut group = group();
    let agent = Agent::of(&group, "--checkpoint-seconds-min 0");
    let held = Held::start(&world, &group[2], &agent);
    elect(&group, None);
    group[2].go_away();
    held.let_go();
    wait_until("the training has ended", || !world.weights(&held.task).is_empty());
    group[0].go_away();
    group[1].go_away();
    wait_until_missed(&group, 1);
    group[1].come_back();
    group[0].come_back();
    elect(&group, Some(1));
    wait_until("the task is completed", || !group[1].book().completed.is_empty());
    let book = group[1].book();
    assert_eq!((book.completed.len(), book.completed[0].token), (1, held.token));
    assert!(book.failed.is_empty());
    assert_eq!(agent.runner(), held.runner);
}
