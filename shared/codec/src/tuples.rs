//! Writes values from several runs side by side.

/// Maximum number of values that are written together: as many as fit in a register.
pub(super) const TUPLE: usize = 8;
/// Number of tuples that are assembled at a time.
const AT_ONCE: usize = 32;

/// Writes tuples of `width` values. Tuple n consists of the nth value of each of the first `width` sources
/// and goes to `start` plus the nth entry of `places`. At most the first [`TUPLE`] sources are used. All sources must be
/// as long as `places`.
#[inline(always)]
pub(super) fn side_by_side<'s>(
    width: usize,
    source: impl Fn(usize) -> &'s [i16],
    places: &[u32],
    start: usize,
    plane: &mut [i16],
) {
    match width {
        0 => {}
        1 => tuples::<1>(std::array::from_fn(source), places, start, plane),
        2 => tuples::<2>(std::array::from_fn(source), places, start, plane),
        3 => tuples::<3>(std::array::from_fn(source), places, start, plane),
        4 => tuples::<4>(std::array::from_fn(source), places, start, plane),
        5 => tuples::<5>(std::array::from_fn(source), places, start, plane),
        6 => tuples::<6>(std::array::from_fn(source), places, start, plane),
        7 => tuples::<7>(std::array::from_fn(source), places, start, plane),
        _ => tuples::<TUPLE>(std::array::from_fn(source), places, start, plane),
    }
}

/// Writes each value to `start` plus the corresponding entry of `places`.
#[inline(always)]
pub(super) fn one_by_one(values: &[i16], places: &[u32], start: usize, plane: &mut [i16]) {
    for (&value, &place) in values.iter().zip(places) {
        plane[place as usize + start] = value;
    }
}

#[inline(always)]
fn tuples<const WIDTH: usize>(sources: [&[i16]; WIDTH], places: &[u32], start: usize, plane: &mut [i16]) {
    let sources = sources.map(|source| &source[..places.len()]);
    let Some(last) = places.len().checked_sub(AT_ONCE) else {
        for (nth, &place) in places.iter().enumerate() {
            let tuple = sources.map(|source| source[nth]);
            plane[place as usize + start..][..WIDTH].copy_from_slice(&tuple);
        }
        return;
    };
    for first in (0..places.len()).step_by(AT_ONCE) {
        // The last step may overlap the one before it and write some values again.
        let first = first.min(last);
        let chunks: [&[i16; AT_ONCE]; WIDTH] = sources.map(|source| at_once(source, first));
        let value = |source: usize, at: usize| {
            if source < WIDTH {
                u64::from(chunks[source][at] as u16)
            } else {
                0
            }
        };
        // Combine four values into one integer. Compilers vectorise these loops, and only a few wide stores remain.
        let four = |source: usize| {
            let mut numbers = [0; AT_ONCE];
            for (at, number) in numbers.iter_mut().enumerate() {
                *number = value(source, at)
                    | value(source + 1, at) << 16
                    | value(source + 2, at) << 32
                    | value(source + 3, at) << 48;
            }
            numbers
        };
        let (low, high) = (four(0), four(4));
        for ((&place, low), high) in at_once(places, first).iter().zip(&low).zip(&high) {
            let tuple: [i16; WIDTH] =
                std::array::from_fn(|nth| (if nth < 4 { low } else { high } >> (16 * (nth % 4))) as i16);
            plane[place as usize + start..][..WIDTH].copy_from_slice(&tuple);
        }
    }
}

#[inline(always)]
fn at_once<T>(all: &[T], first: usize) -> &[T; AT_ONCE] {
    let chunk = all[first..].first_chunk();
    chunk.expect("at least that many values follow")
}
