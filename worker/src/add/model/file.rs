//! Gets a model as one ONNX file, and reads what its metadata says.

use super::saved::{Saved, has_unrelated_config};
use crate::python;
use anyhow::{Context, anyhow, bail, ensure};
use bytes::Bytes;
use imgcalc_data::{Base, class_names, hub, local_files, nets};
use imgcalc_infer::model::ModelSession;
use imgcalc_program::{note, printable_path};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::fit::{Filter, Frame};
use imgcalc_shared::format::Size;
use imgcalc_shared::model::{Answer, Kind, MODEL_BYTES_MAX, Parts, Settings, Source};
use imgcalc_shared::package::metadata_entry;
use serde::Deserialize;
use std::path::{Path, PathBuf};

/// The entry that `worker/export/unchanged.py` adds.
pub const KEY: &str = "imgcalc-model";
/// How the entry starts by which an array refers to another file.
const EXTERNAL: &[u8] = b"\x0a\x08location\x12";
/// The heads of Ultralytics whose outputs are known.
const HEADS: &str = "Classify Depth Detect OBB OBB26 Pose Pose26 RTDETRDecoder Segment Segment26 SemanticSegment \
    v10Detect WorldDetect YOLOEDetect YOLOESegment YOLOESegment26";

#[derive(Default, Deserialize)]
pub(super) struct Stated {
    #[serde(flatten)]
    pub(super) settings: Settings,
    /// What the model's library makes of the test picture.
    pub(super) expected: Option<Vec<f32>>,
    /// Its two kinds are told apart by their outputs.
    #[serde(skip)]
    pub(super) is_rtdetr: bool,
    /// Why its architecture cannot be judged.
    refused: Option<String>,
    /// Whether capitals or punctuation had to be taken out of its prompts.
    #[serde(default)]
    pub(super) has_rewritten_prompts: bool,
    /// Whether it is CLIP, whose logits mean something only beside each other.
    #[serde(default)]
    lacks_own_scores: bool,
    /// Whether [`Saved`] has read its settings, which version 0.4 would have ignored.
    #[serde(default)]
    pub(super) is_read_here: bool,
}

impl Stated {
    /// Refuses a kind that would miss changes of what the files say that the model answers.
    pub(super) fn check(&self, given: &Settings) -> anyhow::Result<()> {
        if let Some(why) = self.refused.as_ref().filter(|_| given.kind.is_none()) {
            bail!("{why}");
        }
        ensure!(
            !(given.own_scores && self.lacks_own_scores),
            "CLIP only compares prompts, and has no score for a single one; leave --own-scores out, or use SigLIP"
        );
        let own = self.settings.kind.or(self.is_rtdetr.then_some(Kind::Rtdetr));
        let Some((own, kind)) = own.zip(given.kind) else {
            return Ok(());
        };
        // Libraries call many things classifiers or embedders, a second output can mean something else, and numbers miss nothing.
        let is_allowed = given.output.is_some()
            || kind == own
            || kind == Kind::Numbers
            || match own.facts().answer {
                Answer::Class | Answer::Neighbour => true,
                Answer::Objects => !self.is_rtdetr || kind == Kind::RtdetrScores,
                Answer::Labels => {
                    kind == Kind::Classifier
                        && self.settings.names.as_ref().is_some_and(|names| names.len() == 1)
                }
                Answer::Numbers | Answer::Regions | Answer::Text => false,
            };
        ensure!(
            is_allowed,
            "its files say that its kind is {}, not {}; leave the option out",
            own.name(),
            kind.name()
        );
        Ok(())
    }
}

/// The file, and a digest of what it was made from. What the base has under this name from the same origin is not converted again.
pub(super) fn load(base: &Base, source: &Source) -> anyhow::Result<(Bytes, Digest)> {
    let place = &source.place;
    let prompts = &source.settings.prompts;
    let is_file = place.exists()
        || place
            .extension()
            .is_some_and(|end| end.eq_ignore_ascii_case("onnx"));
    if !place.is_dir() && (is_file || !place.to_str().is_some_and(hub::is_model)) {
        ensure!(
            prompts.is_empty(),
            "--prompts needs the folder or the name on the Hub of a CLIP or SigLIP model, which has its tokenizer; an ONNX file does not"
        );
        return read(place, base, source);
    }
    let exports = exports_in(place);
    let has_weights =
        |entry: std::fs::DirEntry| local_files::has_extension(&entry.path(), &["safetensors", "bin"]);
    if prompts.is_empty() && !exports.is_empty() && !std::fs::read_dir(place)?.flatten().any(has_weights) {
        let file = chosen_export(&exports)?;
        note!("using {}", printable_path(file));
        return read(file, base, source);
    }
    let files = std::fs::read_dir(place).into_iter().flatten().flatten();
    let mut stamps = Vec::from_iter(files.filter_map(|file| {
        let found = file.path().metadata().ok().filter(|found| found.is_file())?;
        Some((file.file_name(), found.len(), found.modified().ok()))
    }));
    anyhow::ensure!(
        !place.is_dir() || !stamps.is_empty(),
        "the folder {} has no files; give an ONNX file, or the folder that holds the model's config.json",
        printable_path(place)
    );
    stamps.sort();
    let mut origin = Digest::of(format!("{place:?} {stamps:?}").as_bytes());
    if !prompts.is_empty() {
        origin = Digest::of_value(&(origin, prompts));
    }
    // Version 0.4 gave the tokenizer every prompt as it was typed, so its conversions of such prompts may be wrong.
    let earlier_origin = origin;
    if !prompts.iter().flatten().all(|prompt| is_plain(prompt)) {
        origin = Digest::of_value(&(origin, "prepared prompts"));
    }
    if let Ok(facts) = nets::model_by_name(base, &source.name)
        && [origin, earlier_origin].contains(&facts.origin)
        && let Ok(bytes) = nets::load_model(base, &facts.model.digest)
    {
        if facts.origin == origin {
            return Ok((bytes, origin));
        }
        match python::rewrites_prompts(place, prompts) {
            Ok(true) => {}
            Ok(false) => return Ok((bytes, origin)),
            Err(why) => {
                note!(
                    "warning: if this is a SigLIP 2 model, an earlier version has prepared its prompts wrongly. That cannot be checked: {why:#}"
                );
                return Ok((bytes, earlier_origin));
            }
        }
    }
    note!(
        "loading {} and converting it to ONNX, once",
        printable_path(place)
    );
    match (python::as_onnx(place, prompts), chosen_export(&exports)) {
        (Err(why), Ok(file)) if prompts.is_empty() => {
            note!(
                "it cannot be converted, so {} is used: {why:#}",
                printable_path(file)
            );
            read(file, base, source)
        }
        (converted, _) => Ok((converted?.into(), origin)),
    }
}

/// The ONNX files in a folder, or in its subfolder `onnx` as on the Hub.
fn exports_in(folder: &Path) -> Vec<PathBuf> {
    let entries = [folder, &folder.join("onnx")]
        .map(std::fs::read_dir)
        .into_iter()
        .flatten()
        .flatten()
        .flatten();
    let is_hidden = |entry: &std::fs::DirEntry| entry.file_name().as_encoded_bytes().starts_with(b".");
    let paths = entries
        .filter(|entry| !is_hidden(entry))
        .map(|entry| entry.path());
    let mut files = Vec::from_iter(paths.filter(|path| local_files::has_extension(path, &["onnx"])));
    files.sort();
    files
}

/// The only one, or the one that is not quantised.
fn chosen_export(files: &[PathBuf]) -> anyhow::Result<&PathBuf> {
    let usual = files
        .iter()
        .find(|file| files.len() == 1 || file.ends_with("model.onnx"));
    usual.with_context(|| {
        let names = Vec::from_iter(files.iter().take(8).map(|file| printable_path(file)));
        format!(
            "it holds several ONNX files; give one of them: {}",
            names.join(", ")
        )
    })
}

/// Whether it has only words in lower case, with single spaces between them.
fn is_plain(prompt: &str) -> bool {
    prompt == prompt.to_lowercase()
        && prompt
            .split(' ')
            .all(|word| !word.is_empty() && word.chars().all(char::is_alphanumeric))
}

/// An ONNX file, with the settings beside it.
fn read(path: &Path, base: &Base, source: &Source) -> anyhow::Result<(Bytes, Digest)> {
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
    let mut origin = Digest::of(b"");
    let Some(folder) = path
        .ancestors()
        .skip(1)
        .take(folders)
        .find(|folder| has_settings(folder))
    else {
        return Ok((bytes.into(), origin));
    };
    let shown = printable_path(folder);
    // Where the libraries are installed, they also show what their code does beyond its settings.
    let is_unrelated = has_unrelated_config(folder);
    let mut entry = if is_unrelated {
        Err(anyhow!(
            "it would take config.json for timm's, because of its `architecture`"
        ))
    } else {
        python::describe(folder)
    };
    if let Err(why) = &entry {
        origin = Digest::of(&bytes);
        let Saved { mut stated, problems } = Saved::read(folder, &source.settings);
        if let Some((problem, _)) = problems.first() {
            let options = Vec::from_iter(problems.iter().map(|(_, options)| *options)).join(", ");
            let is_begun = nets::model_by_name(base, &source.name)
                .is_ok_and(|known| known.model.digest == origin && known.origin != origin);
            ensure!(
                is_begun,
                "the settings in {shown} cannot be read: {problem:#}. Replace them with {options}. The model's own library did not read them \
                 either: {why:#}"
            );
            note!("warning: the settings in {shown} are not used, as when this work began: {problem:#}");
            return Ok((bytes.into(), Digest::of(b"")));
        }
        if is_unrelated && stated.is_empty() {
            return Ok(without_settings(bytes, base, source, &shown));
        }
        stated.insert("is_read_here".into(), true.into());
        entry = Ok(metadata_entry(KEY, serde_json::to_string(&stated)?));
    }
    note!("using the settings in {shown}");
    bytes.extend(entry?);
    Ok((bytes.into(), origin))
}

/// An ONNX file beside an unrelated `config.json`. Earlier releases gave it the defaults of timm, and their work continues with those.
fn without_settings(bytes: Vec<u8>, base: &Base, source: &Source, folder: &str) -> (Bytes, Digest) {
    if let Ok(known) = nets::model_by_name(base, &source.name)
        && let Ok(stored) = nets::load_model(base, &known.model.digest)
        && stored.len() > bytes.len()
        && stored.starts_with(&bytes)
    {
        note!(
            "warning: the config.json in {folder} is not timm's, but the model keeps the preprocessing with which this work began; \
             move that file away to start without it"
        );
        return (stored, known.origin);
    }
    note!("the config.json in {folder} has no settings of timm or transformers, and is not used");
    (bytes.into(), Digest::of(b""))
}

fn has_settings(folder: &Path) -> bool {
    let config = std::fs::read_to_string(folder.join("config.json")).unwrap_or_default();
    let processor = std::fs::read_to_string(folder.join("processor_config.json")).unwrap_or_default();
    folder.join("preprocessor_config.json").symlink_metadata().is_ok()
        || processor.contains("\"image_processor\"")
        || ["\"model_type\"", "\"pretrained_cfg\""]
            .iter()
            .any(|key| config.contains(key))
}

/// `size` is the one that the user gives.
pub(super) fn stated(session: &ModelSession, size: Option<Size>) -> anyhow::Result<Stated> {
    ensure!(
        session.metadata("imgcalc").is_none(),
        "it is a package from `imgcalc deploy`; give the model that it was made from"
    );
    if let Some(text) = session.metadata(KEY) {
        return serde_json::from_str(&text).context("its settings are not understood");
    }
    let names = session
        .metadata("names")
        .map(|text| names_in(&text))
        .filter(|names| !names.is_empty());
    let settings = Settings {
        names,
        names_by_id: session
            .metadata("names")
            .and_then(|text| class_names::parse(&text, "").ok()?.by_id),
        ..Settings::default()
    };
    // Ultralytics writes these two, and always prepares images in the same way.
    let Some((task, sides)) = session.metadata("task").zip(session.metadata("imgsz")) else {
        return Ok(Stated {
            settings,
            ..Stated::default()
        });
    };
    let text = |key: &str| session.metadata(key).unwrap_or_default();
    let head = text("head");
    ensure!(
        head.is_empty() || HEADS.split(' ').any(|known| known == head),
        "its head is {head:?}, but only the outputs of these are known: {HEADS}"
    );
    let is_rtdetr = head == "RTDETRDecoder"
        || head.is_empty()
            && text("description")
                .to_lowercase()
                .replace('-', "")
                .contains("rtdetr");
    let (kind, parts) = match &*task {
        "detect" => (None, None),
        "segment" => (None, Some(Parts::Masks)),
        "obb" => (None, Some(Parts::Angle)),
        "pose" => {
            let shape = text("kpt_shape").replace('(', "[").replace(')', "]");
            let (count, each) = serde_json::from_str(&shape).context("its `kpt_shape` is not understood")?;
            (None, Some(Parts::Points(count, each)))
        }
        "classify" => (Some(Kind::Classifier), None),
        "semantic" => (Some(Kind::Segmenter), None),
        "depth" => (Some(Kind::Numbers), None),
        _ => bail!("its task is {task:?}, which is not known here"),
    };
    let [height, width]: [u16; 2] = serde_json::from_str(&sides).context("its `imgsz` is not understood")?;
    let classifies = kind == Some(Kind::Classifier);
    let frame = if is_rtdetr || classifies && height != width {
        Frame::Stretch
    } else if classifies {
        Frame::Crop(height)
    } else if session.input.size.is_none() && text("args").contains("'dynamic': True") {
        let [height, width] = size.map_or([height, width], |size| [size.height as u16, size.width as u16]);
        let stride = text("stride").parse().context("its `stride` is not understood")?;
        Frame::Strided {
            height,
            width,
            stride,
        }
    } else {
        Frame::Letterbox
    };
    let settings = Settings {
        kind,
        parts,
        size: Some(Size {
            height: height.into(),
            width: width.into(),
        }),
        resize: Some(frame),
        filter: Some(if classifies {
            Filter::Bilinear
        } else {
            Filter::OpenCv
        }),
        mean: Some([0.0; 3]),
        std: Some([1.0; 3]),
        ..settings
    };
    Ok(Stated {
        settings,
        is_rtdetr,
        ..Stated::default()
    })
}

/// The names in JSON, or in a list or a dictionary as Python prints it, such as `{0: 'cat', 1: "lady's slipper"}`.
fn names_in(text: &str) -> Vec<String> {
    if serde_json::from_str::<serde_json::Value>(text)
        .is_ok_and(|value| value.is_array() || value.is_object())
        && let Some(names) = class_names::parse(text, "").ok().and_then(|names| names.in_order)
    {
        return names;
    }
    let mut names = Vec::new();
    let mut rest = text.chars();
    while let Some(quote) = rest.find(|letter| ['\'', '"'].contains(letter)) {
        let mut name = String::new();
        while let Some(letter) = rest.next().filter(|letter| *letter != quote) {
            name.extend(if letter == '\\' {
                unescaped(&mut rest)
            } else {
                Some(letter)
            });
        }
        names.extend((!rest.as_str().starts_with(':')).then_some(name));
    }
    names
}

/// Takes what follows a backslash in a string of Python.
fn unescaped(rest: &mut std::str::Chars) -> Option<char> {
    let digits = match rest.next()? {
        'x' => 2,
        'u' => 4,
        'U' => 8,
        'n' => return Some('\n'),
        'r' => return Some('\r'),
        't' => return Some('\t'),
        other => return Some(other),
    };
    char::from_u32(u32::from_str_radix(&rest.take(digits).collect::<String>(), 16).ok()?)
}

#[cfg(test)]
mod tests {
    #[test]
    fn names_in_metadata_keep_their_spelling() {
        for text in [
            r#"{0: '5\' 3"', 1: "a\xa0b\\"}"#,
            r#"{"1": "a\u00a0b\\", "0": "5' 3\""}"#,
        ] {
            assert_eq!(super::names_in(text), ["5' 3\"", "a\u{a0}b\\"]);
        }
    }
}
