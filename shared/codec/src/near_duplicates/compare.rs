//! Decides whether two thumbnails show the same thing.
//!
//! A shift and a change of exposure are fitted and taken out. What remains must be small *at every pixel*, because a mean would hide
//! a small object on a shared background. Levels are from 0 to 255, and lengths are in pixels of the thumbnail.

use super::{SIDE, Thumbnail, bars};

/// The difference that is always allowed, in levels: for huge images, and for those as small as a thumbnail.
const LEVELS: [f32; 2] = [1.0, 5.0];
/// Likewise, the share of the local contrast that is allowed too, because compression and scaling err most at edges.
const EDGE_SHARES: [f32; 2] = [0.04, 0.22];
/// What interpolation and a slight turn add to that share after a shift.
const SHIFTED_EDGE_SHARE: f32 = 0.1;
/// Lossy files keep colour this many times less exactly than luma.
const COLOUR_FACTOR: f32 = 4.0;
/// A spot may use this share of the allowance for colour, plus this multiple of what nine tenths of the pixels stay below.
const SPOT_SHARE: f32 = 0.1;
const SPOT_FACTOR: f32 = 4.0;
/// The standard deviation that a smooth remainder may have. Noise and compression leave rough ones, unlike another shape.
const SMOOTH_LEVELS: f32 = 0.1;
/// The peak of blurred noise, as a multiple of the lower quartile of its mixed differences.
const NOISE_PEAK: f32 = 27.0;
/// The highest peak that counts as noise in an image as small as a thumbnail, in levels. This is a deviation of about 12 levels.
const NOISE_MAX: f32 = 28.0;
/// The most that may remain of the pattern, as a ratio of standard deviations. Two plain or finely textured surfaces exceed it.
const REMAINDER_MAX: f32 = 0.25;
/// The largest change of exposure: in levels, and as a share of the level.
const EXPOSURE_LEVELS: f32 = 16.0;
const EXPOSURE_SHARE: f32 = 0.15;
/// Levels this close to black or white may have been clipped.
const CLIPPED_LEVELS: f32 = 10.0;
const SHIFT_MAX: f32 = 2.9;
const SHIFT_STEPS_MAX: usize = 6;
/// The border that is ignored after a shift.
const MARGIN: usize = 3;
/// A shift must show in this many of 16 blocks. Otherwise an object has moved, and not the camera.
const MOVED_BLOCKS_MIN: usize = 10;

pub(super) type Plane = [f32; SIDE * SIDE];

/// A blurred thumbnail.
pub(super) struct Planes {
    pub(super) colours: [Plane; 3],
    pub(super) luma: Plane,
    /// The side of the thumbnail as a share of the image's, up to 1. Errors in single pixels have shrunk by this factor.
    scale: f32,
    /// Whether its top and its bottom have [`bars`].
    has_bars: [bool; 2],
}

impl Planes {
    pub(super) fn of(thumbnail: &Thumbnail) -> Planes {
        let (pixels, _) = thumbnail.samples.as_chunks::<3>();
        let colours = [0, 1, 2].map(|colour| blurred(&std::array::from_fn(|at| pixels[at][colour].into())));
        Planes {
            luma: luma(&colours),
            colours,
            scale: (SIDE as f32 / (thumbnail.source_pixels as f32).sqrt()).min(1.0),
            has_bars: bars::find(thumbnail),
        }
    }

    pub(super) fn with_colours(&self, colours: [Plane; 3]) -> Planes {
        Planes {
            luma: luma(&colours),
            colours,
            ..*self
        }
    }

    fn shifted(&self, shift: [f32; 2]) -> Planes {
        self.with_colours(self.colours.each_ref().map(|plane| shifted(plane, shift)))
    }

    fn without_bars(&self, edges: [bool; 2]) -> Planes {
        let mut colours = self.colours;
        for is_bottom in [false, true].into_iter().filter(|&edge| edges[usize::from(edge)]) {
            colours.iter_mut().for_each(|plane| bars::cover(plane, is_bottom));
        }
        self.with_colours(colours)
    }
}

pub(super) fn are_near_duplicates(one: &Planes, other: &Planes) -> bool {
    let edges = [0, 1].map(|edge| one.has_bars[edge] && other.has_bars[edge]);
    agree(one, other, 1, 0.0)
        || edges.contains(&true) && agree(&one.without_bars(edges), &other.without_bars(edges), 1, 0.0)
        || half_shift(&one.luma, &other.luma).is_some_and(|[x, y]| {
            // Each goes half of the way, so that interpolation blurs both alike.
            let aligned = [one.shifted([x, y]), other.shifted([-x, -y])];
            let before = minus_at_equal_contrast(&one.luma, &other.luma);
            let after = minus_at_equal_contrast(&aligned[0].luma, &aligned[1].luma);
            moved_blocks(&before, &after) >= MOVED_BLOCKS_MIN
                && agree(&aligned[0], &aligned[1], MARGIN, SHIFTED_EDGE_SHARE)
        })
}

/// Whether exposure and noise explain all differences inside a margin of at least 1.
pub(super) fn agree(one: &Planes, other: &Planes, margin: usize, more_at_edges: f32) -> bool {
    let contrast = deviation(&one.luma, inside(margin));
    let difference = deviation(&minus(&one.luma, &other.luma), inside(margin));
    if difference >= 2.0 * REMAINDER_MAX * contrast || contrast < 1.0 {
        return one.colours == other.colours;
    }
    let Some(remainders) = without_exposure(one, other, margin) else {
        return false;
    };
    let remainder = luma(&remainders);
    let remaining = deviation(&remainder, inside(margin));
    if remaining > REMAINDER_MAX * pattern(&one.luma, margin)
        || remaining > SMOOTH_LEVELS + 1.5 * roughness(&remainder, margin)
    {
        return false;
    }
    let scale = one.scale.max(other.scale);
    let [levels, edge_share] = [LEVELS, EDGE_SHARES].map(|[huge, small]| huge + scale * (small - huge));
    let edge_share = edge_share + more_at_edges;
    let noise = noise_peak(&remainder, margin).min(scale * NOISE_MAX);
    // Another exposure clips highlights, which are spots too.
    let exposure = minus(&one.luma, &other.luma).iter().sum::<f32>().abs() / (SIDE * SIDE) as f32;
    let spot_share = SPOT_SHARE + exposure / (2.0 * EXPOSURE_LEVELS);
    // An edge that only one image has excuses nothing.
    let allowed =
        |one: &Plane, other: &Plane, at: usize| levels + edge_share * edge(one, at).min(edge(other, at));
    inside(margin).all(|at| remainder[at].abs() <= allowed(&one.luma, &other.luma, at) + noise)
        && (0..3).all(|colour| {
            let share = |at: usize| {
                let allowed = allowed(&one.colours[colour], &other.colours[colour], at);
                remainders[colour][at].abs() / (COLOUR_FACTOR * allowed + 1.5 * noise)
            };
            // The better the rest agrees, the less one spot may differ.
            let shares: Vec<f32> = inside(margin).map(share).collect();
            let peak = shares.iter().copied().fold(0.0, f32::max);
            peak <= (spot_share + SPOT_FACTOR * percentile(shares, 90)).min(1.0)
        })
}

/// Whether two images differ by noise alone.
pub(super) fn are_equal_but_for_noise(one: &Planes, other: &Planes) -> bool {
    let difference = minus(&one.luma, &other.luma);
    let allowed = LEVELS[0] + noise_peak(&difference, 1);
    inside(1).all(|at| difference[at].abs() <= allowed) && agree(one, other, 1, 0.0)
}

/// The differences that one tone curve for all colours, a parabola, does not explain. `None` if that curve is no slight change.
fn without_exposure(one: &Planes, other: &Planes, margin: usize) -> Option<[Plane; 3]> {
    let levels = |colour: usize, at: usize| [one.colours[colour][at], other.colours[colour][at]];
    let terms = |[one, other]: [f32; 2]| {
        let level = (one + other - 255.0) / 16.0;
        [16.0, level, level * level / 16.0]
    };
    let is_clipped =
        |[one, other]: [f32; 2]| one.min(other) < CLIPPED_LEVELS || one.max(other) > 255.0 - CLIPPED_LEVELS;
    let sample = inside(margin)
        .map(|at| levels(at % 3, at))
        .filter(|pair| !is_clipped(*pair));
    let curve = least_squares(sample.map(|pair| (terms(pair), pair[0] - pair[1])));
    let mut remainders = [[0.0; SIDE * SIDE]; 3];
    for (colour, remainder) in remainders.iter_mut().enumerate() {
        for at in inside(margin) {
            let pair = levels(colour, at);
            let difference = pair[0] - pair[1];
            let mut change: f32 = terms(pair)
                .iter()
                .zip(curve)
                .map(|(term, factor)| term * factor)
                .sum();
            if is_clipped(pair) {
                // Clipping swallows any part of the change.
                change = difference.max(change.min(0.0)).min(change.max(0.0));
            }
            if change.abs() > EXPOSURE_LEVELS + EXPOSURE_SHARE * pair[0].min(pair[1]) {
                return None;
            }
            remainder[at] = difference - change;
        }
    }
    Some(remainders)
}

/// The standard deviation without an even gradient, which is lighting and identifies nothing.
fn pattern(plane: &Plane, margin: usize) -> f32 {
    let place = |at: usize| [at % SIDE, at / SIDE].map(|place| place as f32 - (SIDE - 1) as f32 / 2.0);
    let [across, down] = least_squares(inside(margin).map(|at| (place(at), plane[at])));
    let even = std::array::from_fn(|at| across * place(at)[0] + down * place(at)[1]);
    deviation(&minus(plane, &even), inside(margin))
}

/// Noise is everywhere, so it is measured where the images differ little.
fn noise_peak(remainder: &Plane, margin: usize) -> f32 {
    let mixed =
        |at: usize| remainder[at] - remainder[at + 1] - remainder[at + SIDE] + remainder[at + SIDE + 1];
    NOISE_PEAK * percentile(inside(margin + 1).map(|at| mixed(at).abs()).collect(), 25)
}

/// The standard deviation of the Laplacian.
fn roughness(plane: &Plane, margin: usize) -> f32 {
    let mut laplacian = *plane;
    for at in inside(margin + 1) {
        laplacian[at] = plane[at - SIDE] + plane[at - 1] + plane[at + 1] + plane[at + SIDE] - 4.0 * plane[at];
    }
    deviation(&laplacian, inside(margin + 1))
}

fn percentile(mut values: Vec<f32>, percent: usize) -> f32 {
    let rank = values.len() * percent / 100;
    *values.select_nth_unstable_by(rank, f32::total_cmp).1
}

/// Half of the shift between two planes, by the method of Lucas and Kanade. `None` if no slight shift brings them together.
fn half_shift(one: &Plane, other: &Plane) -> Option<[f32; 2]> {
    let mut half = [0.0; 2];
    let mut before = f32::INFINITY;
    for _ in 0..SHIFT_STEPS_MAX {
        let one = shifted(one, half);
        let other = shifted(other, half.map(|length| -length));
        let difference = minus(&other, &one);
        let now = deviation(&minus_at_equal_contrast(&one, &other), inside(MARGIN));
        if now >= 0.9 * before {
            return (now < 2.0 * REMAINDER_MAX * deviation(&one, inside(MARGIN))).then_some(half);
        }
        before = now;
        let sum = |at: usize| one[at] + other[at];
        let slope = |at: usize, step: usize| (sum(at + step) - sum(at - step)) / 2.0;
        let terms = |at: usize| [slope(at, 1), slope(at, SIDE), sum(at) - 255.0, 16.0];
        let [x, y, _, _] = least_squares(inside(MARGIN).map(|at| (terms(at), difference[at])));
        half = [half[0] + x, half[1] + y];
        if !half.iter().all(|length| 2.0 * length.abs() <= SHIFT_MAX) {
            return None;
        }
    }
    Some(half)
}

/// The number of blocks in which a shift has clearly lessened the differences.
fn moved_blocks(before: &Plane, after: &Plane) -> usize {
    const BLOCK: usize = 6;
    let has_moved = |block: &usize| {
        let corner = (4 + block / 4 * BLOCK) * SIDE + 4 + block % 4 * BLOCK;
        let pixels = || (0..BLOCK * BLOCK).map(move |at| corner + at / BLOCK * SIDE + at % BLOCK);
        deviation(before, pixels()) > 1.5 * deviation(after, pixels()) + 0.1
    };
    (0..16).filter(has_moved).count()
}

/// The factors with which the terms best give the values. A term that explains nothing gets 0.
pub(super) fn least_squares<const N: usize>(samples: impl Iterator<Item = ([f32; N], f32)>) -> [f32; N] {
    let mut rows: [([f64; N], f64); N] =
        std::array::from_fn(|row| (std::array::from_fn(|column| f64::from(row == column)), 0.0));
    let add = |row: &mut ([f64; N], f64), factor: f64, (terms, value): ([f64; N], f64)| {
        for (sum, term) in row.0.iter_mut().zip(terms) {
            *sum += factor * term;
        }
        row.1 += factor * value;
    };
    samples.for_each(|(terms, value)| {
        let terms = terms.map(f64::from);
        for (row, factor) in rows.iter_mut().zip(terms) {
            add(row, factor, (terms, value.into()));
        }
    });
    for column in 0..N {
        let pivot = rows[column];
        for (_, row) in rows.iter_mut().enumerate().filter(|(row, _)| *row != column) {
            let factor = -row.0[column] / pivot.0[column];
            add(row, factor, pivot);
        }
    }
    std::array::from_fn(|row| (rows[row].1 / rows[row].0[row]) as f32)
}

pub(super) fn inside(margin: usize) -> impl Iterator<Item = usize> {
    (margin..SIDE - margin).flat_map(move |row| row * SIDE + margin..(row + 1) * SIDE - margin)
}

pub(super) fn deviation(plane: &Plane, pixels: impl Iterator<Item = usize>) -> f32 {
    let levels = pixels.map(|at| f64::from(plane[at]));
    let [count, sum, squares] = levels.fold([0.0_f64; 3], |[count, sum, squares], level| {
        [count + 1.0, sum + level, squares + level * level]
    });
    ((squares - sum * sum / count) / count).max(0.0).sqrt() as f32
}

/// The range of the levels of a pixel and its four neighbours.
fn edge(plane: &Plane, at: usize) -> f32 {
    let around = [at - SIDE, at - 1, at + 1, at + SIDE].map(|at| plane[at]);
    around.into_iter().fold(plane[at], f32::max) - around.into_iter().fold(plane[at], f32::min)
}

pub(super) fn minus(one: &Plane, other: &Plane) -> Plane {
    std::array::from_fn(|at| one[at] - other[at])
}

/// Another exposure would otherwise hide what a shift gains.
fn minus_at_equal_contrast(one: &Plane, other: &Plane) -> Plane {
    let [own, theirs] = [one, other].map(|plane| deviation(plane, inside(MARGIN)).max(1.0));
    minus(one, &other.map(|level| level * own / theirs))
}

fn luma([red, green, blue]: &[Plane; 3]) -> Plane {
    std::array::from_fn(|at| 0.299 * red[at] + 0.587 * green[at] + 0.114 * blue[at])
}

/// The outermost pixels are blurred only along the border.
fn blurred(plane: &Plane) -> Plane {
    let blur = |from: &[f32], to: &mut [f32], step: usize| {
        let triples = from.iter().zip(&from[step..]).zip(&from[2 * step..]);
        for (to, ((before, own), after)) in to[step..].iter_mut().zip(triples) {
            *to = 0.25 * (before + after) + 0.5 * own;
        }
    };
    let mut across = *plane;
    for (from, to) in plane.chunks(SIDE).zip(across.chunks_mut(SIDE)) {
        blur(from, to, 1);
    }
    let mut both = across;
    blur(&across, &mut both, SIDE);
    both
}

/// The levels at a distance of less than 2, interpolated. The two outermost pixels mean nothing.
fn shifted(plane: &Plane, [x, y]: [f32; 2]) -> Plane {
    const FIRST: usize = 2 * SIDE + 2;
    let from = &plane[(2.0 + y.floor()) as usize * SIDE + (2.0 + x.floor()) as usize..];
    let [x, y] = [x, y].map(|length| length - length.floor());
    let across = |row: usize| {
        from[row..]
            .iter()
            .zip(&from[row + 1..])
            .map(move |(left, right)| left + x * (right - left))
    };
    let mut moved = *plane;
    for (to, (above, below)) in moved[FIRST..].iter_mut().zip(across(0).zip(across(SIDE))) {
        *to = above + y * (below - above);
    }
    moved
}
