//! The files that a build compares formats with.

use super::{DatasetFacts, Surroundings};
use crate::spec::{Spec, StartSpec};
use imgcalc_shared::field::{FieldError, ensure};
use imgcalc_shared::format::{Format, Size};
use imgcalc_shared::net::side_min;
use imgcalc_shared::space::feasibility;
use imgcalc_shared::task::{Codec, Encoding, Files};
use imgcalc_shared::training::{Augment, InputShape, Net};

impl Spec {
    /// The files to compare formats with, as [`crate::build::Build::baselines`] orders them. Files that are not named in the spec are left
    /// out if the net cannot be trained on images of their size.
    pub(super) fn baselines(
        &self,
        surroundings: &Surroundings,
        augment: &Augment,
    ) -> Result<Vec<Files>, FieldError> {
        let refused = |files: Files| self.refused(surroundings, augment, files);
        let swept = self.swept()?;
        let named = self
            .baselines
            .files
            .iter()
            .flatten()
            .map(|&files| ("baselines.files", files));
        for (field, files) in named.chain(swept.iter().map(|&files| ("baselines.jpeg_divisors", files))) {
            if let Some(allowed) = refused(files) {
                return Err(FieldError::new(field, format!("\"{files}\""), allowed));
            }
        }
        let mut baselines = self.baselines.files.clone().unwrap_or_else(|| {
            let encoded = |divisor, codec| Files::Encoded(Encoding::divided(codec, divisor));
            let whole = match surroundings.dataset.has_jpeg_files {
                true => vec![Files::Source, Files::SourceScaled],
                false => vec![encoded(1, Codec::Jpeg(75)), encoded(1, Codec::Jpeg(96))],
            };
            let small = [2, 4]
                .into_iter()
                .flat_map(|divisor| [Codec::Jpeg(75), Codec::Webp(75)].map(|codec| encoded(divisor, codec)));
            whole
                .into_iter()
                .chain(small.filter(|files| refused(*files).is_none()))
                .collect()
        });
        baselines.extend(swept);
        baselines.sort_unstable();
        baselines.dedup();
        let area = |files: &Files| files.input().area_share(surroundings.dataset.size);
        baselines.sort_by(|a, b| area(b).total_cmp(&area(a)));
        // The reference is the source or else the most usual quality, not the worst one of a sweep.
        let unusual = |files: &Files| match files {
            Files::Encoded(Encoding {
                codec: Codec::Jpeg(quality),
                ..
            }) => quality.abs_diff(75),
            _ => 0,
        };
        let whole = baselines.iter().copied().filter(|files| files.is_whole_jpeg());
        let reference = whole.min_by_key(unusual);
        baselines.sort_by_key(|files| Some(*files) != reference);
        Ok(baselines)
    }

    /// The JPEG files of every quality and divisor that the spec lists.
    fn swept(&self) -> Result<Vec<Files>, FieldError> {
        let qualities = &self.baselines.jpeg_qualities;
        let divisors = self.baselines.jpeg_divisors.as_deref();
        ensure(
            divisors.is_none_or(|divisors| !divisors.is_empty() && !qualities.is_empty()),
            "baselines.jpeg_divisors",
            format!("{:?}", divisors.unwrap_or_default()),
            "list at least one divisor and one quality in baselines.jpeg_qualities, or leave the field out",
        )?;
        let mut swept = Vec::new();
        for &divisor in divisors.unwrap_or(&[1]) {
            let is_allowed = [1, 2, 4, 8].contains(&divisor);
            ensure(
                is_allowed,
                "baselines.jpeg_divisors",
                divisor,
                "must be 1, 2, 4 or 8",
            )?;
            for &quality in qualities {
                ensure(
                    quality <= 100,
                    "baselines.jpeg_qualities",
                    quality,
                    "must be from 0 to 100",
                )?;
                let codec = Codec::Jpeg(quality);
                swept.push(Files::Encoded(Encoding::divided(codec, divisor)));
            }
        }
        Ok(swept)
    }

    /// Why these files cannot be a baseline.
    fn refused(&self, surroundings: &Surroundings, augment: &Augment, files: Files) -> Option<String> {
        let dataset = &surroundings.dataset;
        let encoding = match files {
            Files::Source | Files::SourceScaled if dataset.has_jpeg_files => return None,
            Files::Source | Files::SourceScaled => {
                return Some(
                    "the images were not imported from JPEG files; use a baseline such as jpeg-75".into(),
                );
            }
            Files::Encoded(encoding) => encoding,
        };
        let all = 64 * dataset.channels;
        if encoding.selected().is_some_and(|selected| selected >= all) {
            return Some(format!(
                "these images have {all} channels of coefficients; select fewer than that"
            ));
        }
        if let Some(format) = encoding.coefficients() {
            return self.refused_coefficients(dataset, augment, format);
        }
        // Full-size images are not checked: if the net does not accept them, the build reports it.
        if encoding.divisor == 1 {
            return None;
        }
        let Some(size) = encoding.scaled(dataset.size) else {
            let Size { height, width } = dataset.size;
            return Some(format!(
                "the sides of {height}x{width} images are not divisible by {}",
                encoding.divisor
            ));
        };
        let shape = InputShape {
            channels: dataset.channels,
            height: size.height as u16,
            width: size.width as u16,
        };
        let taken = match &surroundings.script {
            Some(script) => script.takes(shape).map_err(|error| error.to_string()),
            None => side_min(&self.net)
                .map_err(|error| error.to_string())
                .and_then(|side| {
                    let takes = shape.height >= side && shape.width >= side;
                    takes
                        .then_some(())
                        .ok_or_else(|| format!("the net needs images of at least {side}x{side}"))
                }),
        };
        let augmented = || {
            augment
                .check_pixels(size, dataset.channels)
                .map_err(|error| error.to_string())
        };
        taken.and_then(|()| augmented()).err()
    }

    /// Why the net cannot be changed to read the coefficients of JPEG files, whose values are arranged as in this format.
    fn refused_coefficients(
        &self,
        dataset: &DatasetFacts,
        augment: &Augment,
        format: Format,
    ) -> Option<String> {
        if let Err(why) = feasibility(format.family(), dataset.size) {
            return Some(why.to_string());
        }
        if let Net::Torchscript { .. } = self.net {
            return Some("only a built-in net can be changed to read coefficients, not a script".into());
        }
        if self.net.detector().is_some() {
            return Some("only a classifier can be changed to read coefficients, not a detector".into());
        }
        if self.training.start != StartSpec::Scratch {
            return Some(
                "it needs a net changed to read coefficients, and `training.start` names weights for the unchanged net"
                    .into(),
            );
        }
        let augmented = augment.check(format, dataset.size, dataset.channels);
        augmented.err().map(|error| error.to_string())
    }
}
