//! The report of a table from `imgcalc predict`: its counts and errors, and some images with their answers.

mod figure;

use super::plot::section;
use super::text::{count, escape, number, percent};
use super::{tables, tile, titled};
use figure::{Figures, short};
use imgcalc_data::Base;
use imgcalc_jobs::predict::{Group, Overview, Place};
use imgcalc_shared::model::{Answer, Model};

/// The JPEG files of all pictures, before Base64 adds a third.
const PICTURE_BYTES: usize = 4_500_000;
/// All figures, with their captions and boxes. The tables have their own bounds, and add under 2 MB.
const FIGURE_BYTES: usize = 8_000_000;
const CLASS_ROWS_MAX: usize = 1000;

/// Takes at most 10 MB, whatever the table holds. `base` is the table's hidden folder.
pub fn table_report(name: &str, place: &Place, base: &Base) -> anyhow::Result<String> {
    let overview = Overview::of(place, base, PICTURE_BYTES)?;
    let in_groups: usize = overview
        .groups
        .iter()
        .map(|group| group.highest.len() + group.lowest.len())
        .sum();
    let all = in_groups + overview.inputs.len() + overview.sample.len() + overview.disagreements.len();
    let figures = &mut Figures::new(FIGURE_BYTES, all);
    let parts = [
        head(name, &overview),
        tiles(&overview),
        inputs(&overview, figures),
        section(
            "Random images",
            &figures.row(&overview.sample, |_, example| figure::answer(example)),
        ),
        disagreements(&overview, figures),
        errors(&overview),
        classes(&overview),
        groups(&overview, figures),
    ];
    Ok(titled(&format!("{name}: answers"), &parts.concat()))
}

fn head(name: &str, overview: &Overview) -> String {
    let which = if overview.has_selection {
        "some chosen"
    } else {
        "the"
    };
    let state = if overview.is_finished {
        ""
    } else {
        "<p class=\"warning\">The table is not finished. These are the rows so far, which are no random sample.</p>"
    };
    format!(
        "<header><h1>{}</h1>\n<p>A model's answers to {which} images in <b>{}</b>.</p>{state}</header>\n",
        escape(name),
        escape(&overview.source)
    )
}

fn tiles(overview: &Overview) -> String {
    let counts = &overview.counts;
    let steps = Vec::from_iter(
        counts
            .steps
            .iter()
            .map(|(step, &images)| format!("{} by {}", count(images), short(step))),
    );
    let share = |images: u64| percent(images as f64 / counts.rows as f64);
    let mut tiles = vec![
        tile(count(counts.rows), "images", steps.join(", ")),
        tile(count(counts.errors), "with an error", share(counts.errors)),
    ];
    if !overview.groups.is_empty() {
        let nothing = match counts.nothing_found {
            0 => String::new(),
            images => format!("images without any: {}", count(images)),
        };
        tiles.push(tile(
            count(counts.classes.len() as u64),
            if counts.classes.len() == 1 {
                "class found"
            } else {
                "classes found"
            },
            nothing,
        ));
    }
    format!("<section class=\"tiles\">\n{}</section>\n", tiles.concat())
}

/// The numbers that black and white become.
fn value_range(model: &Model) -> String {
    let [black, white] = [0.0, 255.0].map(|level| {
        let values = (0..usize::from(model.channels))
            .map(|channel| (level - model.mean[channel]) / model.std[channel]);
        Vec::from_iter(values.map(number)).join(", ")
    });
    format!("Black becomes {black}, and white {white}.")
}

fn inputs(overview: &Overview, figures: &mut Figures) -> String {
    let mut html = figures.row_without_boxes(&overview.inputs);
    if let Some(model) = &overview.package.model {
        html += &format!(
            "<p>Kind <code>{}</code>; {}. {}</p>\n",
            model.kind.name(),
            escape(&model.to_string()),
            value_range(model)
        );
    }
    if !overview.assumed.is_empty() {
        html += &format!(
            "<p class=\"warning\">The model's files do not say how it is run, so this was assumed: <code>{}</code>. Compare it with the code \
             that trained the model. If the answers below look wrong, suspect these options and the order of the class names.</p>\n",
            escape(&overview.assumed.join(" "))
        );
    }
    section("As the model gets them", &html)
}

fn disagreements(overview: &Overview, figures: &mut Figures) -> String {
    let [all, sure] = overview.disagreement_counts;
    let has_students = overview.counts.steps.len() > 1 || all > 0;
    if !has_students {
        return String::new();
    }
    let (examples, words): (Vec<_>, Vec<_>) = overview.disagreements.iter().cloned().unzip();
    let caption = |at: usize, example: &_| {
        format!(
            "model: {}<br/>student: {}",
            figure::answer(example),
            short(&words[at])
        )
    };
    let html = format!(
        "<p>Both have answered the images of a random sample, and the table has the model's answers to those. They disagreed on {} of them. \
         On {}, the student was sure enough to answer; it makes such mistakes in its own rows too.</p>\n{}",
        count(all),
        count(sure),
        figures.row(&examples, caption)
    );
    section("Where student and model disagreed", &html)
}

fn grid(heads: &[&str], left: usize, rows: impl Iterator<Item = Vec<String>>) -> String {
    format!("<div class=\"wrap\">{}</div>", tables::grid(heads, left, rows))
}

fn errors(overview: &Overview) -> String {
    if overview.errors.is_empty() {
        return String::new();
    }
    let row = |(reason, files, name): &(String, u64, String)| {
        vec![escape(&format!("{reason:.400}")), short(name), count(*files)]
    };
    section(
        "Errors",
        &grid(
            &["reason", "such as", "files"],
            2,
            overview.errors.iter().map(row),
        ),
    )
}

fn classes(overview: &Overview) -> String {
    let counts = &overview.counts;
    let mut classes = Vec::from_iter(&counts.classes);
    classes.sort_by_key(|(_, images)| std::cmp::Reverse(**images));
    let row = |&(name, &images): &(&String, &u64)| {
        vec![
            short(name),
            count(images),
            percent(images as f64 / counts.rows as f64),
        ]
    };
    let more = classes.len().saturating_sub(CLASS_ROWS_MAX);
    let rest = (more > 0).then(|| {
        vec![format!(
            "{} rarer classes, which are not shown",
            count(more as u64)
        )]
    });
    if classes.is_empty() {
        return String::new();
    }
    section(
        "Classes",
        &grid(
            &["class", "images", "share"],
            1,
            classes.iter().take(CLASS_ROWS_MAX).map(row).chain(rest),
        ),
    )
}

fn groups(overview: &Overview, figures: &mut Figures) -> String {
    let answer = overview.package.answer();
    let group = |group: &Group| {
        let words = match &group.class {
            Some(_) if answer == Answer::Regions => ["largest", "smallest"],
            Some(_) => ["surest", "least sure"],
            None if group.highest.iter().all(|example| example.score == Some(0.0)) => ["at random"; 2],
            None => ["nearest to the threshold", "farthest from it"],
        };
        let name = group
            .class
            .as_deref()
            .map_or("<i>nothing found</i>".into(), short);
        let examples = [&group.highest[..], &group.lowest].concat();
        let caption = |at: usize, example: &imgcalc_jobs::predict::Example| {
            let score = example
                .score
                .filter(|_| words[0] != words[1])
                .map_or(String::new(), |score| format!(": {}", percent(score)));
            let step = example
                .cells
                .get("step")
                .and_then(|step| step.as_str())
                .filter(|step| *step != "model");
            let step = step.map_or(String::new(), |step| format!(", by {}", short(step)));
            format!("{}{score}{step}", words[usize::from(at >= group.highest.len())])
        };
        let images = if group.images == 1 { "image" } else { "images" };
        format!(
            "<h3>{name} <span class=\"quiet\">{} {images}</span></h3>\n{}",
            count(group.images),
            figures.row(&examples, caption)
        )
    };
    if overview.groups.is_empty() {
        return String::new();
    }
    let heading = if answer == Answer::Regions {
        "The largest and smallest regions of each class"
    } else {
        "The surest and least sure images of each class"
    };
    section(heading, &overview.groups.iter().map(group).collect::<String>())
}
