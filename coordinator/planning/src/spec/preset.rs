//! `preset = "find"`: the defaults of `imgcalc find`, for every field that a spec leaves out.

use super::{DatasetFacts, Spec, StartSpec, Surroundings};
use crate::methods::joint::settings::JointSearch;
use imgcalc_shared::dataset::{are_unequal, class_sizes};
use imgcalc_shared::field::{FieldError, ensure};
use imgcalc_shared::net::ScriptFacts;
use imgcalc_shared::training::Net;
use std::collections::BTreeMap;
use toml::{Table, Value};

pub const NO_AVIF: &str = "avif = false   # libavif is missing here\n";
/// The learning rate for a pretrained script that asks for no other.
const SCRIPT_RATE: f64 = 0.001;
/// The number of images that the first trainings should see in all.
const SEEN: u32 = 16_000;
/// Maximum number of validation images for the scores, of which there are more than a hundred, and for the searches.
const SCORED_MAX: u32 = 512;
const SEARCHED_MAX: u32 = 2_000;
/// The same for a joint search, in which every epoch ends with them.
const JOINT_VALIDATION_MAX: u32 = 1_000;
/// The images of each candidate's own training, and the least for an average class.
const TUNED: u32 = 1_536;
const TUNED_PER_CLASS: u32 = 10;
/// The learning rate for pretrained weights of a built-in net.
const WEIGHTS_RATE: f64 = 0.002;
/// A candidate's own training divides the rate by this. It is too short to recover from larger steps.
const TUNING_DIVISOR: f64 = 20.0;
/// The same for a link of a joint search's chain.
const LINK_RATE_DIVISOR: f64 = 4.0;

/// A detector learns from many objects in each image, so it sees fewer images, in smaller batches. Its heads are new, and its own
/// trainings must fit them to one picture size.
const DETECTOR_SEEN: u32 = 3_000;
const DETECTOR_TUNING_DIVISOR: f64 = 8.0;

/// `None` unless the script has pretrained weights.
pub fn script_rate(script: &ScriptFacts) -> Option<f64> {
    script.pretrained.and(script.learning_rate.or(Some(SCRIPT_RATE)))
}

/// The preset as tables of a spec, of which `[confirm]` is the last. `rate` is that for pretrained weights. It is a design,
/// unless a `joint` search is asked for.
pub fn find(
    net: &Net,
    weights: Option<&str>,
    rate: Option<f64>,
    epochs: Option<u32>,
    joint: Option<JointSearch>,
    dataset: &DatasetFacts,
) -> String {
    let splits = dataset.splits;
    let detects = net.detector().is_some();
    let (divisor, seen, batches, scoring) = if detects {
        (
            DETECTOR_TUNING_DIVISOR,
            DETECTOR_SEEN,
            "batch_size = 4\nlabel_smoothing = 0",
            "calibration = 32\nsizes = [100, 75, 50]",
        )
    } else {
        (
            TUNING_DIVISOR,
            SEEN,
            "batch_size = 32\nlabel_smoothing = 0.1",
            "calibration = 128",
        )
    };
    let rate = rate.or(weights.and(Some(WEIGHTS_RATE)));
    let rates = rate.map_or(String::new(), |rate| {
        let transfer = rate
            / if joint.is_some() {
                LINK_RATE_DIVISOR
            } else {
                divisor
            };
        format!("learning_rate = {rate:e}\nlearning_rate_transfer = {transfer:.1e}\n")
    });
    let (start, least) = match (weights, rate) {
        (Some(name), _) => (format!("start = {{ weights = {} }}", Value::from(name)), 4),
        (None, Some(_)) => ("preset = \"fine-tuning\"".into(), 4),
        (None, None) => ("preset = \"small-images\"".into(), 20),
    };
    let epochs = epochs.unwrap_or(seen.div_ceil(splits.train.max(1)).clamp(least, 30));
    let measure = if !detects && are_unequal(&class_sizes(&dataset.labels)) {
        "measure = \"balanced_accuracy\"   # the classes are very unequal\n"
    } else {
        ""
    };
    // Without test images, half of the validation images have to stay unseen.
    let validation = splits.validation.div_ceil(if splits.test > 0 { 1 } else { 2 });
    let (validation_max, search) = if let Some(joint) = joint {
        (
            JOINT_VALIDATION_MAX,
            format!(
                "input = \"picture\"\n\n{}",
                crate::spec::joint::tables(net, joint.time, epochs, dataset)
            ),
        )
    } else {
        let tuned = TUNED.max(TUNED_PER_CLASS * dataset.classes);
        (
            SCORED_MAX,
            format!(
                "\n[design]\nsteps = 0\nfactors = [24]\n{scoring}\ntuning_images = {tuned}\n\n[space]\nquants = [4, 10, 24, 56, 128]\n"
            ),
        )
    };
    // Left and right may matter, and only a joint search tests that.
    let augment = joint.map_or("", |_| "augment = { horizontal_flip = 0.5 }\n");
    format!(
        "[training]\n{start}\n{rates}epochs = {epochs}\nwarmup_epochs = {}\n{batches}\n\
         validation_images = {}\n{augment}{measure}{search}\n\
         [baselines]\nfiles = [\"{}\"]\n\n[confirm]\nsearch_images = {SEARCHED_MAX}\n{}",
        u32::from(epochs >= 4),
        validation.min(validation_max),
        if dataset.has_jpeg_files {
            "jpeg-source"
        } else {
            "png"
        },
        if dataset.has_avif || joint.is_some() {
            ""
        } else {
            NO_AVIF
        }
    )
}

/// Gives a spec the method of its preset, and returns its other fields. A model has the same defaults with and without one.
pub(super) fn overrides(spec: &mut Table) -> Result<Option<Table>, FieldError> {
    let Some(name) = spec.get("preset") else {
        return Ok(None);
    };
    ensure(name.as_str() == Some("find"), "preset", name, "must be \"find\"")?;
    if spec.contains_key("model") {
        return Ok(None);
    }
    if spec
        .get("search")
        .is_some_and(|search| search.get("joint").is_some())
    {
        return Ok(Some(spec.clone()));
    }
    let method = spec.entry("method").or_insert("design".into());
    let allowed = "the preset \"find\" is a design; leave one of them out";
    ensure(method.as_str() == Some("design"), "method", method, allowed)?;
    Ok(Some(spec.clone()))
}

impl Spec {
    /// The same spec with the fields of its preset, and the defaults for its script and its method.
    pub fn completed(&self, surroundings: &Surroundings) -> Result<Spec, FieldError> {
        let script = surroundings.script.as_ref();
        let Some(mut all) = self.overrides.clone() else {
            return Ok(self.for_script(script));
        };
        let training = &self.training;
        let weights = match &training.start {
            StartSpec::Weights(name) => Some(name.as_str()),
            StartSpec::Scratch | StartSpec::Task(_) => None,
        };
        let usual = script.and_then(script_rate).or(weights.and(Some(WEIGHTS_RATE)));
        let rate = usual.map(|usual| training.learning_rate.unwrap_or(usual));
        let text = find(
            &self.net,
            weights,
            rate,
            training.epochs,
            self.search.joint,
            &surroundings.dataset,
        );
        let refused = |error: toml::de::Error| FieldError::new("preset", "\"find\"", error.message());
        for (name, mut fields) in toml::from_str::<BTreeMap<String, Table>>(&text).map_err(refused)? {
            for (key, written) in all
                .get(&name)
                .and_then(Value::as_table)
                .cloned()
                .unwrap_or_default()
            {
                match (fields.get_mut(&key), written) {
                    (Some(Value::Table(defaults)), Value::Table(written)) if key == "joint" => {
                        defaults.extend(written)
                    }
                    (_, written) => drop(fields.insert(key, written)),
                }
            }
            all.insert(name, fields.into());
        }
        // `--budget` may have replaced the written one.
        all.extend(
            self.budget
                .map(|limit| ("budget".to_string(), Value::from(limit.to_string()))),
        );
        Ok(all.try_into::<Spec>().map_err(refused)?.for_script(script))
    }
}
