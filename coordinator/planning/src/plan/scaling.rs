//! What more workers gain: a build runs in virtual time, on workers that each have a machine and are there from the start.

use super::rehearsal::{DryRun, Unrehearsed, end, prepare, took};
use std::collections::BTreeSet;

use imgcalc_shared::task::{Outcome, Task};
use serde::Serialize;

use super::{Planned, Prices, plan};
use crate::build::{Build, Width};

/// Workers are useful until a build takes at most this multiple of its longest sequence.
const NEARLY: f64 = 1.1;

/// An estimate from made-up results. Costs are in [`super::Work::epochs`]. The field names are part of the public interface.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Scaling {
    /// The build's own number of workers, and how many times as fast they are as one.
    pub workers: usize,
    pub speedup: f64,
    /// The number of workers that come within a tenth of the highest speed-up.
    pub workers_useful: usize,
    pub speedup_max: f64,
    /// The longest sequence, however many workers there are.
    pub tasks_in_sequence: usize,
    pub cost_in_sequence: f64,
    /// That of its longest task.
    pub cost_longest: f64,
}

/// A simulated run of a build.
#[derive(Clone, Debug, Default)]
pub struct Timeline {
    /// The periods between the ends of tasks: their lengths, and the numbers of busy workers.
    periods: Vec<(f64, usize)>,
    in_sequence: usize,
    longest: f64,
}

struct Running {
    planned: Planned,
    outcome: Outcome,
    since: f64,
    until: f64,
    /// The number of tasks in the sequence that ends with it, without those that take no time.
    depth: usize,
}

impl Scaling {
    /// Speed-ups are against the plan for one worker, so work that only a wide plan does is no gain.
    pub fn of(build: &Build, prices: &Prices, stop: &dyn Fn() -> bool) -> Result<Scaling, Unrehearsed> {
        let build = &build.adapted(DryRun::Repeated);
        let run = |task: &Task| prices.run(build, task);
        let epoch = prices.epoch(build);
        let unlimited = |width| Timeline::of(&build.clone().on_workers(width), usize::MAX, &run, stop);
        let alone = unlimited(1)?.work();
        let widest = unlimited(Width::WORKERS_MAX)?;
        let workers = build.workers();
        let own = if workers == 1 {
            alone
        } else {
            Timeline::of(build, workers, &run, stop)?.length()
        };
        let speedup = |length: f64| if length > 0.0 { alone / length } else { 1.0 };
        let is_enough = |&workers: &usize| widest.length_on(workers) <= NEARLY * widest.length();
        Ok(Scaling {
            workers,
            speedup: speedup(own),
            workers_useful: (1..Width::WORKERS_MAX)
                .find(is_enough)
                .unwrap_or(Width::WORKERS_MAX),
            speedup_max: speedup(widest.length().min(own)),
            tasks_in_sequence: widest.in_sequence,
            cost_in_sequence: widest.length().min(own) / epoch,
            cost_longest: widest.longest / epoch,
        })
    }
}

impl Timeline {
    /// Runs a build on so many workers, the longest path first. `run` gives the outcome and the seconds of a task.
    pub fn of(
        build: &Build,
        workers: usize,
        run: &dyn Fn(&Task) -> (Outcome, f64),
        stop: &dyn Fn() -> bool,
    ) -> Result<Timeline, Unrehearsed> {
        let (build, mut results, _) = prepare(build)?;
        let build = build.adapted(DryRun::OnPool);
        let in_rounds = Vec::from_iter(
            build
                .methods()
                .filter_map(|method| method.facts(&build).stage_in_rounds),
        );
        let id = build.id();
        let mut timeline = Timeline::default();
        let mut waiting: Vec<Planned> = Vec::new();
        let mut running: Vec<Running> = Vec::new();
        let mut started = BTreeSet::new();
        let mut resumable = None;
        let mut is_stale = true;
        let mut now = 0.0;
        while !stop() {
            let is_ready = |planned: &Planned| planned.needs.iter().all(|need| results.contains_key(need));
            let idle = workers - running.len();
            // Planning is slow, so it waits until a worker would be idle.
            if is_stale && waiting.iter().filter(|planned| is_ready(planned)).count() < idle {
                let mut next = plan(&build, &results);
                next.tasks
                    .retain(|planned| !planned.has_ended() && !started.contains(&planned.id));
                waiting = next.tasks;
                waiting.sort_by(|a, b| b.path.total_cmp(&a.path));
                resumable = next.resumable;
                is_stale = false;
            }
            let ready = waiting.extract_if(.., |planned| is_ready(planned));
            for planned in ready.filter(|planned| started.insert(planned.id)).take(idle) {
                let (outcome, duration) = run(&planned.task);
                timeline.longest = timeline.longest.max(duration);
                running.push(Running {
                    planned,
                    outcome,
                    since: now,
                    until: now + duration,
                    depth: timeline.in_sequence + usize::from(duration > 0.0),
                });
            }
            let Some(next) = running.iter().map(|one| one.until).min_by(f64::total_cmp) else {
                return Ok(timeline);
            };
            timeline.periods.push((next - now, running.len()));
            now = next;
            timeline.in_sequence = 0;
            let mut stages = BTreeSet::new();
            for one in running.extract_if(.., |one| one.until <= now) {
                timeline.in_sequence = timeline.in_sequence.max(one.depth);
                is_stale |= one.planned.decides
                    && !one.planned.stage.is_resumed()
                    && !in_rounds.contains(&one.planned.stage);
                stages.insert(one.planned.stage);
                end(
                    &mut results,
                    one.planned.id,
                    one.outcome,
                    Some(took(&id, one.since, now - one.since)),
                );
            }
            let legs = resumable.iter_mut().flat_map(|search| search.resume(&results));
            waiting.extend(legs.filter(|planned| !started.contains(&planned.id)));
            let open = running.iter().map(|one| &one.planned).chain(&waiting);
            is_stale |= !stages.is_subset(&open.map(|planned| planned.stage).collect());
        }
        Err(Unrehearsed::Stopped)
    }

    /// From the start of the first task to the end of the last.
    pub fn length(&self) -> f64 {
        self.length_on(usize::MAX)
    }

    /// The durations of all tasks together.
    pub fn work(&self) -> f64 {
        self.length_on(1)
    }

    /// The length if fewer workers shared the tasks of each period.
    fn length_on(&self, workers: usize) -> f64 {
        self.periods
            .iter()
            .map(|&(length, busy)| length * (busy as f64 / workers as f64).max(1.0))
            .sum()
    }
}
