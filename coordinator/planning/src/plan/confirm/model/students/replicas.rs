//! Several workers train one student. Each replica learns from its share of the lessons, and every round starts from the mean of
//! the round before. They exchange only objects in the base, so each is an ordinary task.

use imgcalc_shared::task::{EpochRange, Lessons, Outcome, Start, Task, TaskId, TrainTask, Trained};

use crate::build::Build;
use crate::confirm::faster::BUCKETS;
use crate::plan::confirm::model::runs::Runner;
use crate::plan::confirm::{Pending, all};

/// Together, replicas see as many images as one training would, but each takes fewer steps. With more, a student would learn less.
const REPLICAS_MAX: usize = 4;
const ROUNDS_MAX: u32 = 8;

/// The number of replicas for the best student of each bucket.
pub(super) fn count(build: &Build, lessons: &Lessons) -> usize {
    // The last lesson may be short.
    let most = REPLICAS_MAX.min(lessons.train.len().saturating_sub(1));
    (build.workers() / BUCKETS).min(most).max(1)
}

/// Does the work of `whole`, which continues from `before`.
pub(super) fn train<'a>(
    runner: &mut Runner<'_, '_, 'a>,
    whole: &TrainTask,
    before: &Trained,
    replicas: usize,
) -> Result<(TaskId, &'a Outcome), Pending> {
    let first = whole.range.map_or(0, |range| range.after);
    let last = whole.hyper.epochs;
    let rounds = ROUNDS_MAX.min(last - first);
    let end = |round: u32| first + (last - first) * round / rounds;
    let leg = |replica: usize, range: EpochRange, start: Start, parents: &[&Trained]| {
        let mut task = TrainTask {
            range: Some(range),
            start,
            ..whole.clone()
        };
        task.hyper.epochs = last + 1;
        task.hyper.seed = replica as u64;
        if let Some(lessons) = &mut task.lessons {
            lessons.train = lessons.train.drain(..).skip(replica).step_by(replicas).collect();
            if range.until <= last {
                lessons.validation.truncate(1);
            }
            lessons.mean_of = parents.iter().filter_map(|parent| parent.state.clone()).collect();
            task.images.train = lessons.train.iter().map(|lesson| lesson.images).sum();
            task.images.validation = lessons.validation.iter().map(|lesson| lesson.images).sum();
        }
        Task::Train(task)
    };
    let mut start = whole.start;
    let mut parents = vec![before];
    for round in 0..rounds {
        let range = EpochRange {
            after: end(round),
            until: end(round + 1),
        };
        let ended = all((0..replicas).map(|replica| runner.want(leg(replica, range, start, &parents))))?;
        start = Start::State(ended[0].0);
        parents = ended
            .iter()
            .filter_map(|(_, outcome)| outcome.trained())
            .collect();
    }
    // One more epoch of one replica, at the lowest rate, gives the mean its own normalisation statistics and its score.
    runner.want(leg(
        0,
        EpochRange {
            after: last,
            until: last + 1,
        },
        start,
        &parents,
    ))
}
