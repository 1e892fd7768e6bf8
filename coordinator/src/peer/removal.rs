//! A leader that commits its own removal. The tests deliver the messages between two nodes by hand.

use super::confirmed::{pass_time, settle};
use super::node::Node;
use crate::leader::LeaseTerms;
use crate::replica::log::SimulatedDisk;
use crate::replica::{Change, Identity, Message, PeerId, Step, Timing};
use std::collections::{BTreeMap, BTreeSet};
use tokio::sync::oneshot;

const REMOVED: PeerId = 1;
const REMAINING: PeerId = 2;

/// Two nodes. The one that is to be removed has the shorter election timeout, so it becomes leader first.
fn pair() -> Vec<Node<SimulatedDisk>> {
    let founders: BTreeMap<PeerId, String> = [REMOVED, REMAINING]
        .map(|id| (id, format!("127.0.0.1:{id}")))
        .into();
    let node = |id: PeerId| {
        let identity = Identity::new("removal", id, founders.clone());
        let election = 10 * id as usize;
        let timing = Timing {
            election_ticks_min: election,
            election_ticks_max: election + 1,
            heartbeat_ticks: 2,
            ..Timing::default()
        };
        Node::open(
            SimulatedDisk::new(id),
            &identity,
            LeaseTerms::default(),
            timing,
            None,
        )
        .unwrap()
    };
    [REMOVED, REMAINING].map(node).into()
}

fn learn(peer: PeerId) -> Change {
    Change {
        steps: vec![Step::Learn {
            peer,
            address: format!("127.0.0.1:{peer}"),
        }],
    }
}

#[test]
fn of_two_changes_at_once_the_second_is_refused() {
    let mut nodes = pair();
    pass_time(&mut nodes, 15, |_| true);
    let ((one, mut first), (two, mut second)) = (oneshot::channel(), oneshot::channel());
    nodes[0].change(&learn(3), one);
    nodes[0].change(&learn(4), two);
    settle(&mut nodes, |message| message.to() <= REMAINING);
    assert!(first.try_recv().unwrap().is_ok() && second.try_recv().unwrap().is_err());
}

#[test]
fn a_leader_that_committed_its_own_removal_still_votes() {
    let mut nodes = pair();
    let [removed, remaining] = [0, 1];
    pass_time(&mut nodes, 15, |_| true);
    assert!(nodes[removed].leads());
    nodes[removed].hand_over();
    settle(&mut nodes, |_| true);
    assert!(nodes[remaining].leads());

    // The entry arrives, but no reply comes back, so the leader steps down. The peer being removed
    // becomes leader and commits it.
    let (reply, _answer) = oneshot::channel();
    let steps = vec![Step::Remove { peer: REMOVED }];
    nodes[remaining].change(&Change { steps }, reply);
    let one_way = |message: &Message| message.from() == REMAINING;
    while nodes[remaining].leads() {
        pass_time(&mut nodes, 1, one_way);
    }
    let known = nodes[remaining].replica().applied();
    let without_commit = |message: &Message| message.committed() <= known;
    while nodes[removed].replica().members().contains(REMOVED) {
        pass_time(&mut nodes, 1, without_commit);
    }
    assert!(!nodes[removed].leads());
    assert!(
        nodes[remaining].replica().members().contains(REMOVED),
        "the remaining peer does not know yet"
    );

    pass_time(&mut nodes, 50, |_| true);
    assert!(nodes[remaining].leads(), "both peers elected the remaining one");
    assert_eq!(
        nodes[remaining].replica().members().voters,
        BTreeSet::from([REMAINING])
    );
    let objection = nodes[remaining].replica().members().objection(&learn(REMOVED));
    assert!(objection.is_some_and(|why| why.contains("another id")));
}
