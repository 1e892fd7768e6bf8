//! One trained net: its packages, and their answers.

use super::Images;
use crate::python;
use crate::stages::evaluate::Predictions;
use crate::stages::{definition, stored};
use anyhow::ensure;
use bytes::Bytes;
use imgcalc_codec::Picture;
use imgcalc_data::dataset;
use imgcalc_engine::{Blocks, Definition, Planes, Predictor};
use imgcalc_host::net::{BATCH_MAX, Net, Prediction};
use imgcalc_shared::dataset::Subset;
use imgcalc_shared::format::{Format, Sampling};
use imgcalc_shared::package::order::OrderedNet;
use imgcalc_shared::package::{Package, Precision};
use imgcalc_shared::task::{Answers, Input};

/// The number of images on which a package is compared with the engine.
const COMPARED_IMAGES: usize = 8;
/// The most by which their logits may differ. Rounding errors grow with the logits, so for those above 10 this grows too.
const LOGIT_DIFFERENCE_MAX: f32 = 1e-3;
const CALIBRATION_IMAGES: usize = 256;

pub(super) struct LoadedNet {
    pub(super) package: Package,
    definition: Definition,
    weights: Bytes,
    predictor: Predictor,
    input: Input,
}

impl LoadedNet {
    pub(super) fn new(images: &Images, ordered: &OrderedNet) -> anyhow::Result<LoadedNet> {
        let package = ordered.package.clone();
        let definition = definition::of(&images.base, &ordered.net)?;
        let weights = images.base.get_verified(&ordered.weights)?;
        let like = Planes::new(
            &vec![0; package.shape().values()],
            package.shape(),
            package.format.into(),
        )?;
        Ok(LoadedNet {
            predictor: Predictor::new(&definition, &weights, &like, package.classes.len() as u16)?,
            input: Input::Format(package.format),
            package,
            definition,
            weights,
        })
    }

    /// The same net for the pixels of whole images. Its format then only gives the planes that size.
    pub(super) fn on_pixels(mut self) -> anyhow::Result<LoadedNet> {
        let block = self.package.format.block();
        self.package.format = Format::new(Sampling::Full, block, block, 1)?;
        self.predictor.read_pixels(self.package.shape())?;
        self.input = Input::Pixels;
        Ok(self)
    }

    /// A package in each precision. A quantisation is calibrated on `sample`.
    pub(super) fn files(&self, precisions: &[Precision], sample: &[Picture]) -> anyhow::Result<Vec<Vec<u8>>> {
        let (net, shape) = (self.definition.net(), self.package.shape());
        let body = match self.definition.script() {
            Some(script) => python::export(script, Some(&self.weights), shape)?,
            None => self.predictor.body(&self.package, net)?,
        };
        let file = |&precision: &Precision| {
            let mut package = self.package.clone();
            package.variant.precision = precision;
            let body = match precision {
                Precision::Float32 => &body,
                Precision::Int8 => {
                    let values = stored::planes(&sample[..sample.len().min(CALIBRATION_IMAGES)], self.input)?;
                    &python::quantise(&body, &self.predictor.pictures(&self.planes(&values)?)?, shape)?
                }
            };
            Ok(self.predictor.package(&package, net, body)?)
        };
        precisions.iter().map(file).collect()
    }

    /// The largest difference between the logits of a package and of the engine. Fails if rounding does not explain it.
    pub(super) fn compare(&self, served: &mut Net, sample: &[Picture]) -> anyhow::Result<f32> {
        let values = stored::planes(&sample[..sample.len().min(COMPARED_IMAGES)], self.input)?;
        let (found, expected) = (
            served.logits(&values)?,
            self.predictor.logits(&self.planes(&values)?)?,
        );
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
        let mut predictions = Predictions::of(self.package.variant.finds);
        for run in manifest
            .subset(subset)
            .into_iter()
            .flat_map(|range| manifest.cut(&range))
        {
            for pictures in dataset::load_pictures(base, manifest, run)?.chunks(BATCH_MAX) {
                let values = stored::planes(pictures, self.input)?;
                let Some(served) = &mut served else {
                    predictions.add(&self.predictor, &self.planes(&values)?)?;
                    continue;
                };
                for prediction in served.predict(&values)? {
                    predictions.classes.extend(prediction.best());
                    if let Prediction::Objects(objects) = prediction {
                        predictions.objects.push(objects);
                    }
                }
            }
        }
        Ok(predictions.judged(base, manifest, subset)?)
    }

    fn planes(&self, values: &[i16]) -> anyhow::Result<Planes> {
        let blocks = if self.input == Input::Pixels {
            Blocks::PIXELS
        } else {
            self.package.format.into()
        };
        Ok(Planes::new(values, self.package.shape(), blocks)?)
    }
}
