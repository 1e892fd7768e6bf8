//! The decisions of the leading peer: which worker gets which task, when a lease is lost, when a build is over.
//!
//! A [`Core`] lives for one term of leadership. It starts from the replicated state. Everything else it knows
//! (workers, last reports, backoffs) is soft state that a new leader learns again. It has no clock and no
//! sockets, and the only files it writes are the logs of builds. Requests and the time go in; commands to
//! propose, and the answers that are waiting for them, come out.

mod agenda;
mod answers;
mod attempts;
mod bill;
mod budgets;
mod builds;
mod classes;
mod core;
mod display;
mod exclusions;
mod held;
mod job_display;
mod jobs;
mod leases;
mod logbook;
mod machines;
mod maintenance;
mod outages;
mod registration;
mod removal;
mod request;
mod scaling;
mod schedule;
mod seats;
mod spending;
mod troubles;
mod versions;
mod workers;

pub(crate) use core::{Answer, Core, Decided};
pub(crate) use logbook::Logbook;
pub use logbook::read as log_lines;
pub use maintenance::Maintenance;
pub use request::{Directive, LeaderError, Lease, ProgressUpdate, WorkReply, WorkerFacts, WorkerId};
pub(crate) use request::{Lines, Reply, Request};

use std::time::Duration;

/// How long leases last and how often workers must report.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaseTerms {
    /// A lease expires this long after the worker's last report.
    pub lease: Duration,
    /// An attempt is taken away this long after its lease has expired.
    pub grace: Duration,
    /// Longest time between two reports from a worker.
    pub heartbeat: Duration,
    /// How long a worker keeps working while it cannot reach any coordinator.
    pub orphan: Duration,
    /// How long a task that failed on a worker waits for another worker before the same one tries it again.
    pub second_opinion: Duration,
}

impl Default for LeaseTerms {
    /// No attempt is lost to a network that stalls for 90 s, even counting the time it takes to notice a dead
    /// connection and to find another coordinator.
    fn default() -> Self {
        let seconds = Duration::from_secs;
        LeaseTerms {
            lease: seconds(30),
            grace: seconds(90),
            heartbeat: seconds(2),
            orphan: seconds(600),
            second_opinion: seconds(120),
        }
    }
}
