//! The cells of a row, and the columns of a table for each kind of answer.

use imgcalc_shared::model::Answer;
use imgcalc_shared::package::Package;
use serde_json::{Map, Value};

/// The cells of a row, by the names of their columns. An empty cell is missing.
pub type Cells = Map<String, Value>;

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
