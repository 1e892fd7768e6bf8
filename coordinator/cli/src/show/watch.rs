//! Live progress of a build on stderr: bars on a terminal, otherwise lines.

use crate::show::net_search;
use crate::show::output::Exit;
use crate::show::progress::{running_words, stage_words};
use anyhow::bail;
use imgcalc_client::lead::key_facts::best_in_a_line;
use imgcalc_client::missing_worker::waits_for;
use imgcalc_client::progress::{bytes_read, time_left, warnings};
use imgcalc_client::source::Source;
use imgcalc_client::units::{self, percent};
use imgcalc_coordinator::ledger::BuildPhase;
use imgcalc_coordinator::view::BuildView;
use imgcalc_planning::build::BuildId;
use imgcalc_planning::plan::{Plan, Results, Stage};
use imgcalc_program::note;
use imgcalc_shared::format::Size;
use imgcalc_shared::task::{Outcome, Task, TaskId, TrainTask};
use imgcalc_shared::training::{Net, Tuning};
use indicatif::{MultiProgress, ProgressBar, ProgressStyle};
use std::collections::{BTreeMap, BTreeSet};
use std::io::IsTerminal;
use std::time::{Duration, Instant};

/// An accuracy on fewer of the validation images is not shown.
const SCORED_MIN: u32 = 32;
/// Time between two lines of progress without a terminal.
pub(crate) const LINE_EVERY: Duration = Duration::from_secs(45);

/// Displays successive views of a build.
pub(crate) struct Watch {
    bars: Option<Bars>,
    /// Results that were in the first view or have been reported since; `None` before the first view.
    reported: Option<BTreeSet<TaskId>>,
    stages: BTreeMap<Stage, (usize, usize)>,
    /// What the build was waiting for when last checked, and whether that has been printed.
    waits: Option<(String, bool)>,
    /// Number of the build's raised versions that have been reported.
    raises: usize,
    /// The warnings of the last view.
    warnings: Vec<String>,
    /// The net and the picture size of the best net so far, when it was last printed.
    best: Option<(Net, Size)>,
    last_line: Instant,
}

struct Bars {
    all: MultiProgress,
    summary: ProgressBar,
    /// The best net so far, and the running attempts.
    lines: Vec<ProgressBar>,
    /// The most of any view. A view leaves out what a lost attempt has read.
    bytes_read: u64,
}

/// What is done and expected, also in words. A tournament plans only a few tasks ahead, so its budget shows how far it has come.
fn extent(view: &BuildView, plan: &Plan) -> (u64, u64, String) {
    if let Some(limit) = view.build.limit().filter(|_| plan.findings.standings().is_some()) {
        let percent = (100.0 * view.spending.spent() / limit.amount) as u64;
        return (percent, 100, format!("{percent} % of {limit},"));
    }
    let (done, expected) = plan.counts();
    (done as u64, expected as u64, format!("{done}/{expected}"))
}

impl Watch {
    pub(crate) fn new() -> Watch {
        let bars = std::io::stderr().is_terminal().then(|| {
            let all = MultiProgress::new();
            let style = ProgressStyle::with_template("{spinner} {elapsed} {bar:30} {prefix} {wide_msg}");
            let summary = all
                .add(ProgressBar::new(0).with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar())));
            summary.enable_steady_tick(std::time::Duration::from_millis(250));
            Bars {
                all,
                summary,
                lines: Vec::new(),
                bytes_read: 0,
            }
        });
        Watch {
            bars,
            reported: None,
            stages: BTreeMap::new(),
            waits: None,
            raises: 0,
            warnings: Vec::new(),
            best: None,
            last_line: Instant::now(),
        }
    }

    /// Prints what the build is waiting for, once, if it is the same in two successive calls.
    pub(crate) fn waits(&mut self, reason: Option<String>) {
        let is_printed = match (&self.waits, &reason) {
            (Some((before, false)), Some(now)) if before == now => {
                self.say(&format!("the build is waiting for {now}"));
                true
            }
            (Some((before, is_printed)), Some(now)) => *is_printed && before == now,
            _ => false,
        };
        self.waits = reason.map(|reason| (reason, is_printed));
    }

    /// Prints a line above the bars, if there are any.
    pub(crate) fn say(&self, line: &str) {
        match &self.bars {
            Some(bars) => bars.summary.suspend(|| note!("{line}")),
            None => note!("{line}"),
        }
    }

    pub(crate) fn show(&mut self, view: &BuildView) {
        let plan = view.plan();
        for raise in view.build.versions.raises.iter().skip(self.raises) {
            self.say(&raise.to_string());
        }
        self.raises = view.build.versions.raises.len();
        self.report_finished(view, &plan);
        let now = warnings(view);
        // They are repeated above the answer.
        let has_ended = matches!(view.phase, BuildPhase::Ended { .. });
        for warning in now.iter().filter(|one| has_ended || !self.warnings.contains(one)) {
            self.say(&format!("warning: {warning}"));
        }
        self.warnings = now;
        let best = plan.findings.best_so_far.as_ref();
        if let Some(best) = best.filter(|_| self.bars.is_none() && plan.findings.confirmation.is_none())
            && self.best.replace((best.net.clone(), best.size)) != self.best
        {
            note!("{}", best_in_a_line(best));
        }
        if self.bars.is_none() && self.last_line.elapsed() >= LINE_EVERY {
            self.last_line = Instant::now();
            let running = view
                .running
                .iter()
                .take(2)
                .map(|running| format!("; {}", running_words(running)));
            note!(
                "{}{}{}",
                stage_words(&plan),
                left_words(view, &plan),
                String::from_iter(running)
            );
        }
        let Some(bars) = &mut self.bars else { return };
        let left = left_words(view, &plan);
        let (done, expected, words) = extent(view, &plan);
        bars.summary.set_length(expected);
        bars.summary.set_position(done);
        bars.summary.set_prefix(words);
        let lines = Vec::from_iter(
            best.map(best_in_a_line)
                .into_iter()
                .chain(view.running.iter().map(running_words)),
        );
        bars.bytes_read = bars.bytes_read.max(bytes_read(view));
        let read = units::bytes(bars.bytes_read as f64);
        bars.summary
            .set_message(format!("{}, {read} read{left}", stage_words(&plan)));
        while bars.lines.len() < lines.len() {
            let line = ProgressBar::new_spinner().with_style(
                ProgressStyle::with_template("  {wide_msg}")
                    .unwrap_or_else(|_| ProgressStyle::default_spinner()),
            );
            bars.lines.push(bars.all.add(line));
        }
        for (index, bar) in bars.lines.iter().enumerate() {
            bar.set_message(lines.get(index).cloned().unwrap_or_default());
        }
    }

    /// Prints a line for every training that has finished since the last view and, without a terminal, for
    /// the profile, the columns and the measured nets, once each is complete.
    fn report_finished(&mut self, view: &BuildView, plan: &Plan) {
        let first = self.reported.is_none();
        let mut reported = self.reported.take().unwrap_or_default();
        for planned in &plan.tasks {
            let Some(outcome) = view.results.outcome(&planned.id) else {
                continue;
            };
            if !reported.insert(planned.id) || first {
                continue;
            }
            if let Outcome::Table { table } = outcome {
                self.say(&format!("{}: {table}", planned.task));
            }
            if let Outcome::Taught(taught) = outcome {
                self.say(&format!(
                    "{}: validation accuracy {}",
                    planned.task,
                    percent(Some(taught.accuracy))
                ));
            }
            if let Outcome::Train(trained) = outcome {
                // The shared net is validated on plain pixels, which says little about its score on any format.
                // A link of a tournament's chain is checked on very few images, and scored afterwards.
                let is_unscored = |task: &TrainTask| {
                    !task.mix.is_empty()
                        || task.hyper.tuning.is_some()
                            && task.images.validation < view.build.images.validation.min(SCORED_MIN)
                };
                let accuracy = if matches!(&planned.task, Task::Train(task) if is_unscored(task)) {
                    String::new()
                } else if view.build.faster().is_some() {
                    format!("same answers {}, ", percent(Some(trained.accuracy)))
                } else {
                    format!("accuracy {}, ", percent(Some(trained.accuracy)))
                };
                let tuning = match &planned.task {
                    Task::Train(task) => task.hyper.tuning,
                    _ => None,
                };
                let figures = match tuning {
                    // These take no step, so they have no loss.
                    Some(Tuning::Head | Tuning::Mirrors) => accuracy,
                    Some(Tuning::Steps(piece)) if piece.validation_images > 0 => {
                        format!("on images that it has seen, {accuracy}loss {:.3}, ", trained.loss)
                    }
                    Some(Tuning::Steps(_)) | None => format!("{accuracy}loss {:.3}, ", trained.loss),
                };
                let seconds = units::duration(trained.seconds);
                let left = left_words(view, plan);
                let chain = plan.progress(Stage::Chain).0;
                let count = match planned.stage {
                    Stage::Trials => trial_count(plan),
                    Stage::Design => "for the design".into(),
                    Stage::Baseline if view.build.design().is_some() => "a baseline".into(),
                    Stage::Confirm if view.build.faster().is_some() => "for the search".into(),
                    Stage::Confirm => "for the confirmation".into(),
                    Stage::Nets => net_search::stage_words(plan).unwrap_or_default(),
                    Stage::Final => "for the package".into(),
                    Stage::Profile
                    | Stage::Embedding
                    | Stage::Columns
                    | Stage::Chain
                    | Stage::Compared
                    | Stage::Baseline
                    | Stage::Job => format!("{chain}/{} of the chain", plan.chain_expected()),
                };
                let what = match net_search::of_task(plan, planned.id) {
                    Some((at, candidate)) => format!("train net {at}, {}", candidate.words()),
                    None => planned.task.to_string(),
                };
                let what = imgcalc_client::names::unnamed(&what);
                self.say(&format!("{what}: {figures}{seconds} ({count}{left})"));
            }
        }
        self.reported = Some(reported);
        if self.bars.is_some() {
            return;
        }
        let stages: BTreeSet<Stage> = plan.tasks.iter().map(|planned| planned.stage).collect();
        for stage in stages {
            let Some(name) = reported_as(stage) else { continue };
            let now = plan.progress(stage);
            if self.stages.insert(stage, now) != Some(now) && now.0 == now.1 {
                note!("{name}: {} of {} done", now.0, now.1);
            }
        }
        if let Some(facts) = plan.findings.nets() {
            let now = (facts.measured, facts.candidates.len());
            if self.stages.insert(Stage::Nets, now) != Some(now) && now.0 == now.1 {
                note!("nets: {} candidates measured, {} fast enough", now.0, facts.fit);
            }
        }
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        if let Some(bars) = &self.bars {
            let _ = bars.all.clear();
        }
    }
}

/// The name of a stage that gets a line when all its tasks have ended. Trainings get a line each instead.
fn reported_as(stage: Stage) -> Option<&'static str> {
    match stage {
        Stage::Profile => Some("profile"),
        Stage::Columns => Some("columns"),
        Stage::Design => Some("design"),
        Stage::Embedding
        | Stage::Chain
        | Stage::Nets
        | Stage::Trials
        | Stage::Compared
        | Stage::Baseline
        | Stage::Confirm
        | Stage::Job
        | Stage::Final => None,
    }
}

/// The estimated time left, after a comma; empty if there is no estimate yet.
fn left_words(view: &BuildView, plan: &Plan) -> String {
    if view.warnings.silent_store.is_some() {
        return ", the store does not answer".into();
    }
    time_left(view, plan).map_or(String::new(), |seconds| {
        format!(", about {} left", units::time_left(seconds))
    })
}

/// Progress of the trials in words. A trial is trained in legs, with one task per leg.
fn trial_count(plan: &Plan) -> String {
    let (ended, known) = plan.progress(Stage::Trials);
    match plan.unplanned(Stage::Trials) {
        0 => format!("leg {ended}/{known} of the trials"),
        more => format!("leg {ended} of the trials, {more} trials to start"),
    }
}

const POLL: Duration = Duration::from_millis(500);

/// Watches a build on running coordinators until it ends. Ctrl-C stops watching, but the build continues.
pub(crate) async fn watched(source: &mut Source, id: &BuildId) -> anyhow::Result<BuildView> {
    tokio::select! {
        view = watch(source, id) => view,
        _ = tokio::signal::ctrl_c() => {
            note!("no longer watching; build {id} continues");
            bail!(Exit::INTERRUPTED)
        }
    }
}

async fn watch(source: &mut Source, id: &BuildId) -> anyhow::Result<BuildView> {
    let mut display = Watch::new();
    loop {
        let view = source.view(id).await?;
        display.show(&view);
        if view.phase == BuildPhase::Running && view.running.is_empty() {
            let overview = source.overview().await?;
            display.waits(waits_for(&view, &view.plan(), &overview));
        }
        match view.phase {
            BuildPhase::Ended { .. } => return Ok(view),
            BuildPhase::Cancelled => bail!("build {id} was cancelled; submit it again to continue"),
            BuildPhase::Running | BuildPhase::Paused => {}
        }
        tokio::time::sleep(POLL).await;
    }
}
