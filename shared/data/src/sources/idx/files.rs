//! Finds the files of a dataset by their names, such as `emnist-letters-train-images-idx3-ubyte.gz`.

use crate::files::local_files::entries;
use anyhow::{Context, bail, ensure};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// Paths of the images and their labels.
pub(super) struct Files {
    pub(super) train: [PathBuf; 2],
    pub(super) test: Option<[PathBuf; 2]>,
}

/// What a file holds, according to its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Role {
    TrainImages,
    TrainLabels,
    TestImages,
    TestLabels,
}

/// Parts of file names, with separators as `-`.
const ROLES: [(&str, Role); 6] = [
    ("train-images", Role::TrainImages),
    ("train-labels", Role::TrainLabels),
    ("t10k-images", Role::TestImages),
    ("t10k-labels", Role::TestLabels),
    ("test-images", Role::TestImages),
    ("test-labels", Role::TestLabels),
];

impl Files {
    /// The files of the only dataset in a folder, or of the one with this prefix.
    pub(super) fn of(folder: &Path, prefix: Option<&str>) -> anyhow::Result<Files> {
        let mut sets: BTreeMap<String, BTreeMap<Role, Vec<String>>> = BTreeMap::new();
        for name in names(folder)? {
            if let Some((prefix, role)) = meaning(&name) {
                sets.entry(prefix.into())
                    .or_default()
                    .entry(role)
                    .or_default()
                    .push(name);
            }
        }
        sets.retain(|_, files| files.contains_key(&Role::TrainImages));
        // Plain MNIST files have an empty prefix.
        let choices = sets.keys().map(|prefix| format!("{prefix:?}"));
        let choices = choices.collect::<Vec<_>>().join(", ");
        let files = match prefix {
            Some(prefix) => sets.remove(prefix).with_context(|| {
                format!("it holds no dataset with the prefix {prefix:?}; its prefixes are {choices}")
            })?,
            None if sets.len() > 1 => {
                bail!("it holds several datasets, with the prefixes {choices}; choose one with `--prefix`")
            }
            None => sets.pop_first().context("it holds no IDX files")?.1,
        };
        let find = |role: Role| -> anyhow::Result<Option<PathBuf>> {
            let names = files.get(&role).map_or(&[][..], Vec::as_slice);
            Ok(one_of(names)?.map(|name| folder.join(name)))
        };
        let pair = |images: Role, labels: Role| -> anyhow::Result<Option<[PathBuf; 2]>> {
            let Some(images) = find(images)? else {
                return Ok(None);
            };
            let labels = find(labels)?;
            let labels = labels.with_context(|| format!("there are no labels for {}", images.display()))?;
            Ok(Some([images, labels]))
        };
        Ok(Files {
            train: pair(Role::TrainImages, Role::TrainLabels)?.context("it holds no IDX files")?,
            test: pair(Role::TestImages, Role::TestLabels)?,
        })
    }
}

/// Whether a folder holds IDX training images.
pub(super) fn has_training_images(folder: &Path) -> anyhow::Result<bool> {
    let is_train = |name: &String| matches!(meaning(name), Some((_, Role::TrainImages)));
    Ok(names(folder)?.iter().any(is_train))
}

/// Names of the IDX files in a folder.
fn names(folder: &Path) -> anyhow::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in entries(folder)? {
        let name = entry.file_name().to_string_lossy().into_owned();
        // Some archives unpack each file into a folder of the same name.
        if meaning(&name).is_some() && !entry.path().is_dir() {
            names.push(name);
        }
    }
    Ok(names)
}

/// The prefix of a file name, without the separator, and what the file holds.
fn meaning(name: &str) -> Option<(&str, Role)> {
    let plain = with_hyphens(name);
    let found = |(part, role): &(&str, Role)| Some((plain.find(part)?, *role));
    let (start, role) = ROLES.iter().find_map(found).filter(|_| plain.contains("idx"))?;
    Some((name[..start].trim_end_matches(['-', '.', '_']), role))
}

/// Chooses between copies of one file, preferring one that is not compressed. Fails if the files are not copies.
fn one_of(names: &[String]) -> anyhow::Result<Option<&String>> {
    let same = |name: &String| with_hyphens(name.trim_end_matches(".gz"));
    if let Some(first) = names.first() {
        let other = names.iter().find(|name| same(name) != same(first));
        ensure!(
            other.is_none(),
            "it is unclear whether to use {first} or {}; keep only one of them",
            other.map_or("", String::as_str)
        );
    }
    Ok(names.iter().min_by_key(|name| name.ends_with(".gz")))
}

fn with_hyphens(name: &str) -> String {
    name.replace(['.', '_'], "-")
}
