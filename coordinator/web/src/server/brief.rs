//! A build as the page shows it. For long lists, only the best rows are sent, because a search can have thousands of trials.

use super::gateway::{AnySeen, Seen};
use super::reply::{Answer, fields, json};
use imgcalc_client::job_status::JobStatus;
use imgcalc_client::lead::key_facts::KeyFacts;
use imgcalc_client::lead::{Summary, faster};
use imgcalc_client::names::Names;
use imgcalc_client::progress;
use imgcalc_client::status::Headline;
use imgcalc_client::table::{self, Table};
use imgcalc_planning::confirm::Goal;
use imgcalc_planning::explore::{NetSearchFacts, Scored, SearchFacts, TrialStatus};
use imgcalc_planning::plan::Stage;
use imgcalc_planning::search::{Budget, TrialId};
use imgcalc_shared::format::Format;
use imgcalc_shared::task::Storage;
use serde::Serialize;
use serde_json::value::to_raw_value;
use serde_json::{Map, Value};

/// Maximum number of trainings, of trials and of nets.
const ROWS_MAX: usize = 200;
/// Maximum number of trials listed for each rung.
const RUNG_ROWS_MAX: usize = 50;
/// Fields of rows that the page does not show. They are hashes, which do not compress.
const UNUSED: [&str; 4] = ["task", "tasks", "weights", "weights_digest"];

#[derive(Serialize)]
struct Brief<'a> {
    #[serde(flatten)]
    headline: Headline<'a>,
    /// What is spent and left, as labelled lines.
    cost_facts: Vec<(&'static str, String)>,
    group_warning: Option<&'a str>,
    /// The lead with short names, and what they stand for.
    summary: Option<Summary>,
    names: Names,
    /// Whether it is a search within a time that has an answer.
    has_winner: bool,
    /// Only in a search for a faster model.
    tried: Option<Table>,
    /// The settings from which a new confirmation starts.
    lose: Option<f64>,
    goal: Goal,
    dataset: &'a str,
    /// Whether a confirmation is under way, and the format of the latest one that has ended.
    confirming: bool,
    confirmed: Option<Storage>,
    pause_seconds: u64,
    stages: Vec<StageProgress>,
    /// Number of abandoned tasks.
    quarantined: usize,
    start: String,
    trainings: usize,
    chain: Vec<Row>,
    nets: Option<NetSearch>,
    search: Option<TrialSearch>,
    budget: Option<Budget>,
    budget_is_for: &'static str,
}

#[derive(Serialize)]
struct StageProgress {
    stage: Stage,
    done: usize,
    all: usize,
}

#[derive(Serialize)]
struct NetSearch {
    format: Format,
    is_over: bool,
    measured: usize,
    fit: usize,
    count: usize,
    rows: Vec<Row>,
    /// The same rows as text.
    table: Table,
}

#[derive(Serialize)]
struct TrialSearch {
    format: Format,
    is_over: bool,
    epochs_spent: u64,
    count: usize,
    rows: Vec<Row>,
    /// The same rows as text.
    table: Table,
    rungs: Vec<Rung>,
}

#[derive(Serialize)]
struct Rung {
    epoch: u32,
    reached: usize,
    continued: usize,
    rows: Vec<RungRow>,
}

#[derive(Serialize)]
struct RungRow {
    trial: TrialId,
    accuracy: f64,
    continued: bool,
    status: TrialStatus,
}

/// A training, trial or net with the fields of its facts, except [`UNUSED`].
#[derive(Serialize)]
struct Row {
    /// Its place in the full list, starting at 0.
    number: usize,
    #[serde(flatten)]
    fields: Map<String, Value>,
}

#[derive(Serialize)]
struct JobBrief<'a> {
    #[serde(flatten)]
    status: &'a JobStatus,
    /// Labelled lines, as in `imgcalc status`.
    facts: Vec<(&'static str, String)>,
}

pub(super) async fn get(seen: AnySeen) -> Answer {
    let seen = match seen {
        AnySeen::Search(seen) => seen,
        AnySeen::Job(status) => {
            return json(JobBrief {
                status: &status,
                facts: status.facts(),
            });
        }
    };
    let written = || to_raw_value(&brief(&seen)).expect("all keys are strings");
    json(seen.brief.get_or_init(written))
}

fn brief(seen: &Seen) -> Brief<'_> {
    let Seen {
        view, plan, answer, ..
    } = seen;
    let request = view.build.confirmation();
    let implied = view
        .build
        .time_budgets()
        .next()
        .map_or(Goal::Bytes, |_| Goal::Time);
    let headline = Headline::new(view, plan, answer, seen.waits.as_deref());
    Brief {
        cost_facts: headline.cost.facts(),
        group_warning: seen.group_warning.as_deref(),
        headline,
        summary: Summary::short(answer),
        names: Names::of(answer).quoted(),
        has_winner: answer.is_joint() && KeyFacts::of(view, plan, answer).is_some(),
        tried: answer.faster.as_ref().map(faster::tried),
        lose: request.map(|request| request.lose),
        goal: request.map_or(implied, |request| request.goal),
        dataset: &view.build.dataset_name,
        confirming: !plan.confirm.is_over,
        confirmed: answer.confirmation.as_ref().map(|found| found.format.name),
        pause_seconds: seen.pause().as_secs(),
        stages: stages(seen),
        quarantined: view.quarantined().count(),
        start: progress::start_words(view.build.start),
        trainings: answer.chain.len(),
        chain: best(&answer.chain, |link| Some(link.accuracy)),
        nets: answer.nets.as_ref().map(nets),
        search: answer.hyper.as_ref().map(search),
        budget: view.build.search_budget(),
        budget_is_for: if view.build.search_hyper().is_some() {
            "hyper-parameters"
        } else {
            "nets"
        },
    }
}

/// Number of ended tasks and of known tasks in each stage, in the order in which the stages begin.
fn stages(seen: &Seen) -> Vec<StageProgress> {
    let mut stages: Vec<_> = seen.plan.tasks.iter().map(|planned| planned.stage).collect();
    stages.sort();
    stages.dedup();
    let one = |stage| {
        let (done, all) = seen.plan.progress(stage);
        StageProgress { stage, done, all }
    };
    stages.into_iter().map(one).collect()
}

fn nets(nets: &NetSearchFacts) -> NetSearch {
    let rows = best(&nets.candidates, |net| net.accuracy);
    let cells = table::nets::list(nets, rows.iter().map(|row| row.number));
    NetSearch {
        format: nets.format,
        is_over: nets.is_over,
        measured: nets.measured,
        fit: nets.fit,
        count: nets.candidates.len(),
        rows,
        table: cells.without(&["description", "why it was trained"]),
    }
}

fn search(search: &SearchFacts) -> TrialSearch {
    let rows = best(&search.trials, |trial| trial.accuracy);
    let cells = table::trials::list(rows.iter().map(|row| &search.trials[row.number]));
    let levels = search.levels().into_iter().flatten();
    TrialSearch {
        format: search.format,
        is_over: search.is_over,
        epochs_spent: search.epochs_spent,
        count: search.trials.len(),
        rows,
        table: cells.without(&["curve", "hyper-parameters"]),
        rungs: levels.map(|epoch| rung(search, epoch)).collect(),
    }
}

/// The trials that were compared at this epoch, the most accurate first, and which of them continued.
fn rung(search: &SearchFacts, epoch: u32) -> Rung {
    let trial = |scored: &Scored| &search.trials[scored.trial.0 as usize];
    let continued = |scored: &Scored| trial(scored).until > epoch;
    let mut reached: Vec<&Scored> = search.scored.iter().filter(|one| one.epoch == epoch).collect();
    reached.sort_by(|a, b| b.accuracy.total_cmp(&a.accuracy));
    let row = |scored: &&Scored| RungRow {
        trial: scored.trial,
        accuracy: scored.accuracy,
        continued: continued(scored),
        status: trial(scored).status,
    };
    Rung {
        epoch,
        reached: reached.len(),
        continued: reached.iter().filter(|scored| continued(scored)).count(),
        rows: reached.iter().take(RUNG_ROWS_MAX).map(row).collect(),
    }
}

/// The most accurate rows first.
fn best<T: Serialize>(all: &[T], accuracy: impl Fn(&T) -> Option<f64>) -> Vec<Row> {
    let accuracy = |at: &usize| accuracy(&all[*at]).unwrap_or(-1.0);
    let mut order: Vec<usize> = (0..all.len()).collect();
    order.sort_by(|a, b| accuracy(b).total_cmp(&accuracy(a)));
    order.truncate(ROWS_MAX);
    let row = |number: usize| {
        let mut fields = fields(&all[number]);
        fields.retain(|name, _| !UNUSED.contains(&name.as_str()));
        Row { number, fields }
    };
    order.into_iter().map(row).collect()
}
