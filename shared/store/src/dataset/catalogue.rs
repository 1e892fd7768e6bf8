//! All datasets in a base. One whose name was given to another is called `pets.was-0123456789ab`, and stays until it is
//! removed by that name. So does any other manifest that no record lists.

use super::{Snapshot, append, load_manifest, named_digest, record, unless_damaged};
use crate::Base;
use crate::base::unreadable;
use imgcalc_shared::dataset::name_key;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::task::{Failure, FailureClass};
use std::collections::{BTreeMap, BTreeSet};

const FORMER: &str = ".was-";

#[derive(Debug, Default)]
pub struct Catalogue {
    pub datasets: Vec<Snapshot>,
    /// Why the others cannot be read, by their names.
    pub unreadable: BTreeMap<String, Failure>,
}

/// What a dataset is called once its name refers to another one. It has at most 64 characters, like every name.
pub fn former_name(name: &str, digest: &Digest) -> String {
    format!("{name:.47}{FORMER}{}", digest.short())
}

/// Whether a dataset or a part may have this name without an object for it.
pub(super) fn is_derived(name: &str) -> bool {
    name.contains(FORMER) || append::is_appended(name)
}

impl Catalogue {
    pub fn read(base: &Base) -> Result<Catalogue, Failure> {
        Catalogue::of_keys(base, base.list("datasets")?.iter().map(|(key, _)| key.as_str()))
    }

    pub fn of_keys<'k>(base: &Base, keys: impl Iterator<Item = &'k str>) -> Result<Catalogue, Failure> {
        let mut catalogue = Catalogue::default();
        let mut names = BTreeMap::new();
        let mut recorded = BTreeSet::new();
        let mut manifests = Vec::new();
        let folder_of_names = name_key("");
        for key in keys.filter(|key| !crate::base::is_unfinished(key)) {
            if let Some(name) = key.strip_prefix(&folder_of_names) {
                let digest = catalogue.readable(name, named_digest(base, name))?;
                names.extend(digest.map(|digest| (name, digest)));
            } else if let Some((name, digest, _)) = record::parse_key(key) {
                recorded.insert((name, digest));
            } else if let Some(folder) = key.strip_suffix("/manifest") {
                manifests.extend(folder.trim_start_matches("datasets/").parse::<Digest>().ok());
            }
        }
        for (name, digest) in names.iter().filter(|(name, _)| !append::is_appended(name)) {
            catalogue.add(base, name, name, *digest)?;
        }
        for (name, digest) in recorded
            .iter()
            .filter(|(name, digest)| names.get(name) != Some(digest))
        {
            catalogue.add(base, &former_name(name, digest), name, *digest)?;
        }
        for digest in manifests {
            let is_listed = catalogue
                .datasets
                .iter()
                .any(|one| one.record.part(&digest).is_some());
            if !is_listed && !names.values().any(|named| *named == digest) {
                let manifest = match load_manifest(base, &digest) {
                    Err(failure) if unreadable::is_newer(&failure) => None,
                    loaded => unless_damaged(loaded)?,
                };
                let name = manifest.map_or("unreadable".into(), |manifest| manifest.name);
                catalogue.add(base, &former_name(&name, &digest), &name, digest)?;
            }
        }
        // Releases without records gave each part a name object. One that no record lists is a dataset of its own.
        for (name, digest) in names.iter().filter(|(name, _)| append::is_appended(name)) {
            if catalogue.find(name).is_none_or(|found| found.digest() != *digest) {
                catalogue.add(base, name, name, *digest)?;
            }
        }
        Ok(catalogue)
    }

    /// The dataset or the single part with this name.
    pub fn find(&self, name: &str) -> Option<Snapshot> {
        let whole = self.datasets.iter().find(|one| one.name == name).cloned();
        whole.or_else(|| {
            self.datasets
                .iter()
                .find_map(|one| one.only(|part| part.name == name))
        })
    }

    fn add(&mut self, base: &Base, shown: &str, name: &str, digest: Digest) -> Result<(), Failure> {
        if let Some(mut dataset) = self.readable(shown, Snapshot::at(base, name, digest))? {
            dataset.name = shown.into();
            self.datasets.push(dataset);
        }
        Ok(())
    }

    /// Fails only if the store does.
    fn readable<T>(&mut self, name: &str, read: Result<T, Failure>) -> Result<Option<T>, Failure> {
        match read {
            Err(failure) if failure.class == FailureClass::BadData || unreadable::is_newer(&failure) => {
                self.unreadable.insert(name.into(), failure);
                Ok(None)
            }
            read => read.map(Some),
        }
    }
}
