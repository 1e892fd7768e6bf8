//! A group of coordinators and its workers: what the commands show, who may join, and how builds continue
//! while coordinators and workers join and leave. Failures are tested in `faults`.

use imgcalc_tests::answers::{Attempts, Outcome, assert_never_repeated, attempts_in};
use imgcalc_tests::disk::{SmallDisk, where_mounting_works};
use imgcalc_tests::group::Group;
use imgcalc_tests::logs::{Expected, unexpected};
use imgcalc_tests::processes::within;
use imgcalc_tests::profile;
use imgcalc_tests::programs::PATIENCE;
use imgcalc_tests::sandbox::Sandbox;
use imgcalc_tests::spec::Spec;
use rustix::process::Signal;
use serde_json::Value;

const IMAGES: u32 = 1000;

/// Maximum number of workers to drain before one is caught in the middle of a training.
const DRAINS_MAX: usize = 5;

/// Maximum number of times that the test tries to shut down a coordinator while it is the leader.
const LEADERS_MAX: usize = 5;

/// Waits until a training has completed some epochs.
fn wait_for_epochs(group: &Group) {
    let under_way = || {
        let status = group.status();
        let running = status["running"].as_array().cloned().unwrap_or_default();
        running.iter().any(|running| running["epoch"].as_u64() > Some(2))
    };
    assert!(
        within(PATIENCE, under_way),
        "no training started: {}",
        group.status()
    );
}

fn wait_for_end(group: &Group) {
    let over = within(PATIENCE, || group.status()["state"] == "done");
    assert!(over, "the build did not finish: {}", group.status());
}

fn assert_quiet(group: &Group, expected: &[Expected]) {
    let found = unexpected(&group.logs(), expected);
    assert!(found.is_empty(), "unexpected warnings:\n{}", found.join("\n"));
}

#[test]
fn a_group_gives_the_result_of_one_machine_whichever_coordinator_is_asked() {
    let sandbox = Sandbox::new();
    sandbox.import_fashion("base", IMAGES);
    profile::made_up(&sandbox, &Spec::tiny(), "profile");
    let spec = sandbox.spec("spec.toml", &Spec::tiny());
    sandbox.built("alone", &spec, &["--profile", "profile"]);
    let expected = Outcome::of(&sandbox, "alone");

    let mut group = Group::running(&sandbox, &["w1", "w2"]);
    let leader = group.leader();
    let follower = group.running_coordinators().into_iter().find(|id| *id != leader);
    let follower = group.address(follower.expect("there are two followers"));
    let submit = ["submit", &spec, "--profile", "profile", "--wait", "--json"];
    let answer = group.asking_at(&follower, &submit).finish(PATIENCE).json();
    assert!(answer.is_object() || answer.is_array(), "{answer}");
    let outcome = Outcome::printed(|arguments| group.asking_at(&follower, arguments).finish(PATIENCE));
    assert_eq!(outcome, expected);

    // A second build with the same trainings repeats none of them.
    let again = Spec::tiny()
        .with("name", "again")
        .with("answer.times", vec!["50us"]);
    let again = sandbox.spec("again.toml", &again);
    group.ask(&["submit", &again, "--wait", "--json"]).ok();
    let [first, second] =
        ["tiny", "again"].map(|name| attempts_in(&group.ask(&["status", name, "--json"]).json()));
    assert_never_repeated(&first, &second);
    let listed = group.ask(&["ls", "--json"]).json();
    assert_eq!(listed.as_array().map(Vec::len), Some(2), "{listed}");
    group.end();
    assert_quiet(&group, &[]);
}

#[test]
fn status_and_logs_continue_after_the_leader_is_killed() {
    let sandbox = Sandbox::new();
    sandbox.import_fashion("base", IMAGES);
    let spec = sandbox.spec("spec.toml", &Spec::few().slow());
    let mut group = Group::running(&sandbox, &["w1", "w2"]);
    group.ask(&["submit", &spec]).ok();
    wait_for_epochs(&group);
    let frozen = sandbox.freeze_runners();
    let logs = group.asking(&["logs", "--follow"]);
    assert!(
        within(PATIENCE, || !logs.stdout().is_empty()),
        "the log is still empty"
    );
    let leader = group.leader();
    let before = attempts_in(&group.status());
    assert!(group.status()["worker_seconds_total"].as_f64() > Some(0.0));
    assert!(within(PATIENCE, || group.status()["group_warning"].is_null()));
    group.kill_coordinator(leader);
    let members = group.ask(&["peers", "list", "--json"]).json()["members"].take();
    let mut all = members.as_array().expect("members").iter();
    let killed = all
        .find(|member| member["id"] == leader)
        .expect("it is still a member");
    assert_eq!(killed["leads"], false, "{members}");
    let after = attempts_in(&group.status());
    assert_never_repeated(&before, &after);
    let warning = format!(
        "({}) does not answer, and one more failure stops the group",
        group.address(leader)
    );
    assert!(
        within(PATIENCE, || group.ask(&["status"]).stdout.contains(&warning)),
        "{}",
        group.status()
    );
    assert_ne!(group.leader(), leader);
    drop(frozen);
    wait_for_end(&group);
    // `logs --follow` exits when the build ends, and its output includes the last log line.
    let followed = logs.finish(PATIENCE).ok().stdout;
    let last = followed.lines().last().unwrap_or_default();
    let printed = group.ask(&["logs"]).ok().stdout;
    assert_eq!(printed.lines().last(), Some(last), "{followed}");
    group.start_coordinator(leader);
    group.end();
    assert_quiet(&group, &[]);
}

#[test]
fn a_fourth_coordinator_takes_the_place_of_one_of_three() {
    let sandbox = Sandbox::new();
    sandbox.import_fashion("base", IMAGES);
    let spec = sandbox.spec("spec.toml", &Spec::long());
    let mut group = Group::running(&sandbox, &["w1", "w2"]);
    group.ask(&["submit", &spec]).ok();
    wait_for_epochs(&group);
    let frozen = sandbox.freeze_runners();
    group.join(4);
    let peer = format!("4={}", group.address(4));
    // The command can be repeated.
    for _ in 0..2 {
        group.ask(&["peers", "add", &peer, "--replace", "2"]).ok();
    }
    let members = group
        .asking_at(&group.address(4), &["peers", "list", "--json"])
        .finish(PATIENCE)
        .json();
    let ids: Vec<&Value> = members["members"]
        .as_array()
        .expect("members")
        .iter()
        .map(|member| &member["id"])
        .collect();
    assert_eq!(ids, [1, 3, 4], "{members}");
    let printed = group.reap_coordinator(2).refused();
    assert!(printed.contains("peer 2 was removed from its group"), "{printed}");
    // The new coordinator votes: with one of the others, it forms a majority.
    group.kill_coordinator(1);
    group.leader();
    drop(frozen);
    wait_for_end(&group);
    group.end();
    let removed = Expected {
        text: "peer 2 was removed from its group; its data directory is no longer needed",
        why: "the test removed it",
    };
    assert_quiet(&group, &[removed]);
}

#[test]
fn a_coordinator_that_missed_its_removal_finds_out_and_ends() {
    let sandbox = Sandbox::new();
    let mut group = Group::running(&sandbox, &[]);
    group.kill_coordinator(2);
    group.leader();
    group.ask(&["peers", "remove", "2"]).ok();
    group.start_coordinator(2);
    let printed = group.reap_coordinator(2).refused();
    assert!(printed.contains("peer 2 was removed from its group"), "{printed}");
}

#[test]
fn a_drained_worker_ends_and_another_continues_from_its_checkpoint() {
    let sandbox = Sandbox::new();
    sandbox.import_fashion("base", IMAGES);
    let spec = sandbox.spec("spec.toml", &Spec::few());
    let mut group = Group::running(&sandbox, &["w0"]);
    group.ask(&["submit", &spec]).ok();
    let mut before = Attempts::new();
    let interrupted = (0..DRAINS_MAX).any(|number| {
        // A worker that is between two trainings has nothing to hand back.
        let name = format!("w{number}");
        if number > 0 {
            group.start_worker(&name, &[]);
        }
        wait_for_epochs(&group);
        group.ask(&["workers", "drain", &name]).ok();
        group.reap_worker(&name).ok();
        assert!(group.workers().is_empty());
        before = attempts_in(&group.status());
        !failures(&before).is_empty()
    });
    assert!(
        interrupted,
        "none of {DRAINS_MAX} workers was in the middle of a training"
    );
    group.start_worker("last", &[]);
    wait_for_end(&group);
    let after = attempts_in(&group.status());
    assert_never_repeated(&before, &after);
    let failures = failures(&after);
    assert!(
        failures.iter().all(|failure| failure["class"] == "preempted"),
        "{failures:?}"
    );
    let logs = group.ask(&["logs"]).ok().stdout;
    assert!(logs.contains("continuing from a checkpoint"), "{logs}");
    let unknown = group.ask(&["workers", "drain", "nobody"]).refused();
    assert!(unknown.contains("imgcalc workers list"), "{unknown}");
    group.end();
    assert_quiet(&group, &[PREEMPTED]);
}

/// The failures of all attempts.
fn failures(all: &Attempts) -> Vec<Value> {
    let attempts = all.values().flat_map(|task| &task.attempts);
    attempts
        .map(|attempt| attempt["failure"].clone())
        .filter(|failure| !failure.is_null())
        .collect()
}

/// The warning from a worker that does not finish an attempt.
const PREEMPTED: Expected = Expected {
    text: "failed: pre-empted",
    why: "a worker hands back its attempt when it shuts down",
};

#[test]
fn a_data_directory_of_another_peer_or_group_is_refused() {
    let sandbox = Sandbox::new();
    let peers = |third: &str| format!("1=127.0.0.1:1,2=127.0.0.1:2,3={third}");
    let serve = |id: &str, peers: &str| {
        let flags = [
            "--data-dir",
            "data",
            "coordinator",
            "--listen",
            "127.0.0.1:0",
            "--id",
            id,
            "--peers",
            peers,
        ];
        imgcalc_tests::programs::start(&mut sandbox.command(&flags))
    };
    let own = peers("127.0.0.1:3");
    let first = serve("1", &own);
    assert!(
        within(PATIENCE, || first.stderr().contains("listens on")),
        "{}",
        first.stderr()
    );
    let held = serve("1", &own).finish(PATIENCE).refused();
    assert!(
        held.contains(&format!("held by process {}", first.pid())),
        "{held}"
    );
    first.kill();
    for (id, peers) in [("2", own.clone()), ("1", peers("127.0.0.1:4"))] {
        let refusal = serve(id, &peers).finish(PATIENCE).refused();
        assert!(refusal.contains("belongs to peer 1 of group"), "{refusal}");
        assert!(
            refusal.contains("use this peer's own directory, or a new one"),
            "{refusal}"
        );
    }
}

#[test]
fn a_group_with_tls_builds_and_refuses_strangers() {
    let sandbox = Sandbox::new();
    sandbox.import_fashion("base", IMAGES);
    let spec = sandbox.spec("spec.toml", &Spec::tiny());
    sandbox.imgcalc(&["certs", "new", "certs"]).ok();
    sandbox.imgcalc(&["certs", "new", "others"]).ok();
    let mut group = Group::new(&sandbox, 3, &[]).with_credentials(sandbox.path("certs"));
    group.start();
    group.start_worker("w1", &[]);
    group.start_worker("w2", &[]);
    group.wait_for_worker("w1");
    group.ask(&["submit", &spec, "--wait", "--json"]).ok();

    let to = group.addresses();
    let plain = sandbox.imgcalc(&["status", "--to", &to]).refused();
    assert!(plain.contains("--credentials"), "{plain}");
    // The right certificates, but another group's token.
    let (token, other) = ("certs/client/token", "others/client/token");
    let own = std::fs::read(sandbox.path(token)).expect("a token");
    std::fs::copy(sandbox.path(other), sandbox.path(token)).expect("a file can be copied");
    let wrong = group.ask(&["status"]).refused();
    assert!(wrong.contains("token"), "{wrong}");
    std::fs::write(sandbox.path(token), own).expect("a file can be written");
    // Certificates from another CA.
    let stranger = ["status", "--to", &to, "--credentials", "others/client"];
    let stranger = sandbox.imgcalc(&stranger).refused();
    assert!(
        stranger.contains("certificate") || stranger.contains("ca.pem"),
        "{stranger}"
    );
    // A worker's credentials do not allow client calls.
    let worker = ["cancel", "tiny", "--to", &to, "--credentials", "certs/worker"];
    sandbox.imgcalc(&worker).refused();
    group.ask(&["status", "--json"]).ok();
    group.end();
    let refused = Expected {
        text: "refused a call",
        why: "coordinators log calls from unknown callers or with the wrong role",
    };
    let unlimited = Expected {
        text: "has no --base",
        why: "workers with credentials warn if they have no limit",
    };
    assert_quiet(&group, &[refused, unlimited]);
}

#[test]
fn a_leader_that_shuts_down_hands_over() {
    let sandbox = Sandbox::new();
    let mut group = Group::running(&sandbox, &[]);
    let handed_over = (0..LEADERS_MAX).find_map(|_| {
        let leader = group.leader();
        let printed = group.end_coordinator(leader, Signal::TERM).ok();
        let handed_over = printed.stderr.contains("handing over leadership");
        if !handed_over {
            // On a busy machine, another leader may have been elected before the signal arrived.
            assert_ne!(group.leader(), leader, "{}", printed.stderr);
            group.start_coordinator(leader);
        }
        handed_over.then_some(leader)
    });
    let leader = handed_over.expect("a leader hands over before it exits");
    assert_ne!(group.leader(), leader);
    group.start_coordinator(leader);
    let follows = || group.ask(&["peers", "list"]).stdout.contains("follows");
    assert!(within(PATIENCE, follows), "no follower is listed");
    group.end();
    assert_quiet(&group, &[]);
}

/// Needs to mount a disk.
mod extended {
    use super::*;

    #[test]
    fn a_group_starts_without_the_coordinator_whose_disk_is_full() {
        where_mounting_works(|| {
            let sandbox = Sandbox::new();
            let disk = SmallDisk::mount(&sandbox.path("coordinator-3"), 16 << 20);
            disk.leave_room(64 << 10);
            let mut group = Group::new(&sandbox, 3, &[]);
            let printed = group.try_coordinator(3).expect_err("the disk is full").refused();
            assert!(
                printed.contains("the disk is full") || printed.contains("No space left"),
                "{printed}"
            );
            group.start_coordinator(1);
            group.start_coordinator(2);
            assert_ne!(group.leader(), 3);
            disk.make_room();
            group.start_coordinator(3);
            group.wait_for_members();
            // The third coordinator is now needed for a majority.
            group.kill_coordinator(1);
            group.leader();
            group.end();
            let no_room = ["the disk is full", "No space left"].map(|text| Expected {
                text,
                why: "the disk is full",
            });
            assert_quiet(&group, &no_room);
        });
    }
}
