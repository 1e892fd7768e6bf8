//! Codes each image by itself, with alphabets that are chosen by the values already read. `CONTEXTS.md` defines the bits.
//!
//! ```text
//! ring 0        the mean of each block, as its difference from a prediction
//! other rings   which blocks go on │ for each quad: magnitudes up to 3, signs, the rest of large magnitudes
//! ```
//!
//! A quad is up to four neighbouring cells of a ring, and one symbol holds all of them. Its alphabet depends only on earlier
//! quads. So vector instructions choose the alphabets of all blocks at once, and several symbols are decoded at a time.

mod activity;
mod alphabet;
#[cfg(target_arch = "x86_64")]
mod avx2;
mod decode;
mod encode;
mod fit;
mod means;
mod plan;

pub(crate) use decode::Decoder;
pub(crate) use encode::Encoder;

use crate::Layout;
use crate::coding::{self, CodingError};
use crate::sealed::Fields;
use alphabet::Alphabets;
use imgcalc_shared::format::Quantisation;
use plan::{FEATURES, Plan};

/// The number of a block fits into 14 bits.
const BLOCKS_MAX: usize = 1 << 14;
/// With fewer blocks in an image, choosing the alphabets takes longer than reading the symbols.
const BLOCKS_MIN: usize = 32;
/// Fewer blocks in all images together are too few to learn a model from, or to pay for storing it.
const SAMPLE_BLOCKS_MIN: usize = 12_000;

/// All that the writer and the readers of some images share.
#[derive(Clone, Debug)]
pub(crate) struct Model {
    predictor: Predictor,
    alphabets: Alphabets,
    /// One for each block.
    multipliers: Vec<u8>,
}

/// What chooses the alphabets.
#[derive(Clone, Debug)]
struct Predictor {
    plan: Plan,
    /// The weights for each channel's means.
    of_means: Vec<[i16; means::INPUTS]>,
    /// For each step, the weights of its features, and then a constant.
    of_steps: Vec<[i16; FEATURES + 1]>,
}

impl Model {
    /// Whether a model is worth making for this many images.
    pub(crate) fn suits(layout: Layout, images: usize) -> bool {
        (BLOCKS_MIN..=BLOCKS_MAX).contains(&layout.blocks()) && layout.blocks() * images >= SAMPLE_BLOCKS_MIN
    }

    fn new(predictor: Predictor, alphabets: Alphabets, quant: Quantisation) -> Model {
        let multipliers = quant.table.positions().multipliers(predictor.plan.layout.grid());
        Model {
            predictor,
            alphabets,
            multipliers,
        }
    }

    pub(crate) fn put(&self, out: &mut Vec<u8>) {
        coding::put_field(self.predictor.of_means.as_flattened(), out);
        coding::put_field(self.predictor.of_steps.as_flattened(), out);
        coding::put_field(&self.alphabets.shares, out);
    }

    pub(crate) fn take(
        fields: &mut Fields,
        layout: Layout,
        keep: u16,
        quant: Quantisation,
    ) -> Result<Model, CodingError> {
        if !(BLOCKS_MIN..=BLOCKS_MAX).contains(&layout.blocks()) {
            return Err(CodingError::Damaged);
        }
        let plan = Plan::new(layout, keep);
        let of_means = coding::take_field(fields, usize::from(layout.channels()) * means::INPUTS)?;
        let of_steps = coding::take_field(fields, plan.steps.len() * (FEATURES + 1))?;
        if !of_steps
            .iter()
            .all(|weight| (0..=activity::WEIGHT_MAX).contains(weight))
        {
            return Err(CodingError::Damaged);
        }
        let alphabets = Alphabets::new(coding::take_field(fields, Alphabets::symbols())?)?;
        let predictor = Predictor {
            plan,
            of_means: of_means.as_chunks().0.into(),
            of_steps: of_steps.as_chunks().0.into(),
        };
        Ok(Model::new(predictor, alphabets, quant))
    }
}
