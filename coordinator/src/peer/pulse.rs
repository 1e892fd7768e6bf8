//! Heartbeats on behalf of a leader that is busy computing.
//!
//! A new leader derives the plans of all open builds, and that of a long search can take seconds. Without heartbeats, its
//! followers would elect another leader, which would start on the same plans. Writing the replicated log does not count as
//! computing: a leader that cannot commit must be replaced.

use crate::replica::Message;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};
use tokio::sync::mpsc::Sender;

/// A leader that computes for longer than this is considered stuck, and falls silent.
const BUSY_MAX: Duration = Duration::from_secs(30);

/// Each heartbeat with the queue of its receiver.
pub(super) type Heartbeats = Vec<(Sender<Message>, Message)>;

pub(super) struct Pulse(Arc<Mutex<Option<Busy>>>);

struct Busy {
    since: Instant,
    heartbeats: Heartbeats,
}

impl Pulse {
    /// Starts the task that sends the heartbeats. It exits when this value is dropped.
    pub(super) fn start(interval: Duration) -> Pulse {
        let pulse = Pulse(Arc::default());
        let busy = Arc::downgrade(&pulse.0);
        tokio::spawn(async move {
            loop {
                tokio::time::sleep(interval).await;
                let Some(busy) = busy.upgrade() else { return };
                let busy = busy.lock().unwrap_or_else(PoisonError::into_inner);
                let is_due = |busy: &&Busy| (interval..BUSY_MAX).contains(&busy.since.elapsed());
                for (queue, heartbeat) in busy.iter().filter(is_due).flat_map(|busy| &busy.heartbeats) {
                    // If the queue is full, the follower has enough messages coming.
                    let _ = queue.try_send(heartbeat.clone());
                }
            }
        });
        pulse
    }

    /// Repeats the heartbeats for as long as `compute` runs.
    pub(super) fn during(&self, heartbeats: Heartbeats, compute: impl FnOnce()) {
        let set = |busy| *self.0.lock().unwrap_or_else(PoisonError::into_inner) = busy;
        let since = Instant::now();
        set(Some(Busy { since, heartbeats }));
        compute();
        set(None);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peer::confirmed::{group, pass_time, settle};
    use crate::peer::node::Node;
    use crate::replica::Timing;
    use tokio::sync::mpsc::channel;
    use tokio::task::block_in_place;

    #[tokio::test(flavor = "multi_thread")]
    async fn followers_wait_for_a_leader_that_is_computing() {
        let mut nodes = group();
        while !nodes.iter().any(Node::leads) {
            pass_time(&mut nodes, 1, |_| true);
        }
        let leader = nodes.iter().position(Node::leads).unwrap();
        let term = nodes[leader].replica().status();
        let (queue, mut sent) = channel::<Message>(1024);
        let heartbeats = nodes[leader].replica().heartbeats().into_iter();
        let heartbeats = heartbeats.map(|heartbeat| (queue.clone(), heartbeat)).collect();
        let pulse = Pulse::start(Duration::from_millis(1));
        let compute = || {
            // Time passes only for the followers, and they hear nothing else from the leader.
            for _ in 0..3 * Timing::default().election_ticks_max {
                let heartbeat = sent.blocking_recv().unwrap();
                let follower = nodes[heartbeat.to() as usize - 1].replica();
                follower.message(heartbeat);
                for at in (0..3).filter(|at| *at != leader) {
                    nodes[at].replica().tick();
                }
                settle(&mut nodes, |message| message.from() as usize - 1 != leader);
            }
        };
        block_in_place(|| pulse.during(heartbeats, compute));
        pass_time(&mut nodes, 1, |_| true);
        assert_eq!(nodes[leader].replica().status(), term);
        assert_eq!(nodes.iter().filter(|node| node.leads()).count(), 1);
    }
}
