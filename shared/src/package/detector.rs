//! A detector's heads as ONNX operations. They follow the engine's `detector` module step by step.
//!
//! All images of a batch have equally many boxes at every step. A box that the engine would drop gets a score of 0 instead.

use super::Values;
use super::graph::Builder;
use super::net::Writer;
use super::onnx::{Attribute, FLOAT, INT64, ValueInfo};
use crate::detection::rules::{
    BOX_FACTORS, DETECTION_OVERLAP_MAX, GROWTH_MAX, PROPOSER_FACTORS, Proposing, SAMPLES, SCORE_MIN,
};
use crate::detection::{DETECTIONS_MAX, Edges, MASK_SIDE};
use crate::net::Heads;
use std::ops::Range;

const FEATURES: &str = "features";

/// All that follows a detector's feature map.
pub struct DetectorHeads<'a> {
    /// Their layers.
    pub layers: Heads,
    /// Their weights.
    pub values: Values<'a>,
    /// Channels, rows and columns of the feature map.
    pub features: [i64; 3],
    /// In the order of the proposer's outputs.
    pub anchors: Vec<Edges>,
    /// The most boxes that the box head reads for an image.
    pub proposals: usize,
    /// How they are chosen.
    pub proposing: Proposing,
}

impl DetectorHeads<'_> {
    /// The encoded graph from `features` to `boxes`, `scores`, `labels` and perhaps `masks`, the most confident first.
    pub(super) fn graph(&self, classes: i64) -> Result<Vec<u8>, String> {
        let (mut writer, channels, count) =
            (Writer::new("heads", self.values), self.features[0], self.count());
        let proposed = writer.layers(&self.layers.proposer, FEATURES.into(), channels)?;
        let [proposals, exists] = self.propose(&mut writer.graph, &proposed.name);
        let pooled = self.align(&mut writer.graph, &proposals, Heads::BOX_SIDE);
        let pooled = writer.graph.transpose(&pooled, &[0, 2, 3, 1]);
        let classified = writer.layers(&self.layers.boxes, pooled, channels)?;

        let graph = &mut writer.graph;
        let classified = graph.reshape(&classified.name, &[-1, count, 5 + classes]);
        let refined = graph.decode(&proposals, &classified, BOX_FACTORS);
        let logits = graph.columns(&classified, 4..5 + classes);
        let scores = graph.add("Softmax", &[&logits], &[]);
        // The first class is the background.
        let scores = graph.columns(&scores, 1..1 + classes);
        let scores = graph.add("Mul", &[&scores, &exists], &[]);
        let scores = graph.suppress(&refined, &scores, DETECTION_OVERLAP_MAX, DETECTIONS_MAX as i64);
        let detections = (classes * count).min(DETECTIONS_MAX as i64);
        let [scores, places] = graph.largest(&scores, detections);
        let per_class = graph.list(&[count]);
        let chosen = graph.add("Mod", &[&places, &per_class], &[]);
        let boxes = graph.pick(&refined, &chosen);
        graph.add_as("boxes", "Identity", &[&boxes], &[]);
        graph.add_as("scores", "Identity", &[&scores], &[]);
        graph.add_as("labels", "Div", &[&places, &per_class], &[]);
        let mut outputs = vec![
            ValueInfo::of_images("boxes", FLOAT, &[detections, 4]),
            ValueInfo::of_images("scores", FLOAT, &[detections]),
            ValueInfo::of_images("labels", INT64, &[detections]),
        ];
        if !self.layers.masks.is_empty() {
            let pooled = self.align(graph, &refined, Heads::MASK_SIDE);
            let quarters = writer.layers(&self.layers.masks, pooled, channels)?;
            let (graph, side) = (&mut writer.graph, MASK_SIDE as i64);
            let cells = graph.add(
                "DepthToSpace",
                &[&quarters.name],
                &[Attribute::int("blocksize", 2)],
            );
            let scale = MASK_SIDE as f32 / (2 * Heads::MASK_SIDE) as f32;
            let scales = graph.numbers(&[4], &[1.0, 1.0, scale, scale]);
            let cells = graph.add(
                "Resize",
                &[&cells, "", &scales],
                &[Attribute::text("mode", "linear")],
            );
            let cells = graph.reshape(&cells, &[-1, count, side, side]);
            let masks = graph.pick(&cells, &chosen);
            graph.add_as("masks", "Identity", &[&masks], &[]);
            outputs.push(ValueInfo::of_images("masks", FLOAT, &[detections, side, side]));
        }
        Ok(writer.graph.finish(Vec::new(), outputs))
    }

    /// Proposals per image.
    fn count(&self) -> i64 {
        self.proposals.min(self.anchors.len()) as i64
    }

    /// The proposals, images × count × 4, and images × count × 1 factors that are 0 for those that only fill the count.
    fn propose(&self, graph: &mut Builder, proposed: &str) -> [String; 2] {
        let all = self.anchors.len() as i64;
        let promising = all.min((self.proposing.anchors * self.proposals) as i64);
        let proposed = graph.transpose(proposed, &[0, 2, 3, 1]);
        let proposed = graph.reshape(&proposed, &[-1, all, 5]);
        let [logits, offsets] = [0..1, 1..5].map(|range| graph.columns(&proposed, range));
        let logits = graph.reshape(&logits, &[-1, all]);
        let [_, best] = graph.largest(&logits, promising);
        let anchors = graph.numbers(
            &[all, 4],
            &Vec::from_iter(self.anchors.iter().flat_map(|edges| edges.0)),
        );
        let anchors = graph.add("Gather", &[&anchors, &best], &[]);
        let offsets = graph.pick(&offsets, &best);
        let boxes = graph.decode(&anchors, &offsets, PROPOSER_FACTORS);
        // Ranks keep the order of the logits, and are positive and distinct.
        let ranks = graph.numbers(
            &[promising, 1],
            &Vec::from_iter((1..=promising).rev().map(|rank| rank as f32)),
        );
        let ranks = graph.suppress(&boxes, &ranks, self.proposing.overlap_max, self.count());
        let [ranks, kept] = graph.largest(&ranks, self.count());
        let exists = graph.add("Sign", &[&ranks], &[]);
        [graph.pick(&boxes, &kept), graph.reshape(&exists, &[0, 0, 1])]
    }

    /// The features in each box: (images · count) × channels × `side` × `side`.
    fn align(&self, graph: &mut Builder, boxes: &str, side: usize) -> String {
        let [_, rows, columns] = self.features.map(|side| side as f32);
        let scale = graph.numbers(&[4], &[columns, rows, columns, rows]);
        let boxes = graph.reshape(boxes, &[-1, 4]);
        let boxes = graph.add("Mul", &[&boxes, &scale], &[]);
        let all = graph.add("Shape", &[&boxes], &[Attribute::int("end", 1)]);
        let range = [graph.list(&[0]), all, graph.list(&[1])].map(|list| graph.add("Squeeze", &[&list], &[]));
        let numbers = graph.add("Range", &[&range[0], &range[1], &range[2]], &[]);
        let count = graph.list(&[self.count()]);
        let images = graph.add("Div", &[&numbers, &count], &[]);
        let cells = [
            ("output_height", side),
            ("output_width", side),
            ("sampling_ratio", SAMPLES),
        ];
        graph.add(
            "RoiAlign",
            &[FEATURES, &boxes, &images],
            &cells.map(|(name, value)| Attribute::int(name, value as i64)),
        )
    }
}

/// Operations on arrays of images × boxes × numbers.
impl Builder {
    fn transpose(&mut self, array: &str, order: &[i64]) -> String {
        self.add("Transpose", &[array], &[Attribute::ints("perm", order)])
    }

    /// Some of the numbers of each box.
    fn columns(&mut self, array: &str, range: Range<i64>) -> String {
        let [start, end, axis] = [range.start, range.end, 2].map(|number| self.list(&[number]));
        self.add("Slice", &[array, &start, &end, &axis], &[])
    }

    /// The boxes that each image's indices name.
    fn pick(&mut self, array: &str, indices: &str) -> String {
        let indices = self.reshape(indices, &[0, 0, 1]);
        self.add("GatherND", &[array, &indices], &[Attribute::int("batch_dims", 1)])
    }

    fn with_number(&mut self, operation: &str, array: &str, number: f32) -> String {
        let number = self.numbers(&[], &[number]);
        self.add(operation, &[array, &number], &[])
    }

    /// The upper left corner of each box, and its width and height.
    fn corner_and_sides(&mut self, boxes: &str) -> [String; 2] {
        let [near, far] = [0..2, 2..4].map(|range| self.columns(boxes, range));
        let sides = self.add("Sub", &[&far, &near], &[]);
        [near, sides]
    }

    /// Moves and resizes boxes by the first four numbers in `offsets`, and clips them to the image.
    fn decode(&mut self, boxes: &str, offsets: &str, factors: [f32; 2]) -> String {
        let [corner, sides] = self.corner_and_sides(boxes);
        let [shift, growth] = [(0..2, factors[0]), (2..4, factors[1])].map(|(range, factor)| {
            let offsets = self.columns(offsets, range);
            self.with_number("Div", &offsets, factor)
        });
        let shift = self.with_number("Add", &shift, 0.5);
        let shift = self.add("Mul", &[&shift, &sides], &[]);
        let centre = self.add("Add", &[&corner, &shift], &[]);
        let growth = self.with_number("Min", &growth, GROWTH_MAX);
        let growth = self.add("Exp", &[&growth], &[]);
        let sides = self.add("Mul", &[&growth, &sides], &[]);
        let half = self.with_number("Mul", &sides, 0.5);
        let [near, far] = ["Sub", "Add"].map(|operation| self.add(operation, &[&centre, &half], &[]));
        let edges = self.add("Concat", &[&near, &far], &[Attribute::int("axis", 2)]);
        let edges = self.with_number("Max", &edges, 0.0);
        self.with_number("Min", &edges, 1.0)
    }

    /// Non-maximum suppression of boxes that have a score for each class. Returns images × (classes · boxes) scores, which are 0
    /// for boxes that are suppressed, empty or unlikely.
    fn suppress(&mut self, boxes: &str, scores: &str, overlap_max: f32, wanted: i64) -> String {
        let [_, sides] = self.corner_and_sides(boxes);
        let shorter = self.add("ReduceMin", &[&sides], &[Attribute::ints("axes", [2])]);
        let has_area = self.add("Sign", &[&shorter], &[]);
        let scores = self.add("Mul", &[scores, &has_area], &[]);
        let scores = self.transpose(&scores, &[0, 2, 1]);
        let wanted = self.list(&[wanted]);
        let [overlap_max, score_min] = [overlap_max, SCORE_MIN].map(|limit| self.numbers(&[1], &[limit]));
        let kept = self.add(
            "NonMaxSuppression",
            &[boxes, &scores, &wanted, &overlap_max, &score_min],
            &[],
        );
        let their_scores = self.add("GatherND", &[&scores, &kept], &[]);
        let zeros = self.with_number("Mul", &scores, 0.0);
        let scores = self.add("ScatterND", &[&zeros, &kept, &their_scores], &[]);
        self.reshape(&scores, &[0, -1])
    }
}
