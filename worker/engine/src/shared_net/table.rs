//! Learns a table for a frozen net, while the estimated bytes stay those of the flat factor: from the net's sensitivity, or by
//! gradient descent on its loss.
//!
//! In a descent, rounding passes gradients through unchanged. Each step first scales all factors so that the batch takes the right
//! number of bytes, and then moves only in directions that keep this number.

use super::{SharedNet, classes};
use crate::data::{Blocks, Input, Planes};
use crate::net::Pass;
use crate::{EngineError, device};
use imgcalc_shared::format::{Format, Positions, Quantisation, Size, Table};
use std::f64::consts::{LN_2, PI};
use tch::{Device, Kind, Reduction, Tensor};

/// Adam's peak learning rate, in octaves, and the decay of its two moments.
const RATE: f64 = 0.12;
const DECAYS: [f64; 2] = [0.9, 0.999];
/// Newton steps that restore the bytes.
const CORRECTIONS: usize = 3;
/// The logarithm of the smallest multiplier, before the bytes are restored.
const FINEST: f64 = -2.0;

pub struct TableLearner {
    pub(super) net: SharedNet,
    input: Input,
    factor: f64,
    /// Knots × values of a plane: see [`Table::shares`].
    shares: Tensor,
    /// For each value of an image, what is added to its magnitude before that is rounded down.
    offsets: Tensor,
    /// For each value of an image, 1 if it is kept.
    kept: Tensor,
    /// The base 2 logarithm of each multiplier, channel by channel.
    octaves: Vec<f64>,
    moments: Vec<[f64; 2]>,
    /// The sum of the images' squared gradients: channels × values of a plane.
    sensitivity: Option<Tensor>,
    /// The same for each region, as a mean over its blocks.
    regions: [f64; Positions::REGIONS],
    /// Side of the kept part of a block.
    side: i64,
    done: u32,
    steps: u32,
}

impl TableLearner {
    /// `format` has one factor for all coefficients. With 0 steps, the table follows the sensitivity.
    pub fn new(net: SharedNet, format: Format, steps: u32) -> Result<Self, EngineError> {
        let (shape, device) = (net.shape, device::device());
        let (side, family, quant) = (format.side(), format.family(), format.quant());
        let cells =
            (0..shape.height).flat_map(|row| (0..shape.width).map(move |column| (row % side, column % side)));
        let each = |number: &dyn Fn((u16, u16)) -> f64| {
            let numbers = Vec::from_iter(cells.clone().map(|cell| number(cell) as f32));
            Tensor::f_from_slice(&numbers)?.f_to_device(device)
        };
        let shares = (0..Table::KNOTS)
            .map(|knot| each(&|cell| Table::shares(family.block, family.frequencies(cell))[knot]));
        let zone = |cell| {
            if cell == (0, 0) {
                0.0
            } else {
                f64::from(quant.dead_zone) / 100.0
            }
        };
        let knots = usize::from(shape.channels) * Table::KNOTS;
        Ok(TableLearner {
            input: net.input(TableLearner::undivided(format).into())?,
            net,
            factor: quant.factor().into(),
            shares: Tensor::f_stack(&shares.collect::<Result<Vec<_>, _>>()?, 0)?,
            offsets: each(&|cell| (1.0 - zone(cell)) / 2.0)?,
            kept: each(&|cell| f64::from(family.ring_of(cell).0 < format.keep()))?,
            octaves: vec![0.0; knots],
            moments: vec![[0.0; 2]; knots],
            sensitivity: None,
            regions: [0.0; Positions::REGIONS],
            side: side.into(),
            done: 0,
            steps,
        })
    }

    /// The format in which [`TableLearner::step`] takes its images.
    pub fn undivided(format: Format) -> Format {
        format
            .family()
            .format(format.keep(), Quantisation::NONE)
            .unwrap_or(format)
    }

    /// Takes one step on a batch. `weights` says how much each image counts.
    pub fn step(&mut self, planes: &Planes, labels: &[u16], weights: &[f32]) -> Result<(), EngineError> {
        debug_assert_eq!(planes.blocks().quant, Blocks::PIXELS.quant);
        let batch = planes.range(0, planes.len())?.f_to_kind(Kind::Float)?;
        let coefficients = batch.f_flatten(2, 3)?.f_mul(&self.kept)?;
        if self.steps == 0 {
            self.follow_sensitivity(&batch, weights)?;
            return self.restore_bytes(&coefficients).map(drop);
        }
        let of_bytes = self.restore_bytes(&coefficients)?;

        let (octaves, steps) = self.steps()?;
        let exact = coefficients.f_div(&steps)?;
        let rounded = exact
            .f_abs()?
            .f_add(&self.offsets)?
            .f_floor()?
            .f_mul(&exact.f_sign()?)?;
        let stored = exact.f_add(&rounded.f_sub(&exact)?.f_detach()?)?.f_mul(&steps)?;
        let pictures = self.input.prepare(stored.f_view(batch.size().as_slice())?)?;
        let logits = self.net.network.forward(&pictures, Pass::Evaluate)?;
        let losses =
            logits.f_cross_entropy_loss::<&Tensor>(&classes(labels)?, None, Reduction::None, -100, 0.0)?;
        let weights = Tensor::f_from_slice(weights)?.f_to_device(losses.device())?;
        let of_loss = gradient(&losses.f_mul(&weights)?.f_mean(Kind::Float)?, &octaves)?;
        // The loss that a byte is worth here.
        let price = of_loss.iter().sum::<f64>() / of_bytes.iter().sum::<f64>().min(-f64::EPSILON);
        let gradient = Vec::from_iter(
            of_loss
                .iter()
                .zip(of_bytes)
                .map(|(loss, bytes)| loss - price * bytes),
        );
        if !gradient.iter().all(|part| part.is_finite()) {
            let (step, evidence) = (self.done.into(), "the gradient of the table is not finite".into());
            return Err(EngineError::Numeric {
                epoch: 1,
                step,
                evidence,
            });
        }
        self.descend(&gradient);
        Ok(())
    }

    /// Scales all steps so that these coefficients take the bytes of the flat factor. Returns the gradient of the bytes.
    fn restore_bytes(&mut self, coefficients: &Tensor) -> Result<Vec<f64>, EngineError> {
        let wanted = bytes(&coefficients.f_div_scalar(self.factor)?)?.f_double_value(&[])?;
        let mut of_bytes = Vec::new();
        for _ in 0..CORRECTIONS {
            let (octaves, steps) = self.steps()?;
            let found = bytes(&coefficients.f_div(&steps)?)?;
            of_bytes = gradient(&found, &octaves)?;
            // The shares add up to 1, so this is the derivative by a common multiplier. It is 0 for blank images.
            let slope = of_bytes.iter().sum::<f64>().min(-f64::EPSILON);
            let shift = ((wanted - found.f_double_value(&[])?) / slope).clamp(-1.0, 1.0);
            self.change(|_| shift);
        }
        Ok(of_bytes)
    }

    /// Makes each step inverse to the root mean square gradient of the margin between the net's two best classes. The
    /// rounding of every coefficient then disturbs that margin equally.
    fn follow_sensitivity(&mut self, batch: &Tensor, weights: &[f32]) -> Result<(), EngineError> {
        let leaf = batch.f_detach()?.f_requires_grad_(true)?;
        // Preparing may overwrite its input, so it gets a copy.
        let pictures = self.input.prepare(leaf.f_mul_scalar(1.0)?)?;
        let mut logits = self.net.network.forward(&pictures, Pass::Evaluate)?;
        if let Some(detector) = &self.net.network.detector {
            logits = detector.logits(&logits)?;
        }
        let (best, _) = logits.f_topk(2, 1, true, true)?;
        let margin = best
            .f_select(1, 0)?
            .f_sub(&best.f_select(1, 1)?)?
            .f_sum(Kind::Float)?;
        let squares = Tensor::f_run_backward(&[&margin], &[&leaf], false, false)?
            .swap_remove(0)
            .f_square()?;
        let sum = |tensor: &Tensor, axes: &[i64]| tensor.f_sum_dim_intlist(axes, true, Kind::Float);
        // Without this, a few images with steep gradients would decide.
        let shares = squares
            .f_div(&sum(&squares, &[1, 2, 3])?)?
            .f_nan_to_num(0.0, 0.0, 0.0)?;
        let weights = Tensor::f_from_slice(weights)?.f_to_device(shares.device())?;
        let (images, channels, height, width) = batch.size4()?;
        let blocks = [
            images,
            channels,
            height / self.side,
            self.side,
            width / self.side,
            self.side,
        ];
        let weighted = shares.f_mul(&weights.f_view([-1, 1, 1, 1])?)?.f_reshape(blocks)?;
        let grid = Size {
            height: blocks[2] as u32,
            width: blocks[4] as u32,
        };
        let of_blocks = sum(&weighted, &[0, 1, 3, 5])?
            .f_reshape([-1])?
            .f_to_kind(Kind::Double)?;
        let of_blocks = Vec::<f64>::try_from(of_blocks.f_to_device(Device::Cpu)?)?;
        for (region, total) in self
            .regions
            .iter_mut()
            .enumerate()
            .filter(|_| Positions::suit(grid))
        {
            let shares = Positions::shares(region, grid);
            *total += shares
                .iter()
                .zip(&of_blocks)
                .map(|(share, own)| share * own)
                .sum::<f64>()
                / shares.iter().sum::<f64>();
        }
        let mut total = sum(&weighted, &[0, 2, 4])?
            .f_get(0)?
            .f_expand(&blocks[1..], false)?
            .f_reshape([channels, -1])?;
        if let Some(before) = &self.sensitivity {
            total = total.f_add(before)?;
        }
        self.fit(&total.f_clamp_min(1e-20)?.f_log2()?.f_mul_scalar(-0.5)?)?;
        self.sensitivity = Some(total);
        Ok(())
    }

    /// Sets each digit to the mean of these logarithms around its knot. A knot without kept values repeats the one before.
    fn fit(&mut self, logarithms: &Tensor) -> Result<(), EngineError> {
        let shares = self.shares.f_mul(&self.kept)?.f_tr()?;
        let means = logarithms
            .f_matmul(&shares)?
            .f_div(&logarithms.f_ones_like()?.f_matmul(&shares)?)?;
        self.octaves = Vec::try_from(
            means
                .f_view([-1])?
                .f_to_kind(Kind::Double)?
                .f_to_device(Device::Cpu)?,
        )?;
        for at in 1..self.octaves.len() {
            if self.octaves[at].is_nan() {
                self.octaves[at] = self.octaves[at - 1];
            }
        }
        let finest = self.octaves.iter().copied().fold(f64::INFINITY, f64::min);
        self.change(|_| FINEST - finest);
        Ok(())
    }

    /// The table so far.
    pub fn table(&self) -> Table {
        Table::nearest(self.octaves.as_chunks().0)
    }

    /// The factors for positions that follow the sensitivity. A descent has none.
    pub fn positions(&self) -> Positions {
        Positions::following(self.regions)
    }

    /// The logarithms as a leaf, and the step of every value: channels × values of a plane.
    fn steps(&self) -> Result<(Tensor, Tensor), EngineError> {
        let octaves = Tensor::f_from_slice(&self.octaves)?.f_to_kind(Kind::Float)?;
        let octaves = octaves.f_to_device(device::device())?.f_requires_grad_(true)?;
        let each = octaves
            .f_view([-1, Table::KNOTS as i64])?
            .f_matmul(&self.shares)?;
        let steps = each.f_mul_scalar(LN_2)?.f_exp()?.f_mul_scalar(self.factor)?;
        Ok((octaves, steps))
    }

    /// One step of Adam, with a rate that follows half a cosine.
    fn descend(&mut self, gradient: &[f64]) {
        let rate = RATE * (1.0 + (PI * f64::from(self.done) / f64::from(self.steps)).cos()) / 2.0;
        self.done += 1;
        let unbiased = DECAYS.map(|decay| 1.0 - decay.powf(self.done.into()));
        let mut moves = Vec::new();
        for ([mean, square], part) in self.moments.iter_mut().zip(gradient) {
            *mean += (1.0 - DECAYS[0]) * (part - *mean);
            *square += (1.0 - DECAYS[1]) * (part * part - *square);
            moves.push(-rate * *mean / unbiased[0] / ((*square / unbiased[1]).sqrt() + 1e-8));
        }
        self.change(|at| moves[at]);
    }

    fn change(&mut self, by: impl Fn(usize) -> f64) {
        // A step below 1 would store nothing more.
        let (least, most) = (Table::OCTAVES[0].max(-self.factor.log2()), Table::OCTAVES[1]);
        for (at, octave) in self.octaves.iter_mut().enumerate() {
            *octave = (*octave + by(at)).clamp(least, most);
        }
    }
}

/// A smooth number that rises and falls with the bytes that these values take once they are rounded.
fn bytes(values: &Tensor) -> Result<Tensor, EngineError> {
    Ok(values.f_abs()?.f_log1p()?.f_mean(Kind::Float)?)
}

fn gradient(number: &Tensor, leaf: &Tensor) -> Result<Vec<f64>, EngineError> {
    let found = Tensor::f_run_backward(&[number], &[leaf], false, false)?.swap_remove(0);
    Ok(Vec::try_from(
        found.f_to_kind(Kind::Double)?.f_to_device(Device::Cpu)?,
    )?)
}
