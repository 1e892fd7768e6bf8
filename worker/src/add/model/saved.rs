//! Reads the JSON files that transformers and timm save beside a model, without those libraries. `worker/export/unchanged.py` asks the
//! libraries themselves, and a test compares the two.

mod processor;

use anyhow::{Context, anyhow, bail, ensure};
use imgcalc_data::local_files;
use imgcalc_shared::dataset::CLASSES_MAX;
use imgcalc_shared::model::Settings;
use serde_json::{Map, Value, json};
use std::path::Path;

const BYTES_MAX: u64 = 64 << 20;
/// The tasks after `For` in an architecture's name whose answers the outputs show. After pre-training, the backbone is exported.
const PLAIN_TASKS: [&str; 3] = ["ObjectDetection", "PreTraining", "MaskedImageModeling"];

type Object = Map<String, Value>;

/// What the files in a folder say.
#[derive(Default)]
pub(super) struct Saved {
    /// The fields of [`super::file::Stated`].
    pub(super) stated: Object,
    /// For each part that is not understood, and that no option replaces: the reason, and the options that would.
    pub(super) problems: Vec<(anyhow::Error, &'static str)>,
}

impl Saved {
    pub(super) fn read(folder: &Path, given: &Settings) -> Saved {
        let config = object(folder, "config.json");
        let known = config.as_ref().ok().and_then(Option::as_ref);
        let [geometry, colours] = match known {
            Some(config) if is_of_timm(config) => processor::of_timm(config),
            _ => match processor_file(folder) {
                Ok(Some(saved)) => processor::of_transformers(&saved, known),
                Ok(None) => [Ok(json!({})), Ok(json!({}))],
                Err(why) => [Err(anyhow!("{why:#}")), Err(why)],
            },
        };
        let answers = config.map(|config| config.as_ref().map_or(json!({}), answers));
        let has_names = given.names.is_some() || given.names_by_id.is_some();
        let has_geometry = given.resize.is_some() || given.pad.is_some() || given.pads_at_end.is_some();
        let mut saved = Saved::default();
        for (part, is_replaced, options) in [
            (geometry, has_geometry, "--resize"),
            (
                colours,
                given.mean.is_some() && given.std.is_some(),
                "--mean, --std",
            ),
            (
                answers,
                has_names || given.kind.is_some(),
                "--model-classes or --kind",
            ),
        ] {
            match part {
                Ok(fields) => saved
                    .stated
                    .extend(fields.as_object().cloned().unwrap_or_default()),
                Err(why) => saved.problems.extend((!is_replaced).then_some((why, options))),
            }
        }
        saved
    }
}

/// Many programs write an `architecture`. timm adds its preprocessing, formerly at the top level.
fn is_of_timm(config: &Object) -> bool {
    let has_preprocessing = config.get("pretrained_cfg").is_some_and(Value::is_object)
        || config.get("input_size").is_some_and(Value::is_array) && config.contains_key("crop_pct");
    config.contains_key("architecture") && has_preprocessing
}

/// Whether the folder's `config.json` has an `architecture`, but is not timm's.
pub(super) fn has_unrelated_config(folder: &Path) -> bool {
    matches!(object(folder, "config.json"), Ok(Some(config)) if config.contains_key("architecture") && !is_of_timm(&config))
}

/// `None` if there is no such file.
fn object(folder: &Path, name: &str) -> anyhow::Result<Option<Object>> {
    let path = folder.join(name);
    if path.symlink_metadata().is_err() {
        return Ok(None);
    }
    let bytes = local_files::read(&path, BYTES_MAX)?;
    ensure!(
        !bytes.starts_with(b"version https://git-lfs"),
        "{name} is only a pointer; run `git lfs pull`"
    );
    // Windows' editors write a byte order mark, and Python writes numbers that JSON lacks.
    let text = imgcalc_data::class_names::decoded(name, bytes)?;
    let text = [": NaN", ": Infinity", ": -Infinity"]
        .iter()
        .fold(text, |text, word| text.replace(word, ": null"));
    serde_json::from_str(&text)
        .map(Some)
        .with_context(|| format!("{name} is not a JSON object"))
}

fn processor_file(folder: &Path) -> anyhow::Result<Option<Object>> {
    match object(folder, "processor_config.json")?.and_then(|mut all| all.shift_remove("image_processor")) {
        Some(Value::Object(saved)) => Ok(Some(saved)),
        Some(other) => bail!("processor_config.json has the image processor {other}"),
        None => object(folder, "preprocessor_config.json"),
    }
}

/// The names of the classes, and what the outputs would not show.
fn answers(config: &Object) -> Value {
    let text = |key: &str| config.get(key).and_then(Value::as_str).unwrap_or_default();
    let architecture = config
        .get("architectures")
        .and_then(|all| all[0].as_str())
        .unwrap_or_default();
    let task = architecture.rsplit_once("For").map(|(_, task)| task);
    let task = task.filter(|task| task.starts_with(char::is_uppercase));
    let detects = task == Some("ObjectDetection");
    let is_backbone = architecture.ends_with("Model") || architecture.ends_with("ModelWithProjection");
    let generates = ["EncoderDecoderModel", "LMHeadModel"]
        .iter()
        .any(|end| architecture.ends_with(end));
    let mut stated = match task {
        Some("SemanticSegmentation") => json!({"kind": "segmenter", "logits": true}),
        Some("DepthEstimation" | "PoseEstimation") => return json!({"kind": "numbers"}),
        _ if generates
            || architecture.starts_with("Sam") && is_backbone
            || detects && config.contains_key("text_config")
            || task.is_some_and(|task| {
                !task.starts_with("ImageClassification") && !PLAIN_TASKS.contains(&task)
            }) =>
        {
            let known = "image classification, regression, embeddings, object detection, semantic segmentation, depth and pose";
            json!({"refused": format!("the answers of a {architecture} cannot be judged; the known tasks are {known}")})
        }
        // A backbone keeps the `problem_type` of the classifier that it was taken from.
        _ if detects || is_backbone => json!({}),
        _ => match text("problem_type") {
            "multi_label_classification" => json!({"kind": "labels", "logits": true}),
            "regression" => json!({"kind": "numbers"}),
            _ => json!({}),
        },
    };
    let listed = [
        config.get("id2label"),
        config.get("label_names"),
        config.get("pretrained_cfg").map(|own| &own["label_names"]),
    ];
    let name = |name: &Value| name.as_str().map_or_else(|| name.to_string(), String::from);
    let names: Vec<String> = match listed.into_iter().flatten().find(|names| !names.is_null()) {
        Some(Value::Array(names)) => names.iter().map(name).collect(),
        Some(Value::Object(names)) => {
            let by_id = |id: usize| names.get(&id.to_string()).map(name);
            let count = names
                .keys()
                .map(|id| id.parse::<usize>().unwrap_or(CLASSES_MAX).saturating_add(1))
                .max()
                .unwrap_or(0);
            if (detects || text("model_type").contains("detr"))
                && (names.len() + 1..=CLASSES_MAX).contains(&count)
            {
                stated["names_by_id"] = (0..count).map(|id| by_id(id).unwrap_or_default()).collect();
            }
            (0..names.len())
                .map(|id| by_id(id).unwrap_or_else(|| id.to_string()))
                .collect()
        }
        _ => Vec::new(),
    };
    // transformers makes these up.
    if !names.iter().all(|name| {
        name.strip_prefix("LABEL_")
            .is_some_and(|number| number.parse::<u32>().is_ok())
    }) {
        stated["names"] = names.into();
    }
    stated
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_architecture_alone_does_not_get_the_preprocessing_of_timm() {
        let folder = tempfile::tempdir().unwrap();
        let read = |config: Value| {
            std::fs::write(folder.path().join("config.json"), config.to_string()).unwrap();
            let saved = Saved::read(folder.path(), &Settings::default());
            assert!(saved.problems.is_empty(), "{config}");
            (has_unrelated_config(folder.path()), saved.stated)
        };
        let unrelated = json!({"architecture": "ours", "model_type": "classifier", "input_size": 32});
        assert_eq!(read(unrelated.clone()), (true, Object::new()));
        for timm in [
            json!({"architecture": "resnet18", "pretrained_cfg": {}}),
            json!({"architecture": "resnet18", "input_size": [3, 32, 32], "crop_pct": 1.0}),
        ] {
            let (is_unrelated, stated) = read(timm);
            assert!(!is_unrelated && stated.contains_key("mean"));
        }

        let processor = json!({"image_processor_type": "ViTImageProcessor", "size": 32});
        std::fs::write(
            folder.path().join("preprocessor_config.json"),
            processor.to_string(),
        )
        .unwrap();
        assert_eq!(read(unrelated).1, read(json!({"model_type": "vit"})).1);
    }
}
