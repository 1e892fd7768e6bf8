//! Gets a model as one ONNX file, and reads what its metadata says.

use crate::python;
use anyhow::{Context, ensure};
use bytes::Bytes;
use imgcalc_data::{Base, hub, local_files, nets};
use imgcalc_host::model::ModelSession;
use imgcalc_program::{note, printable_path};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::fit::{Filter, Frame};
use imgcalc_shared::format::Size;
use imgcalc_shared::model::{Kind, MODEL_BYTES_MAX, Settings, Source};
use serde::Deserialize;
use std::path::Path;

/// The entry that `worker/export/unchanged.py` adds.
const KEY: &str = "imgcalc-model";
/// How the entry starts by which an array refers to another file.
const EXTERNAL: &[u8] = b"\x0a\x08location\x12";

#[derive(Default, Deserialize)]
pub(super) struct Stated {
    #[serde(flatten)]
    pub(super) settings: Settings,
    /// What the model's library makes of the test picture.
    pub(super) expected: Option<Vec<f32>>,
}

/// The file, and a digest of what it was made from. What the base has under this name from the same origin is not converted again.
pub(super) fn load(base: &Base, source: &Source) -> anyhow::Result<(Bytes, Digest)> {
    let place = &source.place;
    let is_file = place.exists()
        || place
            .extension()
            .is_some_and(|end| end.eq_ignore_ascii_case("onnx"));
    if !place.is_dir() && (is_file || !place.to_str().is_some_and(hub::is_model)) {
        return Ok((read(place)?.into(), Digest::of(b"")));
    }
    let files = std::fs::read_dir(place).into_iter().flatten().flatten();
    let mut stamps = Vec::from_iter(files.filter_map(|file| {
        let found = file.path().metadata().ok().filter(|found| found.is_file())?;
        Some((file.file_name(), found.len(), found.modified().ok()))
    }));
    stamps.sort();
    let origin = Digest::of(format!("{place:?} {stamps:?}").as_bytes());
    if let Ok(facts) = nets::model_by_name(base, &source.name)
        && facts.origin == origin
        && let Ok(bytes) = nets::load_model(base, &facts.model.digest)
    {
        return Ok((bytes, origin));
    }
    note!(
        "loading {} and converting it to ONNX, once",
        printable_path(place)
    );
    Ok((python::as_onnx(place)?.into(), origin))
}

fn read(path: &Path) -> anyhow::Result<Vec<u8>> {
    let mut bytes = local_files::read(path, MODEL_BYTES_MAX)?;
    ensure!(
        !bytes.starts_with(b"version https://git-lfs"),
        "it is only a pointer to the model; run `git lfs pull`"
    );
    // Every ONNX file starts with its version.
    ensure!(
        bytes.starts_with(&[0x08]),
        "it is not an ONNX file; export it with torch.onnx.export, or give the folder that timm or transformers has saved"
    );
    if memchr::memmem::find(&bytes, EXTERNAL).is_some() {
        bytes =
            python::inline(path).context("its weights are in other files, which cannot be joined with it")?;
    }
    // On the Hub, exports lie in a folder `onnx` beside the settings.
    let path = std::path::absolute(path)?;
    let folders = if path.parent().is_some_and(|folder| folder.ends_with("onnx")) {
        2
    } else {
        1
    };
    if let Some(folder) = path
        .ancestors()
        .skip(1)
        .take(folders)
        .find(|folder| has_settings(folder))
    {
        match python::describe(folder) {
            Ok(entry) => {
                note!("using the settings in {}", printable_path(folder));
                bytes.extend(entry);
            }
            Err(why) => note!(
                "warning: the settings in {} are not used: {why}",
                printable_path(folder)
            ),
        }
    }
    Ok(bytes)
}

fn has_settings(folder: &Path) -> bool {
    let config = std::fs::read_to_string(folder.join("config.json")).unwrap_or_default();
    folder.join("preprocessor_config.json").is_file()
        || ["\"model_type\"", "\"pretrained_cfg\""]
            .iter()
            .any(|key| config.contains(key))
}

pub(super) fn stated(session: &ModelSession) -> anyhow::Result<Stated> {
    ensure!(
        session.metadata("imgcalc").is_none(),
        "it is a package from `imgcalc deploy`; give the model that it was made from"
    );
    if let Some(text) = session.metadata(KEY) {
        return serde_json::from_str(&text).context("its settings are not understood");
    }
    let names = session
        .metadata("names")
        .map(|text| quoted(&text))
        .filter(|names| !names.is_empty());
    let settings = Settings {
        names,
        ..Settings::default()
    };
    // Ultralytics writes these two, and always prepares images in the same way.
    let Some((task, sides)) = session.metadata("task").zip(session.metadata("imgsz")) else {
        return Ok(Stated {
            settings,
            expected: None,
        });
    };
    ensure!(
        ["detect", "classify"].contains(&&*task),
        "its task is {task:?}, but only those that detect or classify are supported"
    );
    let [height, width]: [u16; 2] = serde_json::from_str(&sides).context("its `imgsz` is not understood")?;
    let detects = task == "detect";
    let settings = Settings {
        kind: (!detects).then_some(Kind::Classifier),
        size: Some(Size {
            height: height.into(),
            width: width.into(),
        }),
        resize: Some(if detects {
            Frame::Letterbox
        } else {
            Frame::Crop(height)
        }),
        filter: Some(if detects { Filter::OpenCv } else { Filter::Bilinear }),
        mean: Some([0.0; 3]),
        std: Some([1.0; 3]),
        ..settings
    };
    Ok(Stated {
        settings,
        expected: None,
    })
}

/// The values in a list or a dictionary of strings as Python prints it, such as `{0: 'cat', 1: "lady's slipper"}`.
fn quoted(mut text: &str) -> Vec<String> {
    let mut names = Vec::new();
    while let Some(start) = text.find(['\'', '"'])
        && let Some((name, rest)) = text[start + 1..].split_once(&text[start..=start])
    {
        names.extend((!rest.starts_with(':')).then(|| name.into()));
        text = rest;
    }
    names
}
