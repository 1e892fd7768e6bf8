//! The tasks of a search for a faster model. Only the last, which time the result, depend on the limits and on the table of labels.

use imgcalc_shared::dataset::ObjectRef;
use imgcalc_shared::format::Format;
use std::ops::Range;

use imgcalc_shared::profile::class_has_gpu;
use imgcalc_shared::task::{
    BatchTimes, CascadeStep, Conditions, FasterStep, LastStep, ModelStep, Outcome, StepCost, StepTime,
};

use super::super::{Pending, all, both};
use super::runs::{Run, Runner};
use super::speedup::{self, Steps};
use super::students::{self, Trials, flat, optional};
use super::{buckets, rounds};
use crate::confirm::cascade::WORTHWHILE;
use crate::confirm::faster::price::Usage;
use crate::confirm::faster::{Faster, TriedVariant};
use crate::confirm::model::Effect;

/// Maximum numbers of images on which the model is calibrated, steps are timed, and formats are screened.
const CALIBRATED: u32 = 64;
const TIMED: u32 = 32;
const SCREENED: u32 = 512;
/// Those of converted files.
pub(super) const FACTORS: [u16; 3] = [6, 14, 32];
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
    let mut left_out = Vec::new();
    let trials = if faster.students.is_empty() {
        Ok(Trials::default())
    } else if faster.is_measured {
        rounds::search(runner, faster, &chosen)
    } else {
        buckets::search(runner, faster)
    };
    let variants = variants(runner, faster, &chosen, &mut left_out);
    let converts = !faster.students.is_empty()
        && setup.model.has_probabilities()
        && request.lose * f64::from(request.images.total()) >= LOST_IMAGES_MIN
        && (!faster.is_measured || trials.as_ref().is_ok_and(|own| !own.hardly_decode));
    let format = if converts {
        screen(runner, &chosen)
    } else {
        flat(setup, setup.block, FACTORS[0])
    };
    let (mut trials, (variants, format)) = both(trials, both(variants, format))?;
    trials.left_out.extend(left_out);
    let files = export(runner, &mut trials, format)?;
    let on_pixels: Vec<CascadeStep> = files.iter().cloned().map(CascadeStep::Student).collect();
    let students = if faster.is_measured {
        files.iter().cloned().map(CascadeStep::ScaledStudent).collect()
    } else {
        on_pixels.clone()
    };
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
    let costs = price(runner, Purpose::Choice, faster, timed.collect(), converted, TIMED);
    let (mut choosing, (mut costs, conditions)) = both(choosing, costs)?;
    let of_variants = costs.split_off(students.len());
    let usage = Usage {
        at_once: if faster.is_measured {
            faster.at_once() as usize
        } else {
            1
        },
        decoders: conditions.decoders,
    };
    let mut steps = Steps {
        format,
        files,
        is_disturbed: conditions.is_disturbed() || trials.is_disturbed,
        trials,
        costs,
        usage,
        lasts: Vec::new(),
        variants: Vec::new(),
    };
    let mut fastest = f64::INFINITY;
    for ((last, run), cost) in variants.into_iter().zip(of_variants) {
        let Effect { loss, changed, .. } = run.effect(setup, request.measure);
        steps.variants.push(TriedVariant {
            last: last.clone(),
            net_us: cost.net.image_us(),
            changed,
            loss,
        });
        let decoding_us = if faster.is_measured { cost.first_us } else { 0.0 };
        let time_us = usage.total_us(decoding_us, cost.net.mean_us(usage.at_once, 1.0));
        // A riskier variant must be faster than all safer ones.
        if steps.lasts.is_empty() || loss <= HOPELESS * request.lose && time_us <= WORTHWHILE * fastest {
            fastest = time_us;
            steps.lasts.push(last);
            steps.costs.push(cost);
            choosing.push(run);
        }
    }
    let unscaled = |format: Option<Format>| {
        steps
            .lasts
            .iter()
            .map(move |last| CascadeStep::Last(last.unscaled(), format))
    };
    let mut tested = students;
    tested.extend(
        steps
            .lasts
            .iter()
            .map(|last| CascadeStep::Last(last.clone(), None)),
    );
    if faster.is_measured {
        tested.extend(on_pixels.into_iter().chain(unscaled(None)));
    }
    tested.extend(converted.into_iter().flat_map(|format| unscaled(Some(format))));
    runner.confirming.ahead = Default::default();
    let tested = try_each_once(
        runner,
        &tested,
        chosen.end..chosen.end.saturating_add(request.images.total()),
    )?;
    let found = speedup::of(runner, faster, &steps, &choosing, &tested)?;
    runner.confirming.draft.findings.faster = Some(found);
    Ok(())
}

/// One run for each step, also if some are equal.
fn try_each_once<'a>(
    runner: &mut Runner<'_, '_, 'a>,
    steps: &[CascadeStep],
    images: Range<u32>,
) -> Result<Vec<Run<'a>>, Pending> {
    let mut distinct: Vec<CascadeStep> = Vec::new();
    let mut places = Vec::new();
    for step in steps {
        let place = distinct.iter().take_while(|other| *other != step).count();
        distinct.extend((place == distinct.len()).then(|| step.clone()));
        places.push(place);
    }
    let runs = runner.try_steps(distinct, images)?;
    Ok(places.into_iter().map(|place| runs[place].clone()).collect())
}

/// What prices are for. That matters only to a build that has moved to another hardware class.
#[derive(Clone, Copy)]
pub(super) enum Purpose {
    /// Which students learn on. New prices could start other trainings, so the first ones stay.
    Search,
    /// Which steps are chosen. They are priced on the class that times the result.
    Choice,
}

/// The students come first, and then the model as it is.
pub(super) fn price(
    runner: &mut Runner,
    purpose: Purpose,
    faster: &Faster,
    steps: Vec<CascadeStep>,
    format: Option<Format>,
    images: u32,
) -> Result<(Vec<StepCost>, Conditions), Pending> {
    let students = steps.iter().filter_map(CascadeStep::student).count();
    let step = |class: &str| {
        let steps = steps.clone();
        let hardware = class.into();
        if faster.is_measured {
            FasterStep::Price {
                steps,
                format,
                hardware,
            }
        } else {
            FasterStep::Time {
                steps,
                format,
                hardware,
            }
        }
    };
    let images = 0..images.min(runner.setup.first_tested);
    let class = match purpose {
        Purpose::Choice => runner.class(),
        Purpose::Search => runner.confirming.draft.class_for(runner.class(), |class| {
            let step = ModelStep::Faster(step(class));
            vec![runner.task(
                &runner.setup.model.like_formats(),
                step,
                images.clone(),
                Vec::new(),
            )]
        }),
    };
    match runner.for_speed(step(class), images)? {
        Outcome::StepCosts { rows, conditions } => Ok((rows.clone(), *conditions)),
        Outcome::StepTimes { rows } => {
            let cost = |(at, time): (usize, &StepTime)| {
                let later_us = if at < students { time.source_us } else { 0.0 };
                StepCost {
                    first_us: rows[students].source_us + later_us,
                    later_us,
                    converted_us: time.converted_us,
                    net: BatchTimes::each(time.net_us),
                }
            };
            Ok((rows.iter().enumerate().map(cost).collect(), Conditions::default()))
        }
        _ => Err(Pending::Waits),
    }
}

/// The model as it is, and then its variants by how far they move the outputs.
fn variants<'a>(
    runner: &mut Runner<'_, '_, 'a>,
    faster: &Faster,
    chosen: &Range<u32>,
    left_out: &mut Vec<String>,
) -> Result<Vec<(LastStep, Run<'a>)>, Pending> {
    let setup = runner.setup;
    let request = runner.confirming.request;
    // ONNX Runtime has no convolution in int8 for a GPU.
    let is_for_gpu = faster.is_measured && class_has_gpu(&request.hardware);
    let step = FasterStep::Lighten {
        int8: faster.int8 && !is_for_gpu,
        float16: faster.int8 && is_for_gpu,
        scaled_jpeg: faster.is_measured,
    };
    let mut lasts = vec![LastStep::default()];
    let mut can_scale = false;
    if let Some(Outcome::Lightened(found)) =
        optional(runner.for_speed(step, 0..CALIBRATED.min(chosen.end)), left_out)?
    {
        let numbers = if is_for_gpu { "float16" } else { "int8" };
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
    let mut tried = |lasts: Vec<LastStep>| {
        let steps = lasts.iter().map(|last| CascadeStep::Last(last.clone(), None));
        let runs = runner.try_steps(steps.collect(), chosen.clone())?;
        Ok(lasts.into_iter().zip(runs))
    };
    let mut found: Vec<_> = tried(lasts)?.collect();
    if can_scale {
        let hopeful = found
            .iter()
            .filter(|(_, run)| run.effect(setup, request.measure).loss <= HOPELESS * request.lose);
        let scaled = hopeful.map(|(last, _)| LastStep {
            scaled_jpeg: true,
            ..last.clone()
        });
        found.extend(tried(scaled.collect())?);
    }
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
        optional(
            students::export(runner, trial, format.quant().factor()),
            &mut trials.left_out,
        )
    }))?;
    let mut files = Vec::new();
    for (trial, file) in std::mem::take(&mut trials.finished).into_iter().zip(outcomes) {
        if let Some(file) = file {
            files.push(file);
            trials.finished.push(trial);
        }
    }
    Ok(files)
}
