//! The answer of a search for a faster model, in words.

use imgcalc_planning::confirm::GROUPS_MIN;
use imgcalc_planning::confirm::cascade::WORTHWHILE;
use imgcalc_planning::confirm::recall::images_needed;
use imgcalc_planning::methods::students::{Limit, Measurements, PathFacts, Proved, Speedup, Timed};
use imgcalc_program::printable;
use imgcalc_shared::model::AUDIT_SHARE;

use super::{SIZE, Summary, classes, compared, confirmed, model, points};
use crate::table::Table;
use crate::units::{self, NONE, grouped, percent};

pub(super) fn lead(found: &Speedup) -> Summary {
    let steps = found.best.iter().flat_map(|best| &best.steps);
    let unread =
        (!found.unread.is_empty()).then(|| format!("The bound does not cover {}.", found.unread.join(", ")));
    let disturbed = found.measured.iter().filter(|own| own.is_disturbed).map(|_| {
        "Other work disturbed the times, and may have changed the choice. On a quiet machine, `imgcalc profile measure BUILD` measures them again.".into()
    });
    let left_out = found
        .left_out
        .iter()
        .map(|what| format!("The search went without {what}."));
    let [learning, choice] =
        [found.learning_images, found.choice_images].map(|images| grouped(images.into()));
    let learned = if found.students.is_empty() {
        String::new()
    } else if !found.has_earlier_students {
        format!("Students learned the model's answers to {learning} images. ")
    } else if found.learning_images == 0 {
        "The students of the earlier search still pay on images that are new to them, so nothing was trained. ".into()
    } else {
        format!(
            "The students of the earlier search gained clearly less on the new images, so they learned on from {learning} images. "
        )
    };
    Summary {
        confirmed: true,
        headline: found
            .best
            .as_ref()
            .map_or_else(|| nothing_pays(found), |best| gain(found, best)),
        warnings: [
            classes::unprotected(found.best.as_ref().and(found.protection.as_ref()))
                .into_iter()
                .collect(),
            model::doubts(&found.assumed, found.commonest, found.are_frames),
            model::about_accuracy(found.accuracy.filter(|_| !found.students.is_empty())),
            confirmed::about_images(found.groups.filter(|groups| *groups < GROUPS_MIN), found.looks),
            unread.into_iter().chain(disturbed).chain(left_out).collect(),
        ]
        .concat(),
        heads: found
            .best
            .iter()
            .flat_map(|_| ["step", ">its net takes", ">it answers"])
            .map(String::from)
            .collect(),
        rows: steps
            .map(|step| {
                vec![
                    step.name.clone(),
                    units::time(step.net_us),
                    percent(Some(step.answers)),
                ]
            })
            .collect(),
        notes: vec![
            format!(
                "{learned}The steps were chosen on {choice} images, and tested on others. Those must be new to the model, and like the ones that it will get."
            ),
            method(found),
        ],
        ..Summary::default()
    }
}

/// How the times were found.
fn method(found: &Speedup) -> String {
    let hardware = &found.hardware;
    let audit = format!(
        "an audit of {} of any students' answers",
        percent(Some(AUDIT_SHARE))
    );
    let Some(measured) = &found.measured else {
        return format!(
            "The times are estimates: sums of those of the steps on one thread of {hardware}, with decoding and {audit}."
        );
    };
    let clock = match measured.on_source.times.conditions.decoders {
        None => format!("They are CPU times of one thread of {hardware}."),
        Some(cores) => format!(
            "They are wall-clock times on {hardware}, with `threads={cores}` and, except for single images, two threads that call it. \
             Your model had ONNX Runtime's defaults."
        ),
    };
    format!(
        "The predictor was timed from files to answers, with {audit}, in turns with your unchanged model. {clock}"
    )
}

/// Such as "with 32 images at once".
pub fn at_once(images: u32) -> String {
    if images == 1 {
        "for single images".into()
    } else {
        format!("with {} images at once", grouped(images.into()))
    }
}

/// The figure for single images, and where the time goes. `is_kept` says that the user should keep their model.
fn about_times(measured: &Measurements, is_kept: bool) -> String {
    let own = &measured.on_source;
    let [start, subject] = if is_kept {
        ["They are", "they are"]
    } else {
        ["It is", "it is"]
    };
    let mut text = format!("{start} limited by {} ({}).", limit(own.limit), parts(own));
    let single = &measured.single;
    if measured.batch > 1 {
        text += &format!(
            " For single images, {subject} {:.1}× as fast, limited by {}.",
            single.speedup,
            limit(single.limit)
        );
        if is_kept && single.speedup * WORTHWHILE >= 1.0 {
            text += " If you get your images one at a time, run `imgcalc find` again with `--batch 1`.";
        }
    }
    if let Some(images) = measured
        .fixed_batch
        .filter(|_| measured.on_source.times.students_us > 0.0)
    {
        text += &format!(
            " Your model's file takes exactly {images} images, so one unsure image costs as much as {images}, and so does a single one without students; export it with a free batch size, or give more images at once."
        );
    }
    text
}

fn parts(timed: &Timed) -> String {
    let parts = timed.parts().into_iter().filter(|(_, share)| *share > 0.0);
    let parts: Vec<String> = parts
        .map(|(own, share)| {
            format!(
                "{} {:.0} %",
                limit(own).rsplit(' ').next().unwrap_or_default(),
                100.0 * share
            )
        })
        .collect();
    parts.join(", ")
}

fn limit(limit: Limit) -> &'static str {
    match limit {
        Limit::Decoding => "decoding",
        Limit::Students => "the students",
        Limit::Model => "your model",
    }
}

fn gain(found: &Speedup, best: &Proved) -> String {
    let own = &best.on_source;
    let recall = best
        .classes
        .as_ref()
        .map_or(String::new(), |check| format!(", and {}", classes::proved(check)));
    let mut lines = vec![
        format!(
            "Your model can be {:.1}× as fast on your files as they are: {} an image instead of {}{}.",
            own.speedup,
            units::time(own.time_us),
            units::time(found.model_us),
            found
                .measured
                .as_ref()
                .map_or(String::new(), |own| format!(", {}", at_once(own.batch))),
        ),
        format!(
            "With 95 % certainty, it {}{recall}. On {}, {}.",
            at_most(found),
            tested(found, "new"),
            measured(found, own)
        ),
    ];
    lines.splice(1..1, found.measured.iter().map(|own| about_times(own, false)));
    lines.extend(found.search_seconds.zip(repaid_after(found)).map(|(seconds, images)| {
        format!(
            "The search took {} of its workers' time, and has paid for itself after about {images} images.",
            units::duration(seconds)
        )
    }));
    lines.extend(classes::suspects(found.protection.as_ref()));
    lines.extend(best.classes.iter().map(classes::measured));
    lines.extend(classes::deferred(&best.deferred));
    lines.extend(classes::watched(&best.watched));
    lines.extend(obstacle(found));
    lines.extend(
        best.worst_class
            .iter()
            .filter(|_| best.classes.is_none())
            .map(|class| {
                format!(
                    "The class that loses most is “{}”: {} of its {} images.",
                    printable(&class.name),
                    class.lost,
                    class.images
                )
            }),
    );
    lines.push(match &best.converted {
        Some(own) if !best.pays_to_convert() => format!(
            "Keep your files: converted ones make it {:.1}× as fast, which is not worth converting them.",
            own.speedup
        ),
        Some(own) => format!(
            "Converted files are {}, and make it {:.1}× as fast within the same limits.",
            compared(own.bytes, found.source_bytes, SIZE),
            own.speedup,
        ),
        None => "Keep your files: converting them was not shown to save more time within that loss.".into(),
    });
    if found.protection.is_some() || !found.students.is_empty() {
        lines.push(classes::PROBABILITIES.into());
    }
    lines.join("\n")
}

/// The number of images after which the search has paid for itself, rounded up to two digits.
pub(super) fn repaid_after(found: &Speedup) -> Option<String> {
    let images = found.repaid_after()?;
    let unit = 10_f64.powf((images.log10().floor() - 1.0).max(0.0));
    Some(grouped(((images / unit).ceil() * unit) as u64))
}

/// The sequence of tests proves the limit, and not the lower bound of the cascade that was picked.
pub(super) fn at_most(found: &Speedup) -> String {
    super::at_most(found.lose, found.labelled, &found.measure)
}

pub(super) fn tested(found: &Speedup, kind: &str) -> String {
    let groups = super::headline::in_groups(found.images, found.groups);
    format!("{} {kind} images{groups}", grouped(found.images.into()))
}

fn obstacle(found: &Speedup) -> Option<String> {
    let why = classes::objection(found.obstacle.as_ref()?);
    Some(format!("A faster choice {why}; `--protect none` would allow it."))
}

pub(super) fn measured(found: &Speedup, own: &PathFacts) -> String {
    if !found.labelled {
        return format!("it changed {} %", points(own.loss));
    }
    let verb = if own.loss < 0.0 { "gained" } else { "lost" };
    format!(
        "it {verb} {} points, and changed {} % of the answers",
        points(own.loss),
        points(own.changed)
    )
}

fn nothing_pays(found: &Speedup) -> String {
    if let Some(measured) = &found.measured {
        return format!(
            "Keep your model as it is: the fastest steps that hold were measured at {:.2}× its speed, {}. {} With decoding, the model takes {} an image.",
            measured.on_source.speedup,
            at_once(measured.batch),
            about_times(measured, true),
            units::time(found.model_us)
        );
    }
    let of_classes = classes::lacking(found.protection.as_ref(), found.images).or_else(|| {
        let reasons = classes::suspects(found.protection.as_ref())
            .into_iter()
            .chain(obstacle(found));
        reasons.reduce(|first, second| format!("{first} {second}"))
    });
    if let Some(why) = of_classes {
        return format!(
            "Keep your model as it is: nothing faster was shown to keep its classes. {why} The model takes {} an image.",
            units::time(found.model_us)
        );
    }
    let why = if found.expected * WORTHWHILE >= 1.0 {
        format!(
            "{:.1}× looked possible, but {} did not prove it; that takes at least {} independent ones, and usually more. Add some, or raise `--lose`.",
            found.expected,
            tested(found, "test"),
            grouped(images_needed(1.0 - found.lose).into())
        )
    } else {
        "All that was tried loses more, or saves less than a tenth of the time.".into()
    };
    format!(
        "Keep your model as it is: nothing was shown to be faster while it {}. {why} The model takes {} an image.",
        at_most(found),
        units::time(found.model_us)
    )
}

/// What a table of labels might gain, or what it still lacks. `None` if no image needs a label.
pub fn about_labels(found: &Speedup) -> Option<String> {
    // Labels change neither what a class loses, nor how many images are independent.
    let is_hopeless = found.obstacle.is_some()
        || found.protection.iter().any(|own| !own.lacking.is_empty())
        || found
            .groups
            .is_some_and(|groups| groups < images_needed(1.0 - found.lose) as usize);
    if found.best.is_none() && is_hopeless {
        return None;
    }
    let images = (!found.disputed.is_empty()).then(|| grouped(found.disputed.len() as u64))?;
    let Some(hoped) = found.with_labels else {
        return Some(format!(
            "{images} disputed images have no label yet, so a changed answer to them counts as wrong."
        ));
    };
    let proved = found.best.as_ref().map_or(1.0, |best| best.on_source.speedup);
    let is_held_by_a_class =
        found.obstacle.is_some() && found.best.iter().all(|best| best.deferred.is_empty());
    if hoped * WORTHWHILE < proved || is_held_by_a_class {
        return Some(format!(
            "Labels would probably not make it faster. To prove its accuracy instead, label the disputed images ({images})."
        ));
    }
    Some(format!(
        "With labels, about {hoped:.1}× might hold within {} points of accuracy. Only the {images} images with disputed answers need one.",
        points(found.lose)
    ))
}

/// Everything that competed, each alone on the images for choosing.
pub fn tried(found: &Speedup) -> Table {
    let students = found.students.iter().map(|one| {
        vec![
            one.name.clone(),
            format!("{:.4}", one.learning_rate),
            one.epochs.to_string(),
            percent(Some(1.0 - one.agreement)),
            one.net_us.map_or("stopped".into(), units::time),
        ]
    });
    let variants = found.variants.iter().map(|one| {
        vec![
            one.last.to_string(),
            NONE.into(),
            NONE.into(),
            percent(Some(one.changed)),
            units::time(one.net_us),
        ]
    });
    Table {
        heads: [
            "tried alone",
            ">learning rate",
            ">epochs",
            ">changed",
            ">its net takes",
        ]
        .map(String::from)
        .into(),
        rows: students.chain(variants).collect(),
    }
}
