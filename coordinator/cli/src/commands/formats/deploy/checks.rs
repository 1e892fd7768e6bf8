//! What a deployment refuses: before it trains, and once it has measured what int8 and early steps lose.

use super::{Args, PrecisionArg, shown};
use crate::run::worker_program;
use anyhow::{bail, ensure};
use imgcalc_client::units::percent;
use imgcalc_data::{Base, dataset};
use imgcalc_planning::build::Build;
use imgcalc_planning::confirm::levers::Check;
use imgcalc_planning::deploy::Request;
use imgcalc_planning::deploy::levers::{Levers, LossLimit, Verdict};
use imgcalc_program::{note, printable_path};
use imgcalc_shared::dataset::{Manifest, UNLABELLED};
use imgcalc_shared::task::Storage;
use imgcalc_shared::training::Net;
use std::path::Path;
use tokio::task::block_in_place;

impl Args {
    /// Refuses weights that would take the place of the ONNX file, or be mixed with the summary.
    pub(super) fn check_files(&self) -> anyhow::Result<()> {
        let Some(weights) = &self.weights else {
            return Ok(());
        };
        ensure!(
            weights
                .extension()
                .is_some_and(|extension| extension == "safetensors"),
            "--weights {}: the name must end in .safetensors",
            printable_path(weights)
        );
        ensure!(
            ![&self.out, &self.drop_in].contains(&&self.weights),
            "--weights needs a file of its own"
        );
        Ok(())
    }

    /// Refuses what would otherwise fail only after the training.
    pub(super) fn check(
        &self,
        request: &Request,
        storage: Storage,
        dataset: &str,
        limit: &LossLimit,
    ) -> anyhow::Result<()> {
        if let Some(format) = storage.format()
            && let Some(why) = request.build.unfit(&request.amendment(format))
        {
            bail!("{why}");
        }
        ensure!(
            !self.incremental || request.build.net.detector().is_none(),
            "--incremental needs a classifier: a detector cannot be sure that it has missed nothing"
        );
        if self.has_levers() {
            check_provable(limit, dataset)?;
        } else {
            ensure!(
                self.lose.is_none() || self.files.is_some(),
                "--lose needs --incremental or --precision int8; `imgcalc confirm --lose` limits the loss of the format alone"
            );
        }
        let is_script = matches!(request.build.net, Net::Torchscript { .. });
        for (is_needed, work) in [
            (is_script, "export"),
            (self.precision == Some(PrecisionArg::Int8), "quantise"),
        ] {
            if is_needed {
                block_in_place(|| worker_program::ask::<()>("can-package", [], Path::new(work)))?;
            }
        }
        Ok(())
    }
}

/// The manifest of the build's dataset, if that has labels and pixels.
pub(super) fn usable_dataset(base: &Base, build: &Build) -> anyhow::Result<Manifest> {
    let manifest = dataset::load_manifest(base, &build.dataset)?;
    ensure!(
        manifest.classes != [UNLABELLED],
        "dataset {} has no labels, so no net can be trained on it; import it with labels, or test a model with `imgcalc find --model`",
        manifest.name
    );
    // Packaging needs pixels, which should not be found missing after a training.
    ensure!(
        base.exists(&manifest.images[0].key)?,
        "dataset {} has no pixels in {}, which a deployment needs; import its source again with the same options",
        manifest.name,
        base.url()
    );
    Ok(manifest)
}

fn check_provable(limit: &LossLimit, dataset: &str) -> anyhow::Result<()> {
    ensure!(
        limit.lose > 0.0,
        "--lose 0%: no test can prove that nothing is lost; allow a small loss, such as 1%"
    );
    let (least, images) = (Check::images_min(limit.lose), limit.images.total());
    ensure!(
        f64::from(images) >= least,
        "--lose {}: at least {least} test images are needed to prove this, but dataset {dataset} has {images}; add some, or allow a larger loss",
        percent(Some(limit.lose))
    );
    Ok(())
}

/// Says that the last row does not hold.
pub(super) fn object(levers: &Levers) -> anyhow::Result<()> {
    let against = if levers.exceeds_against_net() {
        "the whole net in floats"
    } else {
        "the reference"
    };
    let loses = format!(
        "may lose more than the {} allowed against {against}",
        percent(Some(levers.lose))
    );
    if levers.verdict == Verdict::Doubtful {
        note!("warning: the net on {} {loses}", levers.input);
        return Ok(());
    }
    shown::table(levers).lines().for_each(|line| note!("{line}"));
    ensure!(
        levers.last == 0,
        "the best net within --latency reads {}, and {loses}, so nothing was written; raise --latency or --lose",
        levers.input
    );
    let denser = if levers.exceeds_against_net() {
        ""
    } else {
        "choose a denser format, "
    };
    bail!("in int8, the net {loses}, so nothing was written; raise --lose, {denser}or leave --precision out")
}
