//! The cells of a row, and the columns of a table for each kind of answer.

use anyhow::ensure;
use imgcalc_shared::model::Answer;
use imgcalc_shared::package::Package;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use std::collections::BTreeSet;

/// The cells of a row, by the names of their columns. An empty cell is missing.
pub type Cells = Map<String, Value>;

/// The cell that holds the mask of each object at the image's size, as COCO writes it. It is not a column.
pub const FULL_MASKS: &str = "full_masks";

/// The edges of an object in pixels.
pub const CORNERS: [&str; 4] = ["x_min", "y_min", "x_max", "y_max"];

/// What a table shows beyond its usual columns. The fields have the names of their options.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Extras {
    pub top: u16,
    pub own_scores: bool,
    pub per_object: bool,
    pub exif: bool,
}

impl Extras {
    /// The number of the best classes or labels that are kept, whatever their scores.
    pub const BEST_KEPT: usize = 20;

    /// Refuses what these nets cannot give.
    pub fn check(self, package: &Package) -> anyhow::Result<()> {
        let answer = package.answer();
        let classes = &package.classes;
        ensure!(
            self.top == 0 || matches!(answer, Answer::Class | Answer::Labels),
            "--top is for a classifier, or a model of labels"
        );
        ensure!(
            !self.per_object || answer == Answer::Objects,
            "--per-object is for a detector"
        );
        if self.own_scores && !is_yes_or_no(package) {
            ensure!(
                answer == Answer::Class,
                "with --kind labels, the scores are SigLIP's own already; leave --own-scores out"
            );
            ensure!(
                classes.len() <= Extras::BEST_KEPT && BTreeSet::from_iter(classes).len() == classes.len(),
                "--own-scores gives a column to each of at most {} classes, with different names; for more, use --kind labels --top N",
                Extras::BEST_KEPT
            );
        }
        Ok(())
    }
}

pub fn is_yes_or_no(package: &Package) -> bool {
    package
        .model
        .as_ref()
        .is_some_and(|model| model.is_yes_or_no(package.classes.len()))
}

/// `rank` counts from 1.
pub fn top_columns(rank: u16) -> [(String, Type); 3] {
    [
        ("class", Type::Text),
        ("class_id", Type::Whole),
        ("confidence", Type::Real),
    ]
    .map(|(name, kind)| (format!("{name}_{rank}"), kind))
}

pub fn own_score_column(class: &str) -> String {
    format!("score_{class}")
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Type {
    Text,
    Real,
    /// For degrees, of which a float32 holds too few digits.
    Double,
    Whole,
}

pub type Field = (&'static str, Type);

#[derive(Clone, Debug, PartialEq)]
pub enum Shape {
    One(Type),
    List(Type),
    Records(Vec<Field>),
}

pub type Column = (String, Shape);

/// The names of the columns and fields are part of the public interface.
pub fn columns(package: &Package, extras: Extras) -> Vec<Column> {
    use Type::{Double, Real, Text, Whole};
    let class = [("class", Text), ("confidence", Real)];
    let edges = ["left", "top", "right", "bottom"].map(|name| (name, Real));
    let size = ["width", "height"].map(|name| (name, Shape::One(Whole)));
    let own = match package.answer() {
        Answer::Class => class.map(|(name, kind)| (name, Shape::One(kind))).into(),
        Answer::Labels => vec![("labels", Shape::Records(class.into()))],
        Answer::Objects if extras.per_object => {
            let start = [("class", Text), ("class_id", Whole), ("confidence", Real)];
            let fields = start.into_iter().chain(CORNERS.map(|name| (name, Real)));
            let fields = fields.chain([("mask", Text), ("points", Text)]);
            fields
                .map(|(name, kind)| (name, Shape::One(kind)))
                .chain(size)
                .collect()
        }
        Answer::Objects => {
            let parts = [("class_id", Whole), ("mask", Text), ("points", Text)];
            let objects = ("objects", Shape::Records([&class[..], &edges, &parts].concat()));
            [objects].into_iter().chain(size).collect()
        }
        Answer::Neighbour => vec![("embedding", Shape::List(Real))],
        Answer::Numbers => vec![("values", Shape::List(Real))],
        Answer::Regions => {
            let regions = (
                "regions",
                Shape::Records(vec![("class", Text), ("share", Real), ("runs", Text)]),
            );
            [regions]
                .into_iter()
                .chain(size)
                .chain([("extent", Shape::List(Real))])
                .collect()
        }
        Answer::Text => vec![("text", Shape::One(Text))],
    };
    let text = |name: &'static str| (name, Shape::One(Text));
    let usual = [text("file")]
        .into_iter()
        .chain(own)
        .chain([text("step"), text("error")]);
    let mut more = Vec::new();
    if is_yes_or_no(package) {
        more.push(("score".into(), Real));
    } else if extras.own_scores {
        more.extend(
            package
                .classes
                .iter()
                .map(|class| (own_score_column(class), Real)),
        );
    }
    more.extend((1..=extras.top).take(package.classes.len()).flat_map(top_columns));
    if extras.exif {
        more.push(("time".into(), Text));
        more.extend(["latitude", "longitude", "altitude"].map(|name| (name.into(), Double)));
    }
    let more = more.into_iter().map(|(name, kind)| (name, Shape::One(kind)));
    usual
        .map(|(name, shape)| (name.into(), shape))
        .chain(more)
        .collect()
}

/// Finds a cell by comparing names, which is faster than hashing for so few.
pub fn cell<'a>(cells: &'a Cells, name: &str) -> Option<&'a Value> {
    cells
        .iter()
        .find_map(|(column, value)| (column == name).then_some(value))
}
