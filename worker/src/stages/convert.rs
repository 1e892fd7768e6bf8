//! Does a step of a conversion.

use super::Observer;
use imgcalc_data::Base;
use imgcalc_jobs::convert::{Conversion, Run};
use imgcalc_shared::task::{ConversionOutcome, ConversionTask, ConvertTask, Failure, FailureClass};

struct Stopping<'a>(&'a dyn Observer);

/// The conversion of the latest task. Opening one reads its whole listing, so the next portion takes it over.
pub(super) enum Opened {
    Job(Box<Run>),
    /// From a client up to version 0.4.0.
    Released(ConvertTask, Box<Conversion>),
}

impl imgcalc_data::Observer for Stopping<'_> {
    fn should_stop(&self) -> bool {
        self.0.should_stop()
    }
}

impl std::fmt::Debug for Opened {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Opened::Job(run) => run.job().fmt(f),
            Opened::Released(task, _) => task.fmt(f),
        }
    }
}

pub(super) fn step(
    task: &ConversionTask,
    kept: &mut Option<Opened>,
    observer: &dyn Observer,
) -> Result<ConversionOutcome, Failure> {
    let observer = &Stopping(observer);
    let is_same = |known: &Opened| matches!(known, Opened::Job(run) if *run.job() == task.run);
    let mut run = match kept.take().filter(is_same) {
        Some(Opened::Job(run)) => run,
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
        *kept = Some(Opened::Job(run));
    }
    Ok(outcome)
}

/// Does a task that a client up to version 0.4.0 has added to a build.
pub(super) fn run(
    task: &ConvertTask,
    kept: &mut Option<Opened>,
    observer: &dyn Observer,
) -> Result<(), Failure> {
    if task.step.is_of_table() {
        return Err(Failure::application(
            "this worker is newer than the `imgcalc predict` that asked for the task: upgrade imgcalc; the same command then continues",
        ));
    }
    let observer = &Stopping(observer);
    let open = || Conversion::handed_out(Base::open_existing(&task.out)?, &task.request, observer);
    let is_same = |known: &Opened| matches!(known, Opened::Released(earlier, _) if task.run.is_some() && earlier.is_beside(task));
    let conversion = match kept.take().filter(is_same) {
        Some(Opened::Released(_, conversion)) => conversion,
        _ => Box::new(open().map_err(failed_here)?),
    };
    conversion
        .work(task.step, task.portion, observer)
        .map_err(failed_everywhere)?;
    *kept = Some(Opened::Released(task.clone(), conversion));
    Ok(())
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
