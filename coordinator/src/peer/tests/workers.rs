//! Workers that share a name, are drained, or have trouble with their machine.

use super::{
    ask, complete, id, leader, leader_with, lease, progress, register, terms, with_build_and_worker,
};
use crate::leader::{Directive, LeaderError, LeaseTerms, WorkReply, WorkerFacts, WorkerId};
use crate::ledger::{BuildPhase, Wanted};
use crate::peer::Peer;
use crate::view::{Scope, WorkerView};
use imgcalc_planning::build::Build;
use imgcalc_planning::methods::trials::settings::HyperSearch;
use imgcalc_planning::search::Algorithm;
use imgcalc_planning::testing;
use imgcalc_shared::attempt::Verdict;
use imgcalc_shared::task::{Failure, FailureClass};
use std::time::Duration;

/// A second process that also uses the worker name `w`.
fn second() -> WorkerId {
    WorkerId {
        process: 2,
        ..id("w")
    }
}

async fn register_second(leader: &Peer, machine: &str) -> Result<(), LeaderError> {
    let facts = WorkerFacts {
        id: second(),
        machine: machine.into(),
        hardware: "cpu".into(),
        base: None,
        temporary: false,
        gpu: None,
        seats: 1,
        versions: imgcalc_shared::task::Versions::current().clone(),
    };
    leader.register(facts).await
}

async fn worker(leader: &Peer, name: &str) -> WorkerView {
    let workers = leader.overview().await.unwrap().workers;
    workers.into_iter().find(|worker| worker.name == name).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn of_two_running_workers_with_one_name_the_second_is_refused_and_disturbs_nothing() {
    let folder = tempfile::tempdir().unwrap();
    // The first process loses its name after three silent heartbeats, which must not happen on a busy machine.
    let patient = LeaseTerms {
        heartbeat: Duration::from_secs(60),
        ..terms()
    };
    let leader = leader_with(folder.path(), patient).await;
    let (build, _) = leader.submit(testing::build(), 0).await.unwrap();
    register(&leader, "w", "h").await;
    let held = lease(&leader, "w").await;
    let reports = async {
        loop {
            let directive = leader.progress(progress(&held, "w")).await.unwrap();
            assert_eq!(directive, Directive::default());
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    let refused = |result: Result<(), LeaderError>| {
        let printed = result.unwrap_err().to_string();
        assert!(
            printed.contains("\"w\"") && printed.contains("--name"),
            "{printed}"
        );
    };
    tokio::select! {
        result = register_second(&leader, "h") => refused(result),
        () = reports => {}
    }
    let reply = leader.lease(second(), Duration::ZERO, u64::MAX).await.unwrap();
    assert_eq!(reply, WorkReply::UnknownWorker);
    assert_eq!(complete(&leader, &held).await, Verdict::Committed);

    // An idle worker sends nothing while it is waiting for work.
    leader.direct(build, Some(Wanted::Pause), None).await.unwrap();
    let waits = async {
        loop {
            assert_eq!(ask(&leader, "w", 10_000).await, WorkReply::Nothing);
        }
    };
    let registers = async {
        tokio::time::sleep(Duration::from_millis(50)).await;
        register_second(&leader, "h").await
    };
    tokio::select! {
        result = registers => refused(result),
        () = waits => {}
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_that_is_started_again_is_welcome_and_its_task_is_free_unless_it_has_moved() {
    for (machine, is_free) in [("h", true), ("other", false)] {
        let folder = tempfile::tempdir().unwrap();
        let leader = leader(folder.path()).await;
        leader.submit(testing::build(), 0).await.unwrap();
        register(&leader, "w", "h").await;
        let lost = lease(&leader, "w").await;
        register_second(&leader, machine).await.unwrap();
        let reply = leader.lease(second(), Duration::from_secs(5), 1).await.unwrap();
        let WorkReply::Lease(next) = reply else {
            panic!("{reply:?}")
        };
        assert_eq!(next.task == lost.task, is_free, "on {machine}");
        // The late result is still accepted.
        assert_eq!(complete(&leader, &lost).await, Verdict::Committed);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_build_does_not_wait_for_the_workers_of_another_base() {
    let folder = tempfile::tempdir().unwrap();
    let leader = leader(folder.path()).await;
    for (name, base) in [("first", "s3://a"), ("second", "s3://b")] {
        let build = Build {
            name: name.into(),
            base: base.into(),
            ..testing::build()
        };
        leader.submit(build, 0).await.unwrap();
    }
    let facts = WorkerFacts {
        id: id("w"),
        machine: "h".into(),
        hardware: "cpu".into(),
        base: Some("s3://b".into()),
        temporary: false,
        gpu: None,
        seats: 1,
        versions: imgcalc_shared::task::Versions::current().clone(),
    };
    leader.register(facts).await.unwrap();
    assert_eq!(lease(&leader, "w").await.base, "s3://b");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_leader_lists_and_drains_a_worker_that_it_knows_only_by_its_lease() {
    let folder = tempfile::tempdir().unwrap();
    let first = leader(folder.path()).await;
    first.submit(testing::build(), 0).await.unwrap();
    register(&first, "w", "h").await;
    let held = lease(&first, "w").await;
    let term = first.overview().await.unwrap().term;
    drop(first);
    let leader = leader(folder.path()).await;
    assert!(leader.overview().await.unwrap().term > term);
    let known = worker(&leader, "w").await;
    assert_eq!(known.process, id("w").process);
    assert_eq!((known.machine.as_str(), known.hardware), ("h", None));
    assert_eq!(known.task, Some(held.task.to_string()));
    assert!(leader.drain("w".into(), false).await.unwrap());
    assert!(worker(&leader, "w").await.draining);
    let directive = leader.progress(progress(&held, "w")).await.unwrap();
    assert!(
        directive.drain && directive.unknown_worker && directive.stop.is_none(),
        "{directive:?}"
    );
    // It is the same worker when it registers again.
    register(&leader, "w", "h").await;
    let directive = leader.progress(progress(&held, "w")).await.unwrap();
    assert!(directive.drain && !directive.unknown_worker, "{directive:?}");
    assert!(worker(&leader, "w").await.draining);
    leader.leave(id("w")).await.unwrap();
    assert!(leader.overview().await.unwrap().workers.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn what_a_worker_cannot_do_goes_to_another_even_on_the_same_machine() {
    let folder = tempfile::tempdir().unwrap();
    let leader = leader(folder.path()).await;
    let (build, _) = leader.submit(testing::build(), 0).await.unwrap();
    register(&leader, "bad", "h").await;
    for (class, scope) in [
        (FailureClass::Storage, Scope::Base(testing::build().base)),
        (FailureClass::Machine, Scope::All),
    ] {
        let held = lease(&leader, "bad").await;
        let failure = Failure::new(class, "not mounted");
        leader
            .fail(held.task.id(), held.token, failure.clone())
            .await
            .unwrap();
        assert_eq!(ask(&leader, "bad", 100).await, WorkReply::Nothing, "{class}");
        let [trouble] = &worker(&leader, "bad").await.troubles[..] else {
            panic!("expected exactly one problem to be shown");
        };
        assert_eq!((&trouble.scope, &trouble.what), (&scope, &failure.to_string()));
        register(&leader, "good", "h").await;
        let again = lease(&leader, "good").await;
        assert_eq!(again.task, held.task);
        complete(&leader, &again).await;
        leader.leave(id("good")).await.unwrap();
        // By the time a new process starts, the machine may have been repaired.
        leader.leave(id("bad")).await.unwrap();
        let facts = WorkerFacts {
            id: WorkerId {
                process: 7,
                ..id("bad")
            },
            machine: "h".into(),
            hardware: "cpu".into(),
            base: None,
            temporary: false,
            gpu: None,
            seats: 1,
            versions: imgcalc_shared::task::Versions::current().clone(),
        };
        leader.register(facts).await.unwrap();
        assert!(worker(&leader, "bad").await.troubles.is_empty());
        leader
            .leave(WorkerId {
                process: 7,
                ..id("bad")
            })
            .await
            .unwrap();
        register(&leader, "bad", "h").await;
    }
    let view = leader.view(build).await.unwrap();
    assert_eq!(view.quarantined().count(), 0);
}

/// The largest number of tasks without a required hardware class that a scaler ever sees waiting during a build.
async fn most_waiting(widens: bool) -> usize {
    let folder = tempfile::tempdir().unwrap();
    let leader = leader(folder.path()).await;
    let mut build = testing::searching(Algorithm::Random {}, Some("1x1-b8-k4-q50"));
    let search = build.settings.get_mut::<HyperSearch>().unwrap();
    (search.parallel, search.widens) = (1, widens);
    let (build, _) = leader.submit(build, 0).await.unwrap();
    register(&leader, "a-1", "h").await;
    let mut most = 0;
    while leader.view(build.clone()).await.unwrap().phase == BuildPhase::Running {
        let demand = leader.scale(1, Vec::new(), Vec::new()).await.unwrap();
        let of_any_class = demand.waiting.iter().filter(|waiting| waiting.hardware.is_none());
        most = most.max(of_any_class.map(|waiting| waiting.tasks).sum());
        if let WorkReply::Lease(lease) = ask(&leader, "a-1", 300).await {
            complete(&leader, &lease).await;
        }
    }
    most
}

#[tokio::test(flavor = "multi_thread")]
async fn a_scaler_sees_the_trials_that_a_search_would_start_if_there_were_workers() {
    let (fixed, growing) = (most_waiting(false).await, most_waiting(true).await);
    // The search has 12 trials, which run one at a time.
    assert!(growing >= fixed + 10, "{fixed} tasks, then {growing}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_silent_store_is_shown_until_it_answers_and_a_fallback_outlasts_its_task() {
    let (_folder, leader, build) = with_build_and_worker().await;
    let shown = async || leader.view(build.clone()).await.unwrap().warnings;
    let held = lease(&leader, "w").await;
    let mut update = progress(&held, "w");
    update.warnings.silent_store = Some("s3://images".into());
    update.warnings.cpu_fallback = Some("no kernels".into());
    leader.progress(update).await.unwrap();
    assert_eq!(shown().await.silent_store.unwrap(), "s3://images");
    leader.progress(progress(&held, "w")).await.unwrap();
    assert_eq!(shown().await.silent_store, None);
    complete(&leader, &held).await;
    assert_eq!(shown().await.cpu_fallback.unwrap(), "on worker w, no kernels");
}
