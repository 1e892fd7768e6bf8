//! Runs a build on made-up results, to estimate its work before it starts.

use super::prices::{area_of, decoding};
use super::stage::Position;
use super::{Ended, Plan, Planned, Prices, Readiness, Results, plan};
use crate::build::{Build, BuildId};
use crate::search::MachineTime;
use imgcalc_shared::dataset::ObjectRef;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::format::Format;
use imgcalc_shared::profile::{InferenceTime, Timing};
use imgcalc_shared::task::{FinalistTimes, Guess, Input, Outcome, Start, Task, TaskId};
use std::collections::{BTreeMap, BTreeSet};

/// Maximum number of formats whose trainings are rehearsed. Choosing them takes a time that grows with its square.
pub(crate) const TRAININGS_MAX: usize = 10_000;

/// The outcome of [`rehearse`].
#[derive(Clone, Debug, PartialEq)]
pub struct Rehearsal {
    /// The final plan.
    pub plan: Plan,
    /// Whether the buckets were spaced evenly in a single round, because there were too many rounds to rehearse.
    pub is_simplified: bool,
}

/// Why a build was not rehearsed to its end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unrehearsed {
    /// Holds the number of formats that the build would train.
    #[error(
        "the build would train {0} formats, but a dry run covers at most {TRAININGS_MAX}; lower buckets.sampled or \
         buckets.formats_per_bucket to see a plan"
    )]
    Trainings(usize),
    #[error("the dry run was stopped")]
    Stopped,
}

/// The final plan of a build, assuming that inference time is proportional to the size of the net's input and that
/// accuracy rises with that size. Calls `stop` between its steps, and gives up if that returns true.
pub fn rehearse(build: &Build, stop: &dyn Fn() -> bool) -> Result<Rehearsal, Unrehearsed> {
    rehearse_at(build, &Prices::default(), stop)
}

/// Like [`rehearse`]. A method that divides its budget does so by these prices.
pub fn rehearse_at(
    build: &Build,
    prices: &Prices,
    stop: &dyn Fn() -> bool,
) -> Result<Rehearsal, Unrehearsed> {
    let (build, mut results, is_simplified) = prepare(build)?;
    let id = build.id();
    loop {
        if stop() {
            return Err(Unrehearsed::Stopped);
        }
        let mut plan = plan(&build, &results);
        // Made-up results do not depend on their parents, so all links of a round can end at once.
        let is_due = |planned: &&Planned| match planned.status {
            Readiness::Ready => true,
            Readiness::Blocked => matches!(
                planned.stage.facts().position,
                Position::InRounds | Position::BesideRounds
            ),
            Readiness::Done | Readiness::Quarantined => false,
        };
        let mut due: Vec<Planned> = plan.tasks.iter().filter(is_due).cloned().collect();
        if due.is_empty() {
            return Ok(Rehearsal { plan, is_simplified });
        }
        // A search continues from where it is, which costs far less than planning it again after every leg.
        while !due.is_empty() && !stop() {
            for planned in due {
                if results.contains_key(&planned.id) {
                    continue;
                }
                if build.facts().divides_budget {
                    let (outcome, seconds) = prices.run(&build, &planned.task);
                    end(&mut results, planned.id, outcome, Some(took(&id, 0.0, seconds)));
                } else {
                    end(&mut results, planned.id, guess(&build, &planned.task), None);
                }
            }
            due = plan
                .resumable
                .as_mut()
                .map_or(Vec::new(), |search| search.resume(&results));
        }
    }
}

/// The build as it is rehearsed, the results that it starts with, and [`Rehearsal::is_simplified`].
pub(crate) fn prepare(build: &Build) -> Result<(Build, BTreeMap<TaskId, Ended>, bool), Unrehearsed> {
    let mut rehearsed = without_limits(build).adapted(DryRun::Rehearsal);
    let is_simplified = build.method().costs().simplify(&mut rehearsed)?;
    let results = first_results(&rehearsed);
    Ok((rehearsed, results, is_simplified))
}

/// The build without the limits of time and bytes for which a made-up profile could refuse it.
pub(crate) fn without_limits(build: &Build) -> Build {
    let build = Build {
        times: Vec::new(),
        spaces: Vec::new(),
        ..build.clone()
    };
    build.adapted(DryRun::WithoutLimits)
}

/// The steps in which a build is adapted to made-up results.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum DryRun {
    /// Made-up times must not refuse it.
    WithoutLimits,
    /// It must also run to its end without any real time.
    Rehearsal,
    /// It runs on as many workers as it is planned for.
    OnPool,
    /// It runs several times, so its decisions must be quick.
    Repeated,
}

impl Build {
    pub(super) fn adapted(&self, run: DryRun) -> Build {
        let mut adapted = self.clone();
        self.methods()
            .for_each(|method| method.costs().adapt(&mut adapted, run));
        adapted
    }
}

/// The training whose weights a build starts from, if any. Submission checks whether the ledger has it.
pub(crate) fn first_results(build: &Build) -> BTreeMap<TaskId, Ended> {
    let mut results = BTreeMap::new();
    if let Start::Weights(task) = build.start {
        let training = super::training(build, Input::Pixels, None, None);
        end(&mut results, task, guess(build, &training), None);
    }
    results
}

pub(crate) fn end(
    results: &mut BTreeMap<TaskId, Ended>,
    task: TaskId,
    outcome: Outcome,
    took: Option<(BuildId, MachineTime)>,
) {
    let ended = Ended {
        order: results.len() as u64 + 1,
        took,
        outcome: Some(outcome),
    };
    results.insert(task, ended);
}

/// One attempt, with its start and its length in seconds.
pub(crate) fn took(build: &BuildId, start: f64, seconds: f64) -> (BuildId, MachineTime) {
    let spans = vec![((1e3 * start) as u64, (1e3 * (start + seconds)) as u64)];
    (
        build.clone(),
        MachineTime {
            spans,
            lent_ms: 0,
            shared_ms: 0,
        },
    )
}

/// Number of tasks that could run if those in `ending` had finished with made-up results. The build could then use that many
/// workers. `tasks` are the tasks in its plan.
pub fn ready_after(
    build: &Build,
    results: &dyn Results,
    tasks: &[Planned],
    ending: &BTreeSet<TaskId>,
) -> usize {
    let mut ahead = Ahead::of(results);
    for planned in tasks.iter().filter(|planned| ending.contains(&planned.id)) {
        ahead.end(planned.id, guess(build, &planned.task), None);
    }
    let later = plan(build, &ahead);
    let ready = later.tasks.iter();
    ready.filter(|planned| planned.status == Readiness::Ready).count()
}

/// The real results so far, plus made-up ones.
pub(crate) struct Ahead<'a> {
    results: &'a dyn Results,
    ended: BTreeMap<TaskId, Ended>,
}

impl<'a> Ahead<'a> {
    pub(crate) fn of(results: &'a dyn Results) -> Self {
        Ahead {
            results,
            ended: BTreeMap::new(),
        }
    }

    pub(crate) fn end(&mut self, task: TaskId, outcome: Outcome, took: Option<(BuildId, MachineTime)>) {
        let ended = Ended {
            // After all real results.
            order: u64::MAX / 2 + self.ended.len() as u64,
            took,
            outcome: Some(outcome),
        };
        self.ended.insert(task, ended);
    }
}

impl Results for Ahead<'_> {
    fn ended(&self, task: &TaskId) -> Option<&Ended> {
        self.results.ended(task).or_else(|| self.ended.get(task))
    }
}

impl Prices {
    /// A made-up outcome whose times agree with these prices, and the seconds that the task takes.
    pub fn run(&self, build: &Build, task: &Task) -> (Outcome, f64) {
        let seconds = self.seconds(build, task);
        let mut outcome = guess(build, task);
        let timing = |seconds: f64| Timing::of(vec![1e6 * seconds], 1);
        let decode = |input: Input| decoding(build, input.area_share(build.size));
        match (task, &mut outcome) {
            (_, Outcome::Train(trained)) => trained.seconds = seconds,
            (Task::ProfileExecute(task), Outcome::ProfileExecute(profile)) => {
                profile.batch = timing(self.forward(build, &task.net, area_of(build, task.shape)));
                profile.single = profile.batch;
            }
            (Task::ProfileTraining(task), Outcome::ProfileTraining { rows }) => {
                for row in rows {
                    row.step = timing(self.step(build, &task.net, area_of(build, task.shape)));
                }
            }
            (_, Outcome::ProfileAccess { rows }) => {
                for row in rows {
                    row.access.batch.decode = timing(decode(Input::Format(row.format)));
                }
            }
            (Task::ProfileFiles(task), Outcome::ProfileFiles { access, .. }) => {
                access.batch.decode = timing(decode(task.files.input()));
            }
            (
                Task::ProfileAlternating(task),
                Outcome::ProfileAlternating { rows } | Outcome::ProfileFinalists(FinalistTimes { rows, .. }),
            ) => {
                for (row, (storage, net)) in rows.iter_mut().zip(task.pairs()) {
                    row.fill(InferenceTime {
                        read_us: 0.0,
                        decode_us: 1e6 * decode(storage.input()),
                        transfer_us: 0.0,
                        execute_us: 1e6 * self.forward(build, net, storage.input().area_share(build.size)),
                    });
                }
            }
            // No plan reads a time from the others.
            _ => {}
        }
        (outcome, seconds)
    }
}

pub(crate) fn guess(build: &Build, task: &Task) -> Outcome {
    let cost = task.cost(build.size);
    task.guess(&Guess {
        accuracy: cost / (1.0 + cost),
        time_us: &|values| values as f64,
        bytes: &|format: Option<Format>| format.map_or(0.0, |format| format.values(build.size) as f64),
        object: ObjectRef {
            key: String::new(),
            bytes: 0,
            digest: Digest::of(b""),
        },
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bucket::Choice;
    use crate::plan::Stage;
    use crate::testing;
    use std::cell::Cell;

    #[test]
    fn a_rehearsal_takes_few_steps_or_is_refused_and_can_be_stopped() {
        let build = |quants: u16, buckets: u16, formats_per_bucket: u16| {
            let mut build = Build {
                buckets,
                buckets_sampled: buckets,
                formats_per_bucket,
                choice: Choice::Bend,
                ..testing::build()
            };
            build.space.quants = (1..=quants).collect();
            build
        };
        let per_quant = {
            let one = build(1, 1, 1);
            one.space.split(one.size).0.len()
        };
        let quants = |formats: usize| formats.div_ceil(per_quant) as u16;
        let steps = Cell::new(0);
        let count = || steps.replace(steps.get() + 1) > 20;

        let many_rounds = rehearse(&build(quants(600), 500, 1), &count).unwrap();
        assert!(many_rounds.is_simplified && many_rounds.plan.complete);
        assert_eq!(
            many_rounds.plan.progress(Stage::Chain),
            (501, 501),
            "with the control"
        );

        steps.set(0);
        let long_chain = rehearse(&build(quants(100), 2, 50), &count).unwrap();
        assert!(!long_chain.is_simplified && long_chain.plan.complete);
        assert_eq!(long_chain.plan.progress(Stage::Chain), (100, 100));

        let refused = rehearse(&build(quants(10_001), 1, 10_001), &|| false);
        assert_eq!(refused.err(), Some(Unrehearsed::Trainings(10_001)));
        assert_eq!(
            rehearse(&testing::build(), &|| true).err(),
            Some(Unrehearsed::Stopped)
        );
    }
}
