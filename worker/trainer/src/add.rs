//! Checks a net or weights, and adds them to a base. `imgcalc nets add` and `imgcalc weights
//! add` start this program to do so; it prints its findings to stdout as JSON.

pub mod net;
mod sides;
pub mod weights;
