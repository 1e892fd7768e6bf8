//! What must change in the user's own code before it can read converted images. The indented lines are Python.

use crate::target::Target;
use imgcalc_coordinator::view::BuildView;
use imgcalc_planning::build::Build;
use imgcalc_planning::confirm::result::{Confirmation, Winner};
use imgcalc_program::printable;
use imgcalc_shared::format::Size;
use imgcalc_shared::task::{Codec, Encoding, FileType, Files, Storage};

const ENLARGED: &str =
    "The loader interpolates this format's small pictures. The test used `Codebook.decode_image`.";

const WEBP_IN_FOLDERS: &str = r#"timm finds WebP files only after:
  timm.data.add_img_extensions(".webp")"#;

const AVIF_IN_FOLDERS: &str = r#"AVIF needs Pillow 11.3. ImageFolder, timm and load_dataset("imagefolder") find it only after:
  torchvision.datasets.folder.IMG_EXTENSIONS += (".avif",)
  timm.data.add_img_extensions(".avif")
  datasets.packaged_modules.imagefolder.IMAGE_EXTENSIONS.append(".avif")
decode_image cannot read AVIF, even where a table made the files keep their old extensions. Use:
  image = torchvision.transforms.functional.pil_to_tensor(PIL.Image.open(path))"#;

/// For the result of a conversion, in the place `out`. `name` is that of a format's dataset. Empty if nothing must change.
pub fn changes(build: &Build, storage: Storage, out: &str, name: &str, is_shards: bool) -> String {
    match storage {
        Storage::Format(_) => {
            let is_enlarged = build.model().is_some() && storage.input().area_share(build.size) < 1.0;
            // A conversion names the format after the build.
            joined([
                Some(loader(build, [out, name, &build.name])),
                is_enlarged.then(|| ENLARGED.into()),
            ])
        }
        Storage::Files(Files::Encoded(encoding)) => {
            let finding = if is_shards { in_shards } else { in_folders };
            joined([resizing(build, encoding), finding(encoding.codec)])
        }
        Storage::Files(Files::Source | Files::SourceScaled) => String::new(),
    }
}

/// For the conversion to `out` that an answer suggests. A build does not know whether its source has shards.
pub fn for_answer(build: &Build, found: &Confirmation, out: &str) -> String {
    if found.winner == Winner::Reference || found.is_useless() {
        return String::new();
    }
    let storage = found.featured().name;
    let unusual = storage
        .input()
        .codec()
        .filter(|&codec| in_folders(codec).is_some());
    let changes = changes(build, storage, out, &build.name, false);
    joined([Some(changes), unusual.and_then(in_shards)])
}

/// One line of Python that runs a package.
pub fn predictor(package: &str) -> String {
    format!(
        r#"answers = imgcalc.Predictor({}).predict(["photo.jpg"])"#,
        literal(package)
    )
}

/// The `--out` to suggest. The base is the only place that all workers of a group are sure to reach.
pub fn suggested_out(build: &Build, target: &Target) -> String {
    if target.is_local() {
        format!("{}-converted", build.name)
    } else {
        format!("{}/converted/{}", build.base, build.name)
    }
}

fn joined(parts: [Option<String>; 2]) -> String {
    Vec::from_iter(parts.into_iter().flatten()).join("\n")
}

fn loader(build: &Build, arguments: [&str; 3]) -> String {
    let [out, name, format] = arguments.map(literal);
    let start = format!("  loader = imgcalc.Loader({out}, {name},\n      format={format}, batch_size=256");
    let Some(setup) = build.model() else {
        return format!("To train on the format, replace your DataLoader:\n{start})");
    };
    let model = &setup.model;
    let whole = model.whole.filter(|_| !model.via_input);
    let Size { height, width } = whole.unwrap_or(model.size);
    let rest = if whole.is_some() {
        "preprocess its pictures as before"
    } else {
        "normalise its pictures, but do not resize or crop"
    };
    format!(
        "To read the format, replace your DataLoader, and {rest}:\n{start}, size=({height}, {width}), dtype=torch.uint8)"
    )
}

fn resizing(build: &Build, encoding: Encoding) -> Option<String> {
    let is_scaled = encoding.divisor > 1;
    let (why, Size { height, width }) = match build.model().map(|setup| &setup.model) {
        Some(model) => {
            let crops_again = model.resize.frame.steps(model.size, model.size).scaled != model.size;
            (model.files_store_input() && (crops_again || is_scaled))
                .then_some(("The files hold only the model's input", model.size))?
        }
        None => is_scaled.then_some((
            "The net runs at the size of the files",
            encoding.rounded_up(build.size),
        ))?,
    };
    // A model gets enlarged files. A trained net has seen images that were shrunk with the filter of its files.
    let filter = if build.model().is_some() {
        "BICUBIC"
    } else if encoding.is_sharp {
        "LANCZOS"
    } else {
        "BILINEAR"
    };
    Some(format!(
        "{why}, so replace your resizing, cropping and padding with:\n  resize = torchvision.transforms.Resize(({height}, {width}), PIL.Image.{filter})"
    ))
}

fn in_folders(codec: Codec) -> Option<String> {
    match codec.facts().file_type? {
        FileType::Webp => Some(WEBP_IN_FOLDERS.into()),
        FileType::Avif => Some(AVIF_IN_FOLDERS.into()),
        FileType::Jpeg | FileType::Png => None,
    }
}

fn in_shards(codec: Codec) -> Option<String> {
    let field = codec.extension()?;
    if field == "jpg" {
        return Some(
            "In shards, a field such as `png` becomes `jpg`, unless a table names the images.".into(),
        );
    }
    Some(format!(
        r#"In shards, the field `jpg` becomes `{field}`, unless a table names the images. To get it back:
  shards = shards.rename(jpg="{field}")  # WebDataset, before .decode("pil")
  rows = rows.rename_column("{field}", "jpg").cast_column("jpg", datasets.Image())  # Hugging Face"#
    ))
}

/// A string of Python that is also safe to print.
pub fn literal(text: &str) -> String {
    let escaped = text.chars().map(|letter| {
        let own = letter.to_string();
        if matches!(letter, '"' | '\\') {
            format!("\\{letter}")
        } else if letter.is_control() || printable(&own) != own {
            format!("\\U{:08x}", u32::from(letter))
        } else {
            own
        }
    });
    format!("\"{}\"", String::from_iter(escaped))
}

/// The commands that act on a confirmation, each with its purpose. `source` is the source and then its options, each quoted for a shell.
pub fn next_steps(
    view: &BuildView,
    found: &Confirmation,
    source: &[String],
    target: &Target,
) -> Vec<(&'static str, String)> {
    let storage = found.used().name;
    let id = &view.id;
    let flag = target.flag();
    if found.is_useless() {
        return Vec::new();
    }
    if let Some(guess) = found
        .best_guess
        .filter(|_| found.joint.is_some() && found.winner == Winner::Reference)
    {
        let option = guess.name.format().map_or("files", |_| "format");
        return vec![(
            "package the best guess",
            format!("imgcalc deploy {id} --{option} {}{flag}", guess.name),
        )];
    }
    let files = if storage.format().is_some() || found.is_within_time() {
        String::new()
    } else {
        format!(" --files {storage}")
    };
    let package = ("package it", format!("imgcalc deploy {id}{files}{flag}"));
    if found.winner == Winner::Reference {
        return Vec::from_iter(found.recipes.is_some().then_some(package));
    }
    let is_unlabelled = found
        .model
        .as_ref()
        .is_some_and(|model| !model.labelled || model.model.needs_boxes())
        && storage.format().is_some()
        && source.len() == 1;
    let source = source.join(" ");
    let labels = if is_unlabelled { " --no-labels" } else { "" };
    let out = suggested_out(&view.build, target);
    let convert = (
        "convert images",
        format!("imgcalc convert {source}{labels} --like {id} --out {out}{flag}"),
    );
    let has_package = storage.format().is_some()
        || view.build.net.detector().is_some()
        || found.model.is_some()
        || found.recipes.is_some();
    let steps = [
        has_package.then_some(package),
        (!keeps_files(found)).then_some(convert),
    ];
    steps.into_iter().flatten().collect()
}

/// Whether the user's files meet the time limit as they are, and converting them would save no bytes.
pub(super) fn keeps_files(found: &Confirmation) -> bool {
    let used = found.used();
    let timed = found.joint.as_ref().zip(used.on_source_us);
    found.is_within_time()
        && used.bytes >= found.reference.bytes
        && timed.is_some_and(|(joint, us)| joint.admits(us))
}

#[cfg(test)]
mod tests {
    use super::*;
    use imgcalc_planning::methods::model::ModelSetup;
    use imgcalc_planning::testing;
    use serde_json::json;

    fn for_model(resize: &str, whole_files: bool) -> Build {
        let build = testing::build();
        let model = json!({
            "digest": build.dataset, "kind": "classifier", "outputs": [], "size": Size { height: 32, width: 24 }, "channels": 3,
            "resize": resize, "bgr": false, "mean": [0, 0, 0], "std": [1, 1, 1], "threshold": 0.5, "whole_files": whole_files,
        });
        let setup = json!({"model": model, "names": [], "width": 2, "assumed": [], "outputs": [], "block": 8, "first_tested": 4});
        build.with(serde_json::from_value::<ModelSetup>(setup).unwrap())
    }

    #[test]
    fn there_are_lines_only_where_code_must_change() {
        let trained = testing::build();
        let whole = for_model("crop-40:bilinear", true);
        let cropped = for_model("crop-40:bilinear", false);
        let stretched = for_model("stretch:bilinear", false);
        for (build, files, is_shards, expected) in [
            (&trained, "jpeg-75", false, ""),
            (&whole, "jpeg-75/2", false, ""),
            (&stretched, "png", false, ""),
            (&trained, "jpeg-75/2", false, "Resize("),
            (&stretched, "png/2", false, "Resize((32, 24)"),
            (&cropped, "jpeg-75", false, "Resize((32, 24)"),
            (&trained, "webp-75", false, "add_img_extensions(\".webp\")"),
            (&whole, "avif444-50", false, "decode_image cannot"),
            (&cropped, "avif-50", true, "rename(jpg=\"avif\")"),
        ] {
            let text = changes(build, Storage::Files(files.parse().unwrap()), "", "", is_shards);
            assert!(
                text.contains(expected) && text.is_empty() == expected.is_empty(),
                "{files}: {text}"
            );
            assert!(text.lines().all(|line| line.len() <= 100), "{text}");
        }
    }

    #[test]
    fn a_place_stays_text() {
        assert_eq!(
            literal("é\\\"); exit()\n\u{1b}\u{202e}"),
            r#""é\\\"); exit()\U0000000a\U0000001b\U0000202e""#
        );
    }
}
