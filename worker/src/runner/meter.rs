//! Reports to the agent how much a job has read, and its warnings, while it is running.

use super::protocol::Event;
use imgcalc_data::Base;
use imgcalc_shared::attempt::{Reads, Warnings};
use imgcalc_shared::task::Task;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::thread;
use std::time::Duration;

/// How often to check whether the job has read more.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// The same during a measurement, which is disturbed no more often than by the agent's heartbeats.
const PROFILE_INTERVAL: Duration = Duration::from_secs(2);

/// Runs `work`, which does `task`. `reads` gives the counters of its base. Reports regularly, and when it is done.
pub(super) fn run<T>(
    reads: impl Fn() -> Reads + Send,
    task: &Task,
    seat: Option<u8>,
    work: impl FnOnce() -> T,
) -> T {
    let is_alone = task.is_profile();
    let has_model = matches!(task, Task::Model(_)) || crate::stages::answers_images(task);
    let interval = if is_alone {
        PROFILE_INTERVAL
    } else {
        CHECK_INTERVAL
    };
    let before = reads();
    let (done, ends) = channel::<()>();
    thread::scope(|scope| {
        scope.spawn(move || {
            let mut reported = Reads::default();
            let mut warned = Warnings::default();
            loop {
                let ended = ends.recv_timeout(interval) == Err(RecvTimeoutError::Disconnected);
                let warnings = Warnings {
                    silent_store: Base::silent_stores().pop(),
                    cpu_fallback: crate::onnx_runtime::fallback().filter(|_| has_model),
                };
                if warnings != warned {
                    let _ = Event::Warnings(warnings.clone()).send(seat);
                    warned = warnings;
                }
                let now = reads() - before;
                if ended || (!is_alone && now != reported) {
                    // If the agent is gone, stdin is closed too, which makes this process exit.
                    let _ = Event::Reads(now).send(seat);
                    reported = now;
                }
                if ended {
                    return;
                }
            }
        });
        // Dropped when the work ends, even if it panics.
        let _done = done;
        work()
    })
}
