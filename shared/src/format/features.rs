//! Formats as points in space: similar formats are close together.

use super::Format;

/// Number of coordinates returned by [`Format::features`].
pub const FEATURES: usize = 15;

/// Distance between a shape and its mirror image, which keeps a different part of the spectrum altogether.
const MIRRORED: f64 = 4.0;

impl Format {
    /// The format as a point in log₂ units: vertical bandwidth, horizontal bandwidth, block side,
    /// quantisation factor, pixels per sampled pixel. A bandwidth is the share of the unsampled image's
    /// frequencies that is kept.
    ///
    /// The bandwidths describe how much detail is left and, with it, the shape of the net's input; the others
    /// describe the layout and the precision. In measurements, accuracy was smooth in these coordinates but
    /// not monotone in any of them.
    ///
    /// The remaining coordinates are 0 throughout the published space: the keeps of Y, Cb and Cr relative to the
    /// largest; the factors of Cb and Cr relative to that of Y; growth; dead zone; whether the shape is a rectangle; and
    /// whether its vertical and its horizontal frequencies are mirrored.
    pub fn features(self) -> [f64; FEATURES] {
        let share = (f64::from(self.keep) / f64::from(self.block())).log2();
        let row_step = f64::from(self.sampling().row_step()).log2();
        let column_step = f64::from(self.sampling().column_step()).log2();
        let log = |number: u16| f64::from(number).log2();
        let (down, across) = self.shape().strides().unwrap_or((1, 1));
        // The 1 keeps a dropped channel at a finite distance.
        let keeps = self.keeps().map(|keep| log(keep + 1) - log(self.keep + 1));
        let factors = self.quant.factors.map(log);
        let widened = |percent: u16| (1.0 + f64::from(percent) / 100.0).log2();
        let mirrors = self
            .shape()
            .mirrors()
            .map(|is_mirrored| MIRRORED * f64::from(is_mirrored));
        [
            share - row_step - log(down),
            share - column_step - log(across),
            f64::from(self.block()).log2(),
            factors[0],
            row_step + column_step,
            keeps[0],
            keeps[1],
            keeps[2],
            factors[1] - factors[0],
            factors[2] - factors[0],
            widened(self.quant.growth),
            widened(self.quant.dead_zone),
            f64::from(self.shape().strides().is_some()),
            mirrors[0],
            mirrors[1],
        ]
    }
}

/// Picks `count` formats that are spread over `formats`: the first one, then repeatedly the format farthest
/// from all those picked so far (maximin design: Johnson, Moore and Ylvisaker, "Minimax and maximin distance
/// designs", 1990). Ties go to the earlier format. The formats are returned in the order they were picked.
pub fn spread(formats: &[Format], count: usize) -> Vec<Format> {
    let distance = |a: &[f64; FEATURES], b: &[f64; FEATURES]| -> f64 {
        a.iter().zip(b).map(|(x, y)| (x - y) * (x - y)).sum()
    };
    let points: Vec<_> = formats.iter().map(|format| format.features()).collect();
    let mut picked: Vec<Format> = formats.iter().take(count.min(1)).copied().collect();
    let mut nearest: Vec<f64> = formats.iter().map(|_| f64::INFINITY).collect();
    while picked.len() < count.min(formats.len()) {
        let last = picked[picked.len() - 1].features();
        let mut best = None;
        for (index, &format) in formats.iter().enumerate() {
            nearest[index] = nearest[index].min(distance(&points[index], &last));
            let farther = best.is_none_or(|(_, far)| nearest[index] > far);
            if farther && !picked.contains(&format) {
                best = Some((format, nearest[index]));
            }
        }
        picked.extend(best.map(|(format, _)| format));
    }
    picked
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::Size;
    use crate::space::Space;

    #[test]
    fn a_spread_has_no_duplicates_and_reaches_the_corners() {
        let (formats, _) = Space::preset("sigmod24").unwrap().split(Size::square(32));
        let picked = spread(&formats, 24);
        let distinct: std::collections::HashSet<_> = picked.iter().collect();
        assert_eq!((picked.len(), distinct.len()), (24, 24));
        assert_eq!(picked[0], formats[0]);
        assert!(picked.iter().any(|format| format.keep() == 1));
        assert_eq!(spread(&formats[..2], 5).len(), 2);
        assert!(spread(&formats, 0).is_empty());
    }
}
