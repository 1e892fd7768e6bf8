//! Size, values and codings of each anti-diagonal of stored columns.

use crate::Base;
use crate::dataset::columns::{self, Stored};
use crate::observer::{Observer, Step};
use imgcalc_codec::coding::Coding;
use imgcalc_codec::column::{ColumnError, Decoding, Footer, Header};
use imgcalc_shared::dataset::Manifest;
use imgcalc_shared::task::Failure;
use serde::Serialize;
use std::collections::BTreeMap;

/// One anti-diagonal, over all channels and all stored images.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Diagonal {
    pub diagonal: u16,
    pub bytes: u64,
    pub values: u64,
    pub bytes_per_image: f64,
    pub bits_per_value: f64,
    pub min: i16,
    pub max: i16,
    /// Fraction of the values that are zero.
    pub zeros: f64,
    /// Number of chunks for each coding.
    pub codings: BTreeMap<String, u64>,
}

/// Decodes the row groups one by one and accumulates their statistics.
pub(super) fn of(
    base: &Base,
    manifest: &Manifest,
    stored: &Stored,
    observer: &dyn Observer,
) -> Result<Vec<Diagonal>, Failure> {
    let mut all: Vec<Diagonal> = (0..stored.format.keep())
        .map(|diagonal| Diagonal {
            diagonal,
            min: i16::MAX,
            max: i16::MIN,
            ..Diagonal::default()
        })
        .collect();
    let mut step = Step::start(observer, "reading images", stored.images(), 0);
    for group in &stored.groups {
        step.check()?;
        let (footer, object) = columns::read_whole(base, &group.key, &stored.header(manifest, group))?;
        add(&mut all, &footer, &object).map_err(|error| columns::unreadable(base, &group.key, &error))?;
        step.add(footer.header().images.into());
    }
    let images = stored.images() as f64;
    for found in &mut all {
        found.bytes_per_image = found.bytes as f64 / images;
        found.bits_per_value = found.bytes as f64 * 8.0 / found.values as f64;
        found.zeros /= found.values as f64;
    }
    Ok(all)
}

/// Adds one row group.
fn add(all: &mut [Diagonal], footer: &Footer, object: &[u8]) -> Result<(), ColumnError> {
    let Header {
        keep, quant, images, ..
    } = *footer.header();
    let mut values = vec![0; footer.layout().values(keep) * images as usize];
    footer.chunks_into(object, keep, quant, &mut values, &mut Decoding::default())?;
    let mut rest = values.as_slice();
    for chunk in footer.chunk_facts(object)? {
        let found = &mut all[usize::from(chunk.diagonal)];
        let (of_chunk, after) = rest.split_at(chunk.values);
        found.add(of_chunk);
        rest = after;
        found.bytes += chunk.bytes.end - chunk.bytes.start;
        let coding = name(chunk.coding, chunk.differences);
        *found.codings.entry(coding).or_default() += 1;
    }
    Ok(())
}

fn name(coding: Coding, differences: bool) -> String {
    match differences {
        true => format!("{coding} of differences"),
        false => coding.to_string(),
    }
}

impl Diagonal {
    fn add(&mut self, values: &[i16]) {
        self.values += values.len() as u64;
        for &value in values {
            self.min = self.min.min(value);
            self.max = self.max.max(value);
        }
        self.zeros += values.iter().filter(|&&value| value == 0).count() as f64;
    }
}
