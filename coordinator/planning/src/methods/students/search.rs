//! The tasks of a search for a faster model. Only the last, which time the result, depend on the limits and on the table of labels.

mod measure;
pub(crate) mod rounds;
pub(crate) mod speedup;
pub(crate) mod tasks;
pub(crate) mod variants;

use imgcalc_shared::dataset::ObjectRef;
use imgcalc_shared::format::Format;
use std::ops::Range;

use imgcalc_shared::profile::class_has_gpu;
use imgcalc_shared::task::{CascadeStep, Conditions, FasterStep, LastStep, ModelStep, Outcome, StepCost};

use crate::confirm::cascade::WORTHWHILE;
use crate::methods::model::Effect;
use crate::methods::model::runs::{Run, Runner};
use crate::methods::students::price::Usage;
use crate::methods::students::proof::sequence;
use crate::methods::students::sample::Path;
use crate::methods::students::{Earlier, Faster, TriedVariant};
use crate::plan::pending::{Pending, all, both};
use measure::measure;
use speedup::{CHANGES_PER_LOSS, Steps};
use tasks::{Trials, flat, optional};
use variants::{HOPELESS, is_hopeful, variants};

/// Maximum numbers of images on which steps are timed, and formats are screened.
pub(crate) const TIMED: u32 = 32;
const SCREENED: u32 = 512;
/// Those of converted files.
const FACTORS: [u16; 3] = [6, 14, 32];
/// Without labels, a format may use up this share of the allowed loss. With them, few changes are losses.
const FORMAT_SHARE: f64 = 0.25;
/// Testing converted files too widens the bounds. That is done only if the allowed loss amounts to this many images.
const LOST_IMAGES_MIN: f64 = 8.0;

/// The steps from which a cascade is chosen.
pub(crate) struct Finalists<'a> {
    pub(crate) steps: Steps,
    /// The run of each on the images for choosing.
    choosing: Vec<Run<'a>>,
    /// That of converted files, if they are tested.
    converted: Option<Format>,
    /// Whether other work has disturbed a time that has chosen them.
    is_disturbed: bool,
}

pub(crate) fn plan<'a>(runner: &mut Runner<'_, '_, 'a>, faster: &'a Faster) -> Result<(), Pending> {
    let trials = rounds::search(runner, faster);
    let lose = runner.confirming.request.lose;
    // Behind students, a variant is tested only if it is chosen.
    let factor = if faster.students.is_empty() {
        HOPELESS
    } else if runner.setup.outputs.is_empty() {
        CHANGES_PER_LOSS
    } else {
        1.0
    };
    // An mAP has no simple bound.
    let loss_max = (!runner.setup.model.needs_boxes()).then_some(factor * lose);
    let mut finalists = Finalists::of(runner, faster, trials, loss_max)?;
    let taught = finalists.steps.taught();
    finalists.keep_chosen(runner, faster);
    finalists.prove(runner, faster, taught)
}

impl<'a> Finalists<'a> {
    /// `loss_max` is that of [`mod@variants`].
    pub(crate) fn of(
        runner: &mut Runner<'_, '_, 'a>,
        faster: &Faster,
        trials: Result<Trials, Pending>,
        loss_max: Option<f64>,
    ) -> Result<Finalists<'a>, Pending> {
        let chosen = images_for_choosing(runner);
        let mut left_out = Vec::new();
        // ONNX Runtime has no convolution in int8 for a GPU.
        let is_for_gpu = class_has_gpu(&runner.confirming.request.hardware);
        let lighten = FasterStep::Lighten {
            int8: faster.int8 && !is_for_gpu,
            float16: faster.int8 && is_for_gpu,
            scaled_jpeg: true,
        };
        let variants = variants(runner, lighten, loss_max, &mut left_out);
        let converts =
            may_convert(runner, faster) && trials.as_ref().is_ok_and(|trials| !trials.hardly_decode);
        let format = choose_format(runner, converts, &chosen);
        let (mut trials, (variants, format)) = both(trials, both(variants, format))?;
        trials.left_out.extend(left_out);
        let files = export(runner, &mut trials, format)?;
        let students = Vec::from_iter(files.iter().cloned().map(CascadeStep::ScaledStudent));
        let choosing = try_students(runner, &students);
        let converted = (converts && !students.is_empty()).then_some(format);
        // A head and its tuned net take the same time. Timed apart, chance could favour the worse one.
        let (nets, places) = distinct(&trials.finished, |one, other| one.student == other.student);
        let timed = Vec::from_iter(nets.iter().map(|&at| students[at].clone()));
        let timed = with_lasts(&timed, variants.iter().map(|(last, _)| last));
        let costs = price(runner, Purpose::Choice, timed, converted, TIMED);
        let (mut choosing, (costs, conditions)) = both(choosing, costs)?;
        let of_students = places.iter().map(|&at| &costs[at]);
        // The times that steered the trainings are never measured again, so advising that once more would not help.
        let is_search_disturbed = trials.is_disturbed && !runner.confirming.draft.build.is_retimed();
        let mut steps = Steps {
            format,
            files,
            trials,
            costs: of_students.chain(&costs[nets.len()..]).cloned().collect(),
            usage: Usage {
                at_once: faster.at_once() as usize,
                decoders: conditions.decoders,
            },
            lasts: Vec::new(),
            variants: Vec::new(),
        };
        choosing.extend(steps.choose_lasts(runner, variants, |cost| cost.first_us));
        Ok(Finalists {
            steps,
            choosing,
            converted,
            is_disturbed: conditions.is_disturbed() || is_search_disturbed,
        })
    }

    /// If a cascade with students is chosen, only its steps and the unchanged model remain. That spares the others the test.
    fn keep_chosen(&mut self, runner: &Runner, faster: &Faster) {
        let steps = &mut self.steps;
        let students = steps.files.len();
        if students == 0 || self.choosing.len() == 2 {
            return;
        }
        let choice = steps.sample(runner, faster, &self.choosing);
        let mut is_kept = vec![false; self.choosing.len()];
        is_kept[students] = true;
        for risk in speedup::risks(runner) {
            let chosen = sequence(&choice, risk, Path::Source).expected;
            if chosen.students.is_empty() {
                return;
            }
            for at in chosen.students.into_iter().chain([students + chosen.last]) {
                is_kept[at] = true;
            }
        }
        for (at, trial) in steps.trials.finished.iter().enumerate() {
            if !is_kept[at] {
                let net_us = steps.costs[at].net.image_us();
                steps.trials.untested.push((trial.clone(), net_us));
            }
        }
        retain(&mut steps.trials.finished, &is_kept);
        retain(&mut steps.files, &is_kept);
        retain(&mut steps.lasts, &is_kept[students..]);
        retain(&mut steps.costs, &is_kept);
        retain(&mut self.choosing, &is_kept);
    }

    /// Tests them, and times the fastest cascade that holds.
    pub(crate) fn prove(
        self,
        runner: &mut Runner<'_, '_, 'a>,
        faster: &Faster,
        taught: Option<Earlier>,
    ) -> Result<(), Pending> {
        let steps = &self.steps;
        let students = Vec::from_iter(steps.files.iter().cloned().map(CascadeStep::ScaledStudent));
        let mut tested = with_lasts(&students, &steps.lasts);
        tested.extend(steps.files.iter().cloned().map(CascadeStep::Student));
        tested.extend(steps.unscaled_lasts(None));
        if self.converted.is_some() {
            tested.extend(steps.unscaled_lasts(self.converted));
        }
        let runs = test(runner, &tested)?;
        let choice = steps.sample(runner, faster, &self.choosing);
        let mut sample = steps.sample(runner, faster, &runs);
        let (mut found, fastest) =
            speedup::of(runner, faster, steps, choice, &mut sample, &runs, Path::Source);
        found.taught = taught;
        if let Some((candidate, best)) = fastest.zip(found.best.as_ref()) {
            let measured = measure(runner, &sample, &candidate, best, self.is_disturbed);
            if let Some(measured) = optional(measured, &mut found.left_out)? {
                found.take_times(measured);
            }
        }
        runner.confirming.draft.findings.own.set(found);
        Ok(())
    }
}

fn retain<T>(items: &mut Vec<T>, is_kept: &[bool]) {
    let mut is_kept = is_kept.iter();
    items.retain(|_| is_kept.next() == Some(&true));
}

/// The places of the items that are like no earlier one, and for each item the number of the one among those that it is like.
fn distinct<T>(items: &[T], are_alike: impl Fn(&T, &T) -> bool) -> (Vec<usize>, Vec<usize>) {
    let mut firsts: Vec<usize> = Vec::new();
    let mut places = Vec::new();
    for (at, item) in items.iter().enumerate() {
        let unlike = firsts
            .iter()
            .take_while(|&&first| !are_alike(&items[first], item));
        let place = unlike.count();
        firsts.extend((place == firsts.len()).then_some(at));
        places.push(place);
    }
    (firsts, places)
}

pub(crate) fn images_for_choosing(runner: &Runner) -> Range<u32> {
    let end = runner.setup.first_tested;
    end.saturating_sub(runner.confirming.request.search_images.total())..end
}

/// Whether converted files can be tested too.
pub(crate) fn may_convert(runner: &Runner, faster: &Faster) -> bool {
    let request = runner.confirming.request;
    !faster.students.is_empty()
        && runner.setup.model.has_probabilities()
        && request.lose * f64::from(request.images.total()) >= LOST_IMAGES_MIN
}

/// Runs the students on the images for choosing.
pub(crate) fn try_students<'a>(
    runner: &mut Runner<'_, '_, 'a>,
    students: &[CascadeStep],
) -> Result<Vec<Run<'a>>, Pending> {
    if students.is_empty() {
        return Ok(Vec::new());
    }
    runner.try_steps(students.to_vec(), images_for_choosing(runner))
}

/// The students, and then variants of the model on the source's files.
pub(crate) fn with_lasts<'l>(
    students: &[CascadeStep],
    lasts: impl IntoIterator<Item = &'l LastStep>,
) -> Vec<CascadeStep> {
    let lasts = lasts
        .into_iter()
        .map(|last| CascadeStep::Last(last.clone(), None));
    students.iter().cloned().chain(lasts).collect()
}

impl Steps {
    /// Keeps the variants that are worth a test, and returns their runs. The costs of the others are removed.
    pub(crate) fn choose_lasts<'a>(
        &mut self,
        runner: &Runner,
        variants: Vec<(LastStep, Run<'a>)>,
        decoding_us: fn(&StepCost) -> f64,
    ) -> Vec<Run<'a>> {
        let request = runner.confirming.request;
        let costs = self.costs.split_off(self.files.len());
        let mut runs = Vec::new();
        let mut fastest = f64::INFINITY;
        for ((last, run), cost) in variants.into_iter().zip(costs) {
            let Effect { loss, changed, .. } = run.effect(runner.setup, request.measure);
            self.variants.push(TriedVariant {
                last: last.clone(),
                net_us: cost.net.image_us(),
                changed,
                loss,
            });
            let net_us = cost.net.mean_us(self.usage.at_once, 1.0);
            let time_us = self.usage.total_us(decoding_us(&cost), net_us);
            // A riskier variant must be faster than all safer ones.
            if self.lasts.is_empty() || is_hopeful(runner, &run) && time_us <= WORTHWHILE * fastest {
                fastest = time_us;
                self.lasts.push(last);
                self.costs.push(cost);
                runs.push(run);
            }
        }
        runs
    }

    /// The kept variants after a full decoding of the source's files, or of files in this format.
    pub(crate) fn unscaled_lasts(&self, format: Option<Format>) -> impl Iterator<Item = CascadeStep> {
        self.lasts
            .iter()
            .map(move |last| CascadeStep::Last(last.unscaled(), format))
    }
}

/// Runs the steps on the unseen images. There is one run for each step, also if some are equal.
pub(crate) fn test<'a>(
    runner: &mut Runner<'_, '_, 'a>,
    steps: &[CascadeStep],
) -> Result<Vec<Run<'a>>, Pending> {
    runner.confirming.ahead = Default::default();
    let first = runner.setup.first_tested;
    let images = first..first.saturating_add(runner.confirming.request.images.total());
    let (firsts, places) = distinct(steps, CascadeStep::eq);
    let runs = runner.try_steps(firsts.iter().map(|&at| steps[at].clone()).collect(), images)?;
    Ok(places.into_iter().map(|place| runs[place].clone()).collect())
}

/// What prices are for. That matters only to a build that has moved to another hardware class.
#[derive(Clone, Copy)]
enum Purpose {
    /// Which students learn on. New prices could start other trainings, so the first ones stay.
    Search,
    /// Which steps are chosen. They are priced on the class that times the result.
    Choice,
}

/// The students come first, and then the model as it is.
fn price(
    runner: &mut Runner,
    purpose: Purpose,
    steps: Vec<CascadeStep>,
    format: Option<Format>,
    images: u32,
) -> Result<(Vec<StepCost>, Conditions), Pending> {
    let step = |class: &str| FasterStep::Price {
        steps: steps.clone(),
        format,
        hardware: class.into(),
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
        _ => Err(Pending::Waits),
    }
}

/// The coarsest format that leaves most of the allowed loss to the students, or the finest if no files are converted.
pub(crate) fn choose_format(
    runner: &mut Runner,
    converts: bool,
    chosen: &Range<u32>,
) -> Result<Format, Pending> {
    let setup = runner.setup;
    if !converts {
        return flat(setup, setup.block, FACTORS[0]);
    }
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
pub(crate) fn export(
    runner: &mut Runner,
    trials: &mut Trials,
    format: Format,
) -> Result<Vec<ObjectRef>, Pending> {
    let outcomes = all(trials.finished.iter().map(|trial| {
        optional(
            tasks::export(runner, trial, format.quant().factor()),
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
