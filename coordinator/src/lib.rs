//! The coordinator plans and assigns work and keeps every result.
//!
//! - [`ledger`]: the durable state (commands in, effects out). It never plans.
//! - [`replica`]: one copy of the replicated log: consensus and disk. It never interprets an entry.
//! - [`leader`]: the leader's decisions on leases, plans and placement. No clock, no sockets.
//! - [`peer`]: one coordinator. It connects the replica, ledger and leader to the clock, disk and network.
//! - [`view`]: builds, workers and members as users see them.
//! - [`server`]: a peer's gRPC front end. It makes no decisions.

pub mod ledger;
pub mod replica;

pub mod view;

pub mod leader;
pub mod peer;
pub mod server;

#[cfg(test)]
mod simulation;
