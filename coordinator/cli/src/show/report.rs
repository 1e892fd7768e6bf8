//! Writes the report of a build.

use anyhow::Context;
use imgcalc_client::model_answers::ModelAnswers;
use imgcalc_client::target::Target;
use imgcalc_coordinator::view::BuildView;
use imgcalc_data::local_files;
use imgcalc_planning::explore::Answer;
use imgcalc_planning::plan::Plan;
use imgcalc_web::REPORT_START;
use std::fs::File;
use std::io::Read;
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

/// It replaces an earlier report, but keeps a copy of any other file.
pub(crate) fn write_page(path: &Path, html: &str) -> anyhow::Result<()> {
    let mut start = [0; REPORT_START.len()];
    let is_report = path.is_file()
        && File::open(path)
            .and_then(|mut file| file.read_exact(&mut start))
            .is_ok()
        && start == REPORT_START.as_bytes();
    if is_report {
        local_files::write(path, html.as_bytes())
    } else {
        local_files::write_keeping(path, html.as_bytes())
    }
}

pub(crate) fn write(view: &BuildView, plan: &Plan, answer: &Answer, path: &Path) -> anyhow::Result<()> {
    crate::run::privacy::keep_like_dataset(&view.build.base, &view.build.dataset_name);
    write_page(path, &imgcalc_web::report(view, plan, answer))?;
    if view.build.model().is_none() || !path.is_file() || local_files::is_stdout(path) {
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
