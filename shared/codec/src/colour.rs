//! JPEG's colour matrix (JFIF: full-range BT.601), exact and without rounding.

const RED: f64 = 0.299;
const GREEN: f64 = 0.587;
const BLUE: f64 = 0.114;

/// Midpoint of the sample range. The level shift moves it to 0.
const MIDDLE: f64 = 128.0;

/// The level-shifted sample of a grey image.
#[inline(always)]
pub(super) fn level_of(sample: u8) -> f64 {
    f64::from(sample) - MIDDLE
}

/// Reverses the level shift, rounds and clamps.
pub(super) fn sample_of(level: f64) -> u8 {
    // The cast truncates and saturates. This equals `f64::round`, which is a function call on many processors.
    (level + MIDDLE + 0.5_f64.next_down()) as u8
}

/// Level-shifted luma and both colour differences of an RGB pixel, all centred on 0.
#[inline(always)]
pub fn ycbcr_of([red, green, blue]: [u8; 3]) -> [f64; 3] {
    let [red, green, blue] = [red, green, blue].map(f64::from);
    let luma = RED * red + GREEN * green + BLUE * blue;
    // JFIF lists the factors as rounded decimals (-0.1687 R - 0.3313 G + 0.5 B); the exact values are used here.
    [
        luma - MIDDLE,
        (blue - luma) * (0.5 / (1.0 - BLUE)),
        (red - luma) * (0.5 / (1.0 - RED)),
    ]
}

/// The RGB pixel for a centred YCbCr value, rounded and clamped.
pub fn rgb_of(ycbcr: [f64; 3]) -> [u8; 3] {
    levels_of(ycbcr).map(sample_of)
}

/// Level-shifted red, green and blue for a centred YCbCr value. The map is linear.
pub fn levels_of([luma, cb, cr]: [f64; 3]) -> [f64; 3] {
    let red = luma + 2.0 * (1.0 - RED) * cr;
    let blue = luma + 2.0 * (1.0 - BLUE) * cb;
    [red, (luma - RED * red - BLUE * blue) / GREEN, blue]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pixels_survive_a_round_trip_through_ycbcr() {
        for red in (0..=255).step_by(5) {
            for green in (0..=255).step_by(5) {
                for blue in (0..=255).step_by(5) {
                    assert_eq!(rgb_of(ycbcr_of([red, green, blue])), [red, green, blue]);
                }
            }
        }
    }

    #[test]
    fn colours_outside_the_cube_are_clamped() {
        assert_eq!(rgb_of([500.0, 0.0, 0.0]), [255; 3]);
        assert_eq!(rgb_of([-500.0, 0.0, 0.0]), [0; 3]);
    }
}
