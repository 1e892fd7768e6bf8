//! Budgets as users write them, and why no format meets them.

use crate::min_accuracy::MinAccuracy;
use crate::units::{self, percent};
use anyhow::Context;
use imgcalc_planning::explore::{Answer, Query};
use imgcalc_planning::time_budget::TimeBudget;

/// Limits that a format must meet.
#[derive(Debug, clap::Args)]
pub struct LimitArgs {
    /// Maximum inference time per image: a time such as 200us or 0.5ms, or a multiple of a measured one, such as
    /// "0.5x jpeg" or "2x fastest".
    #[arg(long, value_parser = units::parse_time)]
    pub time: Option<TimeBudget>,
    /// Maximum bytes per image, for example 300B or 2KiB.
    #[arg(long, visible_alias = "bytes", value_parser = units::parse_bytes)]
    pub space: Option<f64>,
    /// Maximum energy per image, for example 300uJ or 2mJ. Workers measure it where they can read the energy counters of
    /// the processors and the GPU.
    #[arg(long, value_parser = units::parse_energy)]
    pub energy: Option<f64>,
    /// Minimum accuracy, for example 0.85 or 85%, or "jpeg - 1%" for one percentage point below that of full-size JPEG
    /// files.
    #[arg(long)]
    pub min_accuracy: Option<MinAccuracy>,
}

impl LimitArgs {
    pub fn query(&self, answer: &Answer) -> anyhow::Result<Query> {
        Ok(Query {
            time_us: self.time.map(|time| time_us(answer, time)).transpose()?,
            bytes: self.space,
            energy_uj: self.energy,
            min_accuracy: self.min_accuracy.map(|least| least.share(answer)).transpose()?,
            needs_equal_training: matches!(self.min_accuracy, Some(MinAccuracy::BelowJpeg(_))),
        })
    }

    /// The same limits for the finalists of the confirmation. Relative ones refer to what that has measured for its reference.
    pub fn confirmed_query(&self, answer: &Answer) -> anyhow::Result<Query> {
        let mut query = self.query(answer)?;
        query.time_us = self.time.and_then(|time| answer.confirmed_budget_us(time));
        if let Some((least, reference)) = self.min_accuracy.zip(answer.confirmed_reference()) {
            query.min_accuracy = Some(least.against(reference.accuracy));
        }
        Ok(query)
    }
}

/// A time budget in µs.
pub fn time_us(answer: &Answer, time: TimeBudget) -> anyhow::Result<f64> {
    time.us(&answer.references()).with_context(|| {
        format!(
            "{time}: build {} has not measured the time to compare with; its profile is incomplete, or it has no JPEG baseline",
            answer.build
        )
    })
}

/// Says why no format meets the budgets, and what the closest possible values are.
pub fn why_none_fits(answer: &Answer, query: Query) -> String {
    let mut reasons = Vec::new();
    let (fastest, smallest) = answer.lowest_costs().unwrap_or((0.0, 0.0));
    if query.time_us.is_some_and(|budget| budget < fastest) {
        reasons.push(format!("the fastest format takes {}", units::time(fastest)));
    }
    if query.bytes.is_some_and(|budget| budget < smallest) {
        reasons.push(format!("the smallest format takes {}", units::bytes(smallest)));
    }
    if let Some(budget) = query.energy_uj {
        let known = answer
            .candidates
            .iter()
            .filter_map(|candidate| candidate.energy_uj);
        match known.min_by(f64::total_cmp) {
            None => reasons.push(
                "the energy per image is unknown, because the workers could not read the energy counters of their machines; \
                 their logs say why"
                    .into(),
            ),
            Some(least) if budget < least => {
                reasons.push(format!("the most energy-efficient format uses {}", units::energy(least)));
            }
            Some(_) => {}
        }
    }
    let best = answer
        .within(Query {
            min_accuracy: None,
            ..query
        })
        .first()
        .and_then(|candidate| query.accuracy_of(candidate));
    if let (Some(least), Some(best)) = (query.min_accuracy, best)
        && best < least
    {
        reasons.push(format!(
            "without the minimum accuracy, the best is {}",
            percent(Some(best))
        ));
    }
    if answer
        .candidates
        .iter()
        .all(|candidate| candidate.accuracy.is_none())
    {
        reasons.push("no format has an accuracy, because none has been trained".into());
    }
    if reasons.is_empty() {
        reasons.push("each budget can be met, but not all of them together; relax one".into());
    }
    format!("no format meets these budgets: {}", reasons.join("; "))
}
