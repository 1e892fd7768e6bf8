use super::*;
use crate::leader::scaling::tests::{core_with, worker};
use crate::leader::{Lease, LeaseTerms, Logbook, Maintenance, ProgressUpdate, WorkReply};
use crate::ledger::{Logged, State, Wanted, backup};
use crate::view::{JobView, needs};
use imgcalc_planning::job::STEP_TASKS_MAX;
use imgcalc_planning::job::prediction::{Method, Prediction};
use imgcalc_shared::attempt::{Progress, Verdict};
use imgcalc_shared::dataset::ObjectRef;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::task::{
    Activity, Failure, FailureClass, JobRun, Outcome, PredictionOutcome, PredictionStep, TableCount, Task,
    Versions,
};
use std::time::Duration;
use tokio::sync::oneshot;

const UNIT_IMAGES: u64 = 100;
const FORBIDDEN: &str = "/photos is outside the places that this worker may reach (/base)";

fn job(source: &str, number: u64, budget_seconds: Option<f64>) -> Job {
    let prediction = Prediction {
        run: JobRun {
            base: "file:///kept".into(),
            request: ObjectRef {
                key: "request".into(),
                bytes: 1,
                digest: Digest::of(b"request"),
            },
            number: number.try_into().unwrap(),
        },
        source: source.into(),
        out: "/answers.csv".into(),
        method: Method::Plain,
        values: None,
        image_seconds: 0.1,
        setup_seconds: 0.0,
    };
    Job::new(prediction, budget_seconds.map(Limit::of_seconds))
}

/// A leader with one prediction. Its workers are bound to another base.
struct Group {
    core: Core,
    replica: State,
    id: BuildId,
    now_ms: u64,
    units: u32,
    activity: Activity,
}

impl Group {
    fn new(budget_seconds: Option<f64>) -> Group {
        let job = job("/photos", 1, budget_seconds);
        let mut group = Group {
            core: core_with(Vec::new()),
            replica: State::default(),
            id: job.id(),
            now_ms: 0,
            units: 3,
            activity: Activity::Answer,
        };
        assert_eq!(group.submit(job), Ok(false));
        group
    }

    /// A group whose next tasks are the units of a round.
    fn drawn(units: u32, activity: Activity) -> Group {
        let mut group = Group {
            units,
            activity,
            ..Group::new(None)
        };
        group.work(5);
        group
    }

    /// Returns whether the job has joined a run.
    fn submit(&mut self, job: Job) -> Result<bool, LeaderError> {
        let (id, joins) = self.core.submit_job(job.into(), None, 0, self.now_ms)?;
        assert_eq!(id, self.id);
        self.wait(100);
        Ok(joins)
    }

    fn wait(&mut self, ms: u64) {
        self.now_ms += ms;
        self.core.advance(self.now_ms);
        let decided = self.core.take();
        for logged in decided.commands {
            let read: Logged = serde_json::from_slice(&serde_json::to_vec(&logged).unwrap()).unwrap();
            self.replica.replay(&read);
        }
        decided.answers.into_iter().for_each(|answer| answer(Ok(())));
    }

    fn change_leader(&mut self) {
        assert_eq!(self.replica, self.core.state);
        self.replica.check();
        let state = backup::open(&backup::seal(&self.replica)).unwrap();
        self.core = Core::new(state, Logbook::new(None), 2, LeaseTerms::default());
    }

    fn lease(&mut self, name: &str) -> Option<Lease> {
        let facts = worker(name, false);
        if !self.core.workers.is_registered(&facts.id) {
            self.core.workers.register(facts.clone(), self.now_ms);
        }
        let (reply, mut answer) = oneshot::channel();
        self.core
            .ask_for_work(&facts.id, Duration::from_secs(1), 0, reply, self.now_ms);
        self.wait(100);
        match answer.try_recv() {
            Ok(Ok(WorkReply::Lease(lease))) => Some(*lease),
            _ => None,
        }
    }

    fn complete(&mut self, lease: &Lease) -> Verdict {
        let Task::Prediction(task) = &lease.task else {
            panic!("{} belongs to no prediction", lease.task);
        };
        let images = u64::from(self.units) * UNIT_IMAGES;
        let is_training = self.activity == Activity::Learn;
        let found = match task.step {
            PredictionStep::Open => PredictionOutcome::Divided { ranges: 0 },
            PredictionStep::Collect { .. } => PredictionOutcome::Collected {
                sections: 1,
                rounds: Vec::new(),
                listing: Digest::of(b"listing"),
            },
            PredictionStep::Count { turn, .. } => {
                let rows = if turn == 0 { 0 } else { images };
                PredictionOutcome::Counted(TableCount {
                    rows,
                    open_images: images - rows,
                    parts: 1,
                    ..TableCount::default()
                })
            }
            PredictionStep::Draw { .. } => PredictionOutcome::Drawn {
                courses: if is_training { self.units } else { 0 },
                units: if is_training { 0 } else { self.units },
                images,
                shards: 0,
                activity: self.activity,
            },
            PredictionStep::Answer { .. } => PredictionOutcome::Answered {
                rows: UNIT_IMAGES,
                errors: 1,
            },
            PredictionStep::Publish { .. } => PredictionOutcome::Published {
                rows: images,
                errors: self.units.into(),
                summary: task.run.request.clone(),
            },
            _ => PredictionOutcome::Done,
        };
        let outcome = Outcome::Prediction { found, seconds: 1.0 };
        let verdict = self
            .core
            .complete(lease.id, lease.token, outcome.into(), self.now_ms);
        self.wait(100);
        verdict
    }

    /// Worker `a` does at most this many tasks, in a second each. Returns their number.
    fn work(&mut self, tasks_max: usize) -> usize {
        for done in 0..tasks_max {
            let Some(lease) = self.lease("a") else {
                return done;
            };
            self.wait(1000);
            assert_eq!(self.complete(&lease), Verdict::Committed);
        }
        tasks_max
    }

    /// Lets a worker fail at its next task, if it gets one.
    fn fail(&mut self, name: &str, class: FailureClass, message: &str) -> Option<Lease> {
        let lease = self.lease(name)?;
        self.core
            .fail(lease.id, lease.token, Failure::new(class, message), self.now_ms);
        self.wait(100);
        Some(lease)
    }

    fn direct(&mut self, wanted: Wanted) {
        self.core
            .direct(&self.id, Some(wanted), None, self.now_ms)
            .unwrap();
    }

    fn view(&mut self) -> JobView {
        self.core.job_view(&self.id, false, self.now_ms).unwrap()
    }

    fn state(&self) -> String {
        self.core.overview(self.now_ms).builds[0].state()
    }
}

#[test]
fn a_job_is_done_after_its_last_step_although_leader_and_worker_die_in_each() {
    let tasks = Group::new(None).work(99);
    let mut group = Group::new(None);
    assert_eq!(group.view().waits_for.unwrap(), "waiting for a worker");
    for _ in 0..tasks {
        assert_eq!(group.state(), "running");
        group.fail("b", FailureClass::WorkerLost, "killed").unwrap();
        let lease = group.lease("a").unwrap();
        group.change_leader();
        group.wait(100);
        group.complete(&lease);
        let mut live = group.view();
        live.waits_for = None;
        assert_eq!(Some(live), JobView::of(&group.replica, &group.id, false));
    }
    assert_eq!(group.state(), "done");
    let view = JobView::of(&group.replica, &group.id, true).unwrap();
    assert_eq!(view.job.plan(&view.results).state, JobState::Done);
    assert_eq!((view.progress.images, view.failed_attempts), (300, tasks));
}

#[test]
fn an_output_has_one_run_at_a_time_and_the_ledger_keeps_only_the_latest() {
    let mut group = Group::drawn(3, Activity::Answer);
    let refusal = group.submit(job("/others", 2, None)).unwrap_err().to_string();
    assert!(
        refusal.contains(&format!("`imgcalc cancel {}`", group.id)),
        "{refusal}"
    );
    group.direct(Wanted::Pause);
    assert_eq!(group.work(1), 0);
    assert_eq!(group.submit(job("/photos", 3, None)), Ok(true));
    assert_eq!(group.work(99), 8);
    assert_eq!(
        group.submit(job("/photos", 1, None)),
        Ok(true),
        "a repeated message"
    );
    assert_eq!(group.state(), "done");

    assert_eq!(group.submit(job("/photos", 4, None)), Ok(false));
    assert!(group.replica.tasks().is_empty());
    let late = group.lease("b").unwrap();
    group.direct(Wanted::Cancel);
    assert_eq!(group.submit(job("/others", 5, None)), Ok(false));
    assert_eq!(group.view().workers, 0);
    assert!(matches!(group.complete(&late), Verdict::Refused(_)));
    assert_eq!(group.work(99), 13);
    assert!(needs(&group.replica).builds.is_empty());
    let removal = group
        .core
        .remove(std::slice::from_ref(&group.id), false, 0)
        .unwrap();
    assert!(removal.bases.is_empty() && group.core.state.tasks().is_empty());
}

#[test]
fn a_restored_job_continues() {
    let mut group = Group::drawn(3, Activity::Answer);
    group.lease("b").unwrap();
    let backup = std::mem::take(&mut group.replica);
    group.core = core_with(Vec::new());
    group
        .core
        .maintain(Maintenance::Restore(backup.into()), 0, group.now_ms)
        .unwrap();
    assert_eq!(group.work(99), 8);
    group.change_leader();
    assert_eq!(group.state(), "done");
}

#[test]
fn a_job_stops_at_its_budget_and_a_larger_one_continues_it() {
    let mut group = Group::new(Some(4.5));
    let first = group.work(99);
    assert!((4..=5).contains(&first), "{first}");
    assert!(group.view().phase.reason().unwrap().contains("--budget"));
    assert!(group.submit(job("/photos", 2, None)).is_err());
    assert_eq!(group.submit(job("/photos", 2, Some(4.5))), Ok(true));
    assert_eq!(group.state(), "stopped");
    assert_eq!(group.submit(job("/photos", 3, Some(20.0))), Ok(true));
    assert_eq!(first + group.work(99), 13);
    assert_eq!(group.submit(job("/photos", 4, Some(20.0))), Ok(false));
    assert_eq!(group.work(99), 13, "the next run has a budget of its own");
}

#[test]
fn a_failure_shows_with_its_reason_and_can_be_retried() {
    let mut group = Group::drawn(3, Activity::Answer);
    group.fail("a", FailureClass::Application, "the model is damaged");
    assert_eq!(group.state(), "failed");
    assert!(
        group
            .view()
            .phase
            .reason()
            .unwrap()
            .ends_with("on worker a: the model is damaged")
    );
    let for_earlier_clients = &group.core.overview(0).builds[0].phase;
    assert_eq!(for_earlier_clients.to_string(), "refused");
    assert_eq!(group.core.retry(&group.id, None, group.now_ms), Ok(3));
    assert_eq!(group.work(99), 8);
}

#[test]
fn a_failed_training_is_only_abandoned() {
    let mut group = Group::drawn(1, Activity::Learn);
    let late = group.fail("a", FailureClass::Numeric, "diverged").unwrap();
    assert!(matches!(group.complete(&late), Verdict::Refused(_)));
    group.work(99);
    assert_eq!(group.state(), "done");
}

#[test]
fn a_task_whose_images_end_its_runner_is_tried_again_at_once() {
    for class in [FailureClass::WorkerLost, FailureClass::OutOfMemory] {
        let mut group = Group::drawn(1, Activity::Answer);
        let attempts = (0..400).map_while(|_| group.fail("a", class, "killed")).count();
        assert_eq!((attempts, group.state().as_str()), (300, "failed"));
    }
}

#[test]
fn only_a_long_outage_fails_a_job() {
    for (minutes, expected) in [(8, "done"), (14, "failed")] {
        let mut group = Group::drawn(3, Activity::Answer);
        for _ in 0..6 * minutes {
            group.fail("a", FailureClass::Storage, "the store does not answer");
            group.wait(10_000);
        }
        assert_eq!(group.core.worker_views()[0].troubles, []);
        group.wait(180_000);
        group.work(99);
        assert_eq!(group.state(), expected);
    }
}

#[test]
fn a_forbidden_place_fails_a_job_unless_a_worker_that_reaches_it_may_return() {
    for (tasks_done, expected) in [(0, "failed"), (1, "running")] {
        let mut group = Group::new(None);
        group.work(tasks_done);
        group.fail("b", FailureClass::Storage, FORBIDDEN).unwrap();
        group.wait(10_000);
        assert_eq!(group.lease("b"), None);
        group.core.workers.forget("a");
        group.wait(10_000);
        assert_eq!(group.state(), expected);
        let view = group.view();
        assert!(
            view.phase
                .reason()
                .or(view.waits_for.as_deref())
                .unwrap()
                .ends_with(FORBIDDEN)
        );
    }
}

#[test]
fn earlier_workers_get_nothing_that_they_cannot_read() {
    let mut group = Group::new(None);
    let earlier = WorkerFacts {
        versions: Versions::unstated(),
        ..worker("old", false)
    };
    group.core.workers.register(earlier, 0);
    assert_eq!(group.lease("old"), None);
    assert!(group.view().waits_for.unwrap().contains("upgrade"));
}

#[test]
fn the_view_of_the_largest_step_is_small_and_counts_running_tasks() {
    let mut group = Group::drawn(STEP_TASKS_MAX, Activity::Answer);
    group.work(1);
    let names = (0..300).map(|number| format!("w{number}"));
    let leases: Vec<_> = names.map(|name| (group.lease(&name).unwrap(), name)).collect();
    for (lease, name) in leases {
        let update = ProgressUpdate {
            worker: worker(&name, false).id,
            task: lease.id,
            token: lease.token,
            progress: Some(Progress {
                epoch: 0,
                epochs: 0,
                step: 10,
                steps: UNIT_IMAGES,
                loss: 2.0,
                accuracy: None,
                images_per_second: 5.0,
            }),
            reads: Default::default(),
            log: String::new(),
            warnings: Default::default(),
        };
        assert_eq!(group.core.progress(update, group.now_ms).stop, None);
    }
    let view = group.view();
    assert_eq!(
        (view.workers, view.progress.images, view.progress.errors),
        (300, 3100, 601)
    );
    assert_eq!(view.images_per_second, Some(1500.0));
    assert_eq!(view.seconds_left, Some((1_638_400.0 - 3100.0) / 1500.0));
    assert!(serde_json::to_vec(&view).unwrap().len() < 16_000);
    let waiting = &group.core.waiting(group.now_ms)[0];
    assert_eq!((waiting.tasks, waiting.suits_any_base), (16_384 - 301, true));
}
