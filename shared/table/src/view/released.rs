//! Recovers kept answers from the cells that version 0.4 stored.

use super::{Cells, EDGES, FULL_MASKS, Finding, KeptAnswer, KeptObject, cells_of};
use imgcalc_shared::detection::Edges;
use imgcalc_shared::format::Size;
use imgcalc_shared::model::Answer;
use imgcalc_shared::package::Package;
use serde::de::DeserializeOwned;
use serde_json::Value;

impl KeptAnswer {
    /// The view of `package_then`, with which the cells were made, gives exactly these cells back. Other names and higher thresholds
    /// are served too, unless the cells leave open which class they mean.
    pub fn of_released(cells: &Cells, package_then: &Package) -> KeptAnswer {
        let step = cells.get("step").and_then(Value::as_str).unwrap_or_default();
        let keep = |finding: &Finding| {
            KeptAnswer::new(finding, None, step, package_then, cells.contains_key(FULL_MASKS))
        };
        let recovered = finding_in(cells, package_then).and_then(|finding| {
            let answer = keep(&finding);
            (cells_of(finding, step, package_then, false) == *cells).then_some(answer)
        });
        recovered.unwrap_or_else(|| keep(&Finding::Cells(cells.clone())))
    }
}

fn finding_in(cells: &Cells, package: &Package) -> Option<Finding> {
    let cell = |name: &str| cells.get(name).unwrap_or(&Value::Null);
    let class = |name: &Value| class_named(name.as_str()?, package);
    let size = read(cell("height"))
        .zip(read(cell("width")))
        .map(|(height, width)| Size { height, width });
    Some(match package.answer() {
        Answer::Class if cell("class").is_null() => Finding::BestScore(read(cell("confidence"))?),
        Answer::Class => Finding::Classes(vec![(class(cell("class"))?, read(cell("confidence"))?)]),
        Answer::Labels => {
            let labels = cell("labels").as_array()?.iter();
            let mut scores: Vec<(u16, f32)> = labels
                .map(|label| class(&label["class"]).zip(read(&label["confidence"])))
                .collect::<Option<_>>()?;
            scores.sort_by(|a, b| b.1.total_cmp(&a.1));
            Finding::Classes(scores)
        }
        Answer::Objects => {
            let objects = cell("objects").as_array()?.iter().enumerate();
            let objects = objects.map(|(at, object)| object_in(object, &cell(FULL_MASKS)[at]));
            Finding::Objects(objects.collect::<Option<_>>()?, size)
        }
        Answer::Neighbour => Finding::Vector {
            values: read(cell("embedding"))?,
        },
        Answer::Numbers => Finding::Vector {
            values: read(cell("values"))?,
        },
        Answer::Regions => {
            let regions = cell("regions").as_array()?.iter();
            Finding::Regions {
                runs: regions
                    .map(|region| class(&region["class"]).zip(read(&region["runs"])))
                    .collect::<Option<_>>()?,
                size: size?,
                extent: read(cell("extent"))?,
            }
        }
        Answer::Text => Finding::Text(symbols_in(cell("text").as_str()?, package)?),
    })
}

fn object_in(object: &Value, full_mask: &Value) -> Option<KeptObject> {
    let [left, top, right, bottom] = EDGES.map(|edge| read(&object[edge]));
    Some(KeptObject {
        class: read(&object["class_id"])?,
        score: read(&object["confidence"])?,
        edges: Edges([left?, top?, right?, bottom?]),
        mask: read(&object["mask"])?,
        full_mask: read(full_mask)?,
        points: read(&object["points"])?,
    })
}

/// `None` if the text could have been spelled in several ways.
fn symbols_in(text: &str, package: &Package) -> Option<Vec<u16>> {
    if package.classes.is_empty() {
        return text
            .split_whitespace()
            .map(|number| number.parse().ok())
            .collect();
    }
    let blank = package.model.as_ref()?.rules.blank;
    let mut symbols = (0..=u16::MAX).zip(&package.classes);
    if symbols.any(|(symbol, name)| {
        Some(symbol) != blank && name.chars().count() != 1 && text.contains(name.as_str())
    }) {
        return None;
    }
    text.chars()
        .map(|letter| class_named(letter.encode_utf8(&mut [0; 4]), package))
        .collect()
}

/// `None` if several classes have this name.
fn class_named(name: &str, package: &Package) -> Option<u16> {
    let mut classes = (0..=u16::MAX)
        .zip(&package.classes)
        .filter(|(_, known)| *known == name);
    match classes.next() {
        Some((class, _)) => classes.next().is_none().then_some(class),
        None => name.parse().ok(),
    }
}

fn read<T: DeserializeOwned>(value: &Value) -> Option<T> {
    T::deserialize(value).ok()
}
