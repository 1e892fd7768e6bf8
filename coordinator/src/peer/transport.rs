//! Messages to the other peers: one task and one stream per peer. A message that cannot be sent is dropped.
//! Raft tolerates this, but is notified so that it can react.

use super::input::Input;
use super::pulse::Heartbeats;
use super::{Greeting, Options};
use crate::replica::{Message, PeerId, Roster};
use imgcalc_proto::security::{self, Credentials};
use imgcalc_proto::v1::peers_client::PeersClient;
use imgcalc_proto::v1::{self, PeerFrame};
use imgcalc_proto::{MESSAGE_BYTES_MAX, PROTOCOL};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio_stream::wrappers::ReceiverStream;

/// Maximum number of messages queued for one peer; further ones are dropped.
const QUEUE_MAX: usize = 1024;
/// Maximum size of the piece of a message carried in one frame, in bytes.
const PIECE_BYTES_MAX: usize = 1 << 20;
/// Number of frames that can be queued on a stream before the sender has to wait.
const FRAMES_MAX: usize = 64;
/// Delay before the next connection attempt.
const RETRY: Duration = Duration::from_millis(100);

/// See the module documentation.
pub(super) struct Transport {
    line: Line,
    peers: BTreeMap<PeerId, (String, mpsc::Sender<Message>)>,
}

/// Context shared by all streams.
#[derive(Clone)]
struct Line {
    group: String,
    id: PeerId,
    credentials: Option<Credentials>,
    greeting: watch::Sender<Greeting>,
    inputs: mpsc::WeakSender<Input>,
}

impl Transport {
    pub(super) fn new(options: &Options, greeting: Greeting, inputs: mpsc::Sender<Input>) -> Transport {
        Transport {
            line: Line {
                group: options.identity.group.clone(),
                id: options.identity.id,
                credentials: options.credentials.clone(),
                greeting: watch::Sender::new(greeting),
                // A strong sender would keep the peer alive after its last outside handle is gone.
                inputs: inputs.downgrade(),
            },
            peers: BTreeMap::new(),
        }
    }

    /// Starts and stops streams so that they match the current members and their addresses. Messages carry this
    /// greeting from now on.
    pub(super) fn update(&mut self, addresses: &BTreeMap<PeerId, String>, greeting: Greeting) {
        let line = &self.line;
        line.greeting.send_replace(greeting);
        self.peers
            .retain(|id, (address, _)| addresses.get(id).is_some_and(|now| now == address));
        for (id, address) in addresses {
            if *id != line.id && !self.peers.contains_key(id) {
                let (messages, queue) = mpsc::channel(QUEUE_MAX);
                tokio::spawn(line.clone().serve(*id, address.clone(), queue));
                self.peers.insert(*id, (address.clone(), messages));
            }
        }
    }

    /// Pairs each heartbeat with the queue of its receiver.
    pub(super) fn route(&self, heartbeats: Vec<Message>) -> Heartbeats {
        let with_queue = |heartbeat: Message| Some((self.peers.get(&heartbeat.to())?.1.clone(), heartbeat));
        heartbeats.into_iter().filter_map(with_queue).collect()
    }

    /// Queues a message without waiting; drops it if the queue is full.
    pub(super) fn send(&mut self, message: Message) {
        let (to, has_snapshot) = (message.to(), message.has_snapshot());
        let queued = match self.peers.get(&to) {
            Some((_, queue)) => queue.try_send(message).is_ok(),
            None => false,
        };
        if !queued {
            let line = self.line.clone();
            tokio::spawn(async move { line.lost(to, has_snapshot).await });
        }
    }
}

impl Line {
    /// Sends messages to one peer until it is removed or its address changes.
    async fn serve(self, peer: PeerId, address: String, mut queue: mpsc::Receiver<Message>) {
        let endpoint = match security::endpoint(&address, self.credentials.as_ref()) {
            Ok(endpoint) => endpoint,
            Err(error) => {
                tracing::error!(peer, address, "a peer cannot be reached: {error}");
                return;
            }
        };
        let mut reached = true;
        while let Some(first) = queue.recv().await {
            let connected = endpoint.connect().await;
            if connected.is_ok() != reached {
                reached = connected.is_ok();
                tracing::debug!(peer, address, reached, "the connection to a peer changed");
            }
            let Ok(channel) = connected else {
                self.lost(peer, first.has_snapshot()).await;
                while let Ok(message) = queue.try_recv() {
                    if message.has_snapshot() {
                        self.lost(peer, true).await;
                    }
                }
                tokio::time::sleep(RETRY).await;
                continue;
            };
            let (frames, stream) = mpsc::channel(FRAMES_MAX);
            let mut client = PeersClient::new(channel).max_encoding_message_size(MESSAGE_BYTES_MAX);
            let delivery = client.deliver(ReceiverStream::new(stream));
            tokio::pin!(delivery);
            let mut next = Some(first);
            loop {
                if let Some(message) = next.take() {
                    let has_snapshot = message.has_snapshot();
                    let sent = tokio::select! {
                        sent = self.put(&frames, peer, &message) => sent,
                        ended = &mut delivery => { self.ended(peer, &ended.err()); false }
                    };
                    if has_snapshot && sent {
                        self.report(Input::SnapshotSent { peer, arrived: true }).await;
                    }
                    if !sent {
                        self.lost(peer, has_snapshot).await;
                        break;
                    }
                }
                tokio::select! {
                    message = queue.recv() => match message {
                        Some(message) => next = Some(message),
                        None => return,
                    },
                    ended = &mut delivery => {
                        self.ended(peer, &ended.err());
                        self.lost(peer, false).await;
                        break;
                    }
                }
            }
            tokio::time::sleep(RETRY).await;
        }
    }

    async fn put(&self, frames: &mpsc::Sender<PeerFrame>, peer: PeerId, message: &Message) -> bool {
        let bytes = message.encode();
        let mut pieces = bytes.chunks(PIECE_BYTES_MAX).peekable();
        while let Some(piece) = pieces.next() {
            let more = pieces.peek().is_some();
            let frame = PeerFrame {
                group: self.group.clone(),
                protocol: PROTOCOL,
                from: self.id,
                to: peer,
                piece: piece.to_vec(),
                more,
                greeting: (!more).then(|| self.greeting.borrow().clone().into()),
            };
            if frames.send(frame).await.is_err() {
                return false;
            }
        }
        true
    }

    /// Logs a refusal, for example because the other end belongs to another group or runs another release.
    /// Broken connections are normal and are not logged.
    fn ended(&self, peer: PeerId, status: &Option<tonic::Status>) {
        if let Some(status) = status
            && matches!(
                status.code(),
                tonic::Code::FailedPrecondition
                    | tonic::Code::PermissionDenied
                    | tonic::Code::Unauthenticated
            )
        {
            tracing::warn!(peer, "the other peer refused our messages: {}", status.message());
        }
    }

    async fn lost(&self, peer: PeerId, snapshot: bool) {
        if snapshot {
            self.report(Input::SnapshotSent { peer, arrived: false }).await;
        }
        self.report(Input::Unreachable(peer)).await;
    }

    async fn report(&self, input: Input) {
        if let Some(inputs) = self.inputs.upgrade() {
            let _ = inputs.send(input).await;
        }
    }
}

impl From<Greeting> for v1::Greeting {
    fn from(greeting: Greeting) -> Self {
        v1::Greeting {
            format: greeting.format,
            address: greeting.address.unwrap_or_default(),
            disks: greeting.roster.0.into_iter().collect(),
        }
    }
}

impl From<v1::Greeting> for Greeting {
    fn from(sent: v1::Greeting) -> Self {
        Greeting {
            format: sent.format,
            address: Some(sent.address).filter(|address| !address.is_empty()),
            roster: Roster(sent.disks.into_iter().collect()),
        }
    }
}
