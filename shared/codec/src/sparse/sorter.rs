//! Turns lists of values, each with a part of every image, into the entries of each image.

use super::Packing;
use crate::coding::Lists;
use multiversion::multiversion;

/// Number of entries that are made at a time, whether or not there are as many, because the processor cannot predict their number.
const STEP: usize = Lists::GUARDS;

/// The part of a list that no image has taken yet.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rest {
    pub(crate) start: usize,
    /// Where the list's run starts among the values of an image, and how many values each image has in it.
    pub(crate) run_start: u32,
    pub(crate) run_values: u32,
}

/// Replaces the entries of each image, and uses their memory again.
pub(crate) fn sort(lists: &Lists, mut rests: Vec<Rest>, packing: Packing, images: &mut [Vec<u32>]) {
    let mut gathered = vec![0; packing.values() + STEP];
    let are_small =
        packing.value_max() >= i16::MAX.into() || magnitudes(&lists.values) <= packing.value_max();
    for (image, entries) in (0..).zip(images) {
        entries.clear();
        if are_small {
            let count = gather(lists, &mut rests, image, packing.position_bits(), &mut gathered);
            if entries.capacity() < count {
                // Growing would copy what is about to be replaced, and double the memory.
                *entries = Vec::with_capacity(count + count / 4);
            }
            entries.extend_from_slice(&gathered[..count]);
            continue;
        }
        for rest in &mut rests {
            while let Some(within) =
                Some(lists.indices[rest.start] - image * rest.run_values).filter(|&at| at < rest.run_values)
            {
                packing.push(entries, rest.run_start + within, lists.values[rest.start]);
                rest.start += 1;
            }
        }
    }
}

/// All bits that are set in any magnitude.
#[multiversion(targets("x86_64+avx2"))]
fn magnitudes(values: &[i16]) -> i32 {
    values
        .iter()
        .fold(0, |all, value| all | value.unsigned_abs())
        .into()
}

/// Takes the next image from all lists, and returns the number of its entries.
#[multiversion(targets("x86_64+avx2+bmi2+popcnt"))]
fn gather(lists: &Lists, rests: &mut [Rest], image: u32, shift: u32, out: &mut [u32]) -> usize {
    let (indices, values, mut count) = (&lists.indices[..], &lists.values[..lists.indices.len()], 0);
    for rest in rests {
        let first = image * rest.run_values;
        let (end, offset) = (
            (first + rest.run_values).cast_signed(),
            rest.run_start.wrapping_sub(first),
        );
        let (mut at, mut taken) = (rest.start, STEP);
        while taken == STEP {
            let (indices, values, mut entries) = (&indices[at..at + STEP], &values[at..at + STEP], [0; STEP]);
            for ((entry, index), &value) in entries.iter_mut().zip(indices).zip(values) {
                *entry = (i32::from(value) << shift).cast_unsigned() | index.wrapping_add(offset);
            }
            taken = indices
                .iter()
                .map(|index| u32::from(index.cast_signed() < end))
                .sum::<u32>() as usize;
            out[count..count + STEP].copy_from_slice(&entries);
            (at, count) = (at + taken, count + taken);
        }
        rest.start = at;
    }
    count
}
