//! A single peer with simulated workers: leases, fencing, restarts, shared results.

mod removed;
mod workers;

use super::offline::last_committed;
use super::{Options, Peer};
use crate::leader::{
    Directive, LeaderError, Lease, LeaseTerms, ProgressUpdate, WorkReply, WorkerFacts, WorkerId,
};
use crate::ledger::{BuildPhase, Wanted};
use crate::replica::log::{ENTRY_BYTES_MAX, Entry, EntryKind, Recovered};
use crate::replica::{Identity, Timing};
use imgcalc_planning::build::{Build, BuildId};
use imgcalc_planning::testing;
use imgcalc_shared::attempt::{Reads, Verdict};
use imgcalc_shared::task::{Failure, FailureClass};
use std::path::Path;
use std::time::{Duration, Instant};

/// Reference under which no lease expires during a test.
fn terms() -> LeaseTerms {
    LeaseTerms {
        heartbeat: Duration::from_millis(50),
        second_opinion: Duration::ZERO,
        ..LeaseTerms::default()
    }
}

async fn leader(folder: &Path) -> Peer {
    leader_with(folder, terms()).await
}

async fn leader_with(folder: &Path, terms: LeaseTerms) -> Peer {
    // A dropped peer takes a moment to release its ledger.
    for _ in 0..3000 {
        let options = Options {
            data_dir: folder.into(),
            identity: Identity::alone(),
            terms,
            timing: Timing::default(),
            credentials: None,
        };
        match Peer::start(options) {
            Ok(peer) => {
                peer.leads().await.unwrap();
                return peer;
            }
            Err(_) => tokio::time::sleep(Duration::from_millis(20)).await,
        }
    }
    panic!("the ledger is still locked");
}

#[test]
fn entries_of_a_group_that_has_grown_count_only_when_committed() {
    let entry = |index, kind| Entry {
        index,
        term: 1,
        kind,
        data: Vec::new(),
    };
    let mut log = Recovered {
        entries: vec![entry(1, EntryKind::Commands), entry(2, EntryKind::Commands)],
        ..Recovered::default()
    };
    log.hard_state.commit = 1;
    let alone = Identity::alone();
    let committed = |log: &Recovered| last_committed(log, &alone).unwrap();
    assert_eq!(committed(&log), u64::MAX);
    // The second peer of this group does not vote yet.
    let second = Identity {
        id: 2,
        ..alone.clone()
    };
    assert_eq!(last_committed(&log, &second).unwrap(), 1);
    log.entries.push(entry(3, EntryKind::Members));
    assert_eq!(committed(&log), 1);
}

/// The first process of a worker.
fn id(name: &str) -> WorkerId {
    let name = name.into();
    WorkerId { name, process: 1 }
}

async fn register(leader: &Peer, name: &str, machine: &str) {
    let facts = WorkerFacts {
        id: id(name),
        machine: machine.into(),
        hardware: "cpu".into(),
        base: None,
        temporary: false,
        gpu: None,
        seats: 1,
        versions: imgcalc_shared::task::Versions::current().clone(),
    };
    leader.register(facts).await.unwrap();
}

async fn ask(leader: &Peer, worker: &str, wait_ms: u64) -> WorkReply {
    leader
        .lease(id(worker), Duration::from_millis(wait_ms), 0)
        .await
        .unwrap()
}

async fn lease(leader: &Peer, worker: &str) -> Lease {
    match ask(leader, worker, 5000).await {
        WorkReply::Lease(lease) => *lease,
        other => panic!("{worker} got {other:?}"),
    }
}

async fn cancel(leader: &Peer, build: &BuildId) -> Result<(), LeaderError> {
    leader.direct(build.clone(), Some(Wanted::Cancel), None).await
}

async fn complete(leader: &Peer, lease: &Lease) -> Verdict {
    leader
        .complete(lease.task.id(), lease.token, testing::outcome(&lease.task))
        .await
        .unwrap()
}

fn progress(lease: &Lease, worker: &str) -> ProgressUpdate {
    ProgressUpdate {
        worker: id(worker),
        task: lease.task.id(),
        token: lease.token,
        progress: None,
        reads: Reads::default(),
        log: String::new(),
        warnings: Default::default(),
    }
}

/// Works until the build has ended. Returns the number of tasks done.
async fn work(leader: &Peer, worker: &str, build: &BuildId) -> usize {
    let (mut done, mut waits) = (0, 0);
    loop {
        match ask(leader, worker, 300).await {
            WorkReply::Lease(lease) => {
                assert_eq!(complete(leader, &lease).await, Verdict::Committed);
                done += 1;
            }
            WorkReply::Nothing => {
                let view = leader.view(build.clone()).await.unwrap();
                if matches!(view.phase, BuildPhase::Ended { .. }) {
                    return done;
                }
                // On a busy machine, the next task may take a while.
                waits += 1;
                assert!(waits < 100, "the build has not ended, but the worker got no task");
            }
            other => panic!("{worker} got {other:?}"),
        }
    }
}

async fn with_build_and_worker() -> (tempfile::TempDir, Peer, BuildId) {
    let folder = tempfile::tempdir().unwrap();
    let leader = leader(folder.path()).await;
    let (build, _) = leader.submit(testing::build(), 0).await.unwrap();
    register(&leader, "w", "h").await;
    (folder, leader, build)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_build_ends_when_all_its_tasks_are_done_and_a_restart_repeats_none() {
    let folder = tempfile::tempdir().unwrap();
    let build = testing::build();
    let first = leader(folder.path()).await;
    let (id, known) = first.submit(build.clone(), 0).await.unwrap();
    assert!(!known);
    assert_eq!(ask(&first, "w", 10).await, WorkReply::UnknownWorker);
    register(&first, "w", "h").await;
    for _ in 0..20 {
        let lease = lease(&first, "w").await;
        complete(&first, &lease).await;
    }
    drop(first);
    let second = leader(folder.path()).await;
    assert_eq!(second.submit(build.clone(), 0).await.unwrap(), (id.clone(), true));
    register(&second, "w", "h").await;
    let rest = work(&second, "w", &id).await;
    let view = second.view(id.clone()).await.unwrap();
    assert_eq!(20 + rest, view.results.len());
    let (expected, _) = testing::run(&build, |_| 0, |_| false);
    assert!(view.answer.as_ref().unwrap().is_sealed());
    assert_eq!(
        view.plan().answer(&build),
        expected.answer(&build),
        "same answer as without a restart"
    );

    // A build on the same data that merely samples more formats repeats none of the shared trainings.
    let wider = Build {
        formats_per_bucket: 4,
        ..build
    };
    let (wider_id, _) = second.submit(wider.clone(), 0).await.unwrap();
    let done = work(&second, "w", &wider_id).await;
    let (_, all) = testing::run(&wider, |_| 0, |_| false);
    let shared = all.keys().filter(|id| view.results.contains_key(id)).count();
    assert!(
        shared >= 34 && done == all.len() - shared,
        "{done} done, {shared} of {} shared",
        all.len()
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn reads_are_shown_for_each_attempt_and_summed_for_each_worker() {
    let (_folder, leader, build) = with_build_and_worker().await;
    let reads = |bytes| Reads {
        bytes_needed: bytes,
        bytes_read: bytes + 1,
        requests: 2,
        bytes_cached: 3,
    };
    let of_worker = async || leader.overview().await.unwrap().workers[0].reads;
    let first = lease(&leader, "w").await;
    let update = ProgressUpdate {
        reads: reads(10),
        ..progress(&first, "w")
    };
    leader.progress(update).await.unwrap();
    let running = leader.view(build.clone()).await.unwrap().running;
    assert_eq!((running.len(), running[0].reads), (1, reads(10)));
    assert_eq!(of_worker().await, reads(10));

    // The final numbers arrive just before the result.
    leader.reads(first.token, reads(20));
    complete(&leader, &first).await;
    assert_eq!(of_worker().await, reads(20));
    let second = lease(&leader, "w").await;
    leader.reads(second.token, reads(100));
    let both = Reads {
        bytes_needed: 120,
        bytes_read: 122,
        requests: 4,
        bytes_cached: 6,
    };
    assert_eq!(of_worker().await, both);
    let drained = Failure::new(FailureClass::Preempted, "drained");
    leader
        .fail(second.task.id(), second.token, drained)
        .await
        .unwrap();
    assert_eq!(of_worker().await, both);
    leader.reads(second.token, reads(1000));
    assert_eq!(of_worker().await, both, "reads by an ended attempt are ignored");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_task_is_taken_away_only_after_lease_and_grace_and_a_late_result_still_counts() {
    let folder = tempfile::tempdir().unwrap();
    let short = LeaseTerms {
        lease: Duration::from_millis(300),
        grace: Duration::from_millis(300),
        ..terms()
    };
    let leader = leader_with(folder.path(), short).await;
    leader.submit(testing::build(), 0).await.unwrap();
    register(&leader, "slow", "a").await;
    let mut heard = Instant::now();
    let held = lease(&leader, "slow").await;
    // Each report renews the lease. On a busy machine, one may come too late.
    for _ in 0..16 {
        tokio::time::sleep(Duration::from_millis(50)).await;
        let sent = Instant::now();
        if leader.progress(progress(&held, "slow")).await.unwrap() != Directive::default() {
            break;
        }
        heard = sent;
    }
    // Once the worker has been silent for longer than lease plus grace, the task is reopened and goes to another worker.
    register(&leader, "quick", "b").await;
    let mut again = lease(&leader, "quick").await;
    while again.task != held.task {
        assert!(
            heard.elapsed() < Duration::from_secs(120),
            "the silent worker's task was never reassigned"
        );
        complete(&leader, &again).await;
        tokio::time::sleep(Duration::from_millis(20)).await;
        register(&leader, "quick", "b").await;
        again = lease(&leader, "quick").await;
    }
    // The leader's clock counts whole milliseconds.
    assert!(heard.elapsed() + Duration::from_millis(1) >= short.lease + short.grace);
    assert!(again.token > held.token);
    assert!(
        leader
            .progress(progress(&held, "slow"))
            .await
            .unwrap()
            .stop
            .is_some(),
        "the fenced attempt is told to stop"
    );
    // The late result is accepted because the task has no result yet. The second result is no longer needed.
    assert_eq!(complete(&leader, &held).await, Verdict::Committed);
    assert_eq!(complete(&leader, &again).await, Verdict::AlreadyCommitted);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_known_to_be_gone_loses_its_task_at_once() {
    let (_folder, leader, build) = with_build_and_worker().await;
    let held = lease(&leader, "w").await;
    let killed = Failure::new(FailureClass::WorkerLost, "killed");
    leader.gone(Some("w".into()), killed).await.unwrap();
    register(&leader, "w", "h").await;
    assert_eq!(lease(&leader, "w").await.task, held.task);
    let view = leader.view(build).await.unwrap();
    let attempts = &view
        .attempts
        .iter()
        .find(|task| task.task == held.task.id())
        .unwrap()
        .attempts;
    assert_eq!(attempts.len(), 2);
    assert_eq!(
        attempts[0].failure,
        Some(Failure::new(FailureClass::WorkerLost, "killed"))
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn cancelling_stops_running_tasks_and_submitting_again_resumes_the_build() {
    let (_folder, leader, build) = with_build_and_worker().await;
    let held = lease(&leader, "w").await;
    cancel(&leader, &build).await.unwrap();
    assert!(
        leader
            .progress(progress(&held, "w"))
            .await
            .unwrap()
            .stop
            .is_some()
    );
    let stopped = Failure::new(FailureClass::Preempted, "cancelled");
    leader.fail(held.task.id(), held.token, stopped).await.unwrap();
    assert_eq!(ask(&leader, "w", 50).await, WorkReply::Nothing);
    assert!(cancel(&leader, &BuildId("no-such".into())).await.is_err());
    assert_eq!(leader.submit(testing::build(), 0).await.unwrap(), (build, true));
    assert_eq!(lease(&leader, "w").await.task, held.task);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lease_that_never_arrived_is_granted_again_at_the_next_request() {
    let folder = tempfile::tempdir().unwrap();
    let leader = leader(folder.path()).await;
    leader.submit(testing::build(), 0).await.unwrap();
    register(&leader, "w", "h").await;
    let wait = Duration::from_secs(5);
    let WorkReply::Lease(lost) = leader.lease(id("w"), wait, 7).await.unwrap() else {
        panic!("there is work, but the worker got none");
    };
    let WorkReply::Lease(again) = leader.lease(id("w"), wait, 8).await.unwrap() else {
        panic!("there is work, but the worker got none");
    };
    assert_eq!(again.task, lost.task);
    assert!(again.token > lost.token);
    // An older request that arrives late does not end any attempt.
    assert_eq!(
        leader.lease(id("w"), Duration::ZERO, 7).await.unwrap(),
        WorkReply::Nothing
    );
    let directive = leader.progress(progress(&again, "w")).await.unwrap();
    assert_eq!(directive, Directive::default());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_paused_build_gives_no_work_until_it_is_resumed() {
    let (_folder, leader, build) = with_build_and_worker().await;
    let held = lease(&leader, "w").await;
    leader
        .direct(build.clone(), Some(Wanted::Pause), Some(3))
        .await
        .unwrap();
    assert_eq!(complete(&leader, &held).await, Verdict::Committed);
    assert_eq!(ask(&leader, "w", 50).await, WorkReply::Nothing);
    let overview = leader.overview().await.unwrap();
    assert_eq!(overview.builds[0].phase, BuildPhase::Paused);
    assert_eq!(overview.builds[0].priority, 3);
    assert_eq!(overview.builds[0].done, 1);
    leader.direct(build, Some(Wanted::Run), None).await.unwrap();
    lease(&leader, "w").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_that_no_entry_can_hold_is_refused_and_affects_no_other() {
    let folder = tempfile::tempdir().unwrap();
    let leader = leader(folder.path()).await;
    let long = Build {
        base: "b".repeat(ENTRY_BYTES_MAX),
        ..testing::build()
    };
    let (refused, submitted) = tokio::join!(leader.submit(long, 0), leader.submit(testing::build(), 0));
    assert!(matches!(refused, Err(LeaderError::Refused(_))), "{refused:?}");
    assert!(!submitted.unwrap().1, "nothing was submitted before");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_quarantined_task_can_be_retried() {
    let folder = tempfile::tempdir().unwrap();
    let leader = leader(folder.path()).await;
    let (build, _) = leader.submit(testing::build(), 0).await.unwrap();
    assert!(
        leader.retry(build.clone(), None).await.is_err(),
        "nothing is quarantined"
    );
    register(&leader, "w", "h").await;
    let failed = lease(&leader, "w").await;
    let (task, token) = (failed.task.id(), failed.token);
    let failure = Failure::new(FailureClass::Numeric, "not a number");
    leader.fail(task, token, failure).await.unwrap();
    let view = leader.view(build.clone()).await.unwrap();
    assert!(view.quarantined().any(|given_up| *given_up == task));
    assert_eq!(
        leader.retry(build.clone(), Some(task.to_string())).await.unwrap(),
        1
    );
    assert!(leader.view(build).await.unwrap().quarantined().next().is_none());
    assert_eq!(lease(&leader, "w").await.task, failed.task);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_drained_worker_gets_no_work_and_is_told_to_shut_down() {
    let folder = tempfile::tempdir().unwrap();
    let leader = leader(folder.path()).await;
    leader.submit(testing::build(), 0).await.unwrap();
    assert!(
        !leader.drain("w".into(), false).await.unwrap(),
        "the worker is not known yet"
    );
    register(&leader, "w", "h").await;
    let held = lease(&leader, "w").await;
    assert!(leader.drain("w".into(), false).await.unwrap());
    assert!(leader.progress(progress(&held, "w")).await.unwrap().drain);
    assert_eq!(ask(&leader, "w", 50).await, WorkReply::Drain);
    leader.drain("w".into(), true).await.unwrap();
    assert!(!leader.progress(progress(&held, "w")).await.unwrap().drain);
}
