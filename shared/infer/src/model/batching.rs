//! How many images a model gets in one run.

use imgcalc_codec::Picture;
use imgcalc_shared::format::Size;
use imgcalc_shared::model::Model;

use super::{Array, ModelSession, input_values};
use crate::Error;
use crate::batches::{BATCH_MAX, Batches, CACHED_VALUES};

/// The most values in a batch of several images on a GPU.
pub(super) const GPU_VALUES: usize = 8 * 3 * 640 * 640;
/// How far an output in a batch may be from that for a single image, as a share of its largest value: on a CPU, and on a GPU.
const TOLERANCES: [f32; 2] = [1e-4, 1e-2];

impl ModelSession {
    /// Lets small pictures share a run on a CPU too.
    pub(crate) fn with_batches(self) -> ModelSession {
        ModelSession {
            batch_values: self.batch_values.max(CACHED_VALUES),
            ..self
        }
    }

    /// See [`crate::net::Net::for_tables`].
    pub(crate) fn use_for_tables(&mut self, model: &Model) {
        self.is_for_tables = true;
        // Few pictures would have the same size, so most would run twice in order not to be alone.
        if !model.resize.frame.is_fixed() && !self.session.has_gpu_batches {
            self.batch_values = 0;
        }
    }

    /// For pictures of this size. The first call may run the model.
    pub fn batch_sizes(&mut self, model: &Model, size: Size) -> Batches {
        if let Some(images) = self.fixed_batch() {
            return Batches::Fixed(images);
        }
        let values = input_values(model, size);
        let largest = 1 << (self.batch_values / values.max(1)).clamp(1, BATCH_MAX).ilog2();
        if largest > 1 && self.takes_batches.is_none() {
            self.takes_batches = Some(self.answers_batches_alike(model, size, largest).unwrap_or(false));
        }
        let batches = match self.takes_batches {
            None | Some(false) => Batches::Free(1),
            Some(true) if !self.session.has_gpu_batches => Batches::Free(largest),
            Some(true) if self.is_for_tables && model.resize.frame.is_fixed() => Batches::Full(largest),
            Some(true) => Batches::Stepped(largest),
        };
        self.session.fitting(batches, values)
    }

    /// Lets all GPUs plan each of these batches. Returns false if none can run one of them.
    pub(crate) fn warm_up(&self, model: &Model, size: Size, batches: Batches) -> bool {
        let picture = stripes(size, model.channels, 3);
        batches.sizes().all(|images| {
            let request = self.request(model, size, images, batches);
            self.session
                .warm_up(request, |batch| self.inputs(model, &[&picture], batch))
        })
    }

    /// The places of the pictures in each batch, in the order in which they run.
    pub fn batches(&mut self, model: &Model, pictures: &[&Picture]) -> Vec<Vec<usize>> {
        let mut places: Vec<usize> = (0..pictures.len()).collect();
        places.sort_by_key(|&at| pictures[at].size);
        places
            .chunk_by(|&a, &b| pictures[a].size == pictures[b].size)
            .flat_map(|alike| alike.chunks(self.batch_sizes(model, pictures[alike[0]].size).largest()))
            .map(<[usize]>::to_vec)
            .collect()
    }

    /// Many files claim to take any number of images, but were traced for one. They then fail, mix the images up, or leave the later
    /// ones empty. So two pictures with different outputs must get those in every place of a batch.
    fn answers_batches_alike(&self, model: &Model, size: Size, largest: usize) -> Result<bool, Error> {
        // This also shows how many images fit.
        let is_refused = self.session.has_gpu_batches && !self.warm_up(model, size, Batches::Full(largest));
        let fitting = self
            .session
            .fitting(Batches::Full(largest), input_values(model, size));
        let images = fitting.largest();
        if is_refused || images == 1 {
            return Ok(false);
        }
        let tolerance = TOLERANCES[usize::from(self.session.has_gpu_batches)];
        let [first, second] = [3, 11].map(|period| stripes(size, model.channels, period));
        let alone = [
            self.run_whole(model, &[&first], 1)?,
            self.run_whole(model, &[&second], 1)?,
        ];
        let is_at = |batch: &[Array], place: usize, single: &[Array]| {
            batch.len() == single.len()
                && batch
                    .iter()
                    .zip(single)
                    .all(|(batch, single)| holds(batch, place, single, tolerance))
        };
        if is_at(&alone[0], 0, &alone[1]) {
            return Ok(false);
        }
        for (shift, order) in [[&first, &second], [&second, &first]].into_iter().enumerate() {
            let batch = self.run_whole(model, &order, images)?;
            let counts_images = batch.iter().all(|array| array.shape.first() == Some(&images));
            if !counts_images || !(0..images).all(|place| is_at(&batch, place, &alone[(place + shift) % 2])) {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

/// Whether a batch has this output at this place.
fn holds(batch: &Array, place: usize, single: &Array, tolerance: f32) -> bool {
    let largest = single
        .values
        .iter()
        .fold(0.0, |most: f32, value| most.max(value.abs()));
    let is_near = |(own, other): (&f32, &f32)| (own - other).abs() <= tolerance * largest;
    let own = batch.values.chunks(single.values.len().max(1)).nth(place);
    single.shape.first() == Some(&1)
        && batch.shape.get(1..) == single.shape.get(1..)
        && own.is_some_and(|own| own.iter().zip(&single.values).all(is_near))
}

/// Each period gives another pattern, colour and brightness.
fn stripes(size: Size, channels: u16, period: u32) -> Picture {
    let level = |at: u32| {
        let pixel = at / u32::from(channels);
        let stripe = (pixel / size.width + pixel % size.width * period / 4) / (2 * period);
        (stripe % 3 * 60 + (at % u32::from(channels) + 1) * period * 11 % 135) as u8
    };
    Picture {
        size,
        channels,
        samples: (0..size.height * size.width * u32::from(channels))
            .map(level)
            .collect(),
    }
}
