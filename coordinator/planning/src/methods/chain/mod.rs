//! The chain: trainings that pass weights from the densest sampled format to the sparsest. This module also contains
//! the other strategies for choosing the initial weights of the sampled formats.
//!
//! ```text
//! one segment       A ─▶ B ─▶ C ─▶ D ─▶ E ─▶ F        6 links in sequence
//!
//! two segments      A ─▶ B ─▶ C                       the first round of a build: 1 + ⌈(n − 1) ÷ s⌉ = 4 links
//!                   └──▶ D ─▶ E ─▶ F
//!
//! two, later round  trained ─▶ A ─▶ B ─▶ C            a later round: ⌈n ÷ s⌉ = 3 links
//!                   trained ─▶ D ─▶ E ─▶ F
//!
//! from densest      A ─▶ B, A ─▶ C, … A ─▶ F          2 links in sequence, and 1 in a later round
//!
//! scratch           A, B, C, D, E, F                  1 in every round
//! ```
//!
//! The n formats of a round, densest first, are cut into s segments of equal length; if n is not a multiple
//! of s, the first ones are longer by one. Within a segment, each format starts from the one before it. The
//! first format of a segment starts from the nearest denser format of an earlier round. In the first round of
//! a build there is none, so it starts from the densest format. A segment therefore waits only for formats
//! of earlier rounds or the densest one, so each can run on its own worker. The price: the first format of
//! a segment may start from weights that are farther away than its predecessor's. The published chain has a single
//! segment. Sparse to dense is the mirror image.
//!
//! Unless a spec asks for segments, the chain is a tree: see [`levels`].

pub mod control;
#[cfg(test)]
pub(crate) mod examples;
pub(crate) mod findings;
pub(crate) mod forecast;
pub mod levels;
pub(crate) mod method;
pub(crate) mod rounds;
pub mod sampling;
pub(crate) mod strategies;

pub use crate::bucket::Strategy;
pub use findings::ChainFindings;
use imgcalc_shared::format::Format;
use serde::{Deserialize, Serialize};
use std::cmp::Ordering;
use std::collections::BTreeSet;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Link {
    pub format: Format,
    /// The format whose weights it starts from; `None` if it is trained from scratch.
    pub parent: Option<Format>,
}

impl Strategy {
    pub const ALL: [Strategy; 5] = [
        Strategy::DenseToSparse,
        Strategy::SparseToDense,
        Strategy::FromDensest,
        Strategy::FromSparsest,
        Strategy::Scratch,
    ];

    /// Its name in a spec.
    pub fn name(self) -> &'static str {
        match self {
            Strategy::DenseToSparse => "dense_to_sparse",
            Strategy::SparseToDense => "sparse_to_dense",
            Strategy::FromDensest => "from_densest",
            Strategy::FromSparsest => "from_sparsest",
            Strategy::Scratch => "scratch",
        }
    }

    /// Its name in reports and messages.
    pub fn words(self) -> &'static str {
        match self {
            Strategy::DenseToSparse => "dense to sparse",
            Strategy::SparseToDense => "sparse to dense",
            Strategy::FromDensest => "all from the densest",
            Strategy::FromSparsest => "all from the sparsest",
            Strategy::Scratch => "all from scratch",
        }
    }

    /// The order in which it trains formats. The root of a round comes first.
    pub fn order(self, a: Format, b: Format) -> Ordering {
        match self {
            Strategy::DenseToSparse | Strategy::FromDensest | Strategy::Scratch => a.density_order(b),
            Strategy::SparseToDense | Strategy::FromSparsest => b.density_order(a),
        }
    }

    /// The largest number of trainings in a round that run one after another: see [`links_in_sequence`].
    pub fn in_sequence(self, formats: usize, segments: usize, first: bool) -> usize {
        match self {
            Strategy::DenseToSparse | Strategy::SparseToDense => links_in_sequence(formats, segments, first),
            Strategy::FromDensest | Strategy::FromSparsest => formats.min(if first { 2 } else { 1 }),
            Strategy::Scratch => formats.min(1),
        }
    }
}

/// Adds a round to the formats that a strategy has trained. `trained` holds the formats of earlier rounds in
/// the order in which they were passed to `train`. `added` may be in any order.
///
/// Calls `train` for every link in the strategy's order, so a parent comes before its children. If `train`
/// returns false, the format does not become a parent. The first format of a build is trained from scratch;
/// if that fails, the next one is also trained from scratch. The parents of the others depend on the strategy:
///
/// - Dense to sparse: the nearest denser format among `trained` and those of the same segment. If none of
///   them is denser, the densest of them. If there are none, the densest format of the round. Sparse to dense
///   is the mirror image.
/// - From the densest or the sparsest: the format that was trained from scratch, in later rounds too.
/// - From scratch: no format has a parent.
pub fn extend(
    strategy: Strategy,
    trained: &[Format],
    added: &[Format],
    segments: usize,
    mut train: impl FnMut(Link) -> bool,
) {
    let earlier: BTreeSet<Format> = trained.iter().copied().collect();
    let mut added: Vec<Format> = added.to_vec();
    added.retain(|format| !earlier.contains(format));
    added.sort_by(|a, b| strategy.order(*a, *b));
    added.dedup();
    match strategy {
        Strategy::DenseToSparse | Strategy::SparseToDense => {
            one_after_the_other(strategy, trained, &added, segments, train);
        }
        Strategy::FromDensest | Strategy::FromSparsest => {
            let mut root = trained.first().copied();
            for format in added {
                if train(Link { format, parent: root }) {
                    root = root.or(Some(format));
                }
            }
        }
        Strategy::Scratch => {
            for format in added {
                train(Link { format, parent: None });
            }
        }
    }
}

/// Handles dense to sparse and sparse to dense. `added` must be in the order of the strategy.
fn one_after_the_other(
    strategy: Strategy,
    trained: &[Format],
    added: &[Format],
    segments: usize,
    mut train: impl FnMut(Link) -> bool,
) {
    let mut ancestors: Vec<Format> = trained.to_vec();
    ancestors.sort_by(|a, b| strategy.order(*a, *b));
    let mut first = None;
    for segment in cut(added, segments) {
        let mut candidates = ancestors.clone();
        for &format in segment {
            let place = candidates.partition_point(|other| strategy.order(*other, format).is_lt());
            let nearest = place.checked_sub(1).map(|index| candidates[index]);
            let parent = nearest.or(candidates.first().copied()).or(first);
            if train(Link { format, parent }) {
                candidates.insert(place, format);
                first = first.or(Some(format));
            }
        }
    }
}

/// The largest number of links in a round of a chain that run one after another, no matter how many workers there
/// are. It can be smaller in practice: if a format of an earlier round falls inside a segment, the links after it
/// start from that format. `first` marks the first round of a build.
pub fn links_in_sequence(formats: usize, segments: usize, first: bool) -> usize {
    let segments = segments.max(1);
    if first && formats > 0 {
        1 + (formats - 1).div_ceil(segments)
    } else {
        formats.div_ceil(segments)
    }
}

/// Cuts a list into non-empty parts whose lengths differ by at most one, the longer ones first.
fn cut(formats: &[Format], parts: usize) -> impl Iterator<Item = &[Format]> {
    let parts = parts.clamp(1, formats.len().max(1));
    let (length, longer) = (formats.len() / parts, formats.len() % parts);
    let bound = move |part: usize| part * length + part.min(longer);
    (0..parts).map(move |part| &formats[bound(part)..bound(part + 1)])
}

#[cfg(test)]
mod tests;
