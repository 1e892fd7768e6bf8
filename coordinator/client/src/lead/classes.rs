//! What is proved and measured about a model's classes, in words.

use imgcalc_planning::confirm::recall::{ClassCheck, Protection, Recall, Scope};
use imgcalc_program::printable;

use crate::units::{grouped, limit};

/// Maximum number of classes or answers in a sentence.
const LISTED_MAX: usize = 10;

pub const PROBABILITIES: &str = "The proof covers answers, not probabilities; if your code has a cut-off for those, give it to `imgcalc find` as `--threshold`.";

const RELEASED_RULE: &str = "This test follows the rule of version 0.4.0, which can overlook a lost class, so all classes that `--protect` does not name are unprotected. \
                             To test anew without training, run `imgcalc confirm` with any changed limit, such as `--recall 80%`.";

/// What a check that holds has proved, to follow "it".
pub fn proved(check: &ClassCheck) -> String {
    let each: Vec<String> = check
        .proofs
        .iter()
        .map(|own| format!("{} of {}", limit(own.recall), answers(&own.of)))
        .collect();
    format!("keeps at least {}", each.join(", and "))
}

/// The counts of the named classes, and of the one that loses most. If none loses an image, those of the pooled classes too.
pub fn measured(check: &ClassCheck) -> String {
    let named = check
        .proofs
        .iter()
        .skip(usize::from(check.worst.is_some()))
        .filter(|own| Some(*own) != check.worst.as_ref());
    let mut sentences: Vec<String> = named.map(|own| format!("It kept {}.", kept(own))).collect();
    sentences.extend(
        check
            .worst
            .iter()
            .map(|worst| format!("In the class that lost most, it kept {}.", kept(worst))),
    );
    sentences.join(" ")
}

/// What was missed before any repair, and what has become of that. `None` if no class is a suspect.
pub fn suspects(protection: Option<&Protection>) -> Option<String> {
    let suspects = protection
        .map(Protection::suspects)
        .filter(|suspects| !suspects.is_empty())?;
    let missed = suspects.iter().map(|suspect| {
        format!(
            "{:.0} of the {} images of {}",
            suspect.missed,
            grouped(suspect.images.into()),
            quoted(&suspect.name)
        )
    });
    let mut text = format!("Before any repair, the fastest choice missed {}.", listed(missed));
    let repairs: Vec<String> = suspects
        .iter()
        .flat_map(|suspect| &suspect.repair)
        .map(|repair| format!("{}, which proves {}", kept(repair), limit(repair.recall)))
        .collect();
    if !repairs.is_empty() {
        text += &format!(
            " On images that did not suggest its repair, the result kept {}.",
            listed(repairs.into_iter())
        );
    }
    if let Some((name, [found, needed])) = suspects
        .iter()
        .find_map(|suspect| Some((&suspect.name, suspect.shortage?)))
    {
        text += &format!(
            " Proving a repair takes at least {needed} independent test images of {}, and there are {found}; add images of the usual mix.",
            quoted(name)
        );
    }
    Some(text)
}

/// Why a candidate does not hold, to follow a subject.
pub(super) fn objection(own: &Recall) -> String {
    format!(
        "kept {}, which does not prove a recall of {}",
        kept(own),
        limit(own.recall)
    )
}

/// `None` if students may give every answer.
pub fn deferred(answers: &[Vec<String>]) -> Option<String> {
    let each = answers.iter().map(|classes| {
        if classes.is_empty() {
            "nothing".into()
        } else {
            quoted(&classes.join(" + "))
        }
    });
    (!answers.is_empty()).then(|| {
        format!(
            "So that no class is overlooked, the model checks every image to which a student answers {}.",
            listed(each)
        )
    })
}

/// `None` if one confidence serves all classes.
pub(super) fn watched(classes: &[String]) -> Option<String> {
    (!classes.is_empty()).then(|| {
        format!(
            "To spare some classes, a student must be surer if one of them is its second guess: {}.",
            listed(classes.iter().map(|class| quoted(class)))
        )
    })
}

/// How many test images the proofs need; `None` if these `images` suffice.
pub(super) fn lacking(protection: Option<&Protection>, images: u32) -> Option<String> {
    let lacking = &protection?.lacking;
    let sentence = |own: &Recall| {
        let independent = own.groups.unwrap_or(own.images);
        let groups = if independent < own.images {
            format!(", in too few groups ({independent})")
        } else {
            String::new()
        };
        let total = if (1..own.images_needed).contains(&independent) {
            let total = (u64::from(images) * u64::from(own.images_needed)).div_ceil(independent.into());
            format!(
                " At that rate, it takes about {} test images in all, and more if any is lost.",
                grouped(total)
            )
        } else {
            String::new()
        };
        format!(
            "Proving that {} of {} stay needs {} such test images, but the model found {}{groups}.{total} ",
            limit(own.recall),
            answers(&own.of),
            grouped(own.images_needed.into()),
            grouped(own.images.into())
        )
    };
    let sentences: String = lacking.iter().map(sentence).collect();
    (!lacking.is_empty()).then(|| format!("{sentences}Add images, with a `--limit` that takes them all; or lower `--recall`; or allow a class to be lost with `--protect none`."))
}

/// A warning; `None` if the recall of each class is proved.
pub fn unprotected(protection: Option<&Protection>) -> Option<String> {
    let protection = protection.filter(|protection| protection.lacking.is_empty())?;
    if protection.suspects.is_none() {
        return Some(RELEASED_RULE.into());
    }
    (!protection.unprotected.is_empty()).then(|| {
        format!(
            "These classes are unprotected, because the test does not prove a recall for each of them: {}. `--protect` demands that proof.",
            listed(protection.unprotected.iter().map(|name| quoted(name)))
        )
    })
}

fn answers(scope: &Scope) -> String {
    match scope {
        Scope::Class(name) => format!("the answers {}", quoted(name)),
        Scope::AllBut(name) => format!("all answers other than {}", quoted(name)),
        Scope::All => "all that the model finds".into(),
    }
}

fn kept(own: &Recall) -> String {
    let kept = f64::from(own.images) - own.lost;
    let images = grouped(own.images.into());
    let which = match &own.of {
        Scope::Class(name) => quoted(name),
        Scope::AllBut(name) => format!("a class other than {}", quoted(name)),
        Scope::All => "what the model finds".into(),
    };
    if kept.fract() == 0.0 {
        format!("{} of the {images} images of {which}", grouped(kept as u64))
    } else {
        let permille = (1000.0 * kept / f64::from(own.images)).floor();
        format!(
            "{} % of {which}, on average over {images} images",
            permille / 10.0
        )
    }
}

fn quoted(name: &str) -> String {
    format!("“{}”", printable(name))
}

fn listed(all: impl ExactSizeIterator<Item = String>) -> String {
    let more = all.len().saturating_sub(LISTED_MAX);
    let rest = (more > 0).then(|| format!("and {} more, which `--json` lists", grouped(more as u64)));
    all.take(LISTED_MAX).chain(rest).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lack_of_images_is_said_with_the_number_needed() {
        let mut protection = Protection {
            images_min: 14,
            unprotected: (0..12).map(|class| format!("c\u{1b}{class}")).collect(),
            protected: Vec::new(),
            lacking: Vec::new(),
            suspects: Some(Vec::new()),
        };
        let warning = unprotected(Some(&protection)).unwrap();
        assert!(
            warning.contains("9”, and 2 more") && !warning.contains('\u{1b}'),
            "{warning}"
        );
        assert_eq!(lacking(Some(&protection), 3000), None);
        protection.lacking.push(Recall {
            of: Scope::Class("defect".into()),
            images: 15,
            groups: None,
            lost: 0.0,
            recall: 0.95,
            holds: false,
            images_needed: 59,
        });
        let text = lacking(Some(&protection), 3000).unwrap();
        let start = "Proving that 95 % of the answers “defect” stay needs 59 such test images, but the model found 15. At that rate, it takes about 11,800 test";
        assert!(text.starts_with(start), "{text}");
    }
}
