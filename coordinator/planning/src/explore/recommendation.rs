//! The recommended format for each of several budgets.

use super::{Answer, Candidate, Query};
use crate::time_budget::{References, TimeBudget};

/// One budget and the format recommended for it.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Recommendation<'a> {
    pub query: Query,
    /// The time budget as given in the spec, if the spec has any.
    pub time: Option<TimeBudget>,
    /// The most accurate format within the budget, if there is one.
    pub best: Option<&'a Candidate>,
}

impl Answer {
    /// The measured times that budgets refer to.
    pub fn references(&self) -> References {
        let formats = self.candidates.iter().map(|candidate| candidate.time_us);
        References::among(formats, super::whole_times(&self.baselines))
    }

    /// The recommended format for each time budget (for any size) and each space budget (for any time). An
    /// empty list stands for the budgets that 1/16, 1/8, 1/4, 1/2 and all of the formats meet. A time budget
    /// whose reference was not measured is left out.
    pub fn recommendations(&self, times: &[TimeBudget], spaces: &[f64]) -> Vec<Recommendation<'_>> {
        let shares = |of: fn(&Candidate) -> f64| {
            let mut values: Vec<f64> = self.candidates.iter().map(of).collect();
            values.sort_by(f64::total_cmp);
            let last = |share: usize| {
                values
                    .len()
                    .div_ceil(share)
                    .checked_sub(1)
                    .map(|index| values[index])
            };
            let mut budgets: Vec<f64> = [16, 8, 4, 2, 1].into_iter().filter_map(last).collect();
            // With few formats, several of these budgets are the same.
            budgets.dedup();
            budgets
        };
        let references = self.references();
        let times: Vec<(Option<TimeBudget>, f64)> = match times {
            [] => shares(|candidate| candidate.time_us)
                .into_iter()
                .map(|us| (None, us))
                .collect(),
            times => times
                .iter()
                .filter_map(|&time| Some((Some(time), time.us(&references)?)))
                .collect(),
        };
        let spaces = match spaces {
            [] => shares(|candidate| candidate.bytes),
            spaces => spaces.to_vec(),
        };
        let recommend = |time: Option<TimeBudget>, query: Query| Recommendation {
            query,
            time,
            best: self
                .within(query)
                .into_iter()
                .find(|candidate| candidate.accuracy.is_some()),
        };
        let within = |us: f64| Query {
            time_us: Some(us),
            ..Query::default()
        };
        let small = |bytes: f64| Query {
            bytes: Some(bytes),
            ..Query::default()
        };
        let times = times.into_iter().map(|(time, us)| recommend(time, within(us)));
        times
            .chain(spaces.into_iter().map(|bytes| recommend(None, small(bytes))))
            .collect()
    }
}
