//! Chooses the coding of a run: the one with the lowest cost, estimated from a sample. The cost is the size in
//! bits plus 0.04 bits per nanosecond of decoding time. The `…_COST` constants in the other modules
//! use the same rate.

use super::classes::{self, Classes, UNIT_MAX, UNITS};
use super::{Coding, frame, packed, stream};

/// Approximate number of values in the sample.
const SAMPLE_VALUES: usize = 16_384;
const CLASSES: [usize; 5] = [2, 3, 4, 6, 8];
/// Number of classes used when comparing unit sizes.
const CLASSES_FIRST: usize = 4;
/// Frames decode at about half the speed of streams, so a frame must be smaller by this factor.
const FRAME_FACTOR: f64 = 1.1;

/// Appends the values in the most suitable coding and returns the coding.
pub(super) fn encode(values: &[i16], may_frame: bool, out: &mut Vec<u8>) -> Coding {
    if values.iter().all(|&value| value == 0) {
        return Coding::Zeros;
    }
    let sample = sample(values);
    let (least, choice) = choice(&sample, values.len());
    let mut coded = Vec::new();
    let mut coding = match choice {
        Choice::Words => {
            stream::encode(values, &mut coded);
            Coding::Words
        }
        Choice::Classes { unit, count } => {
            Classes::by_size(values, unit, count).encode(values, &mut coded);
            Coding::Classes
        }
    };
    // Compressing all values takes time, so do it only if the sample looks promising.
    let scale = 8.0 * values.len() as f64 / sample.len() as f64;
    if may_frame && frame::trial_bytes(&sample) as f64 * scale * FRAME_FACTOR < least {
        let mut framed = Vec::new();
        frame::encode(values, &mut framed);
        if framed.len() as f64 * FRAME_FACTOR < coded.len() as f64 {
            (coded, coding) = (framed, Coding::Frame);
        }
    }
    if packed::bytes(values) <= coded.len() {
        packed::encode(values, out);
        return Coding::Packed;
    }
    out.extend_from_slice(&coded);
    coding
}

#[derive(Clone, Copy, Debug)]
enum Choice {
    Words,
    Classes { unit: usize, count: usize },
}

/// Takes whole units of the largest size at regular intervals.
fn sample(values: &[i16]) -> Vec<i16> {
    let step = values.len().div_ceil(SAMPLE_VALUES);
    values.chunks(UNIT_MAX).step_by(step).flatten().copied().collect()
}

/// The cheapest choice for this number of values, with its cost in bits.
fn choice(sample: &[i16], values: usize) -> (f64, Choice) {
    let ratio = values as f64 / sample.len() as f64;
    let classes = |unit: usize, count: usize| {
        let cost = Classes::by_size(sample, unit, count).cost(sample, ratio);
        (cost, Choice::Classes { unit, count })
    };
    let cheaper = |a: &(f64, Choice), b: &(f64, Choice)| a.0.total_cmp(&b.0);
    let words = (classes::single_stream_cost(sample, ratio), Choice::Words);
    let unit = UNITS
        .map(|unit| (classes(unit, CLASSES_FIRST).0, unit))
        .into_iter()
        .min_by(|a, b| a.0.total_cmp(&b.0))
        .map_or(UNIT_MAX, |(_, unit)| unit);
    let by_count = CLASSES.map(|count| classes(unit, count));
    by_count
        .into_iter()
        .chain([words])
        .min_by(cheaper)
        .unwrap_or(words)
}
