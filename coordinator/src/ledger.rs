//! The ledger: submitted builds, leases and results. An entry is durable before it is acknowledged.
//!
//! - [`Command`] and [`Effect`] are its input and output; read them first.
//! - [`State`] is the state machine: `replay(command, decision) → effects`, without a clock, randomness or I/O.
//! - A [`Decision`] holds everything about a command that depends on a release. The leader makes it once, and the log
//!   records it, so the log means the same to every release.
//!
//! This module does not make commands durable: [`crate::replica`] replicates them, and [`crate::peer`] connects the two.

pub mod backup;
mod command;
mod decision;
mod effect;
mod state;
#[cfg(test)]
mod tests;

pub use command::{Command, Ending, Record, Wanted};
pub use decision::{Decision, FIRST_FORMAT, FORMAT, Logged, PREVIOUS_FORMAT};
pub use effect::Effect;
pub use state::{
    Account, Attempt, BuildPhase, BuildState, Fleet, Machine, Reading, RentedPool, Sharing, State,
    TaskRecord, TaskState, plan_of,
};
