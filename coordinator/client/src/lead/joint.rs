//! The answer of a joint search in words.

use super::headline::{basis, described};
use super::{Summary, confirmed, recipe, tournament};
use crate::units::{self, grouped, percent};
use imgcalc_planning::confirm::joint::{JointFindings, SearchKind};
use imgcalc_planning::confirm::result::{Confirmation, Winner};
use imgcalc_shared::task::{Files, Storage};

pub(super) fn lead(found: &Confirmation, joint: &JointFindings) -> Summary {
    let mut lead = confirmed::lead(found);
    let net = found
        .recipes
        .as_ref()
        .map_or(String::new(), |recipes| recipe::described_joint(&recipes.used));
    if let Some(limit_us) = joint.time_us_max {
        lead.headline = within_time(found, joint, &net, limit_us);
        if !joint.admits(found.used().speed.time_us) {
            lead.warn_aside(
                "It was within the time when it was chosen, but not in the last timing. `imgcalc profile measure` times it again.".into(),
            );
        } else if found.used().speed.time_us > limit_us {
            lead.headline += " Its time is above the limit by less than timings vary.";
        }
        // No loss was asked for, so the rows say which net they have instead of whether they hold.
        if let Some(column) = lead.heads.iter().position(|head| head == "decision") {
            lead.heads[column] = "net".into();
            for (row, contender) in lead.rows.iter_mut().zip(confirmed::shown(found)) {
                let is_found = found.has_two_recipes() && contender.comparison.is_some();
                row[column] = if is_found { "found" } else { "the spec's" }.into();
            }
        }
    } else {
        lead.headline +=
            &format!(" Your files were tested with the spec's own net, and the others with {net}.");
    }
    match &joint.tournament {
        Some(standings) => tournament::add(&mut lead, found, standings),
        None => lead.headline += &searched(joint),
    }
    if found.is_useless() {
        // Programs read this field, so it stays.
        lead.gain = "Nothing is gained.".into();
        lead.asides.push(confirmed::only_guesses(found.used(), found));
        lead.headline = tournament::useless(&found.measure, found.used().accuracy, found.guessing);
    }
    if joint.images_seen < joint.reference_images_wanted {
        lead.warn_aside(format!(
            "The budget trained the winner on only {} images in all epochs together. A larger --budget continues.",
            grouped(joint.images_seen)
        ));
    }
    if joint.has_short_reference() && joint.tournament.is_some() {
        lead.asides.push(confirmed::only_guesses(&found.reference, found));
        lead.warn_aside(format!(
            "The reference is there for its time. It has seen only {} images, so the difference to it proves nothing.",
            grouped(joint.reference_images_seen)
        ));
    } else if joint.has_short_reference() {
        lead.warnings.push(format!(
            "The budget trained the reference on only {} of the {} images that its epochs have. With all, it may be more accurate \
             than shown, so no limit on the loss is proved.",
            grouped(joint.reference_images_seen),
            grouped(joint.reference_images_wanted)
        ));
    }
    lead
}

fn within_time(found: &Confirmation, joint: &JointFindings, net: &str, limit_us: f64) -> String {
    let used = found.used();
    let limit = units::budget(limit_us, joint.time);
    let advice = match found.winner {
        Winner::Format => format!(
            "Use {}, at {}×{} pixels, and {net}",
            used.name, used.size.height, used.size.width
        ),
        Winner::Rival => format!("Use ordinary files, {}, and {net}", described(used)),
        Winner::Reference if found.scaled || used.name != Storage::Files(Files::Source) => format!(
            "Use the spec's net, on your images as PNG files of {}×{} pixels",
            used.size.height, used.size.width
        ),
        Winner::Reference => "Keep your files and the spec's net".into(),
    };
    // A reference that was hardly trained proves nothing.
    let comparison = used.comparison.as_ref().filter(|_| !joint.has_short_reference());
    let unseen = format!(" on {} unseen images", grouped(found.images.into()));
    let difference = comparison.map_or(unseen, |comparison| {
        format!(
            ", which is {:+.1} points against the reference, and {:+.1} at worst {}",
            100.0 * comparison.difference,
            100.0 * comparison.difference_low,
            basis(found)
        )
    });
    let is_outdone =
        joint.tournament.is_none() && found.finalists.iter().any(|other| other.accuracy > used.accuracy);
    let choice = if is_outdone {
        " The validation images chose it, before that test."
    } else {
        ""
    };
    let timed_on = found
        .serving
        .map_or(String::new(), |serving| format!(" on {serving}"));
    format!(
        "{advice}. That takes {} an image{timed_on}, where {limit} is allowed.{} Its {} is {}{difference}.{choice}",
        units::time(used.speed.time_us),
        on_source(found, joint),
        found.measure,
        percent(Some(used.accuracy))
    )
}

/// A sentence after a space, on the time for images that were not converted; empty if that is the time that was given.
fn on_source(found: &Confirmation, joint: &JointFindings) -> String {
    let used = found.used();
    match used.on_source_us {
        _ if used.name == Storage::Files(Files::Source) => String::new(),
        Some(us) if !joint.admits(us) => format!(
            " On your files as they are, it takes {}, so only converted images meet the limit.",
            units::time(us)
        ),
        Some(us) => format!(" On your files as they are, it takes {}.", units::time(us)),
        None => {
            " That is for converted images; your files as they are must first be decoded and resized.".into()
        }
    }
}

/// Sentences on what was searched and what was not, each after a space.
fn searched(joint: &JointFindings) -> String {
    let counts = [
        (joint.formats, "formats with the spec's net"),
        (joint.nets, "pairs of a net and a format"),
        (joint.trials, "sets of hyper-parameters"),
    ];
    let compared = counts
        .iter()
        .filter(|(count, _)| *count > 1)
        .map(|(count, what)| format!("{count} {what}"));
    let left_out = joint.left_out.iter().map(|kind| match kind {
        SearchKind::Formats => "the chain of formats".to_string(),
        SearchKind::Nets => "a choice among nets".into(),
        SearchKind::Hyper => "a search over hyper-parameters".into(),
    });
    let sentence = |start: &str, parts: Vec<String>, between: &str| {
        if parts.is_empty() {
            String::new()
        } else {
            format!(" {start} {}.", parts.join(between))
        }
    };
    sentence("The search compared", compared.collect(), ", then ")
        + &sentence("The budget did not pay for", left_out.collect(), " or ")
}
