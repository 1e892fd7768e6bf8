//! Opens faster variants of the model, and compares their answers with its own.

use super::Resources;
use super::predictors::Predictors;
use crate::python;
use anyhow::Context;
use imgcalc_data::{Base, nets};
use imgcalc_infer::Prediction;
use imgcalc_infer::loss::{Difference, Reader};
use imgcalc_jobs::predict::Nets;
use imgcalc_shared::dataset::ObjectRef;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::model::{Answer, Model, model_key};
use imgcalc_shared::package::Package;
use imgcalc_shared::predict::{Guess, ModelVariant};
use std::sync::Arc;

#[derive(Clone)]
pub(super) struct Variant {
    pub(super) variant: ModelVariant,
    pub(super) file: ObjectRef,
    pub(super) predictors: Arc<Predictors>,
}

/// Those that a process has opened for its model.
#[derive(Default)]
pub(super) struct Variants(Vec<Variant>);

impl Variants {
    /// With this file, or else with one that it makes. `None` if this machine does not run the variant.
    pub(super) fn open(
        &mut self,
        base: &Base,
        plain: &Predictors,
        variant: ModelVariant,
        file: Option<&ObjectRef>,
        resources: Resources,
    ) -> anyhow::Result<Option<Variant>> {
        if variant.float16 && plain.pace.gpus == 0 {
            return Ok(None);
        }
        let has_file = |known: &&Variant| {
            known.variant.float16 == variant.float16 && file.is_none_or(|file| *file == known.file)
        };
        let mut related = self.0.iter().filter(has_file);
        if let Some(known) = related.clone().find(|known| known.variant == variant) {
            return Ok(Some(known.clone()));
        }
        let related = related.next();
        let mut package = Package::clone(&plain.package);
        let model = package.model.as_mut().context("only a model has variants")?;
        let file = match file.or(related.map(|related| &related.file)) {
            Some(file) => file.clone(),
            None => make_file(base, model, variant)?,
        };
        model.digest = file.digest;
        model.rules.scaled_jpeg |= variant.scaled_jpeg;
        let predictors = match related {
            Some(related) => related.predictors.with_package(package)?,
            None if variant.float16 => Predictors::open(base, &Nets::Model(package.into()), resources)?,
            None => plain.with_package(package)?,
        };
        self.0.push(Variant {
            variant,
            file,
            predictors: predictors.into(),
        });
        Ok(self.0.last().cloned())
    }

    /// Frees the memory of those that have lost.
    pub(super) fn keep_only(&mut self, variant: Option<ModelVariant>) {
        self.0.retain(|known| Some(known.variant) == variant);
    }
}

fn make_file(base: &Base, model: &Model, variant: ModelVariant) -> anyhow::Result<ObjectRef> {
    if !variant.float16 {
        let key = model_key(&model.digest);
        return Ok(ObjectRef {
            bytes: base.size(&key)?,
            key,
            digest: model.digest,
        });
    }
    python::need(&["onnx", "onnxruntime"])?;
    let halved = python::halve_model(&nets::load_model(base, &model.digest)?)?;
    Ok(base.put(&model_key(&Digest::of(&halved)), halved)?)
}

/// The model's classes for an image, and the variant's answer as a student's guess. Without probabilities, the guess is always sure, and
/// has other classes exactly if the answer has changed. `checksum` is that of the image.
pub(super) fn compare(
    [of_model, of_variant]: [&Prediction; 2],
    model: &Model,
    checksum: u64,
) -> anyhow::Result<(Vec<u16>, Guess)> {
    let both = [of_model, of_variant];
    let sure = |classes: Vec<u16>| Guess {
        confidence: 1.0,
        classes,
    };
    if let Some(probabilities) = of_variant.probabilities().filter(|_| model.has_probabilities()) {
        let [classes, _] = Difference::of(both, model)?.classes;
        return Ok((classes, Guess::of(probabilities, model)));
    }
    let is_changed = is_changed(both, model, checksum);
    if !model.kind.detects() {
        return Ok((vec![0], sure(vec![is_changed.into()])));
    }
    let [classes, gained] = Difference::of(both, model)?.classes;
    // A changed answer counts as losing all its classes.
    let guessed = if !is_changed {
        classes.clone()
    } else if classes.is_empty() {
        gained
    } else {
        Vec::new()
    };
    Ok((classes, sure(guessed)))
}

fn is_changed(both: [&Prediction; 2], model: &Model, checksum: u64) -> bool {
    if model.answer() == Answer::Neighbour {
        let [before, after] = both.map(Prediction::vector);
        let product = |one: &[f32], other: &[f32]| one.iter().zip(other).map(|(a, b)| a * b).sum::<f32>();
        let similarity = product(before, after) / (product(before, before) * product(after, after)).sqrt();
        return before != after && (similarity.is_nan() || similarity < ModelVariant::SIMILARITY_MIN);
    }
    let reader = Reader::new(model, &[]);
    let answers = both.map(|prediction| reader.answer(0, prediction));
    let share = reader.change(both, answers.each_ref()).share;
    // A partial loss is a change with that probability, so a bound on the changes is one on the mean loss.
    let coin = checksum as f64 / u64::MAX as f64;
    share > model.partial_loss().map_or(0.0, |_| coin)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stages::predict::students::tests::package;
    use imgcalc_infer::prediction::ClassMap;
    use imgcalc_shared::detection::{Detection, Edges};
    use imgcalc_shared::format::Size;
    use imgcalc_shared::model::Kind;

    fn counts_as_changed(kind: Kind, both: [&Prediction; 2], checksum: u64) -> bool {
        let (classes, guess) = compare(both, &package(kind, "").model.unwrap(), checksum).unwrap();
        classes != guess.classes
    }

    #[test]
    fn each_kind_of_answer_changes_by_its_own_rule() {
        let objects = |lefts: &[f32]| {
            let object = |&left: &f32| Detection {
                class: 3,
                score: 0.9,
                edges: Edges([left, 0.0, left + 0.2, 0.2]),
                mask: None,
            };
            Prediction::Objects(lefts.iter().map(object).collect(), Vec::new())
        };
        let vector = |last: f32| Prediction::Vector(vec![1.0, last]);
        let shares = |first: f32| Prediction::Probabilities(vec![first, 1.0 - first]);
        for (kind, before, after, is_changed) in [
            (Kind::Classifier, shares(0.9), shares(0.6), false),
            (Kind::Classifier, shares(0.6), shares(0.4), true),
            (Kind::Embedder, vector(0.0), vector(0.1), false),
            (Kind::Embedder, vector(0.0), vector(0.2), true),
            (Kind::Yolo, objects(&[0.1]), objects(&[0.11]), false),
            (Kind::Yolo, objects(&[0.1]), objects(&[0.6]), true),
            (Kind::Yolo, objects(&[0.1]), objects(&[0.1, 0.6]), true),
            (Kind::Yolo, objects(&[]), objects(&[0.6]), true),
            (Kind::Yolo, objects(&[]), objects(&[]), false),
        ] {
            assert_eq!(
                counts_as_changed(kind, [&before, &after], 0),
                is_changed,
                "{before:?}, {after:?}"
            );
        }
    }

    #[test]
    fn a_partial_loss_counts_in_that_share_of_the_images() {
        let map = |classes: [u16; 4]| {
            Prediction::Regions(ClassMap {
                size: Size::square(2),
                classes: classes.into(),
                edges: Edges([0.0, 0.0, 1.0, 1.0]),
            })
        };
        // The classes lose a half and a third.
        let both = [&map([0, 0, 1, 1]), &map([0, 1, 1, 1])];
        let changed =
            (0..120).filter(|nth| counts_as_changed(Kind::Segmenter, both, u64::MAX / 240 * (2 * nth + 1)));
        assert_eq!(changed.count(), 50);
    }
}
