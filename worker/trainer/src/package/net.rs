//! One trained net or ensemble: its packages, and their answers.

use super::Images;
use crate::stages::evaluate::Predictions;
use crate::stages::train::blocks;
use crate::stages::{definition, stored};
use anyhow::ensure;
use bytes::Bytes;
use imgcalc_codec::Picture;
use imgcalc_data::{Base, dataset};
use imgcalc_engine::{Definition, Planes, Predictor};
use imgcalc_infer::batches::BATCH_MAX;
use imgcalc_infer::model::softmax;
use imgcalc_infer::net::Net;
use imgcalc_infer::prediction::Prediction;
use imgcalc_infer::runtime::Runtime;
use imgcalc_shared::dataset::{Manifest, Subset};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::fit::Fit;
use imgcalc_shared::format::{Format, Sampling, Size};
use imgcalc_shared::package::order::OrderedNet;
use imgcalc_shared::package::{InputType, Package, Precision, Variant};
use imgcalc_shared::task::{Answers, Input, TaskId};
use imgcalc_shared::training::{self, Representation};
use imgcalc_worker::python;
use std::collections::btree_map::{self, BTreeMap};
use std::collections::hash_map::{Entry, HashMap};

/// The number of images on which a package is compared with the engine.
const COMPARED_IMAGES: usize = 8;
/// The most by which their logits may differ. Rounding errors grow with the logits, so for those above 10 this grows too.
const LOGIT_DIFFERENCE_MAX: f32 = 1e-3;
const CALIBRATION_IMAGES: usize = 256;

pub(crate) struct LoadedNet {
    pub(crate) package: Package,
    definition: Definition,
    members: Vec<Member>,
    input: Input,
}

struct Member {
    digest: Digest,
    /// `None` if it is untrained.
    weights: Option<Bytes>,
    predictor: Predictor,
}

impl LoadedNet {
    pub(super) fn new(images: &Images, ordered: &OrderedNet) -> anyhow::Result<LoadedNet> {
        let package = ordered.package.clone();
        let definition = definition::of(&images.base, &ordered.net)?;
        let input = ordered.storage.input();
        let like = Planes::new(&vec![0; package.shape().values()], package.shape(), blocks(input))?;
        let mut members = Vec::new();
        for object in &ordered.weights {
            let weights = images.base.get_verified(object)?;
            members.push(Member {
                predictor: Predictor::new(&definition, &weights, &like, package.classes.len() as u16)?,
                digest: object.digest,
                weights: Some(weights),
            });
        }
        Ok(LoadedNet {
            package,
            definition,
            members,
            input,
        })
    }

    /// A net with its initial weights. Its package does the same work as that of a trained one, so it can be timed instead.
    pub(crate) fn untrained(
        base: &Base,
        manifest: &Manifest,
        net: &training::Net,
        representation: &Representation,
        input: Input,
    ) -> anyhow::Result<LoadedNet> {
        let whole = Format::new(Sampling::Full, 8, 8, 1)?;
        let (format, size, fit, input_type) = match input {
            Input::Format(format) => (format, manifest.size, manifest.fit, InputType::Int16),
            Input::Pixels => (whole, manifest.size, manifest.fit, InputType::Pixels),
            Input::Encoded(encoding) => (
                whole,
                encoding.rounded_up(manifest.size),
                Fit::Stretch,
                InputType::Pixels,
            ),
        };
        let digest = Digest::of_value(net);
        let package = Package {
            name: "untrained".into(),
            format,
            size,
            fit,
            channels: manifest.channels,
            classes: manifest.classes.clone(),
            accuracy: 0.0,
            images: 0,
            dataset: manifest.digest,
            task: TaskId(digest),
            first: None,
            codebook: None,
            variant: Variant {
                finds: net.truth(),
                precision: Precision::Float32,
                input: input_type,
            },
            model: None,
            students: None,
        };
        let definition = definition::of(base, net)?;
        let classes = package.classes.len() as u16;
        let predictor = Predictor::untrained(
            &definition,
            package.shape(),
            blocks(input),
            representation,
            classes,
        )?;
        Ok(LoadedNet {
            package,
            definition,
            members: vec![Member {
                digest,
                weights: None,
                predictor,
            }],
            input,
        })
    }

    /// The package of a single net in floats of this precision. `bodies` keeps the layers for each shape, because exporting a script
    /// takes seconds.
    pub(crate) fn float_file(
        &self,
        precision: Precision,
        bodies: &mut BTreeMap<(Digest, training::InputShape), Vec<u8>>,
    ) -> anyhow::Result<Vec<u8>> {
        let member = &self.members[0];
        let package = self.package_in(precision);
        let body = match bodies.entry((member.digest, package.shape())) {
            btree_map::Entry::Occupied(known) => known.into_mut(),
            btree_map::Entry::Vacant(place) => place.insert(self.body(member, precision)?),
        };
        Ok(member.predictor.package(&package, self.definition.net(), body)?)
    }

    fn package_in(&self, precision: Precision) -> Package {
        let mut package = self.package.clone();
        package.variant.precision = precision;
        package
    }

    /// The same net for the pixels of images of this size.
    pub(super) fn on_pixels(mut self, size: Size) -> anyhow::Result<LoadedNet> {
        self.package.size = size;
        self.package.variant.input = InputType::Pixels;
        self.members[0].predictor.read_pixels(self.package.shape())?;
        self.input = Input::Pixels;
        Ok(self)
    }

    /// A package in each precision. A quantisation is calibrated on `sample`. `made` keeps those of single nets, which ensembles share.
    pub(super) fn files(
        &self,
        precisions: &[Precision],
        sample: &[Picture],
        made: &mut HashMap<(Digest, Input), Vec<Vec<u8>>>,
    ) -> anyhow::Result<Vec<Vec<u8>>> {
        for member in &self.members {
            if let Entry::Vacant(place) = made.entry((member.digest, self.input)) {
                place.insert(self.files_of(member, precisions, sample)?);
            }
        }
        let joined = |at: usize| {
            let files: Vec<&[u8]> = self
                .members
                .iter()
                .map(|member| &made[&(member.digest, self.input)][at][..])
                .collect();
            if let [only] = files[..] {
                Ok(only.to_vec())
            } else {
                Package::open(files[0])?
                    .ensemble(&files)
                    .map_err(anyhow::Error::msg)
            }
        };
        (0..precisions.len()).map(joined).collect()
    }

    /// The body of a single classifier. Fails unless it gives the engine's logits.
    pub(super) fn checked_body(&self, runtime: &Runtime, sample: &[Picture]) -> anyhow::Result<Vec<u8>> {
        let member = &self.members[0];
        let body = self.body(member, Precision::Float32)?;
        let file = member
            .predictor
            .package(&self.package, self.definition.net(), &body)?;
        self.compare(&mut runtime.open(&file)?, sample)?;
        Ok(body)
    }

    /// In float16, or else in float32.
    fn body(&self, member: &Member, precision: Precision) -> anyhow::Result<Vec<u8>> {
        let Some(script) = self.definition.script() else {
            return Ok(member
                .predictor
                .body(&self.package_in(precision), self.definition.net())?);
        };
        let body = python::export(script, member.weights.as_deref(), self.package.shape())?;
        match precision {
            Precision::Float16 => python::halve_model(&body),
            Precision::Float32 | Precision::Int8 => Ok(body),
        }
    }

    fn files_of(
        &self,
        member: &Member,
        precisions: &[Precision],
        sample: &[Picture],
    ) -> anyhow::Result<Vec<Vec<u8>>> {
        let net = self.definition.net();
        let shape = self.package.shape();
        let body = self.body(member, precisions[0])?;
        let file = |&precision: &Precision| {
            let package = self.package_in(precision);
            let body = match precision {
                Precision::Float32 | Precision::Float16 => &body,
                Precision::Int8 => {
                    let values = stored::planes(&sample[..sample.len().min(CALIBRATION_IMAGES)], self.input)?;
                    &python::quantise(&body, &member.predictor.pictures(&self.planes(&values)?)?, shape)?
                }
            };
            Ok(member.predictor.package(&package, net, body)?)
        };
        precisions.iter().map(file).collect()
    }

    /// The largest difference between the logits of a package and of the engine. Fails if rounding does not explain it.
    pub(super) fn compare(&self, served: &mut Net, sample: &[Picture]) -> anyhow::Result<f32> {
        let values = stored::planes(&sample[..sample.len().min(COMPARED_IMAGES)], self.input)?;
        let (found, expected) = (served.logits(&values)?, self.logits(&values)?);
        let differences = found
            .iter()
            .zip(&expected)
            .map(|(found, expected)| (found - expected).abs());
        let difference = differences.max_by(f32::total_cmp).unwrap_or(f32::NAN);
        let scale = expected
            .iter()
            .fold(1.0, |scale: f32, logit| scale.max(logit.abs() / 10.0));
        ensure!(
            found.len() == expected.len() && difference <= scale * LOGIT_DIFFERENCE_MAX,
            "the package's logits differ from the trained net's by {difference}, so it was not written; in evaluation, a net must \
             not draw random numbers or branch on the values of an image"
        );
        Ok(difference)
    }

    /// What a package gets right, or without ONNX Runtime, the engine. See [`Predictions::judged`].
    pub(super) fn answers(
        &self,
        mut served: Option<&mut Net>,
        images: &Images,
        subset: Subset,
    ) -> anyhow::Result<(Answers, Vec<f32>)> {
        let Images { base, manifest, .. } = images;
        let at_once = served
            .as_ref()
            .map_or(0, |served| served.images_at_once())
            .max(BATCH_MAX);
        let mut predictions = Predictions::of(self.package.variant.finds);
        for run in manifest
            .subset(subset)
            .into_iter()
            .flat_map(|range| manifest.cut(&range))
        {
            for pictures in dataset::load_pictures(base, manifest, run)?.chunks(at_once) {
                let values = stored::planes(pictures, self.input)?;
                let Some(served) = &mut served else {
                    if let [only] = &self.members[..] {
                        predictions.add(&only.predictor, &self.planes(&values)?)?;
                    } else {
                        let best = |logits: &[f32]| Prediction::Probabilities(softmax(logits)).best();
                        predictions.classes.extend(
                            self.logits(&values)?
                                .chunks(self.package.classes.len())
                                .filter_map(best),
                        );
                    }
                    continue;
                };
                for prediction in served.predict(&values)? {
                    predictions.classes.extend(prediction.best());
                    if let Prediction::Objects(objects, _) = prediction {
                        predictions.objects.push(objects);
                    }
                }
            }
        }
        Ok(predictions.judged(base, manifest, subset)?)
    }

    /// The mean of the members' logits in the engine.
    fn logits(&self, values: &[i16]) -> anyhow::Result<Vec<f32>> {
        let planes = self.planes(values)?;
        let each: Vec<Vec<f32>> = self
            .members
            .iter()
            .map(|member| member.predictor.logits(&planes))
            .collect::<Result<_, _>>()?;
        Ok((0..each[0].len())
            .map(|at| each.iter().map(|logits| logits[at]).sum::<f32>() / each.len() as f32)
            .collect())
    }

    fn planes(&self, values: &[i16]) -> anyhow::Result<Planes> {
        Ok(Planes::new(values, self.package.shape(), blocks(self.input))?)
    }
}
