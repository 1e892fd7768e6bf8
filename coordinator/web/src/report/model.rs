//! The report of a model: its curves, and the images whose answers change.

use super::design::{self, Point};
use super::plot::section;
use super::scale::Scale;
use super::text::{count, escape};
use super::{lead, seen, tables};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use imgcalc_client::model_answers::ModelAnswers;
use imgcalc_data::files::for_model::{Coder, Original};
use imgcalc_data::{Base, dataset, decode};
use imgcalc_planning::build::Build;
use imgcalc_planning::confirm::model::{ModelFindings, SCREENED_IMAGES};
use imgcalc_planning::design::Series;
use imgcalc_planning::explore::{Answer, Findings};
use imgcalc_shared::model::Model;
use tokio::task::block_in_place;

/// Maximum number of changed images that are shown, and the bytes after which no more are added.
const SHOWN_MAX: usize = 24;
const SHOWN_BYTES_MAX: usize = 6 << 20;

pub(super) fn body(build: &Build, model: &Model, findings: &Findings, answer: &Answer) -> String {
    let mut html = format!(
        "<header><h1>{}</h1>\n<p>Ways to store the images of <b>{}</b> for a model that stays as it is.</p></header>\n",
        escape(&answer.build.0),
        escape(&answer.dataset)
    );
    let Some((found, own)) = answer
        .confirmation
        .as_ref()
        .and_then(|found| Some((found, found.model.as_ref()?)))
    else {
        return html + "<p>There is no answer yet.</p>\n" + &tables::missing(&answer.missing);
    };
    let changed = block_in_place(|| changed(build, model, findings)).unwrap_or_else(|why| {
        format!(
            "<p class=\"quiet\">The images cannot be read: {}</p>",
            escape(&format!("{why:#}"))
        )
    });
    html += &lead::section(answer);
    html += &section("The answers that change", &changed);
    if !own.screened.is_empty() {
        html += &section("Formats and ordinary files", &curves(own));
    }
    if let Some(format) = found.format.name.format().filter(|format| format.has_table()) {
        html += &section("What the model needs", &design::table(format));
    }
    html
}

pub(super) fn curves(model: &ModelFindings) -> String {
    let lines = Series::ALL.map(|series| {
        model
            .front(series)
            .into_iter()
            .map(|one| Point {
                name: one.name,
                bytes: one.bytes,
                share: one.distance,
            })
            .collect()
    });
    let caption = format!(
        "How far the model's outputs move on {} images; lower is better. These are estimates. Each line has the best picture size for its bytes.",
        model.choice_images.min(SCREENED_IMAGES)
    );
    design::by_bytes(
        &lines,
        Scale::log,
        [
            "distance against bytes",
            "bytes per image",
            "distance of the outputs",
        ],
        &caption,
    )
}

fn changed(build: &Build, model: &Model, findings: &Findings) -> anyhow::Result<String> {
    let Some(answers) = ModelAnswers::of(build, findings)? else {
        return Ok(String::new());
    };
    let changed = Vec::from_iter(answers.images.iter().filter(|one| one.changed));
    let base = Base::open_existing(&build.base)?;
    let manifest = dataset::load_manifest(&base, &build.dataset)?;
    // Pictures do not depend on the codebook.
    let coder = Coder::new(answers.stored_as, model, [])?;
    if changed.is_empty() {
        let mut html = "<p>No answer changes. This is how the model sees your images.</p>\n".to_string();
        for file in dataset::load_originals(&base, &manifest, 0..seen::IMAGES.min(manifest.splits.total()))? {
            let original = Original::decode(&file, model)?;
            let stored = coder.read(&coder.write(&original)?, model)?;
            html += &seen::row(&[
                ("your file".into(), decode::png(&original.input)?),
                (answers.stored_as.to_string(), decode::png(&stored)?),
            ]);
        }
        return Ok(html);
    }
    let mut pairs: Vec<String> = Vec::new();
    for one in changed.iter().take(SHOWN_MAX) {
        if pairs.iter().map(String::len).sum::<usize>() > SHOWN_BYTES_MAX {
            break;
        }
        let original = Original::decode(
            &dataset::load_originals(&base, &manifest, one.image..one.image + 1)?[0],
            model,
        )?;
        let stored = coder.read(&coder.write(&original)?, model)?;
        let image = |png: Vec<u8>, what: &str| {
            format!(
                "<img alt=\"{what}\" src=\"data:image/png;base64,{}\"/>",
                BASE64_STANDARD.encode(png)
            )
        };
        let [before, after] = [&one.before, &one.after].map(|words| {
            if words.is_empty() {
                "nothing".into()
            } else {
                escape(&words.join(", "))
            }
        });
        pairs.push(format!(
            "<figure>{}{}<figcaption>{}<br/><b>{before} → {after}</b></figcaption></figure>\n",
            image(decode::png(&original.input)?, "before"),
            image(decode::png(&stored)?, "after"),
            escape(&one.name)
        ));
    }
    Ok(format!(
        "<p>With <code>{}</code>, {} of {} answers change; {} are shown. The model's input is on the left for the original, and on the right once it is stored.</p>\n<div class=\"scenes\">{}</div>\n",
        answers.stored_as,
        count(changed.len() as u64),
        count(answers.images.len() as u64),
        pairs.len(),
        pairs.concat()
    ))
}
