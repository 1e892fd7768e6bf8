//! The recommended format for each of several budgets.

use super::{Answer, Candidate, Query};
use crate::confirm::result::Contender;
use crate::methods::embedding::{best_within, ranked_for_bytes};
use crate::time_budget::{References, TimeBudget};
use imgcalc_shared::task::{Files, Storage};
use std::collections::BTreeMap;

/// One budget and the format recommended for it.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Recommendation<'a> {
    pub query: Query,
    /// The time budget as given in the spec, if the spec has any.
    pub time: Option<TimeBudget>,
    /// See [`Answer::best`].
    pub best: Option<&'a Candidate>,
}

impl Answer {
    /// The measured times that budgets refer to.
    pub fn references(&self) -> References {
        let formats = self.candidates.iter().map(|candidate| candidate.time_us);
        References::among(formats, super::whole_times(&self.baselines))
    }

    /// The confirmation's reference, if it has measured the user's own net and files.
    pub fn confirmed_reference(&self) -> Option<&Contender> {
        let found = self.confirmation.as_ref()?;
        (found.runtime.is_some() && found.reference.name == Storage::Files(Files::Source))
            .then_some(&found.reference)
    }

    /// A budget in µs, for comparison with the confirmation's times. Those may come from another runtime or machine than the profile's,
    /// so a multiple is scaled by how the reference's time differs.
    pub fn confirmed_budget_us(&self, budget: TimeBudget) -> Option<f64> {
        let references = self.references();
        let confirmed = self
            .confirmation
            .as_ref()
            .filter(|found| budget.is_relative() && found.runtime.is_some() && !found.scaled);
        let scale = confirmed
            .zip(references.jpeg_us)
            .map_or(1.0, |(found, jpeg_us)| found.reference.speed.time_us / jpeg_us);
        Some(scale * budget.us(&references)?)
    }

    /// The formats that an embedding recommends and that have no accuracy, within the limits and best first.
    /// With a limit on bytes, all formats compete; otherwise the steps of the walk do.
    pub fn unverified(&self, query: Query) -> Vec<&Candidate> {
        let Some(embedding) = &self.embedding else {
            return Vec::new();
        };
        let by_format: BTreeMap<_, _> = self
            .candidates
            .iter()
            .filter(|candidate| candidate.accuracy.is_none() && query.admits(candidate))
            .map(|candidate| (candidate.format, candidate))
            .collect();
        let admitted = |format| by_format.get(&format).copied();
        if query.bytes.is_some() {
            let ranked = ranked_for_bytes(&embedding.to_densest);
            return ranked.into_iter().filter_map(admitted).collect();
        }
        let mut steps = embedding.steps.clone();
        steps.retain(|step| admitted(step.format).is_some());
        let mut ranked = Vec::new();
        while let Some(best) = best_within(&steps, f64::INFINITY).map(|step| step.format) {
            steps.retain(|step| step.format != best);
            ranked.extend(admitted(best));
        }
        ranked
    }

    /// The most accurate format within the limits or, if none has an accuracy, the one that an embedding recommends.
    pub fn best(&self, query: Query) -> Option<&Candidate> {
        let known = self.within(query).into_iter().find(|one| one.accuracy.is_some());
        known.or_else(|| self.unverified(query).first().copied())
    }

    /// The recommended format for each time budget (for any size) and each space budget (for any time). An
    /// empty list stands for the budgets that 1/16, 1/8, 1/4, 1/2 and all of the formats meet. A time budget
    /// whose reference was not measured is left out.
    pub fn recommendations(&self, times: &[TimeBudget], spaces: &[f64]) -> Vec<Recommendation<'_>> {
        let mut eligible = self.unverified(Query::default());
        if eligible.is_empty() {
            eligible.extend(&self.candidates);
        }
        let shares = |mut values: Vec<f64>| {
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
            [] => shares(eligible.iter().map(|candidate| candidate.time_us).collect())
                .into_iter()
                .map(|us| (None, us))
                .collect(),
            times => times
                .iter()
                .filter_map(|&time| Some((Some(time), time.us(&references)?)))
                .collect(),
        };
        let spaces = match spaces {
            [] => shares(self.candidates.iter().map(|candidate| candidate.bytes).collect()),
            spaces => spaces.to_vec(),
        };
        let recommend = |time: Option<TimeBudget>, query: Query| Recommendation {
            query,
            time,
            best: self.best(query),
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
