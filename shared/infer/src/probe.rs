//! Adds the rounding error of one band of frequencies, or of one region, to a picture, to see how far a model's outputs move.

use imgcalc_codec::{Layout, Picture};
use imgcalc_shared::format::{Positions, Table};

/// The picture of an error alone varies around this level.
const GREY: u8 = 128;

/// The values on which one digit acts, as weights.
pub struct Part {
    /// In storage order.
    coefficients: Vec<f64>,
    blocks: Vec<f64>,
}

impl Part {
    /// The bands of each channel, and then the regions.
    pub fn all(layout: Layout) -> Vec<Part> {
        let family = layout.family();
        let cells = Vec::from_iter(layout.runs(family.rings()).flat_map(|(ring, channel)| {
            family.cells(ring).map(move |cell| {
                (
                    usize::from(channel),
                    Table::shares(family.block, family.frequencies(cell)),
                )
            })
        }));
        let band = |band: usize| Part {
            coefficients: cells
                .iter()
                .map(|(channel, shares)| {
                    f64::from(*channel == band / Table::KNOTS) * shares[band % Table::KNOTS].sqrt()
                })
                .collect(),
            blocks: vec![1.0; layout.blocks()],
        };
        let region = |region: usize| Part {
            coefficients: vec![1.0; cells.len()],
            blocks: Positions::shares(region, layout.grid())
                .into_iter()
                .map(f64::sqrt)
                .collect(),
        };
        let regions = (0..Positions::REGIONS)
            .filter(|_| Positions::suit(layout.grid()))
            .map(region);
        (0..usize::from(layout.channels()) * Table::KNOTS)
            .map(band)
            .chain(regions)
            .collect()
    }

    /// Its share of these errors, and the sum of that share's squares.
    pub fn of(&self, errors: &[f64]) -> (Vec<i16>, i64) {
        let mut own = vec![0; errors.len()];
        for (nth, weight) in self
            .coefficients
            .iter()
            .enumerate()
            .filter(|(_, weight)| **weight > 0.0)
        {
            for (at, share) in (nth * self.blocks.len()..)
                .zip(&self.blocks)
                .filter(|(_, share)| **share > 0.0)
            {
                own[at] = (weight * share * errors[at]).round() as i16;
            }
        }
        let energy = own.iter().map(|&error| i64::from(error).pow(2)).sum();
        (own, energy)
    }
}

/// A picture with an error added to it.
pub fn plus(picture: &Picture, error: &Picture) -> Picture {
    let samples = picture
        .samples
        .iter()
        .zip(&error.samples)
        .map(|(level, error)| level.saturating_add_signed(error.wrapping_sub(GREY).cast_signed()));
    Picture {
        samples: samples.collect(),
        ..*picture
    }
}
