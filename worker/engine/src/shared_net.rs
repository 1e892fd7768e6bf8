//! A net that was trained on a mix of inputs, and now judges inputs that it may never have seen.

mod table;

pub use table::TableLearner;

use crate::data::{Blocks, Input, Planes, Standardisation};
use crate::evaluate::{ALL, for_each_batch};
use crate::net::{Definition, Network, Pass};
use crate::{EngineError, detector, device, weights};
use imgcalc_shared::detection::Detection;
use imgcalc_shared::random::Random;
use imgcalc_shared::training::{InputShape, Representation};
use tch::{Device, Kind, Tensor};

/// Maximum number of images whose statistics are taken together.
const CALIBRATION_BATCH: usize = 64;

/// What a net has made of one image.
#[derive(Clone, Copy, Debug)]
pub struct Judged {
    pub is_right: bool,
    /// The probability that it gives the image's class.
    pub chance: f64,
    /// The logit of that class minus the highest other one. It is not a number if the net has overflowed.
    pub margin: f64,
}

/// A net for pictures of one shape, from any format or file.
pub struct SharedNet {
    network: Network,
    representation: Representation,
    standard: Standardisation,
    shape: InputShape,
}

impl SharedNet {
    /// Loads a net that was trained on pictures.
    pub fn new(
        definition: &Definition,
        weights: &[u8],
        shape: InputShape,
        classes: u16,
    ) -> Result<Self, EngineError> {
        let mut network = Network::new(definition, shape, classes, device::device())?;
        let read = weights::read(
            weights,
            definition.net(),
            shape.channels,
            classes,
            network.variables(),
        )?;
        if !matches!(read.representation, Representation::Picture(_)) {
            return Err(EngineError::BadWeights(
                "a shared net must be trained on pictures".into(),
            ));
        }
        network.fill(&read.values)?;
        Ok(SharedNet {
            network,
            representation: read.representation,
            standard: read.standard,
            shape,
        })
    }

    fn input(&self, blocks: Blocks) -> Result<Input, EngineError> {
        Input::new(
            &self.representation,
            &self.standard,
            blocks,
            self.shape,
            device::device(),
        )
    }

    /// Replaces the running statistics of the normalisation layers with the means over these images, at least two.
    pub fn calibrate(&mut self, planes: &Planes) -> Result<(), EngineError> {
        let (input, batches) = (
            self.input(planes.blocks())?,
            planes.len().div_ceil(CALIBRATION_BATCH),
        );
        let before = self.network.statistics.copy();
        // A pass turns a statistic s into (1 − m) s + m b, where b is that of the batch. The momentum m differs between
        // nets and is not known for scripts, so it is found from two passes that start at 0 and at 1.
        let mut pass = |batch: usize, start: f64| {
            let [from, to] = [batch, batch + 1].map(|at| at * planes.len() / batches);
            let pictures = input.prepare(planes.range(from, to - from)?.f_to_kind(Kind::Float)?)?;
            let _ = self.network.statistics.f_fill_(start)?;
            let mut random = Random::new(0, &format!("calibration of batch {batch}"));
            let _ = tch::no_grad(|| self.network.forward(&pictures, Pass::Train(&mut random)))?;
            Ok::<_, EngineError>(self.network.statistics.copy())
        };
        let mut sum = pass(0, 0.0)?;
        let momentum = sum.f_sub(&pass(0, 1.0)?)?.f_add_scalar(1.0)?;
        for batch in 1..batches {
            sum = sum.f_add(&pass(batch, 0.0)?)?;
        }
        let means = sum.f_div(&momentum.f_mul_scalar(batches as f64)?)?;
        // Other buffers have no momentum.
        let found = means.f_where_self(&momentum.f_gt(1e-4)?, &before)?;
        Ok(self.network.statistics.f_copy_(&found)?)
    }

    /// The objects that a detector finds in each image.
    pub fn detect(&self, planes: &Planes) -> Result<Vec<Vec<Detection>>, EngineError> {
        detector::detect(&self.network, &self.input(planes.blocks())?, planes)
    }

    /// How the net does on each image.
    pub fn judge(&self, planes: &Planes, labels: &[u16]) -> Result<Vec<Judged>, EngineError> {
        let (input, mut found) = (self.input(planes.blocks())?, Vec::with_capacity(labels.len()));
        let labels = classes(labels)?;
        for_each_batch(&self.network, &input, planes, ALL, |logits, batch| {
            let labels = labels.f_narrow(0, batch.start as i64, batch.len() as i64)?;
            let right = logits.f_argmax(1, false)?.f_eq_tensor(&labels)?;
            let chances = logits
                .f_softmax(1, Kind::Double)?
                .f_gather(1, &labels.f_unsqueeze(1)?, false)?;
            let own = labels.f_unsqueeze(1)?;
            let best_other = logits
                .f_scatter_value(1, &own, f64::NEG_INFINITY)?
                .f_amax([1].as_slice(), true)?;
            let margins = logits
                .f_gather(1, &own, false)?
                .f_sub(&best_other)?
                .f_to_kind(Kind::Double)?;
            let margins = Vec::<f64>::try_from(margins.f_view([-1])?.f_to_device(Device::Cpu)?)?;
            let right = Vec::<bool>::try_from(right.f_to_device(Device::Cpu)?)?;
            let chances = Vec::<f64>::try_from(chances.f_view([-1])?.f_to_device(Device::Cpu)?)?;
            // A net whose statistics do not suit the input may overflow.
            let chances = chances
                .into_iter()
                .map(|chance| if chance.is_finite() { chance } else { 0.0 });
            let judged = |((is_right, chance), margin): ((bool, f64), f64)| Judged {
                is_right,
                chance,
                margin,
            };
            found.extend(right.into_iter().zip(chances).zip(margins).map(judged));
            Ok(())
        })?;
        Ok(found)
    }
}

fn classes(labels: &[u16]) -> Result<Tensor, EngineError> {
    let labels = Vec::from_iter(labels.iter().map(|&label| i64::from(label)));
    Ok(Tensor::f_from_slice(&labels)?.f_to_device(device::device())?)
}

#[cfg(test)]
mod tests;
