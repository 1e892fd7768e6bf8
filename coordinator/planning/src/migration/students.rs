//! The searches for a faster model in versions 0.3.0 and 0.4.0.

mod buckets;
mod rounds;

use crate::methods::students::search::variants::variants;
use imgcalc_shared::format::Format;
use imgcalc_shared::task::{BatchTimes, CascadeStep, Conditions, FasterStep, Outcome, StepCost, StepTime};

use crate::methods::model::runs::Runner;
use crate::methods::students::Faster;
use crate::methods::students::price::Usage;
use crate::methods::students::sample::{Path, Sample};
use crate::methods::students::search::speedup::Steps;
use crate::methods::students::search::tasks::Trials;
use crate::methods::students::search::{
    Finalists, TIMED, choose_format, export, images_for_choosing, may_convert, speedup, test, try_students,
    with_lasts,
};
use crate::plan::pending::{Pending, both};

/// Version 0.4.0. Every variant of the model sees all images for choosing, and all finalists are tested.
pub(crate) fn plan_in_rounds<'a>(runner: &mut Runner<'_, '_, 'a>, faster: &'a Faster) -> Result<(), Pending> {
    let trials = rounds::search(runner, faster);
    let finalists = Finalists::of(runner, faster, trials, None)?;
    let taught = finalists.steps.taught();
    finalists.prove(runner, faster, taught)
}

/// Version 0.3.0. JPEG files are decoded in full, steps are timed on single images, and the time of the result is the sum of its
/// steps' times.
pub(crate) fn plan(runner: &mut Runner, faster: &Faster) -> Result<(), Pending> {
    let chosen = images_for_choosing(runner);
    let mut left_out = Vec::new();
    let trials = if faster.students.is_empty() {
        Ok(Trials::default())
    } else {
        buckets::search(runner, faster)
    };
    let lighten = FasterStep::Lighten {
        int8: faster.int8,
        float16: false,
        scaled_jpeg: false,
    };
    let variants = variants(runner, lighten, None, &mut left_out);
    let converts = may_convert(runner, faster);
    let format = choose_format(runner, converts, &chosen);
    let (mut trials, (variants, format)) = both(trials, both(variants, format))?;
    trials.left_out.extend(left_out);
    let files = export(runner, &mut trials, format)?;
    let students = Vec::from_iter(files.iter().cloned().map(CascadeStep::Student));
    let choosing = try_students(runner, &students);
    let converted = (converts && !students.is_empty()).then_some(format);
    let timed = with_lasts(&students, variants.iter().map(|(last, _)| last));
    let (mut choosing, costs) = both(choosing, price(runner, timed, converted))?;
    let mut steps = Steps {
        format,
        files,
        trials,
        costs,
        usage: Usage {
            at_once: 1,
            decoders: Conditions::default().decoders,
        },
        lasts: Vec::new(),
        variants: Vec::new(),
    };
    choosing.extend(steps.choose_lasts(runner, variants, |_| 0.0));
    let mut tested = with_lasts(&students, &steps.lasts);
    if converted.is_some() {
        tested.extend(steps.unscaled_lasts(converted));
    }
    let runs = test(runner, &tested)?;
    let choice = as_released(steps.sample(runner, faster, &choosing));
    let mut sample = as_released(steps.sample(runner, faster, &runs));
    let (mut found, _) = speedup::of(
        runner,
        faster,
        &steps,
        choice,
        &mut sample,
        &runs,
        Path::Converted,
    );
    let trials = steps.trials.finished.iter().chain(&steps.trials.stopped);
    for (shown, trial) in found.students.iter_mut().zip(trials) {
        shown.learning_rate = trial.student.learning_rate;
    }
    runner.confirming.draft.findings.own.set(found);
    Ok(())
}

/// There are no separate runs on pixels, so the runs in their place are those on converted files.
fn as_released(mut sample: Sample) -> Sample {
    sample.converted.append(&mut sample.students_on_pixels);
    sample.converted.append(&mut sample.lasts_on_pixels);
    sample.has_fine_thresholds = false;
    sample.changes_per_risk = None;
    sample
}

/// The students come first, and then the model as it is.
fn price(
    runner: &mut Runner,
    steps: Vec<CascadeStep>,
    format: Option<Format>,
) -> Result<Vec<StepCost>, Pending> {
    let students = steps.iter().filter_map(CascadeStep::student).count();
    let step = FasterStep::Time {
        steps,
        format,
        hardware: runner.class().into(),
    };
    let Outcome::StepTimes { rows } = runner.for_speed(step, 0..TIMED.min(runner.setup.first_tested))? else {
        return Err(Pending::Waits);
    };
    let cost = |(at, time): (usize, &StepTime)| {
        let later_us = if at < students { time.source_us } else { 0.0 };
        StepCost {
            first_us: rows[students].source_us + later_us,
            later_us,
            converted_us: time.converted_us,
            net: BatchTimes::each(time.net_us),
        }
    };
    Ok(rows.iter().enumerate().map(cost).collect())
}
