//! The spec that `imgcalc find` writes.

use imgcalc_client::spec_file::{self, SpecFile};
use imgcalc_planning::confirm::Goal;
use imgcalc_planning::spec::{DatasetFacts, net_table, preset};
use imgcalc_shared::training::Net;
use std::path::Path;

pub(super) const HEAD: &str =
    "# Written by `imgcalc find`, which replaces it on every run. Copy it before you change it.";

/// What the user and the machine decide about the spec.
pub(super) struct Recipe {
    pub(super) name: String,
    pub(super) base: String,
    pub(super) net: Net,
    /// The name of pretrained weights in the base.
    pub(super) weights: Option<String>,
    /// The learning rate of a script that has pretrained weights of its own.
    pub(super) script_rate: Option<f64>,
    pub(super) epochs: Option<u32>,
    pub(super) lose: f64,
    pub(super) goal: Goal,
    pub(super) workers: u16,
    pub(super) threads: u16,
}

impl Recipe {
    pub(super) fn text(&self, dataset: &DatasetFacts) -> String {
        let name = &self.name;
        let weights = self.weights.as_deref();
        format!(
            "{HEAD}\nname = \"{name}\"\nbase = {}\ndataset = \"{name}\"\nmethod = \"design\"\n\n{}\n\n\
             {}lose = {:?}\nfor = \"{}\"\n\n[workers]\ncount = {}\nthreads = {}\n",
            toml::Value::from(self.base.as_str()),
            net_table(&self.net).join("\n"),
            preset::find(&self.net, weights, self.script_rate, self.epochs, dataset),
            self.lose,
            self.goal.name(),
            self.workers,
            self.threads
        )
    }

    pub(super) fn file(&self, dataset: &DatasetFacts) -> anyhow::Result<SpecFile> {
        spec_file::parse(self.text(dataset).as_bytes(), Path::new(""))
    }
}
