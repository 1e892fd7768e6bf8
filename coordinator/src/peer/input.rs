//! What the task that owns a node receives from handles and from the transport.

use super::Greeting;
use super::admission::Standing;
use crate::leader::{Reply, Request};
use crate::replica::{Change, Message, PeerId};
use tokio::sync::oneshot;

#[derive(Debug)]
pub(super) enum Input {
    /// A request to the leader.
    Request(Request),
    /// A request for a membership change.
    Change { change: Change, reply: Reply<()> },
    /// A request for the members and the history of the group.
    Standing(oneshot::Sender<Standing>),
    /// A message from another peer.
    Message(Message, Box<Greeting>),
    /// Another peer cannot be reached.
    Unreachable(PeerId),
    /// A snapshot was sent to a peer, or could not be sent.
    SnapshotSent { peer: PeerId, arrived: bool },
    /// The leader says that this peer was removed.
    Removed,
    /// A request to shut down cleanly.
    Close(oneshot::Sender<()>),
}
