//! The images of `imgcalc find --model --faster`: some to learn from, and others for the proof, which must be new to the model.

use super::model::{self, has_labels, say_remarks, wants_labels};
use super::{Args, LIMIT, import};
use anyhow::{Context, ensure};
use imgcalc_client::earlier_students::{self, Record};
use imgcalc_client::{label_table, units};
use imgcalc_data::import::{Options, held_out_classes, survey};
use imgcalc_data::{Base, dataset};
use imgcalc_planning::methods::model::CHOICE_IMAGES_MAX;
use imgcalc_planning::spec::match_labels;
use imgcalc_program::{note, printable_path};
use imgcalc_shared::dataset::{Manifest, Splits};
use imgcalc_shared::model::{Answer, ModelFacts, outputs_of};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::{Path, PathBuf};

/// An import with labels leaves out the images that have none. It must keep this share of those before the test split.
const LABELLED_SHARE_MIN: f64 = 0.9;

impl Args {
    /// Returns the name of the dataset, and the file with the students of an earlier search if they are tried first.
    pub(super) fn import_for_proof(
        &self,
        base: &Base,
        facts: &ModelFacts,
        data_dir: &Path,
    ) -> anyhow::Result<(String, Option<PathBuf>)> {
        let takes_students = facts.model.takes_students();
        let most = if takes_students { 2 * LIMIT } else { model::LIMIT };
        let mut options = self.options_for_model(facts, self.limit.unwrap_or(most))?;
        options.keeps_splits = true;
        let (own, outputs) = choose_labels(base, &mut options, facts)?;
        if proof_images(own) > 0 {
            options.limit = self.limit.or(Some(most.min(LIMIT)));
        } else if !takes_students {
            note!("the source has no splits, so all its images must be new to the model");
        } else {
            note!(
                "the source has no splits, so all its images must be new to the model. To use its training images too, put them \
                 into a folder train/, beside the new ones in test/"
            );
        }
        options.split = split(own, takes_students).parse().map_err(anyhow::Error::msg)?;
        let kind = if options.labels.none { "files" } else { "labelled" };
        options.name = format!("{:.48}-faster-{kind}", self.name()?);

        let mut imported = import::with_progress(base, &options)?.imported;
        let mut earlier = None;
        let name = self.name_with_model()?;
        if takes_students
            && let Some((file, record)) =
                earlier_students::choose(data_dir, &name, &facts.model, &imported.manifest.digest)?
        {
            match unseen_by(&record, base, &options, &imported.manifest) {
                Ok(again) => {
                    note!(
                        "the students of the earlier search are tried first, and learn on only if they fail; another --name searches anew"
                    );
                    note!(
                        "images that have tested them before can do so again; for a proof on added images alone, give a folder of only those, with --name {name}"
                    );
                    earlier = Some(file);
                    if let Some(again) = again {
                        imported = import::with_progress(base, &again)?.imported;
                        options = again;
                    }
                }
                Err(why) => note!(
                    "the students of the earlier search cannot be used, so new ones are trained: {why:#}"
                ),
            }
        }
        let manifest = &imported.manifest;
        let proof = proof_images(manifest.splits);
        let learning = manifest.splits.total() - proof;
        let is_sample = options.limit < Some(own.train.max(own.validation).max(own.test));
        note!(
            "images: {learning} to {} on and {proof} for the proof, {} in all{}",
            if takes_students {
                "learn and choose"
            } else {
                "choose"
            },
            units::bytes(manifest.source_bytes as f64),
            if is_sample {
                "; a random sample, which --limit changes"
            } else {
                ""
            }
        );
        say_remarks(&imported);
        if facts.model.has_probabilities() {
            let names = dataset::load_image_names(base, manifest)?.unwrap_or_default();
            let tested = (0_u32..).zip(&names).skip(learning as usize);
            let labels =
                Vec::from_iter(tested.filter_map(|(image, name)| Some((image, *outputs.get(name)?))));
            let table = self.label_table(data_dir)?;
            label_table::copy_from_source(&table, base, &manifest.digest, facts, &labels)?;
            if !outputs.is_empty() {
                note!(
                    "the labels of {} images for the proof are copied to {}",
                    labels.len(),
                    printable_path(&table)
                );
            }
        }
        Ok((options.name, earlier))
    }
}

/// Prepares earlier students. If they have learned from images that would choose or test them, returns the options of an import without that.
fn unseen_by(
    record: &Record,
    base: &Base,
    options: &Options,
    manifest: &Manifest,
) -> anyhow::Result<Option<Options>> {
    record.copy_weights(base)?;
    let learned = record.learned_in(base, manifest)?;
    let proof = proof_images(manifest.splits);
    let first_tested = manifest.splits.total() - proof;
    let first_chosen = first_tested - (first_tested / 4).min(CHOICE_IMAGES_MAX);
    if learned.last().is_none_or(|&last| last < first_chosen) {
        return Ok(None);
    }
    let are_new = |images: Range<u32>| 4 * learned.range(images.clone()).count() <= 3 * images.len();
    ensure!(
        are_new(first_tested..first_tested + proof),
        "they have learned from most of the images for the proof"
    );
    let names = dataset::load_image_names(base, manifest)?.context("the images have no names")?;
    let is_enough = first_tested as usize - learned.range(..first_tested).count()
        >= (first_tested - first_chosen) as usize / 2;
    ensure!(
        is_enough,
        "they have learned from most of the images to choose on"
    );
    Ok(Some(Options {
        name: options.name.replacen("-faster-", "-unseen-", 1),
        learned: learned
            .iter()
            .map(|&image| names[image as usize].clone())
            .collect(),
        ..options.clone()
    }))
}

/// How the training images of a source with these splits are divided.
pub(super) fn split(own: Splits, takes_students: bool) -> &'static str {
    if proof_images(own) > 0 {
        "80/20"
    } else if takes_students {
        "60/40"
    } else {
        "20/80"
    }
}

fn proof_images(splits: Splits) -> u32 {
    if splits.test > 0 {
        splits.test
    } else {
        splits.validation
    }
}

/// Whether the images with labels can stand for all.
fn are_enough(labelled: Splits, all: Splits) -> bool {
    let before_tests = |splits: Splits| f64::from(splits.train + splits.validation);
    proof_images(all) == 0
        || proof_images(labelled) > 0 && before_tests(labelled) >= LABELLED_SHARE_MIN * before_tests(all)
}

/// Takes the labels out of the options unless the dataset can have them. Returns the source's splits and, if only its held-out images
/// have labels, the model's output for each of their names.
fn choose_labels(
    base: &Base,
    options: &mut Options,
    facts: &ModelFacts,
) -> anyhow::Result<(Splits, BTreeMap<String, u16>)> {
    let mut unlabelled = options.clone();
    unlabelled.classes.clear();
    unlabelled.labels.order.clear();
    unlabelled.labels.label_columns.clear();
    unlabelled.labels.boxes = false;
    unlabelled.labels.none = true;
    let all = survey(base, &unlabelled)?.images;
    let mut outputs = BTreeMap::new();
    if options.labels.none {
        return Ok((all, outputs));
    }
    let labelled = survey(base, options).map(|found| found.images);
    let is_partial = proof_images(all) > 0 && !labelled.as_ref().is_ok_and(|own| are_enough(*own, all));
    if is_partial && facts.model.answer() == Answer::Class || is_binary(facts) {
        match held_out_outputs(base, options, facts) {
            Ok(found) => outputs = found,
            Err(why) if wants_labels(options) => return Err(why.context("the labels cannot be used")),
            Err(why) => note!("the source's labels are not used: {why}"),
        }
    } else if has_labels(base, options, facts)? {
        let own = labelled?;
        ensure!(
            proof_images(own) > 0 || proof_images(all) == 0,
            "only one of the source's splits is annotated; give only annotated images that are new to the model, or choose another --loss"
        );
        return Ok((own, outputs));
    }
    *options = unlabelled;
    Ok((all, outputs))
}

fn is_binary(facts: &ModelFacts) -> bool {
    facts.model.answer() == Answer::Labels && facts.width == 1
}

fn held_out_outputs(
    base: &Base,
    options: &Options,
    facts: &ModelFacts,
) -> anyhow::Result<BTreeMap<String, u16>> {
    let by_name = held_out_classes(base, options).context("none were found for the proof's images")?;
    let classes = Vec::from_iter(BTreeSet::from_iter(by_name.values().cloned()));
    let outputs = if is_binary(facts) {
        let output = |class: &String| {
            outputs_of(&facts.names, std::slice::from_ref(class)).map_or(label_table::NO_LABEL, |_| 0)
        };
        let outputs: Vec<u16> = classes.iter().map(output).collect();
        ensure!(
            matches!(outputs[..], [a, b] if a != b),
            "a single output needs two classes; --model-classes names the one that it detects"
        );
        outputs
    } else {
        match_labels(facts, &classes).map_err(anyhow::Error::msg)?
    };
    let outputs = BTreeMap::from_iter(classes.into_iter().zip(outputs));
    Ok(by_name
        .into_iter()
        .map(|(name, class)| (name, outputs[&class]))
        .collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_cost_neither_the_proof_nor_the_images_to_learn_from() {
        let splits = |[train, validation, test]: [u32; 3]| Splits {
            train,
            validation,
            test,
        };
        for (labelled, all, expected) in [
            ([99, 0, 50], [100, 0, 50], true),
            ([100, 20, 0], [100, 20, 50], true),
            ([30, 0, 0], [100, 0, 0], true),
            ([100, 0, 0], [100, 0, 50], false),
            ([20, 0, 50], [100, 20, 50], false),
        ] {
            assert_eq!(
                are_enough(splits(labelled), splits(all)),
                expected,
                "{labelled:?}"
            );
        }
    }
}
