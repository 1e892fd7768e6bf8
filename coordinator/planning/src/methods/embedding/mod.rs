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
//! From each inference-time bucket, the walk takes the format with the highest agreement: the net finds in it what it finds in
//! the others. Between buckets, agreement would favour the middle of any space. So for a time budget, the walk recommends the
//! step that is most like the densest format. For a budget of bytes, all formats compete by that likeness.

mod bytes;
#[cfg(test)]
pub(crate) mod examples;
mod map;
pub(crate) mod method;
pub(crate) mod plan;
mod search;
mod vectors;
mod walk;

pub(crate) use bytes::ranked_for_bytes;
pub use map::coordinates;
pub use search::{EmbeddingFacts, EmbeddingSearch};
pub(crate) use vectors::cosines_to;
pub(crate) use walk::highest_within;
pub use walk::{FormatCost, Step, TraceError, best_within, trace};
