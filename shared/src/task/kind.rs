//! The interface between a kind of task and the rest of the system.

use super::{Guess, Outcome, Start};
use crate::digest::Digest;
use crate::format::{Family, Size};
use std::fmt::Display;

/// A kind of task. Neither the methods nor the fields of [`Facts`] have defaults, so a new kind must define
/// them all. `Display` names the task in logs and tables.
pub(super) trait Kind: Display {
    fn facts(&self) -> Facts<'_>;
    /// See [`super::Task::cost`].
    fn cost(&self, size: Size) -> f64;
    /// See [`super::Task::accepts`].
    fn accepts(&self, outcome: &Outcome) -> bool;
    /// See [`super::Task::guess`].
    fn guess(&self, guess: &Guess) -> Outcome;
}

/// What scheduling and the ledger need to know about a task. The methods of [`super::Task`] document the fields.
#[derive(Default)]
pub(super) struct Facts<'a> {
    pub(super) dataset: Option<Digest>,
    pub(super) family: Option<Family>,
    pub(super) hardware: Option<&'a str>,
    pub(super) start: Start,
    pub(super) has_checkpoints: bool,
}

/// Whether a value is between 0 and 1, inclusive.
pub(super) fn is_share(value: f64) -> bool {
    (0.0..=1.0).contains(&value)
}
