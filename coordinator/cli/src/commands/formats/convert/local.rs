//! Converts in this process: everything, or the share that `--part` names.

use super::warn;
use crate::show::image_progress::Display;
use crate::show::output::Output;
use anyhow::bail;
use imgcalc_jobs::convert::{Conversion, Run, Summary};
use imgcalc_planning::job::{JobState, conversion};
use imgcalc_planning::plan::Ended;
use imgcalc_shared::task::{Outcome, Portion, Task};
use serde_json::json;

/// Follows the plan that a group would, with one task in each step.
pub(super) fn whole(job: &conversion::Conversion, run: &mut Run) -> anyhow::Result<Summary> {
    let mut results: Vec<(Task, Ended)> = Vec::new();
    loop {
        let ended = |task: &Task| {
            results
                .iter()
                .find(|(known, _)| known == task)
                .map(|(_, ended)| ended)
        };
        if let Some(summary) = job.summary(&ended, 1) {
            return run.summary(&summary);
        }
        let mut plan = job.plan(&ended, 1);
        if let JobState::Failed(why) = plan.state {
            bail!(why);
        }
        let Some(Task::Conversion(task)) = plan.tasks.pop() else {
            bail!("the plan of the conversion has no next step");
        };
        let found = run
            .prepare(&task.step, &Display::new())?
            .execute(&Display::new())?;
        if results.is_empty() {
            warn(&run.warnings());
        }
        let ended = Ended {
            order: results.len() as u64,
            took: None,
            outcome: Some(Outcome::Conversion { found }),
        };
        results.push((Task::Conversion(task), ended));
    }
}

/// Does a share of each step of one round. If other parts are still to do theirs, it says so and returns `None`.
pub(super) fn part(
    mut conversion: Conversion,
    portion: Portion,
    build: &str,
    output: Output,
) -> anyhow::Result<Option<Summary>> {
    warn(&conversion.warnings());
    for &step in conversion.steps() {
        conversion.work(step, portion, &Display::new())?;
        let [all, left] = conversion.left(step)?;
        if left > 0 {
            let next = if conversion.steps().last() == Some(&step) {
                "the last to end completes the result"
            } else {
                "once all have ended, run them all again to mix the images"
            };
            output.print(&json!({"complete": false, "step": step, "left": left}), |_| {
                format!("This part is done. The others have {left} of {all} units left; {next}.")
            })?;
            return Ok(None);
        }
    }
    conversion.finish()?;
    conversion.close(build, &Display::new()).map(Some)
}
