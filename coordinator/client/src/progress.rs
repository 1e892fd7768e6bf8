//! Progress and cost of a build.

use crate::units::duration;
use imgcalc_coordinator::view::{BuildView, MemberView, TaskAttempts, TaskStatus};
use imgcalc_planning::budget::Spending;
use imgcalc_planning::build::Build;
use imgcalc_planning::explore::BytesRead;
use imgcalc_planning::plan::{Forecast, PartDone, Plan, Planned, Results, Stage};
use imgcalc_program::printable;
use imgcalc_shared::attempt::Warnings;
use imgcalc_shared::task::{FailureClass, Input, Outcome, Start, Task, TaskId, TrainTask};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};

/// Bytes read by trainings: only columns and pixels for finished trainings, everything for running ones.
pub fn bytes_read(view: &BuildView) -> u64 {
    let finished = view.results.values().filter_map(|ended| ended.outcome.as_ref());
    let finished = finished.map(Outcome::bytes_read);
    let running = view.running.iter().filter(|running| running.progress.is_some());
    finished.sum::<u64>() + running.map(|running| running.reads.bytes_read).sum::<u64>()
}

/// Bytes read by finished trainings on formats, with what they would have read without columns.
pub fn bytes_beside(view: &BuildView, plan: &Plan) -> BytesRead {
    let trained = plan.tasks.iter().filter_map(|planned| {
        let Task::Train(TrainTask {
            input: Input::Format(format),
            ..
        }) = planned.task
        else {
            return None;
        };
        Some((format, view.results.trained(&planned.id)?))
    });
    BytesRead::of(&view.build, &plan.findings, trained)
}

/// What a build has spent and will still spend. The field names are part of the public interface.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Cost {
    /// Worker seconds of all attempts so far.
    pub worker_seconds_spent: f64,
    /// The same.
    pub device_seconds: f64,
    /// Estimates for all stages, within the budget; `None` until something has been timed.
    pub worker_seconds_left: Option<f64>,
    pub worker_seconds_total: Option<f64>,
    /// The time that the present workers need for the rest; also `None` at the end, and while a store does not answer.
    pub seconds_left: Option<f64>,
    /// `None` unless a pool has a price.
    pub money_total: Option<f64>,
    pub spending: Spending,
}

impl Cost {
    pub fn of(view: &BuildView, plan: &Plan) -> Cost {
        let spending = view.spending;
        let took = view.results.values().filter_map(|ended| ended.took_for(&view.id));
        let of_results: f64 = took.map(|took| took.device_ms() as f64 / 1e3).sum();
        let spent = (spending.seconds + spending.seconds_after_answer).max(of_results);
        let running = parts_done(view, plan);
        // The ledger may not have counted the running attempts yet.
        let with_running = spent.max(of_results + running.values().map(|done| done.seconds).sum::<f64>());
        let forecast = (!plan.complete)
            .then(|| Forecast::with_running(&view.build, plan, &view.results, &running))
            .flatten();
        let allowed = spending
            .seconds_left()
            .filter(|_| spending.seconds_after_answer == 0.0);
        let allowed = allowed.map_or(f64::INFINITY, |seconds| (seconds + spent - with_running).max(0.0));
        let left = forecast
            .as_ref()
            .map(|forecast| forecast.total_seconds().min(allowed))
            .or(plan.complete.then_some(0.0));
        let wall = forecast
            .zip(left)
            .filter(|(_, left)| *left > 0.0 && !waits_for_store(view));
        Cost {
            worker_seconds_spent: spent,
            device_seconds: spent,
            worker_seconds_left: left,
            worker_seconds_total: left.map(|left| with_running + left),
            seconds_left: wall.map(|(forecast, left)| {
                forecast.wall_seconds(workers(view, plan)) * left / forecast.total_seconds()
            }),
            money_total: left
                .zip(spending.price)
                .map(|(left, price)| spending.money.unwrap_or(0.0) + left * price / 3600.0),
            spending,
        }
    }

    /// What is spent and left, with a label for each line.
    pub fn facts(&self) -> Vec<(&'static str, String)> {
        let spending = self.spending;
        let costing =
            |money: Option<f64>| money.map_or(String::new(), |money| format!(", costing {money:.2}"));
        let mut facts = vec![(
            "used",
            format!(
                "{} of worker time{}",
                duration(self.worker_seconds_spent),
                costing(spending.money)
            ),
        )];
        if let Some(left) = self.worker_seconds_left.filter(|left| *left > 0.0) {
            let total = duration(self.worker_seconds_total.unwrap_or(left));
            facts.push((
                "still needs",
                format!(
                    "about {} of worker time; {total} in all{}",
                    duration(left),
                    costing(self.money_total)
                ),
            ));
        }
        if let Some(limit) = spending.limit {
            let rest = limit.amount - spending.spent();
            let amount = if limit.is_money() {
                format!("{:.2}", rest.abs())
            } else {
                duration(rest.abs())
            };
            let words = if rest < 0.0 {
                format!("{limit}, exceeded by {amount}")
            } else {
                format!("{amount} of {limit} left")
            };
            facts.push(("budget", words));
        }
        facts
    }
}

/// How far the running trainings have come.
fn parts_done(view: &BuildView, plan: &Plan) -> BTreeMap<TaskId, PartDone> {
    let leased = view
        .attempts
        .iter()
        .filter(|task| task.status == TaskStatus::Leased);
    let part = |leased: &TaskAttempts| {
        let Task::Train(task) = &plan.tasks.iter().find(|planned| planned.id == leased.task)?.task else {
            return None;
        };
        let worker = &leased.attempts.last()?.worker;
        let of_worker = Vec::from_iter(view.running.iter().filter(|running| running.worker == *worker));
        let progress = match of_worker[..] {
            [only] => only,
            _ => of_worker
                .iter()
                .find(|running| running.what == task.to_string())?,
        }
        .progress?;
        let before = task.range.map_or(0, |range| range.after);
        let epochs = f64::from(progress.epoch.saturating_sub(before))
            + progress.step as f64 / progress.steps.max(1) as f64;
        let done = PartDone {
            share: (epochs / f64::from(task.until().saturating_sub(before))).min(1.0),
            seconds: epochs * f64::from(task.images.train)
                / progress.images_per_second
                / of_worker.len() as f64,
        };
        done.seconds.is_finite().then_some((leased.task, done))
    };
    leased.filter_map(part).collect()
}

/// The number of workers that will share a build's tasks.
fn workers(view: &BuildView, plan: &Plan) -> usize {
    let known = BTreeSet::from_iter(
        view.attempts
            .iter()
            .filter_map(|task| Some(&task.attempts.last()?.worker)),
    );
    // Workers that are idle now will get later tasks. The two searches of a confirmation use two.
    let planned = view.build.workers().max(if plan.confirm.is_over { 1 } else { 2 });
    // A worker may run several trainings side by side.
    let working = BTreeSet::from_iter(view.running.iter().map(|running| &running.worker));
    working.len().max(known.len().min(planned))
}

/// Names the coordinators that the leader does not hear, and says how many more may fail.
pub fn group_warning(members: &[MemberView]) -> Option<String> {
    let is_dead = |member: &&MemberView| member.heard == Some(false);
    let dead = members
        .iter()
        .filter(is_dead)
        .map(|member| format!("{} ({})", member.id, member.address));
    let subject = match &Vec::from_iter(dead)[..] {
        [] => return None,
        [name] => format!("coordinator {name} does"),
        names => format!("coordinators {} do", names.join(", ")),
    };
    let voters = members.iter().filter(|member| member.votes);
    let alive = voters.clone().filter(|member| !is_dead(member)).count();
    let outlook = match alive.saturating_sub(voters.count() / 2) {
        0 | 1 => "one more failure stops".into(),
        failures => format!("{failures} more failures stop"),
    };
    Some(printable(format!(
        "{subject} not answer, and {outlook} the group; restart what has failed, or replace it with `imgcalc peers add --replace`"
    )))
}

/// What workers have reported, as one line each.
pub fn worker_warnings(warnings: &Warnings) -> Vec<String> {
    let store = warnings.silent_store.iter();
    let store = store.map(|url| format!("the store {url} does not answer; the workers keep trying"));
    let model = warnings.cpu_fallback.iter();
    let model = model.map(|why| format!("the model fell back to the CPU: {why}"));
    store.chain(model).map(printable).collect()
}

/// What slows the build, as one line each.
pub fn warnings(view: &BuildView) -> Vec<String> {
    let build = &view.build;
    let moved = (build.class() != build.hardware && !build.is_retimed()).then(|| {
        format!(
            "no worker of the hardware class {} was left, so the missing times are measured on {}, with those that they are compared with; all other results are kept",
            build.hardware,
            build.class()
        )
    });
    let silent = view.silent_workers.iter().map(|name| {
        format!("worker {name} has stopped reporting; unless it returns before its lease ends, its task goes to another worker")
    });
    worker_warnings(&view.warnings)
        .into_iter()
        .chain(moved.into_iter().chain(silent).map(printable))
        .collect()
}

/// Whether an attempt waits for a store, or all have given up on it for now.
fn waits_for_store(view: &BuildView) -> bool {
    let waiting = view
        .attempts
        .iter()
        .filter(|task| task.status == TaskStatus::Waiting);
    let mut failures = waiting.filter_map(|task| task.attempts.last()?.failure.as_ref());
    view.warnings.silent_store.is_some()
        || (view.running.is_empty() && failures.any(|failure| failure.class == FailureClass::Storage))
}

/// See [`Cost::seconds_left`].
pub fn time_left(view: &BuildView, plan: &Plan) -> Option<f64> {
    Cost::of(view, plan).seconds_left
}

/// Two costs in epochs on pixels: that of the embedding, the design, the chain and the strategies compared with it, as
/// planned so far; and that of training every feasible format from scratch.
pub fn costs(build: &Build, plan: &Plan) -> (f64, f64) {
    if build.model().is_some() {
        return (0.0, 0.0);
    }
    let on_formats = |planned: &&Planned| {
        matches!(
            planned.stage,
            Stage::Embedding | Stage::Design | Stage::Chain | Stage::Compared
        )
    };
    let of_chain = plan.tasks.iter().filter(on_formats);
    let chain = of_chain.map(|planned| planned.cost).sum();
    let all = plan
        .feasible
        .iter()
        .map(|&format| build.epoch_cost(build.shape(format)))
        .sum::<f64>();
    (chain, all * f64::from(build.scratch.epochs))
}

/// What a training starts from if it does not start from another format.
pub fn start_words(start: Start) -> String {
    match start {
        Start::Scratch => "scratch".into(),
        Start::Weights(task) => format!("task {}", task.0.short()),
        Start::File(digest) => format!("weights {}", digest.short()),
        Start::State(task) => format!("the state of {}", task.0.short()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use imgcalc_coordinator::ledger::BuildPhase;
    use imgcalc_coordinator::view::RunningAttempt;
    use imgcalc_planning::methods::trials::settings::HyperSearch;
    use imgcalc_planning::search::Algorithm;
    use imgcalc_planning::testing;
    use imgcalc_shared::attempt::Reads;

    #[test]
    fn several_workers_need_less_time_but_not_less_than_the_longest_training() {
        let build = testing::build();
        let (plan, mut results) = testing::run(&build, |_| 0, |_| false);
        // Two trainings that do not depend on each other.
        for planned in &plan.tasks {
            if planned.stage == Stage::Baseline {
                results.remove(&planned.id);
            }
        }
        let left = |workers| {
            let running = |number: usize| RunningAttempt {
                worker: format!("w{number}"),
                what: "train".into(),
                progress: None,
                curve: Vec::new(),
                reads: Reads::default(),
            };
            let view = BuildView {
                answer: None,
                id: build.id(),
                build: build.clone(),
                phase: BuildPhase::Running,
                submitted_at_ms: 0,
                silent_workers: Vec::new(),
                other_looks: 0,
                warnings: Default::default(),
                results: testing::ended(&results),
                attempts: Vec::new(),
                running: (0..workers).map(running).collect(),
                spending: Spending::default(),
            };
            let mut limited = view.clone();
            limited.spending.limit = Some("60s".parse().unwrap());
            limited.spending.seconds = 59.75;
            let cost = Cost::of(&limited, &limited.plan());
            assert_eq!(
                (cost.device_seconds, cost.worker_seconds_total),
                (59.75, Some(60.0))
            );
            let mut stalled = view.clone();
            stalled.warnings.silent_store = Some("s3://images".into());
            assert_eq!(time_left(&stalled, &stalled.plan()), None);
            assert!(warnings(&stalled)[0].contains("s3://images does not answer"));
            time_left(&view, &view.plan()).unwrap()
        };
        assert!(left(2) < left(1));
        assert_eq!(left(2), left(9));
    }

    #[test]
    fn a_dead_coordinator_is_named_with_the_failures_that_would_stop_the_group() {
        let warning = |size: u64, dead: u64| {
            let member = |id| MemberView {
                id,
                address: format!("c{id}:4700"),
                votes: true,
                leads: id == size,
                entry: None,
                heard: Some(id > dead),
                format: None,
            };
            group_warning(&Vec::from_iter((1..=size).map(member))).unwrap_or_default()
        };
        assert_eq!(warning(3, 0), "");
        assert!(
            warning(3, 1).starts_with("coordinator 1 (c1:4700) does not answer, and one more failure stops")
        );
        assert!(warning(5, 1).contains("2 more failures stop"));
        assert!(warning(5, 2).contains("2 (c2:4700) do not answer, and one more"));
    }

    #[test]
    fn trials_that_have_not_started_take_time_too() {
        let left = |trainings| {
            let mut build = testing::searching(Algorithm::Asha { eta: 3 }, None);
            build
                .settings
                .get_mut::<HyperSearch>()
                .unwrap()
                .search
                .budget
                .trainings = Some(trainings);
            let (_, results) = testing::run(&testing::build(), |_| 0, |_| false);
            let view = BuildView {
                answer: None,
                id: build.id(),
                build,
                phase: BuildPhase::Running,
                submitted_at_ms: 0,
                silent_workers: Vec::new(),
                other_looks: 0,
                warnings: Default::default(),
                results: testing::ended(&results),
                attempts: Vec::new(),
                running: Vec::new(),
                spending: Spending::default(),
            };
            time_left(&view, &view.plan()).unwrap()
        };
        assert!(left(24) > 2.0 * left(3));
    }
}
