//! The interface between the common planning code and a search method. [`crate::methods`] has the methods.
//!
//! A method plans its tasks, and forecasts those that it has not planned yet. Everything else has a default, which suits a method
//! that trains the spec's net on formats, and ends with the usual confirmation.

use super::confirm::Confirming;
use super::draft::Draft;
use super::forecast::unplanned::{SecondsAhead, Unplanned};
use super::pending::Pending;
use super::rehearsal::{DryRun, Unrehearsed};
use super::retime::Retiming;
use super::{Plan, Planned, Prices, Stage, Work};
use crate::build::{Amendment, Build};
use crate::confirm::field::Candidate;
use crate::confirm::{Confirm, Reference};
use crate::findings::Findings;
use crate::time_budget::TimeBudget;
use imgcalc_shared::field::FieldError;
use imgcalc_shared::format::Format;
use imgcalc_shared::serving::Serving;
use imgcalc_shared::task::{Input, Scores, Storage, Task, TaskId, TrainTask};

/// A search method. It is implemented by the method's settings.
pub(crate) trait Method {
    /// Adds the tasks that the results so far call for, and records what they have found. Final trainings wait until it returns `Ok`.
    fn plan(&self, draft: &mut Draft) -> Result<(), Pending>;

    /// The worker seconds of the tasks that it will probably add.
    fn seconds_ahead(&self, rest: &Unplanned) -> SecondsAhead;

    /// Plans the test of its finalists, and records the result. It is called whether or not [`Method::plan`] waits.
    fn confirm<'a>(&'a self, confirming: &mut Confirming<'_, 'a>) -> Result<(), Pending> {
        confirming.run()
    }

    fn facts(&self, _build: &Build) -> MethodFacts {
        MethodFacts::USUAL
    }

    fn candidates(&self) -> &dyn Candidates {
        &Usual
    }

    fn costs(&self) -> &dyn Costs {
        &Usual
    }

    fn requests(&self) -> &dyn Requests {
        &Usual
    }
}

/// The ways in which the common code treats methods differently.
#[derive(Clone, Copy)]
pub(crate) struct MethodFacts {
    pub(crate) subject: Subject,
    /// Whether the spec's net is trained on the files of the baselines.
    pub(crate) has_baselines: bool,
    /// Whether it sizes its tasks by the budget, and so keeps its own margin.
    pub(crate) divides_budget: bool,
    /// Whether it has a [best net so far](Findings::best_so_far), which is its answer however the budget ends.
    pub(crate) keeps_answer: bool,
    /// Whether it times its own nets. The profile then times the spec's net on no format but the smallest.
    pub(crate) times_nets: bool,
    /// Where its answer must keep its time, if it times its nets there.
    pub(crate) serving: Option<Serving>,
    /// The most images in a batch of the profile.
    pub(crate) profiled_batch_max: u32,
    /// Whether it trains on so many formats that one task makes the columns of a whole family.
    pub(crate) shares_columns: bool,
    /// Whether baselines and finalists are tuned from its own nets: see [`Candidates::parent`].
    pub(crate) fine_tunes: bool,
    /// The most images of such a training.
    pub(crate) tuning_images: Option<u32>,
    /// Whether a final training starts from its link of the chain on that format, if there is one.
    pub(crate) deploys_from_links: bool,
    /// Whether its first training is equal to that of a finalist.
    pub(crate) trains_first_finalist: bool,
    /// Its own limit on the inference time, with the field of the spec that sets it.
    pub(crate) time: Option<(&'static str, TimeBudget)>,
    /// Whether another net than the spec's may meet that limit.
    pub(crate) changes_net: bool,
    /// A stage in which only the last result of a round leads to new tasks, although [`Stage::decides`].
    pub(crate) stage_in_rounds: Option<Stage>,
    /// What its confirmation loses if the budget cuts that short.
    pub(crate) choices: &'static str,
}

/// What the tasks of a method run.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Subject {
    /// The spec's net, which is profiled first.
    Net,
    /// The user's model, with its seconds for an image if they are known before any task.
    Model { seconds: Option<f64> },
    /// No net, so there is nothing to forecast.
    Nothing,
}

impl MethodFacts {
    pub(crate) const USUAL: MethodFacts = MethodFacts {
        subject: Subject::Net,
        has_baselines: true,
        divides_budget: false,
        keeps_answer: false,
        times_nets: false,
        serving: None,
        profiled_batch_max: u32::MAX,
        shares_columns: true,
        fine_tunes: false,
        tuning_images: None,
        deploys_from_links: true,
        trains_first_finalist: true,
        time: None,
        changes_net: false,
        stage_in_rounds: None,
        choices: "the choice of finalists among formats and ordinary files",
    };
}

/// A candidate, with its estimated accuracy if there is one.
pub(crate) type Estimated = (Candidate, Option<f64>);

/// What a training that follows the search is for.
#[derive(Clone, Copy)]
pub(crate) enum Purpose {
    Baseline,
    Confirmation { has_strong_rivals: bool },
    Deployment,
}

/// What a method hands to the usual confirmation, the baselines and the final trainings.
pub(crate) trait Candidates {
    /// The formats among which the confirmation searches.
    fn formats(&self, confirming: &Confirming) -> Result<Vec<Estimated>, Pending> {
        let candidates = confirming
            .draft
            .feasible
            .iter()
            .filter_map(|&format| confirming.candidate(format));
        Ok(candidates.map(|candidate| (candidate, None)).collect())
    }

    /// Whether the estimate for a format was measured, and not predicted.
    fn is_measured(&self, _findings: &Findings, _storage: Storage) -> bool {
        true
    }

    /// Its scores of ordinary files. Without any, the confirmation needs more trainings to search among those.
    fn files(
        &self,
        _draft: &mut Draft,
        _terms: Reference,
    ) -> Result<Option<Vec<(Storage, Scores)>>, Pending> {
        Ok(None)
    }

    /// The weights from which a training on this input starts, if not the build's.
    fn parent(
        &self,
        _draft: &mut Draft,
        _input: Input,
        _purpose: Purpose,
    ) -> Result<Option<TaskId>, Pending> {
        Ok(None)
    }

    /// Formats outside the space, for whose shapes the net must be timed too.
    fn further_formats(&self) -> Vec<Format> {
        Vec::new()
    }

    /// Whether a build can have a format; `None` if its space decides that.
    fn can_have(&self, _build: &Build, _format: Format) -> Option<bool> {
        None
    }
}

/// What budgets, progress and dry runs need to know about a method's tasks.
pub(crate) trait Costs {
    /// The number of tasks that it may still add to each stage.
    fn tasks_ahead(&self, _build: &Build, _plan: &Plan) -> Vec<(Stage, usize)> {
        Vec::new()
    }

    /// The work and the list price of a training that is cut to fit a time; `None` if its epochs decide them.
    fn training_work(&self, _build: &Build, _task: &TrainTask) -> Option<Work> {
        None
    }

    fn training_price(&self, _build: &Build, _prices: &Prices, _task: &TrainTask) -> Option<f64> {
        None
    }

    /// Whether a cutoff of its stage leaves a task out; `None` if the usual rule applies.
    fn is_optional(&self, _task: &Task, _stage: Stage) -> Option<bool> {
        None
    }

    /// Whether these tasks include a test of which a part is worth nothing, because all finalists share its tasks.
    fn has_shared_test(&self, _build: &Build, _tasks: &[Planned]) -> bool {
        false
    }

    /// The number of tasks into which the trial of one candidate is divided.
    fn tasks_per_candidate(&self, _build: &Build) -> u32 {
        1
    }

    /// Changes its settings for a dry run.
    fn adapt(&self, _build: &mut Build, _run: DryRun) {}

    /// Changes its settings if a rehearsal would otherwise take too long. Returns whether it did.
    fn simplify(&self, _build: &mut Build) -> Result<bool, Unrehearsed> {
        Ok(false)
    }
}

/// How a method takes the requests that are made after its build was submitted.
pub(crate) trait Requests {
    /// Why it cannot accept an amendment.
    fn unfit(&self, _build: &Build, _amendment: &Amendment) -> Option<String> {
        None
    }

    fn check_confirmation(&self, _build: &Build, _request: &Confirm) -> Result<(), FieldError> {
        Ok(())
    }

    /// Measures the times in its findings again, and puts the new findings into [`Retiming::fresh`].
    fn retime(&self, _retiming: &mut Retiming) {}
}

struct Usual;

impl Candidates for Usual {}
impl Costs for Usual {}
impl Requests for Usual {}

impl Build {
    pub(crate) fn facts(&self) -> MethodFacts {
        self.method().facts(self)
    }

    /// All budgets for inference time, each with its field in the spec.
    pub fn time_budgets(&self) -> impl Iterator<Item = (&'static str, TimeBudget)> {
        self.format_time_budgets().chain(self.times_of_followers(true))
    }

    /// The budgets that some format has to meet with the build's own net.
    pub fn format_time_budgets(&self) -> impl Iterator<Item = (&'static str, TimeBudget)> {
        let answer = self.times.iter().map(|&time| ("answer.times", time));
        answer.chain(self.times_of_followers(false))
    }

    fn times_of_followers(&self, changes_net: bool) -> impl Iterator<Item = (&'static str, TimeBudget)> {
        let facts = self.followers().map(|method| method.facts(self));
        facts.filter_map(move |facts| facts.time.filter(|_| facts.changes_net == changes_net))
    }

    /// Its method, and then the searches that follow that.
    pub(crate) fn methods(&self) -> impl Iterator<Item = &dyn Method> {
        std::iter::once(self.method()).chain(self.followers())
    }
}
