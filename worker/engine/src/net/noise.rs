//! The random choices in a training pass. A plain pass draws them as it goes; a captured one gets them beforehand.

use crate::transfer::Upload;
use imgcalc_shared::random::Random;
use tch::{Device, TchError, Tensor};

/// One choice that a pass needs.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Choice {
    /// The factors of a dropout: their shape, and the probability of a 0.
    Mask(Vec<i64>, f64),
    /// The seed of libtorch's generator, from which a script draws.
    Seed,
}

pub(crate) trait Noise {
    /// Makes a choice, and returns a mask on the device.
    fn choose(&mut self, choice: Choice, device: Device) -> Result<Option<Tensor>, TchError>;
}

impl Noise for Random {
    fn choose(&mut self, choice: Choice, device: Device) -> Result<Option<Tensor>, TchError> {
        match choice {
            Choice::Mask(shape, probability) => {
                let kept = self.dropout_factors(shape.iter().product::<i64>() as usize, probability);
                let kept = Tensor::f_from_slice(&kept)?.f_view(shape.as_slice())?;
                kept.upload(device).map(Some)
            }
            Choice::Seed => {
                tch::manual_seed(self.next() as i64);
                Ok(None)
            }
        }
    }
}

/// Draws as the generator does, and lists the choices.
pub(crate) struct Listing<'a>(pub(crate) Random, pub(crate) &'a mut Vec<Choice>);

impl Noise for Listing<'_> {
    fn choose(&mut self, choice: Choice, device: Device) -> Result<Option<Tensor>, TchError> {
        self.1.push(choice.clone());
        self.0.choose(choice, device)
    }
}

/// Hands out masks that are on the device already, in the order of the choices.
pub(crate) struct Given<'a>(pub(crate) std::slice::Iter<'a, Tensor>);

impl Noise for Given<'_> {
    fn choose(&mut self, choice: Choice, _: Device) -> Result<Option<Tensor>, TchError> {
        Ok(match choice {
            Choice::Mask(..) => self.0.next().map(Tensor::shallow_clone),
            Choice::Seed => None,
        })
    }
}
