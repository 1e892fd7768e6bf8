//! A group of workers that is kept running until it is stopped.

use crate::{ClusterError, Provider, Worker, WorkerState};
use backon::{BackoffBuilder, ExponentialBackoff, ExponentialBuilder};
use std::time::{Duration, Instant};

const BACKOFF_FIRST: Duration = Duration::from_millis(500);
const BACKOFF_MAX: Duration = Duration::from_secs(30);
/// A worker that ran at least this long did not fail at startup, so the backoff is reset.
const STABLE_AFTER: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(20);

/// Workers that were started together. If they run on this machine, they are killed when the pool is dropped.
pub struct Pool {
    provider: Box<dyn Provider>,
    members: Vec<Member>,
}

/// An event found by [`Pool::check`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Report {
    /// A worker has ended and will be restarted.
    Ended {
        worker: String,
        /// For example `signal: 9 (SIGKILL)`, followed by the location of its log.
        how: String,
    },
    /// A worker could not be restarted. The pool tries again later.
    NotStarted { worker: String, reason: String },
}

struct Member {
    worker: Worker,
    state: State,
    /// Delay before the next restart. It grows with each consecutive failure.
    backoff: ExponentialBackoff,
}

enum State {
    StartedAt(Instant),
    /// The worker has ended and will be restarted at this time.
    StartsAt(Instant),
}

impl Pool {
    /// Starts all workers. If one cannot be started, returns the error and kills any that are on this machine.
    pub fn start(provider: Box<dyn Provider>, workers: Vec<Worker>) -> Result<Pool, ClusterError> {
        let member = |worker| Member {
            worker,
            state: State::StartedAt(Instant::now()),
            backoff: backoff(),
        };
        let mut pool = Pool {
            provider,
            members: workers.into_iter().map(member).collect(),
        };
        for member in &pool.members {
            pool.provider.start(&member.worker)?;
        }
        Ok(pool)
    }

    /// Checks the workers and restarts those that have ended. Does not block; call it about once per second.
    pub fn check(&mut self) -> Vec<Report> {
        // If the provider is not responding, the workers may still be running.
        let Ok(listed) = self.provider.list() else {
            return Vec::new();
        };
        let mut reports = Vec::new();
        for member in &mut self.members {
            let worker = member.worker.name.clone();
            match member.state {
                State::StartedAt(since) => {
                    let how = match listed.iter().find(|listed| listed.name == worker) {
                        Some(listed) => match &listed.state {
                            WorkerState::Queued(_) | WorkerState::SettingUp(_) | WorkerState::Running => {
                                continue;
                            }
                            WorkerState::Ended(how) => how.clone(),
                            WorkerState::Preempted => "the machine was pre-empted".to_string(),
                        },
                        None => "it is no longer listed".to_string(),
                    };
                    if since.elapsed() >= STABLE_AFTER {
                        member.backoff = backoff();
                    }
                    member.restart_later();
                    reports.push(Report::Ended { worker, how });
                }
                State::StartsAt(at) if at <= Instant::now() => match self.provider.start(&member.worker) {
                    Ok(()) => member.state = State::StartedAt(Instant::now()),
                    Err(error) => {
                        member.restart_later();
                        let reason = error.to_string();
                        reports.push(Report::NotStarted { worker, reason });
                    }
                },
                State::StartsAt(_) => {}
            }
        }
        reports
    }

    /// Asks all workers to stop and waits up to `grace` for them to hand back their tasks. Returns how many
    /// are still running; those on this machine are then killed.
    pub fn stop(self, grace: Duration) -> usize {
        self.stop_unless(grace, || false)
    }

    /// Like [`Pool::stop`], but the grace period ends as soon as `is_urgent` says so.
    pub fn stop_unless(mut self, grace: Duration, is_urgent: impl Fn() -> bool) -> usize {
        let end = Instant::now() + grace;
        for member in &self.members {
            // If this fails, the worker is still given the grace period.
            let _ = self.provider.stop(&member.worker.name);
        }
        loop {
            let listed = self.provider.list();
            let left = listed.map_or(self.members.len(), |listed| {
                let runs = |member: &&Member| {
                    let found = listed.iter().find(|listed| listed.name == member.worker.name);
                    found.is_some_and(|found| !found.state.has_ended())
                };
                self.members.iter().filter(runs).count()
            });
            if left == 0 || Instant::now() >= end || is_urgent() {
                return left;
            }
            std::thread::sleep(POLL);
        }
    }
}

impl Member {
    fn restart_later(&mut self) {
        let pause = self.backoff.next().unwrap_or(BACKOFF_MAX);
        self.state = State::StartsAt(Instant::now() + pause);
    }
}

fn backoff() -> ExponentialBackoff {
    let steps = ExponentialBuilder::new().with_min_delay(BACKOFF_FIRST);
    steps.with_max_delay(BACKOFF_MAX).without_max_times().build()
}

#[cfg(test)]
mod tests;
