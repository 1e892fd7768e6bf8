//! What a finished search leaves for a later one on other images: its students, and the images that they have learned from.
//! Everything here blocks.
//!
//! ```text
//!     students/<build's name>/latest.json         written after each answer
//!     students/<build's name>/<inputs>.json       what `find` took for a model and a dataset, so that the same command takes the same
//! ```

use anyhow::Context;
use imgcalc_data::{Base, dataset, local_files};
use imgcalc_planning::build::Build;
use imgcalc_planning::methods::students::{Earlier, Speedup};
use imgcalc_program::printable_path;
use imgcalc_shared::dataset::{DIVIDED_GROUP, Manifest};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::envelope;
use imgcalc_shared::model::Model;
use imgcalc_shared::net::weights_file_key;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeSet, HashSet};
use std::path::{Path, PathBuf};

const WHAT: &str = "imgcalc-students";
const VERSION: u32 = 1;
const BYTES_MAX: u64 = 1 << 20;
const LATEST: &str = "latest.json";

#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Record {
    /// See [`model_key`].
    model: Digest,
    dataset: Digest,
    /// Datasets, each with the number of its first images that the students may have learned from.
    learned: BTreeSet<(Digest, u32)>,
    pub earlier: Earlier,
}

/// Identifies what students answer. With another preprocessing, they may still hold.
fn model_key(model: &Model) -> Digest {
    Digest::of_value(&(
        model.digest,
        model.kind,
        &model.outputs,
        &model.detected,
        model.channels,
    ))
}

fn folder(data_dir: &Path, build_name: &str) -> PathBuf {
    data_dir.join("students").join(build_name)
}

/// `None` if the file says that there are none.
pub fn read(path: &Path) -> anyhow::Result<Option<Record>> {
    let read = || {
        anyhow::Ok(envelope::open(
            WHAT,
            VERSION,
            &local_files::read(path, BYTES_MAX)?,
        )?)
    };
    read().with_context(|| {
        format!(
            "the earlier students in {} cannot be read; delete the file to search anew",
            printable_path(path)
        )
    })
}

fn write(path: &Path, record: Option<&Record>) -> anyhow::Result<()> {
    let folder = path.parent().unwrap_or(path);
    std::fs::create_dir_all(folder).with_context(|| format!("cannot create {}", printable_path(folder)))?;
    local_files::write(path, &envelope::seal(WHAT, VERSION, &record))
}

fn latest(folder: &Path, model: &Model) -> anyhow::Result<Option<Record>> {
    let path = folder.join(LATEST);
    let record = if path.exists() { read(&path)? } else { None };
    Ok(record.filter(|own| own.model == model_key(model)))
}

/// Keeps the students of an answer, if they pay.
pub fn keep(data_dir: &Path, build: &Build, found: &Speedup) -> anyhow::Result<()> {
    let pay = found.best.iter().any(|best| !best.cascade.students.is_empty());
    let Some((setup, earlier)) = build.model().zip(found.taught.clone()).filter(|_| pay) else {
        return Ok(());
    };
    let folder = folder(data_dir, &build.name);
    let before = latest(&folder, &setup.model)?;
    let mut learned = before.clone().map_or(BTreeSet::new(), |own| own.learned);
    learned.extend((found.learning_images > 0).then_some((build.dataset, found.learning_images)));
    let mut record = Record {
        model: model_key(&setup.model),
        dataset: build.dataset,
        learned,
        earlier,
    };
    // Otherwise, students that lose a little with each addition would never learn again.
    if let Some(speedup) = build
        .faster()
        .and_then(|own| own.earlier)
        .filter(|_| found.learning_images == 0)
    {
        record.earlier.speedup = speedup;
    }
    if before.as_ref() == Some(&record) {
        return Ok(());
    }
    write(&folder.join(LATEST), Some(&record))
}

/// The students that a search on this dataset starts from, with their file.
pub fn choose(
    data_dir: &Path,
    build_name: &str,
    model: &Model,
    dataset: &Digest,
) -> anyhow::Result<Option<(PathBuf, Record)>> {
    let folder = folder(data_dir, build_name);
    let path = folder.join(format!(
        "{}.json",
        Digest::of_value(&(model_key(model), dataset)).short()
    ));
    if !path.exists() {
        let record = latest(&folder, model)?.filter(|own| own.dataset != *dataset);
        write(&path, record.as_ref())?;
    }
    Ok(read(&path)?.map(|record| (path, record)))
}

impl Record {
    /// Copies the weights to where they outlast the build that has trained them.
    pub fn copy_weights(&self, base: &Base) -> anyhow::Result<()> {
        for file in self.earlier.students.iter().flat_map(|student| &student.weights) {
            let key = weights_file_key(&file.digest);
            if !base.exists(&key)? {
                base.put(&key, base.get_verified(file)?)?;
            }
        }
        Ok(())
    }

    /// The images of a dataset that the students have learned from, under any name, and the others in their groups.
    pub fn learned_in(&self, base: &Base, manifest: &Manifest) -> anyhow::Result<BTreeSet<u32>> {
        let thumbnails = |manifest: &Manifest, images: u32| {
            let pictures = dataset::load_pictures(base, manifest, 0..images)?;
            anyhow::Ok(pictures.into_iter().map(|picture| Digest::of(&picture.samples)))
        };
        let mut known = HashSet::new();
        for (digest, images) in &self.learned {
            let earlier = dataset::load_manifest(base, digest)?;
            let shape = |own: &Manifest| (own.size, own.fit, own.channels);
            anyhow::ensure!(
                shape(&earlier) == shape(manifest),
                "their images were imported in another way"
            );
            known.extend(thumbnails(&earlier, *images)?);
        }
        let all = (0..).zip(thumbnails(manifest, manifest.splits.total())?);
        let mut learned: BTreeSet<u32> = all
            .filter_map(|(image, own)| known.contains(&own).then_some(image))
            .collect();
        if let Some(groups) = &manifest.groups {
            let groups = base.get_verified(groups)?;
            let groups = (0..).zip(groups.as_chunks::<4>().0);
            let touched: HashSet<_> = groups
                .clone()
                .filter(|(image, group)| {
                    learned.contains(image) && u32::from_le_bytes(**group) != DIVIDED_GROUP
                })
                .map(|(_, own)| own)
                .collect();
            learned.extend(groups.filter_map(|(image, own)| touched.contains(own).then_some(image)));
        }
        Ok(learned)
    }
}
