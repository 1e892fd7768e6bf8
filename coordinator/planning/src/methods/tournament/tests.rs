//! Tournaments on one made-up worker, in virtual time and under the rulings of their budgets.

mod budgets;
mod chain;
mod generations;
mod learning;

use super::testing::{DETECTOR, QUARTER, build, inference_time, run};
use crate::budget::{CutScope, Limit, Spending};
use crate::build::{Amendment, Build, TimedOn};
use crate::confirm::result::Winner;
use crate::methods::tournament::settings::Tournament;
use crate::plan::rehearsal::{end, took};
use crate::plan::{Ended, Plan, Planned, Readiness, Ruling, Situation, Stage, plan};
use imgcalc_shared::task::{MirrorLoss, Outcome, Start, Storage, Task, TaskId, TrainTask};
use imgcalc_shared::training::{Net, Tuning, WholeNet};
use std::collections::{BTreeMap, BTreeSet};

/// The number of rulings in a budget.
const TICKS: f64 = 500.0;

struct Run {
    build: Build,
    results: BTreeMap<TaskId, Ended>,
    seconds: f64,
    /// For a task that starts after so many seconds.
    slowness: fn(f64) -> f64,
    /// Changes an outcome, or fails its task.
    change: fn(&Task, Outcome) -> Option<Outcome>,
    /// When each new best net was known, with its accuracy.
    answers: Vec<(f64, f64)>,
}

impl Run {
    fn new(fields: &str, shelf: &[WholeNet], budget: f64) -> Run {
        Run {
            build: build(fields, shelf, Some(budget)).unwrap(),
            results: BTreeMap::new(),
            seconds: 0.0,
            slowness: |_| 1.0,
            change: |_, outcome| Some(outcome),
            answers: Vec::new(),
        }
    }

    fn usual(budget: f64) -> Run {
        Run::new(QUARTER, &WholeNet::SHELF, budget)
    }

    fn spending(&self) -> Spending {
        Spending {
            limit: self.build.limit(),
            seconds: self.seconds,
            ..Spending::default()
        }
    }

    fn raise(&mut self, seconds: f64) {
        let grant = self
            .spending()
            .grant(Limit::of_seconds(seconds), self.results.len() as u64);
        assert!(self.build.amend(&Amendment::Grant(grant.unwrap())));
    }

    /// Runs to the end. No task may leave the plan unless it is cut off, and the best net must never get worse.
    fn finish(&mut self) -> Plan {
        let mut known = BTreeSet::new();
        loop {
            let plan = plan(&self.build, &self.results);
            let ids = BTreeSet::from_iter(plan.tasks.iter().map(|planned| planned.id));
            let is_cut =
                [CutScope::Searches, CutScope::Everything].map(|scope| self.build.cutoff_of(scope).is_some());
            assert!(
                ids.is_superset(&known) || is_cut.contains(&true),
                "a task has left the plan"
            );
            known = ids;
            let before = self.answers.last().map(|&(_, accuracy)| accuracy);
            let now = plan.findings.best_so_far.as_ref().map(|best| best.accuracy);
            assert!(now >= before, "{now:?} after {before:?}");
            self.answers.extend(
                now.filter(|_| now != before)
                    .map(|accuracy| (self.seconds, accuracy)),
            );
            if plan.complete {
                assert!(
                    self.seconds <= 1.05 * self.build.limit().unwrap().amount,
                    "{} s",
                    self.seconds
                );
                assert!(now.is_none() || plan.refused.is_none(), "{:?}", plan.refused);
                return plan;
            }
            let ready = plan
                .tasks
                .iter()
                .find(|planned| planned.status == Readiness::Ready);
            self.work(ready.expect("the build is stuck"));
        }
    }

    fn work(&mut self, planned: &Planned) {
        let (outcome, seconds) = run(&self.build, &planned.task, (self.slowness)(self.seconds));
        let start = self.seconds;
        let mut outlook = None;
        while self.seconds < start + seconds {
            let situation = Situation {
                build: &self.build,
                results: &self.results,
                order: self.results.len() as u64,
                spending: self.spending(),
                running: vec![(planned, self.seconds - start)],
                ready: Vec::new(),
                interrupted_seconds: 0.0,
                stop_seconds: 0.0,
            };
            // Nothing is cut earlier, and rulings take most of a test's time.
            let is_late = planned.stage != Stage::Final
                && self.spending().seconds_left() < Some(0.2 * self.build.limit().unwrap().amount);
            if is_late && let Ruling::Cut(cutoff) = situation.rule(&mut outlook) {
                assert!(self.build.amend(&Amendment::Cutoff(cutoff)));
                return;
            }
            self.seconds = (self.seconds + self.build.limit().unwrap().amount / TICKS).min(start + seconds);
        }
        let took = Some(took(&self.build.id(), start, seconds));
        end(&mut self.results, planned.id, outcome.clone(), took);
        self.results.get_mut(&planned.id).unwrap().outcome = (self.change)(&planned.task, outcome);
    }

    fn seconds_of(&self, tasks: impl Iterator<Item = TaskId>) -> f64 {
        let ms = |id| self.results[&id].took.as_ref().unwrap().1.device_ms() as f64;
        tasks.map(ms).sum::<f64>() / 1e3
    }
}

fn trainings(plan: &Plan) -> impl Iterator<Item = (TaskId, &TrainTask)> {
    plan.tasks.iter().filter_map(|planned| match &planned.task {
        Task::Train(task) => Some((planned.id, task)),
        _ => None,
    })
}

/// The trainings that have led to the winner before its chain, the last one first.
fn lineage(plan: &Plan) -> Vec<(TaskId, &TrainTask)> {
    let all = BTreeMap::from_iter(trainings(plan));
    let winner = plan
        .findings
        .standings()
        .unwrap()
        .chain
        .first()
        .map(|link| link.task);
    let best = winner.unwrap_or(plan.findings.best_so_far.as_ref().unwrap().task);
    let ids = std::iter::successors(Some(best), |id| all[id].start.parent());
    ids.map(|id| (id, all[&id])).collect()
}

fn never_diverging(task: &Task, mut outcome: Outcome) -> Option<Outcome> {
    if let (Task::Train(task), Outcome::Train(trained)) = (task, &mut outcome)
        && let Some(piece) = task.hyper.tuning_steps()
    {
        trained.accuracy = trained
            .accuracy
            .max(if piece.validation_images > 0 { 0.95 } else { 0.75 });
    }
    Some(outcome)
}

#[test]
fn only_a_first_answer_with_few_steps_is_trained_in_haste() {
    let hasty = |slowness: fn(f64) -> f64| {
        let mut run = Run::usual(600.0);
        run.slowness = slowness;
        run.change = never_diverging;
        let plan = run.finish();
        let tunings =
            trainings(&plan).filter_map(|(_, task)| Some((task.hyper.tuning_steps()?, &task.hyper)));
        let hasty = tunings.enumerate().filter(|(_, (piece, _))| piece.frozen > 0.1);
        Vec::from_iter(hasty.map(|(nth, (_, hyper))| (nth, hyper.learning_rate, hyper.augment.crop)))
    };
    assert_eq!(hasty(|_| 1.0), [(0, 3.5e-4, 0.0)]);
    assert_eq!(hasty(|_| 0.3), []);
}

#[test]
fn the_first_answer_is_ranked_by_a_head_with_as_many_images_as_the_others() {
    let mut run = Run::usual(600.0);
    // MobileNetV3-Large has the best head, unless it is fitted on too few images.
    run.change = |task, outcome| {
        let mut outcome = never_diverging(task, outcome)?;
        if let (Task::Train(task), Outcome::Train(trained)) = (task, &mut outcome)
            && task.net == WholeNet::Mobilenetv3Large100.net()
            && task.hyper.tuning == Some(Tuning::Head)
        {
            trained.accuracy = if task.images.train < 600 { 0.5 } else { 0.8 };
        }
        Some(outcome)
    };
    let plan = run.finish();
    let large = WholeNet::Mobilenetv3Large100.net();
    let own = Vec::from_iter(trainings(&plan).filter(|(_, task)| task.net == large));
    let [(_, first_head), (tuned, _), (_, second_head), (_, rung), ..] = own[..] else {
        panic!("it has had no rung: {own:#?}");
    };
    let (_, other_head) = trainings(&plan).nth(2).unwrap();
    assert_ne!(other_head.net, large);
    assert!(first_head.images.train < other_head.images.train);
    assert_eq!(second_head.images, other_head.images);
    assert_eq!(second_head.start, first_head.start);
    assert_eq!(rung.start, Start::Weights(tuned));
}

#[test]
fn the_answer_comes_early_and_the_winner_gets_most_of_the_budget() {
    for budget in [600.0, 3_000.0] {
        let mut run = Run::usual(budget);
        run.change = never_diverging;
        let plan = run.finish();
        let found = plan.findings.confirmation.as_ref().unwrap();
        assert_eq!(found.winner, Winner::Format);
        assert!(found.rival.is_some() && found.unseen && run.build.cutoff().is_none());
        // The first answer is a frozen net, and the second has been fine-tuned. This worker's steps are slower than was guessed.
        assert!(run.answers[1].0 < 70.0, "{:?}", run.answers);
        let first = trainings(&plan).map(|(_, task)| task.hyper.tuning_steps().is_some());
        assert_eq!(Vec::from_iter(first.take(3)), [false, true, false]);
        let (_, first) = trainings(&plan).next().unwrap();
        assert_eq!(first.net, WholeNet::Mobilenetv3Large100.net());
        assert!(
            (0.94 * budget..=budget).contains(&run.seconds),
            "{} s",
            run.seconds
        );

        let standings = plan.findings.standings().unwrap();
        assert!(
            standings.entrants[0].seconds >= 0.5 * budget,
            "{} s",
            standings.entrants[0].seconds
        );
        assert!(standings.entrants.len() >= 6, "{standings:#?}");
        let lineage = lineage(&plan);
        let (_, last) = lineage[0];
        let piece = last.hyper.tuning_steps().unwrap();
        assert_eq!(
            (piece.rate_shares[1], piece.validation_images),
            (0.0, 1_500 - standings.choosing_images)
        );
        assert_eq!(lineage.last().unwrap().1.hyper.tuning, Some(Tuning::Head));

        let is_of_reference = |planned: &&Planned| match &planned.task {
            Task::Train(task) => task.input == run.build.reference().input(),
            Task::Evaluate(task) => task.weights == found.reference.task,
            _ => false,
        };
        let reference = plan.tasks.iter().filter(is_of_reference);
        assert!(run.seconds_of(reference.map(|planned| planned.id)) < 0.1 * budget);
    }
}

#[test]
fn entrants_keep_the_limit_and_one_has_the_largest_pictures_that_it_allows() {
    for (time, shelf) in [
        ("0.25x jpeg", &WholeNet::SHELF[..]),
        ("0.05x jpeg", &WholeNet::SHELF),
        ("0.1x jpeg", &[]),
    ] {
        let mut run = Run::new(&QUARTER.replace("0.25x jpeg", time), shelf, 1_200.0);
        let plan = run.finish();
        let limit_us = plan.findings.best_so_far.as_ref().unwrap().time_us_max;
        let entrants = &plan.findings.standings().unwrap().entrants;
        for one in entrants {
            let us = inference_time(&run.build, &one.net, Storage::Format(one.format)).total_us();
            assert!(us <= 1.1 * limit_us, "{time}: {us} µs of {limit_us} for {one:?}");
        }
        let largest = entrants.iter().map(|one| one.size.height).max().unwrap();
        let in_rungs = entrants.iter().filter(|one| !one.rung_accuracies.is_empty());
        assert_eq!(in_rungs.map(|one| one.size.height).max(), Some(largest), "{time}");
        assert!(
            largest >= if time == "0.05x jpeg" { 140 } else { 224 },
            "{time}: {entrants:#?}"
        );
        assert!(entrants.iter().any(|one| one.is_pretrained != shelf.is_empty()));
    }
}

#[test]
fn a_winner_that_turns_out_too_slow_gets_smaller_pictures() {
    let mut run = Run::usual(600.0);
    run.change = |task, mut outcome| {
        if let (Task::ProfileAlternating(task), Outcome::ProfileFinalists(times)) = (task, &mut outcome)
            && task.on_source
        {
            times.rows[1].iter_mut().for_each(|time| time.execute_us *= 8.0);
        }
        never_diverging(task, outcome)
    };
    let mut last = plan(&run.build, &run.results);
    while let Some(ready) = last
        .tasks
        .iter()
        .find(|planned| planned.status == Readiness::Ready)
    {
        run.work(ready);
        last = plan(&run.build, &run.results);
    }
    let found = last.findings.confirmation.as_ref().unwrap();
    assert!(
        found.joint.as_ref().unwrap().admits(found.format.speed.time_us),
        "{found:#?}"
    );
    let sides = Vec::from_iter(
        lineage(&last)
            .iter()
            .map(|(_, task)| task.input.area_share(run.build.size)),
    );
    assert!(sides[0] < sides[sides.len() - 1], "{sides:?}");
}

#[test]
fn only_harmless_mirrors_are_trained_on() {
    let augment = |run: &mut Run| {
        let plan = run.finish();
        let mut rungs = trainings(&plan).take_while(|(_, task)| task.hyper.tuning != Some(Tuning::Mirrors));
        assert!(
            rungs.all(|(_, task)| task.net == run.build.net || task.hyper.augment.horizontal_flip == 0.0)
        );
        let augment = lineage(&plan)[0].1.hyper.augment;
        assert!(augment.crop > 0.0);
        (
            [augment.horizontal_flip, augment.vertical_flip, augment.rotation],
            plan.findings.standings().unwrap().harmful.clone(),
        )
    };
    let mut run = Run::usual(600.0);
    run.change = never_diverging;
    assert_eq!(augment(&mut run), ([0.5, 0.5, 0.0], vec![]));

    let mut run = Run::usual(600.0);
    run.change = |task, mut outcome| {
        if let Outcome::Train(trained) = &mut outcome
            && let Some(mirrors) = &mut trained.mirrors
        {
            mirrors.horizontal = MirrorLoss {
                loss: 0.2,
                error: 0.02,
            };
            mirrors.vertical = MirrorLoss {
                loss: 0.02,
                error: 0.02,
            };
            mirrors.diagonal = Some(MirrorLoss::default());
        }
        never_diverging(task, outcome)
    };
    assert_eq!(
        augment(&mut run),
        ([0.0, 0.5, 0.0], vec!["horizontal_flip".into(), "rotation".into()])
    );

    let mut run = Run::new(
        &format!("{QUARTER}\ntraining.augment = {{ horizontal_flip = 0.0 }}"),
        &WholeNet::SHELF,
        600.0,
    );
    run.change = never_diverging;
    assert_eq!(augment(&mut run), ([0.0; 3], vec![]));
}

#[test]
fn failed_tasks_leave_an_answer() {
    let mut run = Run::usual(600.0);
    run.change = |task, outcome| {
        let is_of_favourite = matches!(task, Task::Train(task) if task.net == WholeNet::SHELF[0].net());
        let is_last = matches!(task, Task::Train(task) if task.hyper.tuning_steps().is_some_and(|piece| piece.validation_images > 0));
        (!is_of_favourite && !is_last).then_some(outcome)
    };
    let plan = run.finish();
    assert_ne!(plan.findings.best_so_far.unwrap().net, WholeNet::SHELF[0].net());
    assert!(plan.findings.confirmation.is_some());
}

#[test]
fn detectors_compete_with_several_backbones_and_sizes() {
    let mut run = Run::new(DETECTOR, &WholeNet::SHELF, 3_000.0);
    run.change = never_diverging;
    let plan = run.finish();
    let entrants = &plan.findings.standings().unwrap().entrants;
    assert!(
        entrants.len() >= 3 && entrants.iter().all(|one| one.net.detector().is_some()),
        "{entrants:#?}"
    );
    assert!(entrants[0].seconds >= 0.5 * 3_000.0 && plan.findings.confirmation.is_some());
    assert!(
        trainings(&plan)
            .all(|(_, task)| task.hyper.augment.crop == 0.0 && task.hyper.tuning != Some(Tuning::Head))
    );
}

#[test]
fn a_limit_that_nothing_meets_is_refused_by_name() {
    let mut run = Run::new(&QUARTER.replace("0.25x jpeg", "5us"), &WholeNet::SHELF, 600.0);
    let why = run.finish().refused.unwrap();
    assert!(
        why.contains("nothing is within the time") && why.contains("--time"),
        "{why}"
    );
}

#[test]
fn the_shelf_can_be_restricted_and_the_users_net_competes_beside_it() {
    let fields = "net = { name = 'plain', width = 8 }\nsearch.joint.time = '3ms'\nsearch.shelf = ['mobilenetv3_small_100', 'resnet50']";
    let mut run = Run::new(fields, &WholeNet::SHELF[..3], 1_200.0);
    let plan = run.finish();
    let standings = plan.findings.standings().unwrap();
    assert_eq!(standings.missing_nets, ["ResNet-50"]);
    let pretrained = standings.entrants.iter().filter(|one| one.is_pretrained);
    assert!(
        pretrained.clone().count() > 1
            && pretrained
                .clone()
                .all(|one| one.net.title().starts_with("MobileNetV3-Small"))
    );
    assert!(
        standings
            .entrants
            .iter()
            .any(|one| one.net == Net::Plain { width: 8 }),
        "{standings:#?}"
    );

    for (more, words) in [
        (
            "search.shelf = ['efficientnet_b3']",
            "the shelf has mobilenet_v4_conv_small",
        ),
        (
            "search.shelf = []\nmethod = 'embedding_and_chain'",
            "only a tournament has a shelf",
        ),
    ] {
        let why = build(&format!("{QUARTER}\n{more}"), &[], None).unwrap_err();
        assert!(why.contains(words), "{why}");
    }
}

#[test]
fn a_spec_continues_its_stored_build_with_that_builds_planner_and_shelf() {
    let resolved =
        |more: &str, shelf: &[WholeNet]| build(&format!("{QUARTER}\n{more}"), shelf, Some(600.0)).unwrap();
    let continued = |mut build: Build, stored: &Build| {
        let place = build.identify_among(&[stored], TimedOn::AnyOf(&["cpu"]));
        place.map(|_| build.tournament().cloned())
    };
    let some = &WholeNet::SHELF[3..];
    let fresh = resolved("", &WholeNet::SHELF);
    let sequential = fresh.clone().without::<Tournament>();
    assert_eq!(continued(fresh.clone(), &sequential), Some(None));
    let offline = resolved("", some);
    assert_eq!(
        continued(fresh.clone(), &offline),
        Some(offline.tournament().cloned())
    );
    assert_eq!(continued(resolved("search.shelf = []", some), &fresh), None);

    let own_trials = "[search.hyper]\nalgorithm = { name = 'random' }\nbudget = { epochs = 9 }\nparameters.momentum = { linear = [0.5, 0.9] }";
    for more in ["method = 'embedding_and_chain'", own_trials] {
        assert_eq!(resolved(more, some).tournament(), None, "{more}");
    }
}

#[test]
fn on_a_gpu_that_is_far_slower_than_guessed_the_reference_keeps_to_its_share() {
    let mut run = Run::new(QUARTER, &WholeNet::SHELF[..1], 4_800.0);
    run.build.hardware = "gpu-x-8sm-cpu-x-t1".into();
    let plan = run.finish();
    let references = trainings(&plan)
        .filter(|(_, task)| task.input.stored_format().is_none() && task.net == run.build.net);
    let seconds = run.seconds_of(references.map(|(id, _)| id));
    assert!((1.0..0.05 * 4_800.0).contains(&seconds), "{seconds} s");
}

#[test]
fn a_large_batch_for_serving_does_not_lengthen_the_profile() {
    let plan = Run::new(
        &format!("{QUARTER}\nprofile.batch = 64"),
        &WholeNet::SHELF[..1],
        120.0,
    )
    .finish();
    let batches = BTreeSet::from_iter(plan.tasks.iter().filter_map(|planned| match &planned.task {
        Task::ProfileAccess(task) => Some(("profile", task.batch)),
        Task::ProfileExecute(task) => Some(("profile", task.batch)),
        Task::ProfileAlternating(task) => Some(("packages", task.batch)),
        _ => None,
    }));
    assert_eq!(batches, [("profile", 4), ("packages", 32)].into());
}
