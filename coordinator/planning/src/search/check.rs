//! Checks a search before any work is done for it.

use super::rungs::{brackets, levels};
use super::{Algorithm, Halving, Search};
use imgcalc_shared::field::{FieldError, ensure, within};
use imgcalc_shared::training::Hyper;

const EPOCHS_MAX: u32 = Hyper::EPOCHS_MAX;
const ETA_MAX: u32 = 16;
const GRID_MAX: u64 = 65_536;
/// The worst fifth copies the best fifth. In a smaller population, that would be less than one member.
const POPULATION_MIN: u32 = 5;
const POPULATION_MAX: u32 = 1024;

impl Search {
    /// Checks the search. An error names the field and says what to do.
    pub fn check(&self) -> Result<(), FieldError> {
        self.parameters.check()?;
        let (min, max) = (self.epochs.min, self.epochs.max);
        within("epochs.max", max, 1..=EPOCHS_MAX)?;
        let allowed = format!("must be from 1 to epochs.max, which is {max}");
        ensure((1..=max).contains(&min), "epochs.min", min, allowed)?;
        self.check_algorithm()?;
        self.check_budget()
    }

    fn check_algorithm(&self) -> Result<(), FieldError> {
        let max = self.epochs.max;
        if let Some((eta, _)) = self.algorithm.halving() {
            within("algorithm.eta", eta, 2..=ETA_MAX)?;
            let allowed = format!("is below eta; raise it to {eta} or more, or use the algorithm `random`");
            ensure(max >= eta, "epochs.max", max, allowed)?;
            let allowed = format!(
                "with eta = {eta}, no trial is ever stopped before epoch {max}; raise epochs.max, lower epochs.min \
                 to {} or less, or use the algorithm `random`",
                max / eta
            );
            let holds = levels(self.epochs, eta).len() > 1;
            ensure(holds, "epochs.min", self.epochs.min, allowed)?;
        }
        match self.algorithm {
            Algorithm::Grid { steps } => {
                within("algorithm.steps", u64::from(steps), 1..=GRID_MAX)?;
                let count = self.parameters.grid_count(steps);
                let shown = count.map_or("2^64 or more".to_string(), |count| count.to_string());
                let allowed = format!(
                    "gives {shown} grid points, but at most {GRID_MAX} are allowed; use fewer steps or the algorithm `random`"
                );
                let holds = count.is_some_and(|count| count <= GRID_MAX);
                ensure(holds, "algorithm.steps", steps, allowed)
            }
            Algorithm::Pbt { population, interval } => {
                let allowed = format!(
                    "must be from {POPULATION_MIN} to {POPULATION_MAX}, so that at least one trial can copy the best"
                );
                let holds = (POPULATION_MIN..=POPULATION_MAX).contains(&population);
                ensure(holds, "algorithm.population", population, allowed)?;
                let allowed = format!(
                    "must be at least 1 and below epochs.max, which is {max}: no weights are copied at the end"
                );
                let holds = (1..max).contains(&interval);
                ensure(holds, "algorithm.interval", interval, allowed)
            }
            _ => Ok(()),
        }
    }

    fn check_budget(&self) -> Result<(), FieldError> {
        let max = self.epochs.max;
        if let Some(epochs) = self.budget.epochs {
            let allowed = format!("is too low for one trial; raise it to {max} or more, or lower epochs.max");
            ensure(epochs >= u64::from(max), "budget.epochs", epochs, allowed)?;
        }
        if let (Some(epochs), Algorithm::Pbt { population, interval }) = (self.budget.epochs, self.algorithm)
        {
            let least = u64::from(population) * u64::from(interval);
            let allowed = format!("is too low to start the population; raise it to {least} or more");
            ensure(epochs >= least, "budget.epochs", epochs, allowed)?;
        }
        let Some(trainings) = self.budget.trainings else {
            return Ok(());
        };
        let (least, why) = match (self.algorithm, self.algorithm.halving()) {
            (Algorithm::Pbt { population, .. }, _) => {
                (population, "all trials of a population start together")
            }
            (_, Some((eta, Halving::Asha))) => (eta, "with so few trials, none can continue"),
            (_, Some((eta, Halving::Hyperband))) => (
                brackets(self.epochs, eta)[0].trials[0],
                "with so few trials, the first bracket never fills up and no trial continues",
            ),
            _ => (1, "a search needs at least one trial"),
        };
        let allowed = format!("{why}; raise it to {least} or more");
        ensure(trainings >= least, "budget.trainings", trainings, allowed)
    }
}
