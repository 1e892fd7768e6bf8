//! Checks a model, and adds it to a base. `imgcalc` starts this program to do so; it prints its findings to stdout as JSON.

pub mod model;
