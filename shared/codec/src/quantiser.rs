//! Division of many values by the same factor.

use multiversion::multiversion;

/// Divides many values at a time, with the same result as [`super::quantise`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct Quantiser {
    quant: u16,
}

impl Quantiser {
    /// The factor must be at least 1. A factor of 1 leaves values unchanged.
    pub(crate) fn new(quant: u16) -> Quantiser {
        Quantiser { quant }
    }

    pub(crate) fn apply(self, values: &mut [i16]) {
        if self.quant == 1 {
            return;
        }
        divide(values, self.quant);
    }
}

/// The AVX2 version divides eight values at a time.
#[multiversion(targets("x86_64+avx2"))]
fn divide(values: &mut [i16], quant: u16) {
    // Computes (2m + q) / 2q for integers below 2¹⁷. The extra ½ in the numerator never lifts a quotient
    // to the next integer, and it is larger than the rounding errors of `factor` and the product.
    let (offset, factor) = (f32::from(quant) + 0.5, 0.5 / f32::from(quant));
    for value in values {
        let magnitude = f32::from(value.unsigned_abs());
        let quotient = ((2.0 * magnitude + offset) * factor) as i32;
        *value = (if *value < 0 { -quotient } else { quotient }) as i16;
    }
}

#[cfg(test)]
mod tests {
    use super::super::quantise;
    use super::*;

    #[test]
    fn many_values_are_divided_like_single_ones() {
        for quant in (1..=64).chain([99, 100, 127, 128, 255, 1000, 1001, 4095, 4096]) {
            let all: Vec<i16> = (i16::MIN..=i16::MAX).collect();
            let mut divided = all.clone();
            Quantiser::new(quant).apply(&mut divided);
            for (&value, &divided) in all.iter().zip(&divided) {
                assert_eq!(divided, quantise(value, quant), "{value} / {quant}");
            }
        }
    }
}
