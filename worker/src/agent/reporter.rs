//! Reports on one attempt to the coordinator, over as many streams as it takes, and receives its directives.

use super::link::{self, CALL_LIMIT, Link};
use imgcalc_proto::client::CallError;
use imgcalc_proto::v1::workers_client::WorkersClient;
use imgcalc_proto::v1::{Directive, ProgressUpdate};
use imgcalc_shared::attempt::{Progress, Reads, Warnings};
use imgcalc_shared::task::TaskId;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};
use tokio::sync::{Notify, mpsc};
use tokio::task::JoinHandle;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

/// Maximum number of log bytes to buffer while no coordinator is accepting them.
const LOG_BYTES_MAX: usize = 64 << 10;
/// Time limit for the last update.
const LAST_LIMIT: Duration = Duration::from_secs(1);
/// Epochs that end within this time are reported together.
const GAP: Duration = Duration::from_millis(50);
/// A stream that lasted longer than this resets the backoff.
const STREAM_GOOD: Duration = Duration::from_secs(5);

/// Reports on one attempt until [`Reporter::finish`] is called or the reporter is dropped.
#[derive(Debug)]
pub(super) struct Reporter {
    desk: Arc<Desk>,
    news: mpsc::Receiver<News>,
    task: JoinHandle<()>,
}

/// Events that the agent must react to immediately.
#[derive(Debug)]
pub(super) enum News {
    /// The attempt is no longer wanted.
    Stop(String),
    /// The worker must shut down.
    Drain(String),
    /// The coordinators have been silent for too long.
    Lost(CallError),
}

/// State shared with the task that sends the updates.
#[derive(Debug)]
struct Desk {
    task: TaskId,
    token: u64,
    pending: Mutex<Pending>,
    changed: Notify,
}

#[derive(Debug, Default)]
struct Pending {
    progress: Option<Progress>,
    reads: Reads,
    warnings: Warnings,
    log: String,
    /// Number of finished epochs reported in the previous update.
    epoch_sent: u32,
    log_cut: bool,
    closing: bool,
}

impl Reporter {
    pub(super) fn start(link: Arc<Link>, task: TaskId, token: u64) -> Self {
        let desk = Arc::new(Desk {
            task,
            token,
            pending: Mutex::default(),
            changed: Notify::new(),
        });
        let (sender, news) = mpsc::channel(4);
        let shared = desk.clone();
        let task = tokio::spawn(async move {
            if let Err(error) = report(&link, &shared, &sender).await {
                let _ = sender.send(News::Lost(error)).await;
            }
        });
        Reporter { desk, news, task }
    }

    /// Reports progress with the next heartbeat, or sooner if an epoch has ended.
    pub(super) fn progress(&self, progress: Progress) {
        let urgent = self.desk.with(|pending| {
            pending.progress = Some(progress);
            progress.epoch > pending.epoch_sent
        });
        if urgent {
            self.desk.changed.notify_one();
        }
    }

    /// Reports what the attempt has read, with the next heartbeat.
    pub(super) fn reads(&self, reads: Reads) {
        self.desk.with(|pending| pending.reads = reads);
    }

    /// Reports warnings now, and with every later update.
    pub(super) fn warn(&self, warnings: Warnings) {
        self.desk.with(|pending| pending.warnings = warnings);
        self.desk.changed.notify_one();
    }

    /// Adds a line to the log, which is sent with the next update.
    pub(super) fn log(&self, line: &str) {
        self.desk.with(|pending| pending.add_log(line));
    }

    /// Waits for the next message from the coordinator, possibly forever. Safe to cancel.
    pub(super) async fn news(&mut self) -> News {
        match self.news.recv().await {
            Some(news) => news,
            None => std::future::pending().await,
        }
    }

    /// Sends the last update if a coordinator can accept it right away. Returns what the attempt has read.
    pub(super) async fn finish(mut self) -> Reads {
        self.desk.with(|pending| pending.closing = true);
        self.desk.changed.notify_one();
        let _ = tokio::time::timeout(LAST_LIMIT, &mut self.task).await;
        self.desk.with(|pending| pending.reads)
    }
}

impl Drop for Reporter {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Desk {
    fn with<T>(&self, action: impl FnOnce(&mut Pending) -> T) -> T {
        action(&mut self.pending.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// The next update. The pending log is moved into it.
    fn take(&self, worker: &str) -> ProgressUpdate {
        self.with(|pending| {
            pending.epoch_sent = pending.progress.map_or(0, |progress| progress.epoch);
            pending.log_cut = false;
            ProgressUpdate {
                worker: worker.to_string(),
                task: self.task.to_string(),
                token: self.token,
                progress: pending.progress.map(Into::into),
                reads: Some(pending.reads.into()),
                silent_store: pending.warnings.silent_store.clone(),
                cpu_fallback: pending.warnings.cpu_fallback.clone(),
                log: std::mem::take(&mut pending.log),
            }
        })
    }

    /// Restores the log of an update that was not sent.
    fn put_back(&self, log: &str) {
        self.with(|pending| {
            let later = std::mem::take(&mut pending.log);
            for line in log.lines().chain(later.lines()) {
                pending.add_log(line);
            }
        });
    }

    fn is_closing(&self) -> bool {
        self.with(|pending| pending.closing)
    }
}

impl Pending {
    fn add_log(&mut self, line: &str) {
        let log = &mut self.log;
        if log.len() + line.len() < LOG_BYTES_MAX {
            log.push_str(line);
            log.push('\n');
        } else if !self.log_cut {
            self.log_cut = true;
            log.push_str("… lines are missing here: no coordinator accepted them\n");
        }
    }
}

async fn report(link: &Link, desk: &Desk, news: &mpsc::Sender<News>) -> Result<(), CallError> {
    let mut backoff = link::backoff();
    loop {
        let begin = Instant::now();
        let Err(status) = converse(link, desk, news).await else {
            return Ok(());
        };
        if desk.is_closing() {
            return Ok(());
        }
        if begin.elapsed() > STREAM_GOOD {
            backoff = link::backoff();
        }
        match link.missed(status, &mut backoff).await {
            // Refused updates are no reason to stop a training: it continues, and its outcome is still
            // wanted.
            Err(CallError::Refused(status)) => {
                tracing::warn!("an update was refused: {}", status.message());
                backoff.wait().await;
            }
            other => other?,
        }
    }
}

/// Sends updates over one stream and passes on directives until everything is reported. Fails if the stream
/// ends before that.
async fn converse(link: &Link, desk: &Desk, news: &mpsc::Sender<News>) -> Result<(), Status> {
    let mut worker = link.worker().await?;
    let (updates, receiver) = mpsc::channel(4);
    // The first update is sent before the stream is open: a coordinator may answer only after receiving it.
    let first = desk.take(&worker);
    let log = first.log.clone();
    let _ = updates.send(first).await;
    let stream = ReceiverStream::new(receiver);
    let opened = link
        .client
        .call_once(CALL_LIMIT, WorkersClient::progress, stream)
        .await;
    let mut directives = opened.inspect_err(|_| desk.put_back(&log))?;
    let mut heartbeat = tokio::time::interval(link.intervals().heartbeat);
    heartbeat.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    heartbeat.tick().await;
    let mut last_sent = Instant::now();
    loop {
        tokio::select! {
            _ = heartbeat.tick() => {}
            () = desk.changed.notified() => if last_sent.elapsed() < GAP && !desk.is_closing() {
                continue;
            },
            directive = directives.message() => {
                let ends = || Status::unavailable("the coordinator ended the stream");
                let Directive { stop, drain, unknown_worker } = directive?.ok_or_else(ends)?;
                link.client.heard();
                if unknown_worker {
                    link.forget_worker();
                    worker = link.worker().await?;
                }
                if drain {
                    let why = stop.map_or(String::new(), |why| format!(": {why}"));
                    let reason = format!("the coordinator is draining the worker{why}");
                    let _ = news.send(News::Drain(reason)).await;
                } else if let Some(reason) = stop {
                    let _ = news.send(News::Stop(reason)).await;
                }
                continue;
            },
        }
        let closing = desk.is_closing();
        let update = desk.take(&worker);
        last_sent = Instant::now();
        // The channel holds four updates. If it is full, the connection is stuck and keep-alive will report
        // it, but the log must not be lost.
        if let Err(error) = updates.try_send(update) {
            desk.put_back(&error.into_inner().log);
        }
        if closing {
            // Closing the channel ends the stream once the coordinator has read all updates.
            drop(updates);
            while let Ok(Some(_)) = directives.message().await {}
            return Ok(());
        }
    }
}
