//! The tasks of a search for a faster model. None depends on the table of labels, so filling it in repeats no work.

use imgcalc_shared::dataset::ObjectRef;
use imgcalc_shared::format::Format;
use std::ops::Range;

use imgcalc_shared::task::{CascadeStep, FasterStep, LastStep, Outcome};

use super::super::{Pending, all, both};
use super::runs::{Run, Runner};
use super::speedup::{self, Steps};
use super::students::{self, Trials, flat, optional};
use crate::confirm::cascade::WORTHWHILE;
use crate::confirm::faster::{Faster, TriedVariant};
use crate::confirm::model::Effect;

/// Maximum numbers of images on which the model is calibrated, steps are timed, and formats are screened.
const CALIBRATED: u32 = 64;
const TIMED: u32 = 32;
const SCREENED: u32 = 512;
/// Those of converted files.
const FACTORS: [u16; 3] = [6, 14, 32];
/// Without labels, a format may use up this share of the allowed loss. With them, few changes are losses.
const FORMAT_SHARE: f64 = 0.25;
/// Testing converted files too widens the bounds. That is done only if the allowed loss amounts to this many images.
const LOST_IMAGES_MIN: f64 = 8.0;
/// A variant that loses this many times what is allowed is not tested.
const HOPELESS: f64 = 3.0;

pub(super) fn plan<'a>(runner: &mut Runner<'_, '_, 'a>, faster: &'a Faster) -> Result<(), Pending> {
    let setup = runner.setup;
    let request = runner.confirming.request;
    let chosen = setup.first_tested.saturating_sub(request.search_images.total())..setup.first_tested;
    let converts =
        !faster.students.is_empty() && request.lose * f64::from(request.images.total()) >= LOST_IMAGES_MIN;
    let mut left_out = Vec::new();
    let trials = students::search(runner, faster);
    let variants = variants(runner, faster, &chosen, &mut left_out);
    let format = if converts {
        screen(runner, &chosen)
    } else {
        flat(setup, setup.block, FACTORS[0])
    };
    let (mut trials, (variants, format)) = both(trials, both(variants, format))?;
    trials.left_out.extend(left_out);
    let files = export(runner, &mut trials, format)?;
    let students: Vec<CascadeStep> = files.iter().cloned().map(CascadeStep::Student).collect();
    let choosing = if students.is_empty() {
        Ok(Vec::new())
    } else {
        runner.try_steps(students.clone(), chosen.clone())
    };
    let converted = (converts && !students.is_empty()).then_some(format);
    let timed = students.iter().cloned().chain(
        variants
            .iter()
            .map(|(last, _)| CascadeStep::Last(last.clone(), None)),
    );
    let step = FasterStep::Time {
        steps: timed.collect(),
        format: converted,
        hardware: request.hardware.clone(),
    };
    let times = runner.for_speed(step, 0..TIMED.min(setup.first_tested));
    let (mut choosing, Outcome::StepTimes { rows }) = both(choosing, times)? else {
        return Err(Pending::Waits);
    };
    let (of_students, of_variants) = rows.split_at(students.len());
    let mut steps = Steps {
        format,
        files,
        trials,
        times: of_students.into(),
        lasts: Vec::new(),
        variants: Vec::new(),
    };
    let mut fastest = f64::INFINITY;
    for ((last, run), &time) in variants.into_iter().zip(of_variants) {
        let Effect { loss, changed, .. } = run.effect(setup, request.measure);
        steps.variants.push(TriedVariant {
            last: last.clone(),
            net_us: time.net_us,
            changed,
            loss,
        });
        // A riskier variant must be faster than all safer ones.
        if steps.lasts.is_empty() || loss <= HOPELESS * request.lose && time.net_us <= WORTHWHILE * fastest {
            fastest = time.net_us;
            steps.lasts.push(last);
            steps.times.push(time);
            choosing.push(run);
        }
    }
    let paths = [None].into_iter().chain(converted.map(Some));
    let lasts = paths.flat_map(|format| {
        steps
            .lasts
            .iter()
            .map(move |last| CascadeStep::Last(last.clone(), format))
    });
    runner.confirming.ahead = Default::default();
    let tested = runner.try_steps(
        students.into_iter().chain(lasts).collect(),
        chosen.end..chosen.end.saturating_add(request.images.total()),
    )?;
    runner.confirming.draft.findings.faster = Some(speedup::of(runner, faster, &steps, &choosing, &tested));
    Ok(())
}

/// The model as it is, and then its variants by how far they move the outputs.
fn variants<'a>(
    runner: &mut Runner<'_, '_, 'a>,
    faster: &Faster,
    chosen: &Range<u32>,
    left_out: &mut Vec<String>,
) -> Result<Vec<(LastStep, Run<'a>)>, Pending> {
    let mut lasts = vec![LastStep::default()];
    if let Some(Outcome::Lightened(found)) = optional(
        runner.for_speed(
            FasterStep::Lighten { int8: faster.int8 },
            0..CALIBRATED.min(chosen.end),
        ),
        left_out,
    )? {
        left_out.extend(
            found
                .refusal
                .iter()
                .map(|why| format!("the model in int8 ({why})")),
        );
        lasts.extend(found.shrinks.iter().map(|&percent| LastStep {
            int8: None,
            shrink: Some(percent),
        }));
        if found.int8.is_some() {
            lasts.extend(lasts.clone().into_iter().map(|last| LastStep {
                int8: found.int8.clone(),
                ..last
            }));
        }
    }
    let runs = runner.try_steps(
        lasts
            .iter()
            .map(|last| CascadeStep::Last(last.clone(), None))
            .collect(),
        chosen.clone(),
    )?;
    let mut found: Vec<_> = lasts.into_iter().zip(runs).collect();
    let distance = |run: &Run| run.rows.iter().map(|row| row.distance).sum::<f64>();
    found[1..].sort_by(|a, b| distance(&a.1).total_cmp(&distance(&b.1)));
    Ok(found)
}

/// The coarsest format that leaves most of the allowed loss to the students.
fn screen(runner: &mut Runner, chosen: &Range<u32>) -> Result<Format, Pending> {
    let setup = runner.setup;
    let request = runner.confirming.request;
    let formats = all(FACTORS.into_iter().map(|factor| flat(setup, setup.block, factor)))?;
    let steps = formats
        .iter()
        .map(|&format| CascadeStep::Last(LastStep::default(), Some(format)));
    let runs = runner.try_steps(
        steps.collect(),
        chosen.start..chosen.end.min(chosen.start.saturating_add(SCREENED)),
    )?;
    let effects: Vec<Effect> = runs
        .iter()
        .map(|run| run.effect(setup, request.measure))
        .collect();
    // Changes are too rare to be counted for each format, but about proportional to the distance. One is added, for caution.
    let changed = effects.iter().map(|one| one.changed).sum::<f64>() + 1.0 / runs[0].images.len() as f64;
    let distance: f64 = effects.iter().map(|one| one.distance).sum();
    let allowed = request.lose
        * if setup.outputs.is_empty() {
            FORMAT_SHARE
        } else {
            1.0
        };
    Ok(formats[effects
        .iter()
        .rposition(|one| changed * one.distance <= allowed * distance)
        .unwrap_or(0)])
}

/// A package for each finished student. One that cannot be exported is removed.
fn export(runner: &mut Runner, trials: &mut Trials, format: Format) -> Result<Vec<ObjectRef>, Pending> {
    let outcomes = all(trials.finished.iter().map(|trial| {
        let step = FasterStep::Export {
            net: trial.student.net.clone(),
            classes: runner.setup.width as u16,
            training: trial.task,
            weights: trial.trained.weights.clone(),
            format: flat(runner.setup, trial.student.keep, format.quant().factor())?,
        };
        optional(runner.for_speed(step, 0..0), &mut trials.left_out)
    }))?;
    let mut files = Vec::new();
    for (trial, outcome) in std::mem::take(&mut trials.finished).into_iter().zip(outcomes) {
        if let Some(Outcome::Exported { file }) = outcome {
            files.push(file.clone());
            trials.finished.push(trial);
        }
    }
    Ok(files)
}
