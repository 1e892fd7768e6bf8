//! Finds the untrained format whose training could improve the answer the most. Its bucket is worth refining.

use super::{Answer, Candidate};
use imgcalc_shared::format::Format;
use std::collections::BTreeSet;

/// A format that was not trained, and why it is worth training.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Promising<'a> {
    pub candidate: &'a Candidate,
    /// Upper end of the interval for its predicted accuracy, 0 to 1.
    pub high: f64,
    /// Best accuracy measured on a format that is at least as fast, 0 to 1.
    pub measured: Option<f64>,
}

impl Answer {
    /// The untrained format with the largest possible gain over the best accuracy measured on a format
    /// that is at least as fast: training it can change what is recommended. Formats in `chosen` are left out, since their
    /// training is planned or has failed, and so are those slower than `time_us`. On a tie, the faster one wins.
    pub fn most_promising(&self, chosen: &BTreeSet<Format>, time_us: Option<f64>) -> Option<Promising<'_>> {
        let mut by_time: Vec<&Candidate> = self.candidates.iter().collect();
        // Among equally fast formats, the measured ones come first, since the others are compared with them.
        let tie = |candidate: &Candidate| (!candidate.measured, candidate.format);
        by_time.sort_by(|a, b| a.time_us.total_cmp(&b.time_us).then(tie(a).cmp(&tie(b))));
        let mut best: Option<(f64, Promising)> = None;
        let mut measured: Option<f64> = None;
        for candidate in by_time {
            // A measured mAP has no interval.
            let high = candidate.accuracy_high.or(candidate.accuracy);
            let (Some(accuracy), Some(high)) = (candidate.accuracy, high) else {
                continue;
            };
            if candidate.measured {
                measured = Some(accuracy.max(measured.unwrap_or(0.0)));
            } else if !chosen.contains(&candidate.format)
                && time_us.is_none_or(|most| candidate.time_us <= most)
            {
                let gain = high - measured.unwrap_or(0.0);
                if best.is_none_or(|(most, _)| gain > most) {
                    let promising = Promising {
                        candidate,
                        high,
                        measured,
                    };
                    best = Some((gain, promising));
                }
            }
        }
        best.map(|(_, promising)| promising)
    }
}
