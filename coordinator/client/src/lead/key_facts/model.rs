//! The key facts of a search for the smallest images that suit a model.

use super::{KeyFacts, compared_size, whole_bytes};
use crate::lead::confirmed::decision_word;
use crate::lead::headline::{basis, described, headline, loss};
use crate::lead::{about_savings, classes};
use crate::units;
use imgcalc_planning::confirm::result::{Confirmation, Contender, Winner};
use imgcalc_planning::methods::model::ModelFindings;

pub(super) fn add(key: &mut KeyFacts, found: &Confirmation, model: &ModelFindings) {
    let used = found.used();
    let reference = &found.reference;
    let Some(comparison) = used
        .comparison
        .as_ref()
        .filter(|_| found.winner != Winner::Reference)
    else {
        key.alerts.push(
            format!("{} {}", headline(found), about_savings(found))
                .trim_end()
                .into(),
        );
        key.add("your files", format!("{} an image", whole_bytes(reference.bytes)));
        return add_others(key, found);
    };
    key.add("use", described(used));
    key.add(
        "size",
        format!(
            "{} an image: {} than your files ({})",
            whole_bytes(used.bytes),
            compared_size(used.bytes, reference.bytes),
            whole_bytes(reference.bytes)
        ),
    );
    if found.winner == Winner::Format {
        key.add(
            "",
            format!(
                "with one shared header, a codebook; without it, {}",
                whole_bytes(used.file_bytes)
            ),
        );
    }
    add_others(key, found);
    let basis = basis(found);
    key.add(
        "quality",
        format!(
            "it {}",
            loss(comparison, found).trim_end_matches(&basis).trim_end()
        ),
    );
    key.add("", basis);
    if let Some(check) = &comparison.classes {
        key.add(
            "classes",
            format!("with the same certainty, it {}", classes::proved(check)),
        );
    }
    key.add(
        "decoding",
        format!(
            "{} an image instead of {}; the model itself takes as long as before",
            units::time(used.speed.time_us),
            units::time(reference.speed.time_us)
        ),
    );
    if model.model.has_probabilities() {
        key.warnings.push(classes::PROBABILITIES.into());
    }
}

/// The best format and the best ordinary files, unless they are the answer.
fn add_others(key: &mut KeyFacts, found: &Confirmation) {
    let others = [
        ("best format", Some(&found.format)),
        ("best files", found.rival.as_ref()),
    ];
    for (label, other) in others {
        let Some(other) = other.filter(|other| other.name != found.used().name) else {
            continue;
        };
        key.add(
            label,
            format!(
                "{}: {}{}",
                whole_bytes(other.bytes),
                described(other),
                doubt(other)
            ),
        );
        if let Some(alike) = other
            .input_bytes
            .filter(|alike| (alike - other.bytes).abs() >= 1.0)
        {
            key.add(
                "",
                format!(
                    "about {} with only the pixels that a format stores",
                    whole_bytes(alike)
                ),
            );
        }
    }
}

fn doubt(other: &Contender) -> String {
    let unproved = other.comparison.as_ref().filter(|_| !other.is_usable());
    unproved.map_or(String::new(), |own| {
        format!(" (its test: {})", decision_word(own.decision))
    })
}
