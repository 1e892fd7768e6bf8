//! Version 0.4 gave each 16-bit image its own white, and did not record it. So the files that may have 16 bits are read once.

use super::layout::NoteRow;
use crate::pass::listing::{Item, Origin};
use crate::predict::Correction;
use crate::predict::files::Files;
use crate::predict::source::{Listed, NameRange, Source};
use crate::predict::white::{EIGHT_BITS, levels_of};
use imgcalc_codec::sealed::checksum;
use imgcalc_data::sources::names::ends_in;
use imgcalc_shared::task::Failure;
use std::collections::{BTreeMap, HashMap};
use std::sync::OnceLock;

/// The number of files that show whether a source has 16-bit images.
const SAMPLE_FILES: usize = 64;

/// The brightest level and the white of a 16-bit image, or why its row cannot stay.
type RowLevels = Result<Option<(u16, u16)>, Correction>;

pub(super) struct LevelReader<'a> {
    files: &'a Files,
    /// By the start of their images' names.
    shards: HashMap<String, Item>,
    /// The loose images whose names are not their paths.
    renamed: HashMap<String, Item>,
    /// The loose images with the lowest hashes of their names, among those that may have 16 bits.
    sample: BTreeMap<u64, Item>,
    has_16_bit_images: OnceLock<bool>,
}

pub(super) fn may_have_16_bits(name: &str) -> bool {
    !ends_in(name, &EIGHT_BITS)
}

impl<'a> LevelReader<'a> {
    pub(super) fn new(source: &Source, files: &'a Files) -> anyhow::Result<LevelReader<'a>> {
        let mut shards = HashMap::new();
        let mut renamed = HashMap::new();
        let mut sample = BTreeMap::new();
        source.list(&NameRange::default(), &mut |entry| {
            match &entry {
                Listed::Shard(shard) => {
                    let start = if source.is_file {
                        String::new()
                    } else {
                        entry.key().into_owned()
                    };
                    shards.insert(start, shard.clone());
                }
                Listed::Image(item) if may_have_16_bits(&item.name) => {
                    if item.origin.is_some() {
                        renamed.insert(item.name.clone(), item.clone());
                    }
                    sample.insert(checksum(item.name.as_bytes()), item.clone());
                    if sample.len() > SAMPLE_FILES {
                        sample.pop_last();
                    }
                }
                Listed::Image(_) | Listed::Unusable(_) | Listed::Other(_) | Listed::Bin(_) => {}
            }
            Ok(true)
        })?;
        Ok(LevelReader {
            files,
            shards,
            renamed,
            sample,
            has_16_bit_images: OnceLock::new(),
        })
    }

    /// Fails on an outage.
    pub(super) fn read(&self, row: &NoteRow) -> anyhow::Result<RowLevels> {
        let is_16_bit = |item: &Item| levels_of(self.files, item).is_ok_and(|levels| levels.is_some());
        match levels_of(self.files, &self.item_of(row)) {
            Ok(levels) => Ok(Ok(levels.map(|levels| (levels.brightest, levels.white)))),
            Err(error) if error.is::<Failure>() => Err(error),
            // The image may turn up under another name, with an answer for an unknown white.
            Err(_)
                if *self
                    .has_16_bit_images
                    .get_or_init(|| self.sample.values().any(is_16_bit)) =>
            {
                Ok(Err(Correction::White))
            }
            Err(_) => Ok(Ok(None)),
        }
    }

    fn item_of(&self, row: &NoteRow) -> Item {
        let starts = row.name.match_indices('/').map(|(slash, _)| &row.name[..=slash]);
        let shard = starts.chain([""]).find_map(|start| self.shards.get(start));
        self.renamed.get(&row.name).cloned().unwrap_or_else(|| Item {
            inode: None,
            name: row.name.clone(),
            bytes: row.bytes,
            changed: row.changed,
            origin: shard.map(|shard| Origin::Member(shard.clone()).into()),
        })
    }
}
