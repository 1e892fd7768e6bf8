//! Where a table goes, and the names of its files.
//!
//! ```text
//! the table         while it is unfinished   the base with its answers
//! answers.csv       answers.partial.csv      .answers.csv.imgcalc/
//! answers/part-…    answers/_partial.pq      answers/.imgcalc/
//! ```

use super::records::Records;
use crate::convert::resolved;
use anyhow::{Context, bail, ensure};
use imgcalc_data::Base;
use imgcalc_program::{arguments, printable};
use imgcalc_shared::location::Location;
use imgcalc_store::base::without_secret_in_url;
use std::fmt;
use std::path::{Path, PathBuf};

pub(super) const HIDDEN: &str = ".imgcalc";
const NO_STREAM: &str =
    "it must be a file or a folder, because later runs continue it; write answers.csv, and print that";
/// A run of this or an earlier release has worked in a hidden folder that has any of these keys.
const SIGNS_OF_A_RUN: [&str; 5] = [
    "current",
    "history",
    "round.claim",
    "round.0.plan",
    "round.0.done",
];
/// Readers of a folder skip names that start with `_`, and the pattern `*.parquet` does not match it either.
const PARTIAL_IN_FOLDER: &str = "_partial.pq";
/// The rows in each Parquet file of a folder.
const PART_ROWS: u64 = 1_000_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Csv,
    Lines,
    Parquet,
    /// With a CSV table beside it, because it cannot tell a bad file from an empty image.
    Coco,
    Parts,
}

/// The paths of a table's own files and folders in a source.
#[derive(Clone, Debug, Default)]
pub(super) struct TableFiles(Vec<String>);

impl TableFiles {
    /// Whether a path below the source's root is one of them, or lies inside one.
    pub(super) fn contains(&self, name: &str) -> bool {
        let mut rests = self.0.iter().filter_map(|path| name.strip_prefix(path.as_str()));
        rests.any(|rest| rest.is_empty() || rest.starts_with('/'))
    }
}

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
        ensure!(text != "-", NO_STREAM);
        let (location, folder, name) = match arguments::base(text, "".as_ref()).map_err(anyhow::Error::msg)? {
            Location::Local(path) => {
                let path: PathBuf = resolved(&path).components().collect();
                ensure!(path.is_file() || path.is_dir() || !path.exists(), NO_STREAM);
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

    /// A path or URL from the user, for messages, without any secret in it.
    pub fn shown(text: &str) -> String {
        printable(without_secret_in_url(text))
    }

    /// The text from which [`Place::of`] makes the same place, in any working directory.
    pub fn to_text(&self) -> String {
        let slash = if self.kind == Kind::Parts { "/" } else { "" };
        format!("{}{slash}", self.location)
    }

    /// The name of the file or folder.
    pub fn name(&self) -> String {
        let path = match &self.location {
            Location::Local(path) => path,
            Location::Store { prefix, .. } => Path::new(prefix),
            _ => return self.name.clone(),
        };
        path.file_name().unwrap_or_default().to_string_lossy().into()
    }

    /// What a worker must be allowed to reach. A file is replaced through its folder.
    pub fn worker_places(&self) -> Vec<String> {
        vec![self.folder.to_string()]
    }

    /// The number of rows in each part but the last.
    pub fn part_rows(&self) -> u64 {
        if self.kind == Kind::Parts {
            PART_ROWS
        } else {
            u64::MAX
        }
    }

    pub fn location(&self) -> &Location {
        &self.location
    }

    /// The folder that holds its files.
    pub(super) fn folder(&self) -> &Location {
        &self.folder
    }

    pub fn is_coco(&self) -> bool {
        self.kind == Kind::Coco
    }

    pub(super) fn is_parquet(&self) -> bool {
        matches!(self.kind, Kind::Parquet | Kind::Parts)
    }

    /// The name of the table beside COCO results.
    pub fn beside_coco(&self) -> String {
        format!("{}.images.csv", &self.name[..self.name.len() - ".json".len()])
    }

    /// The files of a part. The first has a row for each image.
    pub(super) fn part_names(&self, part: u32) -> Vec<String> {
        match self.kind {
            Kind::Csv | Kind::Lines | Kind::Parquet => vec![self.name.clone()],
            Kind::Coco => vec![self.beside_coco(), self.name.clone()],
            Kind::Parts => vec![format!("part-{part:05}.parquet")],
        }
    }

    /// The name of the partial table.
    pub(super) fn partial_name(&self) -> String {
        let (stem, extension) = self.name.rsplit_once('.').unwrap_or_default();
        match self.kind {
            Kind::Csv | Kind::Lines | Kind::Parquet => format!("{stem}.partial.{extension}"),
            Kind::Coco => format!("{stem}.partial.csv"),
            Kind::Parts => PARTIAL_IN_FOLDER.into(),
        }
    }

    /// Its hidden folder.
    pub(super) fn state(&self) -> Location {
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

    /// What belongs to it in a source whose root has this path or URL.
    pub(super) fn files_in(&self, root: &str) -> TableFiles {
        let folder = match (&self.folder, arguments::base(root, "".as_ref())) {
            (Location::Local(folder), Ok(Location::Local(root))) => folder.strip_prefix(resolved(&root)).ok(),
            (
                Location::Store { cloud, place, prefix },
                Ok(Location::Store {
                    cloud: root_cloud,
                    place: root_place,
                    prefix: root_prefix,
                }),
            ) if *cloud == root_cloud && *place == root_place => {
                Path::new(prefix).strip_prefix(root_prefix).ok()
            }
            _ => None,
        };
        let Some(folder) = folder else {
            return TableFiles::default();
        };
        if self.kind == Kind::Parts {
            return TableFiles(vec![imgcalc_program::printable_path(folder)]);
        }
        let mut names = self.part_names(0);
        names.extend([self.partial_name(), format!(".{}{HIDDEN}", self.name)]);
        TableFiles(
            names
                .iter()
                .map(|name| imgcalc_program::printable_path(&folder.join(name)))
                .collect(),
        )
    }

    /// Refuses a place with files that are not ours, and opens the base in its hidden folder.
    pub fn open(&self) -> anyhow::Result<Base> {
        let folder = Base::open(&self.folder.to_string())?;
        let state = self.state().to_string();
        let base = (!self.is_new()).then(|| Base::open(&state)).transpose()?;
        match &base {
            Some(base) if has_had_a_run(base)? => self.check(base)?,
            _ => self.check_free(&folder)?,
        }
        let base = base.map_or_else(|| Base::open(&state), Ok)?;
        base.check_conditions()?;
        Ok(base)
    }

    /// Fails if this process cannot reach the table, or if a file of it has been edited. A file whose record is lost is judged
    /// only when it is written again.
    pub fn check(&self, base: &Base) -> anyhow::Result<()> {
        Records::open(self, base)?.check_all()
    }

    fn check_free(&self, folder: &Base) -> anyhow::Result<()> {
        if self.kind == Kind::Parts {
            ensure!(
                folder.list("")?.iter().all(|(key, _)| key.starts_with(HIDDEN)),
                "{self} is not empty; choose another --out"
            );
        }
        for name in self.part_names(0).iter().rev() {
            if folder.exists(name)? {
                return Err(self.foreign_file(name));
            }
        }
        Ok(())
    }

    /// The refusal of a file without a record.
    pub(super) fn foreign_file(&self, name: &str) -> anyhow::Error {
        anyhow::anyhow!(
            "{} exists, and no hidden folder beside it says that `imgcalc predict` has written it; choose another --out, or move it away",
            file_in_words(&self.folder, name)
        )
    }

    /// The base in its hidden folder; `None` unless a run has worked there.
    pub fn existing(&self) -> anyhow::Result<Option<Base>> {
        if self.is_new() {
            return Ok(None);
        }
        let base = Base::open_existing(&self.state().to_string())?;
        Ok(has_had_a_run(&base)?.then_some(base))
    }

    /// Whether its hidden folder is on this machine, and does not exist yet.
    pub fn is_new(&self) -> bool {
        matches!(self.state(), Location::Local(path) if !path.exists())
    }

    /// Deletes the hidden folder unless a run has claimed it. Only for a place that [was new](Place::is_new).
    pub fn tidy(base: &Base) {
        if let Some(folder) = base
            .folder()
            .filter(|_| has_had_a_run(base).is_ok_and(|has| !has))
        {
            // It does no harm if it stays.
            let _ = std::fs::remove_dir_all(folder);
        }
    }
}

fn has_had_a_run(base: &Base) -> anyhow::Result<bool> {
    for key in SIGNS_OF_A_RUN {
        if base.exists(key)? {
            return Ok(true);
        }
    }
    Ok(Records::exist_in(base)? || !base.list("answers")?.is_empty())
}

pub(super) fn file_in_words(folder: &Location, name: &str) -> String {
    format!("{}/{}", in_words(folder).trim_end_matches('/'), printable(name))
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
