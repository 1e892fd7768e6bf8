//! Reads the images on which a report draws a detector's boxes. They come straight from the base.

use crate::report::{Examples, Scene};
use imgcalc_data::show::{Gallery, Stored};
use imgcalc_planning::build::Build;
use imgcalc_planning::explore::{Answer, Findings, Recommendation, TrainedLink};
use imgcalc_shared::detection::{Detected, Instance};
use imgcalc_shared::task::Input;
use std::cell::LazyCell;
use tokio::task::block_in_place;

/// Examples for the most accurate recommended format that was trained, and for JPEG. None for a classifier.
pub(super) fn of(
    build: &Build,
    findings: &Findings,
    answer: &Answer,
    recommendations: &[Recommendation],
) -> Vec<Examples> {
    let rank = |link: &TrainedLink| {
        let mut recommended = recommendations.iter().filter_map(|one| one.best);
        (
            recommended.any(|best| best.format == link.link.format),
            link.trained.accuracy,
        )
    };
    let links = findings.chain().links.iter().map(|link| (rank(link), link));
    let best = links.max_by(|(a, _), (b, _)| a.0.cmp(&b.0).then(a.1.total_cmp(&b.1)));
    let format = best.map(|(_, TrainedLink { link, trained, .. })| {
        (link.format.to_string(), Stored::Format(link.format), trained)
    });
    let jpeg = answer.reference().and_then(|baseline| {
        Some(match build.baseline_input(baseline.files) {
            Input::Encoded(encoding) => (
                baseline.files.to_string(),
                Stored::File(encoding),
                findings.files_trained.get(&encoding)?,
            ),
            Input::Pixels | Input::Format(_) => (
                "the dataset's pixels".into(),
                Stored::Pixels,
                findings.pixels.as_ref()?,
            ),
        })
    });
    // A classifier's report does not need the base.
    let opened = LazyCell::new(|| -> anyhow::Result<_> {
        let gallery = Gallery::open(&build.base, &build.dataset)?;
        let instances = gallery.instances()?;
        Ok((gallery, instances))
    });
    let words = |error: &anyhow::Error| format!("{error:#}");
    let all = format
        .into_iter()
        .chain(jpeg)
        .filter_map(|(name, stored, trained)| {
            let detected = trained.detected.as_deref()?;
            let scenes = block_in_place(|| {
                let (gallery, instances) = opened.as_ref().map_err(words)?;
                scenes(gallery, instances, stored, detected).map_err(|error| words(&error))
            });
            Some(Examples { stored: name, scenes })
        });
    all.collect()
}

fn scenes(
    gallery: &Gallery,
    instances: &[Vec<Instance>],
    stored: Stored,
    detected: &Detected,
) -> anyhow::Result<Vec<Scene>> {
    let manifest = gallery.manifest();
    let name = |class: u16| {
        manifest
            .classes
            .get(usize::from(class))
            .cloned()
            .unwrap_or_default()
    };
    let validation = (0..).zip(instances).skip(manifest.splits.train as usize);
    let mut scenes = Vec::new();
    for ((image, truth), found) in validation.zip(&detected.examples) {
        scenes.push(Scene {
            png: gallery.show(image, &[stored])?.remove(0).png,
            size: manifest.size,
            truth: truth.iter().map(|one| (one.clone(), name(one.class))).collect(),
            found: found.iter().map(|one| (one.clone(), name(one.class))).collect(),
        });
    }
    Ok(scenes)
}
