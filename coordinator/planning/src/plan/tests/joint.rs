//! Joint searches on a made-up machine, whose times follow other rules than the shortlist assumes.

use crate::methods::nets::settings::NetSearch;
use crate::methods::tournament::settings::Tournament;
use crate::methods::trials::settings::HyperSearch;
use std::collections::{BTreeMap, BTreeSet};

use imgcalc_shared::dataset::{Splits, Truth};
use imgcalc_shared::net::facts;
use imgcalc_shared::profile::InferenceTime;
use imgcalc_shared::task::{Files, Input, Outcome, Start, Task, TaskId, TrainTask};
use imgcalc_shared::training::{InputShape, Net};

use crate::budget::{CutScope, Cutoff, Grant, Limit, Spending};
use crate::build::{Amendment, Build};
use crate::confirm::joint::SearchKind;
use crate::confirm::result::{Confirmation, Decision, Winner};
use crate::confirm::{Confirm, Goal};
use crate::plan::rehearsal::{end, took};
use crate::plan::{Ended, Plan, Readiness, Ruling, Situation, Stage, plan};
use crate::spec::testing::{parse, surroundings};
use crate::testing;

const QUARTER: &str = "net.name = 'resnet18'\nsearch.joint.time = '0.25x jpeg'";
const DETECTOR: &str = "net = { name = 'faster_rcnn', backbone = { name = 'resnet18' } }";

struct Run {
    build: Build,
    results: BTreeMap<TaskId, Ended>,
    seconds: f64,
    /// How much longer trainings take than their timed steps.
    slowness: f64,
    accuracy: fn(&TrainTask) -> Option<f64>,
}

pub(crate) fn resolved(fields: &str) -> Result<Build, String> {
    let detects = fields.contains("rcnn");
    let mut surroundings = surroundings(if detects { 224 } else { 64 });
    surroundings.dataset.truth = if detects { Truth::Boxes } else { Truth::Classes };
    surroundings.dataset.splits = Splits {
        train: 8_000,
        validation: 500,
        test: 300,
    };
    let spec = parse(fields).map_err(|error| error.to_string())?;
    let mut build = spec.resolve(&surroundings).map_err(|error| error.to_string())?;
    // As in a stored build, the searches run in sequence.
    build.settings.put(None::<Tournament>);
    Ok(build)
}

fn forward_us(net: &Net, shape: InputShape) -> f64 {
    20.0 + facts(net, shape, 10).unwrap().flops as f64 / 1e5
}

impl Run {
    fn new(fields: &str, budget: Option<f64>) -> Run {
        let mut build = resolved(&format!("preset = 'find'\n{fields}")).unwrap();
        build.budget = budget.map(|seconds| Limit::of_seconds(seconds).into());
        let has_trials = build.search_hyper().is_some();
        if let Some(nets) = build.settings.get_mut::<NetSearch>().filter(|_| has_trials) {
            nets.space.depths = vec![1];
        }
        if let Some(trials) = build.settings.get_mut::<HyperSearch>() {
            trials.search.budget.epochs = Some(60);
        }
        Run {
            build,
            results: BTreeMap::new(),
            seconds: 0.0,
            slowness: 1.0,
            accuracy: |task| Some(if task.net == (Net::Resnet18 {}) { 0.7 } else { 0.8 }),
        }
    }

    fn machine(&self, task: &Task) -> (Option<Outcome>, f64) {
        let build = &self.build;
        let mut outcome = testing::outcome(task);
        let mut seconds = 0.3;
        match (task, &mut outcome) {
            (Task::ProfileAlternating(task), Outcome::ProfileFinalists(times)) => {
                for ((storage, net), row) in task.pairs().into_iter().zip(&mut times.rows) {
                    let execute_us = forward_us(net, build.stored_shape(storage));
                    row.fill(InferenceTime {
                        read_us: 0.0,
                        decode_us: 0.0,
                        transfer_us: 0.0,
                        execute_us,
                    });
                }
            }
            (Task::ProfileTraining(task), Outcome::ProfileTraining { rows }) => {
                rows[0].step.median_us = 6.0 * forward_us(&task.net, task.shape)
            }
            (Task::Train(task), Outcome::Train(trained)) => {
                let shape = match task.input {
                    Input::Format(format) => build.shape(format),
                    Input::Encoded(encoding) => build.files_shape(Files::Encoded(encoding)),
                    Input::Pixels => build.pixel_shape(),
                };
                let epochs = task.until() - task.range.map_or(0, |range| range.after);
                let forward_passes = epochs * (6 * task.images.train + 2 * task.images.validation);
                seconds += self.slowness * f64::from(forward_passes) * forward_us(&task.net, shape) / 1e6;
                let Some(accuracy) = (self.accuracy)(task) else {
                    return (None, 1.0);
                };
                trained.accuracy = accuracy;
                trained
                    .curve
                    .iter_mut()
                    .for_each(|point| point.accuracy = accuracy);
            }
            _ => {}
        }
        (Some(outcome), seconds)
    }

    /// Runs the ready tasks in waves of at most three. No task may ever leave the plan.
    fn finish(&mut self) -> Plan {
        let mut known = BTreeSet::new();
        for wave in 0..500 {
            let plan = plan(&self.build, &self.results);
            let ids: BTreeSet<TaskId> = plan.tasks.iter().map(|planned| planned.id).collect();
            assert!(plan.refused.is_some() || ids.is_superset(&known), "wave {wave}");
            known = ids;
            if plan.complete {
                return plan;
            }
            let mut ready: Vec<_> = plan
                .tasks
                .iter()
                .filter(|planned| planned.status == Readiness::Ready)
                .collect();
            ready.sort_by_key(|planned| planned.id);
            assert!(!ready.is_empty());
            for planned in ready.into_iter().take(3) {
                let (outcome, seconds) = self.machine(&planned.task);
                let took = took(&self.build.id(), self.seconds, seconds);
                end(
                    &mut self.results,
                    planned.id,
                    testing::outcome(&planned.task),
                    Some(took),
                );
                let order = self.results.len() as u64;
                let ended = self.results.get_mut(&planned.id).unwrap();
                ended.outcome = outcome;
                ended.order = order;
                self.seconds += seconds;
            }
        }
        panic!("the build does not end");
    }

    fn confirmation(&mut self) -> Confirmation {
        let plan = self.finish();
        assert_eq!(plan.refused, None);
        plan.findings.confirmation.unwrap()
    }

    fn raise(&mut self, limit: Limit) {
        let grant = Grant {
            seconds: limit.amount - self.seconds,
            after: self.results.len() as u64,
            ..limit.into()
        };
        assert!(self.build.amend(&Amendment::Grant(grant)));
    }
}

fn training(plan: &Plan, id: TaskId) -> &TrainTask {
    match &plan.tasks.iter().find(|planned| planned.id == id).unwrap().task {
        Task::Train(task) => task,
        other => panic!("{other}"),
    }
}

#[test]
fn both_budgets_are_kept_and_used_even_if_trainings_are_slower_than_timed() {
    for (budget, slowness) in [(120.0, 1.0), (900.0, 1.0), (900.0, 1.6)] {
        let mut run = Run::new(QUARTER, Some(budget));
        run.slowness = slowness;
        let found = run.confirmation();
        assert!(
            (0.6..1.0).contains(&(run.seconds / budget)),
            "{} of {budget}",
            run.seconds
        );
        assert!(found.used().speed.speedup >= 4.0);
        assert!(found.has_two_recipes());
        let joint = found.joint.as_ref().unwrap();
        assert!(
            joint.nets > 1 && joint.left_out.contains(&SearchKind::Hyper),
            "{joint:?}"
        );
        assert!(joint.has_short_reference());
        assert_ne!(found.comparison.decision, Decision::Holds);

        let plan = run.finish();
        let rival = found.rival.unwrap();
        let on_format = training(&plan, found.format.task);
        assert_eq!(
            *training(&plan, rival.task),
            TrainTask {
                input: rival.name.input(),
                ..on_format.clone()
            }
        );
        assert_eq!(rival.size, found.format.size);
        assert_eq!(training(&plan, found.reference.task).net, run.build.net);
    }
}

#[test]
fn a_large_budget_pays_for_every_search_and_the_winner_gets_the_best_trial() {
    let mut run = Run::new(QUARTER, Some(50_000.0));
    run.accuracy = |task| Some(0.7 + task.hyper.augment.contrast / 10.0);
    let found = run.confirmation();
    let joint = found.joint.as_ref().unwrap();
    assert!(
        joint.formats > 1 && joint.nets > 8 && joint.trials > 8,
        "{joint:?}"
    );
    assert!(joint.left_out.is_empty() && !joint.has_short_reference());
    assert!(run.seconds < 50_000.0);
    let plan = run.finish();
    let winner = training(&plan, found.format.task);
    assert!(winner.hyper.augment.contrast > 0.1);
    assert_eq!(winner.hyper.epochs, 40);
}

#[test]
fn ordinary_files_and_the_net_of_the_spec_win_if_they_are_better() {
    let mut run = Run::new(QUARTER, Some(900.0));
    run.accuracy = |task| {
        Some(
            0.5 + 0.2 * f64::from(task.net == Net::Resnet18 {})
                + 0.1 * f64::from(task.input.codec().is_some()),
        )
    };
    let found = run.confirmation();
    assert_eq!(found.winner, Winner::Rival);
    assert_eq!(found.recipes.unwrap().used.net, run.build.net);
}

#[test]
fn a_pretrained_net_that_is_a_little_behind_after_a_few_steps_leads() {
    for is_pretrained in [false, true] {
        let mut run = Run::new(QUARTER, Some(900.0));
        if is_pretrained {
            run.build.start = Start::File(run.build.dataset);
        }
        run.accuracy = |task| {
            Some(match task.net {
                Net::Resnet18 {} => 0.73,
                Net::Truncated { .. } => 0.7,
                _ => 0.77,
            })
        };
        assert_eq!(run.confirmation().has_two_recipes(), !is_pretrained);
    }
}

#[test]
fn a_truncated_net_competes_with_the_weights_and_settings_of_the_spec() {
    let side = |budget| {
        let mut run = Run::new(QUARTER, Some(budget));
        run.build.start = Start::File(run.build.dataset);
        run.accuracy =
            |task| Some(0.7 + 0.1 * f64::from(matches!(task.net, Net::Truncated { stride: 8, .. })));
        let found = run.confirmation();
        assert!(run.seconds < budget && found.used().speed.speedup >= 4.0);
        let used = found.recipes.unwrap().used;
        assert_eq!(used.found_net.unwrap(), "truncated resnet18 with stride 8");
        let plan = run.finish();
        let nets = plan.findings.nets().unwrap();
        let searched = nets.candidates.iter().filter_map(|candidate| candidate.task);
        for id in searched.chain([used.task, found.rival.unwrap().task]) {
            let task = training(&plan, id);
            let is_truncated = matches!(task.net, Net::Truncated { .. });
            assert_eq!(task.start == run.build.start, is_truncated);
            assert_eq!(
                task.hyper.learning_rate == run.build.scratch.learning_rate,
                is_truncated
            );
        }
        found.format.size.height
    };
    assert!(
        side(100.0) < side(900.0),
        "a small budget affords only smaller pictures"
    );
}

#[test]
fn a_small_budget_is_refused_before_any_training_and_each_raise_continues() {
    let mut run = Run::new(QUARTER, Some(10.0));
    let plan = run.finish();
    assert!(plan.tasks.iter().all(|planned| planned.stage == Stage::Profile));
    let refusal = plan.refused.unwrap();
    let least: Limit = refusal
        .split("--budget ")
        .nth(1)
        .unwrap()
        .split(' ')
        .next()
        .unwrap()
        .parse()
        .unwrap();
    run.raise(least);
    let first = run.confirmation();
    assert!(run.seconds < least.amount, "{} of {least}", run.seconds);

    run.raise(Limit::of_seconds(1.5 * least.amount));
    let second = run.confirmation();
    assert!(run.seconds < 1.5 * least.amount);
    assert_eq!(
        training(&run.finish(), second.format.task).start,
        Start::Weights(first.format.task)
    );

    run.raise(Limit::of_seconds(20.0 * least.amount));
    let third = run.confirmation();
    assert!(run.seconds < 20.0 * least.amount);
    assert!(
        third.format.speed.time_us > first.format.speed.time_us,
        "it affords a larger net"
    );
}

#[test]
fn searches_that_are_cut_off_before_their_first_training_still_end_in_an_answer() {
    let mut run = Run::new(QUARTER, Some(900.0));
    let cutoff = Cutoff {
        scope: CutScope::Searches,
        after: 0,
        seconds_left: 400.0,
        least: None,
    };
    assert!(run.build.amend(&Amendment::Cutoff(cutoff)));
    let found = run.confirmation();
    assert!(!found.has_two_recipes());
    assert_eq!(found.joint.unwrap().nets, 0);
    assert!(found.rival.is_some() && run.seconds < 450.0, "{}", run.seconds);

    // A small raise that runs out leaves the answer as it was.
    run.raise(Limit::of_seconds(1_000.0));
    assert!(!plan(&run.build, &run.results).complete);
    let after = run.results.len() as u64;
    assert!(run.build.amend(&Amendment::Cutoff(Cutoff {
        scope: CutScope::Choices,
        after,
        ..cutoff
    })));
    assert_eq!(
        plan(&run.build, &run.results)
            .findings
            .confirmation
            .unwrap()
            .finalists,
        found.finalists
    );
}

#[test]
fn if_the_searches_leave_nothing_the_winner_keeps_the_training_that_it_had_there() {
    let mut run = Run::new(QUARTER, Some(900.0));
    run.slowness = 6.0;
    let findings = run.finish().findings;
    let winner = Some(findings.confirmation.as_ref().unwrap().format.task);
    assert!(
        findings
            .nets()
            .cloned()
            .unwrap()
            .candidates
            .iter()
            .any(|candidate| candidate.task == winner)
    );
}

#[test]
fn time_that_a_kill_has_cost_ends_the_searches_only_if_it_is_much() {
    let mut run = Run::new(QUARTER, Some(900.0));
    for planned in run.finish().tasks {
        if !matches!(planned.stage, Stage::Profile | Stage::Columns) {
            run.results.remove(&planned.id);
        }
    }
    let plan = plan(&run.build, &run.results);
    let nets = plan.tasks.iter().filter(|planned| planned.stage == Stage::Nets);
    for (seconds, goes_on) in [(150.0, true), (600.0, false)] {
        let situation = Situation {
            build: &run.build,
            results: &run.results,
            order: 1_000,
            spending: Spending {
                limit: run.build.limit(),
                seconds,
                ..Spending::default()
            },
            running: Vec::new(),
            ready: nets.clone().collect(),
            interrupted_seconds: 0.0,
            stop_seconds: 2.0,
        };
        let ruling = situation.rule(&mut None);
        assert_eq!(
            matches!(&ruling, Ruling::Defer(waiting) if 2 * waiting.len() < situation.ready.len()),
            goes_on,
            "{seconds}: {ruling:?}"
        );
    }
}

#[test]
fn what_cannot_be_done_ends_the_build_with_the_reason() {
    let refusal = |mut run: Run| run.finish().refused.unwrap();
    assert!(refusal(Run::new(QUARTER, None)).contains("also needs a budget"));
    let why = refusal(Run::new("search.joint.time = '5us'", Some(900.0)));
    let parts = ["nothing is within the time", "--time", "profile measure"];
    assert!(parts.iter().all(|part| why.contains(part)), "{why}");
    let mut diverging = Run::new(QUARTER, Some(900.0));
    diverging.accuracy = |_| None;
    assert!(refusal(diverging).contains("the last training"));
    for (fields, field) in [
        ("method = 'design'", "method"),
        ("search.joint.epochs = 0", "search.joint.epochs"),
        ("confirm.for = 'bytes'", "confirm.for"),
        ("confirm.seeds = 3", "confirm.seeds"),
    ] {
        let error = resolved(&format!("preset = 'find'\n{QUARTER}\n{fields}")).unwrap_err();
        assert!(error.starts_with(field), "{error}");
    }
}

#[test]
fn without_a_time_the_fastest_detector_near_the_reference_is_tested_as_it_was_trained() {
    let mut run = Run::new(&format!("{DETECTOR}\n[search.joint]"), None);
    run.accuracy = |_| Some(0.9);
    let findings = run.finish().findings;
    let nets = findings.nets().cloned().unwrap();
    let ranked = nets.ranked();
    assert!(
        ranked.len() > 1
            && ranked
                .iter()
                .all(|(_, candidate, _)| candidate.net.detector().is_some())
    );
    assert_eq!(ranked[0].1.task, Some(findings.confirmation.unwrap().format.task));
}

#[test]
fn without_a_time_the_winner_can_be_confirmed_with_other_seeds_formats_and_goals() {
    let mut run = Run::new(&format!("{DETECTOR}\n[search.joint]"), None);
    run.accuracy = |_| Some(0.9);
    let first = run.confirmation();
    let usual = run.build.confirmation().unwrap().clone();
    let mut confirm = |request: Confirm| {
        let amendment = Amendment::Confirm(request);
        assert_eq!(run.build.unfit(&amendment), None);
        assert!(run.build.amend(&amendment));
        let before = run.results.len();
        let found = run.confirmation();
        assert_eq!(found.recipes, first.recipes);
        (found, run.finish(), run.results.len() - before)
    };

    let (found, plan, _) = confirm(Confirm {
        seeds: 3,
        ..usual.clone()
    });
    let winner = training(&plan, found.format.task);
    let is_repeat = |task: &Task| matches!(task, Task::Train(task) if (&task.net, task.input) == (&winner.net, winner.input));
    assert!(
        plan.tasks
            .iter()
            .filter(|planned| is_repeat(&planned.task))
            .count()
            >= 3
    );
    assert!(found.seeds == 3 && found.has_two_recipes());

    // The search itself has only small pictures, and one factor.
    let named = ["1x1-b16-square-k12-q24", "1x1-b16-square-k8-q10"].map(|name| name.parse().unwrap());
    let (found, ..) = confirm(Confirm {
        formats: named.into(),
        trainings: 0,
        ..usual.clone()
    });
    let finalists = found.finalists.iter().map(|finalist| finalist.name.format());
    assert_eq!(Vec::from_iter(finalists), named.map(Some));

    let (found, ..) = confirm(Confirm {
        goal: Goal::Bytes,
        ..usual.clone()
    });
    assert_eq!(found.goal, Goal::Bytes);

    let (found, _, new_tasks) = confirm(usual);
    assert_eq!(
        (found.format, found.joint, new_tasks),
        (first.format, first.joint, 0)
    );
}

#[test]
fn a_search_over_nets_alone_gives_a_detector_other_backbones() {
    let fields = format!(
        "{DETECTOR}\nspace = {{ blocks = [16], samplings = ['1x1'], keeps = {{ list = [8] }}, quants = [20] }}\n[search.nets]\n\
         algorithm.name = 'random'\nbudget.trainings = 2\nspace = {{ names = ['small_resnet'], stages = [2], widths = [4, 8], depths = [1] }}"
    );
    let (plan, _) = testing::run(&resolved(&fields).unwrap(), |_| 0, |_| false);
    let words: BTreeSet<String> = plan
        .findings
        .nets()
        .cloned()
        .unwrap()
        .ranked()
        .iter()
        .map(|(_, candidate, _)| candidate.words())
        .collect();
    assert_eq!(
        words,
        [4, 8]
            .map(|width| format!("faster_rcnn on small_resnet of width {width} with blocks [1, 1]"))
            .into()
    );
    for (from, to, field) in [
        ("small_resnet", "plain", "space.names"),
        ("random", "predictor", "algorithm"),
    ] {
        let error = resolved(&fields.replace(from, to)).unwrap_err();
        assert!(error.starts_with(&format!("search.nets.{field}")), "{error}");
    }
}
