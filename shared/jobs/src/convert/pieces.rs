//! A piece holds the images of one unit as small files, sorted by a hash of their names. Any range of hashes is then one read,
//! and the same range of all pieces is a random sample of the source.
//!
//! ```text
//! sample   u64 hash │ u64 bytes in the source │ u8 split │ name, class and small file, each after a u32 length │ u64 checksum
//! ```
//!
//! If the highest bit of the split is set, the objects follow the small file, as JSON after a u32 length.

use super::state::{FOLDERS, Unit};
use crate::pass::{State, load, store};
use imgcalc_codec::codebook::Codebook;
use imgcalc_codec::sealed::{BadBytes, Fields, checksum, seal};
use imgcalc_shared::detection::Instance;
use imgcalc_shared::task::ConvertStep;

/// The number of ranges of hashes, and so the most parts that a round can have.
pub(super) const RANGES: usize = 1024;
const HAS_OBJECTS: u8 = 0x80;

pub(super) struct Sample {
    pub(super) source_bytes: u64,
    pub(super) split: u8,
    pub(super) name: String,
    pub(super) class: String,
    pub(super) file: Vec<u8>,
    /// Each with the name of its class. `None` unless the source is for detection.
    pub(super) objects: Option<Vec<(String, Instance)>>,
}

/// A hash of the labels of an image, whatever the numbers of its classes. With objects, its own class means nothing.
pub(super) fn hash_labels<'a>(
    class: &str,
    objects: impl Iterator<Item = (&'a str, &'a Instance)>,
    has_objects: bool,
) -> u64 {
    if !has_objects {
        return checksum(class.as_bytes());
    }
    let objects = Vec::from_iter(objects.map(|(class, one)| (class, one.edges, one.crowd, &one.mask)));
    checksum(&serde_json::to_vec(&objects).expect("objects serialise"))
}

impl Sample {
    pub(super) fn hash(&self) -> u64 {
        checksum(self.name.as_bytes())
    }

    pub(super) fn classes(&self) -> impl Iterator<Item = &String> {
        self.objects
            .iter()
            .flatten()
            .map(|(class, _)| class)
            .chain([&self.class])
    }

    fn to_bytes(&self) -> anyhow::Result<Vec<u8>> {
        let objects = self.objects.as_ref().map(serde_json::to_vec).transpose()?;
        let split = self.split | objects.as_ref().map_or(0, |_| HAS_OBJECTS);
        let mut bytes = [
            &self.hash().to_le_bytes()[..],
            &self.source_bytes.to_le_bytes(),
            &[split],
        ]
        .concat();
        for field in [self.name.as_bytes(), self.class.as_bytes(), &self.file]
            .into_iter()
            .chain(objects.as_deref())
        {
            bytes.extend((field.len() as u32).to_le_bytes());
            bytes.extend(field);
        }
        seal(&mut bytes);
        Ok(bytes)
    }

    pub(super) fn take(fields: &mut Fields<'_>) -> anyhow::Result<Sample> {
        let all = fields.0;
        let _hash = fields.u64()?;
        let source_bytes = fields.u64()?;
        let split = fields.u8()?;
        let mut bytes = || {
            fields
                .u32()
                .and_then(|length| fields.bytes(length as usize))
                .map(Vec::from)
        };
        let sample = Sample {
            source_bytes,
            split: split & !HAS_OBJECTS,
            name: String::from_utf8(bytes()?)?,
            class: String::from_utf8(bytes()?)?,
            file: bytes()?,
            objects: if split & HAS_OBJECTS == 0 {
                None
            } else {
                serde_json::from_slice(&bytes()?)?
            },
        };
        anyhow::ensure!(
            checksum(&all[..all.len() - fields.0.len()]) == fields.u64()?,
            BadBytes::Checksum
        );
        Ok(sample)
    }
}

/// A piece is named after its checksum, because two processes may see different sources, and only the note of one counts.
pub(super) fn key(state: &State, unit: usize, checksum: Option<u64>) -> String {
    let end = checksum.map_or(String::new(), |sum| format!("-{sum:x}"));
    state.working(&format!("pieces/{unit}{end}"))
}

pub(super) fn write(state: &State, nth: usize, samples: Vec<Sample>, unit: &mut Unit) -> anyhow::Result<()> {
    let mut ranges = vec![Vec::new(); RANGES];
    for sample in samples {
        unit.classes.extend(sample.classes().cloned());
        unit.has_objects |= sample.objects.is_some();
        ranges[sample.hash() as usize % RANGES].extend(sample.to_bytes()?);
    }
    unit.starts.push(0);
    for (nth, range) in ranges.iter().enumerate() {
        unit.starts.push(unit.starts[nth] + range.len() as u64);
    }
    let piece = ranges.concat();
    unit.piece = Some(checksum(&piece));
    state.out.put(&key(state, nth, unit.piece), piece)?;
    Ok(())
}

/// Each build fits a codebook to its own images, but all pieces of a round need the same. The first run decides.
pub(super) fn agree_on_codebook(state: &State, codebook: &Codebook) -> anyhow::Result<()> {
    let out = &state.out;
    let key = state.working("codebook");
    let own = checksum(&codebook.to_bytes());
    if !out.exists(&key)? && adopt(state, codebook)? {
        state.make_folders(&FOLDERS);
        store(out, &key, &own)?;
    }
    anyhow::ensure!(
        load(out, &key)? == Some(own),
        "{} holds an unfinished conversion that was begun with another build; continue it with the same --like, \
         choose another --name, or delete {} there to begin it again",
        out.url(),
        state.working("")
    );
    Ok(())
}

/// Whether this codebook can continue a round that has recorded none, as those of releases up to 0.3. If several builds have
/// written to it, the units of the others are done again.
fn adopt(state: &State, codebook: &Codebook) -> anyhow::Result<bool> {
    let mut has_own = false;
    let mut foreign = Vec::new();
    for nth in state.noted(ConvertStep::Read)? {
        let unit: Unit = state.note_of(ConvertStep::Read, nth)?;
        let Some(&end) = unit.starts.iter().find(|&&start| start > 0) else {
            continue;
        };
        let bytes = state.out.get_range(&key(state, nth, unit.piece), 0..end)?;
        match Sample::take(&mut Fields(&bytes)) {
            Ok(sample) if codebook.read(&sample.file).is_ok() => has_own = true,
            Ok(_) => foreign.push(nth),
            // Mixing reports the damage.
            Err(_) => {}
        }
    }
    if has_own {
        for nth in &foreign {
            state
                .out
                .delete(&state.working(&format!("{}/{nth}", ConvertStep::Read)))?;
        }
    }
    Ok(has_own || foreign.is_empty())
}
