//! One attempt: passes the job to the runner, its events to the coordinator, and the coordinator's directives
//! back.
//!
//! An attempt ends only when the job finishes or its runner exits, on a directive, when the worker shuts down, or when
//! the coordinators have been silent for longer than a worker may continue without them.

use super::child::{Death, RunnerOutput};
use super::reporter::{News, Reporter};
use super::seats::Seat;
use super::shutdown::{Shutdown, ShutdownRequest};
use crate::runner::protocol::{Event, Job, Request};
use imgcalc_proto::client::CallError;
use imgcalc_shared::task::{Failure, FailureClass, Outcome};
use std::time::Duration;
use tokio::time::{Instant, sleep_until, timeout, timeout_at};

/// Time allowed for an unwanted job to stop before its runner is killed.
const STOP_LIMIT: Duration = Duration::from_secs(10);
/// The same for a job that first saves its answers, and writes the partial table.
const ANSWERS_STOP_LIMIT: Duration = Duration::from_secs(30);
/// How long to wait for a job's remaining log lines after its last event: they come through a separate pipe.
const LAST_LINES_LIMIT: Duration = Duration::from_millis(50);
/// A signal to all processes of the worker may reach the agent this much later than the runner.
const SIGNAL_LAG: Duration = Duration::from_millis(200);

/// Runs `job` to completion.
pub(super) async fn run(
    mut runner: Seat,
    job: Job,
    reporter: &mut Reporter,
    shutdown: &mut Shutdown,
) -> Result<Result<Outcome, Failure>, CallError> {
    let answers_images = crate::stages::answers_images(&job.task);
    let stop_limit = if answers_images {
        ANSWERS_STOP_LIMIT
    } else {
        STOP_LIMIT
    };
    let mut is_answering = false;
    runner.send(Request::Job(Box::new(job)));
    let mut stopping: Option<Stopping> = None;
    let mut lost = None;
    let result = loop {
        let kill_at = stopping.as_ref().map(|stopping| stopping.kill_at);
        tokio::select! {
            output = runner.next() => match output {
                Ok(RunnerOutput::Event(Event::Progress(progress))) => {
                    is_answering = answers_images;
                    reporter.progress(progress);
                }
                Ok(RunnerOutput::Event(Event::Reads(reads))) => reporter.reads(reads),
                Ok(RunnerOutput::Event(Event::Warnings(warnings))) => reporter.warn(warnings),
                Ok(RunnerOutput::Line(line)) => reporter.log(&line),
                Ok(RunnerOutput::Nonsense(what)) => tracing::warn!("the runner sent an unknown event: {what}"),
                Ok(RunnerOutput::Event(Event::Seat(seat, _))) => tracing::warn!("the runner sent an event for seat {seat} of a seat"),
                Ok(RunnerOutput::Event(Event::Done { outcome })) => {
                    last_lines(&mut runner, reporter).await;
                    break Ok(outcome);
                }
                Ok(RunnerOutput::Event(Event::Failed(failure))) => {
                    last_lines(&mut runner, reporter).await;
                    let failure = match stopping {
                        Some(Stopping { reason, .. }) if failure.class == FailureClass::Preempted => {
                            preempted(reason)
                        }
                        _ => failure,
                    };
                    break Err(failure);
                }
                Err(death) => break Err(failure_of(death, stopping, is_answering, shutdown).await),
            },
            news = reporter.news() => match news {
                News::Stop(reason) if stopping.is_none() => {
                    tracing::info!(reason, "the attempt is no longer wanted");
                    let limit = Instant::now() + stop_limit;
                    stopping = Some(Stopping::begin(&runner, Request::Stop, reason, limit));
                }
                News::Stop(_) => {}
                News::Drain(reason) => shutdown.ask(&reason),
                News::Lost(error) => {
                    // A later attempt may find the checkpoint.
                    if stopping.is_none() {
                        let (reason, limit) = (error.to_string(), Instant::now() + stop_limit);
                        stopping = Some(Stopping::begin(&runner, Request::Drain, reason, limit));
                    }
                    lost = Some(error);
                }
            },
            ShutdownRequest { reason, stop_by, .. } = shutdown.requested(), if stopping.is_none() => {
                stopping = Some(Stopping::begin(&runner, Request::Drain, reason, stop_by));
            }
            () = sleep_until(kill_at.unwrap_or_else(Instant::now)), if kill_at.is_some() => {
                runner.kill().await;
                let reason = stopping.map(|stopping| stopping.reason).unwrap_or_default();
                let message = format!("{reason}; the runner did not stop in time and was killed");
                break Err(preempted(message));
            }
        }
    };
    match lost {
        // A finished outcome can still be handed over if a coordinator answers again.
        Some(error) if result.is_err() => Err(error),
        _ => Ok(result),
    }
}

/// A job that was asked to stop.
struct Stopping {
    reason: String,
    kill_at: Instant,
}

impl Stopping {
    fn begin(runner: &Seat, request: Request, reason: String, kill_at: Instant) -> Self {
        runner.send(request);
        Stopping { reason, kill_at }
    }
}

fn preempted(reason: String) -> Failure {
    Failure::new(FailureClass::Preempted, reason)
}

async fn last_lines(runner: &mut Seat, reporter: &Reporter) {
    let limit = Instant::now() + LAST_LINES_LIMIT;
    while let Ok(Ok(output)) = timeout_at(limit, runner.next()).await {
        if let RunnerOutput::Line(line) = output {
            reporter.log(&line);
        }
    }
}

/// While a runner `is_answering`, an image may make a library exit, which is no fault of the machine.
async fn failure_of(
    death: Death,
    stopping: Option<Stopping>,
    is_answering: bool,
    shutdown: &mut Shutdown,
) -> Failure {
    if let Some(Stopping { reason, .. }) = stopping {
        return preempted(reason);
    }
    if let Ok(request) = timeout(SIGNAL_LAG, shutdown.requested()).await {
        return preempted(request.reason);
    }
    let how = death.how;
    tracing::warn!("the runner is gone ({how})");
    if death.out_of_memory {
        return Failure::new(
            FailureClass::OutOfMemory,
            format!("the runner could not allocate memory ({how})"),
        );
    }
    match death.reason.filter(|_| !is_answering) {
        Some(reason) => {
            let reason = reason.trim_start_matches("error: ");
            Failure::machine(format!(
                "the runner cannot start on this machine ({how}): {reason}"
            ))
        }
        None => Failure::new(FailureClass::WorkerLost, format!("the runner is gone ({how})")),
    }
}
