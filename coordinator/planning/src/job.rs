//! Jobs: the builds that predict or convert. A job is a sequence of steps, and the tasks of a step run side by side.
//!
//! An output has one build, which holds its latest run.

pub mod conversion;
pub mod prediction;

use crate::budget::{Grant, Limit};
use crate::build::{Amendment, BuildId};
use crate::plan::{Ended, Planned, Results, Stage};
use crate::versions::BuildVersions;
use conversion::Conversion;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::task::{
    ConversionOutcome, JobRun, Outcome, PredictionOutcome, PredictionStep, Task, Versions,
};
use prediction::Prediction;
use serde::{Deserialize, Serialize};

/// Maximum number of tasks in one step, and so of the workers that a job can use.
pub const STEP_TASKS_MAX: u32 = 16_384;

/// How a task has ended; `None` if it has not.
pub type Lookup<'a> = &'a dyn Fn(&Task) -> Option<&'a Ended>;

/// One run of a prediction or of a conversion.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Job {
    pub work: JobWork,
    /// The present budget of this run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub budget: Option<Grant>,
    /// The versions of its tasks. The leader fills them in.
    pub versions: BuildVersions,
}

/// What a job does.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum JobWork {
    Prediction(Box<Prediction>),
    Conversion(Box<Conversion>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum JobKind {
    Prediction,
    Conversion,
}

/// What follows from the results of a job so far.
#[derive(Clone, Debug, PartialEq)]
pub struct JobPlan {
    /// All tasks so far, in order. Those that have not ended are ready, and belong to the last step.
    pub tasks: Vec<Task>,
    pub state: JobState,
    pub progress: JobProgress,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JobState {
    Running,
    /// The result exists.
    Done,
    /// The run cannot continue, for this reason.
    Failed(String),
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobProgress {
    /// The present step, in words.
    pub step: String,
    /// The images that have a result.
    pub images: u64,
    /// `None` until all images are counted.
    pub images_total: Option<u64>,
    /// The images whose result is an error.
    pub errors: u64,
    /// The images that the ended tasks of this step have given.
    pub step_images: u64,
    /// The number of tasks in this step. They are the last of [`JobPlan::tasks`].
    pub step_tasks: usize,
}

/// How the failures of a job's task are treated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TaskRole {
    /// It finds the images that end its process, which takes several attempts for each.
    Answering,
    /// The job can do without its result.
    Optional,
    /// The job fails without its result.
    Required,
}

impl TaskRole {
    /// `None` for the task of a search.
    pub fn of(task: &Task) -> Option<TaskRole> {
        let Task::Prediction(task) = task else {
            return matches!(task, Task::Conversion(_)).then_some(TaskRole::Required);
        };
        Some(match task.step {
            PredictionStep::Answer { .. } => TaskRole::Answering,
            PredictionStep::Learn { .. } => TaskRole::Optional,
            _ => TaskRole::Required,
        })
    }
}

impl JobProgress {
    /// Counts the result of a task of this step, without planning again.
    pub fn add(&mut self, outcome: &Outcome) {
        if let Outcome::Prediction {
            found: PredictionOutcome::Answered { rows: images, errors },
            ..
        }
        | Outcome::Conversion {
            found: ConversionOutcome::Read { images, errors },
        } = outcome
        {
            self.add_images(*images, *errors);
            self.step_images = self.step_images.saturating_add(*images);
        }
    }

    pub fn add_images(&mut self, images: u64, errors: u64) {
        self.images = self
            .images
            .saturating_add(images)
            .min(self.images_total.unwrap_or(u64::MAX));
        self.errors = self.errors.saturating_add(errors);
    }
}

impl From<Prediction> for JobWork {
    fn from(prediction: Prediction) -> JobWork {
        JobWork::Prediction(Box::new(prediction))
    }
}

impl From<Conversion> for JobWork {
    fn from(conversion: Conversion) -> JobWork {
        JobWork::Conversion(Box::new(conversion))
    }
}

impl JobKind {
    /// The command that submits such a job, which is also the name of its build.
    pub fn command(self) -> &'static str {
        match self {
            JobKind::Prediction => "predict",
            JobKind::Conversion => "convert",
        }
    }

    /// The id of the build that writes this output.
    pub fn id(self, out: &str) -> BuildId {
        let digest = Digest::of(out.trim_end_matches('/').as_bytes()).to_string();
        BuildId(format!("{}-{}", self.command(), &digest[..8]))
    }
}

impl std::fmt::Display for JobKind {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.pad(match self {
            JobKind::Prediction => "prediction",
            JobKind::Conversion => "conversion",
        })
    }
}

impl Job {
    pub fn new(work: impl Into<JobWork>, budget: Option<Limit>) -> Job {
        Job {
            work: work.into(),
            budget: budget.map(Grant::from),
            versions: BuildVersions::new(Versions::current().clone()),
        }
    }

    pub fn id(&self) -> BuildId {
        match &self.work {
            // The datasets of a base are separate outputs.
            JobWork::Conversion(conversion) => {
                let base = conversion.out.trim_end_matches('/');
                self.kind().id(&format!("{base}/{}", conversion.name))
            }
            JobWork::Prediction(prediction) => self.kind().id(&prediction.out),
        }
    }

    pub fn kind(&self) -> JobKind {
        match &self.work {
            JobWork::Prediction(_) => JobKind::Prediction,
            JobWork::Conversion(_) => JobKind::Conversion,
        }
    }

    pub fn run(&self) -> &JobRun {
        match &self.work {
            JobWork::Prediction(prediction) => &prediction.run,
            JobWork::Conversion(conversion) => &conversion.run,
        }
    }

    pub fn source(&self) -> &str {
        match &self.work {
            JobWork::Prediction(prediction) => &prediction.source,
            JobWork::Conversion(conversion) => &conversion.source,
        }
    }

    pub fn out(&self) -> &str {
        match &self.work {
            JobWork::Prediction(prediction) => &prediction.out,
            JobWork::Conversion(conversion) => &conversion.out,
        }
    }

    pub fn limit(&self) -> Option<Limit> {
        self.budget.map(|grant| grant.limit)
    }

    /// Whether both would give the same result.
    pub fn asks_same(&self, other: &Job) -> bool {
        match (&self.work, &other.work) {
            (JobWork::Prediction(first), JobWork::Prediction(second)) => first.asks_same(second),
            (JobWork::Conversion(first), JobWork::Conversion(second)) => first.asks_same(second),
            (JobWork::Prediction(_) | JobWork::Conversion(_), _) => false,
        }
    }

    /// Its plan on a group.
    pub fn plan(&self, results: &dyn Results) -> JobPlan {
        let ended = |task: &Task| results.ended(&results.id_of(task, &self.versions));
        match &self.work {
            JobWork::Prediction(prediction) => prediction.plan(&ended, STEP_TASKS_MAX),
            JobWork::Conversion(conversion) => conversion.plan(&ended, STEP_TASKS_MAX),
        }
    }

    /// The tasks of the last step of its plan.
    pub fn step_tasks(&self, plan: &JobPlan, results: &dyn Results) -> Vec<Planned> {
        let first = plan.tasks.len().saturating_sub(plan.progress.step_tasks);
        let planned = |task: &Task| {
            let id = results.id_of(task, &self.versions);
            Planned::of(id, task.clone(), Stage::Job, None, results)
        };
        plan.tasks[first..].iter().map(planned).collect()
    }

    /// The refusal of a request that needs a search.
    pub fn not_a_search(&self) -> String {
        format!(
            "build {} is a {}, not a search; it writes {}",
            self.id(),
            self.kind(),
            self.out()
        )
    }

    /// Why it cannot accept an amendment. Only its budget can be raised.
    pub fn unfit(&self, amendment: &Amendment) -> Option<String> {
        let Amendment::Grant(grant) = amendment else {
            return Some(self.not_a_search());
        };
        crate::limit::other_unit(&self.id(), self.limit()?, grant.limit)
    }
}
