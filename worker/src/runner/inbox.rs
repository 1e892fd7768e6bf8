//! Reads stdin on a separate thread, so that a stop request and the end of stdin are noticed in the middle of a
//! job.

use super::protocol::{self, BadLine, Job, Request, SEATS};
use rustix::process::{Signal, getpid, kill_process};
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, TrySendError, sync_channel};
use std::time::Duration;

/// Maximum number of waiting requests. An agent never comes close to this, because it sends a job only after the
/// previous one in its seat has been answered.
const WAITING_MAX: usize = 64;

/// Time allowed for a job to stop after stdin is closed.
const LEAVE_LIMIT: Duration = Duration::from_millis(500);

/// Whether a job must end early, and how.
#[derive(Debug, Default)]
pub(super) struct Ending {
    stop: AtomicBool,
    keep: AtomicBool,
}

impl Ending {
    pub(super) fn stops(&self) -> bool {
        self.stop.load(Ordering::Acquire)
    }

    /// Whether to keep what the job has done so far.
    pub(super) fn keeps(&self) -> bool {
        self.keep.load(Ordering::Relaxed)
    }

    pub(super) fn raise(&self, keep: bool) {
        self.keep.store(keep, Ordering::Relaxed);
        // A thread that sees `stop` also sees the matching value of `keep`.
        self.stop.store(true, Ordering::Release);
    }
}

/// A job and the flags that a later [`Request::Stop`] or [`Request::Drain`] sets, or a line that is not a
/// request.
pub(super) type Received = Result<(Box<Job>, Arc<Ending>), BadLine>;

/// Receives what arrives on stdin until it is closed. If the process is still running a moment later, it is
/// killed. `seated` takes the jobs that have a seat.
pub(super) fn open(seated: impl FnMut(u8, Received) + Send + 'static) -> Receiver<Received> {
    let (sender, receiver) = sync_channel(WAITING_MAX);
    std::thread::spawn(move || {
        if let Err(error) = watch(&mut io::stdin().lock(), sender, seated) {
            tracing::error!("cannot read requests: {error}");
        }
        std::thread::sleep(LEAVE_LIMIT);
        // Not `exit()`: it would tear down libtorch while another thread is using it, and crash.
        let _ = kill_process(getpid(), Signal::KILL);
    });
    receiver
}

fn watch(
    reader: &mut impl io::BufRead,
    sender: SyncSender<Received>,
    mut seated: impl FnMut(u8, Received),
) -> io::Result<()> {
    // Lines arrive in order, so a stop applies to the last job before it in its seat, even if that job has already
    // ended.
    let mut last: BTreeMap<Option<u8>, Arc<Ending>> = BTreeMap::new();
    while let Some(line) = protocol::read_line(reader)? {
        let (seat, line) = match line {
            Ok(Request::Seat(seat, request)) if seat < SEATS => (Some(seat), Ok(*request)),
            line => (None, line),
        };
        let ending = last.entry(seat).or_default();
        let received = match line {
            Ok(request @ (Request::Stop | Request::Drain)) => {
                ending.raise(request == Request::Drain);
                continue;
            }
            Ok(Request::Job(job)) => {
                *ending = Arc::default();
                Ok((job, ending.clone()))
            }
            Ok(Request::Seat(seat, _)) => Err(BadLine::Content(format!("there is no seat {seat} here"))),
            Err(bad) => Err(bad),
        };
        if let Some(seat) = seat {
            seated(seat, received);
            continue;
        }
        match sender.try_send(received) {
            Ok(()) => {}
            // Waiting here would keep this thread from noticing the end of stdin.
            Err(TrySendError::Full(_)) => return Err(io::Error::other("too many requests are waiting")),
            Err(TrySendError::Disconnected(_)) => return Ok(()),
        }
    }
    last.values().for_each(|ending| ending.raise(false));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stop_or_the_end_of_stdin_applies_to_the_last_job_before_it() {
        let job = |token: u64| {
            let task = r#"{"kind":"columns","dataset":"DIGEST","formats":["1x1-b8-k8-q50"],
                "images":{"train":1,"validation":1,"test":0}}"#;
            let task = task.replace("DIGEST", &"0".repeat(64)).replace('\n', "");
            format!("{{\"job\":{{\"task\":{task},\"token\":{token},\"weights\":null}}}}\n")
        };
        let lines = format!(
            "\"stop\"\n{}{}\"stop\"\nnonsense\n{}\"drain\"\n{}",
            job(1),
            job(2),
            job(3),
            job(4)
        );
        let (sender, receiver) = sync_channel(WAITING_MAX);
        watch(&mut lines.as_bytes(), sender, |_, _| {}).unwrap();
        let received: Vec<Received> = receiver.iter().collect();
        let stopped = |index: usize| {
            let (job, ending) = received[index].as_ref().unwrap();
            (job.token, ending.stops(), ending.keeps())
        };
        assert_eq!((stopped(0), stopped(1)), ((1, false, false), (2, true, false)));
        assert!(received[2].is_err());
        assert_eq!(stopped(3), (3, true, true));
        // The end of stdin is a stop too.
        assert_eq!(stopped(4), (4, true, false));
    }

    #[test]
    fn more_waiting_requests_than_an_agent_ever_sends_are_an_error() {
        let (sender, _receiver) = sync_channel(1);
        assert!(watch(&mut "x\nx\n".as_bytes(), sender, |_, _| {}).is_err());
    }
}
