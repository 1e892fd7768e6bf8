//! Decodes the messages of the raft crate.
//!
//! Its protobuf library skips unknown groups by recursion without a limit, so nested groups could overflow the stack
//! (RUSTSEC-2024-0437). prost has a limit, and therefore reads the bytes first. Its structs here name only the fields
//! that hold messages; `()` is a message without any.

use raft::eraftpb::{ConfChangeV2, Message};

#[derive(prost::Message)]
struct MessageOutline {
    #[prost(message, repeated, tag = "7")]
    entries: Vec<()>,
    #[prost(message, optional, tag = "9")]
    snapshot: Option<SnapshotOutline>,
}

#[derive(prost::Message)]
struct SnapshotOutline {
    #[prost(message, optional, tag = "2")]
    metadata: Option<MetadataOutline>,
}

#[derive(prost::Message)]
struct MetadataOutline {
    #[prost(message, optional, tag = "1")]
    conf_state: Option<()>,
}

#[derive(prost::Message)]
struct ChangeOutline {
    #[prost(message, repeated, tag = "2")]
    changes: Vec<()>,
}

/// Fails on unknown values of enums too, as [`change`] does.
pub(super) fn message(bytes: &[u8]) -> Result<Message, String> {
    checked::<MessageOutline, _>(bytes)
}

pub(super) fn change(bytes: &[u8]) -> Result<ConfChangeV2, String> {
    checked::<ChangeOutline, _>(bytes)
}

fn checked<Outline: prost::Message + Default, M: protobuf::Message>(bytes: &[u8]) -> Result<M, String> {
    Outline::decode(bytes).map_err(|error| error.to_string())?;
    M::parse_from_bytes(bytes).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use prost::encoding::{WireType, encode_key, encode_varint};
    use raft::eraftpb::ConfChangeType;

    /// `bytes` as the content of the innermost of these fields.
    fn within(fields: &[u32], bytes: &[u8]) -> Vec<u8> {
        fields.iter().rfold(bytes.to_vec(), |inner, &field| {
            let mut outer = Vec::new();
            encode_key(field, WireType::LengthDelimited, &mut outer);
            encode_varint(inner.len() as u64, &mut outer);
            [outer, inner].concat()
        })
    }

    #[test]
    fn nested_groups_are_refused_in_every_part() {
        let mut group = Vec::new();
        encode_key(99, WireType::StartGroup, &mut group);
        let groups = group.repeat(1 << 20);
        for fields in [&[][..], &[7], &[9], &[9, 2], &[9, 2, 1]] {
            assert!(message(&within(fields, &groups)).is_err(), "{fields:?}");
        }
        for fields in [&[][..], &[2]] {
            assert!(change(&within(fields, &groups)).is_err(), "{fields:?}");
        }
    }

    #[test]
    fn unknown_values_of_enums_are_refused() {
        let unknown = [1 << 3, 99];
        assert!(message(&unknown).is_err() && message(&within(&[7], &unknown)).is_err());
        assert!(change(&unknown).is_err() && change(&within(&[2], &unknown)).is_err());
        let known = change(&within(&[2], &[1 << 3, 1, 2 << 3, 5])).unwrap();
        let step = &known.changes[0];
        assert_eq!((step.change_type, step.node_id), (ConfChangeType::RemoveNode, 5));
    }

    /// Release af1066c7 packs lists of numbers.
    #[test]
    fn packed_voters_are_read() {
        let found = message(&within(&[9, 2, 1, 1], &[1, 2, 3])).unwrap();
        assert_eq!(
            found.get_snapshot().get_metadata().get_conf_state().voters,
            [1, 2, 3]
        );
    }
}
