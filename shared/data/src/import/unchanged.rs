//! Recognises a sample that has been imported from the same files with the same options.

use super::plan::Plan;
use super::record::DECODERS;
use super::{Imported, Outcome, large_groups, near_duplicates, survey};
use crate::Base;
use crate::dataset::{self, CONTENT, Snapshot};
use crate::sources::options::Options;
use crate::sources::source::Source;
use imgcalc_shared::dataset::Manifest;
use imgcalc_shared::digest::Digest;
use std::collections::HashMap;

/// The key of an empty object that says so. It covers the groups, which another import of the same images may replace.
pub(super) fn key(dataset: &Manifest, source: &Source, options: &Options) -> String {
    let inputs = (
        former_key(dataset, source, options),
        "near-duplicates",
        &dataset.groups,
    );
    format!(
        "datasets/{}/sources/{}",
        dataset.digest,
        Digest::of_value(&inputs)
    )
}

/// The key of releases that did not look for near-duplicates. It counts only if the source has none.
pub(super) fn former_key(dataset: &Manifest, source: &Source, options: &Options) -> String {
    let shape = (options.size, options.fit, options.white, options.grey);
    let choice = (
        options.seed,
        options.limit,
        options.split.to_string(),
        options.originals,
    );
    let mut digest = Digest::of_value(&(DECODERS, source.listing, shape, choice));
    if options.keeps_splits {
        digest = Digest::of_value(&(digest, "kept splits"));
    }
    if options.keeps_rare_classes {
        digest = Digest::of_value(&(digest, "rare classes"));
    }
    if !options.learned.is_empty() {
        digest = Digest::of_value(&(digest, &options.learned));
    }
    for other in &options.earlier {
        digest = Digest::of_value(&(digest, other.dataset.digest, &other.runs));
    }
    format!("datasets/{}/sources/{digest}", dataset.digest)
}

/// `None` unless the name still stands for that import, and all its objects are there.
pub(super) fn find(
    base: &Base,
    source: &Source,
    options: &Options,
    key: fn(&Manifest, &Source, &Options) -> String,
) -> anyhow::Result<Option<Outcome>> {
    let Ok(manifest) = dataset::load_by_name(base, &options.name) else {
        return Ok(None);
    };
    if !base.exists(&key(&manifest, source, options))? {
        return Ok(None);
    }
    let lengths = HashMap::<String, u64>::from_iter(base.list(CONTENT)?);
    if dataset::pixel_objects(&manifest)
        .chain(dataset::label_objects(&manifest))
        .any(|object| lengths.get(&object.key) != Some(&object.bytes))
    {
        return Ok(None);
    }
    if options.tests_every_group() && large_groups::are_undivided(base, &manifest)? {
        return Ok(None);
    }
    let mut plan = Plan::of(source, options, None)?;
    plan.warnings.extend(
        manifest
            .notes
            .iter()
            .filter(|note| near_duplicates::is_warning(note))
            .cloned(),
    );
    Ok(Some(Outcome {
        version: Snapshot::of(base, &manifest)?.version,
        added: 0,
        replaced: None,
        imported: Imported {
            warnings: [&source.findings.warnings.0[..], &plan.warnings].concat(),
            examples: survey::examples(source, &plan),
            decoded: 0,
            resumed: manifest.splits.total().into(),
            columns: Vec::new(),
            manifest,
        },
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use imgcalc_shared::random::Random;

    #[test]
    fn the_sample_of_an_earlier_release_serves_only_without_near_duplicates() {
        for (scenes, expected) in [(10, (0, 0)), (5, (10, 5))] {
            let folder = tempfile::tempdir().unwrap();
            for number in 0..10 {
                let mut random = Random::new(number % scenes, "scene");
                let image =
                    image::GrayImage::from_fn(8, 8, |_, _| [(20 + random.below(160) + number) as u8].into());
                image.save(folder.path().join(format!("{number}.png"))).unwrap();
            }
            let mut options = Options {
                source: folder.path().into(),
                name: "sample".into(),
                ..Options::default()
            };
            options.labels.none = true;
            options.labels.group_column = Some("none".into());
            let base = Base::open("memory://").unwrap();
            let former = crate::import::import(&base, &options, &()).unwrap().manifest;
            options.sample = Some(10);
            let source = crate::labels::open_source(&options, None, false, &()).unwrap();
            base.put(&former_key(&former, &source, &options), Vec::new())
                .unwrap();
            let again = crate::import::import(&base, &options, &()).unwrap();
            assert_eq!((again.decoded, again.manifest.near_duplicates()), expected);
        }
    }
}
