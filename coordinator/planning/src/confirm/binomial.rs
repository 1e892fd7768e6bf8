//! The exact bounds of Clopper and Pearson on a share.

/// The 97.5 % quantile of the normal distribution.
pub(super) const Z_TWO_SIDED: f64 = 1.959_963_985;

/// The two-sided 95 % interval of a share, from `count` of `all`.
pub fn interval(count: f64, all: f64) -> [f64; 2] {
    [
        1.0 - upper(all - count, all, Z_TWO_SIDED),
        upper(count, all, Z_TWO_SIDED),
    ]
}

/// The standard deviations of a one-sided bound that is wrong with this probability.
pub(crate) fn z_of(risk: f64) -> f64 {
    let mut range = [0.0, 8.0];
    for _ in 0..40 {
        let middle = f64::midpoint(range[0], range[1]);
        range[usize::from(risk_of(middle) < risk)] = middle;
    }
    range[1]
}

fn risk_of(z: f64) -> f64 {
    libm::erfc(z / std::f64::consts::SQRT_2) / 2.0
}

/// The largest share that `count` of `all` do not rule out, at `z` standard deviations. Fractions are rounded cautiously.
pub(crate) fn upper(count: f64, all: f64, z: f64) -> f64 {
    let count = count.ceil();
    let all = all.floor();
    if count >= all {
        return 1.0;
    }
    let risk = risk_of(z);
    let mut range = [count / all, 1.0];
    for _ in 0..40 {
        let middle = f64::midpoint(range[0], range[1]);
        range[usize::from(at_most(count, all, middle) < risk)] = middle;
    }
    range[1]
}

/// The probability of at most `count` of `all`. `share` is above their quotient, so the terms shrink from `count` downwards.
fn at_most(mut count: f64, all: f64, share: f64) -> f64 {
    let ways = libm::lgamma(all + 1.0) - libm::lgamma(count + 1.0) - libm::lgamma(all - count + 1.0);
    let mut term = (ways + count * share.ln() + (all - count) * (-share).ln_1p()).exp();
    let mut sum = 0.0;
    while term > 1e-12 {
        sum += term;
        term *= count * (1.0 - share) / ((all - count + 1.0) * share);
        count -= 1.0;
    }
    sum
}
