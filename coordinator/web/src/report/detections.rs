//! The results of a detector: its mean average precisions, and its boxes on a few images.

use super::text::{escape, percent};
use super::{files_name, plot, tables};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use imgcalc_planning::explore::Answer;
use imgcalc_shared::detection::{Detection, Edges, Instance, MeanPrecision};
use imgcalc_shared::format::Size;

/// Less confident detections are not drawn.
const SCORE_MIN: f32 = 0.5;
/// Width of an image on the page, in CSS pixels.
const WIDTH: f32 = 220.0;

/// A few validation images, stored in one way.
#[derive(Clone, Debug, PartialEq)]
pub struct Examples {
    /// The format or the files.
    pub stored: String,
    /// The images, or why they cannot be read.
    pub scenes: Result<Vec<Scene>, String>,
}

/// An image with its true and its detected boxes.
#[derive(Clone, Debug, PartialEq)]
pub struct Scene {
    pub png: Vec<u8>,
    pub size: Size,
    /// Each with the name of its class.
    pub truth: Vec<(Instance, String)>,
    /// Each with the name of its class.
    pub found: Vec<(Detection, String)>,
}

/// Empty for a classifier.
pub(super) fn figures(answer: &Answer, examples: &[Examples]) -> String {
    if !answer.detects() {
        return String::new();
    }
    let baselines = answer.baselines.iter();
    let baselines = baselines.filter_map(|one| Some((files_name(one.files), one.map?)));
    let formats = answer.candidates.iter();
    let formats = formats.filter_map(|one| Some((format!("<code>{}</code>", one.format), one.map?)));
    let rows = baselines.chain(formats).map(|(name, map)| {
        let cells = map.all().map(|share| share.map_or("–".into(), percent));
        std::iter::once(name).chain(cells).collect()
    });
    let heads = [&["stored as"][..], &MeanPrecision::NAMES].concat();
    let note = "Mean average precision of every training, by COCO's rules. A detection is correct if its \
                intersection over union (IoU) with an object of its class is at least 50 % or 75 %.";
    let table = tables::table("Detection", &heads, 1, rows, note);
    std::iter::once(table)
        .chain(examples.iter().map(section))
        .collect()
}

fn section(examples: &Examples) -> String {
    let heading = format!("Boxes on {}", escape(&examples.stored));
    match &examples.scenes {
        Err(why) => plot::nothing(&heading, &format!("The images cannot be read: {}", escape(why))),
        Ok(scenes) => format!(
            "<section><h2>{heading}</h2>\n<div class=\"scenes\">{}</div>\n<p class=\"quiet\">The first validation images. \
             Dashed: the true boxes. Solid: detections with a confidence of at least {}.</p></section>\n",
            scenes.iter().map(scene).collect::<String>(),
            percent(SCORE_MIN.into()),
        ),
    }
}

fn scene(scene: &Scene) -> String {
    let height = WIDTH * scene.size.height as f32 / scene.size.width as f32;
    let rectangle = |class: &str, edges: Edges, title: &str| {
        let ([left, top, ..], [across, down]) = (edges.0, edges.sides());
        format!(
            "<rect class=\"{class}\" x=\"{:.1}\" y=\"{:.1}\" width=\"{:.1}\" height=\"{:.1}\"><title>{title}</title></rect>",
            left * WIDTH,
            top * height,
            across * WIDTH,
            down * height
        )
    };
    let truth = scene.truth.iter();
    let truth = truth.map(|(instance, class)| rectangle("truth", instance.edges, &escape(class)));
    let sure = scene.found.iter().filter(|(found, _)| found.score >= SCORE_MIN);
    let found = sure.map(|(found, class)| {
        let label = format!("{} {:.0} %", escape(class), 100.0 * found.score);
        let (x, y) = (found.edges.0[0] * WIDTH + 3.0, found.edges.0[1] * height + 12.0);
        let rectangle = rectangle("found", found.edges, &label);
        format!("{rectangle}<text x=\"{x:.1}\" y=\"{y:.1}\">{label}</text>")
    });
    format!(
        "<svg viewBox=\"0 0 {WIDTH} {height:.0}\" role=\"img\" aria-label=\"An image with true and detected boxes\">\
         <image width=\"{WIDTH}\" height=\"{height:.0}\" href=\"data:image/png;base64,{}\"/>{}</svg>\n",
        BASE64_STANDARD.encode(&scene.png),
        truth.chain(found).collect::<String>()
    )
}
