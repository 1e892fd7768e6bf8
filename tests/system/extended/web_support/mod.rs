//! The parts of the browser test.

pub mod formats;
pub mod keyboard;
pub mod mouse;
pub mod proxy;
