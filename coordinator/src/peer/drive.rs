//! The task that owns a node. It passes requests, messages and time to the node, and sends the node's outgoing messages.

use super::Options;
use super::dismissal::Dismissal;
use super::input::Input;
use super::node::{Node, NodeError};
use super::pulse::Pulse;
use super::transport::Transport;
use crate::replica::log::{Disk, LogError};
use crate::replica::{Image, stamp};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::MissedTickBehavior;

/// Maximum number of inputs handled per log sync.
const BATCH_MAX: usize = 512;
/// A leader that is shutting down waits at most this long for another peer to take over.
const HAND_OVER_MAX: Duration = Duration::from_secs(2);

pub(super) async fn drive<D: Disk + Send + 'static>(
    mut node: Node<D>,
    mut transport: Transport,
    mut dismissal: Dismissal,
    options: Options,
    mut inputs: mpsc::Receiver<Input>,
    stop: watch::Sender<Option<String>>,
) {
    let Options { timing, data_dir, .. } = options;
    let pulse = Pulse::start(timing.tick * timing.heartbeat_ticks as u32);
    let mut ticks = tokio::time::interval(timing.tick);
    // If the whole process was paused, skip the missed ticks: a burst of them would make the leader appear silent.
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut closing: Vec<oneshot::Sender<()>> = Vec::new();
    let mut close_by = None;
    // The image that is being written, if any. It must be finished before the node is dropped, because another process
    // may then open the folder.
    let mut images: JoinSet<Result<Image, LogError>> = JoinSet::new();
    loop {
        let (mut first, mut written) = (None, None);
        tokio::select! {
            input = inputs.recv() => match input {
                Some(input) => first = Some(input),
                None => break,
            },
            _ = ticks.tick() => node.replica().tick(),
            Some(image) = images.join_next() => written = Some(image.expect("writing does not panic")),
        }
        let turn = tokio::task::block_in_place(|| {
            if let Some(image) = written {
                node.keep(image?)?;
            }
            pulse.during(transport.route(node.replica().heartbeats()), || {
                let batch = first
                    .into_iter()
                    .chain(std::iter::from_fn(|| inputs.try_recv().ok()));
                for input in batch.take(BATCH_MAX) {
                    if matches!(input, Input::Message(..)) {
                        dismissal.postpone();
                    }
                    take(&mut node, input, &mut closing);
                }
                node.decide(now_ms());
            });
            let addresses = node.addresses();
            dismissal.ask_if_due(&addresses);
            transport.update(&addresses, node.greeting());
            node.flush(now_ms(), &mut |message| transport.send(message))
        });
        if let Err(error) = turn {
            // Otherwise it could vote after a restart, before it hears from a leader again.
            if matches!(error, NodeError::RolledBack(_))
                && let Err(error) = stamp::revoke(&data_dir)
            {
                tracing::error!("{error}");
            }
            let why = error.to_string();
            tracing::error!("{why}");
            images.shutdown().await;
            node.fail(&why);
            let _ = stop.send(Some(why));
            return;
        }
        if let Some(copy) = node.copy() {
            images.spawn_blocking(move || copy.write());
        }
        if !closing.is_empty() {
            let by = *close_by.get_or_insert_with(|| {
                node.hand_over();
                tokio::time::Instant::now() + HAND_OVER_MAX
            });
            let alone = node.replica().members().voters.len() < 2;
            if alone || !node.leads() || tokio::time::Instant::now() >= by {
                break;
            }
        }
    }
    while let Some(image) = images.join_next().await {
        if let Ok(Ok(image)) = image
            && let Err(error) = node.keep(image)
        {
            tracing::warn!("the log was not replaced by an image, but no data is lost: {error}");
        }
    }
    if let Err(error) = node.close() {
        tracing::warn!("the last commit index was not written, but no data is lost: {error}");
    }
    for done in closing {
        let _ = done.send(());
    }
}

fn take<D: Disk>(node: &mut Node<D>, input: Input, closing: &mut Vec<oneshot::Sender<()>>) {
    match input {
        Input::Request(request) => node.request(request, now_ms()),
        Input::Change { change, reply } => node.change(&change, reply),
        Input::Standing(reply) => drop(reply.send(node.standing())),
        Input::Message(message, greeting) => node.hear(message, *greeting),
        Input::Unreachable(peer) => node.replica().unreachable(peer),
        Input::SnapshotSent { peer, arrived } => node.replica().snapshot_sent(peer, arrived),
        Input::Removed => node.replica().note_removal(),
        Input::Close(done) => closing.push(done),
    }
}

fn now_ms() -> u64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .map_or(0, |since| since.as_millis() as u64)
}
