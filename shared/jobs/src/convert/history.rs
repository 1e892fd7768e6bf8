//! What the rounds that have ended say about each file.

use super::inventory::stem;
use super::receipt::{Receipt, Stamp};
use super::state::Tally;
use super::target::{Target, replaced_name};
use super::{Request, recipe::Converter};
use crate::pass::State;
use anyhow::{Context, ensure};
use imgcalc_codec::sealed::checksum;
use imgcalc_data::Base;
use imgcalc_data::dataset::{self, Snapshot};
use imgcalc_data::files::image_file::EXTENSIONS;
use imgcalc_data::sources::containers::shards;
use imgcalc_data::sources::names::ends_in;
use imgcalc_data::sources::scan::CONTAINERS;
use imgcalc_data::verify::Verified;
use imgcalc_shared::dataset::Manifest;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::task::Failure;
use imgcalc_store::observer::Observer;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::OnceLock;

#[derive(Default)]
pub(super) struct History {
    /// The latest of each file.
    pub(super) receipts: BTreeMap<String, Receipt>,
    /// Why the latest attempt at a file has failed.
    pub(super) failures: HashMap<String, String>,
    /// The receipts with a time or a place whose results were replaced, by the names that those have now.
    pub(super) replaced: BTreeMap<String, Receipt>,
    /// Files that were converted with other contents before.
    pub(super) rewritten: BTreeSet<String>,
    /// Files whose images went into a part that has been removed.
    pub(super) removed: HashSet<String>,
    pub(super) tally: Tally,
    /// The parts of the dataset, once there is one.
    pub(super) parts: Vec<Manifest>,
    pub(super) classes: HashSet<String>,
    /// Hashes of the names of their images.
    names: OnceLock<Result<HashSet<u64>, Failure>>,
}

impl History {
    /// Reads the rounds from the state's on, leaves it at the first that has not ended, and lists the result.
    pub(super) fn update(
        &mut self,
        state: &mut State,
        request: &Request,
        converter: &Converter,
    ) -> anyhow::Result<Target> {
        let mut rounds = Vec::new();
        while let Some(done) = state.done()? {
            let plan = state
                .plan()?
                .context("the plan of an earlier run is missing; convert to another place")?;
            rounds.push((plan, done, state.receipts()?));
            state.round += 1;
        }
        let target = state.target(state.round)?;
        let extension = converter.extension();
        if let Some((.., first)) = rounds.first().filter(|_| extension.is_none()) {
            let known = self.parts.first().map(|part| part.digest).or(first.dataset);
            self.parts = parts(state, request, known)?;
            self.classes = self.parts[0].classes.iter().cloned().collect();
            self.names.take();
        }
        for (plan, done, round) in rounds {
            let is_whole = round
                .parts
                .iter()
                .all(|digest| self.parts.iter().any(|part| part.digest == *digest));
            let mut receipts = HashMap::<String, _>::from_iter(
                round
                    .receipts
                    .into_iter()
                    .map(|one| (one.source.name.clone(), one)),
            );
            let reasons =
                HashMap::<&String, _>::from_iter(done.skipped.iter().map(|one| (&one.name, &one.reason)));
            for (name, bytes) in plan.items {
                let receipt = match (receipts.remove(&name), reasons.get(&name)) {
                    (Some(receipt), _) => receipt,
                    (None, Some(&reason)) => {
                        self.failures.insert(name, reason.clone());
                        continue;
                    }
                    (None, None) => inferred(&name, bytes, &done, extension, &target),
                };
                self.failures.remove(&name);
                if is_whole {
                    self.removed.remove(&name);
                } else {
                    self.removed.insert(name.clone());
                }
                if let Some(old) = self.receipts.insert(name.clone(), receipt) {
                    let new = &self.receipts[&name].source;
                    if old.source.bytes != new.bytes
                        || old.source.checksum.is_some_and(|sum| Some(sum) != new.checksum)
                    {
                        self.rewritten.insert(name);
                    }
                    if extension.is_some() {
                        self.supersede(old);
                    }
                }
            }
            self.tally.add(done);
        }
        Ok(target)
    }

    fn supersede(&mut self, old: Receipt) {
        self.tally.subtract(&old.tally);
        if let (
            Some(_),
            [
                Stamp {
                    name,
                    checksum: Some(sum),
                    ..
                },
            ],
        ) = (&old.capture, &old.results[..])
        {
            self.replaced.insert(replaced_name(name, *sum), old);
        }
    }

    /// Whether the dataset has an image with this name.
    pub(super) fn is_stored(&self, state: &State, name: &str) -> anyhow::Result<bool> {
        let names = self.names.get_or_init(|| {
            let mut all = HashSet::new();
            for part in &self.parts {
                let names = dataset::load_image_names(&state.out, part)?;
                all.extend(names.iter().flatten().map(|name| checksum(name.as_bytes())));
            }
            Ok(all)
        });
        Ok(names
            .as_ref()
            .map_err(Failure::clone)?
            .contains(&checksum(name.as_bytes())))
    }
}

/// Refuses a dataset that has taken the name since. Release 0.2 did not record the digest, but an import's pixels have lengths.
fn parts(state: &State, request: &Request, known: Option<Digest>) -> anyhow::Result<Vec<Manifest>> {
    let name = &request.name;
    let like = &request.recipe.like;
    let url = state.out.url();
    ensure!(
        dataset::name_now(&state.out, name)?.is_some(),
        "the dataset {name} was converted to {url} and then removed; choose another --name, or delete {}/{name} there, with the files that were copied to it",
        dataset::CONVERSIONS
    );
    let parts = Snapshot::open(&state.out, name)?.manifests(&state.out)?;
    let first = &parts[0];
    let is_alike = first.images.iter().all(|pixels| pixels.bytes == 0)
        && (first.size, first.fit, first.channels) == (like.size, like.fit, like.channels);
    ensure!(
        known.map_or(is_alike, |digest| digest == first.digest),
        "the name {name} in {url} has been given to another dataset since this conversion; `imgcalc df` lists both. Choose another --name"
    );
    Ok(parts)
}

/// Release 0.2 wrote no receipts. `extension` is that of converted images, unless they are in columns.
fn inferred(name: &str, bytes: u64, done: &Tally, extension: Option<&str>, target: &Target) -> Receipt {
    let mut receipt = Receipt::default();
    receipt.source.name = name.into();
    receipt.source.bytes = bytes;
    let is_container = ends_in(name, &CONTAINERS);
    if let Some(extension) = extension {
        let renamed = if is_container {
            shards::as_tar(name)
        } else {
            format!("{}.{extension}", stem(name))
        };
        let found = [name, &renamed]
            .into_iter()
            .find(|name| target.listed.contains_key(*name))
            .unwrap_or(&renamed);
        receipt.results.push(Stamp {
            name: found.into(),
            // An empty result is a damaged one.
            bytes: target
                .listed
                .get(found)
                .map(|file| file.0)
                .filter(|&own| own > 0)
                .unwrap_or(bytes),
            ..Stamp::default()
        });
    }
    if is_container {
        let inside = format!("{name}/");
        receipt.tally.skipped.extend(
            done.skipped
                .iter()
                .filter(|one| one.name.starts_with(&inside))
                .cloned(),
        );
    }
    if is_container || extension.is_none() || ends_in(name, &EXTENSIONS) {
        // The files in a shard were not counted, so it counts as one.
        receipt.tally.images = 1;
        receipt.tally.source_bytes = bytes;
        receipt.tally.bytes = receipt.results.iter().map(|result| result.bytes).sum();
    } else {
        receipt.others.copied = 1;
    }
    receipt
}

/// Checks a dataset of any origin. If a conversion has made it, the files that this has left out count as skipped.
pub fn verify_dataset(base: &Base, name: &str, observer: &dyn Observer) -> Result<Verified, Failure> {
    let verified = imgcalc_data::verify(base, name, observer)?;
    let first = &verified.parts[0];
    let manifest = dataset::load_manifest(base, &first.digest)?;
    let files = left_out(base, &first.name, &manifest).map_err(|error| {
        error
            .downcast()
            .unwrap_or_else(|error| Failure::application(format!("{error:#}")))
    })?;
    Ok(verified.with_skipped(files))
}

/// The number of files that a conversion has left out of the dataset with this name and first part.
fn left_out(base: &Base, name: &String, first: &Manifest) -> anyhow::Result<u64> {
    let mut state = State::of_conversion(base.clone(), Some(name));
    if first.images.iter().any(|pixels| pixels.bytes > 0) {
        return Ok(0);
    } else if let Some((digest, count)) = state.missing()? {
        return Ok(if digest == first.digest { count } else { 0 });
    }
    // Release 0.2 noted only what each round has skipped.
    let mut names = HashSet::new();
    while let Some((plan, done)) = state.plan()?.zip(state.done()?) {
        for (name, _) in plan.items {
            names.remove(&name);
        }
        names.extend(done.skipped.into_iter().map(|one| one.name));
        state.round += 1;
    }
    Ok(names.len() as u64)
}
