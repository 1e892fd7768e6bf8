//! A few numbers that are close for near-duplicates, and small enough to keep for all images.

use super::compare::{Plane, Planes};
use super::{SIDE, Thumbnail};
use std::array::from_fn;
use std::f32::consts::FRAC_1_SQRT_2;

const NUMBERS: usize = 64;
/// The Euclidean length of a point. Sums of products of two differences then fit into 32 bits.
const LENGTH: f32 = 8192.0;
/// A quarter of a cosine whose period is [`SIDE`]. `f32::cos` may differ between machines.
const COSINES: [f32; 9] = [1.0, 0.981, 0.924, 0.831, FRAC_1_SQRT_2, 0.556, 0.383, 0.195, 0.0];

/// Three views of an image's luma, all without its brightness and contrast.
#[derive(Clone)]
pub struct Sketch {
    /// Says where things are.
    pub(super) layout: Point,
    /// Hardly changes with a shift.
    pub(super) spectrum: Point,
    /// Is the same for a mirrored or turned copy.
    pub(super) unturned: Point,
}

impl Sketch {
    /// The sketch of a thumbnail.
    pub fn of(thumbnail: &Thumbnail) -> Sketch {
        let luma = Planes::of(thumbnail).luma;
        Sketch {
            unturned: Point::of(unturned(&luma)),
            layout: Point::of(layout(&luma)),
            spectrum: Point::of(spectrum(&luma)),
        }
    }
}

#[derive(Clone)]
pub(super) struct Point([i16; NUMBERS]);

// Nothing wraps here; checked arithmetic would only keep the loops from being vectorised.
impl Point {
    fn of(numbers: [f32; NUMBERS]) -> Point {
        let numbers = centred(numbers);
        let length = weighted(&numbers, &numbers).sqrt();
        Point(numbers.map(|number| (number * LENGTH / length.max(1.0)) as i16))
    }

    pub(super) fn minus(&self, other: &Point) -> Point {
        Point(from_fn(|at| self.0[at].wrapping_sub(other.0[at])))
    }

    pub(super) fn dot(&self, other: &Point) -> i32 {
        let pairs = self.0.iter().zip(&other.0);
        pairs.fold(0, |sum, (&one, &other)| {
            sum.wrapping_add(i32::from(one).wrapping_mul(other.into()))
        })
    }

    pub(super) fn squared_distance(&self, other: &Point) -> i32 {
        let difference = self.minus(other);
        difference.dot(&difference)
    }
}

/// 8×8 overlapping cells.
fn layout(luma: &Plane) -> [f32; NUMBERS] {
    const WEIGHTS: [f32; 7] = [1.0, 2.0, 3.0, 4.0, 3.0, 2.0, 1.0];
    from_fn(|cell| {
        let corner = (2 + 3 * (cell / 8)) * SIDE + 2 + 3 * (cell % 8);
        let rows = luma[corner..].chunks(SIDE).zip(WEIGHTS);
        rows.map(|(row, weight)| weighted(row, &WEIGHTS) * weight).sum()
    })
}

/// The 8×8 layout as amplitudes of patterns that a mirror leaves as they are, or negates.
pub(super) fn patterns(luma: &Plane) -> [f32; NUMBERS] {
    let sign = |pattern: usize, place: usize| {
        if (pattern & place).count_ones().is_multiple_of(2) {
            1.0
        } else {
            -1.0
        }
    };
    let mut cells = [0.0; NUMBERS];
    for (at, level) in centred(*luma).iter().enumerate() {
        cells[at / (4 * SIDE) * 8 + at % SIDE / 4] += level;
    }
    from_fn(|pattern| weighted(&cells, &from_fn::<_, NUMBERS, _>(|place| sign(pattern, place))).abs())
}

/// Combines each pattern with its transpose.
fn unturned(luma: &Plane) -> [f32; NUMBERS] {
    let amplitudes = patterns(luma);
    from_fn(|at| {
        let (own, transposed) = (amplitudes[at], amplitudes[at % 8 * 8 + at / 8]);
        // The root keeps the few coarsest patterns from deciding alone.
        if at % 8 > at / 8 {
            own.min(transposed)
        } else {
            own.max(transposed)
        }
        .sqrt()
    })
}

/// The amplitudes of low frequencies: 0 to 5 across, and −5 to 5 down.
fn spectrum(luma: &Plane) -> [f32; NUMBERS] {
    let cosine = |phase: usize| match (phase % SIDE).abs_diff(16) {
        near @ ..=8 => -COSINES[near],
        far => COSINES[16 - far],
    };
    let wave = |frequency: usize| -> [[f32; SIDE]; 2] {
        [0, SIDE / 4].map(|phase| from_fn(|at| cosine(frequency * at + phase)))
    };
    let waves: [_; 11] = from_fn(|at| wave(SIDE - 5 + at));
    let luma = centred(*luma);
    let rows: [[[f32; SIDE]; 2]; 6] =
        from_fn(|across| waves[5 + across].map(|wave| from_fn(|row| weighted(&luma[row * SIDE..], &wave))));
    from_fn(|at| {
        let [real, imaginary] = &rows[at / 11];
        let [cosines, sines] = &waves[at % 11];
        let parts = [
            weighted(real, cosines) - weighted(imaginary, sines),
            weighted(real, sines) + weighted(imaginary, cosines),
        ];
        // Otherwise the few lowest frequencies would decide alone.
        let weight = (at / 11 + (at % 11).abs_diff(5)) as f32;
        weight * weighted(&parts, &parts).sqrt()
    })
}

fn centred<const N: usize>(numbers: [f32; N]) -> [f32; N] {
    let mean = numbers.iter().sum::<f32>() / N as f32;
    numbers.map(|number| number - mean)
}

fn weighted(numbers: &[f32], weights: &[f32]) -> f32 {
    numbers
        .iter()
        .zip(weights)
        .map(|(number, weight)| number * weight)
        .sum()
}
