//! The net of one package in ONNX Runtime: from the planes of a batch to predictions.

use crate::model::{ModelSession, sigmoid, softmax};
use crate::planes;
use crate::prediction::Prediction;
use anyhow::{Context, bail, ensure};
use imgcalc_codec::{Layout, Picture, PixelDecoder};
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
    Graph(Session),
    Model(Box<(ModelSession, Model)>),
}

impl Net {
    pub(crate) fn new(session: Session, package: Package, keeps_shape: bool) -> Net {
        Net {
            batch: if keeps_shape {
                BATCH_MAX
            } else {
                CACHED_VALUES.div_ceil(package.shape().values())
            },
            keeps_shape,
            body: Body::Graph(session),
            package,
        }
    }

    pub(crate) fn of_model(session: ModelSession, model: Model, package: Package) -> Net {
        Net {
            batch: BATCH_MAX,
            keeps_shape: false,
            body: Body::Model((session, model).into()),
            package,
        }
    }

    /// One prediction for each image. There must be at least one.
    pub fn predict(&mut self, planes: &[i16]) -> anyhow::Result<Vec<Prediction>> {
        if let Body::Model(own) = &mut self.body {
            return by_model(&mut own.0, &own.1, &self.package, planes);
        }
        let mut all = Vec::new();
        for planes in planes.chunks(self.batch * self.package.shape().values()) {
            let batch = self.filled(planes);
            all.extend(self.by_graph(&batch)?);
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

    fn by_graph(&mut self, planes: &[i16]) -> anyhow::Result<Vec<Prediction>> {
        let (finds, classes) = (self.package.variant.finds, self.package.classes.len());
        let images = planes.len() / self.package.shape().values();
        let outputs = self.run(planes)?;
        if finds != Truth::Classes {
            return objects(&outputs, images, classes, finds == Truth::Masks);
        }
        let all = output::<f32>(&outputs, "probabilities")?;
        ensure!(
            classes > 0 && all.len() == images * classes,
            "its net does not have one output per class"
        );
        Ok(all
            .chunks(classes)
            .map(|own| Prediction::Probabilities(own.into()))
            .collect())
    }

    /// The predictions of a student, read like those of its model.
    pub fn predict_for(&mut self, model: &Model, planes: &[i16]) -> anyhow::Result<Vec<Prediction>> {
        let values = self.package.shape().values();
        let classes = self.package.classes.len();
        let mut all = Vec::new();
        for planes in planes.chunks(self.batch * values) {
            let batch = self.filled(planes);
            let logits = self.logits(&batch)?;
            ensure!(
                classes > 0 && logits.len() == batch.len() / values * classes,
                "a student does not have one output per class"
            );
            all.extend(logits.chunks(classes).map(|own| {
                Prediction::Probabilities(if model.answer() == Answer::Labels {
                    own.iter().copied().map(sigmoid).collect()
                } else {
                    softmax(own)
                })
            }));
        }
        all.truncate(planes.len() / values);
        Ok(all)
    }

    /// A classifier's logits: images × classes.
    pub fn logits(&mut self, planes: &[i16]) -> anyhow::Result<Vec<f32>> {
        Ok(output(&self.run(planes)?, "logits")?.to_vec())
    }

    fn run(&mut self, planes: &[i16]) -> anyhow::Result<SessionOutputs<'_>> {
        let Body::Graph(session) = &mut self.body else {
            bail!("a model does not read planes")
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

/// Runs a model on the pictures that its build gave it.
fn by_model(
    session: &mut ModelSession,
    model: &Model,
    package: &Package,
    values: &[i16],
) -> anyhow::Result<Vec<Prediction>> {
    let pictures = if package.reads_pixels() {
        planes::pictures(values, model.channels)?
    } else {
        let layout = Layout::new(package.format.family(), package.size, package.channels)?;
        let pixels = PixelDecoder::new(layout, package.format)?;
        let read = |values| Ok(pixels.picture(values)?.resized(model.reading(), model.size));
        values
            .chunks(package.shape().values())
            .map(read)
            .collect::<anyhow::Result<Vec<Picture>>>()?
    };
    let mut predictions = session.predict(model, &Vec::from_iter(&pictures))?;
    for prediction in &mut predictions {
        if let Prediction::Objects(objects, _) = prediction {
            objects.retain(|one| f64::from(one.score) >= model.threshold);
            objects.iter_mut().for_each(|one| one.edges = one.edges.clipped());
        }
        if !package.reads_pixels() {
            prediction.undo(Fit::Model(model.reading()), package.size, model.size);
        }
    }
    Ok(predictions)
}

fn output<'a, T: PrimitiveTensorElementType>(
    outputs: &'a SessionOutputs,
    name: &str,
) -> anyhow::Result<&'a [T]> {
    let output = outputs
        .get(name)
        .with_context(|| format!("its net has no output `{name}`"))?;
    Ok(output.try_extract_tensor()?.1)
}

/// A detector returns equally many boxes for every image. Those with a score of 0 only fill that number.
fn objects(
    outputs: &SessionOutputs,
    images: usize,
    classes: usize,
    has_masks: bool,
) -> anyhow::Result<Vec<Prediction>> {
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
    ensure!(
        [boxes.len(), labels.len()] == [scores.len(); 2]
            && labels.iter().all(|label| (0..classes as i64).contains(label)),
        "its net does not return a box and a known class for each score"
    );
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
