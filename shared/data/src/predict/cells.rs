//! A row, and the columns of a table for each kind of answer.

use imgcalc_shared::model::Answer;
use imgcalc_shared::package::Package;
use serde::{Deserialize, Serialize};
use serde_json::value::{RawValue, to_raw_value};
use serde_json::{Map, Value, json};

/// The answer to one file, and that file as it was.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Row {
    pub(super) name: String,
    pub(super) bytes: u64,
    pub(super) changed: i64,
    /// `None` if the file was not read.
    pub(super) checksum: Option<u64>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_by_student: bool,
    /// Whether it has an error that need not be the file's fault, so that the next run tries again.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_passing: bool,
    /// For an image of 16 bits, its brightest level and the level that became white.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub levels: Option<(u16, u16)>,
    pub(super) cells: Box<RawValue>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Type {
    Text,
    Real,
    Whole,
}

pub(super) type Field = (&'static str, Type);

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Shape {
    One(Type),
    List(Type),
    Records(Vec<Field>),
}

pub(super) type Column = (&'static str, Shape);

/// The cells of an answer, by the names of their columns, and the step that gave it.
pub fn answer_cells(mut cells: Map<String, Value>, step: &str) -> Box<RawValue> {
    cells.insert("step".into(), step.into());
    to_raw_value(&cells).expect("JSON values serialise")
}

pub fn error_cells(why: &str) -> Box<RawValue> {
    to_raw_value(&json!({ "error": why })).expect("JSON values serialise")
}

/// The names of the columns and fields are part of the public interface.
pub(super) fn columns(package: &Package) -> Vec<Column> {
    use Type::{Real, Text, Whole};
    let class = [("class", Text), ("confidence", Real)];
    let edges = ["left", "top", "right", "bottom"].map(|name| (name, Real));
    let size = ["width", "height"].map(|name| (name, Shape::One(Whole)));
    let own = match package.answer() {
        Answer::Class => class.map(|(name, kind)| (name, Shape::One(kind))).into(),
        Answer::Labels => vec![("labels", Shape::Records(class.into()))],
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
    [text("file")]
        .into_iter()
        .chain(own)
        .chain([text("step"), text("error")])
        .collect()
}
