//! Decodes only the values of a run that are not zero, for the codings that make this faster than decoding all.

use super::classes::{self, CLASSES_MAX};
use super::stream::{Item, ItemBuffers, Stream, StreamBuffers};
use super::{Coding, CodingError, contents};
use crate::sealed::Fields;
use multiversion::multiversion;
use multiversion::target::match_target;

/// The values of a run that are not zero, as a few lists, each in the order of the run.
#[derive(Debug, Default)]
pub(crate) struct Lists {
    /// The index of each value in the run. In a damaged run, the last ones may lie beyond its end.
    pub(crate) indices: Vec<u32>,
    pub(crate) values: Vec<i16>,
    /// Where each list starts.
    pub(crate) starts: Vec<usize>,
}

impl Lists {
    /// Number of indices after each list. They are above all others, so a reader needs no other test for the end.
    pub(crate) const GUARDS: usize = 16;

    pub(crate) fn clear(&mut self) {
        self.indices.clear();
        self.values.clear();
        self.starts.clear();
    }

    /// Adds a list with what `fill` appends.
    pub(crate) fn add(
        &mut self,
        fill: impl FnOnce(&mut Lists) -> Result<(), CodingError>,
    ) -> Result<(), CodingError> {
        self.starts.push(self.indices.len());
        fill(self)?;
        self.indices.extend([u32::MAX >> 1; Lists::GUARDS]);
        self.values.extend([0; Lists::GUARDS]);
        Ok(())
    }
}

/// Buffers for decoding, reusable for the next run.
#[derive(Debug, Default)]
pub(crate) struct NonzeroBuffers {
    stream: StreamBuffers,
    items: Box<ItemBuffers>,
    /// For each class, the index of the first value of each of its units.
    units: [Vec<u32>; CLASSES_MAX],
}

impl NonzeroBuffers {
    /// Decodes a run that must contain exactly this many values. Returns false, and adds nothing, if it needs a `RunDecoder`.
    pub(crate) fn decode(
        &mut self,
        run: &[u8],
        values: usize,
        lists: &mut Lists,
    ) -> Result<bool, CodingError> {
        let (coding, mut bytes) = (Coding::of(run)?, contents(run, values)?);
        match coding {
            (Coding::Zeros, false) => {}
            (Coding::Words, false) => lists.add(|lists| {
                Stream::open(&mut bytes, values, &mut self.stream)?.items(
                    values,
                    &mut self.items,
                    |start, items| {
                        append(lists, items, start as u32);
                        Ok(())
                    },
                )
            })?,
            (Coding::Classes, false) => self.classes(&mut bytes, values, lists)?,
            _ => return Ok(false),
        }
        if bytes.0.is_empty() {
            Ok(true)
        } else {
            Err(CodingError::Damaged)
        }
    }

    fn classes(&mut self, bytes: &mut Fields, values: usize, lists: &mut Lists) -> Result<(), CodingError> {
        let (unit, count) = classes::head(bytes)?;
        let (bits, length, units) = (unit.ilog2(), values.div_ceil(unit), &mut self.units[..count]);
        units.iter_mut().for_each(Vec::clear);
        Stream::open(bytes, length, &mut self.stream)?.items(length, &mut self.items, |start, items| {
            for item in items.iter().copied().map(Item) {
                let class = units.get_mut(usize::from(item.value().cast_unsigned()));
                class
                    .ok_or(CodingError::Damaged)?
                    .push(((start + item.position()) << bits) as u32);
            }
            Ok(())
        })?;
        for units in units[1..].iter().filter(|units| !units.is_empty()) {
            let values = units.len() * unit;
            lists.add(|lists| {
                Stream::open(bytes, values, &mut self.stream)?.items(
                    values,
                    &mut self.items,
                    |start, items| {
                        append_in_units(lists, items, &units[start >> bits..], bits);
                        Ok(())
                    },
                )
            })?;
        }
        Ok(())
    }
}

/// Appends the items of a page that starts at this index.
#[multiversion(targets("x86_64+avx2+bmi2"))]
fn append(lists: &mut Lists, items: &[u32], start: u32) {
    lists
        .indices
        .extend(items.iter().map(|&item| start + Item(item).position() as u32));
    lists.values.extend(items.iter().map(|&item| Item(item).value()));
}

/// Appends the items of a page that consists of units of `1 << bits` values, which start at these indices.
#[multiversion(targets("x86_64+avx2+bmi2"))]
fn append_in_units(lists: &mut Lists, items: &[u32], units: &[u32], bits: u32) {
    let first = lists.indices.len();
    append(lists, items, 0);
    let moved = |index: &mut u32| *index = units[(*index >> bits) as usize] + *index % (1 << bits);
    let (groups, rest) = lists.indices[first..].as_chunks_mut::<8>();
    for group in groups {
        let is_done = match_target! {
            "x86_64+avx2+bmi2" => move_together(group, units, bits),
            _ => false,
        };
        if !is_done {
            group.iter_mut().for_each(moved);
        }
    }
    rest.iter_mut().for_each(moved);
}

/// Moves eight ascending positions into their units, if those are among eight in a row. They usually are, because our encoder
/// leaves out units of zeros.
#[cfg(target_arch = "x86_64")]
#[target_feature(enable = "avx2,bmi2")]
fn move_together(group: &mut [u32; 8], units: &[u32], bits: u32) -> bool {
    use bytemuck::cast;
    use std::arch::x86_64::*;
    let (first, last) = (group[0] >> bits, group[7] >> bits);
    let Some(&starts) = units[first as usize..]
        .first_chunk::<8>()
        .filter(|_| last - first < 8)
    else {
        return false;
    };
    let numbers = _mm256_srlv_epi32(cast(*group), _mm256_set1_epi32(bits.cast_signed()));
    let starts = _mm256_permutevar8x32_epi32(
        cast(starts),
        _mm256_sub_epi32(numbers, _mm256_set1_epi32(first.cast_signed())),
    );
    *group = cast(_mm256_add_epi32(
        starts,
        _mm256_and_si256(cast(*group), _mm256_set1_epi32((1 << bits) - 1)),
    ));
    true
}
