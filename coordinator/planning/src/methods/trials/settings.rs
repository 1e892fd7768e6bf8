//! A search over hyper-parameters: its trials train one net on one format with different hyper-parameters.

use crate::search::{Domain, Parameters, Point, Search};
use crate::time_budget::TimeBudget;
use imgcalc_shared::field::FieldError;
use imgcalc_shared::format::Format;
use imgcalc_shared::training::Hyper;
use serde::{Deserialize, Serialize};

/// The hyper-parameters that can be searched. Augmentation strengths are also allowed, for example `augment.crop`.
pub const SEARCHED: [&str; 8] = [
    "learning_rate",
    "momentum",
    "weight_decay",
    "batch_size",
    "optimizer",
    "schedule",
    "warmup_epochs",
    "label_smoothing",
];

/// A build's search over hyper-parameters.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HyperSearch {
    /// The format on which trials are trained. If absent, the best format found within `time`.
    pub format: Option<Format>,
    /// Maximum inference time of that format.
    pub time: Option<TimeBudget>,
    /// Initial number of trials that run at the same time.
    pub parallel: u16,
    /// Whether `parallel` grows when workers would otherwise be idle.
    pub widens: bool,
    pub search: Search,
}

/// Overrides the hyper-parameters that a point specifies. All others stay as in `base`.
pub fn at_point(base: &Hyper, point: &Point) -> Result<Hyper, FieldError> {
    let mut value = serde_json::to_value(base).expect("hyper-parameters are JSON");
    for (name, chosen) in &point.0 {
        let chosen_json = serde_json::to_value(chosen).expect("a value is JSON");
        let (table, field) = match name.split_once('.') {
            Some(("augment", field)) => (Some("augment"), field),
            _ => (None, name.as_str()),
        };
        if table.is_none() && !SEARCHED.contains(&field) {
            let allowed = format!("must be one of {} or augment.NAME", SEARCHED.join(", "));
            return Err(FieldError::new("parameters", name, allowed));
        }
        let place = match table {
            Some(table) => &mut value[table][field],
            None => &mut value[field],
        };
        *place = chosen_json;
        // Set one at a time, so that an error names the right parameter.
        if let Err(error) = serde_json::from_value::<Hyper>(value.clone()) {
            return Err(FieldError::new(name, chosen, error.to_string()).of("parameters"));
        }
    }
    let hyper: Hyper = serde_json::from_value(value).expect("read above");
    let augment = || hyper.augment.check_ranges().map_err(|error| error.of("augment"));
    let checked = hyper.check().and_then(|()| augment());
    checked.map_err(|error| error.of("parameters"))?;
    Ok(hyper)
}

impl HyperSearch {
    /// Checks that every point gives valid hyper-parameters. Each parameter is tried at both ends of its
    /// range, or at each of its values, with the others as in `base`.
    pub fn check(&self, base: &Hyper) -> Result<(), FieldError> {
        self.search.check()?;
        for (name, domain) in &self.search.parameters.0 {
            let one = Parameters([(name.clone(), domain.clone())].into());
            let positions: Vec<f64> = match domain {
                Domain::Choice(values) => {
                    let count = values.len() as f64;
                    (0..values.len()).map(|at| (at as f64 + 0.5) / count).collect()
                }
                _ => vec![0.0, 1.0],
            };
            for position in positions {
                at_point(&self.base(base), &one.decode(&[position]))?;
            }
        }
        Ok(())
    }

    /// The hyper-parameters of a trial before its point is applied: `base`, with the search's maximum number of epochs.
    pub fn base(&self, base: &Hyper) -> Hyper {
        let epochs = self.search.epochs.max;
        Hyper {
            epochs,
            warmup_epochs: base.warmup_epochs.min(epochs / 2),
            batch_auto: false,
            ..base.clone()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use imgcalc_shared::training::Optimizer;

    fn search(parameters: &str) -> HyperSearch {
        let text = format!(
            "parallel = 2\nwidens = false\n[search]\nalgorithm = {{ name = \"random\" }}\nepochs = {{ max = 5 }}\n\
             budget = {{ trainings = 3 }}\n[search.parameters]\n{parameters}"
        );
        toml::from_str(&text).unwrap()
    }

    #[test]
    fn a_point_replaces_what_it_names_and_nothing_else() {
        let point: Point = toml::from_str(
            "learning_rate = 0.3\nbatch_size = 32\noptimizer = \"adamw\"\n\"augment.crop\" = 0.25",
        )
        .unwrap();
        let hyper = at_point(&Hyper::default(), &point).unwrap();
        let mut expected = Hyper {
            learning_rate: 0.3,
            batch_size: 32,
            optimizer: Optimizer::AdamW,
            ..Hyper::default()
        };
        expected.augment.crop = 0.25;
        assert_eq!(hyper, expected);
    }

    #[test]
    fn trials_have_the_epochs_of_the_search() {
        let base = Hyper {
            warmup_epochs: 8,
            ..Hyper::default()
        };
        let base = search("momentum = { linear = [0.5, 0.9] }").base(&base);
        assert_eq!((base.epochs, base.warmup_epochs), (5, 2));
    }

    #[test]
    fn invalid_parameters_are_refused_by_name() {
        for (parameters, expected) in [
            (
                "epochs = { integer = [1, 5] }",
                "parameters = epochs: must be one of",
            ),
            (
                "batch = { integer = [1, 5] }",
                "parameters = batch: must be one of",
            ),
            (
                "momentum = { linear = [0.5, 1.0] }",
                "parameters.momentum = 1: must be",
            ),
            ("batch_size = { linear = [8, 64] }", "parameters.batch_size = 8"),
            (
                "batch_size = { integer = [0, 64] }",
                "parameters.batch_size = 0: must be from 1",
            ),
            (
                "warmup_epochs = { integer = [0, 5] }",
                "must be below the 5 epochs",
            ),
            ("optimizer = { choice = [\"sgd\", \"adam\"] }", "`sgd` or `adamw`"),
            (
                "\"augment.flip\" = { linear = [0.0, 0.5] }",
                "parameters.augment.flip",
            ),
            (
                "\"augment.crop\" = { linear = [0.0, 1.0] }",
                "parameters.augment.crop",
            ),
            ("\"training.seed\" = { integer = [0, 9] }", "must be one of"),
        ] {
            let error = search(parameters)
                .check(&Hyper::default())
                .unwrap_err()
                .to_string();
            assert!(error.contains(expected), "{parameters}: {error}");
        }
        let fine = "learning_rate = { log = [1e-3, 1.0] }\nschedule = { choice = [\"cosine\", \"constant\"] }\n\
                    warmup_epochs = { integer = [0, 2] }\n\"augment.crop\" = { linear = [0.0, 0.3] }";
        assert_eq!(search(fine).check(&Hyper::default()), Ok(()));
    }
}
