//! Which kind of object a key belongs to.

use super::{SCRATCH, notes};
use crate::base::lease::LEASES;
use crate::base::{attempts, is_unfinished};
use crate::dataset::{named_format, record};
use crate::import;
use imgcalc_codec::column;
use imgcalc_shared::dataset::{manifest_key, name_key};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::format::Format;
use imgcalc_shared::model::{MODEL_NAMES, model_key};
use imgcalc_shared::net::{SCRIPT_NAMES, WEIGHTS_NAMES, script_key, weights_file_key};
use imgcalc_shared::task::TaskId;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Key<'k> {
    DatasetName,
    ScriptName,
    ModelName,
    WeightsName,
    Note,
    /// A version of the record of a dataset, or a lease.
    Record,
    /// See [`record::GUARD`].
    Guard,
    Manifest(Digest),
    /// The format that a build stands for in this dataset, or the source that it was imported from.
    About(Digest),
    /// Pixels, labels or kept files of datasets.
    Content,
    /// A record of an import, with the folder of that import.
    Import(&'k str),
    Columns(Digest, Format),
    /// A script or a model.
    Script(Digest),
    Weights(Digest),
    /// Written by an attempt at a task, with its token and the name of the object.
    Attempt(TaskId, u64, &'k str),
    /// A temporary object, or a write that was not finished.
    Scratch,
    Unknown,
}

impl Key<'_> {
    pub(super) fn of(key: &str) -> Key<'_> {
        let (folder, name) = key.rsplit_once('/').unwrap_or(("", key));
        let below = |parent: &str| key.strip_prefix(parent).is_some_and(|rest| rest.starts_with('/'));
        // The digest in the name of a file or folder, if `make` gives this key for it.
        let digest = |text: &str, make: fn(&Digest) -> String| {
            let digest: Option<Digest> = text.split('.').next().and_then(|digest| digest.parse().ok());
            digest.filter(|digest| make(digest) == key)
        };
        let parent = folder.rsplit('/').next().unwrap_or_default();
        // What an attempt is writing right now is needed as much as what it has written.
        if let Some((task, token, name)) = attempts::parse(key) {
            Key::Attempt(task, token, name)
        } else if is_unfinished(key) {
            Key::Scratch
        } else if key == name_key(name) {
            Key::DatasetName
        } else if folder == SCRIPT_NAMES {
            Key::ScriptName
        } else if folder == MODEL_NAMES {
            Key::ModelName
        } else if folder == WEIGHTS_NAMES {
            Key::WeightsName
        } else if below(LEASES) || below(record::CONVERSIONS) || record::parse_key(key).is_some() {
            Key::Record
        } else if key == record::GUARD {
            Key::Guard
        } else if below(notes::FOLDER) {
            Key::Note
        } else if folder == import::CONTENT {
            Key::Content
        } else if below(import::RECORDS) {
            Key::Import(folder)
        } else if below(SCRATCH) {
            Key::Scratch
        } else if let Some(digest) = named_format::dataset_of(key) {
            Key::About(digest)
        } else if let Some(digest) = digest(parent, manifest_key) {
            Key::Manifest(digest)
        } else if let Some(digest) = digest(name, script_key).or_else(|| digest(name, model_key)) {
            Key::Script(digest)
        } else if let Some(digest) = digest(name, weights_file_key) {
            Key::Weights(digest)
        } else if let Some((dataset, format)) = columns(key) {
            Key::Columns(dataset, format)
        } else {
            Key::Unknown
        }
    }
}

fn columns(key: &str) -> Option<(Digest, Format)> {
    let (folder, name) = key.rsplit_once('/')?;
    let (of_dataset, stored) = folder.rsplit_once('/')?;
    let dataset: Digest = of_dataset.rsplit('/').next()?.parse().ok()?;
    let is_column = of_dataset == column::folder(&dataset) && name.starts_with("rg-");
    Some((dataset, stored.parse().ok()?)).filter(|_| is_column)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_of_key_is_recognised_and_others_are_unknown() {
        let digest = Digest::of(b"x");
        let task = TaskId(digest);
        let format: Format = "1x1-b8-k6-q50".parse().unwrap();
        let record = format!("{}/abc", import::RECORDS);
        let keys = [
            (name_key("pets"), Key::DatasetName),
            (format!("{SCRIPT_NAMES}/mine"), Key::ScriptName),
            (format!("{WEIGHTS_NAMES}/mine"), Key::WeightsName),
            (manifest_key(&digest), Key::Manifest(digest)),
            (format!("datasets/{digest}/formats/manifest"), Key::About(digest)),
            (format!("{}/{digest}", import::CONTENT), Key::Content),
            (format!("{record}/rg-00001"), Key::Import(&record)),
            (column::key(&digest, format, 3), Key::Columns(digest, format)),
            (script_key(&digest), Key::Script(digest)),
            (weights_file_key(&digest), Key::Weights(digest)),
            (
                attempts::key(task, 7, "checkpoint-1.safetensors"),
                Key::Attempt(task, 7, "checkpoint-1.safetensors"),
            ),
            (
                attempts::key(task, 7, "weights#1"),
                Key::Attempt(task, 7, "weights#1"),
            ),
            (format!("{SCRATCH}/1-2-columns"), Key::Scratch),
            ("builds/pets-12345678/1f".into(), Key::Note),
            (format!("{}#12", name_key("pets")), Key::Scratch),
        ];
        for (text, key) in &keys {
            assert_eq!(Key::of(text), *key, "{text}");
        }
        for text in [
            "",
            "notes.txt",
            "datasets/readme",
            "columns/x/y/rg-00000",
            "scratchy/x",
            "tasks/x/attempt-1/y",
        ] {
            assert_eq!(Key::of(text), Key::Unknown, "{text}");
        }
    }
}
