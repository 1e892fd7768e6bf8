//! `imgcalc report`: writes the answer of a build to one HTML file.

use super::output;
use anyhow::Context;
use imgcalc_client::model_answers::ModelAnswers;
use imgcalc_client::target::Target;
use imgcalc_coordinator::view::BuildView;
use imgcalc_data::local_files;
use imgcalc_planning::explore::Answer;
use imgcalc_planning::plan::Plan;
use std::path::{Path, PathBuf};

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

/// Writes the report of a build that has ended, to the data directory or else the current folder, unless a path is given.
/// Returns the path.
pub(super) fn save(
    view: &BuildView,
    plan: &Plan,
    answer: &Answer,
    path: Option<PathBuf>,
    target: &Target,
) -> anyhow::Result<PathBuf> {
    // A machine that only submits builds has no data directory, and should not get one.
    let here = (!target.data_dir.0.is_dir()).then(|| PathBuf::from(format!("{}.html", view.id)));
    let path = path.or(here).unwrap_or_else(|| target.data_dir.report(&view.id));
    write(view, plan, answer, &path).context("the build is done, but its report could not be written")?;
    Ok(path)
}

fn write(view: &BuildView, plan: &Plan, answer: &Answer, path: &Path) -> anyhow::Result<()> {
    local_files::write(path, imgcalc_web::report(view, plan, answer).as_bytes())?;
    if view.build.model.is_none() || !path.is_file() || local_files::is_stdout(path) {
        return Ok(());
    }
    // The report says so if the base cannot be read.
    if let Ok(Some(answers)) = tokio::task::block_in_place(|| ModelAnswers::of(&view.build, &plan.findings)) {
        let beside = path.with_extension("answers.json");
        local_files::write(&beside, &serde_json::to_vec(&answers)?)?;
        imgcalc_program::note!("the answer to each image: {}", beside.display());
    }
    Ok(())
}
