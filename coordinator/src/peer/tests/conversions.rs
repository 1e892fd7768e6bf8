//! Conversions that some or all workers cannot do.

use super::{ask, complete, id, leader, lease, progress, register};
use crate::leader::{Lease, WorkReply, WorkerFacts};
use crate::ledger::BuildPhase;
use crate::peer::Peer;
use imgcalc_planning::build::{Amendment, BuildId};
use imgcalc_planning::plan::testing;
use imgcalc_shared::task::{ConvertStep, Failure, Versions};
use std::num::NonZeroU64;

fn conversion(run: u64) -> Amendment {
    Amendment::Convert {
        out: "file:///out".into(),
        request: "request".into(),
        step: ConvertStep::Read,
        tasks: 4.try_into().unwrap(),
        run: NonZeroU64::new(run),
    }
}

/// Lets the worker `able` do all that is left of a build.
async fn finish(leader: &Peer, build: &BuildId) {
    for _ in 0..1000 {
        if leader.view(build.clone()).await.unwrap().phase != BuildPhase::Running {
            return;
        }
        if let WorkReply::Lease(lease) = ask(leader, "able", 50).await {
            complete(leader, &lease).await;
        }
    }
    panic!("the build does not end");
}

async fn fail(leader: &Peer, lease: Lease, failure: Failure) {
    leader.fail(lease.id, lease.token, failure).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_conversion_goes_to_the_workers_that_can_do_it_until_it_is_withdrawn() {
    let folder = tempfile::tempdir().unwrap();
    let leader = leader(folder.path()).await;
    let (build, _) = leader.submit(testing::build(), 0).await.unwrap();
    let amend = async |amendment| leader.amend(build.clone(), amendment).await.unwrap();
    let gets_nothing = async |worker| !matches!(ask(&leader, worker, 50).await, WorkReply::Lease(_));
    register(&leader, "able", "a").await;
    finish(&leader, &build).await;
    register(&leader, "unable", "b").await;
    let mut versions = Versions::current().clone();
    versions.0.remove("inputs_4").unwrap();
    let earlier = WorkerFacts {
        id: id("earlier"),
        machine: "c".into(),
        hardware: "cpu".into(),
        base: None,
        temporary: false,
        gpu: None,
        seats: 1,
        versions,
    };
    leader.register(earlier).await.unwrap();

    amend(conversion(1)).await;
    assert!(gets_nothing("earlier").await);
    fail(
        &leader,
        lease(&leader, "unable").await,
        Failure::storage("no disk"),
    )
    .await;
    assert!(gets_nothing("unable").await);
    finish(&leader, &build).await;

    // As an earlier client asks for it.
    amend(conversion(0)).await;
    let running = lease(&leader, "earlier").await;
    fail(
        &leader,
        lease(&leader, "unable").await,
        Failure::application("damaged"),
    )
    .await;
    amend(conversion(2)).await;
    let mut is_stopped = false;
    for _ in 0..1000 {
        is_stopped = leader
            .progress(progress(&running, "earlier"))
            .await
            .unwrap()
            .stop
            .is_some();
        if is_stopped {
            break;
        }
        tokio::time::sleep(std::time::Duration::from_millis(10)).await;
    }
    assert!(is_stopped, "although its build is still running");
    finish(&leader, &build).await;
    let view = leader.view(build.clone()).await.unwrap();
    assert_eq!(
        view.build.withdrawal(1),
        Some("it failed on worker unable: damaged")
    );
    assert_eq!(view.build.conversions().count(), 2);
}
