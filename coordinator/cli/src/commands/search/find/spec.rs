//! The spec that `imgcalc find` writes.

use imgcalc_client::spec_file::{self, SpecFile};
use imgcalc_planning::confirm::Goal;
use imgcalc_planning::methods::joint::settings::JointSearch;
use imgcalc_planning::methods::tournament::settings::Previous;
use imgcalc_planning::spec::{DatasetFacts, net_table, preset};
use imgcalc_shared::format::Size;
use imgcalc_shared::training::{Net, WholeNet};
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
    /// Whether the build only trains the net, which then becomes a model.
    pub(super) only_trains: bool,
    /// The joint search that takes the place of a design.
    pub(super) joint: Option<JointSearch>,
    pub(super) shelf: Option<Vec<WholeNet>>,
    /// The name of the dataset with unlabelled images.
    pub(super) unlabelled: Option<String>,
    pub(super) previous: Option<Previous<String>>,
    pub(super) seed: Option<u32>,
    /// The images in a timed batch.
    pub(super) batch: Option<u32>,
    pub(super) lose: f64,
    pub(super) goal: Goal,
    pub(super) workers: u16,
    pub(super) threads: u16,
}

impl Recipe {
    pub(super) fn text(&self, dataset: &DatasetFacts) -> String {
        let name = &self.name;
        let weights = self.weights.as_deref();
        let mut preset = preset::find(
            &self.net,
            weights,
            self.script_rate,
            self.epochs,
            self.joint,
            dataset,
        );
        if let Some(seed) = self.seed {
            preset = preset.replacen("[training]\n", &format!("[training]\nseed = {seed}\n"), 1);
        }
        let joint = self.joint.unwrap_or_default();
        for (field, value) in [
            ("beyond_epochs", joint.beyond_epochs.then(|| "true".into())),
            ("bytes", joint.bytes.map(|bytes| format!("{bytes:?}"))),
            ("lose", joint.lose.map(|lose| format!("{lose:?}"))),
            ("serve_cores", joint.serve_cores.map(|cores| cores.to_string())),
            (
                "serve_on",
                joint.serve_on.map(|device| format!("{:?}", device.name())),
            ),
        ] {
            if let Some(value) = value {
                preset = preset.replacen(
                    "[search.joint]\n",
                    &format!("[search.joint]\n{field} = {value}\n"),
                    1,
                );
            }
        }
        let (method, mut tables) = if self.only_trains {
            ("chain", one_training(&preset, dataset.size))
        } else {
            (
                if self.joint.is_some() { "chain" } else { "design" },
                format!("{preset}lose = {:?}\nfor = \"{}\"\n", self.lose, self.goal.name()),
            )
        };
        let mut search = String::new();
        if let Some(shelf) = &self.shelf {
            let names = Vec::from_iter(shelf.iter().map(|net| net.net().name()));
            search += &format!("shelf = {names:?}\n");
        }
        if let Some(name) = &self.unlabelled {
            search += &format!("unlabelled = {name:?}\n");
        }
        if !search.is_empty() {
            tables += &format!("\n[search]\n{search}");
        }
        if let Some(previous) = &self.previous {
            let fields = toml::to_string(previous).expect("its fields are numbers and strings");
            tables += &format!("\n[search.previous]\n{fields}");
        }
        if let Some(batch) = self.batch {
            tables += &format!("\n[profile]\nbatch = {batch}\n");
        }
        format!(
            "{HEAD}\nname = \"{name}\"\nbase = {}\ndataset = \"{name}\"\nmethod = \"{method}\"\n\n{}\n\n\
             {tables}\n[workers]\ncount = {}\nthreads = {}\n",
            toml::Value::from(self.base.as_str()),
            net_table(&self.net).join("\n"),
            self.workers,
            self.threads
        )
    }

    pub(super) fn file(&self, dataset: &DatasetFacts) -> anyhow::Result<SpecFile> {
        spec_file::parse(self.text(dataset).as_bytes(), Path::new(""))
    }
}

/// The preset's `[training]` on a single format. That keeps every coefficient, so its picture is the image but for rounding.
fn one_training(preset: &str, size: Size) -> String {
    let training = preset.split("\n[").next().unwrap_or_default();
    let tiles = |block: &u32| size.height.is_multiple_of(*block) && size.width.is_multiple_of(*block);
    let block = (8..=256).chain(2..8).find(tiles).unwrap_or(8);
    format!(
        "{training}input = \"picture\"\n\n[space]\npreset = \"sigmod24\"\nsamplings = [\"1x1\"]\nblocks = [{block}]\n\
         shapes = [\"square\"]\nkeeps = {{ list = [{block}] }}\nquants = [1]\n\n[baselines]\nfiles = []\n\n[profile]\nbatch = 1\n"
    )
}
