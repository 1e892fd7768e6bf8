//! The spec that `imgcalc find` writes.

use imgcalc_client::spec_file::{self, SpecFile};
use imgcalc_planning::confirm::Goal;
use imgcalc_planning::spec::{DatasetFacts, net_table};
use imgcalc_shared::dataset::{are_unequal, class_sizes};
use imgcalc_shared::training::Net;
use std::path::Path;

pub(super) const HEAD: &str =
    "# Written by `imgcalc find`, which replaces it on every run. Copy it before you change it.";
pub(super) const NO_AVIF: &str = "avif = false   # libavif is missing here\n";
/// The number of images that the first trainings should see in all.
const SEEN: u32 = 16_000;
/// Maximum number of validation images for the scores, of which there are more than a hundred, and for the searches.
const SCORED_MAX: u32 = 512;
const SEARCHED_MAX: u32 = 2_000;
/// The images of each candidate's own training, and the least for an average class.
const TUNED: u32 = 1_536;
const TUNED_PER_CLASS: u32 = 10;
/// The learning rate for pretrained weights of a built-in net.
const WEIGHTS_RATE: f64 = 0.002;
/// A candidate's own training divides the rate by this. It is too short to recover from larger steps.
const TUNING_DIVISOR: f64 = 20.0;

/// A detector learns from many objects in each image, so it sees fewer images, in smaller batches. Its heads are new, and its own
/// trainings must fit them to one picture size.
const DETECTOR_SEEN: u32 = 3_000;
const DETECTOR_TUNING_DIVISOR: f64 = 8.0;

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
        let (name, splits) = (&self.name, dataset.splits);
        let detects = self.net.detector().is_some();
        let divisor = if detects {
            DETECTOR_TUNING_DIVISOR
        } else {
            TUNING_DIVISOR
        };
        let seen = if detects { DETECTOR_SEEN } else { SEEN };
        let batches = if detects {
            "batch_size = 4\nlabel_smoothing = 0"
        } else {
            "batch_size = 32\nlabel_smoothing = 0.1"
        };
        let scoring = if detects {
            "calibration = 32\nsizes = [100, 75, 50]"
        } else {
            "calibration = 128"
        };
        let rates = |rate: f64| {
            format!(
                "learning_rate = {rate:e}\nlearning_rate_transfer = {:.1e}",
                rate / divisor
            )
        };
        let (start, least) = match (&self.weights, self.script_rate) {
            (Some(weights), _) => (
                format!("start = {{ weights = \"{weights}\" }}\n{}", rates(WEIGHTS_RATE)),
                4,
            ),
            (None, Some(rate)) => (format!("preset = \"fine-tuning\"\n{}", rates(rate)), 4),
            (None, None) => ("preset = \"small-images\"".into(), 20),
        };
        let epochs = self
            .epochs
            .unwrap_or_else(|| seen.div_ceil(splits.train).clamp(least, 30));
        let measure = if !detects && are_unequal(&class_sizes(&dataset.labels)) {
            "measure = \"balanced_accuracy\"   # the classes are very unequal\n"
        } else {
            ""
        };
        // Without test images, half of the validation images have to stay unseen.
        let validation = if splits.test > 0 {
            splits.validation
        } else {
            splits.validation.div_ceil(2)
        };
        format!(
            "{HEAD}\n\
             name = \"{name}\"\nbase = {}\ndataset = \"{name}\"\nmethod = \"design\"\n\n{}\n\n\
             [training]\n{start}\nepochs = {epochs}\nwarmup_epochs = {}\n{batches}\n\
             validation_images = {}\naugment = {{ horizontal_flip = 0.5 }}\n{measure}\n\
             [design]\nsteps = 0\nfactors = [24]\n{scoring}\ntuning_images = {}\n\n[space]\nquants = [4, 10, 24, 56, 128]\n\n\
             [baselines]\nfiles = [\"{}\"]\n\n[confirm]\nlose = {:?}\nfor = \"{}\"\nsearch_images = {SEARCHED_MAX}\n{}\n\
             [workers]\ncount = {}\nthreads = {}\n",
            toml::Value::from(self.base.as_str()),
            net_table(&self.net).join("\n"),
            u32::from(epochs >= 4),
            validation.min(SCORED_MAX),
            TUNED.max(TUNED_PER_CLASS * dataset.classes),
            if dataset.has_jpeg_files {
                "jpeg-source"
            } else {
                "png"
            },
            self.lose,
            self.goal.name(),
            if dataset.has_avif { "" } else { NO_AVIF },
            self.workers,
            self.threads
        )
    }

    pub(super) fn file(&self, dataset: &DatasetFacts) -> anyhow::Result<SpecFile> {
        spec_file::parse(self.text(dataset).as_bytes(), Path::new(""))
    }
}
