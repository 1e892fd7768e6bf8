//! The search over nets: it draws candidates, times them, and trains the most promising on one format.

#[cfg(test)]
pub(crate) mod examples;
pub(crate) mod findings;
mod forecast;
pub(crate) mod method;
pub(crate) mod plan;
pub mod settings;
