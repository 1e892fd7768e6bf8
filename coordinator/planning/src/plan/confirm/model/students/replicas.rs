//! Several workers train one student. Each replica learns from its share of the lessons, and every round starts from the mean of
//! the round before. They exchange only objects in the base, so each is an ordinary task. One worker does the last third
//! on all images, because a student that ends as a mean is less accurate.

use imgcalc_shared::task::{EpochRange, Lessons, Outcome, Start, Task, TaskId, TrainTask, Trained};

use crate::build::Build;
use crate::confirm::faster::BUCKETS;
use crate::plan::confirm::model::runs::Runner;
use crate::plan::confirm::{Pending, all};

/// Replicas divide a batch among them, so that they take as many steps as one training would. Batch normalisation limits that.
const REPLICAS_MAX: usize = 4;
const BATCH_MIN: u32 = 16;
const ROUNDS_MAX: u32 = 12;

/// The number of replicas for the best student of each bucket.
pub(super) fn count(build: &Build, lessons: &Lessons) -> usize {
    // The last lesson may be short.
    let most = REPLICAS_MAX.min(lessons.train.len().saturating_sub(1));
    (build.workers() / BUCKETS).min(most).max(1)
}

/// Does the work of `whole`, which continues from the state in `before` or has a start of its own.
pub(super) fn train<'a>(
    runner: &mut Runner<'_, '_, 'a>,
    whole: &TrainTask,
    before: Option<&Trained>,
    replicas: usize,
) -> Result<(TaskId, &'a Outcome), Pending> {
    let first = whole.range.map_or(0, |range| range.after);
    let last = whole.hyper.epochs;
    let alone = (last - first) / 3;
    let shared = last - first - alone;
    let rounds = ROUNDS_MAX.min(shared);
    let end = |round: u32| first + shared * round / rounds;
    let mut next = whole.clone();
    // A very short training ends with one more epoch on one share, which gives the mean its normalisation statistics.
    next.hyper.epochs += u32::from(alone == 0);
    start_from_mean(&mut next, before.into_iter());
    for round in 0..rounds {
        next.range = Some(EpochRange {
            after: end(round),
            until: end(round + 1),
        });
        let ended =
            all((0..replicas).map(|replica| runner.want(Task::Train(share(&next, replica, replicas)))))?;
        next.start = Start::State(ended[0].0);
        start_from_mean(
            &mut next,
            ended.iter().filter_map(|(_, outcome)| outcome.trained()),
        );
    }
    next.range = Some(EpochRange {
        after: first + shared,
        until: next.hyper.epochs,
    });
    runner.want(Task::Train(if alone == 0 {
        share(&next, 0, replicas)
    } else {
        next
    }))
}

fn start_from_mean<'a>(task: &mut TrainTask, parents: impl Iterator<Item = &'a Trained>) {
    if let Some(lessons) = &mut task.lessons {
        lessons.mean_of = parents.filter_map(|parent| parent.state.clone()).collect();
    }
}

fn share(leg: &TrainTask, replica: usize, replicas: usize) -> TrainTask {
    let mut task = leg.clone();
    task.hyper.seed = replica as u64;
    task.hyper.batch_size = BATCH_MIN.max(leg.hyper.batch_size / replicas as u32);
    if let Some(lessons) = &mut task.lessons {
        lessons.train = lessons.train.drain(..).skip(replica).step_by(replicas).collect();
        // Only the last score is used.
        if leg.until() < leg.hyper.epochs {
            lessons.validation.truncate(1);
        }
        task.images.train = lessons.train.iter().map(|lesson| lesson.images).sum();
        task.images.validation = lessons.validation.iter().map(|lesson| lesson.images).sum();
    }
    task
}
