//! Training on a mix of inputs: each batch of pixels is first stored in one of several ways.

use crate::EngineError;
use crate::augment::Augmenter;
use crate::data::{Blocks, Input, Mix, Standardisation, upload};
use imgcalc_shared::random::Random;
use imgcalc_shared::training::{Hyper, Representation};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::panic::resume_unwind;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use tch::{Device, Kind, Tensor};

type Storing = JoinHandle<Result<Vec<i16>, String>>;

pub(super) struct Mixer {
    mix: Arc<Mix>,
    /// For each input of the mix.
    paths: Vec<(Input, Option<Augmenter>)>,
    seed: u64,
    /// The batches of at most two steps, by the number of steps before them.
    begun: RefCell<BTreeMap<u64, Storing>>,
}

/// One batch as the net gets it.
pub(super) struct Mixed {
    pub(super) input: Tensor,
    /// Whether no input of the mix has larger pictures.
    pub(super) is_largest: bool,
}

impl Mixer {
    /// `blocks` and `standard` are those of the training images.
    pub(super) fn new(
        mix: Arc<Mix>,
        hyper: &Hyper,
        (blocks, standard): (Blocks, &Standardisation),
        device: Device,
    ) -> Result<Mixer, EngineError> {
        if blocks != Blocks::PIXELS
            || mix.inputs.is_empty()
            || !matches!(hyper.representation, Representation::Picture(_))
        {
            return Err(EngineError::BadData(
                "a mix needs inputs, images as pixels, and a net that reads pictures".into(),
            ));
        }
        let path = |&(shape, blocks): &_| {
            let input = Input::new(&hyper.representation, standard, blocks, shape, device)?;
            Ok((input, Augmenter::new(&hyper.augment, shape, blocks, device)?))
        };
        Ok(Mixer {
            paths: mix.inputs.iter().map(path).collect::<Result<_, EngineError>>()?,
            mix,
            seed: hyper.seed,
            begun: RefCell::default(),
        })
    }

    /// Starts to store the pixels of a later call of [`Mixer::batch`], on another thread.
    pub(super) fn begin(&self, pixels: &Tensor, done: u64) -> Result<(), EngineError> {
        let mix = self.mix.clone();
        let at = self.input_after(done);
        let levels = levels(pixels)?;
        let thread = thread::spawn(move || (mix.store)(at, &levels));
        self.begun.borrow_mut().insert(done, thread);
        Ok(())
    }

    /// Every input comes once in each round, so that a short training sees them all.
    fn input_after(&self, done: u64) -> usize {
        let count = self.paths.len() as u64;
        let order =
            Random::new(self.seed, &format!("mix of round {}", done / count)).permutation(count as usize);
        order[(done % count) as usize] as usize
    }

    /// The net's input for a step that follows `done` others. `first` is the place of these images in the whole batch.
    pub(super) fn batch(
        &self,
        pixels: &Tensor,
        first: i64,
        done: u64,
        random: &mut Random,
    ) -> Result<Mixed, EngineError> {
        let at = self.input_after(done);
        let ((shape, _), (input, augmenter)) = (self.mix.inputs[at], &self.paths[at]);
        let stored = match self.begun.borrow_mut().remove(&done) {
            Some(thread) => thread.join().unwrap_or_else(|panic| resume_unwind(panic)),
            None => (self.mix.store)(at, &levels(pixels)?),
        };
        let stored = stored.map_err(EngineError::Images)?;
        let mut values = upload(&stored, shape, pixels.device())?.f_to_kind(Kind::Float)?;
        if let Some(augmenter) = augmenter {
            values = augmenter.apply(values, first, random)?;
        }
        Ok(Mixed {
            input: input.prepare(values)?,
            is_largest: self
                .mix
                .inputs
                .iter()
                .all(|(other, _)| other.values() <= shape.values()),
        })
    }
}

fn levels(pixels: &Tensor) -> Result<Vec<i16>, EngineError> {
    Ok(Vec::<i16>::try_from(
        pixels.f_to_device(Device::Cpu)?.f_reshape([-1])?,
    )?)
}
