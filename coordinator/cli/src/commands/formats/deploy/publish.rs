//! Writes the chosen packages and their codebooks to their places.

use super::shown::{EarlyStep, File, Incremental};
use imgcalc_data::local_files;
use imgcalc_planning::deploy::levers::{Levers, LossLimit};
use imgcalc_shared::package::order::{Delivery, Order};
use imgcalc_shared::package::{First, Package};
use std::path::{Path, PathBuf};

/// Returns the last package and the steps before it. Each names the one that answers before it: `net.onnx` names `net.first.onnx`,
/// and that names `net.first-2.onnx`. A drop-in file takes the place of a single package.
pub(super) fn all(
    order: &Order,
    delivery: &Delivery,
    levers: &Levers,
    limit: &LossLimit,
    out: &Path,
    is_drop_in: bool,
) -> anyhow::Result<(File, Option<Incremental>)> {
    let publish = |net: usize, first: Option<First>, suffix: &str, out: &Path| {
        let measured = &delivery.packages[net][order.precisions.len() - 1];
        let draft = std::fs::read(&measured.file)?;
        let mut package = Package {
            first,
            ..Package::open(&draft)?
        };
        package.name += suffix;
        if let Some(answers) = &measured.answers {
            package.accuracy = limit.accuracy(answers);
            package.images = limit.images.total();
        }
        // Clients take the early steps that a package names.
        if let Some(effect) = &levers.cascade
            && net == levers.last
            && package.first.is_some()
        {
            package.accuracy = effect.accuracy;
        }
        let bytes = if is_drop_in {
            package.codebook = None;
            package.drop_in(&draft, imgcalc_codec::ycbcr_of)
        } else {
            package.describing(&draft)
        };
        write(package, &bytes.map_err(anyhow::Error::msg)?, out)
    };
    let Some(effect) = levers.cascade.clone() else {
        return Ok((publish(levers.last, None, "", out)?, None));
    };

    let mut link = None;
    let mut steps = Vec::new();
    let mut latest = None;
    for (at, &net) in effect.early.iter().enumerate() {
        let distance = effect.early.len() - at;
        let suffix = if distance == 1 {
            "first".into()
        } else {
            format!("first-{distance}")
        };
        let written = publish(
            net,
            link,
            &format!("-{suffix}"),
            &out.with_extension(format!("{suffix}.onnx")),
        )?;
        let ordered = &order.nets[net];
        let model = written.package.name.clone();
        link = ordered.storage.format().map(|format| First {
            model: model.clone(),
            keep: format.keep(),
            threshold: effect.threshold,
        });
        steps.push(EarlyStep {
            file: written.file.clone(),
            model,
            input: ordered.storage,
            nets: ordered.weights.len(),
            answers: effect.reached[at] - effect.reached[at + 1],
        });
        latest = Some(written);
    }
    Ok((
        publish(levers.last, link, "", out)?,
        latest.map(|first| Incremental { first, steps, effect }),
    ))
}

pub(super) fn write(mut package: Package, bytes: &[u8], out: &Path) -> anyhow::Result<File> {
    local_files::write_keeping(out, bytes)?;
    let beside = (package.codebook.is_some() && out.is_file() && !local_files::is_stdout(out))
        .then(|| codebook_of(out));
    if let Some((beside, codebook)) = beside.as_ref().zip(package.codebook.take()) {
        local_files::write_keeping(beside, &codebook.0)?;
    }
    Ok(File {
        file: out.into(),
        bytes: bytes.len() as u64,
        package,
        codebook: beside,
    })
}

/// The file for the codebook of a package: `net.codebook` for `net.onnx`.
fn codebook_of(package: &Path) -> PathBuf {
    if package.extension().is_some_and(|extension| extension == "onnx") {
        package.with_extension("codebook")
    } else {
        package.with_added_extension("codebook")
    }
}
