//! What the format, incremental inference and int8 each save and lose, and whether they may be used.
//!
//! They must keep the limit against the net that is being deployed, alone and in floats. If its confirmation had a limit on the loss,
//! they must also keep the limit against the reference. Neither implies the other: the net may be better or worse than the reference.

use super::confirmed_answers;
use crate::build::Build;
use crate::confirm::cascade::{Candidate, Cascade, Step, WORTHWHILE, choose, mean_cost};
use crate::confirm::gain::median_ratio;
use crate::confirm::levers::Check;
use crate::confirm::paired::Score;
use crate::confirm::result::Confirmation;
use crate::plan::Plan;
use crate::plan::Results;
use imgcalc_shared::dataset::{Manifest, Subset};
use imgcalc_shared::package::Precision;
use imgcalc_shared::package::order::{Cost, Delivery, Order};
use imgcalc_shared::serving::Serving;
use imgcalc_shared::task::{Answers, Storage};
use imgcalc_shared::training::Measure;
use serde::Serialize;
use std::time::Duration;

const LOSE: f64 = 0.01;
/// Maximum number of images on which steps are chosen.
const VALIDATION_IMAGES: u32 = 2000;

/// What a deployment is held to.
#[derive(Debug)]
pub struct LossLimit {
    /// The answers of the confirmation's reference. Without them, the deployed net in floats is the reference.
    jpeg: Option<Answers>,
    /// Whether the limit also applies against those answers. A search for the best net within a time promises nothing about them.
    covers_reference: bool,
    pub images: Subset,
    /// Other images, for choosing the steps.
    pub validation: Subset,
    /// The group of each answer; empty if the images have none.
    pub groups: Vec<u32>,
    measure: Measure,
    pub lose: f64,
}

#[derive(Debug, Serialize)]
pub struct Levers {
    /// The spec's net on JPEG files first, then the format with more and more levers. The last row is what was deployed.
    #[serde(rename = "levers")]
    pub rows: Vec<Row>,
    /// What the differences are from.
    pub reference: Storage,
    pub lose: f64,
    /// Whether that limit applies against the confirmation's reference. It always does against the deployed net.
    pub lose_covers_reference: bool,
    /// What the last step reads, and its place in the order.
    pub input: Storage,
    /// How the rows were timed.
    pub serving: Serving,
    #[serde(skip)]
    pub last: usize,
    #[serde(skip)]
    pub cascade: Option<Effect>,
    #[serde(skip)]
    pub verdict: Verdict,
}

/// Whether the last step stays within the limit.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Verdict {
    Holds,
    /// It may not, but it is the net that was asked for, in floats.
    Doubtful,
    Refused,
}

/// One way to serve the net. What was not measured is `None`.
#[derive(Debug, Serialize)]
pub struct Row {
    pub input: Storage,
    pub incremental: bool,
    pub precision: Precision,
    pub bytes: f64,
    /// Medians over the rounds: the time, and that on JPEG files divided by it, in floats and in the same precision.
    pub time_us: Option<f64>,
    pub speedup: Option<f64>,
    pub speedup_same_precision: Option<f64>,
    /// For one image that comes alone and needs all steps.
    pub latency_us: Option<f64>,
    pub accuracy: Option<f64>,
    /// The accuracy minus the reference's, and the one-sided 95 % bound of that.
    pub difference: Option<f64>,
    pub difference_low: Option<f64>,
    /// The same two against the net that was asked for, alone and in floats. `None` for that net, and for the reference.
    pub difference_from_net: Option<f64>,
    pub difference_from_net_low: Option<f64>,
}

/// Packages that answer one after the other, compared with the last one alone.
#[derive(Clone, Debug, Serialize)]
pub struct Effect {
    /// The places of the early steps in the order, and the share of the images that reach each step.
    #[serde(skip)]
    pub early: Vec<usize>,
    #[serde(skip)]
    pub reached: Vec<f64>,
    pub threshold: f32,
    /// Share of images that the early ones answer, 0 to 1.
    pub sure: f64,
    pub accuracy: f64,
    pub accuracy_alone: f64,
    /// Bytes sent per image.
    bytes: f64,
    bytes_alone: f64,
}

impl LossLimit {
    /// `confirmation` is the one that the deployed net comes from. `has_levers` says whether accuracy may be traded for time;
    /// without that, a given `lose` can only be meant against the reference.
    pub fn new(
        build: &Build,
        results: &impl Results,
        plan: &Plan,
        confirmation: Option<&Confirmation>,
        manifest: &Manifest,
        lose: Option<f64>,
        has_levers: bool,
    ) -> LossLimit {
        match confirmation.zip(build.confirmation()) {
            Some((found, request)) => LossLimit {
                jpeg: confirmed_answers(build, results, plan, found.reference.task),
                covers_reference: !found.is_within_time() || !has_levers && lose.is_some(),
                images: request.images,
                validation: request.search_images,
                groups: Vec::new(),
                measure: request.measure,
                lose: lose.unwrap_or(request.lose),
            },
            None => LossLimit {
                jpeg: None,
                covers_reference: false,
                images: Subset::first(0, 0, manifest.splits.test),
                validation: Subset::first(0, manifest.splits.validation.min(VALIDATION_IMAGES), 0),
                measure: build.scratch.measure,
                groups: Vec::new(),
                lose: lose.unwrap_or(LOSE),
            },
        }
    }

    pub fn accuracy(&self, answers: &Answers) -> f64 {
        Score::of(&[answers], self.measure).accuracy
    }

    fn against<'a>(&'a self, reference: &'a Answers) -> Check<'a> {
        Check {
            reference,
            measure: self.measure,
            images: self.images.total(),
            groups: &self.groups,
            lose: self.lose,
        }
    }
}

/// The places of the steps in the order, ending with the last. They are chosen if the order has validation images.
/// If none is fast enough, the error is the lowest latency in µs; that is infinite if the nets were not timed.
pub fn steps(
    order: &Order,
    delivery: &Delivery,
    limit: &LossLimit,
    latency: Option<Duration>,
) -> Result<Vec<usize>, f64> {
    let candidates = order.nets.iter().zip(&delivery.packages).map(|(net, each)| {
        let measured = each.last()?;
        let (answers, confidences) = measured.validated.as_ref()?;
        let values = net.package.shape().values();
        Some(Candidate {
            step: Step { answers, confidences },
            values,
            nets: net.weights.len(),
            time: median(measured.cost.times_us.clone()).unwrap_or((values * net.weights.len()) as f64),
            latency_us: median(measured.cost.alone_us.clone()).unwrap_or(f64::INFINITY),
            bytes: measured.cost.bytes,
        })
    });
    let Some(candidates) = candidates.collect::<Option<Vec<_>>>() else {
        return Ok((1..order.nets.len()).chain([0]).collect());
    };
    let fastest = candidates
        .iter()
        .map(|one| one.latency_us)
        .fold(f64::INFINITY, f64::min);
    if latency.is_some() && fastest.is_infinite() {
        return Err(fastest);
    }
    let latency_us = latency.map_or(f64::INFINITY, |latency| 1e6 * latency.as_secs_f64());
    choose(
        &candidates,
        limit.lose,
        latency_us,
        order.nets[0].storage.format().is_some(),
    )
    .ok_or(fastest)
}

/// The packages of an order, against the reference and against the net that was asked for.
struct Comparison<'a> {
    order: &'a Order,
    delivery: &'a Delivery,
    limit: &'a LossLimit,
    /// Against the confirmation's reference; `None` without one.
    reference: Option<Check<'a>>,
    /// Against that net in floats; `None` if nothing was tested.
    net: Option<Check<'a>>,
}

impl Levers {
    /// Steps that the user has named need not pay.
    pub fn judge(
        order: &Order,
        delivery: &Delivery,
        limit: &LossLimit,
        steps: &[usize],
        are_named: bool,
    ) -> Levers {
        let last = steps.last().copied().unwrap_or(0);
        let input = order.nets[last].storage;
        let files = Storage::Files(order.reference);
        let of_net = delivery.packages[0][0].answers.as_ref();
        let comparison = Comparison {
            order,
            delivery,
            limit,
            reference: limit.jpeg.as_ref().map(|answers| limit.against(answers)),
            net: of_net.map(|answers| limit.against(answers)),
        };
        let of_files = delivery.reference.iter().enumerate().map(|(precision, cost)| {
            comparison.row(
                files,
                precision,
                cost,
                limit.jpeg.as_ref().filter(|_| precision == 0),
            )
        });
        let alone = delivery.packages[last]
            .iter()
            .enumerate()
            .map(|(precision, one)| comparison.row(input, precision, &one.cost, one.answers.as_ref()));
        let mut levers = Levers {
            rows: of_files.filter(|_| input != files).chain(alone).collect(),
            reference: if limit.jpeg.is_some() {
                files
            } else {
                order.nets[0].storage
            },
            lose: limit.lose,
            lose_covers_reference: limit.covers_reference && limit.jpeg.is_some(),
            input,
            serving: delivery.serving,
            last,
            cascade: None,
            verdict: Verdict::Holds,
        };
        let is_reference_itself = input == files && order.precisions.len() == 1;
        if levers.exceeds_against_net() || levers.exceeds_against_reference() && !is_reference_itself {
            if last > 0 || order.precisions.contains(&Precision::Int8) {
                levers.verdict = Verdict::Refused;
                return levers;
            }
            levers.verdict = Verdict::Doubtful;
        }
        if let Some((effect, rows)) = comparison.incremental(steps, are_named) {
            levers.rows.extend(rows);
            levers.cascade = Some(effect);
        }
        levers
    }

    /// Whether the last row may lose too much against the net that was asked for.
    pub fn exceeds_against_net(&self) -> bool {
        self.exceeds(|row| row.difference_from_net_low)
    }

    fn exceeds_against_reference(&self) -> bool {
        self.lose_covers_reference && self.exceeds(|row| row.difference_low)
    }

    fn exceeds(&self, bound: fn(&Row) -> Option<f64>) -> bool {
        self.rows
            .last()
            .and_then(bound)
            .is_some_and(|low| low <= -self.lose)
    }
}

impl Comparison<'_> {
    /// `precision` is a place in the order's list.
    fn row(&self, input: Storage, precision: usize, cost: &Cost, answers: Option<&Answers>) -> Row {
        let is_reference_of =
            |check: &Check| answers.is_some_and(|answers| std::ptr::eq(check.reference, answers));
        let compare =
            |check: Option<&Check>| Some(check.filter(|check| !is_reference_of(check))?.paired(answers?));
        let paired = compare(self.reference.as_ref().or(self.net.as_ref()));
        let is_reference = self.reference.as_ref().is_some_and(is_reference_of);
        let with_net = compare(self.net.as_ref().filter(|_| !is_reference));
        let speedup = |precision: usize| ratio(self.delivery.reference.get(precision)?, cost);
        Row {
            input,
            incremental: false,
            precision: self.order.precisions[precision],
            bytes: cost.bytes,
            time_us: median(cost.times_us.clone()),
            speedup: speedup(0),
            speedup_same_precision: speedup(precision),
            latency_us: median(cost.alone_us.clone()),
            accuracy: answers.map(|answers| self.limit.accuracy(answers)),
            difference: paired.as_ref().map(|paired| paired.difference),
            difference_low: paired.map(|paired| paired.bounds()[0]),
            difference_from_net: with_net.as_ref().map(|paired| paired.difference),
            difference_from_net_low: with_net.map(|paired| paired.bounds()[0]),
        }
    }

    /// The lowest confidence at which the early steps keep every limit. Each limit also holds at all higher ones that were tried.
    fn threshold(&self, cascade: &Cascade) -> Option<f32> {
        let against_net = self.net.as_ref()?.threshold(cascade)?;
        match self.reference.as_ref().filter(|_| self.limit.covers_reference) {
            Some(check) => Some(check.threshold(cascade)?.max(against_net)),
            None => Some(against_net),
        }
    }

    /// What these steps do together, and a row for each precision; `None` unless they hold and pay.
    fn incremental(&self, steps: &[usize], are_named: bool) -> Option<(Effect, Vec<Row>)> {
        let (&last, early) = steps.split_last()?;
        let packages = &self.delivery.packages;
        let input = self.order.nets[last].storage;
        let cascade = |precision: usize| {
            let early = early.iter().map(|&net| &packages[net][precision]).map(|one| {
                Some(Step {
                    answers: one.answers.as_ref()?,
                    confidences: &one.confidences,
                })
            });
            Some(Cascade {
                early: early.collect::<Option<_>>()?,
                last: packages[last][precision].answers.as_ref()?,
            })
        };
        let cascades: Vec<Cascade> = (0..self.order.precisions.len())
            .map(cascade)
            .collect::<Option<_>>()?;
        let deployed = cascades.len() - 1;
        let threshold = self.threshold(&cascades[deployed])?;
        let cost = |precision: usize| {
            let costs: Vec<&Cost> = steps.iter().map(|&net| &packages[net][precision].cost).collect();
            together(
                &costs,
                &cascades[precision].reached(threshold),
                input.format().is_some(),
            )
        };
        let all = cost(deployed);
        let alone = &packages[last][deployed].cost;
        let pays = all.bytes <= WORTHWHILE * alone.bytes
            || ratio(&all, alone).is_some_and(|share| share <= WORTHWHILE);
        let rows = (0..=deployed).map(|precision| Row {
            incremental: true,
            ..self.row(
                input,
                precision,
                &cost(precision),
                cascades[precision].answers(threshold).as_ref(),
            )
        });
        let reached = cascades[deployed].reached(threshold);
        let effect = Effect {
            early: early.into(),
            sure: 1.0 - reached[early.len()],
            reached,
            threshold,
            accuracy: self.limit.accuracy(&cascades[deployed].answers(threshold)?),
            accuracy_alone: self.limit.accuracy(cascades[deployed].last),
            bytes: all.bytes,
            bytes_alone: alone.bytes,
        };
        (pays || are_named).then(|| (effect, rows.collect()))
    }
}

/// The cost of an image if these shares reach the steps.
fn together(costs: &[&Cost], reached: &[f64], are_nested: bool) -> Cost {
    let rounds = 0..costs[0].times_us.len();
    Cost {
        bytes: mean_cost(reached, costs.iter().map(|cost| cost.bytes), are_nested),
        times_us: rounds
            .clone()
            .map(|round| mean_cost(reached, costs.iter().map(|cost| cost.times_us[round]), false))
            .collect(),
        alone_us: rounds
            .map(|round| costs.iter().map(|cost| cost.alone_us[round]).sum())
            .collect(),
    }
}

/// One time divided by the other in the same round.
fn ratio(one: &Cost, other: &Cost) -> Option<f64> {
    median_ratio(one.times_us.iter().copied(), other.times_us.iter().copied())
}

fn median(mut figures: Vec<f64>) -> Option<f64> {
    figures.sort_by(f64::total_cmp);
    figures.get(figures.len() / 2).copied()
}

#[cfg(test)]
mod tests;
