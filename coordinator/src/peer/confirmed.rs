//! Reads and progress reports across a change of leader. The tests deliver the messages between three nodes by hand.

use super::node::{Bugs, Node};
use crate::leader::{
    Directive, LeaderError, Lease, LeaseTerms, ProgressUpdate, Request, WorkReply, WorkerFacts, WorkerId,
};
use crate::replica::log::SimulatedDisk;
use crate::replica::{Identity, Message, PeerId, Timing};
use crate::view::Overview;
use imgcalc_planning::testing;
use imgcalc_shared::attempt::Reads;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::sync::oneshot;

const NOW_MS: u64 = 1_000_000;

type Overviews = oneshot::Receiver<Result<Overview, LeaderError>>;

pub(super) fn group() -> Vec<Node<SimulatedDisk>> {
    let founders: BTreeMap<PeerId, String> = (1..=3).map(|id| (id, format!("127.0.0.1:{id}"))).collect();
    let node = |id: PeerId| {
        let identity = Identity::new("reads", id, founders.clone());
        let disk = SimulatedDisk::new(id);
        Node::open(disk, &identity, LeaseTerms::default(), Timing::default(), None).unwrap()
    };
    (1..=3).map(node).collect()
}

/// Delivers messages until there are none left; drops those for which `through` is false.
pub(super) fn settle(nodes: &mut [Node<SimulatedDisk>], through: impl Fn(&Message) -> bool) {
    loop {
        let mut sent = Vec::new();
        for node in nodes.iter_mut() {
            node.turn(NOW_MS, &mut |message| sent.push(message)).unwrap();
        }
        sent.retain(&through);
        if sent.is_empty() {
            return;
        }
        for message in sent {
            nodes[message.to() as usize - 1].replica().message(message);
        }
    }
}

pub(super) fn pass_time(nodes: &mut [Node<SimulatedDisk>], ticks: u32, through: impl Fn(&Message) -> bool) {
    for _ in 0..ticks {
        nodes.iter_mut().for_each(|node| node.replica().tick());
        settle(nodes, &through);
    }
}

fn ask_for_overview(node: &mut Node<SimulatedDisk>) -> Overviews {
    let (reply, answer) = oneshot::channel();
    node.request(Request::Overview { reply }, NOW_MS);
    answer
}

#[test]
fn a_read_shows_nothing_that_is_not_committed() {
    let mut nodes = group();
    while !nodes.iter().any(Node::leads) {
        pass_time(&mut nodes, 1, |_| true);
    }
    let leader = nodes.iter().position(Node::leads).unwrap();
    let mut empty = ask_for_overview(&mut nodes[leader]);
    settle(&mut nodes, |_| true);
    assert!(empty.try_recv().unwrap().unwrap().builds.is_empty());

    // Entries are dropped. Everything else is delivered, so a majority still confirms the leader.
    let (reply, mut submitted) = oneshot::channel();
    let build = Box::new(testing::build());
    nodes[leader].request(
        Request::Submit {
            build,
            priority: 0,
            tokens_after: 0,
            reply,
        },
        NOW_MS,
    );
    settle(&mut nodes, |message| !message.is_append());
    let mut early = ask_for_overview(&mut nodes[leader]);
    pass_time(&mut nodes, 10, |message| !message.is_append());
    assert!(nodes[leader].leads(), "heartbeats keep it the leader");
    assert!(submitted.try_recv().is_err(), "no majority has the entry");
    assert!(
        early.try_recv().is_err(),
        "the read saw an entry that may still be lost"
    );

    pass_time(&mut nodes, 20, |_| true);
    assert!(submitted.try_recv().unwrap().is_ok());
    assert_eq!(early.try_recv().unwrap().unwrap().builds.len(), 1);
}

#[test]
fn a_peer_that_no_longer_leads_answers_no_read() {
    let mut nodes = group();
    while !nodes.iter().any(Node::leads) {
        pass_time(&mut nodes, 1, |_| true);
    }
    let old = nodes.iter().position(Node::leads).unwrap() as PeerId + 1;
    // The leader is cut off, and the others elect a new one before it notices.
    let apart = |message: &Message| message.from() != old && message.to() != old;
    let mut late = ask_for_overview(&mut nodes[old as usize - 1]);
    settle(&mut nodes, apart);
    assert!(late.try_recv().is_err(), "no majority has confirmed the leader");
    pass_time(&mut nodes, 200, apart);
    let answer = late
        .try_recv()
        .expect("the caller is told that this peer no longer leads");
    assert!(matches!(answer, Err(LeaderError::NotLeader { .. })), "{answer:?}");
    assert_eq!(nodes.iter().filter(|node| node.leads()).count(), 1);
}

#[test]
fn a_peer_that_no_longer_leads_tells_no_worker_to_continue() {
    let mut nodes = group();
    while !nodes.iter().any(Node::leads) {
        pass_time(&mut nodes, 1, |_| true);
    }
    let old = nodes.iter().position(Node::leads).unwrap();
    let lease = lease(&mut nodes, old);
    let mut first = report(&mut nodes[old], &lease);
    settle(&mut nodes, |_| true);
    assert_eq!(first.try_recv().unwrap(), Ok(Directive::default()));
    let mut second = report(&mut nodes[old], &lease);
    settle(&mut nodes, |_| true);
    assert!(
        second.try_recv().is_err(),
        "a report alone does not start a leadership check so soon"
    );
    let _overview = ask_for_overview(&mut nodes[old]);
    settle(&mut nodes, |_| true);
    assert_eq!(second.try_recv().unwrap(), Ok(Directive::default()));

    // The leader is cut off, and the others elect a new one before it notices.
    let id = old as PeerId + 1;
    let apart = |message: &Message| message.from() != id && message.to() != id;
    let mut late = report(&mut nodes[old], &lease);
    let _overview = ask_for_overview(&mut nodes[old]);
    settle(&mut nodes, apart);
    assert!(late.try_recv().is_err(), "no majority has confirmed the leader");
    pass_time(&mut nodes, 200, apart);
    let answer = late.try_recv().expect("the worker is told to ask another peer");
    assert!(matches!(answer, Err(LeaderError::NotLeader { .. })), "{answer:?}");
}

fn worker() -> WorkerId {
    let name = "w".into();
    WorkerId { name, process: 1 }
}

/// Submits a build and leases its first task to a worker.
fn lease(nodes: &mut [Node<SimulatedDisk>], leader: usize) -> Lease {
    let (reply, _submitted) = oneshot::channel();
    let (build, priority) = (Box::new(testing::build()), 0);
    let submit = Request::Submit {
        build,
        priority,
        tokens_after: 0,
        reply,
    };
    let (reply, _registered) = oneshot::channel();
    let facts = WorkerFacts {
        id: worker(),
        machine: "h".into(),
        hardware: "cpu".into(),
        base: None,
        temporary: false,
        gpu: None,
        seats: 1,
        versions: imgcalc_shared::task::Versions::current().clone(),
    };
    let register = Request::Register { worker: facts, reply };
    let (reply, mut leased) = oneshot::channel();
    let ask = Request::Lease {
        worker: worker(),
        wait: Duration::from_secs(1),
        sequence: 1,
        reply,
    };
    for request in [submit, register, ask] {
        nodes[leader].request(request, NOW_MS);
    }
    pass_time(nodes, 20, |_| true);
    match leased.try_recv().unwrap() {
        Ok(WorkReply::Lease(lease)) => *lease,
        other => panic!("{other:?}"),
    }
}

fn report(
    node: &mut Node<SimulatedDisk>,
    lease: &Lease,
) -> oneshot::Receiver<Result<Directive, LeaderError>> {
    let update = ProgressUpdate {
        worker: worker(),
        task: lease.task.id(),
        token: lease.token,
        progress: None,
        reads: Reads::default(),
        log: String::new(),
        warnings: Default::default(),
    };
    let (reply, answer) = oneshot::channel();
    let update = Box::new(update);
    node.request(Request::Progress { update, reply }, NOW_MS);
    answer
}

#[test]
fn these_tests_would_notice_an_unconfirmed_read() {
    let mut nodes = group();
    while !nodes.iter().any(Node::leads) {
        pass_time(&mut nodes, 1, |_| true);
    }
    let leader = nodes.iter().position(Node::leads).unwrap();
    nodes[leader].set_bugs(Bugs {
        reads_unconfirmed: true,
        ..Bugs::default()
    });
    let mut late = ask_for_overview(&mut nodes[leader]);
    settle(&mut nodes, |_| false);
    assert!(
        late.try_recv().unwrap().is_ok(),
        "with this bug, the read is answered immediately"
    );
}
