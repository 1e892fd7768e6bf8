//! The net of one package in ONNX Runtime: from a batch of prepared images to predictions.

use crate::model::{ModelSession, sigmoid, softmax};
use crate::planes::{self, Prepared};
use crate::prediction::Prediction;
use crate::{Error, InputError};
use imgcalc_codec::{Picture, PixelDecoder};
use imgcalc_shared::dataset::Truth;
use imgcalc_shared::detection::{Detection, Edges, MASK_SIDE, Mask};
use imgcalc_shared::fit::Fit;
use imgcalc_shared::model::{Answer, Model};
use imgcalc_shared::package::{InputType, Package};
use ort::session::{Session, SessionOutputs};
use ort::value::{PrimitiveTensorElementType, Tensor, TensorRef};
use std::borrow::Cow;

/// Larger batches gain nothing on a CPU.
pub const BATCH_MAX: usize = 32;
/// On a CPU, a batch runs in parts of about this many values, whose activations stay in the cache.
const CACHED_VALUES: usize = 1 << 17;

#[derive(Debug)]
pub struct Net {
    body: Body,
    pub package: Package,
    /// The most images that a graph gets at once.
    batch: usize,
    /// Whether it never gets fewer.
    keeps_shape: bool,
}

#[derive(Debug)]
enum Body {
    /// A graph that starts from planes.
    Graph(Session, Reading),
    Model(Box<PackagedModel>),
}

/// How a graph's outputs become predictions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reading {
    AsPackaged,
    /// A student's logits, for classes that exclude each other.
    Softmax,
    /// A student's logits, for labels.
    Sigmoid,
}

#[derive(Debug)]
struct PackagedModel {
    session: ModelSession,
    model: Model,
    /// `None` if it takes only ordinary files.
    decoder: Option<PixelDecoder>,
}

impl Reading {
    /// For the students of a model.
    pub(crate) fn like(model: &Model) -> Result<Reading, Error> {
        match model.answer() {
            Answer::Class => Ok(Reading::Softmax),
            Answer::Labels => Ok(Reading::Sigmoid),
            Answer::Neighbour | Answer::Objects | Answer::Numbers | Answer::Regions | Answer::Text => {
                Err(Error::NoProbabilities(model.kind))
            }
        }
    }
}

impl Net {
    pub(crate) fn new(session: Session, package: Package, reading: Reading, keeps_shape: bool) -> Net {
        Net {
            batch: if keeps_shape {
                BATCH_MAX
            } else {
                CACHED_VALUES.div_ceil(package.shape().values())
            },
            keeps_shape,
            body: Body::Graph(session, reading),
            package,
        }
    }

    pub(crate) fn of_model(session: ModelSession, model: Model, package: Package) -> Result<Net, Error> {
        let decoder = if package.reads_pixels() {
            None
        } else {
            Some(PixelDecoder::new(planes::layout(&package)?, package.format).map_err(InputError::from)?)
        };
        Ok(Net {
            batch: BATCH_MAX,
            keeps_shape: false,
            body: Body::Model(
                PackagedModel {
                    session,
                    model,
                    decoder,
                }
                .into(),
            ),
            package,
        })
    }

    /// One result for each image. If the batch fails, its images run one by one, so that a bad one fails alone.
    pub fn predict_each(&mut self, images: &[Prepared]) -> Vec<Result<Prediction, Error>> {
        match self.predict_all(images) {
            Ok(all) => all.into_iter().map(Ok).collect(),
            Err(why) if images.len() == 1 => vec![Err(why)],
            Err(_) => images
                .chunks(1)
                .flat_map(|image| self.predict_each(image))
                .collect(),
        }
    }

    /// One prediction for each image, or the first error.
    pub fn predict_all(&mut self, images: &[Prepared]) -> Result<Vec<Prediction>, Error> {
        if let Body::Model(own) = &mut self.body {
            return own.predict(images, &self.package);
        }
        let values = self.package.shape().values();
        let mut planes = Vec::with_capacity(images.len() * values);
        for image in images {
            match image {
                Prepared::Planes(own) if own.len() == values => planes.extend_from_slice(own),
                Prepared::Planes(_) | Prepared::Values(_) | Prepared::Picture(_) => {
                    return Err(InputError::OtherNet.into());
                }
            }
        }
        self.predict(&planes)
    }

    /// The same for one of our own nets, from the planes of all images.
    pub fn predict(&mut self, planes: &[i16]) -> Result<Vec<Prediction>, Error> {
        let Body::Graph(_, reading) = self.body else {
            return Err(InputError::OtherNet.into());
        };
        let mut all = Vec::new();
        for planes in planes.chunks(self.batch * self.package.shape().values()) {
            let batch = self.filled(planes);
            all.extend(self.by_graph(&batch, reading)?);
        }
        all.truncate(planes.len() / self.package.shape().values());
        Ok(all)
    }

    /// A batch as the graph gets it: followed by blank images if it must keep its shape.
    pub fn filled<'a>(&self, planes: &'a [i16]) -> Cow<'a, [i16]> {
        let values = self.batch * self.package.shape().values();
        let mut batch = Cow::Borrowed(planes);
        if self.keeps_shape && planes.len() < values {
            batch.to_mut().resize(values, 0);
        }
        batch
    }

    fn by_graph(&mut self, planes: &[i16], reading: Reading) -> Result<Vec<Prediction>, Error> {
        let (finds, classes) = (self.package.variant.finds, self.package.classes.len());
        let images = planes.len() / self.package.shape().values();
        let outputs = self.run(planes)?;
        if finds != Truth::Classes {
            return objects(&outputs, images, classes, finds == Truth::Masks);
        }
        let name = if reading == Reading::AsPackaged {
            "probabilities"
        } else {
            "logits"
        };
        let all = output::<f32>(&outputs, name)?;
        if classes == 0 || all.len() != images * classes {
            return Err(Error::Classes);
        }
        let probabilities = |own: &[f32]| match reading {
            Reading::AsPackaged => own.into(),
            Reading::Softmax => softmax(own),
            Reading::Sigmoid => own.iter().copied().map(sigmoid).collect(),
        };
        Ok(all
            .chunks(classes)
            .map(probabilities)
            .map(Prediction::Probabilities)
            .collect())
    }

    /// A classifier's logits: images × classes.
    pub fn logits(&mut self, planes: &[i16]) -> Result<Vec<f32>, Error> {
        Ok(output(&self.run(planes)?, "logits")?.to_vec())
    }

    fn run(&mut self, planes: &[i16]) -> Result<SessionOutputs<'_>, Error> {
        let Body::Graph(session, _) = &mut self.body else {
            return Err(InputError::OtherNet.into());
        };
        let shape = self.package.shape();
        let sides = [
            planes.len() / shape.values(),
            shape.channels.into(),
            shape.height.into(),
            shape.width.into(),
        ];
        Ok(match self.package.variant.input {
            InputType::Int16 | InputType::Pixels => {
                session.run(ort::inputs!["planes" => TensorRef::from_array_view((sides, planes))?])
            }
            InputType::Float32 => {
                let floats = Vec::from_iter(planes.iter().copied().map(f32::from));
                session.run(ort::inputs!["planes" => Tensor::from_array((sides, floats))?])
            }
        }?)
    }
}

impl PackagedModel {
    fn picture<'a>(&self, image: &'a Prepared) -> Result<Cow<'a, Picture>, InputError> {
        match (image, &self.decoder) {
            (Prepared::Picture(picture), _) => Ok(Cow::Borrowed(picture)),
            (Prepared::Values(values), Some(decoder)) => {
                planes::picture(values, decoder, &self.model).map(Cow::Owned)
            }
            (Prepared::Values(_), None) | (Prepared::Planes(_), _) => Err(InputError::OtherNet),
        }
    }

    fn predict(&mut self, images: &[Prepared], package: &Package) -> Result<Vec<Prediction>, Error> {
        let pictures: Vec<_> = images
            .iter()
            .map(|image| self.picture(image))
            .collect::<Result<_, _>>()?;
        let pictures: Vec<&Picture> = pictures.iter().map(Cow::as_ref).collect();
        let model = &self.model;
        let mut predictions = self.session.predict(model, &pictures)?;
        for (prediction, image) in predictions.iter_mut().zip(images) {
            if let Prediction::Objects(objects, _) = prediction {
                objects.retain(|one| f64::from(one.score) >= model.threshold);
                objects.iter_mut().for_each(|one| one.edges = one.edges.clipped());
            }
            if matches!(image, Prepared::Values(_)) {
                prediction.undo(Fit::Model(model.reading()), package.size, model.size);
            }
        }
        Ok(predictions)
    }
}

fn output<'a, T: PrimitiveTensorElementType>(
    outputs: &'a SessionOutputs,
    name: &str,
) -> Result<&'a [T], Error> {
    let output = outputs
        .get(name)
        .ok_or_else(|| Error::MissingOutput(name.into()))?;
    Ok(output.try_extract_tensor()?.1)
}

/// A detector returns equally many boxes for every image. Those with a score of 0 only fill that number.
fn objects(
    outputs: &SessionOutputs,
    images: usize,
    classes: usize,
    has_masks: bool,
) -> Result<Vec<Prediction>, Error> {
    let (scores, labels) = (
        output::<f32>(outputs, "scores")?,
        output::<i64>(outputs, "labels")?,
    );
    let (boxes, _) = output::<f32>(outputs, "boxes")?.as_chunks::<4>();
    let masks = if has_masks {
        output::<f32>(outputs, "masks")?
    } else {
        &[]
    };
    let (masks, _) = masks.as_chunks::<{ MASK_SIDE * MASK_SIDE }>();
    if [boxes.len(), labels.len()] != [scores.len(); 2]
        || !labels.iter().all(|label| (0..classes as i64).contains(label))
    {
        return Err(Error::Objects);
    }
    let detection = |at: usize| Detection {
        class: labels[at] as u16,
        score: scores[at],
        edges: Edges(boxes[at]),
        mask: masks
            .get(at)
            .map(|cells| Mask::of(|row, column| cells[row * MASK_SIDE + column] > 0.0)),
    };
    let each = scores.len() / images;
    let of_image = |image: usize| {
        (image * each..(image + 1) * each)
            .filter(|&at| scores[at] > 0.0)
            .map(detection)
    };
    Ok((0..images)
        .map(|image| Prediction::Objects(of_image(image).collect(), Vec::new()))
        .collect())
}
