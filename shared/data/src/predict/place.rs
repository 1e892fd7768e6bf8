//! Where a table goes, and the record of which files there are ours.
//!
//! ```text
//! answers.csv       .answers.csv.imgcalc/    a file, and the base with its rounds
//! answers/part-…    answers/.imgcalc/        a folder of Parquet files; their readers pass over hidden names
//! ```

use crate::convert::resolved;
use crate::files::local_files::sync_folder;
use crate::{Base, pass};
use anyhow::{Context, bail, ensure};
use imgcalc_program::{arguments, printable};
use imgcalc_shared::location::Location;
use std::collections::BTreeSet;
use std::fmt;
use std::io::{Read, Seek};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use tempfile::NamedTempFile;

const HIDDEN: &str = ".imgcalc";
const WRITTEN: &str = "written";
/// Bytes that are read at a time to check a file.
const PIECE_BYTES: u64 = 8 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Csv,
    Lines,
    Parquet,
    /// With a CSV table beside it, because it cannot tell a bad file from an empty image.
    Coco,
    Parts,
}

/// The name, length and CRC-32 of each file that a run has written, or was about to.
type Written = BTreeSet<(String, u64, u32)>;

#[derive(Clone, Debug)]
pub struct Place {
    location: Location,
    /// The folder that holds its files.
    folder: Location,
    /// Empty for [`Kind::Parts`].
    pub(super) name: String,
    pub(super) kind: Kind,
}

impl Place {
    /// From the value of `--out`.
    pub fn of(text: &str) -> anyhow::Result<Place> {
        let (location, folder, name) = match arguments::base(text, "".as_ref()).map_err(anyhow::Error::msg)? {
            Location::Local(path) => {
                let path: PathBuf = resolved(&path).components().collect();
                ensure!(
                    path.is_file() || path.is_dir() || !path.exists(),
                    "it must be a file or a folder, because later runs continue it"
                );
                let name = path.file_name().filter(|_| !path.is_dir()).unwrap_or_default();
                let name = name.to_str().context("its name is not UTF-8")?.to_string();
                let folder = path.parent().unwrap_or(&path).into();
                (Location::Local(path), Location::Local(folder), name)
            }
            Location::Store { cloud, place, prefix } => {
                let (folder, name) = prefix.rsplit_once('/').unwrap_or(("", &prefix));
                let at = |prefix: &str| Location::Store {
                    cloud,
                    place: place.clone(),
                    prefix: prefix.into(),
                };
                (at(&prefix), at(folder), name.into())
            }
            Location::Memory => bail!("it must be a file, a folder or the URL of a store"),
        };
        let extension = Path::new(&name).extension().filter(|_| !text.ends_with('/'));
        let kind = match extension
            .map(|own| own.to_string_lossy().to_lowercase())
            .as_deref()
        {
            None => Kind::Parts,
            Some("csv") => Kind::Csv,
            Some("jsonl" | "ndjson") => Kind::Lines,
            Some("parquet" | "pq") => Kind::Parquet,
            Some("json") => Kind::Coco,
            Some(_) => bail!(
                "it must end in .csv, .jsonl or .parquet; in .json for COCO results; or in / for a folder of Parquet files"
            ),
        };
        if kind == Kind::Parts {
            ensure!(
                !matches!(&location, Location::Local(path) if path.is_file()),
                "it is a file, but has no extension such as .csv"
            );
            return Ok(Place {
                folder: location.clone(),
                location,
                name: String::new(),
                kind,
            });
        }
        Ok(Place {
            location,
            folder,
            name,
            kind,
        })
    }

    pub fn is_coco(&self) -> bool {
        self.kind == Kind::Coco
    }

    /// The name of the table beside COCO results.
    pub fn beside_coco(&self) -> String {
        format!("{}.images.csv", &self.name[..self.name.len() - ".json".len()])
    }

    /// Where its rounds are kept.
    fn state(&self) -> Location {
        let name = if self.name.is_empty() {
            HIDDEN.into()
        } else {
            format!(".{}{HIDDEN}", self.name)
        };
        match self.folder.clone() {
            Location::Local(path) => Location::Local(path.join(name)),
            Location::Store { cloud, place, prefix } => {
                let prefix = format!("{prefix}/{name}").trim_start_matches('/').into();
                Location::Store { cloud, place, prefix }
            }
            Location::Memory => Location::Memory,
        }
    }

    pub(super) fn state_in_words(&self) -> String {
        format!("the hidden folder {}", in_words(&self.state()))
    }

    /// Its folder, if it is one on this machine.
    pub(super) fn local_folder(&self) -> Option<PathBuf> {
        let Location::Local(path) = &self.location else {
            return None;
        };
        Some(path.clone()).filter(|_| self.kind == Kind::Parts)
    }

    /// Its path in a source with this root, if it is there.
    pub(super) fn below(&self, root: &str) -> Option<PathBuf> {
        let whole = PathBuf::from(in_words(&self.location));
        whole.strip_prefix(root).ok().map(PathBuf::from)
    }

    /// Refuses a place with files that are not ours, and opens the base with its rounds.
    pub fn open(&self) -> anyhow::Result<Base> {
        let folder = Base::open(&self.folder.to_string())?;
        let state = self.state().to_string();
        let base = (!self.is_new()).then(|| Base::open(&state)).transpose()?;
        let written = base.as_ref().map(written).transpose()?.unwrap_or_default();
        match self.kind {
            Kind::Parts if written.is_empty() => {
                let is_foreign = |(key, _): &(String, u64)| !key.starts_with(HIDDEN);
                ensure!(
                    !folder.list("")?.iter().any(is_foreign),
                    "{self} is not empty; choose another --out"
                );
            }
            Kind::Parts => written
                .iter()
                .map(|(name, ..)| name)
                .collect::<BTreeSet<_>>()
                .into_iter()
                .try_for_each(|name| self.own(&folder, name, &written).map(drop))?,
            Kind::Coco => [&self.name, &self.beside_coco()]
                .into_iter()
                .try_for_each(|name| self.own(&folder, name, &written).map(drop))?,
            Kind::Csv | Kind::Lines | Kind::Parquet => drop(self.own(&folder, &self.name, &written)?),
        }
        let base = base.map_or_else(|| Base::open(&state), Ok)?;
        base.check_conditions()?;
        Ok(base)
    }

    /// Whether its hidden folder is on this machine, and does not exist yet.
    pub fn is_new(&self) -> bool {
        matches!(self.state(), Location::Local(path) if !path.exists())
    }

    /// Deletes the hidden folder unless a run has claimed it. Only for a place that [was new](Place::is_new).
    pub fn tidy(base: &Base) {
        let state = super::state(base.clone());
        if let Some(folder) = base
            .folder()
            .filter(|_| base.exists(&state.claim_key()) == Ok(false))
        {
            // It does no harm if it stays.
            let _ = std::fs::remove_dir_all(folder);
        }
    }

    /// The length and checksum of a file that we have written; `None` if there is no file.
    fn own(&self, folder: &Base, name: &str, written: &Written) -> anyhow::Result<Option<(u64, u32)>> {
        let Some(bytes) = folder.head(name)? else {
            return Ok(None);
        };
        let has = |sum: Option<u32>| {
            written
                .iter()
                .any(|own| (&*own.0, own.1) == (name, bytes) && sum.is_none_or(|sum| sum == own.2))
        };
        let mut sum = flate2::Crc::new();
        for start in (0..bytes).step_by(PIECE_BYTES as usize).filter(|_| has(None)) {
            sum.update(&folder.get_range(name, start..bytes.min(start + PIECE_BYTES))?);
        }
        let why = if written.iter().any(|own| own.0 == name) {
            "has been changed since it was written, so it is not replaced; move it away, and the same command writes it again"
        } else {
            "exists, and no hidden folder beside it says that `imgcalc predict` has written it; choose another --out, or move it away"
        };
        ensure!(
            has(Some(sum.sum())),
            "{}/{} {why}",
            in_words(&self.folder).trim_end_matches('/'),
            printable(name)
        );
        Ok(Some((bytes, sum.sum())))
    }

    /// A file for [`Place::publish`].
    pub(super) fn draft(base: &Base) -> anyhow::Result<NamedTempFile> {
        let mut builder = tempfile::Builder::new();
        builder.permissions(PermissionsExt::from_mode(0o666));
        builder
            .tempfile_in(base.folder().unwrap_or_else(std::env::temp_dir))
            .context("a temporary file for the table cannot be written")
    }

    /// Puts a file in its place in one step. It is recorded first, so a kill leaves no file of ours that is not known.
    pub(super) fn publish(&self, base: &Base, name: &str, mut file: NamedTempFile) -> anyhow::Result<()> {
        let folder = Base::open(&self.folder.to_string())?;
        file.rewind()?;
        let mut reader = flate2::CrcReader::new(file.by_ref());
        let new = (
            std::io::copy(&mut reader, &mut std::io::sink())?,
            reader.crc().sum(),
        );
        let mut written = written(base)?;
        let old = self.own(&folder, name, &written)?;
        if old == Some(new) {
            return Ok(());
        }
        written.retain(|own| own.0 != name || Some((own.1, own.2)) == old);
        written.insert((name.into(), new.0, new.1));
        base.put(WRITTEN, pass::seal(&written))?;
        let Location::Local(path) = &self.folder else {
            file.rewind()?;
            return folder.put_stream(name, &mut file, new.0);
        };
        let replace = || {
            if let Ok(old) = path.join(name).metadata() {
                file.as_file().set_permissions(old.permissions())?;
            }
            file.as_file().sync_all()?;
            file.persist(path.join(name))?;
            sync_folder(path)
        };
        replace().with_context(|| format!("{self} cannot be written"))
    }

    /// Deletes our files that are not among these.
    pub(super) fn keep_only(&self, base: &Base, names: &[String]) -> anyhow::Result<()> {
        let folder = Base::open(&self.folder.to_string())?;
        let written = written(base)?;
        for (name, ..) in written.iter().filter(|own| !names.contains(&own.0)) {
            if self.own(&folder, name, &written)?.is_some() {
                folder.delete(name)?;
            }
        }
        Ok(())
    }
}

fn written(base: &Base) -> anyhow::Result<Written> {
    Ok(pass::load(base, WRITTEN)?.unwrap_or_default())
}

fn in_words(location: &Location) -> String {
    match location {
        Location::Local(path) => imgcalc_program::printable_path(path),
        Location::Store { .. } | Location::Memory => location.to_string(),
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&in_words(&self.location))
    }
}
