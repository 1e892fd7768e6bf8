//! Reports to the agent how much a job has read, while it is running.

use super::protocol::{self, Event};
use imgcalc_data::Base;
use imgcalc_shared::attempt::Reads;
use std::io;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::thread;
use std::time::Duration;

/// How often to check whether the job has read more.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Runs `work`, which reads from `base`, and reports what it has read: when it is done, and regularly before
/// that unless it must run `alone` on this machine, as a measurement does.
pub(super) fn run<T>(base: &Base, alone: bool, work: impl FnOnce() -> T) -> T {
    let before = base.reads();
    let (done, ends) = channel::<()>();
    thread::scope(|scope| {
        scope.spawn(move || {
            let mut reported = Reads::default();
            loop {
                let ended = match alone {
                    true => ends.recv().is_err(),
                    false => ends.recv_timeout(CHECK_INTERVAL) == Err(RecvTimeoutError::Disconnected),
                };
                let now = base.reads() - before;
                if ended || now != reported {
                    // If the agent is gone, stdin is closed too, which makes this process exit.
                    let _ = protocol::write_line(&mut io::stdout().lock(), &Event::Reads(now));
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
