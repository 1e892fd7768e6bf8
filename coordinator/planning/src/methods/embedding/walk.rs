//! The walk from the densest format to faster and faster ones.

use super::vectors::{common, cosine, unit};
use crate::bucket::Buckets;
use imgcalc_shared::format::Format;
use imgcalc_shared::task::FormatVector;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct FormatCost {
    pub format: Format,
    /// Inference time per image in µs.
    pub time_us: f64,
    /// Stored bytes per image.
    pub bytes: f64,
}

/// A recommended format, and the reasons for it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Step {
    pub format: Format,
    /// Inference time per image in µs.
    pub time_us: f64,
    /// Stored bytes per image.
    pub bytes: f64,
    /// Index of its inference-time bucket, fastest first.
    pub bucket: usize,
    /// Number of formats in that bucket that the walk could take: those faster than the densest format and,
    /// in the first step, the densest format itself.
    pub of: usize,
    /// Its rank among them by agreement, starting at 1.
    pub rank: usize,
    /// Cosine similarity to the mean vector of all formats. It decides within a bucket.
    pub agreement: f64,
    /// Cosine similarity to the densest format.
    pub to_densest: f64,
    /// Cosine similarity to the previous step; 1 for the first step, which is the densest format.
    pub to_previous: f64,
}

/// Why a walk is impossible.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TraceError {
    /// A vector of the wrong length, or with numbers that are not finite.
    #[error(
        "the vector of {format} has {found} finite numbers where {expected} are expected; embed the formats again"
    )]
    Vector {
        format: Format,
        /// How many finite numbers the vector has.
        found: usize,
        /// Length of the first vector.
        expected: usize,
    },
    #[error("{format} has no vector; embed it together with the others")]
    NoVector { format: Format },
    /// A format without a time, or with one that is not finite.
    #[error("{format} has no measured time; profile it first")]
    NoTime { format: Format },
}

/// Walks from the `densest` format through `count` inference-time buckets, from the slowest to the
/// fastest. In each bucket it takes the format with the highest agreement; on a tie the one more similar to
/// the previous step, then the faster one. The last step is always the fastest format, so every budget that
/// can be met has an answer.
///
/// Each step is faster than the one before; if two formats are equally fast, the sparser one counts as
/// faster. The walk only takes formats that are faster than the densest one. Formats without a cost count
/// towards the mean of all formats, but the walk does not take them.
pub fn trace(
    rows: &[FormatVector],
    densest: Format,
    costs: &[FormatCost],
    count: usize,
    prefers_finer: bool,
) -> Result<Vec<Step>, TraceError> {
    let expected = rows.first().map_or(0, |row| row.vector.len());
    let mut vectors = BTreeMap::new();
    for row in rows {
        let found = row.vector.iter().filter(|number| number.is_finite()).count();
        if row.vector.len() != expected || found != expected {
            let format = row.format;
            return Err(TraceError::Vector {
                format,
                found,
                expected,
            });
        }
        vectors.insert(row.format, unit(row));
    }
    let mut known = BTreeMap::new();
    for cost in costs {
        let format = cost.format;
        if !cost.time_us.is_finite() {
            return Err(TraceError::NoTime { format });
        }
        if !vectors.contains_key(&format) {
            return Err(TraceError::NoVector { format });
        }
        known.insert(format, *cost);
    }
    if !known.contains_key(&densest) {
        return Err(TraceError::NoTime { format: densest });
    }
    let times: Vec<(Format, f64)> = known.values().map(|cost| (cost.format, cost.time_us)).collect();
    let walk = FormatWalk {
        buckets: Buckets::cut(&times, count.max(1)),
        common: common(&vectors),
        vectors,
        costs: known,
        densest,
        prefers_finer,
    };
    Ok(walk.steps())
}

/// The step within a time budget that is most like the densest format; on a tie the faster one.
pub fn best_within(steps: &[Step], time_us: f64) -> Option<&Step> {
    let best = highest_within(steps, time_us, |step| step.to_densest)?;
    let finer = steps
        .iter()
        .filter(|step| step.time_us <= time_us && is_finer(step.format, best.format));
    finer.min_by_key(|step| step.format.quant()).or(Some(best))
}

/// The same by any merit.
pub(crate) fn highest_within(steps: &[Step], time_us: f64, merit: fn(&Step) -> f64) -> Option<&Step> {
    let within = steps.iter().filter(|step| step.time_us <= time_us);
    within.max_by(|a, b| {
        merit(a)
            .total_cmp(&merit(b))
            .then(b.time_us.total_cmp(&a.time_us))
    })
}

struct FormatWalk {
    buckets: Buckets,
    common: Vec<f64>,
    vectors: BTreeMap<Format, Vec<f64>>,
    costs: BTreeMap<Format, FormatCost>,
    densest: Format,
    prefers_finer: bool,
}

impl FormatWalk {
    fn steps(&self) -> Vec<Step> {
        let order: Vec<(usize, Format)> = self.buckets.iter().collect();
        let start = order.iter().position(|(_, format)| *format == self.densest);
        let faster = &order[..start.unwrap_or(0)];
        let mut steps: Vec<Step> = Vec::new();
        if let Some(&(bucket, _)) = start.and_then(|start| order.get(start)) {
            // The first step is compared with the faster formats of its own bucket.
            let mut candidates: Vec<Format> = of_bucket(faster, bucket).collect();
            candidates.push(self.densest);
            steps.push(self.step(self.densest, self.densest, bucket, &candidates));
        }
        for bucket in (0..self.buckets.len()).rev() {
            let mut formats: Vec<Format> = of_bucket(faster, bucket).collect();
            if self.prefers_finer {
                let all = formats.clone();
                formats.retain(|&format| !all.iter().any(|&other| is_finer(other, format)));
            }
            let Some(previous) = steps.last().map(|step| step.format) else {
                break;
            };
            let best = formats.iter().copied().rev().max_by(|&a, &b| {
                let by = |format| (self.agreement(format), self.similarity(format, previous));
                let ((a, like_a), (b, like_b)) = (by(a), by(b));
                a.total_cmp(&b).then(like_a.total_cmp(&like_b))
            });
            steps.extend(best.map(|best| self.step(best, previous, bucket, &formats)));
        }
        if let (Some(&(bucket, fastest)), Some(last)) = (faster.first(), steps.last())
            && last.format != fastest
        {
            let formats: Vec<Format> = of_bucket(faster, bucket).collect();
            let end = self.step(fastest, last.format, bucket, &formats);
            steps.push(end);
        }
        steps
    }

    fn step(&self, format: Format, previous: Format, bucket: usize, formats: &[Format]) -> Step {
        let cost = &self.costs[&format];
        let agreement = self.agreement(format);
        let better = |other: &&Format| self.agreement(**other) > agreement;
        Step {
            format,
            time_us: cost.time_us,
            bytes: cost.bytes,
            bucket,
            of: formats.len(),
            rank: 1 + formats.iter().filter(better).count(),
            agreement,
            to_densest: self.similarity(format, self.densest),
            to_previous: self.similarity(format, previous),
        }
    }

    fn agreement(&self, format: Format) -> f64 {
        cosine(&self.vectors[&format], &self.common)
    }

    fn similarity(&self, a: Format, b: Format) -> f64 {
        match a == b {
            true => 1.0,
            false => cosine(&self.vectors[&a], &self.vectors[&b]),
        }
    }
}

/// Whether `one` keeps the same coefficients as `other`, with a smaller factor. If the coarser of them seems better, that is chance.
fn is_finer(one: Format, other: Format) -> bool {
    one.family() == other.family()
        && one.keeps() == other.keeps()
        && one.quant().factor() < other.quant().factor()
}

/// The formats of one bucket, fastest first.
fn of_bucket(formats: &[(usize, Format)], bucket: usize) -> impl Iterator<Item = Format> + '_ {
    formats
        .iter()
        .filter(move |(other, _)| *other == bucket)
        .map(|(_, format)| *format)
}

#[cfg(test)]
mod tests;
