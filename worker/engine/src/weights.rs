//! Weights as bytes: the variables of a net and the standardisation of its input.

mod file;
mod pytorch;
mod select;

use crate::EngineError;
use crate::container::{self, Refusal};
use crate::data::Standardisation;
use crate::net::{Network, Values, seeded};
use imgcalc_shared::net::Variable;
use imgcalc_shared::training::{Net, Normalisation, Representation};
use serde::{Deserialize, Serialize};

pub(crate) use file::read as read_file;
pub use file::{representation_of, weights_file_of};
pub use pytorch::as_safetensors;
pub use select::{Selected, select as select_weights};

const MAGIC: &str = "imgcalc-weights";
const MEAN: &str = "input.mean";
const SCALE: &str = "input.scale";

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Body {
    net: Net,
    channels: u16,
    #[serde(alias = "period")]
    side: u16,
    classes: u16,
    /// Absent from the weights of release 87673cb, whose nets all read coefficients.
    #[serde(default)]
    representation: Representation,
}

/// Trained weights, with everything needed to prepare the net's input.
pub(crate) struct Read {
    pub(crate) values: Values,
    pub(crate) standard: Standardisation,
    pub(crate) representation: Representation,
}

impl Read {
    /// Refuses weights that were trained on a different image representation from the one this training uses.
    pub(crate) fn check_representation(&self, wanted: &Representation) -> Result<(), EngineError> {
        if self.representation == *wanted {
            return Ok(());
        }
        let words = |representation: &Representation| match representation {
            Representation::Coefficients => "coefficients".to_string(),
            Representation::Channels => "coefficients as channels".to_string(),
            Representation::Gated { selected } => format!("{selected} selected channels of coefficients"),
            Representation::Picture(Normalisation { mean, std }) => {
                format!("pictures with mean {mean:?} and standard deviation {std:?}")
            }
        };
        Err(EngineError::BadWeights(format!(
            "they were trained on {}, but this training uses {}; set training.input to what they were trained on",
            words(&self.representation),
            words(wanted)
        )))
    }
}

/// Equal weights give equal bytes.
pub(crate) fn write(
    net: &Net,
    classes: u16,
    network: &Network,
    input: &Standardisation,
    representation: Representation,
) -> Result<Vec<u8>, EngineError> {
    let body = Body {
        net: net.clone(),
        channels: input.channels,
        side: input.side,
        classes,
        representation,
    };
    let mut values = network.values()?;
    put_input(&mut values, input);
    container::write(MAGIC, &body, &values).map_err(EngineError::BadWeights)
}

/// Weights for the variables of `net`. Refuses weights that do not match it.
pub(crate) fn read(
    bytes: &[u8],
    net: &Net,
    channels: u16,
    classes: u16,
    variables: &[Variable],
) -> Result<Read, EngineError> {
    let read = || {
        let (body, mut values) = container::read::<Body>(MAGIC, bytes)?;
        if (&body.net, body.channels, body.classes) != (net, channels, classes) {
            return Err(format!(
                "they belong to {:?} with {} channels and {} classes, not to {net:?} with {channels} and {classes}",
                body.net, body.channels, body.classes
            ).into());
        }
        let standard = take_input(&mut values, channels, body.side)?;
        container::check(
            &values,
            variables
                .iter()
                .map(|variable| (variable.name.clone(), variable.shape.as_slice())),
        )?;
        Ok(Read {
            values,
            standard,
            representation: body.representation,
        })
    };
    read().map_err(Refusal::of_weights)
}

/// Trained weights of this same net, for a network that may have other classes. An array whose first side has changed starts anew.
/// `None` for any other file.
pub(crate) fn for_other_classes(
    bytes: &[u8],
    net: &Net,
    network: &Network,
) -> Result<Option<Values>, EngineError> {
    if !container::is_sealed(bytes) {
        return Ok(None);
    }
    let (body, mut stored) = container::read::<Body>(MAGIC, bytes).map_err(Refusal::of_weights)?;
    let value = |variable: &Variable| {
        let (shape, numbers) = stored.remove(&variable.name)?;
        let is_resized = shape.get(1..) == variable.shape.get(1..);
        let numbers = if shape == variable.shape {
            numbers
        } else {
            is_resized.then(|| seeded(variable, 0))?
        };
        Some((variable.name.clone(), (variable.shape.clone(), numbers)))
    };
    let values: Option<Values> = network.variables().iter().map(value).collect();
    Ok(values.filter(|_| body.net == *net))
}

pub(crate) fn put_input(values: &mut Values, input: &Standardisation) {
    values.insert(MEAN.into(), (input.shape().to_vec(), input.mean.clone()));
    values.insert(SCALE.into(), (input.shape().to_vec(), input.scale.clone()));
}

pub(crate) fn take_input(values: &mut Values, channels: u16, side: u16) -> Result<Standardisation, String> {
    let shape = [channels.into(), side.into(), side.into()];
    let mut take = |name: &str| {
        let array = Values::from_iter(values.remove_entry(name));
        container::check(&array, std::iter::once((name.to_string(), shape.as_slice())))?;
        Ok::<_, String>(
            array
                .into_values()
                .next()
                .map(|(_, numbers)| numbers)
                .unwrap_or_default(),
        )
    };
    Ok(Standardisation {
        channels,
        side,
        mean: take(MEAN)?,
        scale: take(SCALE)?,
    })
}
