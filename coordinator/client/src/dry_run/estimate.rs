//! The hours and the money that a build would take.

use imgcalc_coordinator::view::PoolView;
use imgcalc_planning::budget::Spending;
use imgcalc_planning::build::Build;
use imgcalc_planning::plan::{Forecast, Prices};
use std::collections::BTreeMap;

use super::Earlier;
use crate::units::duration;

/// What turns work into time and money.
#[derive(Clone, Copy)]
pub struct Rates<'a> {
    /// The price of a worker hour.
    pub price: Option<f64>,
    /// The most workers that are billed together.
    pub workers_per_machine: u16,
    /// Times the build's net, if no earlier build has.
    pub timing: &'a dyn Fn(&Build) -> anyhow::Result<Option<Prices>>,
}

/// The highest price of a worker hour, so that an estimate holds whichever pool does the work.
pub fn highest_price(pools: &[PoolView]) -> Option<f64> {
    pools.iter().filter_map(|pool| pool.price).max_by(f64::total_cmp)
}

/// See [`Rates::workers_per_machine`].
pub fn largest_machine(pools: &[PoolView]) -> u16 {
    let paid = pools.iter().filter(|pool| pool.price != Some(0.0));
    paid.map(PoolView::machine_workers).max().unwrap_or(1)
}

/// Converts a budget of money to worker time, as the leader will.
pub(super) fn convert_budget(build: &mut Build, rates: Rates) -> anyhow::Result<()> {
    if let Some(limit) = build.limit() {
        let spending = Spending {
            price: rates.price,
            workers_per_machine: rates.workers_per_machine,
            ..Spending::default()
        };
        match spending.grant_to(build, limit, 0) {
            Ok(grant) => build.budget = Some(grant),
            Err(why) if build.joint().is_some() => anyhow::bail!(why),
            // Other builds plan the same work with any budget.
            Err(_) => build.budget = None,
        }
    }
    Ok(())
}

pub(super) struct Estimate {
    pub(super) prices: Prices,
    forecast: Forecast,
    /// Worker seconds, within the budget.
    pub(super) seconds: f64,
    pub(super) money: Option<f64>,
    origin: &'static str,
}

impl Estimate {
    /// `model_seconds` is the time of the build's model for an image. `None` if no speed is known.
    pub(super) fn of(
        build: &Build,
        model_seconds: Option<f64>,
        earlier: Option<Earlier>,
        rates: Rates,
    ) -> anyhow::Result<Option<Estimate>> {
        let recorded = earlier
            .filter(|(_, view)| (view.build.dataset, view.build.model()) == (build.dataset, build.model()))
            .map(|(plan, view)| Prices::of(&view.build, plan, &view.results, &BTreeMap::new()))
            .filter(|prices| prices.are_measured(build));
        let (prices, origin) = match (recorded, model_seconds) {
            (Some(prices), _) => (prices, "at the speed of the previous build"),
            (None, Some(seconds)) => (
                Prices::of_model(seconds / f64::from(build.threads)),
                "at the speed that the model had when it was added",
            ),
            (None, None) => match (rates.timing)(build)? {
                Some(prices) => (prices, "from a short timing on this machine"),
                None => return Ok(None),
            },
        };
        let forecast = Forecast::before(build, prices.clone());
        let seconds = forecast
            .total_seconds()
            .min(build.budget.map_or(f64::INFINITY, |grant| grant.seconds));
        Ok(Some(Estimate {
            prices,
            forecast,
            seconds,
            money: rates.price.map(|price| price * seconds / 3600.0),
            origin,
        }))
    }

    pub(super) fn facts(&self, build: &Build) -> Vec<(&'static str, String)> {
        let Forecast {
            search_seconds,
            confirm_seconds,
            ..
        } = self.forecast;
        let mut facts = vec![(
            "hours",
            format!(
                "about {} of worker time for all stages, {}",
                duration(self.seconds),
                self.origin
            ),
        )];
        let whole = self.forecast.total_seconds();
        if let Some(limit) = build
            .limit()
            .filter(|_| whole > self.seconds && build.joint().is_none())
        {
            facts.push((
                "",
                format!(
                    "the budget of {limit} does not pay for all the work, which would take {}",
                    duration(whole)
                ),
            ));
        } else if search_seconds > 0.0 && build.confirmation().is_some() {
            facts.push((
                "",
                format!("{} of that for the confirmation", duration(confirm_seconds)),
            ));
        }
        facts.extend(self.money.map(|money| {
            (
                "money",
                format!("about {money:.2} at the pools' highest price, without idle workers"),
            )
        }));
        facts
    }
}
