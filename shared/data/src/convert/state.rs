//! What a conversion has planned and done. It is kept with the result.
//!
//! ```text
//! PREFIX.claim                  the source and the recipe, which never change
//! PREFIX.3.plan, PREFIX.3.done  for each round
//! PREFIX.3.receipts             what has become of its files, packed with Zstandard
//! PREFIX.missing                for columns, how many files the latest run has left out
//! PREFIX.3/                     notes, pieces and the checksum of their codebook, until the round has ended
//! ```
//!
//! Among ordinary files, only hidden files remain: `ImageFolder` would take even a hidden folder for a class.

use super::Request;
use super::receipt::Receipt;
use super::target::Target;
use crate::base::unreadable;
use crate::{Base, dataset};
use anyhow::{Context, ensure};
use imgcalc_shared::dataset::Skipped;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::envelope;
use imgcalc_shared::task::{ConvertStep, Storage};
use rayon::prelude::*;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::io::Read;

const WHAT: &str = "imgcalc-conversion";
/// Version 1 had no receipts. Its readers must not go on with a conversion that has them.
const VERSION: u32 = 2;
const AMONG_FILES: &str = ".imgcalc";
const UNFINISHED: &str = "unfinished";
/// Receipts unpack to at most this multiple of their size.
const GROWTH_MAX: u64 = 10_000;

/// The name and the length of a file of the source.
pub(super) type Item = (String, u64);

#[derive(Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Plan {
    pub(super) items: Vec<Item>,
    /// Number of items in a unit.
    pub(super) each: usize,
    /// The items that have left the source, and whose results are gone or must make way.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) retired: BTreeSet<String>,
}

/// The field names are part of the public interface.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Tally {
    pub images: u64,
    /// Of those images, before and after.
    pub source_bytes: u64,
    pub bytes: u64,
    pub skipped: Vec<Skipped>,
}

/// What a unit has given.
#[derive(Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Unit {
    pub(super) tally: Tally,
    pub(super) classes: BTreeSet<String>,
    /// Where each range of hashes starts in its piece, and then the end.
    pub(super) starts: Vec<u64>,
    /// The checksum of its piece.
    #[serde(default)]
    pub(super) piece: Option<u64>,
    #[serde(default)]
    pub(super) has_objects: bool,
    #[serde(default)]
    pub(super) receipts: Vec<Receipt>,
}

/// The key of a piece, and its [`Unit::starts`].
pub(super) type Piece = (String, Vec<u64>);

/// What a round has made.
#[derive(Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Round {
    pub(super) receipts: Vec<Receipt>,
    /// For columns, the digest of the dataset, and those of the parts that were added to it.
    pub(super) dataset: Option<Digest>,
    pub(super) parts: Vec<Digest>,
}

pub(super) struct State {
    pub(super) out: Base,
    prefix: String,
    pub(super) round: u32,
}

impl Plan {
    pub(super) fn units(&self) -> usize {
        self.items.len().div_ceil(self.each.max(1))
    }

    pub(super) fn unit(&self, nth: usize) -> &[Item] {
        self.items.chunks(self.each.max(1)).nth(nth).unwrap_or_default()
    }
}

impl Tally {
    pub fn add(&mut self, more: Tally) {
        self.images += more.images;
        self.source_bytes += more.source_bytes;
        self.bytes += more.bytes;
        self.skipped.extend(more.skipped);
    }

    pub(super) fn subtract(&mut self, less: &Tally) {
        self.images = self.images.saturating_sub(less.images);
        self.source_bytes = self.source_bytes.saturating_sub(less.source_bytes);
        self.bytes = self.bytes.saturating_sub(less.bytes);
    }

    /// Counts an image.
    pub(super) fn count(&mut self, source_bytes: u64, bytes: usize) {
        self.images += 1;
        self.source_bytes += source_bytes;
        self.bytes += bytes as u64;
    }
}

fn read<T: DeserializeOwned>(out: &Base, key: &str) -> anyhow::Result<T> {
    open(out, key, &out.get(key)?)
}

fn open<T: DeserializeOwned>(out: &Base, key: &str, bytes: &[u8]) -> anyhow::Result<T> {
    Ok(envelope::open_long(WHAT, VERSION, bytes)
        .map_err(|why| unreadable::failure(format!("{key} in {}", out.url()), "is", &why))?)
}

pub(super) fn load<T: DeserializeOwned>(out: &Base, key: &str) -> anyhow::Result<Option<T>> {
    out.exists(key)?.then(|| read(out, key)).transpose()
}

/// The first writer wins.
pub(super) fn store<T: Serialize>(out: &Base, key: &str, value: &T) -> anyhow::Result<()> {
    out.put_if_absent(key, envelope::seal_densely(WHAT, VERSION, value))?;
    Ok(())
}

impl State {
    pub(super) fn new(out: Base, dataset: Option<&String>) -> State {
        let prefix = dataset.map_or(AMONG_FILES.into(), |name| {
            format!("{}/{name}/round", dataset::CONVERSIONS)
        });
        State {
            out,
            prefix,
            round: 0,
        }
    }

    /// Refuses a place that holds something else, so that nothing is replaced and no two ways of storing are mixed.
    pub(super) fn check_claim(&self, request: &Request, must_exist: bool) -> anyhow::Result<()> {
        let key = format!("{}.claim", self.prefix);
        let url = self.out.url();
        let name = &request.name;
        let are_files = self.prefix == AMONG_FILES;
        if !self.out.exists(&key)? {
            ensure!(
                !must_exist,
                "{url} holds no such conversion; give the --out, --as and --name of the run that made it"
            );
            let is_free = if are_files {
                self.out.list("")?.is_empty()
            } else {
                dataset::name_now(&self.out, name)?.is_none()
            };
            let taken = if are_files {
                "is not empty; choose another --out".into()
            } else {
                format!("has a dataset {name}; choose another --name")
            };
            if is_free {
                return Ok(());
            }
            // Another part may just have begun.
            ensure!(self.out.exists(&key)?, "{url} {taken}");
        }
        let (source, storage, identity): (String, Storage, Digest) = read(&self.out, &key)?;
        let option = if are_files { "--out" } else { "--name" };
        ensure!(
            source == request.source && identity == request.recipe.identity(),
            "{url} holds a conversion of {source} to {storage}; for another source, size or storage, choose another {option}"
        );
        Ok(())
    }

    pub(super) fn claim(&self, request: &Request) -> anyhow::Result<()> {
        let key = format!("{}.claim", self.prefix);
        if !self.out.exists(&key)? {
            store(
                &self.out,
                &key,
                &(&request.source, request.recipe.storage, request.recipe.identity()),
            )?;
        }
        self.check_claim(request, true)
    }

    fn key(&self, end: &str) -> String {
        format!("{}.{}{end}", self.prefix, self.round)
    }

    /// The key of something that is needed only until the round ends.
    pub(super) fn working(&self, name: &str) -> String {
        self.key(&format!("/{name}"))
    }

    pub(super) fn plan(&self) -> anyhow::Result<Option<Plan>> {
        load(&self.out, &self.key(".plan"))
    }

    /// The plan of whoever began this round.
    pub(super) fn agree_on(&self, own: Plan) -> anyhow::Result<Plan> {
        if !own.items.is_empty() && !self.out.exists(&self.key(".plan"))? {
            store(&self.out, &self.key(".plan"), &own)?;
        }
        Ok(self.plan()?.unwrap_or(own))
    }

    pub(super) fn note(&self, step: ConvertStep, nth: usize, note: &impl Serialize) -> anyhow::Result<()> {
        store(&self.out, &self.working(&format!("{step}/{nth}")), note)
    }

    pub(super) fn note_of<T: DeserializeOwned>(&self, step: ConvertStep, nth: usize) -> anyhow::Result<T> {
        read(&self.out, &self.working(&format!("{step}/{nth}")))
    }

    pub(super) fn noted(&self, step: ConvertStep) -> anyhow::Result<BTreeSet<usize>> {
        Ok(self
            .out
            .names(&self.working(&step.to_string()))?
            .iter()
            .filter_map(|name| name.parse().ok())
            .collect())
    }

    /// All units together, and the piece of each.
    pub(super) fn units(&self, count: usize) -> anyhow::Result<(Unit, Vec<Piece>)> {
        let threads = crate::sources::source::readers(self.out.folder().is_none())?;
        let mut all = Unit::default();
        let mut pieces = Vec::new();
        for some in Vec::from_iter(0..count).chunks(threads.current_num_threads()) {
            for unit in threads.install(|| {
                some.par_iter()
                    .map(|&nth| self.note_of(ConvertStep::Read, nth))
                    .collect::<anyhow::Result<Vec<Unit>>>()
            })? {
                all.tally.add(unit.tally);
                all.classes.extend(unit.classes);
                all.has_objects |= unit.has_objects;
                all.receipts.extend(unit.receipts);
                pieces.push((super::pieces::key(self, pieces.len(), unit.piece), unit.starts));
            }
        }
        Ok((all, pieces))
    }

    pub(super) fn done(&self) -> anyhow::Result<Option<Tally>> {
        load(&self.out, &self.key(".done"))
    }

    pub(super) fn receipts(&self) -> anyhow::Result<Round> {
        let key = self.key(".receipts");
        if !self.out.exists(&key)? {
            return Ok(Round::default());
        }
        let packed = self.out.get(&key)?;
        let mut bytes = Vec::new();
        // The envelope notices what is missing.
        let _ = zstd::Decoder::new(&packed[..])?
            .take(GROWTH_MAX * packed.len() as u64)
            .read_to_end(&mut bytes);
        open(&self.out, &key, &bytes)
    }

    /// Lists the ordinary files of the result. Unfinished ones go into the folder of this round.
    pub(super) fn target(&self, round: u32) -> anyhow::Result<Target> {
        let files = self
            .prefix
            .strip_suffix("round")
            .map_or(String::new(), |folder| format!("{folder}files"));
        Target::open(&self.out, files, &format!("{}.{round}/{UNFINISHED}", self.prefix))
    }

    /// Whoever owns the folders can delete what workers write there under another user.
    pub(super) fn make_folders(&self) {
        for root in self.out.folder().iter() {
            for name in ["", "read", "mix", "pieces", UNFINISHED] {
                let folder = root.join(self.working(name));
                // Otherwise, the workers make them.
                let _ = std::fs::create_dir(&folder)
                    .and_then(|()| std::fs::set_permissions(&folder, root.metadata()?.permissions()));
            }
        }
    }

    /// The digest of the dataset, and the number of files that the latest run has left out of it.
    pub(super) fn missing(&self) -> anyhow::Result<Option<(Digest, u64)>> {
        load(&self.out, &format!("{}.missing", self.prefix))
    }

    pub(super) fn set_missing(&self, missing: (Digest, u64)) -> anyhow::Result<()> {
        if self.missing().ok().flatten() != Some(missing) {
            self.out.put(
                &format!("{}.missing", self.prefix),
                envelope::seal_densely(WHAT, VERSION, &missing),
            )?;
        }
        Ok(())
    }

    /// Both follow from the notes, so every process writes the same.
    pub(super) fn end(&self, tally: &Tally, round: &Round) -> anyhow::Result<()> {
        let receipts = zstd::encode_all(&envelope::seal_densely(WHAT, VERSION, round)[..], 1)?;
        self.out.put(&self.key(".receipts"), receipts)?;
        store(&self.out, &self.key(".done"), tally)
    }

    /// Gives up a round that has found nothing, so that the next run plans anew.
    pub(super) fn abandon(&self) -> anyhow::Result<()> {
        self.clear(self.round)?;
        Ok(self.out.delete(&self.key(".plan"))?)
    }

    pub(super) fn clear(&self, round: u32) -> anyhow::Result<()> {
        self.delete(&format!("{}.{round}", self.prefix))
    }

    pub(super) fn delete(&self, folder: &str) -> anyhow::Result<()> {
        let Some(local) = self.out.folder() else {
            return Ok(self
                .out
                .list(folder)?
                .par_iter()
                .try_for_each(|(key, _)| self.out.delete(key))?);
        };
        match std::fs::remove_dir_all(local.join(folder)) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                Err(error).with_context(|| format!("cannot delete {folder} in {}", self.out.url()))
            }
            _ => Ok(()),
        }
    }
}
