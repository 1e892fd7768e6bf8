//! The planners that only stored builds use. A build finds its results by planning the same tasks again, so these must not change.

pub(crate) mod confirmation;
pub(crate) mod earlier_students;
pub(crate) mod final_training;
pub(crate) mod proof;
pub(crate) mod students;
mod table;
pub(crate) mod verdicts;

pub(crate) use table::of as method_of;
