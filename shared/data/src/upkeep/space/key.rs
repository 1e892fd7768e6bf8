//! Which kind of object a key belongs to. The user may keep other files in a base, so the kinds that `gc` deletes need the
//! exact shape that this program writes. Anything among the names and notes is read, because a newer release may have put it there.

use super::{SCRATCH, notes};
use crate::base::{attempts, is_unfinished, lease};
use crate::dataset::{named_format, record};
use crate::files::shape::{is_digest, is_hex, is_number, is_row_group};
use crate::import;
use imgcalc_codec::column;
use imgcalc_shared::dataset::{is_name, manifest_key, name_key};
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
    /// A version of the record of a dataset, a lease, or anything that a conversion keeps.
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
        let Some((target, number)) = key.rsplit_once('#').filter(|_| is_unfinished(key)) else {
            return Key::of_finished(key);
        };
        let kind = Key::of_finished(target);
        let is_own = match kind {
            // A file that a conversion has copied may have any name.
            Key::Record if target.starts_with(record::CONVERSIONS) => return kind,
            // What an attempt is writing right now is needed as much as what it has written.
            Key::Attempt(..) if is_number(number, 1) => return kind,
            Key::DatasetName | Key::ScriptName | Key::ModelName | Key::WeightsName => {
                target.rsplit('/').next().is_some_and(is_name)
            }
            Key::Note => notes::is_key(target),
            kind => kind != Key::Unknown,
        };
        if is_own && is_number(number, 1) {
            Key::Scratch
        } else {
            Key::Unknown
        }
    }

    fn of_finished(key: &str) -> Key<'_> {
        let (folder, name) = key.rsplit_once('/').unwrap_or(("", key));
        let below = |parent: &str| key.strip_prefix(parent).is_some_and(|rest| rest.starts_with('/'));
        // The digest in the name of a file or folder, if `make` gives this key for it.
        let digest = |text: &str, make: fn(&Digest) -> String| {
            let digest: Option<Digest> = text.split('.').next().and_then(|digest| digest.parse().ok());
            digest.filter(|digest| make(digest) == key)
        };
        let parent = folder.rsplit('/').next().unwrap_or_default();
        if let Some((task, token, name)) = attempts::parse(key) {
            Key::Attempt(task, token, name)
        } else if key == name_key(name) {
            Key::DatasetName
        } else if folder == SCRIPT_NAMES {
            Key::ScriptName
        } else if folder == MODEL_NAMES {
            Key::ModelName
        } else if folder == WEIGHTS_NAMES {
            Key::WeightsName
        } else if lease::is_key(key) || below(record::CONVERSIONS) || record::parse_key(key).is_some() {
            Key::Record
        } else if key == record::GUARD {
            Key::Guard
        } else if below(notes::FOLDER) {
            Key::Note
        } else if folder == import::CONTENT && is_digest(name) {
            Key::Content
        } else if folder.rsplit_once('/') == Some((import::RECORDS, parent))
            && is_digest(parent)
            && is_row_group(name)
        {
            Key::Import(folder)
        } else if (folder == SCRATCH && is_measured(name)) || (folder == "probes" && is_hex(name, 16..=16)) {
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

/// Whether a measurement gives this name to a temporary object.
fn is_measured(name: &str) -> bool {
    let [nanoseconds, process, count, what] = Vec::from_iter(name.split('-'))[..] else {
        return false;
    };
    is_hex(nanoseconds, 16..=16)
        && is_hex(process, 1..=8)
        && is_hex(count, 1..=16)
        && (what == "columns" || is_number(what.strip_suffix(".ic").unwrap_or(what), 1))
}

fn columns(key: &str) -> Option<(Digest, Format)> {
    let (folder, name) = key.rsplit_once('/')?;
    let (of_dataset, stored) = folder.rsplit_once('/')?;
    let dataset: Digest = of_dataset.rsplit('/').next()?.parse().ok()?;
    let format: Format = stored.parse().ok()?;
    let is_column = match Vec::from_iter(name.rsplitn(3, '-'))[..] {
        [end, start, group] => is_row_group(group) && is_number(start, 1) && is_number(end, 1),
        _ => is_row_group(name),
    };
    (is_column && of_dataset == column::folder(&dataset) && format.to_string() == stored)
        .then_some((dataset, format))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_of_key_is_recognised_and_others_are_unknown() {
        let digest = Digest::of(b"x");
        let task = TaskId(digest);
        let format: Format = "1x1-b8-k6-q50".parse().unwrap();
        let record = format!("{}/{digest}", import::RECORDS);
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
                attempts::key(task, 7, "checkpoint-1-2.safetensors#1"),
                Key::Attempt(task, 7, "checkpoint-1-2.safetensors"),
            ),
            (format!("{SCRATCH}/18f5a3c29d4e7b10-2f-0-columns"), Key::Scratch),
            (format!("{SCRATCH}/18f5a3c29d4e7b10-2f-a-7.ic#1"), Key::Scratch),
            (
                column::key(&digest, format, 0) + "-0-12",
                Key::Columns(digest, format),
            ),
            (format!("datasets/{digest}/records/pets/0000000001"), Key::Record),
            ("builds/pets-12345678/1f#1".into(), Key::Scratch),
            ("builds/pets-12345678/1f".into(), Key::Note),
            (format!("{}#12", name_key("pets")), Key::Scratch),
        ];
        for (text, key) in &keys {
            assert_eq!(Key::of(text), *key, "{text}");
            let is_read = matches!(
                key,
                Key::DatasetName | Key::ScriptName | Key::WeightsName | Key::Note
            );
            for end in [" (copy)#1", "/take#2", "#01"] {
                assert_eq!(Key::of(&format!("{text}{end}")), Key::Unknown, "{text}{end}");
            }
            for end in ["~", "/1"].iter().filter(|_| !is_read && !text.contains('#')) {
                assert_eq!(Key::of(&format!("{text}{end}")), Key::Unknown, "{text}{end}");
            }
        }
        for text in [
            "",
            "notes.txt",
            "datasets/readme",
            "columns/x/y/rg-00000",
            "scratchy/x",
            "scratch/2024-01-31-1",
            "tasks/x/attempt-1/y",
        ] {
            assert_eq!(Key::of(text), Key::Unknown, "{text}");
        }
    }
}
