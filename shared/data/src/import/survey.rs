//! Shows how a source is understood, without writing anything.

use super::open_source;
use super::plan::Plan;
use crate::files::image_file;
use crate::sources::loaded;
use crate::sources::options::Options;
use crate::sources::source::{Part, Source};
use crate::{Base, Observer};
use imgcalc_shared::dataset::{Note, Skipped, Splits};
use imgcalc_shared::detection::BoxStatistics;
use imgcalc_shared::fit::Fit;
use imgcalc_shared::format::Size;
use rayon::prelude::*;
use serde::Serialize;
use std::collections::BTreeMap;

/// Number of images that are decoded.
const SAMPLE: usize = 16;
/// Number of examples from the training images; the other splits give half as many.
const EXAMPLES: usize = 4;
/// Maximum number of left-out images that a dry run lists.
const SKIPPED_MAX: usize = 100;

#[derive(Clone, Copy, Debug)]
pub struct Survey {
    /// The images of the source's own splits. Those of no split count as training images.
    pub images: Splits,
    pub classes: u32,
    /// The size of a typical image.
    pub size: Size,
    /// Whether the import would be grey unless colour is requested.
    pub grey: bool,
    /// Of the training images, once they are fitted to a square; `None` without boxes.
    pub boxes: Option<BoxStatistics>,
}

/// The result that an import would have if all images could be decoded and none were a copy.
#[derive(Clone, Debug, Serialize)]
pub struct Preview {
    pub size: Size,
    pub fit: Fit,
    pub channels: u16,
    pub classes: Vec<String>,
    pub splits: Splits,
    pub source_bytes: u64,
    pub skipped_count: u64,
    pub skipped: Vec<Skipped>,
    pub notes: Vec<Note>,
    /// Reasons to doubt that the dataset is what the user meant.
    pub warnings: Vec<Note>,
    pub examples: Vec<Example>,
}

/// One sample of a source.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Example {
    pub name: String,
    pub split: &'static str,
    /// Its class, or the classes of its boxes.
    pub classes: Vec<String>,
    pub group: Option<String>,
}

/// Lists a source and decodes a few of its images.
pub fn survey(base: &Base, options: &Options) -> anyhow::Result<Survey> {
    let source = open_source(options, base.folder(), true, &())?;
    let [train, validation, test] = source.candidates.each_ref().map(|all| all.len() as u32);

    let objects = |index| {
        source.pixels.instances(
            Part::Main,
            index,
            options.size.unwrap_or(source.size),
            options.fit.unwrap_or_default(),
        )
    };
    let objects: Vec<_> = (0..train)
        .map_while(objects)
        .map(|(instances, _)| instances)
        .collect();
    Ok(Survey {
        boxes: BoxStatistics::of(&objects),
        images: Splits {
            train,
            validation,
            test,
        },
        classes: source.classes.len() as u32,
        size: typical_size(&source).unwrap_or(source.size),
        grey: source.grey,
    })
}

/// The class of each validation and test image, by its name, even if the training images have none. Others may be listed too.
pub fn held_out_classes(base: &Base, options: &Options) -> anyhow::Result<BTreeMap<String, String>> {
    let options = Options {
        keeps_splits: true,
        ignores_training_folders: true,
        ..options.clone()
    };
    let source = open_source(&options, base.folder(), true, &())?;
    let candidates = source.candidates.iter().flatten();
    Ok(candidates
        .map(|one| (one.name.clone(), source.classes[usize::from(one.label)].clone()))
        .collect())
}

/// A dry run. `base` is the folder of the base, which may lie inside the source.
pub fn preview(
    base: Option<std::path::PathBuf>,
    options: &Options,
    observer: &dyn Observer,
) -> anyhow::Result<Preview> {
    let source = open_source(options, base, true, observer)?;
    let shape = source.shape(options)?;
    let plan = Plan::of(&source, options, None)?;
    let [train, validation, test] = plan.splits.each_ref().map(|split| split.len() as u32);
    let mut findings = source.findings.clone();
    let sizes = sizes(&source);
    let distorted = sizes
        .iter()
        .filter_map(|&(name, size)| Some((name, loaded::distortion(size, shape)?)));
    for (name, remark) in distorted {
        findings.notes.add(
            &format!("of {} images that were tried, {}", sizes.len(), remark.what()),
            name,
        );
    }
    source.check_store()?;
    let splits = Splits {
        train,
        validation,
        test,
    };
    let has_boxes = plan.ids().next().is_some_and(|(part, index)| {
        source
            .pixels
            .instances(part, index, shape.size, shape.fit)
            .is_some()
    });
    if options.continues.is_none() {
        super::check_trainable(
            &source.classes,
            has_boxes,
            splits,
            source.skipped.len() as u64,
            options,
        )
        .map_err(|error| findings.explain(error))?;
    }
    if !has_boxes {
        let labels = Vec::from_iter(
            plan.ids()
                .map(|(part, index)| source.candidate(part, index).label),
        );
        findings.notes.0.extend(super::taker::missing_classes(
            &source.classes,
            |images| labels[images].iter().copied().collect(),
            splits,
        ));
    }
    Ok(Preview {
        size: shape.size,
        fit: shape.fit,
        channels: shape.channels,
        classes: source.classes.clone(),
        splits,
        source_bytes: plan
            .ids()
            .map(|(part, index)| source.candidate(part, index).bytes)
            .sum(),
        skipped_count: source.skipped.len() as u64,
        skipped: source.skipped.iter().take(SKIPPED_MAX).cloned().collect(),
        notes: findings.notes.0,
        warnings: [findings.warnings.0, plan.warnings.clone()].concat(),
        examples: examples(&source, &plan),
    })
}

/// The first few samples of each split.
pub(super) fn examples(source: &Source, plan: &Plan) -> Vec<Example> {
    let mut examples = Vec::new();
    for ((split, &part), indices) in Part::ALL.into_iter().zip(&plan.parts).zip(&plan.splits) {
        for &index in indices.iter().take(if split == Part::Main {
            EXAMPLES
        } else {
            EXAMPLES / 2
        }) {
            let candidate = source.candidate(part, index);
            let boxes = source.pixels.instances(part, index, source.size, Fit::Stretch);
            let labels = boxes.map_or(vec![candidate.label], |(boxes, _)| {
                boxes.iter().map(|one| one.class).collect()
            });
            let labels = std::collections::BTreeSet::from_iter(labels);
            examples.push(Example {
                name: candidate.name.clone(),
                split: split.name(),
                classes: labels
                    .into_iter()
                    .map(|label| source.classes[usize::from(label)].clone())
                    .collect(),
                group: candidate.group.map(|group| source.groups[group as usize].clone()),
            });
        }
    }
    examples
}

/// The median height and width of a few images; `None` if none can be read.
pub(super) fn typical_size(source: &Source) -> Option<Size> {
    let sizes = sizes(source);
    let median = |side: fn(Size) -> u32| {
        let mut sides = Vec::from_iter(sizes.iter().map(|(_, size)| side(*size)));
        sides.sort_unstable();
        sides.get(sides.len() / 2).copied()
    };
    source.pixels.own_size().or_else(|| {
        Some(Size {
            height: median(|size| size.height)?,
            width: median(|size| size.width)?,
        })
    })
}

/// The names and sizes of a few training images from all over the source.
fn sizes(source: &Source) -> Vec<(&str, Size)> {
    let main = &source.candidates[Part::Main as usize];
    let is_there = |index: &u32| source.pixels.is_readable(Part::Main, *index);
    let readable = Vec::from_iter((0..main.len() as u32).filter(is_there));
    let sample = readable
        .par_iter()
        .step_by(readable.len().div_ceil(SAMPLE).max(1));
    let size = |&index: &u32| {
        let decoded = image_file::decode(&source.pixels.file(Part::Main, index)?, None, None).ok()?;
        Some((&*main[index as usize].name, decoded.source_size))
    };
    sample.filter_map(size).collect()
}
