//! The search over hyper-parameters: its trials train one net on one format. [`crate::search`] has the algorithms.

#[cfg(test)]
pub(crate) mod examples;
pub(crate) mod findings;
mod forecast;
pub(crate) mod method;
pub(crate) mod plan;
pub mod settings;

/// Assumed number of trials in a search whose budget is in hours, since the real number is not known in
/// advance.
pub const TRIALS_GUESSED: u32 = 81;
