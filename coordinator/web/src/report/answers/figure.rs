//! One image of a table's report, with its boxes and its caption.

use crate::report::text::{count, escape, percent};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use imgcalc_jobs::predict::{Example, Thumbnail};
use serde_json::Value;
use std::collections::BTreeMap;

/// The most bytes of a name on the page. A longer one loses its middle.
const NAME_BYTES: usize = 240;
/// The most classes, or numbers, in a caption.
const LISTED_MAX: usize = 5;
/// The width of the drawing, in its own units.
const WIDTH: f64 = 200.0;

/// Shares a number of bytes among figures.
pub(super) struct Figures {
    bytes_left: usize,
    figures_left: usize,
}

/// A user's text, escaped and shortened.
pub(super) fn short(text: &str) -> String {
    let letters = Vec::from_iter(text.chars().map(|letter| escape(letter.encode_utf8(&mut [0; 4]))));
    let fitting = |letters: &mut dyn Iterator<Item = &String>| {
        let mut bytes = 0;
        letters
            .take_while(|letter| {
                bytes += letter.len();
                bytes <= NAME_BYTES / 2
            })
            .count()
    };
    let start = fitting(&mut letters.iter());
    let end = letters.len() - fitting(&mut letters.iter().rev());
    if start >= end {
        return letters.concat();
    }
    format!("{}…{}", letters[..start].concat(), letters[end..].concat())
}

fn list<'a>(example: &'a Example, name: &str) -> Option<&'a Vec<Value>> {
    example.cells.get(name)?.as_array()
}

fn class_of(record: &Value) -> &str {
    record["class"].as_str().unwrap_or_default()
}

/// Its answer in a few words, as HTML.
pub(super) fn answer(example: &Example) -> String {
    let cells = &example.cells;
    let scored = |class: &str, score: &Value| {
        format!(
            "{}: {}",
            short(class),
            percent(score.as_f64().unwrap_or(f64::NAN))
        )
    };
    let mut parts = if let Some(objects) = list(example, "objects") {
        let mut counts = BTreeMap::<&str, u64>::new();
        objects
            .iter()
            .for_each(|object| *counts.entry(class_of(object)).or_default() += 1);
        Vec::from_iter(
            counts
                .into_iter()
                .map(|(class, objects)| format!("{} × {}", count(objects), short(class))),
        )
    } else if let Some(records) = list(example, "labels").or(list(example, "regions")) {
        let score = |record: &Value| record.get("confidence").unwrap_or(&record["share"]).clone();
        let mut records = Vec::from_iter(records);
        records.sort_by(|one, other| {
            score(other)
                .as_f64()
                .unwrap_or(0.0)
                .total_cmp(&score(one).as_f64().unwrap_or(0.0))
        });
        Vec::from_iter(
            records
                .into_iter()
                .map(|record| scored(class_of(record), &score(record))),
        )
    } else if let Some(values) = list(example, "values").or(list(example, "embedding")) {
        Vec::from_iter(
            values
                .iter()
                .take(LISTED_MAX + 1)
                .map(|value| (value.as_f64().unwrap_or(f64::NAN) as f32).to_string()),
        )
    } else if let Some(text) = cells.get("text").and_then(Value::as_str) {
        vec![format!("“{}”", short(text))]
    } else {
        Vec::from_iter(
            cells
                .get("class")
                .and_then(Value::as_str)
                .map(|class| scored(class, &cells["confidence"])),
        )
    };
    if parts.len() > LISTED_MAX {
        parts.truncate(LISTED_MAX);
        parts.push("…".into());
    }
    match cells.get("score").and_then(Value::as_f64) {
        _ if !parts.is_empty() => parts.join(", "),
        Some(score) => format!("no; the score is {}", percent(score)),
        None => "nothing found".into(),
    }
}

/// The most confident objects that fit into so many bytes, and the number of the others.
fn boxes(objects: &[Value], picture: &Thumbnail, bytes_max: usize) -> (String, usize) {
    let height = WIDTH * f64::from(picture.size.height) / f64::from(picture.size.width);
    let at = |share: &Value, axis: usize| share.as_f64().unwrap_or(0.0) * [WIDTH, height][axis];
    let mut shapes = Vec::new();
    let mut bytes = 0;
    for object in objects {
        let [left, top, right, bottom] = [("left", 0), ("top", 1), ("right", 0), ("bottom", 1)]
            .map(|(edge, axis)| at(&object[edge], axis));
        let [red, green, blue] = Thumbnail::colour(class_of(object));
        let label = format!(
            "{}: {:.0} %",
            short(class_of(object)),
            100.0 * object["confidence"].as_f64().unwrap_or(0.0)
        );
        let mut shape = format!(
            "<g color=\"#{red:02x}{green:02x}{blue:02x}\"><rect x=\"{left:.1}\" y=\"{top:.1}\" width=\"{:.1}\" height=\"{:.1}\"><title>{label}</title></rect>",
            right - left,
            bottom - top
        );
        for point in object["points"].as_array().into_iter().flatten() {
            shape += &format!(
                "<circle cx=\"{:.1}\" cy=\"{:.1}\" r=\"1.5\"/>",
                at(&point[0], 0),
                at(&point[1], 1)
            );
        }
        // More labels would hide the picture. The others show when their box is touched.
        if shapes.len() < LISTED_MAX {
            shape += &format!(
                "<text x=\"{:.1}\" y=\"{:.1}\">{label}</text>",
                left.min(WIDTH - 60.0) + 1.0,
                (top - 2.0).max(9.0)
            );
        }
        bytes += shape.len() + "</g>".len();
        if bytes > bytes_max {
            break;
        }
        shapes.push(shape + "</g>");
    }
    let left_out = objects.len() - shapes.len();
    shapes.reverse();
    (
        format!(
            "<svg viewBox=\"0 0 {WIDTH} {height:.1}\" aria-hidden=\"true\">{}</svg>",
            shapes.concat()
        ),
        left_out,
    )
}

impl Figures {
    pub(super) fn new(bytes: usize, figures: usize) -> Figures {
        Figures {
            bytes_left: bytes,
            figures_left: figures,
        }
    }

    /// `caption` gets an example with its position, and gives HTML.
    pub(super) fn row(
        &mut self,
        examples: &[Example],
        caption: impl Fn(usize, &Example) -> String,
    ) -> String {
        let figure = |(at, example): (usize, &Example)| {
            self.figure(
                example,
                list(example, "objects").map_or(&[], Vec::as_slice),
                caption(at, example),
            )
        };
        format!(
            "<div class=\"answers\">{}</div>\n",
            examples.iter().enumerate().map(figure).collect::<String>()
        )
    }

    pub(super) fn row_without_boxes(&mut self, examples: &[Example]) -> String {
        let figures: String = examples
            .iter()
            .map(|example| self.figure(example, &[], String::new()))
            .collect();
        format!("<div class=\"answers\">{figures}</div>\n")
    }

    fn figure(&mut self, example: &Example, objects: &[Value], mut caption: String) -> String {
        let share = self.bytes_left / self.figures_left.max(1);
        self.figures_left = self.figures_left.saturating_sub(1);
        let name = short(
            example
                .cells
                .get("file")
                .and_then(Value::as_str)
                .unwrap_or_default(),
        );
        let shown = match &example.picture {
            Ok(picture) => {
                let mut html = format!(
                    "<img alt=\"\" src=\"data:image/jpeg;base64,{}\"/>",
                    BASE64_STANDARD.encode(&picture.jpeg)
                );
                if !objects.is_empty() {
                    let (drawing, left_out) = boxes(
                        objects,
                        picture,
                        share.saturating_sub(html.len() + name.len() + caption.len() + NAME_BYTES),
                    );
                    html += &drawing;
                    if left_out > 0 {
                        caption += &format!("; boxes that are not drawn: {}", count(left_out as u64));
                    }
                }
                html
            }
            Err(why) => format!("<i>The image cannot be shown: {}</i>", short(why)),
        };
        let html = format!(
            "<figure><span>{shown}</span><figcaption>{caption}<small>{name}</small></figcaption></figure>\n"
        );
        match self.bytes_left.checked_sub(html.len()) {
            Some(left) => {
                self.bytes_left = left;
                html
            }
            None => "<i>no room</i>".into(),
        }
    }
}
