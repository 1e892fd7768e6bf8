//! Describes a trained net to the worker that packages it.

use super::{Args, InputTypeArg, net};
use imgcalc_coordinator::view::BuildView;
use imgcalc_planning::deploy::TrainedNet;
use imgcalc_shared::dataset::Manifest;
use imgcalc_shared::fit::Fit;
use imgcalc_shared::format::{Format, Sampling, Size};
use imgcalc_shared::package::order::OrderedNet;
use imgcalc_shared::package::{InputType, Package, Precision, Variant};

impl Args {
    pub(super) fn ordered(
        &self,
        view: &BuildView,
        manifest: &Manifest,
        trained: &TrainedNet,
    ) -> anyhow::Result<OrderedNet> {
        net::check_weights(trained, view)?;
        let build = &view.build;
        let format = trained.storage.format();
        let shape = build.stored_shape(trained.storage);
        let size = if format.is_some() {
            build.size
        } else {
            Size {
                height: shape.height.into(),
                width: shape.width.into(),
            }
        };
        let fit = match manifest.fit {
            Fit::Inset(inner) => Fit::Inset(Size {
                height: (inner.height * size.height).div_ceil(build.size.height),
                width: (inner.width * size.width).div_ceil(build.size.width),
            }),
            fit => fit,
        };
        let package = Package {
            name: build.name.clone(),
            format: format.unwrap_or(Format::new(Sampling::Full, 8, 8, 1)?),
            size,
            channels: build.channels,
            classes: manifest.classes.clone(),
            accuracy: trained.accuracy,
            images: trained.images,
            dataset: build.dataset,
            task: trained.task,
            first: None,
            codebook: None,
            fit,
            model: None,
            students: None,
            variant: Variant {
                finds: trained.net.truth(),
                precision: Precision::Float32,
                input: match self.input_type {
                    _ if format.is_none() => InputType::Pixels,
                    InputTypeArg::Int16 => InputType::Int16,
                    InputTypeArg::Float32 => InputType::Float32,
                },
            },
        };
        Ok(OrderedNet {
            package,
            storage: trained.storage,
            net: trained.net.clone(),
            weights: trained.weights.clone(),
            answers: trained.answers.clone(),
        })
    }
}
