//! The work of a search for a faster model. A student's training is cut to fit a time.

use super::{Faster, LEGS};
use crate::build::Build;
use crate::confirm::Confirm;
use crate::methods::model;
use crate::plan::forecast::unplanned::{SecondsAhead, Unplanned};
use crate::plan::prices::Activity;
use crate::plan::{Prices, Work, prices};
use imgcalc_shared::dataset::Subset;
use imgcalc_shared::task::{Task, TrainTask};

impl Work {
    /// About how often a search for a faster model runs it on an image.
    pub fn runs_for_speed(build: &Build, request: &Confirm) -> f64 {
        let taught = build
            .model()
            .filter(|setup| setup.faster.as_ref().is_some_and(|own| !own.students.is_empty()))
            .map_or(0, |setup| setup.first_tested);
        f64::from(taught)
            + 4.0 * f64::from(request.search_images.total())
            + 3.0 * f64::from(request.images.total())
    }
}

pub(super) fn training_work(build: &Build, faster: &Faster, task: &TrainTask) -> Work {
    // A leg's number is its seed.
    let share = LEGS
        .get(task.hyper.seed as usize)
        .map_or(0.0, |(share, _)| *share);
    Work::of_passes(build, share * faster.seconds / faster.model_seconds, 0.0)
}

/// The time that a training is allowed, until its net has been timed.
pub(super) fn training_price(build: &Build, faster: &Faster, prices: &Prices, task: &TrainTask) -> f64 {
    if prices.knows(&task.net) {
        let area = task.input.area_share(build.size);
        return prices.training(build, &task.net, area, prices::epochs(task), task.images);
    }
    training_work(build, faster, task).epochs * f64::from(build.images.train) * faster.model_seconds
}

/// The runs of the model, and the trainings of its students.
pub(super) fn seconds_ahead(rest: &Unplanned, faster: &Faster) -> SecondsAhead {
    let Unplanned { build, plan, prices } = *rest;
    let epochs = plan.confirm.ahead.epochs;
    if build.cutoff().is_some() {
        return model::forecast::seconds_ahead(rest, epochs, 0.0);
    }
    let epoch = faster.model_seconds * f64::from(build.images.train);
    let trainings = plan
        .tasks
        .iter()
        .filter(|planned| matches!(planned.task, Task::Train(_)));
    let planned: f64 = trainings
        .map(|planned| Work::of(build, &planned.task).epochs)
        .sum();
    let ahead = (faster.training_seconds() / epoch - planned).max(0.0).min(epochs);
    let students = (ahead * epoch).min(students_at_most(rest, faster))
        * prices.correction(Activity::Training, None, None);
    model::forecast::seconds_ahead(rest, epochs - ahead, students)
}

/// With few images, the students of the last leg reach their most epochs long before their time is used up.
fn students_at_most(rest: &Unplanned, faster: &Faster) -> f64 {
    let Unplanned { build, prices, .. } = *rest;
    if !faster.students.iter().all(|student| prices.knows(&student.net)) {
        return f64::INFINITY;
    }
    let images = Subset {
        train: build
            .model()
            .map_or(0, |setup| setup.learned_images(build.images.train)),
        validation: 0,
        test: 0,
        ..build.images
    };
    let whole = rest.plan.tasks.iter().filter_map(|planned| {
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
