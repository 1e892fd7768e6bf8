//! Disks that have changed without a sign on them. The tests deliver the messages between three nodes by hand.

use super::node::{Node, NodeError};
use crate::leader::LeaseTerms;
use crate::replica::log::{Disk, Log, SimulatedDisk};
use crate::replica::{Identity, PeerId, Roster, Timing};

fn open(id: PeerId, disk: &SimulatedDisk) -> Node<SimulatedDisk> {
    let founders = (1..=3).map(|id| (id, format!("127.0.0.1:{id}"))).collect();
    // The peer with the lowest id becomes the leader.
    let timing = Timing {
        election_ticks_min: 10 * id as usize,
        election_ticks_max: 10 * id as usize + 1,
        heartbeat_ticks: 2,
        ..Timing::default()
    };
    let identity = Identity::new("rollback", id, founders);
    Node::open(disk.clone(), &identity, LeaseTerms::default(), timing, None).unwrap()
}

/// Lets time pass for these nodes. Messages to others are lost.
fn pass_time(nodes: &mut [&mut Node<SimulatedDisk>]) -> Result<(), NodeError> {
    for _ in 0..100 {
        let mut sent = Vec::new();
        for node in nodes.iter_mut() {
            node.replica().tick();
            let greeting = node.greeting();
            node.turn(0, &mut |message| sent.push((message, greeting.clone())))?;
        }
        for (message, greeting) in sent {
            if let Some(node) = nodes
                .iter_mut()
                .find(|node| node.members().answered_by == message.to())
            {
                node.hear(message, greeting);
            }
        }
    }
    Ok(())
}

fn entries(disk: &impl Disk) -> usize {
    Log::read(disk).unwrap().entries.len()
}

#[test]
fn a_peer_whose_volume_was_rolled_back_stops_when_it_hears_from_the_leader() {
    let disks = [1, 2, 3].map(SimulatedDisk::new);
    let (mut first, mut second) = (open(1, &disks[0]), open(2, &disks[1]));
    pass_time(&mut [&mut first, &mut second]).unwrap();
    drop(second);
    // The same roster, but none of the entries.
    Roster::read(&disks[1])
        .unwrap()
        .unwrap()
        .write(&disks[2])
        .unwrap();
    let stopped = pass_time(&mut [&mut first, &mut open(2, &disks[2])]);
    assert!(matches!(stopped, Err(NodeError::RolledBack(2))), "{stopped:?}");
}

#[test]
fn a_second_group_of_empty_disks_cannot_overwrite_the_first() {
    let disks = [1, 2, 3, 4].map(SimulatedDisk::new);
    let mut survivor = open(3, &disks[0]);
    pass_time(&mut [&mut open(2, &disks[1]), &mut survivor]).unwrap();
    let (mut first, mut second) = (open(1, &disks[2]), open(2, &disks[3]));
    pass_time(&mut [&mut first, &mut second]).unwrap();
    assert!(first.leads());

    pass_time(&mut [&mut first, &mut survivor]).unwrap();
    assert!(!first.leads(), "it has no majority without the survivor");
    drop(survivor);
    assert_eq!(entries(&disks[0]), entries(&disks[1]));
    assert_eq!(Roster::read(&disks[0]).unwrap(), Roster::read(&disks[1]).unwrap());
}
