//! The key facts of a search for a format and a net within a time.

use super::{KeyFacts, compared_size, whole_bytes};
use crate::lead::headline::{described, in_groups};
use crate::lead::{reading, speedup, tournament};
use crate::units::{self, grouped, percent};
use imgcalc_coordinator::view::BuildView;
use imgcalc_planning::confirm::joint::JointFindings;
use imgcalc_planning::confirm::result::{Confirmation, Contender, Winner};
use imgcalc_planning::confirm::standings::{Link, Standings};
use imgcalc_planning::explore::BestSoFar;
use imgcalc_planning::net_errors::Errors;
use imgcalc_planning::plan::Plan;
use imgcalc_program::printable;
use imgcalc_shared::format::Size;
use imgcalc_shared::task::{Codec, Files, Storage};
use imgcalc_shared::training::Net;

/// The most that a smaller storage may lose if the answer is to mention it: one point.
const OFFERED_LOSS: f64 = 0.01;

/// For the progress of a search.
pub fn best_in_a_line(best: &BestSoFar) -> String {
    format!(
        "best so far: {}; validation {} {}, about {} an image",
        net_on(&best.net, best.size),
        best.measure,
        percent(Some(best.accuracy)),
        units::time(best.time_us)
    )
}

fn net_on(net: &Net, Size { height, width }: Size) -> String {
    format!("{}, on {height}×{width} pixels", net.title())
}

pub(super) fn untested(key: &mut KeyFacts, best: &BestSoFar) {
    let time = units::time(best.time_us);
    let limit = units::budget(best.time_us_max, best.time);
    if !best.beats_guessing {
        key.alerts
            .push(tournament::useless(&best.measure, best.accuracy, best.guessing));
    }
    if best.time_us > best.time_us_max {
        key.alerts.push(format!(
            "The best net so far misses the time limit: it takes {time}, where {limit} is allowed."
        ));
    }
    let since = if best.was_trained_further {
        ", before it was trained further"
    } else {
        ""
    };
    let images = grouped(best.images.into());
    key.add("best net so far", net_on(&best.net, best.size));
    key.add(
        &best.measure,
        format!(
            "{} on {images} validation images{since}",
            percent(Some(best.accuracy))
        ),
    );
    key.add("time", format!("about {time} an image, where {limit} is allowed"));
    key.add("", format!("on {}", best.serving));
    key.add("stored as", best.name.to_string());
}

/// `None` without a time limit.
pub(super) fn tested(
    key: &mut KeyFacts,
    view: &BuildView,
    plan: &Plan,
    found: &Confirmation,
    joint: &JointFindings,
    source_bytes: Option<f64>,
) -> Option<()> {
    let limit_us = joint.time_us_max?;
    let used = found.used();
    let found_net = found
        .recipes
        .as_ref()
        .filter(|_| found.winner != Winner::Reference);
    let net = found_net.map_or(&view.build.net, |recipes| &recipes.used.net);
    let time = units::time(used.speed.time_us);
    let limit = units::budget(limit_us, joint.time);
    if found.is_useless() {
        key.alerts
            .push(tournament::useless(&found.measure, used.accuracy, found.guessing));
    }
    if !joint.admits(used.speed.time_us) {
        key.alerts.push(format!(
            "The time limit is missed: the net takes {time}, where {limit} is allowed. It was within the limit when it was chosen; \
             `imgcalc profile measure {}` times it again.",
            view.id
        ));
    }
    key.add("net", net_on(net, used.size));
    let errors = Errors::of(&view.build, plan, &view.results, found);
    add_accuracy(key, found, errors.as_ref());
    if found.is_useless() {
        return Some(());
    }

    let is_close = used.speed.time_us > limit_us && joint.admits(used.speed.time_us);
    let close = if is_close {
        "; timings vary by more than that"
    } else {
        ""
    };
    key.add(
        "time",
        format!("{time} an image, where {limit} is allowed{close}"),
    );
    let serving = found.serving.map(|serving| format!("on {serving}"));
    let gain = (found.winner != Winner::Reference).then(|| {
        format!(
            "{} than {}",
            speedup::words(used.speed.speedup),
            view.build.net.title()
        )
    });
    let conditions = Vec::from_iter(gain.into_iter().chain(serving));
    if !conditions.is_empty() {
        key.add("", conditions.join(", "));
    }
    match used.on_source_us {
        _ if used.name == Storage::Files(Files::Source) => {}
        Some(us) if !joint.admits(us) => key.add(
            "unconverted",
            format!(
                "{} on your files as they are, which misses the limit",
                units::time(us)
            ),
        ),
        Some(us) => key.add(
            "unconverted",
            format!("{} on your files as they are", units::time(us)),
        ),
        None => key.add(
            "unconverted",
            "not timed; your files as they are must first be decoded and resized",
        ),
    }
    add_bytes(key, found, joint, source_bytes);
    if let Some(standings) = &joint.tournament {
        add_learning(key, standings);
    }
    Some(())
}

fn add_accuracy(key: &mut KeyFacts, found: &Confirmation, errors: Option<&Errors>) {
    let interval = errors
        .map(|errors| errors.interval)
        .map_or(String::new(), |[low, high]| {
            format!(" (95 % interval: {})", units::interval(Some(low), Some(high)))
        });
    let kind = if found.unseen { "unseen" } else { "validation" };
    key.add(
        &found.measure,
        format!(
            "{}{interval}, on {} {kind} images{}",
            percent(Some(found.used().accuracy)),
            grouped(found.images.into()),
            in_groups(found.images, found.groups)
        ),
    );
    if let Some(weakest) = errors.and_then(weakest_class) {
        key.add("weakest class", weakest);
    }
}

/// `None` if no class has an error.
fn weakest_class(errors: &Errors) -> Option<String> {
    let name = |class: u16| match errors.names.get(usize::from(class)) {
        Some(name) => format!("“{}”", printable(name)),
        None => format!("number {class}"),
    };
    let &(class, accuracy) = errors
        .weakest_first()
        .first()
        .filter(|(_, accuracy)| *accuracy < 1.0)?;
    let size = errors.sizes.get(usize::from(class));
    let images = size.map_or(String::new(), |&size| {
        format!(" of {} images", grouped(size.into()))
    });
    let confusion = errors
        .confusions()
        .into_iter()
        .find(|confusion| confusion.class == class);
    let taken_for = confusion.map_or(String::new(), |own| {
        format!("; most often taken for {}", name(own.taken_for))
    });
    Some(format!(
        "{}: {}{images}{taken_for}",
        name(class),
        percent(Some(accuracy))
    ))
}

fn add_bytes(key: &mut KeyFacts, found: &Confirmation, joint: &JointFindings, source_bytes: Option<f64>) {
    let used = found.used();
    let reference = &found.reference;
    let is_source = matches!(
        reference.name,
        Storage::Files(Files::Source | Files::SourceScaled)
    );
    let png_files = format!(
        "PNG files of {}×{} pixels",
        reference.size.height, reference.size.width
    );
    let (source, bytes) = match source_bytes {
        Some(bytes) => ("your files", bytes),
        None if is_source => ("your files", reference.bytes),
        None => (png_files.as_str(), reference.bytes),
    };
    if found.winner == Winner::Reference {
        key.add(
            "stored as",
            if is_source {
                "your files, as they are"
            } else {
                &png_files
            },
        );
        return key.add(
            "size",
            format!(
                "{} an image",
                whole_bytes(if is_source { bytes } else { used.bytes })
            ),
        );
    }
    key.add("stored as", described(used));
    key.add(
        "size",
        format!(
            "{} an image: {} than {source} ({})",
            whole_bytes(used.bytes),
            compared_size(used.bytes, bytes),
            whole_bytes(bytes)
        ),
    );
    if reading::keeps_files(found) {
        key.add(
            "",
            "keep your files: they meet the time limit, and converting saves no bytes",
        );
    }
    let standings = joint.tournament.as_ref().filter(|_| used.bytes >= bytes);
    if let Some(offer) = standings.and_then(|own| for_more_loss(&own.chain, own.lose, bytes)) {
        key.add("with --lose 1%", offer);
    }
    let is_jpeg = |one: &Contender| one.name.input().codec().is_some_and(Codec::is_fast);
    for other in found.finalists.iter().filter(|one| one.name != used.name) {
        let (label, what) = match other.name {
            Storage::Format(_) => ("best format", String::new()),
            Storage::Files(_) if is_jpeg(other) => ("best JPEG", format!(": {}", described(other))),
            Storage::Files(_) => ("other files", format!(": {}", described(other))),
        };
        let too_slow = if joint.admits(other.speed.time_us) {
            String::new()
        } else {
            format!("; too slow, with {}", units::time(other.speed.time_us))
        };
        key.add(
            label,
            format!(
                "{} at {}{what}{too_slow}",
                whole_bytes(other.bytes),
                percent(Some(other.accuracy))
            ),
        );
    }
    if !found.finalists.iter().any(is_jpeg) {
        key.add(
            "best JPEG",
            "not in the final test; a larger --budget compares JPEG files",
        );
    }
}

/// The smallest link that is below `source_bytes`, and has lost only a little more than `lose`.
fn for_more_loss(chain: &[Link], lose: f64, source_bytes: f64) -> Option<String> {
    let smallest = chain
        .iter()
        .filter(|link| link.bytes < source_bytes && link.loss > lose && link.loss <= OFFERED_LOSS)
        .min_by(|one, other| one.bytes.total_cmp(&other.bytes))?;
    Some(format!(
        "a new search may reach {}, which lost an estimated {:.2} points here",
        whole_bytes(smallest.bytes),
        100.0 * smallest.loss
    ))
}

fn add_learning(key: &mut KeyFacts, standings: &Standings) {
    if let Some(previous) = standings
        .previous
        .as_ref()
        .filter(|previous| previous.has_entered)
    {
        let outcome = if previous.has_won {
            "the net goes on from it"
        } else {
            "it competed, and lost"
        };
        key.add("earlier winner", format!("{}; {outcome}", previous.build));
    }
    let has_taught = standings
        .teacher
        .as_ref()
        .is_some_and(|teacher| teacher.is_learned_from);
    if let Some(teacher) = &standings.teacher {
        let (accuracy, images, split) = match teacher.test_accuracy {
            Some(accuracy) => (accuracy, teacher.test_images, "unseen"),
            None => (teacher.accuracy, teacher.validation_images, "validation"),
        };
        key.add(
            if has_taught { "its teacher" } else { "a slower net" },
            format!(
                "{} on {} {split} images: {}, frozen, without a time limit",
                percent(Some(accuracy)),
                grouped(images.into()),
                teacher.net
            ),
        );
    }
    if let Some(unlabelled) = standings
        .unlabelled
        .filter(|own| own.used > 0 && !own.are_labels_rejected)
    {
        let labeller = if has_taught {
            "the teacher and the winner"
        } else {
            "the winner itself"
        };
        key.add(
            "unlabelled",
            format!(
                "{} of {} images were used, labelled by {labeller}",
                grouped(unlabelled.used.into()),
                grouped(unlabelled.available.into())
            ),
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use imgcalc_shared::digest::Digest;
    use imgcalc_shared::task::TaskId;

    #[test]
    fn only_a_link_that_saves_bytes_within_a_point_is_offered() {
        let chain = [
            (23_700.0, 0.0),
            (21_000.0, 0.0034),
            (11_800.0, 0.0054),
            (6_000.0, 0.02),
        ]
        .map(|(bytes, loss)| Link {
            name: Storage::Files(Files::Source),
            task: TaskId(Digest::of(b"link")),
            bytes,
            accuracy: 0.9,
            loss,
            rank: None,
        });
        assert_eq!(
            for_more_loss(&chain, 0.0033, 22_000.0).unwrap(),
            "a new search may reach 11,800 bytes, which lost an estimated 0.54 points here"
        );
        assert_eq!(for_more_loss(&chain, 0.0033, 11_000.0), None);
        assert_eq!(for_more_loss(&chain, 0.01, 22_000.0), None);
    }
}
