//! The search methods. Each has a folder with its settings, its planner, its findings and its forecast, and stands behind
//! [`crate::plan::method::Method`]. A method may use other methods; the common code in [`crate::plan`] uses none.

pub mod chain;
pub mod design;
pub mod embedding;
pub(crate) mod formats;
pub mod joint;
pub mod model;
pub mod nets;
pub mod students;
#[cfg(test)]
pub(crate) mod tests;
pub mod tournament;
pub mod trials;
