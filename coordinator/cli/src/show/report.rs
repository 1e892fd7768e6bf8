//! Writes the report of a build.

use anyhow::Context;
use imgcalc_client::model_answers::ModelAnswers;
use imgcalc_client::target::Target;
use imgcalc_coordinator::view::BuildView;
use imgcalc_data::local_files;
use imgcalc_planning::explore::Answer;
use imgcalc_planning::plan::Plan;
use std::path::{Path, PathBuf};

/// Writes the report of a build that has ended, to the data directory or else the current folder, unless a path is given.
/// Returns the path.
pub(crate) fn save(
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

pub(crate) fn write(view: &BuildView, plan: &Plan, answer: &Answer, path: &Path) -> anyhow::Result<()> {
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
