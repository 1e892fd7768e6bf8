//! Joins the graphs of several packages. They share `planes`, and all their other names get a prefix.
//!
//! Names are changed in the encoded messages, so that these keep the fields that PyTorch or the quantiser have set.

use super::graph::Builder;
use super::onnx::{Contents, Model};
use super::{Package, net};
use prost::Message;
use prost::encoding::{DecodeContext, bytes, decode_key, skip_field};

/// What a field holds.
#[derive(Clone, Copy)]
enum Kind {
    Graph,
    Node,
    Attribute,
    Tensor,
    ValueInfo,
    Name,
}

impl Kind {
    /// The fields that lead to names, by their numbers in `onnx.proto3`.
    fn field(self, number: u32) -> Option<Kind> {
        match (self, number) {
            (Kind::Graph, 1) => Some(Kind::Node),
            (Kind::Graph, 5) => Some(Kind::Tensor),
            (Kind::Graph, 11..=13) => Some(Kind::ValueInfo),
            (Kind::Node, 5) => Some(Kind::Attribute),
            (Kind::Attribute, 6 | 11) => Some(Kind::Graph),
            (Kind::Node, 1..=3) | (Kind::Tensor, 8) | (Kind::ValueInfo, 1) => Some(Kind::Name),
            _ => None,
        }
    }
}

pub(super) fn graph(package: &Package, members: &[&[u8]]) -> Result<Vec<u8>, String> {
    let mut joined = Vec::new();
    let mut logits = Vec::new();
    for (at, member) in members.iter().enumerate() {
        let prefix = format!("net{at}.");
        let contents = Contents::decode(&Model::graph_of(member)?[..]);
        joined.extend(
            contents
                .and_then(|contents| renamed(&contents.encode_to_vec(), Kind::Graph, &prefix))
                .map_err(|error| error.to_string())?,
        );
        logits.push(prefix + "logits");
    }
    let mut mean = Builder::new("ensemble");
    mean.add_as(
        "logits",
        "Mean",
        &logits.iter().map(String::as_str).collect::<Vec<_>>(),
        &[],
    );
    joined.extend(mean.finish(vec![net::planes(package)], Vec::new()));
    joined.extend(net::classified(package.classes.len() as i64));
    Ok(joined)
}

fn renamed(mut rest: &[u8], kind: Kind, prefix: &str) -> Result<Vec<u8>, prost::DecodeError> {
    if let Kind::Name = kind {
        // An empty name stands for an optional input that is left out.
        let prefix = if matches!(rest, b"" | b"planes") {
            ""
        } else {
            prefix
        };
        return Ok([prefix.as_bytes(), rest].concat());
    }
    let mut message = Vec::with_capacity(rest.len());
    while !rest.is_empty() {
        let start = rest;
        let (number, wire) = decode_key(&mut rest)?;
        if let Some(inner) = kind.field(number) {
            let mut field = Vec::new();
            bytes::merge(wire, &mut field, &mut rest, DecodeContext::default())?;
            bytes::encode(number, &renamed(&field, inner, prefix)?, &mut message);
        } else {
            skip_field(wire, number, &mut rest, DecodeContext::default())?;
            message.extend(&start[..start.len() - rest.len()]);
        }
    }
    Ok(message)
}
