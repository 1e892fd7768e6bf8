//! Everything in a base, including the contents of its names, manifests and notes.

use super::key::Key;
use super::notes::{self, Note};
use super::{BuildNeeds, Needs};
use crate::Base;
use crate::base::{Object, unreadable};
use imgcalc_shared::dataset::{Manifest, open_name};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::envelope::BadEnvelope;
use imgcalc_shared::net::{open_script, open_weights};
use imgcalc_shared::task::{Failure, FailureClass};
use std::collections::{BTreeMap, BTreeSet};

/// See the module documentation.
#[derive(Debug)]
pub struct Contents {
    /// URL of the base.
    url: String,
    /// Sorted by key.
    pub(super) objects: Vec<Object>,
    /// What each name refers to, by the key of the name.
    pub(super) names: BTreeMap<String, Digest>,
    pub(super) datasets: BTreeMap<Digest, Dataset>,
    pub(super) notes: BTreeMap<String, Note>,
    /// Names, manifests and notes that are damaged or from a newer release, each with a sentence that says so.
    pub damaged: BTreeMap<String, String>,
}

#[derive(Debug)]
pub(super) struct Dataset {
    /// The name under which it was last imported.
    pub(super) name: String,
    /// Keys of its pixels, labels and kept files; `None` if the manifest is damaged.
    pub(super) keys: Option<BTreeSet<String>>,
}

impl Contents {
    /// Lists the base before it reads anything, so that objects written later are left alone.
    pub fn read(base: &Base) -> Result<Contents, Failure> {
        let mut contents = Contents {
            url: base.url().trim_end_matches('/').to_string(),
            objects: base.objects()?,
            names: BTreeMap::new(),
            datasets: BTreeMap::new(),
            notes: BTreeMap::new(),
            damaged: BTreeMap::new(),
        };
        for object in &contents.objects {
            let key = &object.key;
            let damaged = &mut contents.damaged;
            let name = match Key::of(key) {
                Key::DatasetName => read(base, key, damaged, open_name)?,
                Key::ScriptName => read(base, key, damaged, open_script)?.map(|facts| facts.digest),
                Key::WeightsName => read(base, key, damaged, open_weights)?.map(|facts| facts.digest),
                Key::Note => {
                    let note = read(base, key, damaged, notes::open)?;
                    contents.notes.extend(note.map(|note| (key.clone(), note)));
                    None
                }
                Key::Manifest(digest) => {
                    let manifest = read(base, key, damaged, Manifest::from_bytes)?;
                    contents.datasets.insert(digest, Dataset::of(manifest));
                    None
                }
                Key::Content
                | Key::Import(_)
                | Key::Columns(..)
                | Key::Script(_)
                | Key::Weights(_)
                | Key::Attempt(..)
                | Key::Scratch
                | Key::Unknown => None,
            };
            contents.names.extend(name.map(|digest| (key.clone(), digest)));
        }
        Ok(contents)
    }

    /// Whether there is an object with this key.
    pub fn has(&self, key: &str) -> bool {
        self.find(key).is_some()
    }

    pub(super) fn find(&self, key: &str) -> Option<&Object> {
        let at = self
            .objects
            .binary_search_by(|object| object.key.as_str().cmp(key));
        at.ok().map(|at| &self.objects[at])
    }

    /// The digests that are left without a name once these names, given by their keys, are deleted.
    pub fn unnamed(&self, without: &BTreeSet<String>) -> BTreeSet<Digest> {
        let (gone, rest): (Vec<_>, Vec<_>) = self.names.iter().partition(|(key, _)| without.contains(*key));
        let rest: BTreeSet<&Digest> = rest.into_iter().map(|(_, digest)| digest).collect();
        let unnamed = gone.into_iter().map(|(_, digest)| *digest);
        unnamed.filter(|digest| !rest.contains(digest)).collect()
    }

    /// The builds that use this dataset, script or weights file in the base. `needs` is what the caller's ledger needs.
    pub fn users(&self, digest: &Digest, needs: Option<&Needs>) -> Vec<String> {
        let own = needs.map(|needs| *needs.tokens.start());
        let is_noted = |build: &BuildNeeds| {
            let mut notes = self.notes.values();
            notes.any(|note| Some(note.ledger) == own && note.needs.build == build.build)
        };
        let builds = needs.into_iter().flat_map(|needs| &needs.builds);
        let builds = builds.filter(|build| build.uses.contains(digest));
        let builds = builds.filter(|build| build.base.trim_end_matches('/') == self.url || is_noted(build));
        let others = self.notes.values();
        let others = others.filter(|note| Some(note.ledger) != own && note.needs.uses.contains(digest));
        let others = others.map(|note| format!("{} of {}", note.needs.build, note.place));
        builds.map(|build| build.build.clone()).chain(others).collect()
    }
}

impl Dataset {
    fn of(manifest: Option<Manifest>) -> Dataset {
        let Some(manifest) = manifest else {
            return Dataset {
                name: "unreadable".into(),
                keys: None,
            };
        };
        let objects = manifest.images.into_iter().chain([manifest.labels]);
        let objects = objects.chain(manifest.jpeg_files).chain(manifest.names);
        let objects = objects.chain(manifest.annotations.map(|annotations| annotations.object));
        Dataset {
            name: manifest.name,
            keys: Some(objects.map(|object| object.key).collect()),
        }
    }
}

/// Reads a small object. `None` if it has since been deleted, or if it is damaged; only damage is added to `damaged`.
fn read<T>(
    base: &Base,
    key: &str,
    damaged: &mut BTreeMap<String, String>,
    open: impl Fn(&[u8]) -> Result<T, BadEnvelope>,
) -> Result<Option<T>, Failure> {
    let bytes = match base.get(key) {
        Ok(bytes) => bytes,
        Err(failure) if failure.class == FailureClass::BadData => return Ok(None),
        Err(failure) => return Err(failure),
    };
    let opened = open(&bytes);
    if opened.is_err() {
        crate::base::earlier::check(&format!("{key} in {}", base.url()), &bytes)?;
    }
    match opened {
        Ok(value) => Ok(Some(value)),
        Err(error) => {
            let subject = format!("{key} in {}", base.url());
            damaged.insert(
                key.to_string(),
                unreadable::failure(subject, "is", &error).message,
            );
            Ok(None)
        }
    }
}
