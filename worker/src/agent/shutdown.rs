//! The request to shut down, visible wherever the worker waits.

use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

/// Fraction of the grace period in which running work must stop. The rest is for reporting to a coordinator.
const STOP_SHARE: f64 = 0.75;

/// A handle to the shutdown request. Clones share it.
#[derive(Clone, Debug)]
pub(super) struct Shutdown {
    sender: Arc<watch::Sender<Option<ShutdownRequest>>>,
    receiver: watch::Receiver<Option<ShutdownRequest>>,
    grace: Duration,
}

/// A request to shut down.
#[derive(Clone, Debug)]
pub(super) struct ShutdownRequest {
    pub(super) reason: String,
    /// Running work must have stopped by then.
    pub(super) stop_by: Instant,
    /// The process must have exited by then.
    pub(super) end_by: Instant,
}

impl Shutdown {
    /// Starts without a request. Once there is one, the worker has to exit within `grace`.
    pub(super) fn new(grace: Duration) -> Self {
        let (sender, receiver) = watch::channel(None);
        Shutdown {
            sender: Arc::new(sender),
            receiver,
            grace,
        }
    }

    /// Requests a shutdown on SIGTERM and SIGINT. They come from a user or a scheduler, for example before a
    /// spot instance is reclaimed.
    pub(super) fn watch_signals(&self) -> io::Result<()> {
        let (mut term, mut int) = (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
        let shutdown = self.clone();
        tokio::spawn(async move {
            loop {
                tokio::select! {
                    _ = term.recv() => {}
                    _ = int.recv() => {}
                }
                shutdown.ask("the worker received a signal to shut down");
            }
        });
        Ok(())
    }

    /// Requests a shutdown. Only the first request takes effect.
    pub(super) fn ask(&self, reason: &str) {
        let now = Instant::now();
        self.sender.send_if_modified(|request| {
            if request.is_some() {
                return false;
            }
            tracing::info!(reason, "shutting down: stopping any running work");
            *request = Some(ShutdownRequest {
                reason: reason.to_string(),
                stop_by: now + self.grace.mul_f64(STOP_SHARE),
                end_by: now + self.grace,
            });
            true
        });
    }

    /// The request, if there is one.
    pub(super) fn request(&self) -> Option<ShutdownRequest> {
        self.receiver.borrow().clone()
    }

    /// Waits for a request. Safe to cancel.
    pub(super) async fn requested(&mut self) -> ShutdownRequest {
        let request = match self.receiver.wait_for(Option::is_some).await {
            Ok(request) => request.clone(),
            Err(_) => None,
        };
        match request {
            Some(request) => request,
            None => std::future::pending().await,
        }
    }

    /// Waits until the grace period after a request is over. Safe to cancel.
    pub(super) async fn over(&mut self) {
        let request = self.requested().await;
        sleep_until(request.end_by).await;
    }
}

/// Returns when stdin is closed.
pub async fn end_of_stdin() {
    let (sender, ended) = tokio::sync::oneshot::channel();
    std::thread::spawn(move || {
        // The input is ignored; only its end matters.
        let _ = std::io::copy(&mut std::io::stdin().lock(), &mut std::io::sink());
        let _ = sender.send(());
    });
    let _ = ended.await;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_first_request_counts_and_leaves_time_to_report() {
        let mut shutdown = Shutdown::new(Duration::from_secs(8));
        assert!(shutdown.request().is_none());
        shutdown.ask("first");
        shutdown.ask("second");
        let request = shutdown.requested().await;
        assert_eq!(request.reason, "first");
        assert_eq!(request.end_by - request.stop_by, Duration::from_secs(2));
    }

    #[tokio::test]
    async fn a_request_without_grace_is_over_immediately() {
        let shutdown = Shutdown::new(Duration::ZERO);
        shutdown.ask("now");
        shutdown.clone().over().await;
    }
}
