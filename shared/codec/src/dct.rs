//! One-dimensional DCT-II of several signals in parallel.
//!
//! A signal is folded into the sums and the differences of its two halves. The DCT of the sums contains the
//! even coefficients, and the DCT of the differences contains the odd ones as sums of neighbours (Lee 1984).
//! This is repeated down to eight samples. If only a few coefficients of a segment are needed, they are computed
//! directly as products with cosines. Fused multiply-add is never used, so the result is bit-identical
//! at any vector width.

use super::row::Row;
use std::f64::consts::{FRAC_1_SQRT_2, PI};

/// Length at which folding stops, in samples.
const LEAF: usize = 8;

/// Up to this number of coefficients, the direct product is faster. Measured; values from 2 to 4 perform about the same.
const PRODUCT_MAX: usize = 3;

/// Number of nodes for the largest block: 1 + 2 + … + 32.
const NODES_MAX: usize = 63;

/// Transform for signals of one length.
pub(super) struct Dct {
    /// The whole signal, its halves, their halves and so on. The children of node n are nodes 2n + 1 and 2n + 2.
    nodes: Vec<Node>,
    tables: Vec<Table>,
}

/// A segment of the folded signal.
struct Node {
    /// Index of its first sample.
    start: usize,
    /// Index of the table for its length and direction. The differences of a fold are stored in reverse order.
    table: usize,
}

/// Constants for signals of one length and direction.
struct Table {
    side: usize,
    /// 1 / 2cos((2n + 1)π / 2side); negative in the reverse direction.
    secants: Vec<f64>,
    /// cos((2n + 1)kπ / 2side), indexed by k; negative for odd k in the reverse direction.
    cosines: [Vec<f64>; PRODUCT_MAX],
    /// Position of each coefficient after the transform.
    places: Vec<usize>,
}

impl Dct {
    /// The length must be a power of two and at least 8 samples.
    pub(super) fn new(side: usize) -> Dct {
        assert!(side.is_power_of_two() && (LEAF..=LEAF * NODES_MAX.div_ceil(2)).contains(&side));
        let mut tables: Vec<Table> = Vec::new();
        let mut nodes = Vec::new();
        let mut length = side;
        for level in 0.. {
            tables.extend([1.0, -1.0].map(|direction| Table::new(length, direction)));
            nodes.extend((0..1 << level).map(|nth: usize| Node {
                start: nth * length,
                table: 2 * level + nth % 2,
            }));
            if length == LEAF {
                break;
            }
            length /= 2;
        }
        Dct { nodes, tables }
    }

    /// Position of each coefficient in the transformed rows.
    #[inline(always)]
    pub(super) fn places(&self) -> &[usize] {
        &self.tables[0].places
    }

    /// Replaces samples with their first `kept` coefficients, at the positions given by [`Dct::places`]. All other
    /// rows are overwritten with intermediate values. Compared with the orthonormal DCT, the first
    /// coefficient is multiplied by √side, and the others by √(side / 2).
    #[inline(always)]
    pub(super) fn forward(&self, rows: &mut [Row], kept: usize) {
        let mut wanted = [0; NODES_MAX + 1];
        wanted[0] = kept;
        for (nth, node) in self.nodes.iter().enumerate() {
            let table = &self.tables[node.table];
            let part = &mut rows[node.start..][..table.side];
            match wanted[nth] {
                0 => {}
                few @ 1..=PRODUCT_MAX => table.product(part, few),
                many if table.side > LEAF => {
                    table.fold(part);
                    wanted[2 * nth + 1] = many.div_ceil(2);
                    // Each odd coefficient is the sum of two coefficients of the differences.
                    wanted[2 * nth + 2] = (many / 2 + 1).min(table.side / 2);
                }
                _ => table.leaf(part),
            }
        }
        for (nth, node) in self.nodes.iter().enumerate().rev() {
            let table = &self.tables[node.table];
            if table.side > LEAF && wanted[nth] > PRODUCT_MAX {
                let odd = &self.nodes[2 * nth + 2];
                let half = &self.tables[odd.table];
                half.unfold(&mut rows[odd.start..][..half.side], wanted[nth] / 2);
            }
        }
    }
}

impl Table {
    fn new(side: usize, direction: f64) -> Table {
        let half = side / 2;
        let angle = |n: usize| (2 * n + 1) as f64 * PI / (2 * side) as f64;
        let mut places: Vec<usize> = (0..LEAF).collect();
        while places.len() < side {
            let upper = places.len();
            places = places.iter().flat_map(|&place| [place, upper + place]).collect();
        }
        Table {
            side,
            secants: (0..half).map(|n| direction * 0.5 / angle(n).cos()).collect(),
            cosines: std::array::from_fn(|k| {
                let sign = if k % 2 == 0 { 1.0 } else { direction };
                (0..half).map(|n| sign * (k as f64 * angle(n)).cos()).collect()
            }),
            places,
        }
    }

    /// Writes the sums to the lower half, and the differences divided by twice their cosines to the upper
    /// half in reverse order.
    #[inline(always)]
    fn fold(&self, part: &mut [Row]) {
        let (lower, upper) = part.split_at_mut(self.side / 2);
        for ((low, high), &secant) in lower.iter_mut().zip(upper.iter_mut().rev()).zip(&self.secants) {
            (*low, *high) = (*low + *high, (*low - *high) * secant);
        }
    }

    /// Computes the first `count` odd coefficients of the whole signal from those of its differences, which
    /// this half contains.
    #[inline(always)]
    fn unfold(&self, half: &mut [Row], count: usize) {
        for (&this, &next) in self.places.iter().zip(&self.places[1..]).take(count) {
            half[this] = half[this] + half[next];
        }
    }

    /// Computes a few coefficients directly from all samples.
    #[inline(always)]
    fn product(&self, part: &mut [Row], count: usize) {
        let mut sums = [Row::default(); PRODUCT_MAX];
        let (lower, upper) = part.split_at(self.side / 2);
        for (k, (sum, cosines)) in sums.iter_mut().zip(&self.cosines).enumerate().take(count) {
            let samples = lower.iter().zip(upper.iter().rev()).zip(cosines);
            if k % 2 == 0 {
                samples.for_each(|((&low, &high), &cosine)| *sum = *sum + (low + high) * cosine);
            } else {
                samples.for_each(|((&low, &high), &cosine)| *sum = *sum + (low - high) * cosine);
            }
        }
        for (&place, sum) in self.places.iter().zip(&sums).take(count) {
            part[place] = *sum;
        }
    }

    /// Computes all coefficients of eight samples.
    #[inline(always)]
    fn leaf(&self, part: &mut [Row]) {
        let (Some(rows), Some(secants)) = (part.as_mut_array::<LEAF>(), self.secants.as_array::<4>()) else {
            unreachable!("folding ends at {LEAF} samples");
        };
        *rows = dct8(*rows, secants);
    }
}

/// 1 / 2cos(π/8), 1 / 2cos(3π/8).
const SECANTS_OF_FOUR: [f64; 2] = [0.541_196_100_146_197, 1.306_562_964_876_376_4];

#[inline(always)]
fn dct8(x: [Row; 8], secants: &[f64; 4]) -> [Row; 8] {
    let even = dct4([x[0] + x[7], x[1] + x[6], x[2] + x[5], x[3] + x[4]]);
    let odd = dct4([
        (x[0] - x[7]) * secants[0],
        (x[1] - x[6]) * secants[1],
        (x[2] - x[5]) * secants[2],
        (x[3] - x[4]) * secants[3],
    ]);
    [
        even[0],
        odd[0] + odd[1],
        even[1],
        odd[1] + odd[2],
        even[2],
        odd[2] + odd[3],
        even[3],
        odd[3],
    ]
}

#[inline(always)]
fn dct4(x: [Row; 4]) -> [Row; 4] {
    let even = dct2([x[0] + x[3], x[1] + x[2]]);
    let odd = dct2([
        (x[0] - x[3]) * SECANTS_OF_FOUR[0],
        (x[1] - x[2]) * SECANTS_OF_FOUR[1],
    ]);
    [even[0], odd[0] + odd[1], even[1], odd[1]]
}

#[inline(always)]
fn dct2(x: [Row; 2]) -> [Row; 2] {
    [x[0] + x[1], (x[0] - x[1]) * FRAC_1_SQRT_2]
}
