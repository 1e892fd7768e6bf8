//! `imgcalc report`: writes the answer of a build to one HTML file.

mod examples;

use super::output;
use crate::html::{self, ReportFacts};
use anyhow::Context;
use imgcalc_client::progress;
use imgcalc_client::target::Target;
use imgcalc_coordinator::view::BuildView;
use imgcalc_data::local_files;
use imgcalc_planning::explore::Answer;
use imgcalc_planning::plan::Plan;
use imgcalc_shared::task::Task;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// The build: its id, a prefix of its id, or its name [default: the latest build].
    build: Option<String>,
    /// File to write [default: BUILD.html].
    #[arg(long, short, value_name = "FILE")]
    out: Option<PathBuf>,
}

pub(super) async fn run(arguments: Args, target: &Target) -> anyhow::Result<()> {
    let view = target.view(arguments.build.as_deref()).await?;
    let plan = view.plan();
    let path = arguments
        .out
        .unwrap_or_else(|| PathBuf::from(format!("{}.html", view.id)));
    write(&view, &plan, &plan.answer(&view.build), &path)?;
    match local_files::is_stdout(&path) {
        true => Ok(()),
        false => output::line(path.display()),
    }
}

/// Writes the report of a build that has ended, to the data directory unless a path is given. Returns the path.
pub(super) fn save(
    view: &BuildView,
    plan: &Plan,
    answer: &Answer,
    path: Option<PathBuf>,
    target: &Target,
) -> anyhow::Result<PathBuf> {
    let path = path.unwrap_or_else(|| target.data_dir.report(&view.id));
    write(view, plan, answer, &path).context("the build is done, but its report could not be written")?;
    Ok(path)
}

fn write(view: &BuildView, plan: &Plan, answer: &Answer, path: &Path) -> anyhow::Result<()> {
    local_files::write(path, html(view, plan, answer).as_bytes())
}

pub(super) fn html(view: &BuildView, plan: &Plan, answer: &Answer) -> String {
    let recommendations = answer.recommendations(&view.build.times, &view.build.spaces);
    let (spent, brute_force) = progress::costs(&view.build, plan);
    let ended = plan.tasks.iter().filter(|planned| planned.has_ended());
    let trained = ended
        .filter(|planned| matches!(planned.task, Task::Train(_)))
        .count();
    let facts = ReportFacts {
        name: view.id.to_string(),
        generated_at: humantime::format_rfc3339_seconds(SystemTime::now()).to_string(),
        feasible: plan.feasible.len() as u64,
        infeasible: (view.build.space.formats().len() - plan.feasible.len()) as u64,
        trainings: trained as u64,
        epochs: spent,
        epochs_brute_force: brute_force,
        column_bytes: progress::bytes_read(view),
        bytes: progress::bytes_beside(view, plan),
        start: progress::start_words(view.build.start),
        has_top5: imgcalc_client::candidate::shows_top5(&view.build),
        examples: examples::of(&view.build, &plan.findings, answer, &recommendations),
    };
    html::html(answer, &recommendations, &facts)
}
