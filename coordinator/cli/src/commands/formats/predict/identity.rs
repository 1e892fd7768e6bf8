//! Tells a table's model from others, also after a correction has changed how that model is read.

use imgcalc_data::predict::{Correction, Table};
use imgcalc_data::{Base, nets};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::model::{Model, ModelFacts, model_name_key, served_names};

/// Stands for a model, its preprocessing and its class names. Tables store it, so it must not change.
pub(super) fn of(facts: &ModelFacts, scaled_jpeg: bool) -> Digest {
    Digest::of_value(&(&facts.model, served_names(&facts.names), scaled_jpeg))
}

/// How an earlier version has read the model of this name, if it has begun the table. Adding the model replaces those facts, so this
/// must come first, and keeps a copy.
pub(super) fn earlier_facts(base: &Base, name: &str) -> anyhow::Result<Option<ModelFacts>> {
    if !Table::is_of_earlier_version(base)? {
        return Ok(None);
    }
    let copy = format!("earlier-{name}");
    if let Ok(facts) = nets::model_by_name(base, name) {
        base.put_if_absent(&model_name_key(&copy), facts.to_bytes())?;
    }
    Ok(nets::model_by_name(base, &copy).ok())
}

/// The identity of the `earlier` facts, if a correction explains how the present ones differ.
pub(super) fn uncorrected(
    earlier: &ModelFacts,
    facts: &ModelFacts,
    scaled_jpeg: bool,
) -> Option<(Digest, Correction)> {
    let model = &facts.model;
    // The file holds the prompts, and the names from any settings beside it. Names also decide between the two kinds of DETR.
    let corrected = Model {
        digest: model.digest,
        kind: model.kind,
        detected: model.detected.clone(),
        ..earlier.model.clone()
    };
    let correction = if model.kind.detects() {
        (earlier.names != facts.names).then_some(Correction::ClassIds)
    } else {
        (earlier.names == facts.names).then_some(Correction::Prompts)
    }?;
    (facts.is_corrected && corrected == *model).then(|| (of(earlier, scaled_jpeg), correction))
}
