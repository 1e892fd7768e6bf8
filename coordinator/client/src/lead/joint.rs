//! The answer of a joint search in words.

use super::headline::{basis, described};
use super::{Summary, confirmed, recipe};
use crate::units::{self, grouped, percent};
use imgcalc_planning::confirm::result::{Confirmation, Winner};
use imgcalc_planning::methods::joint::findings::{JointFindings, SearchKind};

pub(super) fn lead(found: &Confirmation, joint: &JointFindings) -> Summary {
    let mut lead = confirmed::lead(found);
    let net = found
        .recipes
        .as_ref()
        .map_or(String::new(), |recipes| recipe::described_joint(&recipes.used));
    if let Some(limit_us) = joint.time_us_max {
        lead.headline = within_time(found, &net, &units::budget(limit_us, joint.time));
        if !joint.admits(found.used().speed.time_us) {
            lead.warnings.push(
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
    lead.headline += &searched(joint);
    if joint.images_seen < joint.reference_images_wanted {
        lead.warnings.push(format!(
            "The budget trained the winner on only {} images in all epochs together. A larger --budget continues.",
            grouped(joint.images_seen)
        ));
    }
    if joint.has_short_reference() {
        lead.warnings.push(format!(
            "The budget trained the reference on only {} of the {} images that its epochs have. With all, it may be more accurate \
             than shown, so no limit on the loss is proved.",
            grouped(joint.reference_images_seen),
            grouped(joint.reference_images_wanted)
        ));
    }
    lead
}

fn within_time(found: &Confirmation, net: &str, limit: &str) -> String {
    let used = found.used();
    let advice = match found.winner {
        Winner::Format => format!(
            "Use {}, at {}×{} pixels, and {net}",
            used.name, used.size.height, used.size.width
        ),
        Winner::Rival => format!("Use ordinary files, {}, and {net}", described(used)),
        Winner::Reference => "Keep your files and the spec's net".into(),
    };
    let difference = used.comparison.as_ref().map_or(String::new(), |comparison| {
        format!(
            ", which is {:+.1} points against the reference, and {:+.1} at worst {}",
            100.0 * comparison.difference,
            100.0 * comparison.difference_low,
            basis(found)
        )
    });
    let is_outdone = found.finalists.iter().any(|other| other.accuracy > used.accuracy);
    let choice = if is_outdone {
        " The validation images chose it, before that test."
    } else {
        ""
    };
    format!(
        "{advice}. That takes {} an image, where {limit} is allowed. Its {} is {}{difference}.{choice}",
        units::time(used.speed.time_us),
        found.measure,
        percent(Some(used.accuracy))
    )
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
