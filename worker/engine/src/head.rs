//! A pretrained net: the features that its frozen backbone gives, and the head that is fitted to them.

use imgcalc_shared::net::{self, Variable};
use imgcalc_shared::training::{InputShape, Net, Normalisation};
use tch::{Device, Kind, Tensor};

use crate::data::{Blocks, Input, Planes};
use crate::detector::numbers;
use crate::evaluate::{ALL, for_each_batch};
use crate::net::{Network, Values};
use crate::{Definition, EngineError, Targets, container, device, weights};

const MAGIC: &str = "imgcalc-features";
const ARRAY: &str = "features";

/// What a head learns from. Both lists have a row for each image.
pub struct Examples {
    /// The outputs of the frozen net.
    pub features: Vec<f32>,
    /// Their number in a row.
    pub width: usize,
    /// The model's, or else the smoothed labels.
    pub probabilities: Vec<f32>,
}

/// The values of a head.
pub struct Linear {
    /// A row for each output.
    pub weights: Vec<f32>,
    /// One for each output.
    pub biases: Vec<f32>,
}

/// The output layer, if it is a single linear one.
pub(crate) struct Head {
    weight: Variable,
    bias: Variable,
}

impl Head {
    pub(crate) fn of(network: &Network) -> Option<Head> {
        let mut variables = network.head();
        variables.sort_by_key(|variable| variable.shape.len());
        let [bias, weight] = <[Variable; 2]>::try_from(variables).ok()?;
        let is_linear = bias.shape.len() == 1 && weight.shape.get(2..)?.iter().all(|&side| side == 1);
        is_linear.then_some(Head { weight, bias })
    }

    pub(crate) fn set(&self, network: &mut Network, layer: Linear) -> Result<(), EngineError> {
        let mut values = network.values()?;
        for (variable, numbers) in [(&self.weight, layer.weights), (&self.bias, layer.biases)] {
            values.insert(variable.name.clone(), (variable.shape.clone(), numbers));
        }
        network.fill(&values)
    }

    /// Sets it to what `learn` makes of `features`, which are those of the first images of `targets`.
    pub(crate) fn fit(
        &self,
        network: &mut Network,
        features: &[impl AsRef<[u8]>],
        targets: &Targets,
        learn: impl FnOnce(Examples) -> Linear,
    ) -> Result<(), EngineError> {
        let width = self.weight.shape[1];
        let mut all = Vec::new();
        for part in features {
            let rows = Rows::from_bytes(part.as_ref())?;
            if rows.width as i64 != width {
                return Err(EngineError::BadData(
                    "the features are those of another net".into(),
                ));
            }
            all.extend(rows.values);
        }
        let mut layer = learn(Examples {
            probabilities: targets.first(all.len() as i64 / width)?,
            features: all,
            width: width as usize,
        });
        // The biases have no penalty, so this equals a fit with the offsets in its loss.
        for (bias, offset) in layer.biases.iter_mut().zip(targets.offsets()?) {
            *bias -= offset;
        }
        self.set(network, layer)
    }
}

/// What the net's head would get for these images; `None` for `weights` takes a script's own. A net without a [`Head`] has no features,
/// and gives an empty file.
pub fn features(
    definition: &Definition,
    weights: Option<&[u8]>,
    normalisation: &Normalisation,
    planes: &Planes,
) -> Result<Vec<u8>, EngineError> {
    let Some(net) = FrozenNet::new(
        definition,
        weights,
        normalisation,
        planes.shape(),
        planes.blocks(),
    )?
    else {
        return Ok(Vec::new());
    };
    let rows = Rows {
        width: net.width(),
        values: net.features(planes)?,
    };
    rows.into_bytes()
}

/// A net without its head, for pictures of one shape.
pub struct FrozenNet {
    network: Network,
    input: Input,
    width: u16,
}

impl FrozenNet {
    /// `None` for `weights` takes a script's own. Returns `None` if the head is not one linear layer.
    pub fn new(
        definition: &Definition,
        weights: Option<&[u8]>,
        normalisation: &Normalisation,
        shape: InputShape,
        blocks: Blocks,
    ) -> Result<Option<FrozenNet>, EngineError> {
        let Some((network, width)) = frozen(definition, weights, shape)? else {
            return Ok(None);
        };
        let input = Input::normalised(normalisation, blocks, shape, device::device())?;
        Ok(Some(FrozenNet {
            network,
            input,
            width,
        }))
    }

    /// The number of features of an image.
    pub fn width(&self) -> usize {
        self.width.into()
    }

    /// Images × features.
    pub fn features(&self, planes: &Planes) -> Result<Vec<f32>, EngineError> {
        let mut all = Vec::new();
        for_each_batch(&self.network, &self.input, planes, ALL, |features, _| {
            all.extend(numbers(features)?);
            Ok(())
        })?;
        Ok(all)
    }
}

/// A row of numbers for each image: its features, or a teacher's probabilities.
#[derive(Default)]
pub struct Rows {
    /// The numbers in a row.
    pub width: usize,
    pub values: Vec<f32>,
}

impl Rows {
    pub fn into_bytes(self) -> Result<Vec<u8>, EngineError> {
        let shape = vec![(self.values.len() / self.width.max(1)) as i64, self.width as i64];
        let values = Values::from([(ARRAY.into(), (shape, self.values))]);
        container::write(MAGIC, &(), &values).map_err(EngineError::BadData)
    }

    /// Refuses numbers that are not finite.
    pub fn from_bytes(bytes: &[u8]) -> Result<Rows, EngineError> {
        let ((), mut arrays) =
            container::read(MAGIC, bytes).map_err(|why| why.of("the features", EngineError::BadData))?;
        let array = arrays.remove(ARRAY).filter(|(shape, _)| shape.len() == 2);
        let (shape, values) =
            array.ok_or_else(|| EngineError::BadData("the features have no rows".into()))?;
        if !values.iter().all(|value| value.is_finite()) {
            return Err(EngineError::BadData(
                "the frozen net's features are not finite".into(),
            ));
        }
        Ok(Rows {
            width: shape[1] as usize,
            values,
        })
    }
}

/// The net with the identity as its head, so that it gives its features, and their number. `None` if it has no [`Head`].
pub(crate) fn frozen(
    definition: &Definition,
    weights: Option<&[u8]>,
    shape: InputShape,
) -> Result<Option<(Network, u16)>, EngineError> {
    let net = |classes: u16| Network::new(definition, shape, classes, device::device());
    let any = if definition.script().is_some() {
        Network::of_script(definition, None, Device::Cpu)?
    } else {
        net(1)?
    };
    let Some(width) = Head::of(&any).and_then(|head| u16::try_from(head.weight.shape[1]).ok()) else {
        return Ok(None);
    };
    let mut network = net(width)?;
    if let Some(file) = weights {
        network.fill(&pretrained(file, definition.net(), &network)?)?;
    }
    if let Some(head) = Head::of(&network) {
        let identity = Linear {
            weights: numbers(&Tensor::f_eye(width.into(), (Kind::Float, Device::Cpu))?)?,
            biases: vec![0.0; width.into()],
        };
        head.set(&mut network, identity)?;
    }
    Ok(Some((network, width)))
}

/// The values in a file of weights for colour. A net for grey pictures adds up those of the three colours, as if they were equal.
pub(crate) fn pretrained(file: &[u8], net: &Net, network: &Network) -> Result<Values, EngineError> {
    if let Some(values) = weights::for_other_classes(file, net, network)? {
        return Ok(values);
    }
    let first = &network.variables()[0];
    let (&[_, 1, rows, columns], Some(classes)) = (&first.shape[..], network.classes) else {
        return Ok(weights::read_file(file, net, network.variables(), 0)?.values);
    };
    let Ok(in_colour) = weights::read_file(file, net, &net::variables(net, 3, classes as u16)?, 0) else {
        // They may be for grey pictures already.
        return Ok(weights::read_file(file, net, network.variables(), 0)?.values);
    };
    let mut values = in_colour.values;
    let area = (rows * columns) as usize;
    let kernels = values[&first.name].1.chunks(3 * area);
    let sums = kernels.flat_map(|own| (0..area).map(move |at| own.iter().skip(at).step_by(area).sum()));
    values.insert(first.name.clone(), (first.shape.clone(), sums.collect()));
    Ok(values)
}
