//! Everything in a base, including the contents of its names, manifests and notes.

use super::key::Key;
use super::notes::{self, Note};
use super::{BuildNeeds, Needs};
use crate::Base;
use crate::base::{Object, unreadable};
use crate::dataset::catalogue::Catalogue;
use crate::dataset::{label_objects, pixel_objects};
use imgcalc_shared::dataset::{Manifest, ObjectRef, name_key, open_name};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::envelope::BadEnvelope;
use imgcalc_shared::format::Format;
use imgcalc_shared::model::ModelFacts;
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
    pub(super) catalogue: Catalogue,
    /// The parts whose columns can be made again, each with the formats that stay all the same.
    replaceable: BTreeMap<Digest, BTreeSet<Format>>,
    pub(super) notes: BTreeMap<String, Note>,
    /// Names, records, manifests and notes that are damaged or from a newer release, each with a sentence that says so.
    pub damaged: BTreeMap<String, String>,
    /// Keys of our objects that are reached through a symbolic link, and therefore stay.
    pub linked: BTreeSet<String>,
}

#[derive(Debug)]
pub(super) struct Dataset {
    pub(super) pixels: Vec<ObjectRef>,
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
            catalogue: Catalogue::default(),
            replaceable: BTreeMap::new(),
            notes: BTreeMap::new(),
            damaged: BTreeMap::new(),
            linked: BTreeSet::new(),
        };
        for object in &contents.objects {
            let key = &object.key;
            let damaged = &mut contents.damaged;
            let kind = Key::of(key);
            if kind != Key::Unknown && base.is_linked(key) {
                contents.linked.insert(key.clone());
            }
            let name = match kind {
                Key::DatasetName => read(base, key, damaged, open_name)?,
                Key::ScriptName => read(base, key, damaged, open_script)?.map(|facts| facts.digest),
                Key::ModelName => {
                    read(base, key, damaged, ModelFacts::from_bytes)?.map(|facts| facts.model.digest)
                }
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
                | Key::Record
                | Key::Guard
                | Key::About(_)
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
        contents.catalogue =
            Catalogue::of_keys(base, contents.objects.iter().map(|object| object.key.as_str()))?;
        for (name, failure) in &contents.catalogue.unreadable {
            contents
                .damaged
                .entry(name_key(name))
                .or_insert_with(|| failure.message.clone());
        }
        contents.replaceable = contents.replaceable();
        Ok(contents)
    }

    /// Fails if there are files, but none that this program has written.
    pub fn check_is_base(&self) -> Result<(), Failure> {
        let is_own = |object: &Object| match Key::of(&object.key) {
            Key::Note => notes::is_key(&object.key),
            kind => kind != Key::Unknown,
        };
        if self.objects.is_empty() || self.objects.iter().any(is_own) {
            return Ok(());
        }
        Err(Failure::bad_data(format!(
            "{} is not a base: it holds files, but no dataset, net or training; `imgcalc df` lists the bases of your builds",
            self.url
        )))
    }

    pub(super) fn unlinked(&self) -> impl Iterator<Item = &Object> {
        self.objects
            .iter()
            .filter(|object| !self.linked.contains(&object.key))
    }

    /// Pixels count only if a record promises them and they are really there.
    fn replaceable(&self) -> BTreeMap<Digest, BTreeSet<Format>> {
        let is_there = |object: &ObjectRef| {
            self.find(&object.key)
                .is_some_and(|found| found.bytes == object.bytes)
        };
        let is_whole = |part: &Dataset| part.keys.is_some() && part.pixels.iter().all(is_there);
        let mut kept: BTreeMap<Digest, BTreeSet<Format>> = BTreeMap::new();
        let mut backed = BTreeSet::new();
        for record in self.catalogue.datasets.iter().map(|dataset| &dataset.record) {
            for part in &record.parts {
                kept.entry(part.digest).or_default().extend(&record.formats);
                if part.has_pixels && self.datasets.get(&part.digest).is_some_and(is_whole) {
                    backed.insert(part.digest);
                }
            }
        }
        kept.retain(|digest, _| backed.contains(digest) && self.catalogue.unreadable.is_empty());
        kept
    }

    /// Whether these are columns that stay as long as their dataset: the user keeps them, or they cannot be made again.
    pub fn is_kept(&self, object: &Object) -> bool {
        let Key::Columns(digest, stored) = Key::of(&object.key) else {
            return false;
        };
        self.replaceable
            .get(&digest)
            .is_none_or(|kept| kept.contains(&stored))
    }

    /// Whether something can be removed by the name with this key.
    pub fn has_name(&self, key: &str) -> bool {
        self.has(key)
            || self.damaged.contains_key(key)
            || self.named(&BTreeSet::new()).iter().any(|(own, _)| own == key)
    }

    /// The keys of all names, with what they refer to, once these names are removed. The parts of a dataset go with it.
    pub(super) fn named(&self, without: &BTreeSet<String>) -> BTreeSet<(String, Digest)> {
        let of_nets = self
            .names
            .iter()
            .filter(|(key, _)| Key::of(key) != Key::DatasetName);
        let mut named: BTreeSet<_> = of_nets.map(|(key, digest)| (key.clone(), *digest)).collect();
        for dataset in &self.catalogue.datasets {
            if !without.contains(&name_key(&dataset.name)) {
                named.insert((name_key(&dataset.name), dataset.digest()));
                named.extend(
                    dataset.record.parts[1..]
                        .iter()
                        .map(|part| (name_key(&part.name), part.digest)),
                );
            }
        }
        named.retain(|(key, _)| !without.contains(key));
        named
    }

    /// The name objects that releases without records gave to the parts of these datasets.
    pub(super) fn names_of_removed_parts(&self, without: &BTreeSet<String>) -> Vec<String> {
        let removed = &self.named(&BTreeSet::new()) - &self.named(without);
        let stored = removed
            .into_iter()
            .filter(|(key, digest)| self.names.get(key) == Some(digest));
        stored
            .map(|(key, _)| key)
            .filter(|key| !without.contains(key))
            .collect()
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
        let digests = |without| {
            self.named(without)
                .into_iter()
                .map(|(_, digest)| digest)
                .collect::<BTreeSet<_>>()
        };
        let none = BTreeSet::new();
        &digests(&none) - &digests(without)
    }

    /// Those of [`Contents::users`] that are not known to have ended.
    pub fn running_users(&self, dataset: &Digest, needs: Option<&Needs>) -> Vec<String> {
        let mut needs = needs.cloned();
        if let Some(needs) = needs.as_mut().filter(|needs| !needs.busy.contains(dataset)) {
            needs.builds.clear();
        }
        self.users(dataset, needs.as_ref())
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
                pixels: Vec::new(),
                keys: None,
            };
        };
        let objects = pixel_objects(&manifest).chain(label_objects(&manifest));
        Dataset {
            pixels: pixel_objects(&manifest).cloned().collect(),
            keys: Some(objects.map(|object| object.key.clone()).collect()),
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
