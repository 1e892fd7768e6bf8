//! Prices for the tasks that a method will probably add to a plan.

use imgcalc_shared::dataset::Subset;
use imgcalc_shared::task::{AlternatingTask, Task, TrainTask};
use imgcalc_shared::training::Net;

use crate::build::Build;
use crate::confirm::{Confirm, FINALISTS_MAX, Goal};
use crate::plan::prices::{self, Activity, TASK_SECONDS};
use crate::plan::{Plan, Planned, Prices, Stage};

/// What a method forecasts from.
pub(crate) struct Unplanned<'a> {
    pub(crate) build: &'a Build,
    pub(crate) plan: &'a Plan,
    pub(crate) prices: &'a Prices,
}

/// A method's forecast, in worker seconds.
#[derive(Clone, Copy, Default)]
pub(crate) struct SecondsAhead {
    /// As if no cutoff had ended them.
    pub(crate) searches: f64,
    pub(crate) confirmation: f64,
    /// Whether both also cover the planned tasks that have not ended, and allow for a cutoff.
    pub(crate) has_open_tasks: bool,
}

impl<'a> Unplanned<'a> {
    pub(crate) fn tasks(&self, stage: Stage) -> impl Iterator<Item = &'a Planned> {
        self.plan
            .tasks
            .iter()
            .filter(move |planned| planned.stage == stage)
    }

    pub(crate) fn trainings(&self, stage: Stage) -> impl Iterator<Item = &'a TrainTask> {
        self.tasks(stage).filter_map(|planned| {
            if let Task::Train(task) = &planned.task {
                Some(task)
            } else {
                None
            }
        })
    }

    /// The mean price of a training over these nets.
    pub(crate) fn training(&self, nets: &[Net], area: f64, epochs: f64, stage: Stage) -> f64 {
        mean(nets.iter().map(|net| {
            let listed = TASK_SECONDS
                + self
                    .prices
                    .training(self.build, net, area, epochs, self.build.images);
            listed * self.prices.correction(Activity::Training, Some(net), Some(stage))
        }))
    }

    pub(crate) fn columns(&self, images: Subset, areas: f64) -> f64 {
        let listed = TASK_SECONDS + f64::from(images.total()) * prices::encoding(self.build, areas);
        listed * self.prices.correction(Activity::Encoding, None, None)
    }

    pub(crate) fn net_of_spec(&self) -> &'a [Net] {
        std::slice::from_ref(&self.build.net)
    }

    /// The request of a confirmation that has not ended.
    pub(crate) fn open_request(&self) -> Option<&'a Confirm> {
        self.build.confirmation().filter(|_| !self.plan.confirm.is_over)
    }

    /// The seconds for which the confirmation will encode AVIF.
    pub(crate) fn avif(&self) -> f64 {
        prices::avif(self.build, self.plan.confirm.ahead) * self.prices.correction(Activity::Avif, None, None)
    }

    /// The rest of the usual confirmation, whose finalists get one of these nets.
    pub(crate) fn confirmation(&self, winners: &[Net]) -> f64 {
        let Some(request) = self.open_request() else {
            return 0.0;
        };
        let Unplanned {
            build, plan, prices, ..
        } = *self;
        let area = if request.goal == Goal::Time { 0.25 } else { 1.0 };
        let train_images = f64::from(build.images.train);
        let planned_epochs =
            f64::from(build.confirm_epochs().max(1)) * f64::from(build.confirm_images()) / train_images;
        // A found recipe is trained in full, and never just tuned.
        let epochs = if build.compares_recipes() {
            build.scratch.epochs.into()
        } else {
            planned_epochs
        };
        let training = |nets, area| self.training(nets, area, epochs, Stage::Confirm) + 2.0 * TASK_SECONDS;
        // Every second candidate is a format, which needs columns.
        let candidate = training(winners, area) + self.columns(build.images, area) / 2.0;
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
                .map(|format| training(winners, format.area_share(build.size)));
            seconds += seeds * named.sum::<f64>();
        }
        if !has(|task| matches!(task, Task::ProfileAlternating(_))) {
            let finalist = mean(
                winners
                    .iter()
                    .map(|net| prices.timed_round(build, net, area, build.batch)),
            );
            let round =
                prices.timed_round(build, &build.net, 1.0, build.batch) + FINALISTS_MAX as f64 * finalist;
            seconds +=
                AlternatingTask::ROUNDS as f64 * round * prices.correction(Activity::Timing, None, None);
        }
        self.avif() + seconds
    }
}

/// 0 if there are no values.
pub(crate) fn mean(values: impl ExactSizeIterator<Item = f64>) -> f64 {
    let count = values.len().max(1);
    values.sum::<f64>() / count as f64
}
