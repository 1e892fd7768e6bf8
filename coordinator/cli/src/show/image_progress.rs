//! Shows the progress of data operations: a bar on a terminal, otherwise an occasional line.

use crate::show::output::Exit;
use imgcalc_client::units;
use imgcalc_data::{Observer, Progress};
use imgcalc_program::note;
use imgcalc_shared::task::{Failure, FailureClass};
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::SeqCst;
use std::time::{Duration, Instant};
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::AbortHandle;

const TEMPLATE: &str = "{msg} {bar:32} {pos}/{len}, {per_sec:1}, {eta} left";
/// Time between two progress lines if stderr is not a terminal.
const LINE_EVERY: Duration = Duration::from_secs(10);

/// Shows progress and, if requested, lets Ctrl-C stop the work.
pub(crate) struct Display {
    /// Hidden if stderr is not a terminal, but still used to estimate the time left.
    bar: ProgressBar,
    step: Cell<&'static str>,
    last_line: Cell<Instant>,
    stop: Arc<AtomicBool>,
    /// Waits for Ctrl-C while the work lasts.
    listener: Option<AbortHandle>,
}

impl Display {
    pub(crate) fn new() -> Display {
        let style = ProgressStyle::with_template(TEMPLATE).unwrap_or_else(|_| ProgressStyle::default_bar());
        let bar = ProgressBar::new(0).with_style(style);
        Display {
            bar: bar.with_finish(ProgressFinish::AndClear),
            step: Cell::new(""),
            last_line: Cell::new(Instant::now()),
            stop: Arc::default(),
            listener: None,
        }
    }

    /// Makes the first Ctrl-C ask the work to stop, and the second one end the program immediately.
    pub(crate) fn stops_on_ctrl_c(mut self) -> anyhow::Result<Display> {
        let mut interrupts = signal(SignalKind::interrupt())?;
        let stop = Arc::clone(&self.stop);
        let listener = tokio::spawn(async move {
            while interrupts.recv().await.is_some() {
                if stop.swap(true, SeqCst) {
                    std::process::exit(Exit::INTERRUPTED.0.into());
                }
            }
        });
        self.listener = Some(listener.abort_handle());
        Ok(self)
    }
}

impl Drop for Display {
    fn drop(&mut self) {
        self.listener.iter().for_each(AbortHandle::abort);
    }
}

impl Observer for Display {
    fn progress(&self, progress: Progress) {
        let Progress {
            step,
            done,
            all,
            resumed,
        } = progress;
        if self.step.replace(step) != step {
            if resumed > 0 {
                note!("{step}: continuing where an earlier run stopped; {resumed} of {all} are done");
            }
            self.bar.reset();
            self.bar.set_message(step);
            // Work done by an earlier run must not count towards the speed.
            self.bar.set_position(resumed);
            self.bar.reset_eta();
        }
        self.bar.set_length(all);
        self.bar.set_position(done);
        if self.bar.is_hidden() && done > 0 && self.last_line.get().elapsed() >= LINE_EVERY {
            self.last_line.set(Instant::now());
            let left = units::time_left(self.bar.eta().as_secs_f64());
            note!(
                "{step}: {done} of {all}, {:.1} a second, about {left} left",
                self.bar.per_sec()
            );
        }
    }

    fn should_stop(&self) -> bool {
        self.stop.load(SeqCst)
    }
}

/// Returns the error to exit with. If the work was stopped on request, prints only `hint`.
pub(crate) fn stopped(error: anyhow::Error, hint: &str) -> anyhow::Error {
    match error.downcast_ref::<Failure>() {
        Some(failure) if failure.class == FailureClass::Preempted => {
            note!("{hint}");
            Exit::INTERRUPTED.into()
        }
        _ => error,
    }
}
