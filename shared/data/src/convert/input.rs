//! The source of a conversion: shards, which are opened one at a time, or a list of all its files.

use super::files::Naming;
use super::state::Item;
use crate::Observer;
use crate::labels::{open_shard, open_source};
use crate::sources::containers::{self, Rows, Spool, shards};
use crate::sources::options::Options;
use crate::sources::scan::{Entry, Scan};
use crate::sources::source::{Part, Source};
use anyhow::{Context, bail, ensure};
use imgcalc_shared::dataset::Skipped;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Number of files in a unit, unless they are shards.
const FILES: usize = 256;

pub(super) struct Input {
    things: BTreeMap<String, Thing>,
    /// Without its files.
    scan: Scan,
    /// The samples, if columns are made of a source without shards.
    source: Option<Arc<Source>>,
    pub(super) naming: Naming,
    has_columns: bool,
}

enum Thing {
    Shard(Entry),
    Image(Entry),
    Other(Entry),
    Sample(Part, u32),
}

/// A unit that is ready to be converted.
#[derive(Default)]
pub(super) struct Fetched<'a> {
    /// Each with whether it is an image.
    pub(super) files: Vec<(&'a Entry, bool)>,
    pub(super) shards: Vec<(&'a Entry, Scan, Option<Rows>)>,
    /// Each with its split.
    pub(super) samples: Vec<(Arc<Source>, Part, u32, Part)>,
    pub(super) skipped: Vec<Skipped>,
}

fn ids(source: &Source) -> impl Iterator<Item = (Part, u32)> {
    Part::ALL
        .into_iter()
        .flat_map(|part| (0..source.candidates[part as usize].len() as u32).map(move |index| (part, index)))
}

impl Input {
    pub(super) fn open(
        options: &Options,
        has_columns: bool,
        observer: &dyn Observer,
    ) -> anyhow::Result<Input> {
        let mut scan = Scan::of(&options.source, None).context("cannot read the source")?;
        let shards = if has_columns && shards::need_a_table(&scan, options) {
            Vec::new()
        } else {
            shards::take(&mut scan)
        };
        let has_shards = !shards.is_empty();
        let mut results = BTreeMap::new();
        for Entry { name, .. } in shards.iter().filter(|_| !has_columns) {
            if let Some(other) = results.insert(shards::as_tar(name), name) {
                bail!("{other} and {name} would become the same tar file; rename one, or move it away");
            }
        }
        let mut things = BTreeMap::from_iter(
            shards
                .into_iter()
                .map(|shard| (shard.name.clone(), Thing::Shard(shard))),
        );
        let source = (has_columns && !has_shards)
            .then(|| open_source(options, None, false, observer))
            .transpose()?;
        if let Some(source) = &source {
            for (part, index) in ids(source) {
                ensure!(
                    source
                        .pixels
                        .instances(part, index, source.size, Default::default())
                        .is_none(),
                    "a conversion does not carry boxes along; use `imgcalc data import --columns`, or --no-labels"
                );
                things.insert(
                    source.candidate(part, index).name.clone(),
                    Thing::Sample(part, index),
                );
            }
            scan.skipped.clone_from(&source.skipped);
            scan.store.clone_from(&source.store);
        } else if !has_shards && shards::may_hold_the_images(&scan) {
            scan.allow_for_containers();
            containers::open(
                &mut scan,
                &Spool::new(None, false),
                options,
                observer,
                &mut Default::default(),
            )?;
        }
        let naming = Naming::of(&scan, has_shards);
        if !has_columns {
            ensure!(
                has_shards || !scan.images.is_empty(),
                "the source holds no image files"
            );
            let others = scan
                .texts
                .into_iter()
                .chain(scan.containers)
                .chain(scan.other_files)
                .map(|file| (file, Thing::Other as fn(Entry) -> Thing));
            for (file, thing) in others.chain(scan.images.into_iter().map(|file| (file, Thing::Image as _))) {
                let name = file.name.clone();
                ensure!(
                    things.insert(file.path().into(), thing(file)).is_none(),
                    "{name} has the same path as a file in another archive; convert the archives one by one"
                );
            }
        }
        let scan = Scan {
            skipped: scan.skipped,
            store: scan.store,
            ..Scan::default()
        };
        Ok(Input {
            things,
            scan,
            source: source.map(Arc::new),
            naming,
            has_columns,
        })
    }

    pub(super) fn items(&self) -> Vec<Item> {
        let bytes = |thing: &Thing| match thing {
            Thing::Shard(file) | Thing::Image(file) | Thing::Other(file) => file.blob.bytes,
            Thing::Sample(part, index) => self
                .source
                .as_ref()
                .map_or(0, |source| source.candidate(*part, *index).bytes),
        };
        self.things
            .iter()
            .map(|(name, thing)| (name.clone(), bytes(thing)))
            .collect()
    }

    pub(super) fn items_per_unit(&self) -> usize {
        if self.things.values().any(|thing| matches!(thing, Thing::Shard(_))) {
            1
        } else {
            FILES
        }
    }

    pub(super) fn fetch(&self, items: &[Item], options: &Options) -> anyhow::Result<Fetched<'_>> {
        let mut fetched = Fetched::default();
        for (name, _) in items {
            match self.things.get(name) {
                None => fetched.skipped.push(Skipped {
                    name: name.clone(),
                    reason: "it has left the source".into(),
                }),
                Some(Thing::Image(file)) => fetched.files.push((file, true)),
                Some(Thing::Other(file)) => fetched.files.push((file, false)),
                Some(&Thing::Sample(part, index)) => fetched
                    .samples
                    .extend(self.source.clone().map(|source| (source, part, index, part))),
                Some(Thing::Shard(shard)) => {
                    let opened = self.open_shard(shard, options, &mut fetched);
                    self.check_store()?;
                    opened.with_context(|| format!("cannot convert {name}; the same command continues once that is mended or moved away"))?;
                }
            }
        }
        Ok(fetched)
    }

    fn open_shard<'a>(
        &self,
        shard: &'a Entry,
        options: &Options,
        fetched: &mut Fetched<'a>,
    ) -> anyhow::Result<()> {
        let (scan, mut rows) = shards::open(shard, options)?;
        if self.has_columns && !scan.images.is_empty() {
            let source = Arc::new(open_shard(scan, rows, options)?);
            fetched.skipped.extend(source.skipped.clone());
            fetched.samples.extend(
                ids(&source).map(|(part, index)| (source.clone(), part, index, shard.part.unwrap_or(part))),
            );
        } else {
            fetched.skipped.extend(scan.skipped.clone());
            fetched
                .shards
                .push((shard, scan, rows.pop().map(|(.., rows)| rows)));
        }
        Ok(())
    }

    /// What was left out while the source was listed.
    pub(super) fn skipped(&self) -> &[Skipped] {
        &self.scan.skipped
    }

    pub(super) fn warnings(&self) -> Vec<String> {
        let of_labels = self
            .source
            .iter()
            .flat_map(|source| &source.findings.warnings.0)
            .map(ToString::to_string);
        of_labels
            .chain(self.naming.warning().filter(|_| !self.has_columns))
            .collect()
    }

    pub(super) fn is_remote(&self) -> bool {
        self.scan.store.is_some()
    }

    pub(super) fn check_store(&self) -> anyhow::Result<()> {
        self.scan.check_store()
    }
}
