//! The sections of a source, and the files that hold their rows. It spares a run the sections that have not changed.

use super::Correction;
use super::history::History;
use super::round::Wanted;
use super::row_file::RowFile;
use super::source::Listed;
use super::stored::StoredList;
use super::write::NAMED_MAX;
use crate::pass::listing::{Item, WITNESSES};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::predict::Usage;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The key of the catalog of the last finished run.
pub(super) const CATALOG: &str = "catalog";

#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Catalog {
    pub(super) run: u64,
    /// Differs once the source has moved, or any file has been added, changed or deleted.
    pub(super) listing: Digest,
    /// In the order of their names.
    pub(super) sections: Vec<Section>,
    /// In the order of their keys.
    pub(super) files: Vec<RowFile>,
}

/// Neighbouring files of the source, whose rows one process can hold.
#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Section {
    /// The names of its rows lie between these.
    pub(super) first: String,
    pub(super) last: String,
    /// Of the source's path, the selection and the entries.
    pub(super) digest: Digest,
    pub(super) entries: StoredList<Listed>,
    /// Its first image or shard.
    pub(super) witness: Option<Item>,
    /// The positions of the files that may hold its rows.
    pub(super) files: Vec<usize>,
    pub(super) status: Option<Status>,
}

/// What the check of a section has found.
#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Status {
    /// It holds while [`Catalog::inputs`] and the digest of the rules stay the same.
    pub(super) inputs: Digest,
    pub(super) rules: Digest,
    pub(super) counts: RowCounts,
    pub(super) changes: Changes,
    /// `None` if the section is complete.
    pub(super) open: Option<OpenImages>,
    /// Once it is complete: the keys of the files with its sorted rows, and how many rows of the table each has.
    pub(super) table: Vec<(String, u64)>,
    /// The files that take the place of the section's when the run ends; `None` if those are compact already.
    pub(super) compacted: Option<Vec<RowFile>>,
}

/// The list has the loose images, then the known images of shards, and then the shards that have not been read.
#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct OpenImages {
    pub(super) list: StoredList<Wanted>,
    pub(super) loose: usize,
    pub(super) members: usize,
    pub(super) shards: usize,
}

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct RowCounts {
    pub(super) rows: u64,
    pub(super) errors: u64,
    /// Whether the next run has anything to try again.
    pub(super) has_retries: bool,
    pub(super) has_names_beyond_ascii: bool,
    /// The 16-bit images with levels above the white.
    pub(super) clipped: u64,
    pub(super) passed_over: PassedOver,
    #[serde(default)]
    pub(super) left_out: LeftOut,
}

/// A number of files without a row, and the name of one.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct PassedOver(pub usize, pub Option<String>);

/// What may hold images, but gets no row.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LeftOut {
    /// Folders of deleted files, snapshots and thumbnails.
    pub bins: PassedOver,
    /// The images, and whole archives, that the [selection](super::Selection) lacks.
    pub not_chosen: PassedOver,
}

impl LeftOut {
    pub(super) fn add(&mut self, other: &LeftOut) {
        self.bins.add(other.bins.0, other.bins.1.as_ref());
        self.not_chosen
            .add(other.not_chosen.0, other.not_chosen.1.as_ref());
    }
}

/// What a run has changed.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Changes {
    pub(super) new: u64,
    pub(super) reused: u64,
    pub(super) corrections: BTreeMap<Correction, u64>,
    pub(super) dropped: u64,
    pub(super) first_dropped: BTreeSet<String>,
    /// Whether any answered file has gone or changed, and may therefore turn up elsewhere.
    pub(super) has_orphans: bool,
    pub(super) has_damage: bool,
}

/// A table between two steps of a run.
#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Snapshot {
    pub(super) catalog: Catalog,
    pub(super) history: History,
    pub(super) facts: RunFacts,
}

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct RunFacts {
    pub(super) started_ms: u64,
    /// The number and the listing of the last finished run.
    pub(super) previous: Option<(u64, Digest)>,
    /// Whether the source is one file.
    pub(super) is_file: bool,
    /// Whether this run has taken over the answers of a table beside it.
    pub(super) is_adopted: bool,
    pub(super) passed_over: PassedOver,
    #[serde(default)]
    pub(super) left_out: LeftOut,
    /// The number of rounds that the planner has got in earlier turns.
    pub(super) reported_rounds: usize,
    pub(super) has_had_census: bool,
    /// When this run's latest round has ended.
    pub(super) round_ended_ms: Option<u64>,
    /// The time of the census, until a round counts it.
    pub(super) census_seconds: f64,
    pub(super) bytes_read: u64,
    pub(super) from_columns: u64,
    #[serde(default)]
    pub(super) usage: Usage,
    pub(super) has_damage: bool,
    pub(super) warnings: BTreeSet<String>,
    /// The keys of files with another model's answers, which are left alone.
    pub(super) foreign_files: BTreeSet<String>,
}

impl Catalog {
    /// Gives each section its files. A file with no name inside any section belongs to none, and is kept as it is.
    pub(super) fn assign_files(&mut self) {
        self.files.sort_by(|first, second| first.key.cmp(&second.key));
        self.sections.iter_mut().for_each(|section| section.files.clear());
        for (position, file) in self.files.iter().enumerate() {
            let Some((lowest, highest)) = &file.contents.names else {
                continue;
            };
            let owners = self.owner_of(lowest)..=self.owner_of(highest);
            let owners = &mut self.sections[owners];
            if owners
                .iter()
                .any(|section| section.first <= *highest && *lowest <= section.last)
            {
                owners.iter_mut().for_each(|section| section.files.push(position));
            }
        }
    }

    /// The section that keeps the rows of this name, also if the source has no such file.
    pub(super) fn owner_of(&self, name: &str) -> usize {
        self.sections
            .partition_point(|section| *section.first <= *name)
            .saturating_sub(1)
    }

    pub(super) fn files_of(&self, section: usize) -> impl Iterator<Item = &RowFile> {
        self.sections[section]
            .files
            .iter()
            .map(|&position| &self.files[position])
    }

    /// The files whose images have all left the source.
    pub(super) fn unassigned_files(&self) -> impl Iterator<Item = &RowFile> {
        let assigned = BTreeSet::from_iter(self.sections.iter().flat_map(|section| &section.files));
        let files = self.files.iter().enumerate();
        files.filter_map(move |(position, file)| {
            (file.contents.rows > 0 && !assigned.contains(&position)).then_some(file)
        })
    }

    /// Stands for a section's entries and files, and for which of those it shares with other sections.
    pub(super) fn inputs(&self, section: usize) -> Digest {
        let is_shared =
            |(lowest, highest): &(String, String)| self.owner_of(lowest) != self.owner_of(highest);
        let files = self
            .files_of(section)
            .map(|file| (&file.key, file.contents.names.as_ref().map(is_shared)));
        Digest::of_value(&(self.sections[section].digest, Vec::from_iter(files)))
    }

    pub(super) fn statuses(&self) -> impl Iterator<Item = &Status> {
        self.sections.iter().flat_map(|section| &section.status)
    }

    pub(super) fn open(&self) -> impl Iterator<Item = &OpenImages> {
        self.statuses().flat_map(|status| &status.open)
    }

    pub(super) fn changes(&self) -> Changes {
        let mut all = Changes::default();
        for Status { changes, .. } in self.statuses() {
            all.new += changes.new;
            all.reused += changes.reused;
            for (correction, rows) in &changes.corrections {
                *all.corrections.entry(*correction).or_default() += rows;
            }
            all.drop_rows(changes.dropped, &changes.first_dropped);
            all.has_orphans |= changes.has_orphans;
            all.has_damage |= changes.has_damage;
        }
        for file in self.unassigned_files().filter(|file| file.contents.results > 0) {
            all.drop_rows(file.contents.results, &file.contents.example);
            all.has_orphans = true;
        }
        all
    }

    /// Files by which a worker can tell that it sees the source.
    pub(super) fn witnesses(&self, base: &imgcalc_data::Base) -> anyhow::Result<Vec<Item>> {
        let mut items = Vec::from_iter(self.sections.iter().filter_map(|section| section.witness.clone()));
        if items.len() < WITNESSES {
            items.clear();
            for section in &self.sections {
                items.extend(section.entries.read(base)?.iter().filter_map(item_of).cloned());
            }
        }
        let step = items.len().div_ceil(WITNESSES).max(1);
        Ok(items.into_iter().step_by(step).collect())
    }
}

pub(super) fn item_of(entry: &Listed) -> Option<&Item> {
    match entry {
        Listed::Image(item) | Listed::Shard(item) => Some(item),
        Listed::Unusable(_) | Listed::Other(_) | Listed::Bin(_) => None,
    }
}

impl PassedOver {
    pub(super) fn add(&mut self, count: usize, example: Option<&String>) {
        self.0 += count;
        if self.1.is_none() {
            self.1 = example.cloned();
        }
    }
}

impl Changes {
    pub(super) fn drop_rows<'a>(&mut self, count: u64, examples: impl IntoIterator<Item = &'a String>) {
        self.dropped += count;
        self.first_dropped.extend(examples.into_iter().cloned());
        while self.first_dropped.len() > NAMED_MAX {
            self.first_dropped.pop_last();
        }
    }
}
