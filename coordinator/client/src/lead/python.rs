//! The lines of Python that write and read a model's images. They give the very pixels that `imgcalc_data::files::for_model` gives.

use imgcalc_shared::fit::{Filter, Frame, Resize};
use imgcalc_shared::format::Size;
use imgcalc_shared::model::Model;
use imgcalc_shared::task::{Encoding, Files, Storage};

/// The functions `write` and `read`. `package` is the name of the build, and so needs no quoting.
pub fn lines(model: &Model, storage: Storage, package: &str) -> String {
    let mode = if model.channels == 1 { "L" } else { "RGB" };
    let opened = "image = ImageOps.exif_transpose(Image.open(source))";
    let mut write = match model.white {
        None => vec![format!("{opened}.convert(\"{mode}\")")],
        Some(white) => vec![
            format!("{opened}  # Pillow keeps 16 bits only of grey images"),
            "if image.mode.startswith(\"I\"):".into(),
            format!(
                "    image = Image.fromarray(np.uint8(((np.int64(image) * 255 + {white} // 2) // {white}).clip(0, 255)))"
            ),
            format!("image = image.convert(\"{mode}\")"),
        ],
    };
    let mut read = Vec::new();
    let mut book = String::new();
    if let Storage::Files(Files::Encoded(encoding)) = storage {
        write.extend(to_file(model, encoding));
        read.push(format!("image = Image.open(file).convert(\"{mode}\")"));
        if !model.files_store_input() || encoding.divisor > 1 {
            read.extend(resized(model.reading_files(), model.size));
        }
    } else {
        book = format!(
            "\ncodebook = imgcalc.Codebook(\"{package}.codebook\")  # from `imgcalc deploy`; it also resizes\n"
        );
        write.push("Path(target).write_bytes(codebook.encode(np.asarray(image)))".into());
        read.push("image = Image.fromarray(codebook.decode_image(Path(file).read_bytes()))".into());
        if model.whole.is_some() {
            read.extend(resized(model.reading(), model.size));
        }
    }
    let [mean, std] = [model.mean, model.std]
        .map(|levels| Vec::from_iter(levels[..model.channels.into()].iter().map(|&level| level as f32)));
    read.push(format!(
        "values = (np.atleast_3d(image){} - {mean:?}) / {std:?}",
        if model.bgr { "[..., ::-1]" } else { "" }
    ));
    if let Some(Size { height, width }) = model.padded {
        read.push(format!(
            "values = np.pad(values, [(0, {height} - image.height), (0, {width} - image.width), (0, 0)])"
        ));
    }
    read.push("return values.transpose(2, 0, 1).astype(np.float32)".into());
    let body = format!(
        "{book}\ndef write(source, target):\n    {}\n\ndef read(file):  # the model's input: channels, rows, columns\n    {}\n",
        write.join("\n    "),
        read.join("\n    ")
    );
    let imports = [
        ("cv2.resize", "import cv2\n"),
        ("imgcalc.Codebook", "import imgcalc\n"),
        ("", "import numpy as np\n"),
        ("Path(", "from pathlib import Path\n"),
        ("", "from PIL import Image, ImageOps\n"),
        (
            "F.resize",
            "from torchvision.transforms.v2 import functional as F\n",
        ),
    ];
    imports
        .into_iter()
        .filter(|(usage, _)| body.contains(usage))
        .map(|(_, line)| line)
        .chain([&*body])
        .collect()
}

fn to_file(model: &Model, encoding: Encoding) -> Vec<String> {
    let mut lines = Vec::new();
    if model.files_store_input() {
        lines = resized(model.resize, model.size);
    } else if model.resize.frame != Frame::Unchanged {
        lines = size_of(model.resize.frame, model.size);
        if model.whole_files && model.resize.frame.stretches() {
            lines.extend([
                "factor = max(size[0] / image.width, size[1] / image.height)".into(),
                "size = [round(side * factor) for side in image.size]".into(),
            ]);
        }
        lines.extend([
            "if size[0] < image.width or size[1] < image.height:".into(),
            format!("    {}", scaled(model.resize.filter)),
        ]);
    }
    let Encoding {
        multiplier,
        divisor,
        codec,
        ..
    } = encoding;
    if divisor > 1 {
        lines.push(format!(
            "size = [(side * {multiplier} + {}) // {divisor} for side in image.size]",
            divisor - 1
        ));
        lines.push(scaled(Filter::Lanczos));
    }
    let Some(mut settings) = codec.facts().pillow.map(|settings| codec.fill(settings)) else {
        return vec![format!(
            "raise NotImplementedError(\"Pillow cannot write {codec}\")"
        )];
    };
    if codec.is_avif() {
        settings +=
            ", speed=6,\n               max_threads=1, autotiling=False, advanced={\"tune\": \"ssim\"}";
        if model.channels == 1 {
            settings = settings.replace("4:2:0", "4:0:0").replace("4:4:4", "4:0:0");
        }
    }
    lines.extend([
        "image.info.clear()  # no metadata".into(),
        format!("image.save(target, {settings})"),
    ]);
    lines
}

fn resized(resize: Resize, input: Size) -> Vec<String> {
    let Size { height, width } = input;
    let corner = |round: &str| {
        format!("left, top = {round}((image.width - {width}) / 2), {round}((image.height - {height}) / 2)")
    };
    let crop = format!("image = image.crop((left, top, left + {width}, top + {height}))");
    let padding = resize.frame.padding();
    let [red, green, blue] = padding.colour;
    let sides = if padding.is_at_end {
        "0, 0, x, y"
    } else {
        "x // 2, y // 2, x - x // 2, y - y // 2"
    };
    let border = format!("image = ImageOps.expand(image, ({sides}), \"rgb({red},{green},{blue})\")");
    let rest = match resize.frame {
        Frame::Unchanged => return Vec::new(),
        Frame::Stretch
        | Frame::Shorter(..)
        | Frame::ShorterFloor(..)
        | Frame::Multiple(_)
        | Frame::Patches { .. }
        | Frame::Within { .. }
        | Frame::Near { .. } => Vec::new(),
        Frame::Crop(_) | Frame::Squash(_) => vec![corner("round"), crop],
        Frame::CropFloor(_) => vec![corner("int"), crop],
        Frame::Letterbox | Frame::Padded(_) => vec![
            format!("x, y = {width} - image.width, {height} - image.height"),
            border,
        ],
        Frame::Strided {
            height,
            width,
            stride,
        } => vec![
            format!("x, y = ({width} - image.width) % {stride}, ({height} - image.height) % {stride}"),
            border,
        ],
    };
    [size_of(resize.frame, input), vec![scaled(resize.filter)], rest].concat()
}

/// Sets `size` to the width and height after scaling.
fn size_of(frame: Frame, Size { height, width }: Size) -> Vec<String> {
    let shorter = |length: u16, most: u16, condition: &str| -> Vec<String> {
        vec![
            "short = min(image.size)".into(),
            format!("new = min({length}, {most} * short / max(image.size))"),
            "size = [round(new) if side == short else int(new * side / short) for side in image.size]".into(),
            format!("size = image.size if {condition} else size"),
        ]
    };
    let floor = |sides: &str, multiple: u16| {
        vec![format!(
            "size = [max(side // {multiple}, 1) * {multiple} for side in {sides}]"
        )]
    };
    match frame {
        Frame::Stretch | Frame::Unchanged => vec![format!("size = [{width}, {height}]")],
        Frame::Squash(length) => vec![format!("size = [{length}, {length}]")],
        Frame::Crop(length) | Frame::CropFloor(length) => vec![format!(
            "size = [{length} * side // min(image.size) for side in image.size]"
        )],
        Frame::Padded(padding) if padding.is_at_end => size_of(
            Frame::Within {
                height: height as u16,
                width: width as u16,
            },
            Size { height, width },
        ),
        Frame::Letterbox | Frame::Padded(_) => vec![format!(
            "size = [round(side * min({width} / image.width, {height} / image.height)) for side in image.size]"
        )],
        Frame::Strided { height, width, .. } => size_of(
            Frame::Letterbox,
            Size {
                height: height.into(),
                width: width.into(),
            },
        ),
        Frame::Within { height, width } => vec![format!(
            "size = [int(side * min({width} / image.width, {height} / image.height)) for side in image.size]"
        )],
        Frame::Near {
            height,
            width,
            multiple,
        } => vec![
            format!(
                "factor = min({height} / image.height, {width} / image.width, key=lambda one: abs(1 - one))"
            ),
            format!("size = [max(round(side * factor / {multiple}), 1) * {multiple} for side in image.size]"),
        ],
        Frame::Multiple(multiple) => floor("image.size", multiple),
        Frame::Patches { count, side } => vec![
            "low, high = 1e-6, 100".into(),
            "while high - low >= 1e-5:".into(),
            "    middle = (low + high) / 2".into(),
            format!("    fits = np.ceil(np.multiply(image.size, middle) / {side}).prod() <= {count}"),
            "    low, high = (middle, high) if fits else (low, middle)".into(),
            format!("size = [int(np.ceil(side * low / {side})) * {side} for side in image.size]"),
        ],
        Frame::Shorter(length, most) => shorter(length, most, "round(new) == short"),
        Frame::ShorterFloor(length, most, multiple) => [
            shorter(length, most, "round(new) == short == image.height"),
            floor("size", multiple),
        ]
        .concat(),
    }
}

fn scaled(filter: Filter) -> String {
    let name = filter.to_string().to_uppercase();
    match name.strip_prefix("TORCH-") {
        Some(name) => {
            format!("image = F.to_pil_image(F.resize(F.pil_to_tensor(image), size[::-1], Image.{name}))")
        }
        None if filter == Filter::OpenCv => {
            "image = Image.fromarray(cv2.resize(np.asarray(image), size))".into()
        }
        None => format!("image = image.resize(size, Image.{name})"),
    }
}
