//! Commands on predictions and conversions. The ledger holds only the latest run for each output.

use super::{Account, BuildPhase, BuildState, State, TaskRecord, refused};
use crate::ledger::Effect;
use imgcalc_planning::any_build::AnyBuild;
use imgcalc_planning::build::{Amendment, BuildId};
use imgcalc_planning::job::Job;
use imgcalc_shared::task::TaskId;

impl BuildState {
    fn is_unfinished(&self) -> bool {
        matches!(self.phase, BuildPhase::Running | BuildPhase::Paused)
    }

    pub(super) fn raise_job_budget(&mut self, id: &BuildId, amendment: &Amendment, known: bool) -> Effect {
        if !self.is_unfinished() && !self.phase.is_stopped() {
            return refused(format!(
                "the run of build {id} is over ({}); its command starts the next one, and takes --budget",
                self.phase
            ));
        }
        if !known && let (AnyBuild::Job(job), Amendment::Grant(grant)) = (&mut self.build, amendment) {
            job.budget = Some(*grant);
            if self.phase.is_stopped() {
                self.phase = BuildPhase::Running;
            }
        }
        Effect::Amended {
            build: id.clone(),
            known,
        }
    }
}

impl State {
    /// A build, if it is a prediction or a conversion.
    pub fn job(&self, id: &BuildId) -> Option<&Job> {
        self.builds.get(id)?.build.job()
    }

    /// The tasks that were leased for the present run of a job.
    pub fn job_tasks(&self, id: &BuildId) -> impl Iterator<Item = (TaskId, &TaskRecord)> {
        let records = self.tasks.iter().map(|(task, record)| (*task, &**record));
        records.filter(move |(_, record)| {
            record
                .attempts
                .first()
                .is_some_and(|attempt| attempt.build == *id)
        })
    }

    /// Whether a submission continues the present run, or is a repeated message. A run that has spent its budget continues only
    /// with a budget, which includes what it has spent.
    pub(crate) fn joins(&self, job: &Job) -> bool {
        self.builds.get(&job.id()).is_some_and(|state| {
            let can_continue = state.is_unfinished() || (state.phase.is_stopped() && job.budget.is_some());
            state
                .build
                .job()
                .is_some_and(|stored| stored.run() == job.run() || (can_continue && stored.asks_same(job)))
        })
    }

    /// Why a job cannot be submitted now.
    pub(crate) fn conflict(&self, job: &Job) -> Option<String> {
        let id = job.id();
        let state = self.builds.get(&id)?;
        let Some(stored) = state.build.job() else {
            return Some(format!(
                "a search has the id {id}, which this output would get; choose another --out"
            ));
        };
        (state.is_unfinished() && !self.joins(job)).then(|| {
            format!(
                "build {id} is {}, and writes {} from another source or with other options; let it finish, stop it with \
                 `imgcalc cancel {id}`, or choose another --out",
                state.phase,
                stored.out()
            )
        })
    }

    pub(super) fn submit_job(
        &mut self,
        id: BuildId,
        job: &Job,
        joins: bool,
        priority: Option<i32>,
        at_ms: u64,
    ) -> Effect {
        if joins && let Some(state) = self.builds.get_mut(&id) {
            state.priority = priority.unwrap_or(state.priority);
            if state.phase == BuildPhase::Paused {
                state.phase = BuildPhase::Running;
            }
        } else {
            let earlier: Vec<TaskId> = self.job_tasks(&id).map(|(task, _)| task).collect();
            self.remove(&[], &earlier, at_ms);
            let state = BuildState {
                build: AnyBuild::Job(Box::new(job.clone())),
                phase: BuildPhase::Running,
                submitted_at_ms: at_ms,
                resubmitted_at_ms: None,
                priority: priority.unwrap_or(0),
                account: Some(Account::default()),
                answer: None,
            };
            self.builds.insert(id.clone(), state);
        }
        self.renew(&id, None, at_ms);
        Effect::Submitted {
            build: id,
            known: joins,
        }
    }
}
