//! Chooses what is kept of each kind of prediction.

#[cfg(test)]
mod tests;

use imgcalc_infer::prediction::{best_labels, best_scores, input_extent};
use imgcalc_infer::{Answered, Details, Prediction};
use imgcalc_jobs::predict::{Extras, Finding, KeptAnswer, KeptObject, stretched_mask};
use imgcalc_shared::detection::Detection;
use imgcalc_shared::format::Size;
use imgcalc_shared::model::Answer;
use imgcalc_shared::package::Package;

const BEST_KEPT: usize = Extras::BEST_KEPT;

/// The error is the text of the image's row.
pub(super) fn of(
    answer: Answered,
    details: Details,
    package: &Package,
    has_full_masks: bool,
) -> Result<KeptAnswer, String> {
    of_step(
        answer.prediction,
        &answer.step.to_string(),
        details,
        package,
        has_full_masks,
    )
}

/// The same for a step with this name.
pub(super) fn of_step(
    prediction: Prediction,
    step: &str,
    details: Details,
    package: &Package,
    has_full_masks: bool,
) -> Result<KeptAnswer, String> {
    let log_sum = details.shortlist.as_ref().and_then(|shortlist| shortlist.log_sum);
    let shortlist = details.shortlist.filter(|_| package.answer() == Answer::Objects);
    let mut floor = shortlist.as_ref().map(|shortlist| shortlist.floor);
    let prediction = shortlist.map_or(prediction, |shortlist| shortlist.objects);
    // A model's outputs have been checked, but not a student's, nor what is computed from them.
    if !prediction.is_finite() {
        return Err("a score or a position is not a finite number; check --mean, --std and --range".into());
    }
    let finding = match prediction {
        Prediction::Probabilities(all) => match package
            .model
            .as_ref()
            .filter(|model| model.answer() == Answer::Labels)
        {
            Some(model) => {
                let (scores, lowest) = best_labels(&all, BEST_KEPT, model);
                floor = Some(lowest);
                Finding::Classes(scores)
            }
            None => Finding::Classes(best_scores(&all, BEST_KEPT)),
        },
        Prediction::Objects(..) => Finding::Objects(
            objects(&prediction, package, details.size.filter(|_| has_full_masks)),
            details.size,
        ),
        Prediction::Vector(values) | Prediction::Numbers(values, _) => Finding::Vector { values },
        Prediction::Regions(map) => Finding::Regions {
            runs: map.runs(),
            size: map.size,
            extent: map.edges,
        },
        Prediction::Text(symbols, _) => Finding::Text(symbols),
    };
    let mut answer = KeptAnswer::new(&finding, floor, step, package, has_full_masks);
    if let Some(log_sum) = log_sum {
        answer.note_log_sum(log_sum);
    }
    Ok(answer)
}

/// With full masks if they are given the size of their image.
fn objects(prediction: &Prediction, package: &Package, mask_size: Option<Size>) -> Vec<KeptObject> {
    let full_mask = |at: usize| {
        let size = mask_size?;
        let (grid, pixels) = prediction.part(at)?.bitmap()?;
        Some(stretched_mask(
            size,
            input_extent(package, size)?,
            grid,
            |row, column| pixels[row * grid.width as usize + column],
        ))
    };
    let keep = |(at, object): (usize, &Detection)| KeptObject {
        class: object.class,
        score: object.score,
        edges: object.edges,
        mask: object.mask,
        full_mask: full_mask(at),
        points: prediction
            .part(at)
            .filter(|_| object.mask.is_none())
            .map(|part| part.points.clone()),
    };
    prediction.objects().iter().enumerate().map(keep).collect()
}
