//! Tries the model itself in fewer bits, on smaller pictures, and with scaled decoding.

use imgcalc_shared::task::{CascadeStep, FasterStep, LastStep, Outcome};

use super::images_for_choosing;
use super::tasks::optional;
use crate::confirm::binomial;
use crate::methods::model::runs::{Run, Runner};
use crate::plan::pending::Pending;

/// Maximum number of images on which the model is calibrated.
const CALIBRATED: u32 = 64;
/// A variant that loses this many times what is allowed is not tested.
pub(super) const HOPELESS: f64 = 3.0;
/// The numbers of images after which a variant may be given up.
const LOOKS: [u32; 3] = [32, 128, 256];

/// The model as it is, and then its variants by how far they move the outputs. One that clearly loses more than `loss_max` is
/// given up before it has seen all images for choosing.
pub(crate) fn variants<'a>(
    runner: &mut Runner<'_, '_, 'a>,
    lighten: FasterStep,
    loss_max: Option<f64>,
    left_out: &mut Vec<String>,
) -> Result<Vec<(LastStep, Run<'a>)>, Pending> {
    let chosen = images_for_choosing(runner);
    let wants_float16 = matches!(lighten, FasterStep::Lighten { float16: true, .. });
    let mut lasts = vec![LastStep::default()];
    let mut can_scale = false;
    if let Some(Outcome::Lightened(found)) =
        optional(runner.for_speed(lighten, 0..CALIBRATED.min(chosen.end)), left_out)?
    {
        let numbers = if wants_float16 { "float16" } else { "int8" };
        left_out.extend(
            found
                .refusal
                .iter()
                .map(|why| format!("the model in {numbers} ({why})")),
        );
        lasts.extend(found.shrinks.iter().map(|&percent| LastStep {
            shrink: Some(percent),
            ..LastStep::default()
        }));
        if found.int8.is_some() || found.float16.is_some() {
            lasts.extend(lasts.clone().into_iter().map(|last| LastStep {
                int8: found.int8.clone(),
                float16: found.float16.clone(),
                ..last
            }));
        }
        can_scale = found.scaled_jpeg;
    }
    let mut found = try_lasts(runner, lasts, loss_max)?;
    if can_scale {
        let hopeful = found.iter().filter(|(_, run)| is_hopeful(runner, run));
        let scaled = hopeful.map(|(last, _)| LastStep {
            scaled_jpeg: true,
            ..last.clone()
        });
        let scaled = scaled.collect();
        found.extend(try_lasts(runner, scaled, loss_max)?);
    }
    let distance = |run: &Run| run.rows.iter().map(|row| row.distance).sum::<f64>();
    found[1..].sort_by(|(_, a), (_, b)| {
        let by_images = b.images.len().cmp(&a.images.len());
        by_images.then(distance(a).total_cmp(&distance(b)))
    });
    Ok(found)
}

/// Whether the variant with this run on the images for choosing may be worth a test.
pub(super) fn is_hopeful(runner: &Runner, run: &Run) -> bool {
    let request = runner.confirming.request;
    run.images == images_for_choosing(runner)
        && run.effect(runner.setup, request.measure).loss <= HOPELESS * request.lose
}

fn try_lasts<'a>(
    runner: &mut Runner<'_, '_, 'a>,
    lasts: Vec<LastStep>,
    loss_max: Option<f64>,
) -> Result<Vec<(LastStep, Run<'a>)>, Pending> {
    let chosen = images_for_choosing(runner);
    let has_variant = lasts.iter().any(|last| *last != LastStep::default());
    let looks = LOOKS.iter().filter(|_| loss_max.is_some() && has_variant);
    let mut ends = Vec::from_iter(looks.map(|images| chosen.start.saturating_add(*images)));
    ends.retain(|end| *end < chosen.end);
    ends.push(chosen.end);
    let step = |last: &LastStep| CascadeStep::Last(last.clone(), None);
    let runs = runner.try_part(lasts.iter().map(step).collect(), &chosen, chosen.start..ends[0])?;
    let mut found = Vec::from_iter(lasts.into_iter().zip(runs));
    for pair in ends.windows(2) {
        let goes_on = |run: &Run| {
            let effect = run.effect(runner.setup, runner.confirming.request.measure);
            let images = run.images.len() as f64;
            let lost = (effect.loss.min(effect.changed).max(0.0) * images).round();
            run.images.end == pair[0]
                && loss_max.is_none_or(|most| binomial::interval(lost, images)[0] <= most)
        };
        let going_on = Vec::from_iter(found.iter_mut().filter(|(_, run)| goes_on(run)));
        if going_on.is_empty() {
            break;
        }
        let steps = going_on.iter().map(|(last, _)| step(last)).collect();
        let runs = runner.try_part(steps, &chosen, pair[0]..pair[1])?;
        for ((_, run), next) in going_on.into_iter().zip(runs) {
            run.images.end = next.images.end;
            run.parts.extend(next.parts);
            run.rows.extend(next.rows);
        }
    }
    Ok(found)
}
