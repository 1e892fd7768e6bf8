//! The first sentences about a confirmation.

use super::{allowed_points, classes, points};
use crate::units::grouped;
use imgcalc_planning::confirm::result::{Comparison, Confirmation, Contender, Decision, Winner};
use imgcalc_program::printable;
use imgcalc_shared::format::Size;
use imgcalc_shared::task::{Encoding, FileType, Files, Storage};

pub(super) fn headline(found: &Confirmation) -> String {
    let (advice, reasons) = advice(found);
    if !found.scaled {
        return format!("{advice}. {reasons}");
    }
    let Size { height, width } = found.size;
    format!(
        "{advice}, but note that the reference was scaled to {height}×{width} pixels, and this loss was not measured. {reasons}"
    )
}

/// What to do, without a full stop, and the sentences that say why.
fn advice(found: &Confirmation) -> (String, String) {
    let protection = found.model.as_ref().and_then(|model| model.protection.as_ref());
    if let Some(why) = classes::lacking(protection, found.images) {
        return ("Keep your files".into(), why);
    }
    let format = found.format.name;
    let own = &found.comparison;
    let verdict = match own.decision {
        _ if !found.format.beats_guessing => "is no better than guessing",
        Decision::Holds if found.used().input_bytes.is_some() && found.format.bytes < found.used().bytes => {
            "costs no less for the same pixels"
        }
        Decision::Holds => "costs no less",
        Decision::Fails => "loses too much",
        Decision::Undecided => "is undecided",
    };
    let used = found.used();
    match (found.winner, &used.comparison, best_guess(found)) {
        (Winner::Format, ..) => (format!("Use {format}"), format!("It {}.", loss(own, found))),
        (Winner::Rival, Some(theirs), _) => (
            format!("Use ordinary files: {}", described(used)),
            format!(
                "That {}. The best format, {format}, {verdict}.",
                loss(theirs, found)
            ),
        ),
        (.., Some((name, reasons))) => (
            "Keep your files".into(),
            format!("Nothing cheaper is proved. The best guess is {name}. {reasons}"),
        ),
        _ => (
            "Keep your files".into(),
            format!("The best format, {format}, {verdict}. It {}.", loss(own, found)),
        ),
    }
}

/// Its name, and sentences on what is known about it.
pub(super) fn best_guess(found: &Confirmation) -> Option<(String, String)> {
    let guess = found.best_guess?;
    let (one, own) = found.most_promising()?;
    let unit = if counts_changes(found) { " %" } else { "" };
    let proved = if guess.loss_proved < 1.0 && counts_changes(found) {
        format!(
            "It is proved to change at most {} % of {}",
            points(guess.loss_proved),
            what_changes(found)
        )
    } else if guess.loss_proved < 1.0 {
        format!(
            "It is proved to lose at most {} points",
            points(guess.loss_proved)
        )
    } else {
        "No limit to its loss is proved".into()
    };
    let more = if found.groups.is_some() {
        "Images of more groups"
    } else {
        "More images"
    };
    let outlook = if guess.likely_holds {
        "confirm than refute"
    } else {
        "refute than confirm"
    };
    let needed = match own.images_needed {
        Some(images) => format!("; about {} images would decide it", grouped(images)),
        None if own.difference_low > -found.lose => {
            "; it is held back by a finalist that was tested before it".into()
        }
        None if guess.loss_proved >= 1.0 => String::new(),
        None if found.seeds > 1 => ", but only with more seeds".into(),
        None => ", but it is very close to the limit".into(),
    };
    let picked = if points(guess.loss_proved) == points(own.difference_low) {
        String::new()
    } else {
        format!(
            " Its bound is wider than in the table, because it was picked from {} finalists after the test.",
            found.finalists.len()
        )
    };
    Some((
        described(one),
        format!(
            "{proved}, where {}{unit} is allowed {}. As measured, it {}. {more} would more likely {outlook} it{needed}.{picked}",
            allowed_points(found.lose),
            basis(found),
            difference(own, found)
        ),
    ))
}

fn counts_changes(found: &Confirmation) -> bool {
    found.model.as_ref().is_some_and(|model| !model.labelled)
}

fn what_changes(found: &Confirmation) -> String {
    let part = found.model.as_ref().and_then(|own| own.model.partial_loss());
    part.map_or("the answers".into(), |part| format!("{part} on average"))
}

/// What follows a number of images, if some of them share a group.
pub(super) fn in_groups(images: u32, groups: Option<usize>) -> String {
    let groups = groups.filter(|&groups| groups < images as usize);
    groups.map_or(String::new(), |groups| {
        format!(" in {} groups", grouped(groups as u64))
    })
}

pub(super) fn basis(found: &Confirmation) -> String {
    let images = if found.unseen {
        "unseen images"
    } else {
        "images that were also used to choose"
    };
    let groups = in_groups(found.images, found.groups);
    let net = if found.model.is_some() {
        "your model as it is"
    } else if found.joint.is_some() {
        "each net with its own training"
    } else {
        "equal training"
    };
    let unread = found.model.as_ref().filter(|model| !model.unread.is_empty());
    let unread = unread.map_or(String::new(), |model| {
        format!("; not compared: {}", printable(model.unread.join(", ")))
    });
    format!(
        "(95 %, {} {images}{groups}, {net}{unread})",
        grouped(found.images.into())
    )
}

fn difference(comparison: &Comparison, found: &Confirmation) -> String {
    if counts_changes(found) {
        return format!(
            "changes {} % of {}",
            points(comparison.difference),
            what_changes(found)
        );
    }
    let reference = match found.reference.name {
        _ if found.model.is_some() => "your files".into(),
        name if name.input().codec().is_some() => described(&found.reference),
        _ if found.scaled => "the scaled images".into(),
        Storage::Files(Files::Source) => "your JPEG files".into(),
        _ => "your files".into(),
    };
    let verb = if comparison.difference > 0.0 {
        "gains"
    } else {
        "loses"
    };
    let is_map = found.model.as_ref().is_some_and(|own| own.model.needs_boxes());
    let measure = if is_map { " of mAP@50" } else { "" };
    format!(
        "{verb} {} points{measure} against {reference}",
        points(comparison.difference)
    )
}

/// The difference and its bound, to follow a subject.
pub(super) fn loss(comparison: &Comparison, found: &Confirmation) -> String {
    let unit = if counts_changes(found) { " %" } else { "" };
    let check = comparison.classes.as_ref();
    if let Some(own) = check
        .and_then(|check| check.obstacle())
        .filter(|_| comparison.difference_high >= -found.lose)
    {
        return format!(
            "{}, and {}",
            difference(comparison, found),
            classes::objection(own)
        );
    }
    let allowed = allowed_points(found.lose) + unit;
    let bound = match comparison.decision {
        // The sequence of tests proves the allowed loss, not the bound of the finalist at which it stopped.
        Decision::Holds if comparison.difference > 0.0 => format!("and loses at most {allowed}"),
        Decision::Holds => format!("and at most {allowed}"),
        Decision::Fails => format!(
            "and at least {}{unit} where {allowed} is allowed",
            points(comparison.difference_high)
        ),
        Decision::Undecided if counts_changes(found) => {
            format!("but may change more than the {allowed} allowed")
        }
        Decision::Undecided => format!("but may lose more than the {allowed} allowed"),
    };
    format!("{}, {bound} {}", difference(comparison, found), basis(found))
}

/// A format, or ordinary files with the settings that make them.
pub(super) fn described(one: &Contender) -> String {
    let Storage::Files(Files::Encoded(Encoding { codec, .. })) = one.name else {
        return one.name.to_string();
    };
    let facts = codec.facts();
    let Some((title, _)) = facts.file_type.map(FileType::names) else {
        return one.name.to_string();
    };
    let quality = codec.quality().map(|quality| format!(" of quality {quality}"));
    let files = format!("{title}{}{}", quality.unwrap_or_default(), facts.variant);
    format!("{files} at {}×{} pixels", one.size.height, one.size.width)
}
