//! Runs a script to find out what it accepts and returns.

use super::graph::Pass;
use super::{Body, Definition, Network, script};
use crate::{EngineError, device};
use imgcalc_shared::random::Random;
use imgcalc_shared::training::{InputShape, Normalisation};
use tch::{Kind, Reduction, Tensor};

const IMAGES: i64 = 2;

/// A script that is loaded once and tested on images of many shapes.
pub struct ScriptCheck(Network);

impl ScriptCheck {
    /// Loads a script. Performs only the checks that need no images.
    pub fn open(definition: &Definition) -> Result<Self, EngineError> {
        Network::of_script(definition, None, device::device()).map(ScriptCheck)
    }

    pub fn parameters(&self) -> u64 {
        self.0.parameters()
    }

    /// The normalisation of the pictures on which its weights were trained; `None` if the weights are random.
    pub fn pretrained(&self) -> Result<Option<Normalisation>, EngineError> {
        match &self.0.body {
            Body::Script(script) => script.pretrained(),
            Body::Graph(_) => Ok(None),
        }
    }

    /// Whether it fits a dataset with any number of classes and channels.
    pub fn adapts(&self) -> bool {
        matches!(&self.0.body, Body::Script(script) if !script.head().is_empty())
    }

    /// The classes that its head was trained for; empty if it does not name them.
    pub fn class_names(&self) -> Vec<String> {
        match &self.0.body {
            Body::Script(script) => script.class_names(),
            Body::Graph(_) => Vec::new(),
        }
    }

    /// The learning rate that it suggests for fine-tuning.
    pub fn learning_rate(&self) -> Option<f64> {
        match &self.0.body {
            Body::Script(script) => script.learning_rate(),
            Body::Graph(_) => None,
        }
    }

    /// The number of classes it distinguishes in images of this shape.
    pub fn classes(&self, shape: InputShape) -> Result<u16, EngineError> {
        let logits = tch::no_grad(|| self.0.run(&images(shape)?, Pass::Evaluate))?;
        let classes = script::classes(&logits, IMAGES)?;
        u16::try_from(classes).map_err(|_| {
            script::bad(format!(
                "{classes} classes are too many; at most 65535 are possible"
            ))
        })
    }

    /// Checks that it can be trained on images of this shape. Changes its running statistics.
    pub fn trains(&mut self, shape: InputShape) -> Result<(), EngineError> {
        let leaves = self.0.leaves()?;
        let mut random = Random::new(0, "trial");
        let logits = self.0.run(&images(shape)?, Pass::Train(&mut random))?;
        script::classes(&logits, IMAGES)?;
        let labels = Tensor::f_from_slice(&[0_i64; IMAGES as usize])?.f_to_device(logits.device())?;
        let loss = logits.f_cross_entropy_loss::<&Tensor>(&labels, None, Reduction::Mean, -100, 0.0)?;
        loss.f_backward()
            .map_err(|error| match EngineError::from(error) {
                EngineError::Torch(reason) => {
                    script::bad(format!("its gradients cannot be computed: {reason}"))
                }
                error => error,
            })?;
        let mut reached = false;
        for leaf in &leaves {
            let gradient = leaf.f_grad()?;
            reached |=
                gradient.defined() && gradient.f_abs()?.f_sum(Kind::Double)?.f_double_value(&[])? != 0.0;
        }
        if !reached {
            return Err(script::bad("no gradient reaches its parameters"));
        }
        self.0.check_places()
    }
}

/// Synthetic images that differ from each other.
fn images(shape: InputShape) -> Result<Tensor, EngineError> {
    let size = [
        IMAGES,
        shape.channels.into(),
        shape.height.into(),
        shape.width.into(),
    ];
    let count = IMAGES * shape.values() as i64;
    let device = device::device();
    Ok(Tensor::f_arange(count, (Kind::Float, device))?
        .f_sin()?
        .f_view(size)?)
}
