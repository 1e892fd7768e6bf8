//! A digest of what an ONNX file computes. Exporters also write their version, source lines and generated names into a file, and
//! those differ from one export to the next. Tables store this digest, so it must not change.

use crate::digest::Digest;
use prost::encoding::decode_varint;
use std::collections::HashMap;

/// The deepest nesting of messages that is followed.
const DEPTH_MAX: usize = 64;
/// The wire type of strings and messages.
const DELIMITED: u64 = 2;

/// The messages of `onnx.proto3` that have fields without an effect.
#[derive(Clone, Copy)]
enum Message {
    Model,
    Graph,
    Node,
    Attribute,
    Tensor,
    SparseTensor,
    InputOrOutput,
}

enum Role {
    /// It has no effect on the outputs.
    Description,
    /// It connects nodes, so only its equality with other names matters.
    ValueName,
    /// The name by which a caller chooses an input or an output.
    PublicName,
    Nested(Message),
    Content,
}

impl Message {
    /// A field that is not known here counts as content.
    fn role(self, field: u64) -> Role {
        match (self, field) {
            // The format's version, the producer and its version, domain, model version, documentation and metadata.
            (Message::Model, 1..=6 | 14) => Role::Description,
            // Names, documentation, inferred shapes and metadata.
            (Message::Graph, 2 | 10 | 13 | 16)
            | (Message::Node, 3 | 6 | 9)
            | (Message::Attribute, 13)
            | (Message::Tensor, 12 | 16)
            | (Message::InputOrOutput, 3 | 4) => Role::Description,
            // The students in a package.
            (Message::Model, 1000) => Role::Nested(Message::Model),
            (Message::Model, 7) | (Message::Attribute, 6 | 11) => Role::Nested(Message::Graph),
            (Message::Graph, 1) => Role::Nested(Message::Node),
            (Message::Graph, 5) | (Message::Attribute, 5 | 10) | (Message::SparseTensor, 1 | 2) => {
                Role::Nested(Message::Tensor)
            }
            (Message::Graph, 11 | 12) => Role::Nested(Message::InputOrOutput),
            (Message::Graph, 15) => Role::Nested(Message::SparseTensor),
            (Message::Node, 5) => Role::Nested(Message::Attribute),
            (Message::Node, 1 | 2) | (Message::Tensor, 8) => Role::ValueName,
            (Message::InputOrOutput, 1) => Role::PublicName,
            _ => Role::Content,
        }
    }
}

/// Stands for the operators, connections and weights in an ONNX file. If the file cannot be parsed, all its bytes count.
pub fn graph_digest(file: &[u8]) -> Digest {
    // An empty name stands for an input that is left out.
    let mut numbers = HashMap::from([(&b""[..], 0)]);
    match hash(Message::Model, file, &mut numbers, 0) {
        Some(hash) => Digest::of(hash.as_bytes()),
        None => Digest::of(file),
    }
}

/// `numbers` counts the names of values in the order of their first use.
fn hash<'a>(
    message: Message,
    mut rest: &'a [u8],
    numbers: &mut HashMap<&'a [u8], u64>,
    depth: usize,
) -> Option<blake3::Hash> {
    if depth > DEPTH_MAX {
        return None;
    }
    let mut hasher = blake3::Hasher::new();
    while !rest.is_empty() {
        let (tag, value) = take_field(&mut rest)?;
        let mut add = |bytes: &[u8]| {
            hasher.update(&tag.to_le_bytes());
            hasher.update(&(bytes.len() as u64).to_le_bytes());
            hasher.update(bytes);
        };
        let next_number = numbers.len() as u64;
        match message.role(tag >> 3) {
            Role::Description => {}
            Role::ValueName => add(&numbers.entry(value).or_insert(next_number).to_le_bytes()),
            Role::PublicName => {
                add(&numbers.entry(value).or_insert(next_number).to_le_bytes());
                add(value);
            }
            Role::Nested(inner) => add(hash(inner, value, numbers, depth + 1)?.as_bytes()),
            Role::Content => add(value),
        }
    }
    Some(hasher.finalize())
}

/// The tag, which holds the field's number and wire type, and the encoded value.
fn take_field<'a>(rest: &mut &'a [u8]) -> Option<(u64, &'a [u8])> {
    let tag = decode_varint(rest).ok()?;
    let length = match tag & 7 {
        0 => rest.iter().position(|byte| *byte < 0x80)? + 1,
        1 => 8,
        DELIMITED => decode_varint(rest).ok()?.try_into().ok()?,
        5 => 4,
        _ => return None,
    };
    let (value, after) = rest.split_at_checked(length)?;
    *rest = after;
    Some((tag, value))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn field(number: u8, value: impl AsRef<[u8]>) -> Vec<u8> {
        let value = value.as_ref();
        [&[(number << 3) | 2, value.len() as u8], value].concat()
    }

    /// A file with one node, and one array of weights that is called `array`.
    fn file(operator: &str, inputs: [&str; 2], array: &str, weights: &str, remark: &str) -> Vec<u8> {
        let node = [
            field(1, inputs[0]),
            field(1, inputs[1]),
            field(2, "y"),
            field(3, remark),
            field(4, operator),
        ];
        let graph = [
            field(1, node.concat()),
            field(2, remark),
            field(5, [field(8, array), field(9, weights)].concat()),
            field(11, field(1, "x")),
            field(12, field(1, "y")),
        ];
        [
            vec![8, 8],
            field(3, remark),
            field(7, graph.concat()),
            field(14, remark),
        ]
        .concat()
    }

    #[test]
    fn only_what_a_file_computes_decides_its_digest() {
        let original = file("Sub", ["x", "w"], "w", "1234", "2.8.0");
        let digest = graph_digest(&original);
        assert_eq!(digest.short(), "cf3aa7a9d364");
        let exported_again = file("Sub", ["x", "Sub_7"], "Sub_7", "1234", "2.10.1");
        assert_eq!(graph_digest(&exported_again), digest);
        for other in [
            file("Add", ["x", "w"], "w", "1234", "2.8.0"),
            file("Sub", ["w", "x"], "w", "1234", "2.8.0"),
            file("Sub", ["x", "w"], "w", "1235", "2.8.0"),
            [original.clone(), field(8, "another operator set")].concat(),
            original[..20].into(),
        ] {
            assert_ne!(graph_digest(&other), digest);
        }
    }
}
