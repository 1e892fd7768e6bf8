//! The search over hyper-parameters: its trials train one net on one format. [`crate::search`] has the algorithms.

#[cfg(test)]
pub(super) mod examples;
pub(crate) mod findings;
pub(crate) mod plan;
pub(crate) mod settings;
