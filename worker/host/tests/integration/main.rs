//! The integration tests of this crate. They are one program, because each program is linked separately.

mod batches;
mod clients;
mod corpus;
mod incremental;
mod load;
mod pages;
mod pictures;
mod pixels;
mod predictor;
mod protocol;
mod refusals;
mod students;
mod support;
