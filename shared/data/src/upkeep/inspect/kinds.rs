//! Recognises objects by their first bytes.

use super::report::{Parts, Report};
use super::{columns, manifest};
use crate::base::unreadable::{self, Refusal};
use crate::dataset::pixels;
use crate::files;
use crate::files::encode::bits_per_pixel;
use anyhow::{Context, anyhow, bail};
use imgcalc_codec::codebook::{self, Codebook};
use imgcalc_codec::encoded::{self, Encoded};
use imgcalc_shared::dataset::open_instances;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::envelope;
use imgcalc_shared::package::{BadPackage, Package};
use safetensors::SafeTensors;
use serde_json::{Value, json};

/// The first byte of an ONNX file: the protobuf tag of its format version.
const ONNX: u8 = 8;

/// Facts about an object of any kind, or why it cannot be read.
pub(super) fn report(name: &str, bytes: &[u8]) -> anyhow::Result<Report> {
    let starts = |magic: &str| bytes.starts_with(magic.as_bytes());
    if bytes.is_empty() {
        bail!("{name} is empty");
    } else if starts("imgcalc-column") {
        columns::report(name, bytes).map_err(|error| refused(name, &error))
    } else if starts("imgcalc-image") {
        image(name, bytes).map_err(|error| refused(name, &error))
    } else if codebook::is_codebook(bytes) {
        codebook(name, bytes).map_err(|error| refused(name, &error))
    } else if codebook::is_small(bytes) {
        bail!(
            "{name} is a small .ic file, which only its codebook can check; use `imgcalc decode --codebook`"
        )
    } else if pixels::MAGIC.names(bytes) {
        pixel_report(name, bytes)
    } else if files::MAGIC.names(bytes) {
        kept_files(name, bytes)
    } else if starts("imgcalc-manifest ") {
        manifest::report(name, bytes).map_err(|error| refused(name, &error))
    } else if starts("imgcalc-annotations ") {
        annotations(name, bytes).map_err(|error| refused(name, &error))
    } else if let Some(what) = sealed(bytes) {
        value(name, what, bytes).map_err(|error| refused(name, &error))
    } else if bytes.get(8) == Some(&b'{') {
        tensors(name, bytes).with_context(|| format!("{name} is damaged"))
    } else if bytes[0] == ONNX {
        package(name, bytes).map_err(|error| match error {
            BadPackage::Newer { .. } => anyhow!("{name} cannot be read: {error}"),
            BadPackage::Invalid(_) => anyhow!("{name} is not a package: {error}"),
        })
    } else {
        bail!(
            "{name} is of an unknown kind: it does not start like columns, pixels, an .ic image, a manifest, weights or a package"
        )
    }
}

fn refused(name: &str, why: &dyn Refusal) -> anyhow::Error {
    anyhow!(unreadable::failure(name, "is", why).message)
}

fn image(name: &str, bytes: &[u8]) -> Result<Report, encoded::EncodedError> {
    let Encoded {
        format,
        size,
        stored_size,
        channels,
        values,
    } = encoded::decode_values(bytes)?;
    let zeros = values.iter().filter(|value| **value == 0).count();
    let mut report = Report::new(name, "encoded image", bytes.len());
    report
        .fact("format", format)
        .fact("size", format!("{}x{}", size.height, size.width))
        .fact(
            "stored size",
            format!("{}x{}", stored_size.height, stored_size.width),
        )
        .fact("channels", channels)
        .fact("values", values.len())
        .fact("zeros", zeros)
        .fact("bits/pixel", bits_per_pixel(bytes.len(), size))
        .fact("intact", true);
    Ok(report)
}

fn codebook(name: &str, bytes: &[u8]) -> Result<Report, encoded::EncodedError> {
    let codebook = Codebook::from_bytes(bytes)?;
    let (mut report, size) = (
        Report::new(name, "codebook", bytes.len()),
        codebook.layout().size(),
    );
    report
        .fact("format", codebook.format())
        .fact("size", format!("{}x{}", size.height, size.width))
        .fact("fit", codebook.image_fit())
        .fact("channels", codebook.layout().channels())
        .fact("intact", true);
    Ok(report)
}

fn package(name: &str, bytes: &[u8]) -> Result<Report, BadPackage> {
    let package = Package::open(bytes)?;
    let mut report = Report::new(name, "package", bytes.len());
    report
        .fact("build", &package.name)
        .fact("format", package.format)
        .fact("size", format!("{}x{}", package.size.height, package.size.width))
        .fact("fit", package.fit)
        .fact("channels", package.channels)
        .fact("classes", &package.classes)
        .fact("accuracy", package.accuracy)
        .fact("measured on", package.images)
        .fact("dataset", package.dataset)
        .fact("training", package.task)
        .fact("intact", true);
    Ok(report)
}

fn pixel_report(name: &str, bytes: &[u8]) -> anyhow::Result<Report> {
    let header = pixels::Header::read(bytes).map_err(|error| refused(name, &error))?;
    pixels::read(name, bytes, 0..header.images)?;
    let mut report = Report::new(name, "pixels", bytes.len());
    report
        .fact("images", header.images)
        .fact("size", format!("{}x{}", header.size.height, header.size.width))
        .fact("channels", header.channels)
        .fact("bytes/image", bytes.len() as f64 / f64::from(header.images))
        .fact("intact", true);
    Ok(report)
}

fn annotations(name: &str, bytes: &[u8]) -> Result<Report, envelope::BadEnvelope> {
    let images = open_instances(bytes)?;
    let instances = images.iter().flatten();
    let mut report = Report::new(name, "annotations", bytes.len());
    report
        .fact("images", images.len())
        .fact("boxes", instances.clone().count())
        .fact("masks", instances.filter(|one| one.mask.is_some()).count())
        .fact("intact", true);
    Ok(report)
}

fn kept_files(name: &str, bytes: &[u8]) -> anyhow::Result<Report> {
    let files = files::read(name, bytes)?;
    let mut report = Report::new(name, "kept files", bytes.len());
    report
        .fact("files", files.len())
        .fact("bytes/file", bytes.len() as f64 / files.len().max(1) as f64)
        .fact("intact", true);
    Ok(report)
}

/// The kind given in the first line of a sealed value. `None` for other objects.
fn sealed(bytes: &[u8]) -> Option<&str> {
    let line = bytes.get(..bytes.iter().take(256).position(|&byte| byte == b'\n')?)?;
    let what = std::str::from_utf8(line).ok()?.split(' ').next()?;
    what.starts_with("imgcalc-").then_some(what)
}

fn value(name: &str, what: &str, bytes: &[u8]) -> Result<Report, envelope::BadEnvelope> {
    let line = String::from_utf8_lossy(&bytes[..bytes.len().min(256)]);
    // Any version is accepted, because the value is only shown, not interpreted.
    let version = line
        .split(' ')
        .nth(1)
        .and_then(|word| word.parse().ok())
        .unwrap_or(0);
    let value: Value = envelope::open(what, version, bytes)?;
    let mut report = Report::new(name, "sealed value", bytes.len());
    report
        .fact("what", what)
        .fact("version", version)
        .fact("value", value)
        .fact("intact", true);
    Ok(report)
}

fn tensors(name: &str, bytes: &[u8]) -> Result<Report, safetensors::SafeTensorError> {
    let (_, metadata) = SafeTensors::read_metadata(bytes)?;
    let file = SafeTensors::deserialize(bytes)?;
    let mut report = Report::new(name, "safetensors", bytes.len());
    let numbers: usize = file
        .iter()
        .map(|(_, view)| view.shape().iter().product::<usize>())
        .sum();
    report
        .fact("tensors", file.len())
        .fact("numbers", numbers)
        .fact("digest", Digest::of(bytes));
    let mut entries: Vec<(&String, &String)> = metadata.metadata().iter().flatten().collect();
    entries.sort();
    let entries: Vec<String> = entries
        .iter()
        .map(|(key, value)| format!("{key}: {value}"))
        .collect();
    report.fact("metadata", entries);
    let mut rows: Vec<Vec<Value>> = file
        .iter()
        .map(|(name, view)| {
            let shape: Vec<String> = view.shape().iter().map(usize::to_string).collect();
            vec![
                json!(name),
                json!(format!("{:?}", view.dtype())),
                json!(shape.join("x")),
                json!(view.data().len()),
            ]
        })
        .collect();
    rows.sort_by(|a, b| a[0].as_str().cmp(&b[0].as_str()));
    report.parts = Some(Parts {
        name: "arrays",
        head: &["array", "type", "shape", "bytes"],
        rows,
    });
    Ok(report)
}
