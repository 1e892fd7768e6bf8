//! A table is a view of kept answers: it names their classes, and leaves out what `--threshold` and `--detect` exclude.

mod extras;
mod kept;
mod released;

pub use extras::object_rows;
pub use kept::{Dissent, Finding, KeptAnswer, KeptObject};

use super::cells::{Cells, Extras, FULL_MASKS, is_yes_or_no};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::model::Answer;
use imgcalc_shared::package::Package;
use kept::{choices_of, detected_by, threshold_of};
use serde_json::Value;

const EDGES: [&str; 4] = ["left", "top", "right", "bottom"];

#[derive(Clone, Debug)]
pub struct View {
    package: Package,
    /// Whether the cell [`FULL_MASKS`] is needed.
    has_full_masks: bool,
    choices: Digest,
    /// Whether the table holds numbers as float32, and not as text.
    is_binary: bool,
    extras: Extras,
}

/// A row of a table.
#[derive(Debug)]
pub enum TableRow<'a> {
    Class(ClassRow<'a>),
    Cells(Cells),
}

/// The usual row of a classifier. Making its [`Cells`] would take longer than decoding a small image.
#[derive(Debug)]
pub struct ClassRow<'a> {
    pub file: String,
    pub class: &'a str,
    pub confidence: f32,
    answer: KeptAnswer,
}

impl ClassRow<'_> {
    pub fn step(&self) -> &str {
        self.answer.plain_step().unwrap_or_default()
    }
}

impl TableRow<'_> {
    pub fn into_cells(self) -> Cells {
        match self {
            TableRow::Class(row) => record([
                ("class", row.class.into()),
                ("confidence", real(row.confidence)),
                ("step", row.step().into()),
                ("file", row.file.into()),
            ]),
            TableRow::Cells(cells) => cells,
        }
    }
}

impl View {
    pub fn new(package: &Package, has_full_masks: bool) -> View {
        View {
            package: package.clone(),
            has_full_masks,
            choices: choices_of(package),
            is_binary: false,
            extras: Extras::default(),
        }
    }

    /// For a table that holds numbers as float32. Finding the shortest digits of a vector would take longer than decoding its image.
    pub fn binary(self, is_binary: bool) -> View {
        View { is_binary, ..self }
    }

    pub fn with_extras(self, extras: Extras) -> View {
        View { extras, ..self }
    }

    /// Stands for all that decides the cells of a kept answer.
    pub fn digest(&self) -> Digest {
        Digest::of_value(&(self.choices, self.has_full_masks, self.extras))
    }

    /// Whether the answer holds all that this view shows. Otherwise, the model must run again.
    pub fn reaches(&self, answer: &KeptAnswer) -> bool {
        let Some(header) = answer.limits_and_notes() else {
            return false;
        };
        let threshold = threshold_of(&self.package).unwrap_or(0.0);
        let wanted = detected_by(&self.package);
        let has_scores = header.floor.is_none_or(|floor| floor <= threshold)
            || header.detected.is_some_and(|(floor, classes)| {
                floor <= threshold && !wanted.is_empty() && wanted.iter().all(|class| classes.contains(class))
            });
        has_scores
            && header.threshold.is_none_or(|only| only == threshold)
            && header.choices.is_none_or(|only| only == self.choices)
            && !(self.has_full_masks && header.lacks_full_masks)
            && !(self.extras.exif && header.lacks_capture)
            && self.reaches_extras(answer)
    }

    /// The row of a file whose answer [reaches](View::reaches) this view.
    pub fn row(&self, file: String, answer: KeptAnswer) -> anyhow::Result<TableRow<'_>> {
        let is_usual = self.package.answer() == Answer::Class
            && self.extras == Extras::default()
            && threshold_of(&self.package).is_none()
            && !is_yes_or_no(&self.package)
            && answer.plain_step().is_some();
        let best = answer.scores().next().filter(|_| is_usual);
        if let Some((class, confidence)) = best
            && let Some(class) = self.package.classes.get(usize::from(class))
        {
            return Ok(TableRow::Class(ClassRow {
                file,
                class,
                confidence,
                answer,
            }));
        }
        let mut cells = self.cells(&answer)?;
        cells.insert("file".into(), file.into());
        Ok(TableRow::Cells(cells))
    }

    /// All cells but `file`, for an answer that [reaches](View::reaches) this view.
    pub fn cells(&self, answer: &KeptAnswer) -> anyhow::Result<Cells> {
        let (header, finding) = answer.decode()?;
        let extras = self.extra_cells(&header, &finding);
        let mut cells = cells_of(finding, &header.step, &self.package, self.is_binary);
        cells.extend(extras);
        if !self.has_full_masks {
            cells.shift_remove(FULL_MASKS);
        }
        Ok(cells)
    }
}

fn cells_of(finding: Finding, step: &str, package: &Package, is_binary: bool) -> Cells {
    let threshold = threshold_of(package);
    let counts = |score: f32| threshold.is_none_or(|threshold| f64::from(score) >= threshold);
    let mut cells = match finding {
        Finding::Classes(mut scores) if package.answer() == Answer::Labels => {
            scores.retain(|(_, score)| counts(*score));
            scores.sort_unstable_by_key(|(class, _)| *class);
            let labels = scores
                .into_iter()
                .map(|(class, score)| label(package, class, score));
            record([("labels", labels.collect())])
        }
        Finding::Classes(scores) => match scores.first() {
            Some(&(class, score)) if counts(score) => label(package, class, score),
            best => record([("confidence", best.map(|(_, score)| real(*score)).into())]),
        },
        Finding::BestScore(score) => record([("confidence", real(score))]),
        Finding::Objects(mut objects, size) => {
            let detected = detected_by(package);
            objects.retain(|object| {
                counts(object.score) && (detected.is_empty() || detected.contains(&object.class))
            });
            let mut cells = record([
                (
                    "objects",
                    objects
                        .iter()
                        .map(|object| object_record(object, package))
                        .collect(),
                ),
                ("width", size.map(|size| size.width).into()),
                ("height", size.map(|size| size.height).into()),
            ]);
            let masks: Option<Vec<String>> = objects.into_iter().map(|object| object.full_mask).collect();
            if let Some(masks) = masks.filter(|masks| !masks.is_empty()) {
                cells.insert(FULL_MASKS.into(), masks.into());
            }
            cells
        }
        Finding::Vector { values } => {
            let column = if package.answer() == Answer::Neighbour {
                "embedding"
            } else {
                "values"
            };
            let numbers = if is_binary {
                values.into_iter().map(f64::from).collect()
            } else {
                reals(&values)
            };
            record([(column, numbers)])
        }
        Finding::Regions { runs, size, extent } => {
            let pixels = u64::from(size.width) * u64::from(size.height);
            let region = |(class, runs): (u16, Vec<usize>)| {
                let share = runs.iter().skip(1).step_by(2).sum::<usize>() as f32 / pixels as f32;
                record([
                    ("class", name(package, class).into()),
                    ("share", real(share)),
                    ("runs", runs.into()),
                ])
            };
            record([
                ("regions", runs.into_iter().map(region).collect()),
                ("width", size.width.into()),
                ("height", size.height.into()),
                ("extent", reals(&extent.0)),
            ])
        }
        Finding::Text(symbols) => {
            let names: Vec<String> = symbols.into_iter().map(|symbol| name(package, symbol)).collect();
            let separator = if package.classes.is_empty() { " " } else { "" };
            record([("text", names.join(separator).into())])
        }
        Finding::Cells(cells) => return cells,
    };
    cells.insert("step".into(), step.into());
    cells
}

fn object_record(object: &KeptObject, package: &Package) -> Cells {
    let mut fields = label(package, object.class, object.score);
    fields.extend(EDGES.map(String::from).into_iter().zip(object.edges.0.map(real)));
    fields.insert("class_id".into(), object.class.into());
    if let Some(mask) = object.mask {
        fields.insert("mask".into(), mask.0.into());
    } else if let Some(points) = &object.points {
        fields.insert("points".into(), points.iter().map(|point| reals(point)).collect());
    }
    fields
}

fn label(package: &Package, class: u16, score: f32) -> Cells {
    record([
        ("class", name(package, class).into()),
        ("confidence", real(score)),
    ])
}

fn record<const N: usize>(fields: [(&str, Value); N]) -> Cells {
    // A row also gets `step` and `file`.
    let mut cells = Cells::with_capacity(N + 2);
    cells.extend(fields.map(|(name, value)| (name.to_string(), value)));
    cells
}

/// A class's name, or its number if it has none.
fn name(package: &Package, class: u16) -> String {
    package
        .classes
        .get(usize::from(class))
        .map_or_else(|| class.to_string(), String::clone)
}

/// With no more digits than it has.
fn real(number: f32) -> Value {
    number.to_string().parse::<f64>().map_or(Value::Null, Value::from)
}

fn reals(numbers: &[f32]) -> Value {
    numbers.iter().copied().map(real).collect()
}
