//! Progress and cost of a build.

use imgcalc_coordinator::view::{BuildView, TaskStatus};
use imgcalc_planning::build::Build;
use imgcalc_planning::chain::Strategy;
use imgcalc_planning::explore::BytesRead;
use imgcalc_planning::plan::{Plan, Planned, Results, Stage, Work};
use imgcalc_planning::search::{Halving, Search, brackets};
use imgcalc_program::printable;
use imgcalc_shared::task::{FailureClass, Input, Outcome, Start, Task, TrainTask};
use std::collections::BTreeSet;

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

/// What a build's tasks have taken so far, and the work that is left of those in its plan.
#[derive(Default)]
struct Measured {
    /// Without AVIF, and with it.
    done: [(Work, f64); 2],
    left: Work,
    /// The longest sequence of tasks that is left, in epochs.
    longest: f64,
}

impl Measured {
    fn of(view: &BuildView, plan: &Plan) -> Measured {
        let mut measured = Measured::default();
        for planned in &plan.tasks {
            let work = Work::of(&view.build, &planned.task);
            let (share, seconds) = done(view, planned).unwrap_or_default();
            if work.epochs > 0.0 {
                let sums = &mut measured.done[usize::from(work.avif_pixels > 0.0)];
                sums.0.add(share, work);
                sums.1 += seconds;
            }
            if !planned.has_ended() {
                measured.left.add(1.0 - share, work);
                measured.longest = measured
                    .longest
                    .max(planned.path - planned.cost + (1.0 - share) * work.epochs);
            }
        }
        measured
    }

    /// The seconds that one worker takes for an epoch, and for a pixel of AVIF.
    fn rates(&self) -> Option<(f64, f64)> {
        let [(plain, plain_seconds), (avif, avif_seconds)] = self.done;
        let epoch = (plain.epochs > 0.0).then(|| plain_seconds / plain.epochs)?;
        let pixel = if avif.avif_pixels > 0.0 {
            (avif_seconds - epoch * avif.epochs).max(0.0) / avif.avif_pixels
        } else {
            Work::AVIF_PIXEL_SECONDS
        };
        Some((epoch, pixel))
    }
}

/// The share of a task that is done, and the seconds that this has taken.
fn done(view: &BuildView, planned: &Planned) -> Option<(f64, f64)> {
    if let Some(ended) = view.results.get(&planned.id) {
        let trained = ended.outcome.as_ref()?.trained().map(|trained| trained.seconds);
        return Some((
            1.0,
            trained.or_else(|| Some(ended.took.as_ref()?.1.device_ms() as f64 / 1e3))?,
        ));
    }
    let Task::Train(task @ TrainTask { range: None, .. }) = &planned.task else {
        return None;
    };
    let leased = view
        .attempts
        .iter()
        .find(|one| one.task == planned.id && one.status == TaskStatus::Leased)?;
    let worker = &leased.attempts.last()?.worker;
    let progress = view
        .running
        .iter()
        .find(|running| running.worker == *worker)?
        .progress?;
    let epochs = f64::from(progress.epoch) + progress.step as f64 / progress.steps.max(1) as f64;
    let seconds = epochs * f64::from(task.images.train) / progress.images_per_second;
    seconds
        .is_finite()
        .then(|| ((epochs / f64::from(task.hyper.epochs)).min(1.0), seconds))
}

/// What slows the build, as one line each.
pub fn warnings(view: &BuildView) -> Vec<String> {
    let store = view.warnings.silent_store.iter();
    let store = store.map(|url| format!("the store {url} does not answer; the workers keep trying"));
    let model = view.warnings.cpu_fallback.iter();
    let model = model.map(|why| format!("the model fell back to the CPU: {why}"));
    let build = &view.build;
    let moved = (build.class() != build.hardware).then(|| {
        format!(
            "no worker of the hardware class {} was left, so the missing times are measured on {}, with those that they are compared with; all other results are kept",
            build.hardware,
            build.class()
        )
    });
    store.chain(model).chain(moved).map(printable).collect()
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

/// Estimates the seconds until the build's current workers have completed its tasks, based on how long those so far have taken.
/// Trainings of the chain that are not chosen yet count at the mean cost of the chosen ones. `None` until a training has begun,
/// and while a store does not answer.
pub fn time_left(view: &BuildView, plan: &Plan) -> Option<f64> {
    if plan.complete || waits_for_store(view) {
        return None;
    }
    let build = &view.build;
    let mut measured = Measured::of(view, plan);
    let (epoch_seconds, pixel_seconds) = measured.rates()?;
    measured.left.add(1.0, plan.confirm.ahead);
    let chain: Vec<f64> = plan
        .findings
        .chain
        .iter()
        .map(|link| build.epoch_cost(build.shape(link.link.format)))
        .collect();
    let unknown = plan.chain_expected.saturating_sub(plan.progress(Stage::Chain).1) as f64;
    let mean = chain.iter().sum::<f64>() / chain.len().max(1) as f64;
    let strategies = std::iter::once(&build.strategy).chain(&build.compared);
    let epochs = strategies.map(|strategy| build.hyper(*strategy != Strategy::Scratch, None).epochs);
    let epochs: f64 = epochs.map(f64::from).sum();
    let nets = plan.findings.nets.iter().map(|nets| {
        let each = f64::from(nets.epochs) * build.epoch_cost(build.shape(nets.format));
        nets.trainings_unknown() as f64 * each
    });
    let trials = build.hyper_search().map_or(0.0, |search| {
        let found = plan.findings.hyper.as_ref();
        let epoch = found.map_or(mean, |found| build.epoch_cost(build.shape(found.facts.format)));
        plan.trials_unknown as f64 * epochs_per_trial(&search.search) * epoch
    });
    let whole = plan.baselines_unknown as f64 * f64::from(build.confirm_epochs());
    let unknown = unknown * mean * epochs + nets.sum::<f64>() + trials + whole;
    let left = (measured.left.epochs + unknown) * epoch_seconds + measured.left.avif_pixels * pixel_seconds;
    // The two searches of a confirmation will use a second worker, even if that is idle now.
    let known = BTreeSet::from_iter(
        view.attempts
            .iter()
            .filter_map(|task| Some(&task.attempts.last()?.worker)),
    );
    let least = if plan.confirm.is_over {
        1
    } else {
        known.len().clamp(1, 2)
    };
    let workers = view.running.len().max(least) as f64;
    // Workers share the tasks, but those that depend on one another run in sequence.
    (left > 0.0).then(|| (measured.longest * epoch_seconds).clamp(left / workers, left))
}

/// Expected mean number of epochs per trial.
fn epochs_per_trial(search: &Search) -> f64 {
    let Some((eta, halving)) = search.algorithm.halving() else {
        return f64::from(search.epochs.max);
    };
    let mut brackets = brackets(search.epochs, eta);
    if halving == Halving::Asha {
        brackets.truncate(1);
    }
    let (mut trials, mut epochs) = (0.0, 0.0);
    for bracket in &brackets {
        trials += f64::from(bracket.trials[0]);
        let mut before = 0;
        for (level, reached) in bracket.levels.iter().zip(&bracket.trials) {
            epochs += f64::from(level - before) * f64::from(*reached);
            before = *level;
        }
    }
    epochs / trials
}

/// Two costs in epochs on pixels: that of the embedding, the design, the chain and the strategies compared with it, as
/// planned so far; and that of training every feasible format from scratch.
pub fn costs(build: &Build, plan: &Plan) -> (f64, f64) {
    if build.model.is_some() {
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
    use imgcalc_planning::plan::testing;
    use imgcalc_planning::search::Algorithm;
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
            let running = RunningAttempt {
                worker: "w".into(),
                what: "train".into(),
                progress: None,
                curve: Vec::new(),
                reads: Reads::default(),
            };
            let view = BuildView {
                id: build.id(),
                build: build.clone(),
                phase: BuildPhase::Running,
                submitted_at_ms: 0,
                other_looks: 0,
                warnings: Default::default(),
                results: testing::ended(&results),
                attempts: Vec::new(),
                running: vec![running; workers],
            };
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
    fn trials_that_have_not_started_take_time_too() {
        let left = |trainings| {
            let mut build = testing::searching(Algorithm::Asha { eta: 3 }, None);
            build.search_hyper.as_mut().unwrap().search.budget.trainings = Some(trainings);
            let (_, results) = testing::run(&testing::build(), |_| 0, |_| false);
            let view = BuildView {
                id: build.id(),
                build,
                phase: BuildPhase::Running,
                submitted_at_ms: 0,
                other_looks: 0,
                warnings: Default::default(),
                results: testing::ended(&results),
                attempts: Vec::new(),
                running: Vec::new(),
            };
            time_left(&view, &view.plan()).unwrap()
        };
        assert!(left(12) > 2.0 * left(3));
    }
}
