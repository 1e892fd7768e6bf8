//! Whether a model answers a sample of converted images as it does their sources.

use crate::run::worker_program;
use anyhow::Context;
use imgcalc_client::units::{grouped, percent};
use imgcalc_codec::Picture;
use imgcalc_coordinator::view::BuildView;
use imgcalc_data::decode;
use imgcalc_planning::confirm::binomial::interval;
use imgcalc_planning::confirm::mean;
use serde::Serialize;

/// The field names are part of the public interface.
#[derive(Debug, Serialize)]
pub(super) struct Answers {
    images: usize,
    changed: usize,
    /// The images whose answers change.
    names: Vec<String>,
    /// The mean loss, if an answer can change in part.
    loss: Option<f64>,
    /// The two-sided 95 % interval of that, or else of the share that changes.
    interval: [f64; 2],
    /// The largest share that agrees with the build; `None` if it has promised nothing.
    allowed: Option<f64>,
    /// Whether the whole interval is above that.
    pub(super) contradicts: bool,
}

/// `sample` has the name of each image, and the model's inputs from its source and from its result. It blocks.
pub(super) fn compare(view: &BuildView, sample: &[(String, [Picture; 2])]) -> anyhow::Result<Answers> {
    let build = &view.build;
    let setup = build
        .model()
        .with_context(|| format!("build {} has no model", view.id))?;
    let folder = tempfile::tempdir().context("cannot create a folder in TMPDIR")?;
    for (pair, (_, inputs)) in sample.iter().enumerate() {
        for (side, input) in ["before", "after"].into_iter().zip(inputs) {
            std::fs::write(
                folder.path().join(format!("{pair}-{side}.png")),
                decode::png(input)?,
            )
            .context("cannot write the model's inputs to TMPDIR")?;
        }
    }
    let facts = (build.dataset, setup.model.like_formats(), build.gallery_images());
    let options = [
        ("base", build.base.clone()),
        ("build", serde_json::to_string(&facts)?),
        ("pairs", sample.len().to_string()),
    ];
    let losses: Vec<f64> = worker_program::ask("compare-pairs", options, folder.path())?;
    let names = sample
        .iter()
        .zip(&losses)
        .filter(|(_, loss)| **loss > 0.0)
        .map(|((name, _), _)| name.clone());
    let mut answers = Answers::new(sample.len(), names.collect(), allowed(view));
    if setup.model.partial_loss().is_some() {
        answers.loss = Some(losses.iter().sum::<f64>() / losses.len() as f64);
        answers.interval = mean::interval(&losses);
        answers.contradicts = answers
            .allowed
            .is_some_and(|allowed| answers.interval[0] > allowed);
    }
    Ok(answers)
}

/// With labels, the margin is one of accuracy, and more answers than that may change: as many as with any finalist that holds.
fn allowed(view: &BuildView) -> Option<f64> {
    let request = view.build.confirmation()?;
    if request.counts_changes() {
        return Some(request.lose);
    }
    let found = view.plan().findings.confirmation?;
    let model = found.model.as_ref()?;
    let images = f64::from(found.images);
    let holding = found.finalists.iter().filter(|one| one.is_usable());
    let most = holding
        .filter_map(|one| Some(model.effect(one.name)?.changed))
        .reduce(f64::max)?;
    Some(interval((most * images).round(), images)[1].max(request.lose))
}

impl Answers {
    fn new(images: usize, names: Vec<String>, allowed: Option<f64>) -> Answers {
        let interval = interval(names.len() as f64, images as f64);
        Answers {
            images,
            changed: names.len(),
            names,
            loss: None,
            interval,
            allowed,
            contradicts: allowed.is_some_and(|allowed| interval[0] > allowed),
        }
    }

    pub(super) fn sentence(&self) -> String {
        let [changed, images] = [self.changed, self.images].map(|count| grouped(count as u64));
        let [low, high] = self.interval.map(Some).map(percent);
        let loss = self.loss.map_or(String::new(), |_| {
            format!(", with a mean loss of {}", percent(self.loss))
        });
        let verb = if self.contradicts {
            "contradicts"
        } else {
            "does not contradict"
        };
        let verdict = self.allowed.map_or("The build has promised nothing".into(), |_| {
            format!("That {verb} the build, which allows {}", percent(self.allowed))
        });
        format!(
            "The model's answer changes for {changed} of {images} random images{loss} (95 % interval: {low} to {high}). {verdict}."
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_interval_above_the_margin_contradicts_it() {
        let of = |changed: usize, images: usize, allowed| {
            Answers::new(images, vec![String::new(); changed], allowed)
        };
        assert!(!of(7, 300, Some(0.01)).contradicts);
        assert_eq!(
            of(8, 300, Some(0.01)).sentence(),
            "The model's answer changes for 8 of 300 random images (95 % interval: 1.2 % to 5.2 %). That contradicts the build, which allows 1.0 %."
        );
        assert!(!of(300, 300, None).contradicts);
        assert_eq!(of(0, 0, Some(0.01)).interval, [0.0, 1.0]);
    }
}
