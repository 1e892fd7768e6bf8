//! Loops whose stores go to addresses that they load.
//!
//! On many cloud machines, a load waits until the addresses of all earlier stores are known: speculative store bypass is off, as
//! a defence against Spectre. Loading several addresses before the first store then makes such a loop about twice as fast.

/// The same as `store(load(one, other))` for each pair. `load` must not depend on what is stored.
#[inline(always)]
pub(crate) fn staged<A: Copy, B: Copy, T>(
    ones: &[A],
    others: &[B],
    load: impl Fn(A, B) -> T,
    mut store: impl FnMut(T),
) {
    let others = others[..ones.len()].as_chunks::<4>();
    let ones = ones.as_chunks::<4>();
    for (one, other) in ones.0.iter().zip(others.0) {
        let first = load(one[0], other[0]);
        let second = load(one[1], other[1]);
        let third = load(one[2], other[2]);
        let fourth = load(one[3], other[3]);
        store(first);
        store(second);
        store(third);
        store(fourth);
    }
    for (&one, &other) in ones.1.iter().zip(others.1) {
        store(load(one, other));
    }
}
