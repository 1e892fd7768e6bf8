//! Coordinators that come back with an empty or a restored disk.

use super::{copy, prepared};
use imgcalc_tests::answers::list;
use imgcalc_tests::group::{Group, coordinator};
use imgcalc_tests::processes::within;
use imgcalc_tests::programs::PATIENCE;
use imgcalc_tests::sandbox::Sandbox;
use rustix::process::Signal;

fn wipe(sandbox: &Sandbox, id: u64) {
    std::fs::remove_dir_all(sandbox.path(&coordinator(id))).unwrap();
}

/// Waits until the leader has heard from exactly these voters.
fn wait_for_voters(group: &Group, expected: [u64; 3]) {
    let mut members = Vec::new();
    let found = within(PATIENCE, || {
        members = list(&group.ask(&["peers", "list", "--json"]).json()["members"]);
        let voters = members
            .iter()
            .filter(|member| member["votes"] == true && member["entry"].as_u64() > Some(0));
        voters.map(|member| member["id"].as_u64().unwrap()).eq(expected)
    });
    assert!(found, "{members:?}");
}

fn submit(group: &Group) {
    group.ask(&["submit", "spec.toml", "--hardware", "none"]).ok();
}

fn builds(group: &Group) -> usize {
    list(&group.ask(&["ls", "--json"]).json()).len()
}

#[test]
fn an_empty_disk_is_refused_or_rejoins_and_an_acknowledged_build_survives() {
    let sandbox = prepared();
    let mut group = Group::running(&sandbox, &[]);
    wait_for_voters(&group, [1, 2, 3]);
    group.end_coordinator(3, Signal::TERM).ok();
    submit(&group);
    group.kill_coordinator(1);
    group.kill_coordinator(2);
    // Either disk would do for a backup, although the follower's does not show that the build was committed.
    for id in [1, 2] {
        let restored = format!("restored-{id}");
        sandbox.ask(&coordinator(id), &["backup", "saved"]).ok();
        sandbox.ask(&restored, &["restore", "saved"]).ok();
        assert_eq!(list(&sandbox.ask(&restored, &["ls", "--json"]).json()).len(), 1);
    }
    // Only peer 1 keeps the build.
    wipe(&sandbox, 2);
    group.start_coordinator(3);
    group.start_coordinator(2);
    // Unless peer 3 has heard of it, it waits for peer 1.
    let is_held_back = |group: &mut Group| {
        let second = group.coordinator(2);
        second.is_over() || second.stderr().contains("waiting")
    };
    assert!(within(PATIENCE, || is_held_back(&mut group)));
    group.start_coordinator(1);
    let refusal = group.reap_coordinator(2);
    assert!(
        refusal.code == Some(1) && refusal.stderr.contains("--rejoin"),
        "{}",
        refusal.stderr
    );
    assert_eq!(builds(&group), 1);

    group.add_flag(2, "--rejoin");
    group.start_coordinator(2);
    wait_for_voters(&group, [1, 3, 4]);
    // It keeps its new id when it is started with the same command, and it counts towards a majority.
    group.kill_coordinator(2);
    group.start_coordinator(2);
    group.kill_coordinator(1);
    assert_eq!(builds(&group), 1);
    group.end();
}

#[test]
fn every_disk_can_be_replaced_in_turn() {
    let sandbox = prepared();
    let mut group = Group::new(&sandbox, 3, &["--rejoin"]);
    group.start();
    submit(&group);
    wait_for_voters(&group, [1, 2, 3]);
    // In the end the leader is no founder, so a new member has never heard of it.
    for (seat, voters) in [(1, [2, 3, 4]), (2, [3, 4, 5]), (3, [4, 5, 6]), (1, [5, 6, 7])] {
        group.kill_coordinator(seat);
        wipe(&sandbox, seat);
        group.start_coordinator(seat);
        wait_for_voters(&group, voters);
    }
    assert_eq!(builds(&group), 1);
    group.end();
}

#[test]
fn a_restored_disk_never_votes_as_its_former_self() {
    let sandbox = prepared();
    let mut group = Group::running(&sandbox, &[]);
    wait_for_voters(&group, [1, 2, 3]);
    group.end_coordinator(2, Signal::TERM).ok();
    copy(&sandbox, &coordinator(2), "backup");
    group.start_coordinator(2);
    submit(&group);
    group.kill_coordinator(2);
    wipe(&sandbox, 2);
    copy(&sandbox, "backup", &coordinator(2));
    let refusal = match group.try_coordinator(2) {
        Ok(()) => group.reap_coordinator(2),
        Err(printed) => printed,
    };
    assert!(
        refusal.code == Some(1) && refusal.stderr.contains("copied or restored"),
        "{}",
        refusal.stderr
    );

    group.add_flag(2, "--rejoin");
    group.start_coordinator(2);
    wait_for_voters(&group, [1, 3, 4]);
    assert!(sandbox.path("coordinator-2/ledger-of-peer-2-before-4").is_dir());
    assert_eq!(builds(&group), 1);
    group.end();
}

#[test]
fn a_stopped_group_can_be_moved() {
    let sandbox = prepared();
    let mut group = Group::new(&sandbox, 3, &["--rejoin"]);
    group.start();
    submit(&group);
    wait_for_voters(&group, [1, 2, 3]);
    for id in 1..=3 {
        group.kill_coordinator(id);
        copy(&sandbox, &coordinator(id), "moving");
        wipe(&sandbox, id);
        std::fs::rename(sandbox.path("moving"), sandbox.path(&coordinator(id))).unwrap();
    }
    group.start_coordinator(1);
    assert!(within(PATIENCE, || group
        .coordinator(1)
        .stderr()
        .contains("delete the file `stamp`")));
    group.kill_coordinator(1);
    for id in 1..=3 {
        std::fs::remove_file(sandbox.path(&coordinator(id)).join("stamp")).unwrap();
        group.start_coordinator(id);
    }
    wait_for_voters(&group, [1, 2, 3]);
    assert_eq!(builds(&group), 1);
    group.end();
}
