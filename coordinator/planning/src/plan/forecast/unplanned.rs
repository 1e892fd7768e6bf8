//! The worker seconds of the tasks that each stage will probably add to a plan.

use std::collections::BTreeSet;

use imgcalc_shared::dataset::Subset;
use imgcalc_shared::format::Format;
use imgcalc_shared::net::NETS_PER_STEP;
use imgcalc_shared::task::{AlternatingTask, Input, Outcome, ScoreTask, Task, TrainTask};
use imgcalc_shared::training::Net;

use crate::build::Build;
use crate::confirm::{Confirm, FINALISTS_MAX, Goal};
use crate::methods::chain::Strategy;
use crate::methods::design::with_table;
use crate::methods::students::{Faster, LEGS};
use crate::plan::prices::{self, Activity, TASK_SECONDS};
use crate::plan::rehearsal::guess;
use crate::plan::{Plan, Planned, Prices, Stage, Work, profile};
use crate::search::{Budget, Halving, Search, brackets};

/// The number of candidate nets that stand for all until they are drawn.
const SAMPLED_NETS: usize = 8;

pub(super) struct Unplanned<'a> {
    build: &'a Build,
    plan: &'a Plan,
    prices: &'a Prices,
    /// The share of the full picture size on which nets and trials train, or probably will.
    area: f64,
    /// The nets that the search over nets may train.
    candidates: Vec<Net>,
}

impl<'a> Unplanned<'a> {
    pub(super) fn new(build: &'a Build, plan: &'a Plan, prices: &'a Prices) -> Self {
        let area = searched_area(build, plan);
        Unplanned {
            build,
            plan,
            prices,
            area,
            candidates: candidates(build, plan, prices, area),
        }
    }

    /// The seconds of the searches, and of the confirmation.
    pub(super) fn seconds(&self) -> (f64, f64) {
        let searches = if self.build.cutoff().is_some() {
            0.0
        } else {
            self.chain() + self.design() + self.nets() + self.trials()
        };
        let request = self.build.confirmation().filter(|_| !self.plan.confirm.is_over);
        let confirmation = request.map_or(0.0, |request| {
            let avif = prices::avif(self.build, self.plan.confirm.ahead)
                * self.prices.correction(Activity::Avif, None, None);
            avif + if self.build.model.is_some() {
                self.model()
            } else {
                self.confirmation(request)
            }
        });
        (searches, self.recipes() + confirmation)
    }

    fn tasks(&self, stage: Stage) -> impl Iterator<Item = &'a Planned> {
        self.plan
            .tasks
            .iter()
            .filter(move |planned| planned.stage == stage)
    }

    fn trainings(&self, stage: Stage) -> impl Iterator<Item = &'a TrainTask> {
        self.tasks(stage).filter_map(|planned| {
            if let Task::Train(task) = &planned.task {
                Some(task)
            } else {
                None
            }
        })
    }

    /// The mean price of a training over these nets.
    fn training(&self, nets: &[Net], area: f64, epochs: f64, stage: Stage) -> f64 {
        mean(nets.iter().map(|net| {
            let listed = TASK_SECONDS
                + self
                    .prices
                    .training(self.build, net, area, epochs, self.build.images);
            listed * self.prices.correction(Activity::Training, Some(net), Some(stage))
        }))
    }

    fn columns(&self, images: Subset, areas: f64) -> f64 {
        let listed = TASK_SECONDS + f64::from(images.total()) * prices::encoding(self.build, areas);
        listed * self.prices.correction(Activity::Encoding, None, None)
    }

    /// The mean price of timing a candidate net at about the searched size.
    fn timing(&self) -> f64 {
        let mut shape = self.build.pixel_shape();
        shape.height = (f64::from(shape.height) * self.area).ceil() as u16;
        let tasks = self
            .candidates
            .iter()
            .map(|net| profile::execute(self.build, net, shape, ""));
        mean(tasks.map(|task| self.prices.seconds(self.build, &task)))
    }

    fn net_of_spec(&self) -> &'a [Net] {
        std::slice::from_ref(&self.build.net)
    }

    /// The net of the stages after the search over nets, or those that may become it.
    fn winners(&self) -> &[Net] {
        let findings = &self.plan.findings;
        let used = findings.recipes.as_ref().map(|recipes| &recipes.used.net);
        let best = findings.nets.as_ref().and_then(|nets| nets.best());
        match used.or(best.map(|best| &best.net)) {
            Some(net) => std::slice::from_ref(net),
            None if self.candidates.is_empty() => self.net_of_spec(),
            None => &self.candidates,
        }
    }

    fn chain(&self) -> f64 {
        let Unplanned { build, plan, .. } = *self;
        let planned = plan.progress(Stage::Chain).1;
        let links = plan.chain_expected.saturating_sub(planned);
        if links == 0 || plan.chain_complete {
            return 0.0;
        }
        let areas = || plan.feasible.iter().map(|format| format.area_share(build.size));
        let largest = areas().fold(0.0, f64::max);
        let of_strategy = |strategy: &Strategy| {
            let epochs = build.hyper(*strategy != Strategy::Scratch, None).epochs;
            let link = self.training(self.net_of_spec(), mean(areas()), epochs.into(), Stage::Chain);
            let root = self.training(
                self.net_of_spec(),
                largest,
                build.scratch.epochs.into(),
                Stage::Chain,
            );
            links as f64 * link + if planned == 0 { root } else { 0.0 }
        };
        let families = BTreeSet::from_iter(plan.feasible.iter().map(|format| format.family()));
        let unmade = families.len().saturating_sub(plan.progress(Stage::Columns).1);
        let columns = self.columns(build.images, largest * build.space.quants.len() as f64);
        let strategies = std::iter::once(&build.strategy).chain(&build.compared);
        strategies.map(of_strategy).sum::<f64>() + unmade.min(links) as f64 * columns
    }

    /// The scores of the tables that are not learned yet.
    fn design(&self) -> f64 {
        let mut seconds = 0.0;
        for planned in self.tasks(Stage::Design).filter(|planned| !planned.has_ended()) {
            if let Task::Table(task) = &planned.task
                && let Outcome::Table { table } = guess(self.build, &planned.task)
            {
                let variants = table.variants().into_iter();
                let formats = variants.flat_map(|table| with_table(task.format, table, task.steps));
                let score = Task::Score(ScoreTask {
                    shared: task.shared.clone(),
                    input: Input::Format(task.format),
                    counts_scored_images: true,
                });
                seconds += formats.count() as f64 * self.prices.seconds(self.build, &score);
            }
        }
        seconds
    }

    fn nets(&self) -> f64 {
        let found = self.plan.findings.nets.as_ref();
        let Some(search) = self
            .build
            .net_search()
            .filter(|_| !found.is_some_and(|found| found.is_over))
        else {
            return 0.0;
        };
        let training = |epochs: f64| self.training(&self.candidates, self.area, epochs, Stage::Nets);
        let timing = f64::from(search.candidates) * self.timing();
        let scoring = match search.algorithm.supernet_epochs(search.epochs) {
            _ if self.tasks(Stage::Nets).any(|planned| !planned.task.is_profile()) => 0.0,
            Some(epochs) => {
                search.space.names.len() as f64 * training(f64::from(epochs) * f64::from(NETS_PER_STEP))
            }
            None if search.algorithm.needs_proxies() => timing,
            None => 0.0,
        };
        let count = found.map_or(search.trainings() as usize, |found| found.trainings_unknown());
        let spent = found.map_or((0.0, 0.0), |found| (found.wall_seconds, found.device_seconds));
        let trainings = (count as f64 * training(search.epochs.into())).min(self.allowed(
            search.budget,
            search.parallel,
            spent,
        ));
        found.map_or(timing, |_| 0.0) + scoring + trainings
    }

    fn trials(&self) -> f64 {
        let found = self.plan.findings.hyper.as_ref().map(|found| &found.facts);
        let Some(search) = self
            .build
            .hyper_search()
            .filter(|_| !found.is_some_and(|found| found.is_over))
        else {
            return 0.0;
        };
        let budget = search.search.budget;
        let (epochs, legs) = mean_trial(&search.search);
        let planned: f64 = self.trainings(Stage::Trials).map(prices::epochs).sum();
        let of_trainings = budget
            .trainings
            .map_or(f64::INFINITY, |trials| f64::from(trials) * epochs);
        let of_epochs = budget.epochs.map_or(f64::INFINITY, |epochs| epochs as f64);
        let unstarted = self.plan.trials_unknown as f64 * epochs;
        let ahead = (of_trainings - planned)
            .max(unstarted)
            .min(of_epochs - planned)
            .max(0.0);
        let area = found.map_or(self.area, |found| found.format.area_share(self.build.size));
        let trial = legs * self.training(self.winners(), area, epochs / legs, Stage::Trials);
        let spent = found.map_or((0.0, 0.0), |found| (found.wall_seconds, found.device_seconds));
        (ahead / epochs * trial).min(self.allowed(budget, search.parallel, spent))
    }

    /// The worker seconds that a search's own limits of hours still allow.
    fn allowed(&self, budget: Budget, parallel: u16, (wall_spent, device_spent): (f64, f64)) -> f64 {
        let workers = self.build.workers().min(parallel.max(1).into()) as f64;
        let wall = budget
            .wall_hours
            .map(|hours| (hours.seconds() as f64 - wall_spent) * workers);
        let device = budget
            .gpu_hours
            .map(|hours| hours.seconds() as f64 - device_spent);
        wall.into_iter()
            .chain(device)
            .fold(f64::INFINITY, f64::min)
            .max(0.0)
    }

    /// The trainings that compare what the searches find with the spec.
    fn recipes(&self) -> f64 {
        let build = self.build;
        let has_begun = self
            .trainings(Stage::Confirm)
            .any(|task| task.input.family().is_some());
        if !build.compares_recipes()
            || has_begun
            || build.cutoff().is_some()
            || self.plan.findings.recipes.is_some()
        {
            return 0.0;
        }
        let training = |nets| self.training(nets, self.area, build.scratch.epochs.into(), Stage::Confirm);
        let searches = f64::from(build.search_nets.is_some()) + f64::from(build.search_hyper.is_some());
        training(self.net_of_spec())
            + searches * training(self.winners())
            + self.plan.findings.execute.len() as f64 * self.timing()
    }

    fn confirmation(&self, request: &Confirm) -> f64 {
        let Unplanned {
            build, plan, prices, ..
        } = *self;
        let area = if request.goal == Goal::Time { 0.25 } else { 1.0 };
        let train_images = f64::from(build.images.train);
        let planned_epochs =
            f64::from(build.confirm_epochs().max(1)) * f64::from(build.confirm_images()) / train_images;
        // A found recipe is trained in full, also after a design.
        let epochs = if build.compares_recipes() {
            build.scratch.epochs.into()
        } else {
            planned_epochs
        };
        let training = |nets, area| self.training(nets, area, epochs, Stage::Confirm) + 2.0 * TASK_SECONDS;
        // Every second candidate is a format, which needs columns.
        let candidate = training(self.winners(), area) + self.columns(build.images, area) / 2.0;
        let mut seconds = plan.confirm.ahead.epochs / area / planned_epochs * candidate;
        let has =
            |is_wanted: fn(&Task) -> bool| self.tasks(Stage::Confirm).any(|planned| is_wanted(&planned.task));
        if !has(|task| matches!(task, Task::Evaluate(_))) {
            let seeds = request.compared_seeds().count() as f64;
            let is_baseline = build.baseline_inputs().contains(&build.reference().input());
            let tested = seeds * f64::from(request.images.total()) + f64::from(request.search_images.total());
            seconds += (seeds - f64::from(is_baseline)).max(0.0) * training(self.net_of_spec(), 1.0)
                + tested * prices.forward(build, &build.net, 1.0);
            let named = request
                .formats
                .iter()
                .map(|format| training(self.winners(), format.area_share(build.size)));
            seconds += seeds * named.sum::<f64>();
        }
        if !has(|task| matches!(task, Task::ProfileAlternating(_))) {
            let finalist = mean(
                self.winners()
                    .iter()
                    .map(|net| prices.timed_round(build, net, area, build.batch)),
            );
            let round =
                prices.timed_round(build, &build.net, 1.0, build.batch) + FINALISTS_MAX as f64 * finalist;
            seconds +=
                AlternatingTask::ROUNDS as f64 * round * prices.correction(Activity::Timing, None, None);
        }
        seconds
    }

    /// With few images, the students of the last leg reach their most epochs long before their time is used up.
    fn students_at_most(&self, faster: &Faster) -> f64 {
        let Unplanned { build, prices, .. } = *self;
        if !faster.students.iter().all(|student| prices.knows(&student.net)) {
            return f64::INFINITY;
        }
        let images = Subset {
            train: build
                .model
                .as_ref()
                .map_or(0, |setup| setup.learned_images(build.images.train)),
            validation: 0,
            test: 0,
            ..build.images
        };
        let whole = self.plan.tasks.iter().filter_map(|planned| {
            let Task::ProfileTraining(task) = &planned.task else {
                return None;
            };
            Some(prices.training(
                build,
                &task.net,
                prices::area_of(build, task.shape),
                faster.epochs.into(),
                images,
            ))
        });
        let [.., (_, finalists)] = LEGS;
        finalists.min(faster.students.len()) as f64 * whole.fold(0.0, f64::max)
    }

    /// The runs of a model, and the trainings of its students.
    fn model(&self) -> f64 {
        let Unplanned {
            build, plan, prices, ..
        } = *self;
        let mut epochs = plan.confirm.ahead.epochs;
        let mut students = 0.0;
        if let Some(faster) = build.faster().filter(|_| build.cutoff().is_none()) {
            let epoch = faster.model_seconds * f64::from(build.images.train);
            let trainings = plan
                .tasks
                .iter()
                .filter(|planned| matches!(planned.task, Task::Train(_)));
            let planned: f64 = trainings
                .map(|planned| Work::of(build, &planned.task).epochs)
                .sum();
            let ahead = (faster.training_seconds() / epoch - planned).max(0.0).min(epochs);
            epochs -= ahead;
            students = (ahead * epoch).min(self.students_at_most(faster))
                * prices.correction(Activity::Training, None, None);
        }
        students + epochs * prices.epoch(build) * prices.correction(Activity::Inference, None, None)
    }
}

/// Until the format is chosen: the largest picture within the time budget, because that is usually the most accurate.
fn searched_area(build: &Build, plan: &Plan) -> f64 {
    let findings = &plan.findings;
    let (chosen, time) = match (&build.search_nets, &build.search_hyper) {
        (Some(search), _) => (
            findings.nets.as_ref().map(|found| found.format).or(search.format),
            search.time,
        ),
        (None, Some(search)) => (
            findings
                .hyper
                .as_ref()
                .map(|found| found.facts.format)
                .or(search.format),
            search.time,
        ),
        (None, None) => return 1.0,
    };
    let area = |format: &Format| format.area_share(build.size);
    chosen.as_ref().map(area).unwrap_or_else(|| {
        let limit = time.and_then(|time| time.us(&findings.references(build)));
        let fits = |format: &&Format| limit.is_none() || findings.time_us(build, **format) <= limit;
        let smallest = plan.feasible.iter().map(area).fold(1.0, f64::min);
        plan.feasible
            .iter()
            .filter(fits)
            .map(area)
            .fold(smallest, f64::max)
    })
}

fn candidates(build: &Build, plan: &Plan, prices: &Prices, area: f64) -> Vec<Net> {
    let Some(search) = build.net_search() else {
        return Vec::new();
    };
    let mut nets: Vec<Net> = match &plan.findings.nets {
        Some(found) => found
            .candidates
            .iter()
            .map(|candidate| candidate.net.clone())
            .collect(),
        None => search
            .draw_candidates()
            .iter()
            .filter_map(|point| search.space.net(point))
            .take(SAMPLED_NETS)
            .collect(),
    };
    if let Some(limit) = search
        .time
        .and_then(|time| time.us(&plan.findings.references(build)))
    {
        nets.retain(|net| 1e6 * prices.forward(build, net, area) <= limit);
    }
    if nets.is_empty() {
        nets.push(build.net.clone());
    }
    nets
}

/// The expected epochs of a trial, and the number of tasks that they are divided into.
fn mean_trial(search: &Search) -> (f64, f64) {
    let Some((eta, halving)) = search.algorithm.halving() else {
        return (search.epochs.max.into(), 1.0);
    };
    let mut brackets = brackets(search.epochs, eta);
    if halving == Halving::Asha {
        brackets.truncate(1);
    }
    let mut trials = 0.0;
    let mut epochs = 0.0;
    let mut legs = 0.0;
    for bracket in &brackets {
        trials += f64::from(bracket.trials[0]);
        let mut before = 0;
        for (level, reached) in bracket.levels.iter().zip(&bracket.trials) {
            epochs += f64::from(level - before) * f64::from(*reached);
            legs += f64::from(*reached);
            before = *level;
        }
    }
    (epochs / trials, legs / trials)
}

/// 0 if there are no values.
fn mean(values: impl ExactSizeIterator<Item = f64>) -> f64 {
    let count = values.len().max(1);
    values.sum::<f64>() / count as f64
}
