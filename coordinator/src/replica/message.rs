//! Messages between replicas, and their encoding. Bytes from the network are checked before the raft core sees them.

use super::decode;
use super::members::{Members, PeerId, is_change};
use protobuf::Message as _;
use raft::eraftpb::{self, EntryType, MessageType};

/// Types of messages that peers exchange. Proposals and reads are not among them: clients
/// contact the leader directly.
const EXCHANGED: [MessageType; 10] = [
    MessageType::MsgAppend,
    MessageType::MsgAppendResponse,
    MessageType::MsgRequestVote,
    MessageType::MsgRequestVoteResponse,
    MessageType::MsgRequestPreVote,
    MessageType::MsgRequestPreVoteResponse,
    MessageType::MsgSnapshot,
    MessageType::MsgHeartbeat,
    MessageType::MsgHeartbeatResponse,
    MessageType::MsgTimeoutNow,
];

#[derive(Clone, Debug, PartialEq)]
pub struct Message(pub(super) eraftpb::Message);

/// Why the received bytes are not a valid message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not a valid message between replicas: {0}")]
pub struct BadMessage(String);

impl Message {
    /// A heartbeat that commits nothing and confirms no read.
    pub(super) fn heartbeat(from: PeerId, to: PeerId, term: u64) -> Message {
        Message(eraftpb::Message {
            msg_type: MessageType::MsgHeartbeat,
            from,
            to,
            term,
            ..eraftpb::Message::default()
        })
    }

    pub fn from(&self) -> PeerId {
        self.0.from
    }

    pub fn to(&self) -> PeerId {
        self.0.to
    }

    /// Whether it carries a snapshot. The raft core must then be told whether it was delivered.
    pub fn has_snapshot(&self) -> bool {
        self.0.get_msg_type() == MessageType::MsgSnapshot
    }

    /// Whether it is a heartbeat of this term or a later one that commits more than `last`. A leader's heartbeat
    /// commits only entries that the receiver has acknowledged.
    pub(super) fn confirms_beyond(&self, term: u64, last: u64) -> bool {
        self.0.get_msg_type() == MessageType::MsgHeartbeat && self.0.term >= term && self.0.commit > last
    }

    /// Whether it carries entries from the leader.
    #[cfg(test)]
    pub(crate) fn is_append(&self) -> bool {
        self.0.get_msg_type() == MessageType::MsgAppend
    }

    /// The commit index that it contains.
    #[cfg(test)]
    pub(crate) fn committed(&self) -> u64 {
        self.0.commit
    }

    pub fn encode(&self) -> Vec<u8> {
        self.0.write_to_bytes().expect("a message has no required fields")
    }

    /// Reads what [`Message::encode`] wrote. The message must name the same sender and receiver
    /// as the frame that it came in.
    pub fn decode(bytes: &[u8], from: PeerId, to: PeerId) -> Result<Message, BadMessage> {
        let bad = |what: &str| BadMessage(what.to_string());
        let message = decode::message(bytes).map_err(BadMessage)?;
        if (message.from, message.to) != (from, to) {
            return Err(bad("its sender or receiver differs from that of its frame"));
        }
        let kind = message.msg_type;
        if !EXCHANGED.contains(&kind) {
            return Err(bad("peers do not exchange messages of this kind"));
        }
        for entry in &message.entries {
            match entry.entry_type {
                EntryType::EntryNormal => {}
                EntryType::EntryConfChangeV2 if is_change(&entry.data) => {}
                _ => return Err(bad("one of its entries has an unknown kind or cannot be read")),
            }
        }
        let mut indices = message.entries.windows(2);
        if !indices.all(|pair| pair[0].index.checked_add(1) == Some(pair[1].index)) {
            return Err(bad("its entries are not in order"));
        }
        let first = message.entries.first().map(|entry| entry.index);
        if kind == MessageType::MsgAppend
            && first.is_some_and(|first| Some(first) != message.index.checked_add(1))
        {
            return Err(bad(
                "its entries do not follow the entry they are to be appended to",
            ));
        }
        if kind == MessageType::MsgSnapshot {
            let snapshot = message.snapshot.as_ref();
            let snapshot = snapshot.ok_or_else(|| bad("its snapshot is missing"))?;
            if snapshot
                .metadata
                .as_ref()
                .is_none_or(|metadata| metadata.conf_state.is_none())
            {
                return Err(bad("its snapshot has no metadata"));
            }
            open_snapshot(&snapshot.data)?;
        }
        Ok(Message(message))
    }
}

/// Encodes a snapshot for another peer:
///
/// ```text
/// length of members (8 bytes, little-endian) · members · image · xxh3-64 of everything before it (8 bytes, little-endian)
/// ```
pub(super) fn seal_snapshot(members: &[u8], image: &[u8]) -> Vec<u8> {
    let mut sealed = Vec::with_capacity(members.len() + image.len() + 16);
    sealed.extend_from_slice(&(members.len() as u64).to_le_bytes());
    sealed.extend_from_slice(members);
    sealed.extend_from_slice(image);
    let checksum = twox_hash::XxHash3_64::oneshot(&sealed);
    sealed.extend_from_slice(&checksum.to_le_bytes());
    sealed
}

pub(super) fn open_snapshot(sealed: &[u8]) -> Result<(Members, Vec<u8>), BadMessage> {
    let damaged = |what: &str| BadMessage(format!("its snapshot {what}"));
    let (body, checksum) = sealed
        .split_last_chunk::<8>()
        .ok_or_else(|| damaged("is too short"))?;
    if twox_hash::XxHash3_64::oneshot(body) != u64::from_le_bytes(*checksum) {
        return Err(damaged("does not match its checksum"));
    }
    let (length, rest) = body
        .split_first_chunk::<8>()
        .ok_or_else(|| damaged("is too short"))?;
    let length = usize::try_from(u64::from_le_bytes(*length)).unwrap_or(usize::MAX);
    let (members, image) = rest
        .split_at_checked(length)
        .ok_or_else(|| damaged("is too short"))?;
    let members = serde_json::from_slice(members)
        .map_err(|error| damaged(&format!("has members that cannot be read: {error}")))?;
    Ok((members, image.to_vec()))
}
