//! The dataset and workers of a small build, for tests.

use super::{DatasetFacts, Surroundings};
use imgcalc_shared::dataset::{Splits, Truth};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::format::Size;

/// A thousand square grey images with sides of `side` pixels, on CPU workers.
pub(crate) fn surroundings(side: u32) -> Surroundings {
    let dataset = DatasetFacts {
        digest: Digest::of(b"d"),
        size: Size::square(side),
        channels: 1,
        classes: 10,
        splits: Splits {
            train: 800,
            validation: 200,
            test: 0,
        },
        has_jpeg_files: false,
        source: Default::default(),
        has_avif: true,
        truth: Truth::Classes,
        labels: Vec::new(),
    };
    Surroundings {
        faster: Default::default(),
        base: "file:///b".into(),
        dataset,
        hardware: "cpu".into(),
        script: None,
        weights: None,
        shelf: Vec::new(),
        sources: Default::default(),
        model: None,
    }
}

/// A spec with the required fields and these.
#[cfg(test)]
pub(crate) fn parse(more: &str) -> Result<super::Spec, super::SpecError> {
    super::Spec::parse(&format!("name = 'n'\nbase = 'b'\ndataset = 'd'\n{more}"))
}
