//! A piece holds the images of one unit as small files, sorted by a hash of their names. Any range of hashes is then one read,
//! and the same range of all pieces is a random sample of the source.
//!
//! ```text
//! sample   u64 hash │ u64 bytes in the source │ u8 split │ name, class and small file, each after a u32 length │ u64 checksum
//! ```

use super::Conversion;
use super::input::Fetched;
use super::state::Unit;
use imgcalc_codec::Transform;
use imgcalc_codec::codebook::Codebook;
use imgcalc_codec::sealed::{BadBytes, Fields, checksum, seal};
use rayon::prelude::*;

/// The number of ranges of hashes, and so the most parts that a round can have.
pub(super) const RANGES: usize = 1024;

pub(super) struct Sample<'a> {
    pub(super) hash: u64,
    pub(super) source_bytes: u64,
    pub(super) split: u8,
    pub(super) name: &'a str,
    pub(super) class: &'a str,
    pub(super) file: &'a [u8],
}

impl<'a> Sample<'a> {
    fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = [
            &self.hash.to_le_bytes()[..],
            &self.source_bytes.to_le_bytes(),
            &[self.split],
        ]
        .concat();
        for field in [self.name.as_bytes(), self.class.as_bytes(), self.file] {
            bytes.extend((field.len() as u32).to_le_bytes());
            bytes.extend(field);
        }
        seal(&mut bytes);
        bytes
    }

    pub(super) fn take(fields: &mut Fields<'a>) -> Result<Sample<'a>, BadBytes> {
        let all = fields.0;
        let bytes = |fields: &mut Fields<'a>| fields.u32().and_then(|length| fields.bytes(length as usize));
        let text = |fields: &mut Fields<'a>| str::from_utf8(bytes(fields)?).map_err(|_| BadBytes::Checksum);
        let sample = Sample {
            hash: fields.u64()?,
            source_bytes: fields.u64()?,
            split: fields.u8()?,
            name: text(fields)?,
            class: text(fields)?,
            file: bytes(fields)?,
        };
        (checksum(&all[..all.len() - fields.0.len()]) == fields.u64()?)
            .then_some(sample)
            .ok_or(BadBytes::Checksum)
    }
}

pub(super) fn key(conversion: &Conversion, unit: usize) -> String {
    conversion.state.working(&format!("pieces/{unit}"))
}

pub(super) fn write(
    conversion: &Conversion,
    codebook: &Codebook,
    nth: usize,
    fetched: &Fetched,
) -> anyhow::Result<Unit> {
    let layout = codebook.layout();
    let transform = || Transform::new(layout.family(), layout.size(), layout.channels());
    let files = fetched
        .samples
        .par_iter()
        .map_init(transform, |transform, (source, part, index, _)| {
            let picture = conversion.converter.picture(source, *part, *index)?;
            Ok(codebook.write(
                transform
                    .as_mut()
                    .map_err(|error| error.clone())?
                    .values(&picture, codebook.format())?,
            )?)
        });
    let mut unit = Unit::default();
    let mut ranges = vec![Vec::new(); RANGES];
    for ((source, part, index, split), file) in fetched.samples.iter().zip(files.collect::<Vec<_>>()) {
        let candidate = source.candidate(*part, *index);
        let Some(file) = unit.tally.count(&candidate.name, candidate.bytes, file) else {
            continue;
        };
        let class = &source.classes[usize::from(candidate.label)];
        unit.classes.insert(class.clone());
        let hash = checksum(candidate.name.as_bytes());
        let sample = Sample {
            hash,
            source_bytes: candidate.bytes,
            split: *split as u8,
            name: &candidate.name,
            class,
            file: &file,
        };
        ranges[hash as usize % RANGES].extend(sample.to_bytes());
    }
    unit.starts.push(0);
    for (nth, range) in ranges.iter().enumerate() {
        unit.starts.push(unit.starts[nth] + range.len() as u64);
    }
    conversion.state.out.put(&key(conversion, nth), ranges.concat())?;
    Ok(unit)
}
