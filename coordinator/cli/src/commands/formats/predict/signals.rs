//! Ctrl-C and SIGTERM. The first asks the work to stop, and a second Ctrl-C ends the command at once. Any step can be interrupted.

use crate::show::output::Exit;
use imgcalc_program::note;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

pub(super) const STOPPED: &str = "stopped; the same command continues";
/// Time in which a command that only watches a group says how to watch or cancel the build.
pub(super) const TIME_FOR_ADVICE: Duration = Duration::from_secs(2);
/// Signals within this time count as one, because wrappers pass on what their whole process group has got.
const ECHO: Duration = Duration::from_millis(100);

pub(super) struct Signals {
    time_to_stop: watch::Sender<Duration>,
    has_come: watch::Receiver<bool>,
}

impl Signals {
    /// Until [`Signals::allow`] is called, the first signal ends the command.
    pub(super) fn listen() -> anyhow::Result<Signals> {
        let mut interrupt = signal(SignalKind::interrupt())?;
        let mut terminate = signal(SignalKind::terminate())?;
        let (time_to_stop, allowed) = watch::channel(Duration::ZERO);
        let (announce, has_come) = watch::channel(false);
        tokio::spawn(async move {
            tokio::select! {
                _ = interrupt.recv() => {}
                _ = terminate.recv() => {}
            }
            let first = Instant::now();
            let allowed = *allowed.borrow();
            if allowed > TIME_FOR_ADVICE {
                note!("saving the answers so far; a second Ctrl-C ends at once");
            }
            announce.send_replace(true);
            let second = async { while interrupt.recv().await.is_some() && first.elapsed() < ECHO {} };
            let _ = timeout(allowed, second).await;
            note!("{STOPPED}");
            std::process::exit(Exit::INTERRUPTED.0.into());
        });
        Ok(Signals {
            time_to_stop,
            has_come,
        })
    }

    /// Gives the command this time to end by itself after a signal.
    pub(super) fn allow(&self, time_to_stop: Duration) {
        self.time_to_stop.send_replace(time_to_stop);
    }

    pub(super) fn should_stop(&self) -> bool {
        *self.has_come.borrow()
    }

    /// Returns once a signal has come.
    pub(super) async fn wait(&self) {
        let _ = self.has_come.clone().wait_for(|has_come| *has_come).await;
    }
}
