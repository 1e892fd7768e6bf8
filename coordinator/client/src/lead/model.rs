//! The confirmation of a model in words.

use super::confirmed::{self, about_avif, decision_word, worst_class};
use super::headline::{best_guess, described, headline};
use super::{SIZE, Summary, classes, compared, gain, points, python};
use crate::units::{self, grouped, percent};
use imgcalc_planning::confirm::result::{Confirmation, Contender, Winner};
use imgcalc_planning::methods::model::{GALLERY_MAX, Margin, ModelFindings};
use imgcalc_shared::model::{Answer, DetectorLoss};
use imgcalc_shared::task::Input;

/// If one answer has this share, few answers could change, and the test says little.
const COMMONEST_MAX: f64 = 0.9;
/// A classifier below this accuracy was probably given the wrong classes or preprocessing.
const ACCURACY_MIN: f64 = 0.5;

pub(super) fn lead(found: &Confirmation, model: &ModelFindings) -> Summary {
    let mut heads = vec![
        "stored as".into(),
        ">bytes".into(),
        ">decoding".into(),
        ">changed".into(),
    ];
    if model.labelled {
        heads.extend([format!(">{}", found.measure), ">difference".into()]);
    }
    heads.extend([">at worst".into(), "decision".into()]);
    if model.model.kind.detects() {
        heads.extend([">objects lost".into(), ">gained".into()]);
    }
    let mut shown = Vec::from_iter(confirmed::shown(found));
    if let Some(shrunk) = only_shrunk(found, model).filter(|shrunk| !shown.contains(shrunk)) {
        shown.insert(1, shrunk);
    }
    let has_advice = found.winner != Winner::Reference || found.best_guess.is_some();
    Summary {
        confirmed: true,
        gain: gain(found),
        breakdown: String::new(),
        headline: headline(found) + &about_classes(found, model),
        warnings: [
            warnings(found, model),
            classes::unprotected(found.used().comparison.as_ref().and(model.protection.as_ref()))
                .into_iter()
                .collect(),
            about_accuracy(
                (model.labelled && model.model.answer() == Answer::Class).then_some(found.reference.accuracy),
            ),
            causes(found, model),
            confirmed::warnings(found),
        ]
        .concat(),
        heads,
        rows: shown.into_iter().map(|one| row(one, model)).collect(),
        notes: notes(found, model),
        asides: Vec::new(),
        names: Vec::new(),
        code: if has_advice {
            python::lines(&model.model, found.featured().name, &model.package)
        } else {
            String::new()
        },
    }
}

/// What the recommendation does to the classes, and what they have ruled out; each line follows a line break.
fn about_classes(found: &Confirmation, model: &ModelFindings) -> String {
    let used = found.used();
    let Some(comparison) = &used.comparison else {
        return String::new();
    };
    let proved = comparison.classes.as_ref().map(|check| {
        format!(
            "With the same certainty, the recommendation {}. {}",
            classes::proved(check),
            classes::measured(check)
        )
    });
    let cheaper = found
        .finalists
        .iter()
        .filter(|one| one.is_cheaper_than(used, found.goal, true));
    let rejected = cheaper
        .filter_map(|one| {
            let own = one
                .comparison
                .as_ref()
                .filter(|own| own.difference_low > -found.lose)?;
            Some((one, own.classes.as_ref()?.obstacle()?))
        })
        .min_by(|a, b| a.0.bytes.total_cmp(&b.0.bytes))
        .map(|(one, own)| format!("A cheaper choice, {}, {}.", one.name, classes::objection(own)));
    let probabilities = model
        .model
        .has_probabilities()
        .then(|| classes::PROBABILITIES.into());
    [proved, rejected, probabilities]
        .into_iter()
        .flatten()
        .map(|line| format!("\n{line}"))
        .collect()
}

fn only_shrunk<'a>(found: &'a Confirmation, model: &ModelFindings) -> Option<&'a Contender> {
    found
        .finalists
        .iter()
        .find(|one| Some(one.name) == model.only_shrunk)
}

fn bytes(bytes: f64) -> String {
    grouped(bytes.round() as u64)
}

fn row(one: &Contender, model: &ModelFindings) -> Vec<String> {
    let own = one.comparison.as_ref();
    let effect = model.effect(one.name);
    let share = |share: f64| format!("{:.2} %", 100.0 * share.abs());
    let signed = |share: f64| format!("{:+.2}", 100.0 * share);
    let mut cells = vec![
        Some(own.map_or("your files".into(), |_| one.name.to_string())),
        Some(bytes(one.bytes)),
        Some(units::time(one.speed.time_us)),
        effect.map(|effect| {
            share(if model.labelled {
                effect.changed
            } else {
                effect.loss
            })
        }),
    ];
    if model.labelled {
        cells.extend([
            Some(percent(Some(one.accuracy))),
            own.map(|own| signed(own.difference)),
        ]);
    }
    cells.push(
        own.map(|own| own.difference_low)
            .map(if model.labelled { signed } else { share }),
    );
    cells.push(Some(
        own.map_or("reference", |own| decision_word(own.decision)).into(),
    ));
    if model.model.kind.detects() {
        cells.extend([
            effect.map(|effect| grouped(effect.objects_lost)),
            effect.map(|effect| grouped(effect.objects_gained)),
        ]);
    }
    cells.into_iter().map(Option::unwrap_or_default).collect()
}

fn warnings(found: &Confirmation, model: &ModelFindings) -> Vec<String> {
    // Objects of the same classes can still be in other places.
    let has_objects = 2 * model.objects > found.images.into();
    doubts(
        &model.assumed,
        if has_objects { 0.0 } else { model.commonest },
        model.are_frames,
    )
}

/// The arguments are those of [`ModelFindings`].
pub(super) fn doubts(assumed: &[String], commonest: f64, are_frames: bool) -> Vec<String> {
    let assumed = (!assumed.is_empty()).then(|| format!("The model's files do not say how it is run, so `{}` was assumed. If your code differs, this answer is not about it; give the right options.", assumed.join(" ")));
    let same = (commonest >= COMMONEST_MAX).then(|| format!("The model gives {} of the originals the same answer, so few could change. If that surprises you, check its preprocessing, and that the images suit it.", percent(Some(commonest))));
    let frames = are_frames.then(|| "The images look like frames of a few videos. The bound takes them as independent, so it may not hold for other videos; name each frame's video with `--group-column`.".into());
    assumed.into_iter().chain(same).chain(frames).collect()
}

/// Warns if a classifier has little accuracy to lose, because almost anything then holds.
pub(super) fn about_accuracy(accuracy: Option<f64>) -> Vec<String> {
    let warning = |low: f64| {
        format!(
            "Your model scores only {} on your own files, so a limit on accuracy protects little. Check its preprocessing, and \
             that `--model-classes` has the order of its outputs.",
            percent(Some(low))
        )
    };
    accuracy
        .filter(|own| *own <= ACCURACY_MIN)
        .map(warning)
        .into_iter()
        .collect()
}

/// Why nothing cheaper holds, if the changes show that.
fn causes(found: &Confirmation, model: &ModelFindings) -> Vec<String> {
    if found.winner != Winner::Reference && found.used().name.input() != Input::Pixels {
        return Vec::new();
    }
    let cheaper = model.tested.iter().filter(|one| one.bytes < found.used().bytes);
    let safest = model
        .tested
        .iter()
        .filter(|one| one.changed > 0.0)
        .min_by(|a, b| a.changed.total_cmp(&b.changed));
    let rules = model.model.rules;
    let unsure = safest.filter(|one| one.unsure >= Some(0.5) && !rules.abstains).map(|one| {
let [changed, unsure] = [Some(one.changed), one.unsure].map(percent);
format!("Even {} changes {changed} of the answers, and the model was less than 50 % sure of {unsure} of those. With `--threshold 0.5`, an answer counts only from that confidence.", one.name) });
    let within = cheaper.filter(|one| one.object_loss.is_some_and(|loss| loss <= found.lose));
    let objects = within.min_by(|a, b| a.bytes.total_cmp(&b.bytes)).or(safest);
    let objects = objects.filter(|one| one.object_loss.is_some() && rules.loss == DetectorLoss::Images).map(|one| {
let [lost, gained, all] = [one.objects_lost, one.objects_gained, model.objects].map(grouped);
format!("One changed object fails its whole image. By objects, {} ({} bytes) changes {}: it loses {lost} of {all}, and gains {gained}. `--loss objects` puts the bound on that share.", one.name, bytes(one.bytes), percent(one.object_loss)) });
    unsure.into_iter().chain(objects).collect()
}

fn notes(found: &Confirmation, model: &ModelFindings) -> Vec<String> {
    let guess = best_guess(found)
        .filter(|_| found.winner != Winner::Reference)
        .map(|(name, rest)| format!("A cheaper best guess is {name}. {rest}"));
    let margin = |one: &Margin| {
        format!(
            "{} %: {} ({} bytes)",
            points(one.lose),
            one.choice.name,
            bytes(one.choice.bytes)
        )
    };
    let margins = (!model.other_margins.is_empty()).then(|| {
        format!(
            "Estimates for another `--lose`, from the {} images for choosing. {}.",
            grouped(model.choice_images.into()),
            Vec::from_iter(model.other_margins.iter().map(margin)).join("; ")
        )
    });
    let threshold = model.model.threshold;
    let claim = match model.model.answer() {
Answer::Class if model.model.rules.abstains => format!("An answer is the most probable class if that reaches `--threshold {threshold}`, and otherwise none."),
Answer::Labels => format!("An answer changes if any label crosses `--threshold {threshold}`."),
Answer::Numbers => format!("An answer changes if any value moves by more than `--tolerance {}`.", model.model.rules.tolerance.unwrap_or(0.0)),
Answer::Regions => "An image loses 1 minus the mean IoU of the classes that it has before or after. A small class counts as much as a large one.".into(),
Answer::Text => "An answer is the decoded text. It changes if any character does.".into(),
Answer::Objects if model.labelled => "mAP@50 compares upright boxes with the annotated ones, for up to 100 objects an image with a score of at least 0.05.".into(),
Answer::Objects if model.model.partial_loss().is_some() => format!("An image loses (lost + gained) ÷ (kept + lost + gained) objects at `--threshold {threshold}`, or nothing if it has none. The originals have {} objects.", grouped(model.objects)),
        Answer::Class if model.labelled => worst_class(found.featured()),
        Answer::Class => {
            "An answer is the most probable class. Accuracy cannot fall by more than the share that changes."
                .into()
        }
        Answer::Neighbour => {
            format!("An answer is the nearest of up to {GALLERY_MAX} other originals, by cosine.")
        }
        Answer::Objects => format!(
            "An image's answer changes if any object is lost or gained at `--threshold {}`. The originals have {} objects.",
            model.model.threshold,
            grouped(model.objects)
        ),
    };
    let unused = model
        .unused_labels
        .as_ref()
        .map(|why| format!("The labels are not used: {why}."));
    let whole = if model.model.whole.is_some() {
        " The whole image is stored, so sizes are those of a typical one; a format stretches all to one size."
    } else if model.model.whole_files {
        " Ordinary files keep the whole image and were tested through these steps, so their sizes are those of a typical one. In estimates and curves, they store only the model's input, as a format does."
    } else {
        ""
    };
    let method = [
        format!("Preprocessing: {}.{whole}", model.model),
        "The images must be new to the model, and like those that it will get: it is surer of those that it has learned from. Decoding includes resizing, on one core; the model's own time does not change.".into(),
    ];
    [savings(found, model), against_files(found, model)]
        .into_iter()
        .chain(guess)
        .chain(margins)
        .chain([claim])
        .chain(unused)
        .chain(method)
        .collect()
}

fn savings(found: &Confirmation, model: &ModelFindings) -> String {
    let own = found.featured();
    let Some(shrunk) = only_shrunk(found, model) else {
        let shrinking = if found.rival.is_some() {
            "Shrinking to the model's input saves nothing, because your images are no larger. "
        } else {
            ""
        };
        return format!(
            "{shrinking}As {}, the images are {}.",
            own.name,
            compared(own.bytes, found.reference.bytes, SIZE)
        );
    };
    format!(
        "Shrinking to the model's input alone makes your files {} ({}, about as they are written). Against that, {} is {}.",
        compared(shrunk.bytes, found.reference.bytes, SIZE),
        described(shrunk),
        own.name,
        compared(own.bytes, shrunk.bytes, SIZE)
    )
}

/// The bytes of the rival that can be compared with a format's, after a space. Empty if the table shows them.
pub(super) fn one_geometry(found: &Confirmation) -> String {
    let sentence = |rival: &Contender| {
        let alike = rival
            .input_bytes
            .filter(|alike| (alike - rival.bytes).abs() >= 1.0)?;
        Some(format!(
            " Ordinary files keep the image's proportions and borders. With the pixels that a format stores, {} takes about {} bytes; `--store input` tests that.",
            rival.name,
            bytes(alike)
        ))
    };
    found.rival.as_ref().and_then(sentence).unwrap_or_default()
}

fn against_files(found: &Confirmation, model: &ModelFindings) -> String {
    let equal = model.equal_distance.map_or(String::new(), |[formats, files]| {
        format!(
            " With the same pixels and equally changed outputs, formats take about {} bytes and ordinary files {}.",
            bytes(formats),
            bytes(files)
        )
    });
    let avif = found
        .rival
        .as_ref()
        .map_or(" No ordinary files were compared.", |rival| {
            about_avif(found, rival)
        });
    format!("{}{}{equal}{avif}", about_codebook(found), one_geometry(found))
}

fn about_codebook(found: &Confirmation) -> String {
    format!(
        "The format's files share one header, a codebook; without it they take {} bytes.",
        bytes(found.format.file_bytes)
    )
}
