//! Puts the normalisation in front of a model's graph, so that pixels reach a GPU as bytes. The file is changed only in memory.
//!
//! ```text
//! bytes, interleaved ─▶ Transpose ─▶ Gather ─▶ Cast ─▶ Sub ─▶ Div ─▶ Pad ─▶ Cast ─▶ the model's own input
//!                       to planes    to BGR                                 to float16
//! ```
//!
//! A model has fields that [`super::onnx`] does not know, so its messages are split into fields, but not decoded.

use super::graph::Builder;
use super::onnx::{Attribute, Dimension, FLOAT, INT64, UINT8, ValueInfo};
use crate::model::Model;
use prost::Message;
use serde::Serialize;
use std::collections::BTreeSet;

/// The input for the bytes: images × height × width × channels.
pub const PIXELS: &str = "imgcalc.pixels";
/// The input that says how a padded model's pictures are extended, as ONNX's `Pad` takes it.
pub const PADS: &str = "imgcalc.pads";

const FLOAT16: i32 = 10;

/// Numbers of fields: a model's graph, the lists of a graph, and the name of an array.
const GRAPH: usize = 7;
const INITIALIZER: usize = 5;
const INPUT: usize = 11;
const VALUE_INFO: usize = 13;
const TENSOR_NAME: usize = 8;
/// The wire type of strings and messages.
const DELIMITED: usize = 2;

/// An input of a model that has no default value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GraphInput {
    /// Its name in the graph.
    pub name: String,
    /// ONNX's number for the type of its elements.
    pub element: i32,
    /// −1 stands for a side that is not fixed.
    pub shape: Vec<i64>,
}

/// The settings of a [`Model`] that turn pixels into its input.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Normalisation {
    channels: u16,
    bgr: bool,
    mean: [f64; 3],
    std: [f64; 3],
    is_padded: bool,
}

/// A field of an encoded message.
struct Field<'a> {
    number: usize,
    /// With its key and its length.
    encoded: &'a [u8],
    /// Empty unless it is a string or a message.
    content: &'a [u8],
}

/// The inputs of an ONNX file; `None` unless all are tensors with a known number of axes.
pub fn graph_inputs(file: &[u8]) -> Option<Vec<GraphInput>> {
    let graph = graph_fields(&fields(file)?)?;
    let mut defaults = BTreeSet::new();
    for array in contents(&graph, INITIALIZER) {
        defaults.extend(contents(&fields(array)?, TENSOR_NAME));
    }
    let mut inputs = Vec::new();
    for encoded in contents(&graph, INPUT) {
        let input = ValueInfo::decode(encoded).ok()?;
        if !defaults.contains(input.name.as_bytes()) {
            let (element, sides) = input.tensor()?;
            let length = |side: &Dimension| side.dim_value.filter(|length| *length >= 0).unwrap_or(-1);
            inputs.push(GraphInput {
                name: input.name.clone(),
                element,
                shape: sides.iter().map(length).collect(),
            });
        }
    }
    Some(inputs)
}

impl Normalisation {
    /// The settings of this model.
    pub fn of(model: &Model) -> Normalisation {
        Normalisation {
            channels: model.channels,
            bgr: model.bgr,
            mean: model.mean,
            std: model.std,
            is_padded: model.padded.is_some(),
        }
    }

    /// The file with [`PIXELS`], and [`PADS`] if it is padded, in place of the input `name`. `None` unless that input takes floats.
    pub fn prepended(&self, file: &[u8], name: &str, is_interleaved: bool) -> Option<Vec<u8>> {
        let model = fields(file)?;
        let mut graph = graph_fields(&model)?;
        let is_named = |field: &Field| ValueInfo::decode(field.content).is_ok_and(|input| input.name == name);
        let position = graph
            .iter()
            .position(|field| field.number == INPUT && is_named(field))?;
        let input = graph.remove(position).content;
        let mut start = self.graph(&ValueInfo::decode(input).ok()?, is_interleaved)?;
        // The former input keeps its shape, from which the runtime derives all others.
        push_delimited(&mut start, VALUE_INFO, &[input]);
        let rest = graph.iter().map(|field| field.encoded);
        let graph = Vec::from_iter(std::iter::once(&start[..]).chain(rest));
        let mut changed = Vec::with_capacity(file.len() + start.len() + 16);
        for field in model.iter().filter(|field| field.number != GRAPH) {
            changed.extend_from_slice(field.encoded);
        }
        push_delimited(&mut changed, GRAPH, &graph);
        Some(changed)
    }

    /// The encoded graph from the bytes to this input.
    fn graph(&self, input: &ValueInfo, is_interleaved: bool) -> Option<Vec<u8>> {
        let (element @ (FLOAT | FLOAT16), sides) = input.tensor()? else {
            return None;
        };
        let (batch, sides) = sides.split_last_chunk::<3>()?;
        let first = batch.len() as i64;
        let channels = i64::from(self.channels);
        let (picture, channel_axis, channel_shape) = if is_interleaved {
            (&sides[..2], first + 2, vec![channels])
        } else {
            (&sides[1..], first, vec![channels, 1, 1])
        };
        let mut graph = Builder::new("imgcalc.normalise");
        let mut value = PIXELS.to_string();
        if !is_interleaved {
            let axes = Vec::from_iter((0..first).chain([first + 2, first, first + 1]));
            value = graph.add("Transpose", &[&value], &[Attribute::ints("perm", axes)]);
        }
        if self.bgr && channels > 1 {
            let order = graph.list(&Vec::from_iter((0..channels).rev()));
            value = graph.add(
                "Gather",
                &[&value, &order],
                &[Attribute::int("axis", channel_axis)],
            );
        }
        value = graph.add("Cast", &[&value], &[Attribute::int("to", FLOAT.into())]);
        for (operation, numbers) in [("Sub", self.mean), ("Div", self.std)] {
            let numbers = numbers.map(|number| number as f32);
            let numbers = graph.numbers(&channel_shape, numbers.get(..self.channels.into())?);
            value = graph.add(operation, &[&value, &numbers], &[]);
        }
        let mut shape = [batch, picture, &[Dimension::fixed(channels)]].concat();
        let mut inputs = Vec::new();
        if self.is_padded {
            value = graph.add("Pad", &[&value, PADS], &[]);
            shape[batch.len()..][..2].fill(Dimension::default());
            inputs.push(ValueInfo::of(
                PADS,
                INT64,
                vec![Dimension::fixed(2 * (first + 3))],
            ));
        }
        inputs.insert(0, ValueInfo::of(PIXELS, UINT8, shape));
        // The runtime removes a cast that changes nothing.
        graph.add_as(
            &input.name,
            "Cast",
            &[&value],
            &[Attribute::int("to", element.into())],
        );
        Some(graph.finish(inputs, Vec::new()))
    }
}

/// `None` if the bytes are no message.
fn fields(mut message: &[u8]) -> Option<Vec<Field<'_>>> {
    let mut fields = Vec::new();
    while !message.is_empty() {
        let mut rest = message;
        let key = prost::decode_length_delimiter(&mut rest).ok()?;
        let length = match key % 8 {
            0 => rest.iter().position(|byte| *byte < 0x80)? + 1,
            1 => 8,
            DELIMITED => prost::decode_length_delimiter(&mut rest).ok()?,
            5 => 4,
            _ => return None,
        };
        let (value, rest) = rest.split_at_checked(length)?;
        fields.push(Field {
            number: key / 8,
            encoded: &message[..message.len() - rest.len()],
            content: if key % 8 == DELIMITED { value } else { &[] },
        });
        message = rest;
    }
    Some(fields)
}

fn contents<'a>(fields: &[Field<'a>], number: usize) -> Vec<&'a [u8]> {
    let matching = fields.iter().filter(|field| field.number == number);
    matching.map(|field| field.content).collect()
}

/// A file may hold its graph in several parts, which are read as one.
fn graph_fields<'a>(model: &[Field<'a>]) -> Option<Vec<Field<'a>>> {
    let parts: Option<Vec<_>> = contents(model, GRAPH).into_iter().map(fields).collect();
    Some(parts?.into_iter().flatten().collect())
}

/// Appends a field whose content is these parts.
fn push_delimited(message: &mut Vec<u8>, number: usize, parts: &[&[u8]]) {
    for header in [8 * number + DELIMITED, parts.iter().map(|part| part.len()).sum()] {
        prost::encode_length_delimiter(header, message).expect("a vector grows");
    }
    for part in parts {
        message.extend_from_slice(part);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::package::{one_convolution, onnx};

    const GREY: Normalisation = Normalisation {
        channels: 1,
        bgr: false,
        mean: [0.0; 3],
        std: [1.0; 3],
        is_padded: false,
    };

    fn shapes(file: &[u8]) -> Vec<(String, i32, Vec<i64>)> {
        let inputs = graph_inputs(file).unwrap().into_iter();
        inputs
            .map(|input| (input.name, input.element, input.shape))
            .collect()
    }

    #[test]
    fn bytes_take_the_place_of_the_input_and_unknown_fields_stay() {
        let mut file = one_convolution();
        push_delimited(&mut file, 25, &[b"a function"]);
        assert_eq!(shapes(&file), [("pictures".into(), FLOAT, vec![-1, 1, 4, 4])]);
        let changed = GREY.prepended(&file, "pictures", false).unwrap();
        assert_eq!(shapes(&changed), [(PIXELS.into(), UINT8, vec![-1, 4, 4, 1])]);
        assert_eq!(contents(&fields(&changed).unwrap(), 25), [b"a function"]);
        assert_eq!(GREY.prepended(&changed, PIXELS, true), None);
        assert_eq!(GREY.prepended(&file, "other", false), None);
    }

    #[test]
    fn an_input_with_a_default_value_is_not_listed() {
        let mut graph = Builder::new("old");
        graph.floats("weights", &[1], &[1.0]);
        let inputs = ["weights", "pictures"].map(|name| ValueInfo::of_images(name, FLOAT, &[]));
        let file = onnx::Model::new(graph.finish(inputs.into(), Vec::new()), []).encode_to_vec();
        assert_eq!(shapes(&file), [("pictures".into(), FLOAT, vec![-1])]);
    }

    #[test]
    fn a_file_that_ends_within_its_graph_is_left_alone() {
        let file = one_convolution();
        for length in 0..file.len() - 16 {
            assert_eq!(GREY.prepended(&file[..length], "pictures", false), None);
        }
    }
}
