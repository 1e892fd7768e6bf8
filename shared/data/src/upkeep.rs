//! Looks after what a base holds: checks it, describes it, and finds what can be deleted.

mod check;
pub mod export;
pub mod frames;
pub mod inspect;
pub mod lacking;
pub mod show;
pub mod space;
pub mod stats;
pub mod values;
pub mod verify;
