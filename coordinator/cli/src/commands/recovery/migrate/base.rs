//! Carries over what a base holds apart from the results of tasks: datasets, columns, added nets and added weights.

use super::{Item, Summary, objects};
use anyhow::ensure;
use imgcalc_data::{Base, columns, dataset, earlier, import, nets};
use imgcalc_program::note;
use imgcalc_shared::dataset::{Manifest, Note, ObjectRef, manifest_key, name_key, open_name, seal_name};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::envelope;
use imgcalc_shared::format::Format;
use imgcalc_shared::net::{
    WeightsFacts, script_key, script_name_key, seal_script, seal_weights, weights_file_key, weights_name_key,
};
use imgcalc_shared::task::Failure;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// The note in a migrated manifest. Its example is the earlier digest, by which a later run finds the dataset.
const MIGRATED: &str = "migrated from the dataset";

/// A base of release 87673cb and the base that it is migrated to.
pub(super) struct Bases {
    pub(super) old: Base,
    pub(super) new: Base,
    /// The new digest of each dataset that was carried over, by its old digest.
    pub(super) datasets: BTreeMap<Digest, Digest>,
}

impl Bases {
    pub(super) fn open(old: &str, new: &str) -> anyhow::Result<Bases> {
        let old = Base::open_existing(old)?;
        let mut is_old = false;
        for digest in manifests(&old)? {
            is_old |= earlier::wrote(&old.get(&manifest_key(&digest))?);
        }
        ensure!(
            is_old,
            "{} holds no dataset of the first release (commit 87673cb); the first value of --base is the original, and what later \
             releases wrote needs no migration",
            old.url()
        );
        let new = Base::open(new)?;
        new.check_conditions()?;
        Ok(Bases {
            old,
            new,
            datasets: BTreeMap::new(),
        })
    }

    pub(super) fn migrate(&mut self, summary: &mut Summary) -> Result<(), Failure> {
        let mut done = BTreeMap::new();
        for digest in manifests(&self.new)? {
            let found = dataset::load_manifest(&self.new, &digest).ok();
            let earlier = |manifest: &Manifest| {
                let note = manifest.notes.iter().find(|note| note.what == MIGRATED)?;
                note.examples.first()?.parse::<Digest>().ok()
            };
            done.extend(found.and_then(|manifest| Some((earlier(&manifest)?, manifest))));
        }
        for digest in manifests(&self.old)? {
            let manifest = done.remove(&digest).map_or_else(|| self.dataset(&digest), Ok);
            if let Some(manifest) = summary.unless_damaged("dataset", &digest.short(), manifest)? {
                self.datasets.insert(digest, manifest.digest);
                let made = self.columns(&digest, &manifest, summary);
                summary.unless_damaged("columns", &manifest.name, made)?;
            }
        }
        type Carry = fn(&Bases, &str) -> Result<Digest, Failure>;
        let named: [(&str, Vec<String>, Carry); 3] = [
            ("dataset", dataset::names(&self.old)?, Bases::dataset_name),
            ("net", nets::script_names(&self.old)?, Bases::net),
            ("weights", nets::weights_names(&self.old)?, Bases::weights),
        ];
        for (kind, names, carry) in named {
            for name in names {
                if let Some(digest) = summary.unless_damaged(kind, &name, carry(self, &name))? {
                    let now = format!("{} in {}", digest.short(), self.new.url());
                    summary.carried.push(Item::new(kind, name, now));
                }
            }
        }
        let tasks = self.old.list("tasks")?;
        let checkpoints = tasks
            .iter()
            .filter(|(key, _)| key.contains("/checkpoint-"))
            .count();
        if checkpoints > 0 {
            let name = format!("{checkpoints} in {}", self.old.url());
            let why = "trainings that had not finished start again";
            summary.left_out.push(Item::new("checkpoints", name, why));
        }
        Ok(())
    }

    /// Writes the objects of a dataset, then its manifest.
    fn dataset(&self, digest: &Digest) -> Result<Manifest, Failure> {
        let key = manifest_key(digest);
        if !earlier::wrote(&self.old.get(&key)?) && dataset::load_manifest(&self.old, digest).is_ok() {
            let why = format!(
                "a later release imported it; import it into {} as well",
                self.new.url()
            );
            return Err(Failure::bad_data(why));
        }
        let absent = json!({ "notes": [], "source_bytes": 0 });
        let manifest: Map<String, Value> = self.sealed(&key, "imgcalc-manifest", absent)?;
        // This checks that the parts of the manifest fit together.
        let manifest = Manifest::from_bytes(&envelope::seal("imgcalc-manifest", 1, &manifest));
        let mut manifest = manifest.map_err(|error| self.damaged(&key, error))?;
        note!("migrating dataset {} ({})", manifest.name, digest.short());
        let convert = |object: &ObjectRef, convert: &dyn Fn(&[u8]) -> Option<Vec<u8>>| {
            let bytes = convert(&self.old.get_verified(object)?);
            let bytes = bytes.ok_or_else(|| self.damaged(&object.key, "it does not match the manifest"))?;
            self.new.put_content(import::CONTENT, bytes)
        };
        for group in 0..manifest.images.len() {
            let images = manifest.row_group_images(group as u32).len();
            let pixels = |old: &[u8]| objects::pixels(old, manifest.size, manifest.channels, images);
            manifest.images[group] = convert(&manifest.images[group], &pixels)?;
        }
        manifest.labels = convert(&manifest.labels, &|old| Some(old.to_vec()))?;
        if let Some(files) = &mut manifest.jpeg_files {
            *files = convert(files, &objects::kept_files)?;
        }
        manifest.notes.push(Note {
            what: MIGRATED.into(),
            count: 1,
            examples: vec![digest.to_string()],
        });
        manifest.digest = manifest.computed_digest();
        let key = manifest_key(&manifest.digest);
        self.new.put(&key, manifest.to_bytes())?;
        Ok(manifest)
    }

    /// Makes the columns that the old dataset has, for the same row groups. Only their keys are read.
    fn columns(&self, old: &Digest, manifest: &Manifest, summary: &mut Summary) -> Result<(), Failure> {
        let mut stored: BTreeMap<u32, Vec<Format>> = BTreeMap::new();
        for (key, _) in self.old.list(&format!("columns/{old}"))? {
            let mut names = key.rsplit('/');
            let group = names
                .next()
                .and_then(|name| name.strip_prefix("rg-")?.parse().ok());
            let group = group.filter(|group: &u32| (*group as usize) < manifest.images.len());
            if let Some((group, format)) = group.zip(names.next().and_then(|name| name.parse().ok())) {
                stored.entry(group).or_default().push(format);
            }
        }
        let formats: BTreeSet<Format> = stored.values().flatten().copied().collect();
        let mut alike: BTreeMap<&[Format], Vec<_>> = BTreeMap::new();
        for (group, formats) in &stored {
            alike
                .entry(formats)
                .or_default()
                .push(manifest.row_group_images(*group));
        }
        let mut objects = 0;
        for (formats, groups) in alike {
            note!("making columns of {} again", manifest.name);
            columns::make_all(&self.new, manifest, formats, &groups, &|| false, |_| objects += 1)?;
        }
        if objects > 0 {
            let now = format!("made again; formats: {}, objects: {objects}", formats.len());
            summary.carried.push(Item::new("columns", &manifest.name, now));
        }
        Ok(())
    }

    fn dataset_name(&self, name: &str) -> Result<Digest, Failure> {
        let key = name_key(name);
        let old = open_name(&self.old.get(&key)?).map_err(|error| self.damaged(&key, error))?;
        let missing = || Failure::bad_data(format!("it names {}, which was not carried over", old.short()));
        let digest = *self.datasets.get(&old).ok_or_else(missing)?;
        self.name(&key, seal_name(&digest))?;
        Ok(digest)
    }

    fn net(&self, name: &str) -> Result<Digest, Failure> {
        let facts = nets::script_by_name(&self.old, name)?;
        self.net_file(&facts.digest)?;
        self.name(&script_name_key(name), seal_script(&facts))?;
        Ok(facts.digest)
    }

    fn weights(&self, name: &str) -> Result<Digest, Failure> {
        let key = weights_name_key(name);
        // Every net of that release read coefficients.
        let absent = json!({ "representation": "coefficients" });
        let facts: WeightsFacts = self.sealed(&key, "imgcalc-weights-file", absent)?;
        self.weights_file(&facts.digest)?;
        self.name(&key, seal_weights(&facts))?;
        Ok(facts.digest)
    }

    /// Copies added weights. A build may use some whose name has since been given to others.
    pub(super) fn weights_file(&self, digest: &Digest) -> Result<(), Failure> {
        let key = weights_file_key(digest);
        if !self.new.exists(&key)? {
            self.new.put(&key, nets::load_weights(&self.old, digest)?)?;
        }
        Ok(())
    }

    /// Like [`Bases::weights_file`], for an added net.
    pub(super) fn net_file(&self, digest: &Digest) -> Result<(), Failure> {
        let key = script_key(digest);
        if !self.new.exists(&key)? {
            self.new.put(&key, nets::load_script(&self.old, digest)?)?;
        }
        Ok(())
    }

    /// Writes a name, unless the new base uses it for something else.
    fn name(&self, key: &str, meaning: Vec<u8>) -> Result<(), Failure> {
        if self.new.put_if_absent(key, meaning.clone())? || self.new.get(key)? == meaning {
            return Ok(());
        }
        Err(Failure::bad_data(format!(
            "{} already uses this name for something else; remove that with `imgcalc rm`, or migrate to another base",
            self.new.url()
        )))
    }

    /// Reads a sealed value, and gives it the fields that it lacks.
    fn sealed<T: DeserializeOwned>(&self, key: &str, what: &str, mut absent: Value) -> Result<T, Failure> {
        let fields = envelope::open::<Map<String, Value>>(what, 1, &self.old.get(key)?);
        for (name, value) in fields.map_err(|error| self.damaged(key, error))? {
            absent[name] = value;
        }
        serde_json::from_value(absent).map_err(|error| self.damaged(key, error))
    }

    pub(super) fn damaged(&self, key: &str, why: impl std::fmt::Display) -> Failure {
        Failure::bad_data(format!("{key} in {} is damaged: {why}", self.old.url()))
    }
}

/// The digests of all datasets in a base, including those that have lost their name to a later import.
fn manifests(base: &Base) -> Result<Vec<Digest>, Failure> {
    let digest = |(key, _): (String, u64)| {
        let digest = key.split('/').nth(1)?.parse().ok()?;
        (manifest_key(&digest) == key).then_some(digest)
    };
    Ok(base.list("datasets")?.into_iter().filter_map(digest).collect())
}
