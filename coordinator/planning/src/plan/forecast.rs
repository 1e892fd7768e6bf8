//! The worker time that a build still needs: the [`Prices`] of its open tasks, and of those that it has not planned yet.

pub(crate) mod unplanned;

use super::method::Subject;
use std::collections::{BTreeMap, BTreeSet};

use imgcalc_shared::task::{Task, TaskId};

use super::rehearsal::{Ahead, without_limits};
use super::{PartDone, Plan, Planned, Prices, Results, Stage, plan};
use crate::build::Build;
use unplanned::Unplanned;

/// All times are worker seconds that are still ahead, as if no budget ended the searches early.
#[derive(Clone, Debug, PartialEq)]
pub struct Forecast {
    /// For profiles, searches and baselines.
    pub search_seconds: f64,
    /// For the confirmation and final trainings, with the planned tasks that they need.
    pub confirm_seconds: f64,
    /// The part of both that profiles take, each alone on its machine.
    profile_seconds: f64,
    /// The longest sequence of other planned tasks.
    sequence_seconds: f64,
    prices: Prices,
}

impl Forecast {
    /// Counts running tasks in full. `None` until the profile has ended, or a model has been timed.
    pub fn of(build: &Build, plan: &Plan, results: &dyn Results) -> Option<Forecast> {
        if is_profiling(plan) {
            return None;
        }
        Forecast::with_running(build, plan, results, &BTreeMap::new())
    }

    /// Also learns from running tasks, and counts only the rest of them. During the profile, it plans the build again with made-up
    /// times, which is slower and rougher.
    pub fn with_running(
        build: &Build,
        plan: &Plan,
        results: &dyn Results,
        running: &BTreeMap<TaskId, PartDone>,
    ) -> Option<Forecast> {
        let prices = Prices::of(build, plan, results, running);
        let subject = build.facts().subject;
        let has_begun = subject == Subject::Net && plan.tasks.iter().any(Planned::has_ended);
        if subject == Subject::Nothing || !(has_begun || prices.are_measured(build)) {
            return None;
        }
        Some(if is_profiling(plan) {
            Forecast::past_profile(&without_limits(build), Ahead::of(results), prices, running)
        } else {
            Forecast::at(build, plan, prices, running)
        })
    }

    /// For a build that has no results yet.
    pub fn before(build: &Build, prices: Prices) -> Forecast {
        let results = super::rehearsal::first_results(build);
        Forecast::past_profile(
            &without_limits(build),
            Ahead::of(&results),
            prices,
            &BTreeMap::new(),
        )
    }

    /// The worker seconds of a whole task.
    pub fn seconds(&self, build: &Build, task: &Task) -> f64 {
        self.prices.seconds(build, task)
    }

    pub fn total_seconds(&self) -> f64 {
        self.search_seconds + self.confirm_seconds
    }

    /// The time until this many workers have finished. They share the tasks, except for profiles and tasks that need each other.
    pub fn wall_seconds(&self, workers: usize) -> f64 {
        let shared = (self.total_seconds() - self.profile_seconds) / workers.max(1) as f64;
        (self.profile_seconds + shared.max(self.sequence_seconds)).min(self.total_seconds())
    }

    fn past_profile(
        build: &Build,
        mut results: Ahead,
        prices: Prices,
        running: &BTreeMap<TaskId, PartDone>,
    ) -> Forecast {
        let id = build.id();
        let mut seconds = 0.0;
        loop {
            let plan = plan(build, &results);
            if open_profiles(&plan).next().is_none() {
                let mut forecast = Forecast::at(build, &plan, prices, running);
                forecast.search_seconds += seconds;
                forecast.profile_seconds += seconds;
                return forecast;
            }
            for planned in open_profiles(&plan) {
                let (outcome, took) = prices.run(build, &planned.task);
                results.end(
                    planned.id,
                    outcome,
                    Some(super::rehearsal::took(&id, seconds, took)),
                );
                seconds += took;
            }
        }
    }

    fn at(build: &Build, plan: &Plan, prices: Prices, running: &BTreeMap<TaskId, PartDone>) -> Forecast {
        let mut forecast = Forecast {
            search_seconds: 0.0,
            confirm_seconds: 0.0,
            profile_seconds: 0.0,
            sequence_seconds: 0.0,
            prices,
        };
        if plan.complete {
            return forecast;
        }
        let ahead = build.method().seconds_ahead(&Unplanned {
            build,
            plan,
            prices: &forecast.prices,
        });
        let is_cut_off = build.cutoff().is_some() && !ahead.has_open_tasks;
        let mut later_search = if is_cut_off { 0.0 } else { ahead.searches };
        let mut later_confirm = ahead.confirmation;
        let mut for_confirmation: BTreeSet<TaskId> = BTreeSet::new();
        let mut following: BTreeMap<TaskId, f64> = BTreeMap::new();
        // A task is listed after those that it needs.
        for planned in plan.tasks.iter().rev().filter(|planned| !planned.has_ended()) {
            let whole = forecast
                .prices
                .seconds_in(build, &planned.task, Some(planned.stage));
            let left = whole * (1.0 - running.get(&planned.id).map_or(0.0, |done| done.share));
            let (sum, later) = if planned.stage >= Stage::Confirm || for_confirmation.contains(&planned.id) {
                for_confirmation.extend(&planned.needs);
                (&mut forecast.confirm_seconds, &mut later_confirm)
            } else {
                (&mut forecast.search_seconds, &mut later_search)
            };
            if ahead.has_open_tasks {
                *later -= whole;
            }
            *sum += left;
            if planned.task.is_profile() {
                forecast.profile_seconds += left;
                continue;
            }
            let sequence = left + following.get(&planned.id).unwrap_or(&0.0);
            forecast.sequence_seconds = forecast.sequence_seconds.max(sequence);
            for need in &planned.needs {
                let longest = following.entry(*need).or_default();
                *longest = longest.max(sequence);
            }
        }
        forecast.search_seconds += later_search.max(0.0);
        forecast.confirm_seconds += later_confirm.max(0.0);
        forecast
    }
}

fn open_profiles(plan: &Plan) -> impl Iterator<Item = &Planned> {
    plan.tasks
        .iter()
        .filter(|planned| planned.stage == Stage::Profile && !planned.has_ended())
}

/// Whether the searches wait for the first profile. A build that has moved to other hardware has another one later.
fn is_profiling(plan: &Plan) -> bool {
    !plan.findings.has_first_times && open_profiles(plan).next().is_some()
}
