//! The key facts of a search for a faster model.

use super::{KeyFacts, compared_size};
use crate::lead::faster::{at_most, at_once, measured, repaid_after, tested};
use crate::lead::{Summary, classes};
use crate::units::{self, percent};
use imgcalc_planning::methods::students::Speedup;

pub(super) fn add(key: &mut KeyFacts, found: &Speedup, summary: &Summary) {
    let Some(best) = &found.best else {
        return key.alerts.push(summary.headline.clone());
    };
    let own = &best.on_source;
    let batch = found
        .measured
        .as_ref()
        .map_or(String::new(), |own| format!(", {}", at_once(own.batch)));
    key.add(
        "speed",
        format!("{:.1}× as fast on your files as they are{batch}", own.speedup),
    );
    if let Some(single) = found
        .measured
        .as_ref()
        .filter(|own| own.batch > 1)
        .map(|own| &own.single)
    {
        key.add("", format!("{:.1}× as fast for single images", single.speedup));
    }
    key.add(
        "time",
        format!(
            "{} an image instead of {}",
            units::time(own.time_us),
            units::time(found.model_us)
        ),
    );
    key.add("limit", format!("with 95 % certainty, it {}", at_most(found)));
    if let Some(check) = &best.classes {
        key.add("", format!("and it {}", classes::proved(check)));
    }
    key.add(
        "measured",
        format!("on {}, {}", tested(found, "new"), measured(found, own)),
    );
    for (at, step) in best.steps.iter().enumerate() {
        key.add(
            if at == 0 { "steps" } else { "" },
            format!(
                "{} answers {}, in {}",
                step.name,
                percent(Some(step.answers)),
                units::time(step.net_us)
            ),
        );
    }
    let files = match &best.converted {
        Some(converted) if best.pays_to_convert() => format!(
            "converted ones are {}, and make it {:.1}× as fast within the same limits",
            compared_size(converted.bytes, found.source_bytes),
            converted.speedup
        ),
        Some(_) | None => "keep them; converting was not shown to pay".into(),
    };
    key.add("your files", files);
    if let Some(images) = repaid_after(found) {
        key.add("pays off", format!("after about {images} images"));
    }
    key.warnings.extend(classes::suspects(found.protection.as_ref()));
    if found.protection.is_some() || !found.students.is_empty() {
        key.warnings.push(classes::PROBABILITIES.into());
    }
}
