//! The tensors in an answer, which are the same over HTTP and gRPC.

use super::answer::Answer;
use super::tensor::{self, Request, Requested};
use imgcalc_infer::prediction::{Prediction, class_name};
use imgcalc_shared::dataset::Truth;
use imgcalc_shared::detection::{Detection, MASK_SIDE};
use imgcalc_shared::format::Size;
use imgcalc_shared::model::{self, Parts};
use imgcalc_shared::package::Package;
use serde::Serialize;
use serde_json::{Value, json};
use std::borrow::Cow;

/// A model's input or output. In its metadata, a side of −1 can have any length.
#[derive(Serialize)]
pub(super) struct Head {
    pub(super) name: &'static str,
    pub(super) datatype: &'static str,
    pub(super) shape: Vec<i64>,
}

pub(super) struct Output<'a> {
    pub(super) head: Head,
    pub(super) data: Data<'a>,
    /// Whether an HTTP client wants it as raw bytes.
    pub(super) is_binary: bool,
}

#[derive(Serialize)]
#[serde(untagged)]
pub(super) enum Data<'a> {
    Strings(Vec<Cow<'a, str>>),
    Numbers(Vec<f32>),
    Counts(Vec<i32>),
    Flags(Vec<bool>),
}

#[derive(Clone, Copy, PartialEq)]
enum Kind {
    Class,
    Confidence,
    Probabilities,
    Sure,
    ObjectClasses,
    ObjectConfidences,
    Boxes,
    Count,
    Masks,
    Embedding,
    Points,
    Labels,
    Values,
    Shape,
    Map,
    Extent,
    Text,
}

impl Kind {
    fn all(package: &Package) -> &'static [Kind] {
        use Kind::*;
        let model = package.model.as_ref();
        let rules = model.map(|model| model.rules).unwrap_or_default();
        let has_steps = package.first.is_some() || package.students.is_some();
        match package.answer() {
            model::Answer::Class if has_steps => &[Class, Confidence, Probabilities, Sure],
            model::Answer::Class => &[Class, Confidence, Probabilities],
            model::Answer::Objects => match rules.parts {
                None if package.variant.finds != Truth::Masks => {
                    &[ObjectClasses, ObjectConfidences, Boxes, Count]
                }
                None | Some(Parts::Masks) => &[ObjectClasses, ObjectConfidences, Boxes, Count, Masks],
                Some(Parts::Points(..) | Parts::Angle) => {
                    &[ObjectClasses, ObjectConfidences, Boxes, Count, Points]
                }
            },
            model::Answer::Neighbour => &[Embedding],
            model::Answer::Labels if has_steps => &[Labels, Probabilities, Sure],
            model::Answer::Labels => &[Labels, Probabilities],
            model::Answer::Numbers => &[Values, Shape],
            model::Answer::Regions => &[Map, Extent],
            model::Answer::Text => &[Text],
        }
    }

    fn name(self) -> &'static str {
        match self {
            Kind::Class | Kind::ObjectClasses => "class",
            Kind::Confidence | Kind::ObjectConfidences => "confidence",
            Kind::Probabilities => "probabilities",
            Kind::Sure => "sure",
            Kind::Boxes => "boxes",
            Kind::Count => "count",
            Kind::Masks => "masks",
            Kind::Embedding => "embedding",
            Kind::Points => "points",
            Kind::Labels => "labels",
            Kind::Values => "values",
            Kind::Shape => "shape",
            Kind::Map => "map",
            Kind::Extent => "extent",
            Kind::Text => "text",
        }
    }

    fn named(package: &Package, name: &str) -> Option<Kind> {
        Kind::all(package)
            .iter()
            .copied()
            .find(|kind| kind.name() == name)
    }

    fn head(self, package: &Package, images: i64, objects: i64) -> Head {
        let (datatype, shape) = match self {
            Kind::Class | Kind::Text => ("BYTES", vec![images]),
            Kind::Confidence => ("FP32", vec![images]),
            Kind::Probabilities => ("FP32", vec![images, package.classes.len() as i64]),
            Kind::Embedding | Kind::Values => ("FP32", vec![images, objects]),
            Kind::Labels => ("BOOL", vec![images, package.classes.len() as i64]),
            Kind::Points => ("FP32", vec![images, objects, points(package) as i64, 3]),
            Kind::Shape => ("INT32", vec![images, -1]),
            Kind::Map => ("INT32", vec![images, -1, -1]),
            Kind::Extent => ("FP32", vec![images, 4]),
            Kind::Sure => ("BOOL", vec![images]),
            Kind::ObjectClasses => ("BYTES", vec![images, objects]),
            Kind::ObjectConfidences => ("FP32", vec![images, objects]),
            Kind::Boxes => ("FP32", vec![images, objects, 4]),
            Kind::Count => ("INT32", vec![images]),
            Kind::Masks => ("BOOL", vec![images, objects, MASK_SIDE as i64, MASK_SIDE as i64]),
        };
        Head {
            name: self.name(),
            datatype,
            shape,
        }
    }
}

/// The inputs and the outputs of a model.
pub(super) fn heads(package: &Package) -> [Vec<Head>; 2] {
    let input = Head {
        name: tensor::INPUT,
        datatype: "BYTES",
        shape: vec![-1],
    };
    [
        vec![input],
        Kind::all(package)
            .iter()
            .map(|kind| kind.head(package, -1, -1))
            .collect(),
    ]
}

/// Refuses outputs that a model cannot give.
pub(super) fn check(package: &Package, requested: &[Requested]) -> Result<(), String> {
    for (at, Requested { name, classes, .. }) in requested.iter().enumerate() {
        let Some(kind) = Kind::named(package, name) else {
            let names = Vec::from_iter(Kind::all(package).iter().map(|kind| kind.name())).join(", ");
            return Err(format!(
                "the model's outputs are {names}; there is no output {name:?}"
            ));
        };
        if *classes > 0 && kind != Kind::Probabilities {
            return Err(format!(
                "output {name:?}: `classification` is supported only for \"probabilities\""
            ));
        }
        if requested[..at].iter().any(|earlier| earlier.name == *name) {
            return Err(format!("output {name:?} is requested twice"));
        }
    }
    Ok(())
}

impl Head {
    /// The datatype as Triton's model configuration names it.
    pub(super) fn configured_type(&self) -> String {
        format!("TYPE_{}", self.datatype.replace("BYTES", "STRING"))
    }
}

impl Data<'_> {
    pub(super) fn raw(&self) -> Vec<u8> {
        match self {
            Data::Strings(all) => tensor::packed(all.iter().map(AsRef::as_ref)),
            Data::Numbers(all) => all.iter().flat_map(|number| number.to_le_bytes()).collect(),
            Data::Counts(all) => all.iter().flat_map(|count| count.to_le_bytes()).collect(),
            Data::Flags(all) => all.iter().copied().map(u8::from).collect(),
        }
    }
}

impl Answer {
    /// The outputs that a checked request for this model names, or else all. `sure` is then left out if the last net has answered.
    pub(super) fn outputs(&self, model: &Package, request: &Request) -> Vec<Output<'_>> {
        if request.outputs.is_empty() {
            let kinds = Kind::all(model)
                .iter()
                .filter(|&&kind| kind != Kind::Sure || self.sure.is_some());
            return kinds.map(|&kind| self.output(kind, request.is_binary)).collect();
        }
        let one = |requested: &Requested| {
            let mut output = self.output(Kind::named(model, &requested.name)?, requested.is_binary);
            let count = requested.classes.min(self.net.package.classes.len());
            if count > 0 {
                (output.head.datatype, output.head.shape[1], output.data) =
                    ("BYTES", count as i64, self.ranked(count));
            }
            Some(output)
        };
        request.outputs.iter().filter_map(one).collect()
    }

    pub(super) fn class(&self, class: u16) -> Cow<'_, str> {
        class_name(&self.net.package, class)
    }

    fn threshold(&self) -> f64 {
        self.net
            .package
            .model
            .as_ref()
            .map_or(0.0, |model| model.threshold)
    }

    /// The answer to the first image, as `/classify` gives it.
    pub(super) fn plain(&self) -> Value {
        let image = &self.predictions[0];
        let object = |(at, one): (usize, &Detection)| {
            let mut value =
                json!({ "class": self.class(one.class), "confidence": one.score, "box": one.edges });
            match (image.part(at), one.mask) {
                (Some(_), Some(mask)) => value["mask"] = json!(mask),
                (Some(part), None) => value["points"] = json!(part.points),
                (None, _) => {}
            }
            value
        };
        match self.net.package.answer() {
            model::Answer::Class => {
                let (class, confidence) = image.best().unwrap_or_default();
                json!({ "class": self.class(class), "confidence": confidence })
            }
            model::Answer::Neighbour => json!({ "embedding": image.vector() }),
            model::Answer::Objects => {
                json!({ "objects": Value::from_iter(image.objects().iter().enumerate().map(object)) })
            }
            model::Answer::Labels => {
                let labels = image
                    .labels(self.threshold())
                    .into_iter()
                    .map(|label| self.class(label));
                json!({ "labels": Value::from_iter(labels), "probabilities": image.probabilities() })
            }
            model::Answer::Numbers => json!({ "values": image.vector(), "shape": image.shape() }),
            model::Answer::Regions => image.map().map_or(Value::Null, |map| {
                let rows: Vec<_> = map.classes.chunks(map.size.width as usize).collect();
                json!({ "map": rows, "extent": map.edges })
            }),
            model::Answer::Text => json!({ "text": image.spelled(&self.net.package) }),
        }
    }

    fn output(&self, kind: Kind, is_binary: bool) -> Output<'_> {
        let images = || self.predictions.iter();
        let best = images().filter_map(Prediction::best);
        // A tensor has equally many objects for every image. There is at least one, so that no client meets an empty tensor.
        let most = images()
            .map(|image| image.objects().len().max(image.vector().len()))
            .fold(1, usize::max);
        let objects = images().flat_map(|image| (0..most).map(|at| image.objects().get(at)));
        let cells = |object: Option<&Detection>| {
            let mask = object.and_then(|object| object.mask);
            (0..MASK_SIDE * MASK_SIDE)
                .map(move |at| mask.is_some_and(|mask| mask.has(at / MASK_SIDE, at % MASK_SIDE)))
        };
        let package = &self.net.package;
        let mut head = kind.head(package, images().len() as i64, most as i64);
        let maps = images().filter_map(Prediction::map);
        let data = match kind {
            Kind::Class => Data::Strings(best.map(|(class, _)| self.class(class)).collect()),
            Kind::Confidence => Data::Numbers(best.map(|(_, confidence)| confidence).collect()),
            Kind::Probabilities => {
                Data::Numbers(Vec::from_iter(images().filter_map(Prediction::probabilities)).concat())
            }
            Kind::Sure => Data::Flags(self.sure.clone().unwrap_or_else(|| vec![true; images().len()])),
            Kind::ObjectClasses => Data::Strings(
                objects
                    .map(|one| one.map_or("".into(), |one| self.class(one.class)))
                    .collect(),
            ),
            Kind::ObjectConfidences => {
                Data::Numbers(objects.map(|one| one.map_or(0.0, |one| one.score)).collect())
            }
            Kind::Boxes => Data::Numbers(
                objects
                    .flat_map(|one| one.map_or([0.0; 4], |one| one.edges.0))
                    .collect(),
            ),
            Kind::Count => Data::Counts(images().map(|image| image.objects().len() as i32).collect()),
            Kind::Embedding | Kind::Values => {
                Data::Numbers(images().flat_map(|image| filled(image.vector(), most)).collect())
            }
            Kind::Shape => {
                head.shape[1] = self.predictions[0].shape().len() as i64;
                Data::Counts(
                    images()
                        .flat_map(Prediction::shape)
                        .map(|&side| side as i32)
                        .collect(),
                )
            }
            Kind::Labels => {
                let shares = images().filter_map(Prediction::probabilities).flatten();
                Data::Flags(
                    shares
                        .map(|&share| f64::from(share) >= self.threshold())
                        .collect(),
                )
            }
            Kind::Text => Data::Strings(images().map(|image| image.spelled(package).into()).collect()),
            Kind::Points => {
                let parts = images().flat_map(|image| {
                    (0..most).map(|at| image.part(at).filter(|_| at < image.objects().len()))
                });
                let values = parts.map(|part| part.map_or(&[][..], |part| part.points.as_flattened()));
                Data::Numbers(values.flat_map(|own| filled(own, 3 * points(package))).collect())
            }
            Kind::Extent => Data::Numbers(maps.flat_map(|map| map.edges.0).collect()),
            Kind::Map => {
                let height = maps.clone().map(|map| map.size.height).fold(1, u32::max);
                let width = maps.clone().map(|map| map.size.width).fold(1, u32::max);
                head.shape[1..].copy_from_slice(&[height.into(), width.into()]);
                let classes = maps.flat_map(|map| {
                    (0..height * width).map(move |at| map.at(at / width, at % width, Size { height, width }))
                });
                Data::Counts(classes.map(i32::from).collect())
            }
            Kind::Masks => Data::Flags(objects.flat_map(cells).collect()),
        };
        Output {
            head,
            data,
            is_binary,
        }
    }

    /// The most probable classes of each image as `probability:index:name`, as in Triton's classification extension.
    fn ranked(&self, count: usize) -> Data<'_> {
        let of_image = |image: &Prediction| {
            let mut ranked =
                Vec::from_iter((0..=u16::MAX).zip(image.probabilities().into_iter().flatten().copied()));
            ranked.sort_by(|a, b| b.1.total_cmp(&a.1));
            let text =
                |(class, probability)| format!("{probability:.6}:{class}:{}", self.class(class)).into();
            ranked.into_iter().take(count).map(text)
        };
        Data::Strings(self.predictions.iter().flat_map(of_image).collect())
    }
}

/// The number of an object's key points, or else of its corners.
fn points(package: &Package) -> usize {
    let parts = package.model.as_ref().and_then(|model| model.rules.parts);
    if let Some(Parts::Points(count, _)) = parts {
        count.into()
    } else {
        4
    }
}

/// These values, and then zeros.
fn filled(values: &[f32], length: usize) -> impl Iterator<Item = f32> {
    values.iter().copied().chain(std::iter::repeat(0.0)).take(length)
}
