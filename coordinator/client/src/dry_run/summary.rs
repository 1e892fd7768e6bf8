//! A dry run as JSON. The field names are part of the public interface.

use crate::confirm::Forecast;
use imgcalc_planning::methods::chain::Strategy;
use imgcalc_planning::plan::Scaling;
use imgcalc_planning::time_budget::TimeBudget;
use imgcalc_shared::task::Start;
use imgcalc_shared::training::Hyper;
use serde::Serialize;

/// Costs are in epochs on pixels.
#[derive(Serialize)]
pub struct Summary {
    pub formats: usize,
    pub feasible: usize,
    pub infeasible: usize,
    pub shapes: usize,
    pub families: usize,
    pub buckets: u16,
    pub buckets_sampled: u16,
    pub net: &'static str,
    pub preset: &'static str,
    pub scratch: Hyper,
    pub transfer: Hyper,
    pub start: Start,
    pub strategy: Strategy,
    pub compared: Vec<Strategy>,
    pub trainings: usize,
    pub trainings_compared: usize,
    pub trainings_baselines: usize,
    pub cost_epochs_baselines: f64,
    pub segments: u16,
    pub nets_candidates: usize,
    pub nets_trainings: usize,
    pub nets_epochs: u64,
    pub trials: usize,
    pub trials_epochs: u64,
    pub embedding_epochs: Option<f64>,
    pub trainings_in_sequence: usize,
    pub cost_epochs_in_sequence: f64,
    /// Of the whole build. The two fields before it count only the chain.
    pub scaling: Option<Scaling>,
    pub time_budgets: Vec<ResolvedBudget>,
    /// Worker hours of all stages, and their price.
    pub hours: Option<f64>,
    pub money: Option<f64>,
    pub simplified: bool,
    pub confirmation: Option<Forecast>,
    pub cost_epochs: f64,
    pub cost_epochs_brute_force: f64,
}

/// A time budget of the spec, with its value if an earlier run measured the time that it refers to.
#[derive(Serialize)]
pub struct ResolvedBudget {
    pub field: &'static str,
    pub time: TimeBudget,
    pub time_us: Option<f64>,
}
