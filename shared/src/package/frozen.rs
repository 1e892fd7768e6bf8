//! The graph of the frozen net, whose features a head learns from.

use super::Values;
use super::net::Writer;
use super::onnx::{Attribute, FLOAT, Model, ValueInfo};
use crate::net::{self, Layer};
use crate::task::round::FrozenNet;
use crate::training::Net;
use prost::Message;

/// The first blocks after the stages whose channel means are features. The last stage ends at the net's own pooling.
const NEXT_STAGES: [&str; 3] = ["blocks.1.0.", "blocks.2.0.", "blocks.3.0."];

/// An ONNX file from normalised square colour pictures to the channel means of MobileNetV4's last four stages, which are 1,152 numbers.
pub fn feature_net(values: Values<'_>, side: u32) -> Result<Vec<u8>, String> {
    let layers = net::layers(&Net::MobilenetV4ConvSmall {}, 3, 1).map_err(|why| why.to_string())?;
    let is_in = |layer: &Layer, block: &str| matches!(layer, Layer::Convolution(convolution) if convolution.name.starts_with(block));
    let starts = NEXT_STAGES.map(|block| layers.iter().position(|layer| is_in(layer, block)));
    let pooling = layers.iter().position(|layer| matches!(layer, Layer::Mean));
    let mut writer = Writer::new("frozen", values);
    let mut stage = writer.layers(&[], "pictures".into(), 3)?;
    let mut start = 0;
    let mut means = Vec::new();
    for end in starts.into_iter().chain([pooling]) {
        let end = end.ok_or("the net lacks a stage")?;
        stage = writer.layers(&layers[start..end], stage.name, stage.channels)?;
        let mean = writer.graph.add("GlobalAveragePool", &[&stage.name], &[]);
        means.push(writer.graph.add("Flatten", &[&mean], &[]));
        start = end;
    }
    let means = Vec::from_iter(means.iter().map(String::as_str));
    writer
        .graph
        .add_as(FrozenNet::OUTPUT, "Concat", &means, &[Attribute::int("axis", 1)]);
    let input = ValueInfo::of_images("pictures", FLOAT, &[3, side.into(), side.into()]);
    let graph = writer
        .graph
        .finish(vec![input], vec![ValueInfo::of_floats(FrozenNet::OUTPUT)]);
    Ok(Model::new(graph, []).encode_to_vec())
}
