//! The report of a model: its curves, and the images whose answers change.

use super::choice::Choice;
use super::design::{self, Point};
use super::plot::section;
use super::scale::Scale;
use super::text::{count, escape};
use super::{lead, seen, tables};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use imgcalc_client::model_answers::{ModelAnswers, NamedAnswers};
use imgcalc_client::units::percent;
use imgcalc_data::files::for_model::{Coder, Original};
use imgcalc_data::{Base, dataset, decode};
use imgcalc_planning::build::Build;
use imgcalc_planning::explore::{Answer, Findings};
use imgcalc_planning::methods::design::Series;
use imgcalc_planning::methods::model::{ModelFindings, SCREENED_IMAGES};
use imgcalc_shared::model;
use imgcalc_shared::model::Model;
use imgcalc_shared::task::Sketch;
use tokio::task::block_in_place;

/// Maximum number of changed images that are shown, and the bytes after which no more are added.
const SHOWN_MAX: usize = 24;
const SHOWN_BYTES_MAX: usize = 6 << 20;

pub(super) fn body(build: &Build, model: &Model, findings: &Findings, answer: &Answer) -> String {
    let [start, end] = if build.faster().is_some() {
        ["Ways to make a model faster on", ""]
    } else {
        ["Ways to store", " for a model that stays as it is"]
    };
    let html = format!(
        "<header><h1>{}</h1>\n<p>{start} the images of <b>{}</b>{end}.</p></header>\n",
        escape(&answer.build.0),
        escape(&answer.dataset)
    );
    if let Some(found) = &answer.faster {
        let tried = imgcalc_client::lead::faster::tried(found);
        let rows = tried
            .rows
            .iter()
            .map(|row| row.iter().map(|cell| escape(cell)).collect());
        return html
            + &lead::section(answer)
            + &section(
                "What was tried",
                &tables::grid(&Vec::from_iter(tried.titles()), 1, rows),
            );
    }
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
    let mut figures = section("The answers that change", &changed);
    if !own.screened.is_empty() {
        figures += &section("Formats and ordinary files", &curves(answer, own));
    }
    if let Some(format) = found.format.name.format().filter(|format| format.has_table()) {
        figures += &section(
            "What the model needs",
            &design::table(format, &format.to_string()),
        );
    }
    html + &lead::section(answer) + &lead::with_short_names(figures, answer)
}

pub(super) fn curves(answer: &Answer, model: &ModelFindings) -> String {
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
    // A search also tries settings between the screened ones.
    let choice = Choice::of(answer, |name| {
        let own = model
            .screened
            .iter()
            .chain(&model.searched)
            .find(|one| one.name == name)?;
        Some((own.bytes, own.distance))
    });
    design::by_bytes(
        &lines,
        choice,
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
    let are_drawn = changed.iter().any(|one| one.sketches.is_some());
    let mut shown = Vec::from_iter(changed.iter().filter(|one| one.sketches.is_some() == are_drawn));
    shown.sort_by(|a, b| b.loss.total_cmp(&a.loss));
    for one in shown.into_iter().take(SHOWN_MAX) {
        if pairs.iter().map(String::len).sum::<usize>() > SHOWN_BYTES_MAX {
            break;
        }
        let original = Original::decode(
            &dataset::load_originals(&base, &manifest, one.image..one.image + 1)?[0],
            model,
        )?;
        let stored = coder.read(&coder.write(&original)?, model)?;
        let mut figure = String::from("<figure>");
        for (side, (what, picture)) in [("before", &original.input), ("after", &stored)]
            .into_iter()
            .enumerate()
        {
            let png = BASE64_STANDARD.encode(decode::png(picture)?);
            let drawn = one
                .sketches
                .as_ref()
                .map_or(String::new(), |both| drawing(&both[side]));
            figure += &format!(
                "<span class=\"drawn\"><img alt=\"{what}\" src=\"data:image/png;base64,{png}\"/>{drawn}</span>"
            );
        }
        pairs.push(format!(
            "{figure}<figcaption>{}<br/><b>{}</b></figcaption></figure>\n",
            escape(&one.name),
            escape(&caption(one, model))
        ));
    }
    let legend = match model.answer() {
        model::Answer::Objects if are_drawn => " Lost and gained objects have thick red outlines.",
        model::Answer::Regions if are_drawn => " These lose most. Each class but the first has a colour.",
        model::Answer::Numbers if are_drawn => {
            " Each caption has the value that moves most. In a map, colour marks all that move too far."
        }
        _ => "",
    };
    Ok(format!(
        "<p>With <code>{}</code>, {} of {} answers change; {} are shown. The model's input is on the left for the original, and on the right once it is stored.{legend}</p>\n<div class=\"scenes\">{}</div>\n",
        answers.stored_as,
        count(changed.len() as u64),
        count(answers.images.len() as u64),
        pairs.len(),
        pairs.concat()
    ))
}

fn caption(one: &NamedAnswers, model: &Model) -> String {
    let words = |between: &str| {
        [&one.before, &one.after]
            .map(|own| {
                if own.is_empty() {
                    "nothing".into()
                } else {
                    own.join(between)
                }
            })
            .join(" → ")
    };
    match (model.answer(), &one.sketches) {
        (model::Answer::Objects, Some(both)) => {
            let [lost, gained] = both
                .each_ref()
                .map(|own| own.outlines.iter().filter(|(_, is_changed)| *is_changed).count());
            format!("{lost} lost, {gained} gained")
        }
        (model::Answer::Numbers, both) => {
            let numbers = both
                .as_ref()
                .and_then(|[before, after]| before.number.zip(after.number));
            numbers.map_or("a value moves".into(), |((at, before), (_, after))| {
                format!("value {at}: {before} → {after}")
            })
        }
        (model::Answer::Regions, _) => format!("loses {}", percent(Some(one.loss))),
        (model::Answer::Text, _) => words(" "),
        (model::Answer::Class | model::Answer::Neighbour | model::Answer::Labels, _)
        | (model::Answer::Objects, None) => words(", "),
    }
}

fn drawing(sketch: &Sketch) -> String {
    let mut paths = std::collections::BTreeMap::<u32, String>::new();
    for [row, column, length, colour] in &sketch.runs {
        // Steps of the golden angle keep neighbouring classes apart.
        *paths.entry(u32::from(*colour) * 137 % 360).or_default() +=
            &format!("M{column} {row}h{length}v1h-{length}z");
    }
    let scale = 1000.0 / f64::from(Sketch::SIDE);
    let mut svg =
        String::from("<svg viewBox=\"0 0 1000 1000\" preserveAspectRatio=\"none\" aria-hidden=\"true\">");
    for (hue, path) in paths {
        svg += &format!("<path transform=\"scale({scale})\" color=\"hsl({hue} 90% 45%/.5)\" d=\"{path}\"/>");
    }
    for (corners, is_changed) in &sketch.outlines {
        let points = corners.map(|[x, y]| format!("{x},{y}")).join(" ");
        let class = if *is_changed { "changed" } else { "kept" };
        svg += &format!("<polygon class=\"{class}\" points=\"{points}\"/>");
    }
    for [x, y] in &sketch.points {
        svg += &format!("<circle cx=\"{x}\" cy=\"{y}\" r=\"8\"/>");
    }
    svg + "</svg>"
}
