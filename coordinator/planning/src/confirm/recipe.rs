//! A recipe is a net with its hyper-parameters. After a search over either, the spec's own and those that were found are trained
//! equally, and the most accurate is confirmed and deployed. The field names are part of the public interface.

use crate::search::Point;
use imgcalc_shared::format::Format;
use imgcalc_shared::task::TaskId;
use imgcalc_shared::training::Net;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Recipe {
    pub net: Net,
    /// The description of the net, if a search found it.
    pub found_net: Option<String>,
    /// The hyper-parameters that replace the spec's, if a search found them.
    pub found_hyper: Option<Point>,
    /// Its training on [`Recipes::format`], and the validation accuracy of that, 0 to 1.
    pub task: TaskId,
    pub accuracy: f64,
    /// Whether the net misses [`Recipes::time_us_max`].
    pub too_slow: bool,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Recipes {
    /// The format that was searched on.
    pub format: Format,
    /// The time budget of that search in µs per image.
    pub time_us_max: Option<f64>,
    pub used: Recipe,
    pub rejected: Vec<Recipe>,
}

impl Recipe {
    /// Whether it differs from the spec.
    pub fn is_found(&self) -> bool {
        self.found_net.is_some() || self.found_hyper.is_some()
    }
}
