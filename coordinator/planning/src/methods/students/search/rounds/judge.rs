//! Judges students by the cascades that they make, on some of the images for choosing.

use std::collections::BTreeSet;

use imgcalc_shared::task::{CascadeStep, LastStep, Start, StepCost};

use super::Search;
use crate::methods::model::plan::commonest;
use crate::methods::model::runs::Run;
use crate::methods::students::estimate::{Estimate, Estimator, RISKS, Tried};
use crate::methods::students::price::Usage;
use crate::methods::students::search::speedup::CHANGES_PER_LOSS;
use crate::methods::students::search::tasks::{FACTOR, Trial, Trials, flat, optional};
use crate::methods::students::search::{FACTORS, Purpose, price, tasks};
use crate::methods::students::{BestSoFar, CONVERTING_PAYS, Faster};
use crate::plan::pending::{Pending, all, both};

/// Maximum number of images on which decoding is timed.
const TIMED: u32 = 8;
/// The share of the time that converting must save. Converted files are decoded too, which leaves room for the estimate's error.
const DECODING_MIN: f64 = 1.0 - 1.0 / CONVERTING_PAYS;

/// A student that has been judged.
#[derive(Clone)]
pub(crate) struct Judged {
    pub(super) trial: Trial,
    pub(super) tried: Tried,
    /// Where its next leg starts.
    pub(super) start: Start,
}

impl Search<'_, '_, '_, '_> {
    /// Runs their packages on the judged images. They are timed unless `earlier` has their times.
    pub(super) fn judge(
        &mut self,
        trials: Vec<(Trial, Start)>,
        earlier: &[Judged],
    ) -> Result<Vec<Judged>, Pending> {
        let files = all(trials.iter().map(|(trial, _)| {
            optional(
                tasks::export(self.runner, trial, FACTORS[0]),
                &mut self.trials.left_out,
            )
        }))?;
        let exported = trials
            .into_iter()
            .zip(files)
            .filter_map(|(own, file)| Some((own, CascadeStep::ScaledStudent(file?))));
        let (trials, steps): (Vec<_>, Vec<_>) = exported.unzip();
        if trials.is_empty() {
            return Ok(Vec::new());
        }
        let known =
            |(trial, _): &(Trial, Start)| earlier.iter().find(|own| own.trial.student == trial.student);
        let known: Option<Vec<StepCost>> = trials
            .iter()
            .map(|own| Some(known(own)?.tried.cost.clone()))
            .collect();
        let timed = known.is_none().then(|| {
            let steps = steps
                .iter()
                .cloned()
                .chain([CascadeStep::Last(LastStep::default(), None)]);
            price(self.runner, Purpose::Search, steps.collect(), None, TIMED)
        });
        let (runs, timed) = both(
            self.runner.try_steps(steps, self.judged.clone()),
            timed.transpose(),
        )?;
        let mut costs = known.unwrap_or_default();
        if let Some((all, conditions)) = timed {
            costs = all;
            self.trials.is_disturbed |= conditions.is_disturbed();
            self.estimator = Some(Estimator {
                model: costs.pop().unwrap_or_default(),
                usage: Usage {
                    at_once: Faster::USUAL_BATCH as usize,
                    decoders: conditions.decoders,
                },
                uncommon: 1.0 - commonest(&runs[0], &self.runner.setup.model),
            });
        }
        let each = trials.into_iter().zip(costs).zip(&runs);
        Ok(each
            .map(|(((trial, start), cost), run)| self.judged(trial, start, cost, run))
            .collect())
    }

    fn judged(&self, trial: Trial, start: Start, cost: StepCost, run: &Run) -> Judged {
        let model = &self.runner.setup.model;
        let confidences = run.rows.iter().flat_map(|row| row.confidences.iter().copied());
        let answers: Vec<(f32, bool)> = confidences
            .zip(run.answers(model).iter().map(|one| one.after.is_some()))
            .collect();
        // A detector's student is right to leave an image with objects to the model.
        let agrees = |(confidence, is_changed): &&(f32, bool)| {
            *is_changed == (model.kind.detects() && *confidence < 0.5)
        };
        Judged {
            tried: Tried::new(trial.student.keep, cost, answers.iter().copied()),
            trial: Trial {
                agreement: answers.iter().filter(agrees).count() as f64 / answers.len() as f64,
                ..trial
            },
            start,
        }
    }

    /// Their cascades, the best first. `weight` is the share of a student's wrong answers that is counted.
    pub(super) fn ranked(&self, students: &[Judged], weight: impl Fn(&Judged) -> f64) -> Vec<Estimate> {
        let students: Vec<_> = students.iter().map(|own| (&own.tried, weight(own))).collect();
        self.estimator
            .as_ref()
            .map_or(Vec::new(), |own| own.ranked(&students))
    }

    pub(super) fn speedup(&self, students: &[Judged]) -> f64 {
        self.ranked(students, |_| 1.0)
            .first()
            .map_or(0.0, Estimate::speedup)
    }

    pub(super) fn report(&mut self, students: &[Judged]) {
        let setup = self.runner.setup;
        let request = self.runner.confirming.request;
        let risk = request.search_loss()
            * if request.counts_changes() {
                1.0
            } else {
                CHANGES_PER_LOSS
            };
        let nearest = RISKS.partition_point(|own| *own <= risk).saturating_sub(1);
        let Some(best) = best_at(&self.ranked(students, |_| 1.0), nearest) else {
            return;
        };
        let name = |&at: &usize| {
            let trial = &students[at].trial;
            Some(
                trial
                    .facts(setup, flat(setup, trial.student.keep, FACTOR).ok()?, None)
                    .name,
            )
        };
        self.runner.confirming.draft.findings.own.set(BestSoFar {
            speedup: best.speedups[nearest],
            students: best.students.iter().filter_map(name).collect(),
        });
    }

    /// Keeps the students of the best cascade for each risk. Their heads stay too: the final choice knows the labels, the classes and
    /// the user's limit, and may find a head better than its tuned net.
    pub(super) fn end(mut self, students: Vec<Judged>) -> Trials {
        self.report(&students);
        let ranked = self.ranked(&students, |_| 1.0);
        let best: Vec<Estimate> = (0..RISKS.len())
            .filter_map(|risk| best_at(&ranked, risk))
            .collect();
        let kept: BTreeSet<usize> = best.iter().flat_map(|own| own.students.clone()).collect();
        self.trials.speedup = self.speedup(&students);
        self.trials.hardly_decode = best.iter().all(|own| own.decoding < DECODING_MIN);
        for (at, own) in students.iter().enumerate() {
            let trial = own.trial.clone();
            let is_tuned_net = |&other: &usize| other > at && students[other].trial.student == trial.student;
            if kept.contains(&at) {
                self.trials.finished.push(trial);
            } else if kept.iter().any(is_tuned_net) {
                self.trials.spare_heads.push(trial.task);
                self.trials.finished.push(trial);
            } else {
                self.trials.stopped.push(trial);
            }
        }
        self.trials
    }
}

/// For this one of [`RISKS`].
fn best_at(all: &[Estimate], risk: usize) -> Option<Estimate> {
    let merit = |own: &Estimate| own.merit(own.speedups[risk]);
    all.iter().max_by(|a, b| merit(a).total_cmp(&merit(b))).cloned()
}
