//! The tensors in an answer, which are the same over HTTP and gRPC.

use super::answer::Answer;
use super::tensor::{self, Request, Requested};
use crate::net::Prediction;
use imgcalc_shared::dataset::Truth;
use imgcalc_shared::detection::{Detection, MASK_SIDE};
use imgcalc_shared::package::Package;
use serde::Serialize;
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
}

impl Kind {
    fn all(package: &Package) -> &'static [Kind] {
        use Kind::*;
        match package.variant.finds {
            _ if package.embeds() => &[Embedding],
            Truth::Classes if package.first.is_some() => &[Class, Confidence, Probabilities, Sure],
            Truth::Classes => &[Class, Confidence, Probabilities],
            Truth::Boxes => &[ObjectClasses, ObjectConfidences, Boxes, Count],
            Truth::Masks => &[ObjectClasses, ObjectConfidences, Boxes, Count, Masks],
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
            Kind::Class => ("BYTES", vec![images]),
            Kind::Confidence => ("FP32", vec![images]),
            Kind::Probabilities => ("FP32", vec![images, package.classes.len() as i64]),
            Kind::Embedding => ("FP32", vec![images, objects]),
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

    /// A model may not name its classes.
    pub(super) fn class(&self, class: u16) -> Cow<'_, str> {
        self.net
            .package
            .classes
            .get(usize::from(class))
            .map_or_else(|| class.to_string().into(), Cow::from)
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
        let data = match kind {
            Kind::Class => Data::Strings(best.map(|(class, _)| self.class(class)).collect()),
            Kind::Confidence => Data::Numbers(best.map(|(_, confidence)| confidence).collect()),
            Kind::Probabilities => {
                Data::Numbers(Vec::from_iter(images().map(Prediction::probabilities)).concat())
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
            Kind::Embedding => Data::Numbers(Vec::from_iter(images().map(Prediction::vector)).concat()),
            Kind::Masks => Data::Flags(objects.flat_map(cells).collect()),
        };
        Output {
            head: kind.head(&self.net.package, images().len() as i64, most as i64),
            data,
            is_binary,
        }
    }

    /// The most probable classes of each image as `probability:index:name`, as in Triton's classification extension.
    fn ranked(&self, count: usize) -> Data<'_> {
        let of_image = |image: &Prediction| {
            let mut ranked = Vec::from_iter((0..=u16::MAX).zip(image.probabilities().iter().copied()));
            ranked.sort_by(|a, b| b.1.total_cmp(&a.1));
            let text =
                |(class, probability)| format!("{probability:.6}:{class}:{}", self.class(class)).into();
            ranked.into_iter().take(count).map(text)
        };
        Data::Strings(self.predictions.iter().flat_map(of_image).collect())
    }
}
