//! `[search]`: searches over nets and hyper-parameters, each on one format.

use super::Spec;
use crate::methods::joint::settings::JointSearch;
use crate::methods::nets::settings::{NetAlgorithm, NetSearch};
use crate::methods::tournament::settings::Previous;
use crate::methods::trials::settings::HyperSearch;
use crate::search::{Algorithm, Budget, Epochs, Hours, NetSpace, PARALLEL_MAX, Parameters, Search};
use crate::time_budget::TimeBudget;
use imgcalc_shared::field::{FieldError, ensure, within};
use imgcalc_shared::format::Format;
use imgcalc_shared::training::WholeNet;
use serde::{Deserialize, Serialize};

/// Default number of trials that run at the same time. In a hyper-parameter search, this is only the initial number.
const PARALLEL: u16 = 4;

/// `[search]`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct SearchSpec {
    pub nets: Option<NetSearchSpec>,
    /// A search over hyper-parameters. If nets are searched too, it uses the best net found.
    pub hyper: Option<HyperSearchSpec>,
    /// Joins them with the search over formats, under the build's budget.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub joint: Option<JointSearch>,
    /// The pretrained nets that compete in a tournament. Default: all.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shelf: Option<Vec<WholeNet>>,
    /// A dataset without labels, whose images the winner of a tournament learns from too.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unlabelled: Option<String>,
    /// The winner of an earlier search, from which a tournament starts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub previous: Option<Previous<String>>,
}

/// `[search.nets]`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NetSearchSpec {
    /// The format to train on. Default: the best format found within `time`.
    pub format: Option<Format>,
    /// Maximum combined inference time of the format and the net.
    pub time: Option<TimeBudget>,
    /// `{ name = "predictor" }`, `{ name = "proxies", by = "naswot" }`, `{ name = "supernet", epochs = 20 }`
    /// or `{ name = "random" }`.
    pub algorithm: NetAlgorithm,
    /// Epochs per training. Default: `training.epochs`.
    pub epochs: Option<u32>,
    /// How much the search may spend: `{ trainings = 20 }`, optionally with `wall_hours` or `gpu_hours`.
    pub budget: NetBudget,
    /// Number of nets that are drawn and measured. Default: four for each net that is trained.
    pub candidates: Option<u32>,
    /// Number of trainings that run at the same time.
    #[serde(default = "parallel")]
    pub parallel: u16,
    /// Seed for all random choices.
    #[serde(default)]
    pub seed: u64,
    pub space: NetSpace,
}

/// `[search.nets.budget]`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NetBudget {
    /// Number of nets that are trained.
    pub trainings: u32,
    /// Wall-clock hours of training, regardless of how many nets are trained at the same time.
    pub wall_hours: Option<Hours>,
    /// Hours summed over all devices.
    pub gpu_hours: Option<Hours>,
}

impl NetSearchSpec {
    /// The search that this spec describes. `epochs` is the default number of epochs per training.
    pub fn search(&self, epochs: u32) -> NetSearch {
        let trainings = self.budget.trainings;
        NetSearch {
            space: self.space.clone(),
            algorithm: self.algorithm,
            format: self.format,
            time: self.time,
            epochs: self.epochs.unwrap_or(epochs),
            budget: Budget {
                trainings: Some(trainings),
                epochs: None,
                wall_hours: self.budget.wall_hours,
                gpu_hours: self.budget.gpu_hours,
            },
            candidates: self.candidates.unwrap_or(trainings.saturating_mul(4)),
            parallel: self.parallel,
            seed: self.seed,
        }
    }
}

/// `[search.hyper]`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HyperSearchSpec {
    /// The format to train on. Default: the best format found within `time`.
    pub format: Option<Format>,
    /// Maximum inference time of the format.
    pub time: Option<TimeBudget>,
    /// `{ name = "bayes" }`, `asha`, `hyperband`, `bohb`, `pbt`, `random` or `grid`, with its settings.
    pub algorithm: Algorithm,
    /// Minimum and maximum epochs per trial, for example `{ min = 1, max = 27 }`. Default: from 1 to
    /// `training.epochs`.
    pub epochs: Option<Epochs>,
    /// How much the search may spend: `{ trainings = 50 }`, `{ epochs = 400 }`, `{ wall_hours = 8 }` or
    /// `{ gpu_hours = 100 }`.
    pub budget: Budget,
    /// Number of trials that run at the same time. Default: the number of workers; the choice of trials then
    /// depends on that number.
    pub parallel: Option<u16>,
    /// Seed for all random choices.
    #[serde(default)]
    pub seed: u64,
    /// The hyper-parameters to search, each with its range.
    pub parameters: Parameters,
}

impl HyperSearchSpec {
    /// The search that this spec describes. `epochs` is the default maximum number of epochs per trial.
    pub fn search(&self, epochs: u32) -> HyperSearch {
        let search = Search {
            parameters: self.parameters.clone(),
            algorithm: self.algorithm,
            epochs: self.epochs.unwrap_or(Epochs { min: 1, max: epochs }),
            budget: self.budget,
            seed: self.seed,
        };
        HyperSearch {
            format: self.format,
            time: self.time,
            parallel: self.parallel.unwrap_or(PARALLEL),
            widens: self.parallel.is_none(),
            search,
        }
    }
}

/// Checks the searches of a spec, as far as possible without the dataset.
pub(super) fn check(spec: &Spec) -> Result<(), FieldError> {
    let (scratch, _) = spec.training.hypers();
    if let Some(nets) = &spec.search.nets {
        let shared = check_shared("nets", nets.parallel, nets.format, nets.time);
        let checked = shared.and_then(|()| nets.search(scratch.epochs).check());
        checked.map_err(|error| error.of("search.nets"))?;
    }
    let Some(hyper) = &spec.search.hyper else {
        return Ok(());
    };
    let check = || {
        let parallel = hyper.parallel.unwrap_or(PARALLEL);
        check_shared("hyper", parallel, hyper.format, hyper.time)?;
        let ends = hyper.budget.is_limited() || matches!(hyper.algorithm, Algorithm::Grid { .. });
        let allowed = "would never end; set `trainings`, `epochs`, `wall_hours` or `gpu_hours`, for example { trainings = 30 }";
        ensure(ends, "budget", "{}", allowed)?;
        hyper.search(scratch.epochs).check(&scratch)
    };
    check().map_err(|error| error.of("search.hyper"))
}

/// Checks the fields that all searches share.
fn check_shared(
    search: &str,
    parallel: u16,
    format: Option<Format>,
    time: Option<TimeBudget>,
) -> Result<(), FieldError> {
    within("parallel", parallel, 1..=PARALLEL_MAX)?;
    // For nets, the time limit covers the net as well, so it is useful together with a format.
    if let ("hyper", Some(format), Some(time)) = (search, format, time) {
        let allowed = format!("`search.hyper.format` already names {format}; leave one of them out");
        return Err(FieldError::new("time", time, allowed));
    }
    Ok(())
}

fn parallel() -> u16 {
    PARALLEL
}

#[cfg(test)]
mod tests {
    use super::*;

    const ASHA: &str = "[training]\nepochs = 9\n[search.hyper]\nalgorithm = { name = \"asha\", eta = 3 }\n\
        budget = { trainings = 20 }\n[search.hyper.parameters]\nlearning_rate = { log = [1e-3, 1.0] }\n";
    use crate::spec::testing::parse;

    #[test]
    fn omitted_fields_have_defaults() {
        let spec = parse(ASHA).unwrap();
        let search = spec.search.hyper.unwrap().search(9);
        assert_eq!(search.search.epochs, Epochs { min: 1, max: 9 });
        assert_eq!((search.parallel, search.format, search.time), (4, None, None));
    }

    #[test]
    fn bad_searches_are_refused_with_their_field_and_a_remedy() {
        let with = |from: &str, to: &str| ASHA.replace(from, to);
        for (text, expected) in [
            (
                with("[1e-3, 1.0]", "[1.0, 1e-3]"),
                "search.hyper.parameters.learning_rate = ",
            ),
            (with("[1e-3, 1.0]", "[0.0, 1.0]"), "raise its lower end"),
            (
                with("trainings = 20", "trainings = 2"),
                "search.hyper.budget.trainings = 2",
            ),
            (
                with("trainings = 20", "epochs = 8"),
                "search.hyper.budget.epochs = 8",
            ),
            (with("trainings = 20", ""), "would never end"),
            (with("epochs = 9", "epochs = 2"), "or use the algorithm `random`"),
            (
                with("[search.hyper]", "[search.hyper]\nparallel = 0"),
                "search.hyper.parallel = 0",
            ),
            (
                with("[search.hyper]", "[search.hyper]\ntime = \"0us\""),
                "a time budget must be above 0",
            ),
            (
                with("[search.hyper]", "[search.hyper]\ntime = \"0.5x png\""),
                "\"0.5x jpeg\" (half the time of JPEG)",
            ),
            (
                with(
                    "[search.hyper]",
                    "[search.hyper]\nformat = \"1x1-b8-k2-q20\"\ntime = \"3us\"",
                ),
                "already names 1x1-b8-k2-q20",
            ),
            (
                with("learning_rate = {", "rate = {"),
                "search.hyper.parameters = rate",
            ),
            (
                with("log = [1e-3, 1.0]", "log = [1e-3, 100.0]"),
                "must be above 0 and below 100",
            ),
            (
                with("\"asha\", eta = 3", "\"asha\", eta = 1"),
                "search.hyper.algorithm.eta = 1",
            ),
            (with("\"asha\", eta = 3", "\"tpe\""), "`random`"),
        ] {
            let error = parse(&text).unwrap_err().to_string();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }
}
