//! The steps of the jobs that go through a whole source: predictions and conversions. Works without libtorch.
//!
//! It reads sources and their labels through [`imgcalc_data`]. Each part uses only those below it:
//!
//! ```text
//! predict            a source to a table of answers
//! convert            a source to files or columns
//! pass               the rounds, units and notes in which processes share such work
//! ```

pub mod convert;
mod pass;
pub mod predict;
#[cfg(test)]
mod sequences;
