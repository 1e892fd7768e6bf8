//! Does a step of a conversion.

use super::Observer;
use imgcalc_jobs::convert::Run;
use imgcalc_shared::task::{ConversionOutcome, ConversionTask, Failure, FailureClass};

struct Stopping<'a>(&'a dyn Observer);

/// The conversion of the latest task. Opening one reads its whole listing, so the next portion takes it over.
pub(super) struct Opened(Box<Run>);

impl imgcalc_data::Observer for Stopping<'_> {
    fn should_stop(&self) -> bool {
        self.0.should_stop()
    }
}

impl std::fmt::Debug for Opened {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.job().fmt(f)
    }
}

pub(super) fn step(
    task: &ConversionTask,
    kept: &mut Option<Opened>,
    observer: &dyn Observer,
) -> Result<ConversionOutcome, Failure> {
    let observer = &Stopping(observer);
    let mut run = match kept.take() {
        Some(Opened(run)) if *run.job() == task.run => run,
        _ => Box::new(Run::open(&task.run).map_err(failed_here)?),
    };
    let prepared = run.prepare(&task.step, observer).map_err(|error| {
        if Run::is_bad_input(&task.step, &error) {
            failed_everywhere(error)
        } else {
            failed_here(error)
        }
    })?;
    let outcome = prepared.execute(observer).map_err(failed_everywhere)?;
    if !matches!(outcome, ConversionOutcome::Closed { .. }) {
        *kept = Some(Opened(run));
    }
    Ok(outcome)
}

/// Another worker may see other files under the same names.
fn failed_here(error: anyhow::Error) -> Failure {
    classified(error, FailureClass::Storage)
}

fn failed_everywhere(error: anyhow::Error) -> Failure {
    classified(error, FailureClass::Application)
}

fn classified(error: anyhow::Error, default: FailureClass) -> Failure {
    error
        .downcast()
        .unwrap_or_else(|error| Failure::new(default, format!("{error:#}")))
}
