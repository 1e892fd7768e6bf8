//! The search by embedding. Every format has a vector (see [`imgcalc_shared::task::Task::Embed`]), and the
//! search walks from the densest format to faster and faster ones. It needs no labels and does not train the
//! user's net.
//!
//! ```text
//! a format's vector      derived from the codes of a few fixed images in this format; one net computes
//!                        them, trained to give an image the same code in every format
//! cosine of two formats  how similar the codes of the same images are in both
//! agreement of a format  its cosine with the mean of all formats, in which every family has the same weight
//! ```
//!
//! A format is good if the net computes the same codes from it as from all others. Then the format holds the
//! information, **and** a convolutional net can find it. Similarity to the densest format would measure only
//! the first: that format holds the most information, but it is the hardest to read. The walk therefore takes the
//! format with the highest agreement from each inference-time bucket. Given a time budget, it recommends the step
//! with the highest agreement within that budget.

mod map;
mod search;
mod vectors;
mod walk;

pub use map::coordinates;
pub use search::{EmbeddingFacts, EmbeddingSearch};
pub use walk::{FormatCost, Step, TraceError, best_within, trace};
