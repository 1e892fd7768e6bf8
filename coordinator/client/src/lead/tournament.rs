//! What a tournament adds to the answer of a joint search, and its best net so far in words.

use super::Summary;
use crate::units::{self, grouped, percent};
use imgcalc_planning::confirm::result::{Confirmation, Contender, Winner};
use imgcalc_planning::confirm::standings::{EarlyEnd, Link, Standings, UnlabelledUse};
use imgcalc_planning::explore::BestSoFar;

/// A lead over guessing from this size on is within chance only on very few images.
const WIDE_LEAD: f64 = 0.2;

/// The first sentences of an answer whose net is not clearly better than guessing.
pub(super) fn useless(measure: &str, accuracy: f64, guessing: f64) -> String {
    let advice = if accuracy >= guessing + WIDE_LEAD {
        "Too few images were held out to rule out chance. Keep your images as they are, and add more."
    } else {
        "Keep your images as they are. Check their labels, add more, or raise --budget, --time or --size."
    };
    format!(
        "No net has proved useful: the {measure} of the best is {}, and guessing scores {}. {advice}",
        percent(Some(accuracy)),
        percent(Some(guessing))
    )
}

pub(super) fn best_so_far(best: &BestSoFar) -> Summary {
    let since = if best.was_trained_further {
        ", before it was trained further"
    } else {
        ""
    };
    let headline = format!(
        "The best net so far is {}, on {} at {}×{} pixels. On images in that format, it takes about {} each on {}, where {} is allowed. Its \
         {} was {} on {} validation images{since}.",
        best.net.title(),
        best.name,
        best.size.height,
        best.size.width,
        units::time(best.time_us),
        best.serving,
        units::budget(best.time_us_max, best.time),
        best.measure,
        percent(Some(best.accuracy)),
        grouped(best.images.into())
    );
    let mut lead = Summary {
        headline: if best.beats_guessing {
            headline
        } else {
            format!(
                "{} {headline}",
                useless(&best.measure, best.accuracy, best.guessing)
            )
        },
        warnings: vec!["It has not been tested on unseen images, so its accuracy is an estimate.".into()],
        // Scripts read these fields of every joint search's answer.
        gain: "The gain over the reference has not been measured.".into(),
        breakdown: "The speed-up has not been divided into its parts.".into(),
        ..Summary::default()
    };
    if best.time_us > best.time_us_max {
        lead.warn_aside("When it was last timed, it took longer than is allowed.".into());
    }
    lead
}

/// Adds what was compared, and what the search had to do without.
pub(super) fn add(lead: &mut Summary, found: &Confirmation, standings: &Standings) {
    let entrants = standings.entrants.len();
    if entrants > 1 && found.winner != Winner::Reference {
        lead.headline += &format!(" It won among {entrants} entrants.");
    }
    if found.winner != Winner::Reference && !found.is_useless() {
        add_chain(lead, found, standings);
    }
    add_learning(lead, standings);
    if !standings.missing_nets.is_empty() {
        lead.warnings.push(format!(
            "{} did not compete, because the weights could not be had when the search began. With access to the Hugging Face Hub, \
             a search with another --name uses them.",
            standings.missing_nets.join(", ")
        ));
    }
    if !standings.harmful.is_empty() {
        lead.notes.push(format!(
            "These augmentations cost accuracy in a test, and were left out: {}.",
            standings.harmful.join(", ")
        ));
    }
}

/// Says what the winner has learned from beside the labels, and why the search has ended early.
fn add_learning(lead: &mut Summary, standings: &Standings) {
    let mut sentences = Vec::new();
    if let Some(previous) = &standings.previous {
        let build = &previous.build;
        if previous.has_won {
            sentences.push(format!("The net goes on from the winner of {build}."));
        } else if previous.has_entered {
            sentences.push(format!("The winner of {build} competed, and lost."));
        } else {
            lead.warnings.push(format!("The winner of {build} was not used, because it misses the time limit or could not be trained."));
        }
    }
    let teacher = standings.teacher.as_ref();
    if let Some(teacher) = teacher {
        let (accuracy, images, split) = match teacher.test_accuracy {
            Some(accuracy) => (accuracy, teacher.test_images, "of the unseen"),
            None => (teacher.accuracy, teacher.validation_images, "validation"),
        };
        let used = match (teacher.is_learned_from, standings.unlabelled) {
            (true, None) => " The winner has learned from it.",
            (false, None) => {
                " It was not clearly better than the winner's short training, so it taught nothing."
            }
            (_, Some(_)) => "",
        };
        sentences.push(format!(
            "Without a time limit, the teacher scores {} on {} {split} images. It is {}, frozen, with a fitted head.{used}",
            percent(Some(accuracy)),
            grouped(images.into()),
            teacher.net
        ));
    }
    match standings.unlabelled {
        Some(UnlabelledUse { are_labels_rejected: true, .. }) => lead.warnings.push(
            "No unlabelled image was used, because the teacher's labels were clearly worse than the winner's own answers.".into(),
        ),
        Some(UnlabelledUse { used: 0, labelled: 0, .. }) => lead.warnings.push(
            "No unlabelled image was used, because the search ended before it had labelled any. A larger --budget continues.".into(),
        ),
        Some(UnlabelledUse { used: 0, .. }) => lead.warnings.push(
            "No unlabelled image was used, because no training with them has beaten the net without them. A larger --budget continues.".into(),
        ),
        Some(UnlabelledUse { available, used, .. }) => {
            let labeller = match teacher.filter(|teacher| teacher.is_learned_from) {
                Some(_) => "The teacher labelled them, together with the winner",
                None => "The winner labelled them itself, as its own teacher",
            };
            let rest = if used < available { " A larger --budget uses more." } else { "" };
            sentences.push(format!(
                "The winner has also learned from {} of the {} unlabelled images. {labeller}.{rest}",
                grouped(used.into()),
                grouped(available.into())
            ));
        }
        None => {}
    }
    if let Some(unspent) = standings.unspent {
        let reason = early_end(unspent.reason);
        let amount = if unspent.amount.is_money() {
            unspent.amount.to_string()
        } else {
            units::duration(unspent.amount.amount)
        };
        sentences.push(format!(
            "The search left about {amount} of its budget unspent, because {reason}."
        ));
    }
    for sentence in sentences {
        lead.headline += &format!(" {sentence}");
    }
}

/// To follow "because".
pub(super) fn early_end(reason: EarlyEnd) -> &'static str {
    match reason {
        EarlyEnd::NoGain => "more training no longer improved the winner",
        EarlyEnd::NoErrors => "the winner got every validation image right",
        EarlyEnd::TooFewErrors => "the validation images are too few to show a gain from more training",
        EarlyEnd::Epochs => "the winner has had all of search.joint.epochs",
    }
}

/// Says how the answer's bytes compare, and which limits the chain has missed.
fn add_chain(lead: &mut Summary, found: &Confirmation, standings: &Standings) {
    let used = found.used();
    let link_of = |contender: &Contender| standings.chain.iter().find(|link| link.task == contender.task);
    let Some(link) = link_of(used) else {
        lead.warnings.push("Smaller formats were not tried, so this one may be larger than it needs to be. They are tried once a sixth of --budget pays for that.".into());
        return;
    };
    let is_within = |link: &Link| link.loss <= standings.lose;
    let other = if found.winner == Winner::Format {
        found.rival.as_ref()
    } else {
        Some(&found.format)
    };
    lead.headline += &format!(" An image takes {}", units::bytes(used.bytes));
    // Smaller files may have missed the time limit, or their test.
    let is_smallest = |own: &Link| {
        let is_like = |link: &&Link| link.name.format().is_some() == own.name.format().is_some();
        let mut like = standings.chain.iter().filter(is_like);
        is_within(own) && !like.any(|link| is_within(link) && link.bytes < own.bytes)
    };
    if let Some(other) = other.filter(|other| is_within(link) && link_of(other).is_some_and(is_smallest)) {
        let which = if other.name.format().is_some() {
            "format"
        } else {
            "ordinary files"
        };
        lead.headline += &format!(
            ", against {} in the smallest {which} that it tried and that kept the accuracy",
            units::bytes(other.bytes)
        );
    }
    lead.headline += ".";
    if let Some(most) = standings.bytes_max.filter(|&most| used.bytes > most) {
        lead.warnings.push(format!(
            "That is more than the {} that --bytes allows. A larger --budget tries more formats, and a lower --time gives smaller pictures.",
            units::bytes(most)
        ));
    }
    if !is_within(link) {
        lead.warnings.push(format!(
            "Keeping to --bytes costs an estimated {:.1} points.",
            100.0 * link.loss
        ));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use imgcalc_shared::digest::Digest;
    use imgcalc_shared::format::Size;
    use imgcalc_shared::task::{Storage, TaskId};
    use imgcalc_shared::training::Net;

    #[test]
    fn an_untested_answer_keeps_the_fields_of_the_json() {
        let best = BestSoFar {
            name: Storage::Format("1x1-b8-k8-q4".parse().unwrap()),
            size: Size::square(32),
            net: Net::Resnet18 {},
            task: TaskId(Digest::of(b"training")),
            accuracy: 0.9,
            was_trained_further: false,
            serving: imgcalc_shared::serving::Serving::one_core(16),
            measure: "accuracy".into(),
            images: 200,
            guessing: 0.1,
            beats_guessing: true,
            time_us: 10.0,
            time: None,
            time_us_max: 20.0,
        };
        let lead = serde_json::to_value(best_so_far(&best)).unwrap();
        assert!(
            lead["gain"].is_string() && lead["breakdown"].is_string(),
            "{lead}"
        );
    }

    #[test]
    fn a_wide_lead_that_is_within_chance_is_blamed_on_too_few_images() {
        let on_two_images = useless("accuracy", 1.0, 0.5);
        assert!(on_two_images.contains("Too few images") && !on_two_images.contains("labels"));
        let guessed = useless("accuracy", 0.51, 0.5);
        assert!(!guessed.contains("Too few images") && guessed.contains("Check their labels"));
    }
}
