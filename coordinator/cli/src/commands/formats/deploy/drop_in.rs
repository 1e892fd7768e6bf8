//! Writes the cascade that makes a model faster as a drop-in file, and says what that file gains.

use anyhow::{Context, anyhow};
use imgcalc_client::lead::faster::at_once;
use imgcalc_client::units;
use imgcalc_coordinator::view::BuildView;
use imgcalc_data::local_files;
use imgcalc_planning::confirm::cascade::WORTHWHILE;
use imgcalc_planning::methods::model::ModelSetup;
use imgcalc_planning::methods::students::{DropInTiming, Faster, Speedup};
use imgcalc_program::{note, printable_path};
use imgcalc_shared::profile::class_has_gpu;
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::path::Path;

use super::Args;
use super::faster::{origin, steps};
use crate::run::worker_program;

/// A build whose cascade was not timed has no typical images. The first so many tested ones stand in.
const TIMED_IMAGES: u32 = 256;

/// What `worker/export/drop_in_time.py` reports.
#[derive(Debug, Serialize, Deserialize)]
struct Times {
    on_gpu: bool,
    /// The first is for the build's batch.
    rows: Vec<Row>,
}

#[derive(Debug, Serialize, Deserialize)]
struct Row {
    at_once: u32,
    drop_in: Time,
    model: Time,
}

/// For an image.
#[derive(Debug, Serialize, Deserialize)]
struct Time {
    /// From its file to the outputs.
    time_us: f64,
    /// In ONNX Runtime alone.
    net_us: f64,
}

pub(super) fn deploy(
    arguments: &Args,
    view: &BuildView,
    setup: &ModelSetup,
    found: &Speedup,
    out: &Path,
) -> anyhow::Result<()> {
    let build = &view.build;
    let model = &setup.model;
    let own = found.for_drop_in(model).map_err(|why| {
        anyhow!(
            "no drop-in file can be made: {why}; without --drop-in, the predictor and the host get a package"
        )
    })?;
    let is_for_gpu = class_has_gpu(&found.hardware);
    let folder = tempfile::tempdir().context("cannot create a folder in TMPDIR")?;
    let draft = folder.path().join("drop-in.onnx");
    let timings = timings(setup, found);
    let options = [
        ("base", build.base.clone()),
        (
            "build",
            serde_json::to_string(&(build.dataset, model, &own.cascade))?,
        ),
        (
            "timed",
            serde_json::to_string(&Vec::from_iter(
                timings.iter().map(|one| (one.at_once, &one.images)),
            ))?,
        ),
        ("gpu", is_for_gpu.to_string()),
    ];
    let mut times: Option<Times> = worker_program::ask("drop-in", options, &draft)?;
    let rows = times.iter_mut().flat_map(|times| &mut times.rows);
    for (row, timing) in rows.zip(&timings).filter(|_| found.best.as_ref() == Some(own)) {
        // The two are measured apart, so an excess might otherwise leave less than nothing.
        let more_us = (timing.missing * row.model.net_us).max(-row.drop_in.net_us / 2.0);
        row.drop_in.time_us += more_us;
        row.drop_in.net_us += more_us;
    }
    let bytes = std::fs::read(draft)?;
    local_files::write_keeping(out, &bytes)?;
    let mut own_steps = own.steps.clone();
    if let Some(last) = own_steps.last_mut() {
        last.name = own.cascade.last.unscaled().to_string();
    }
    let value =
        json!({ "file": out.to_string_lossy(), "bytes": bytes.len(), "steps": own_steps, "times": times });
    let rows = times.iter().flat_map(|times| &times.rows);
    let facts = [
        ("drop-in file", printable_path(out)),
        steps(&own_steps),
        ("preprocessing", model.to_string()),
    ];
    let facts = facts
        .into_iter()
        .chain(rows.clone().map(|row| ("speed", row.words())))
        .chain(times.iter().map(|times| ("timed", times.method())));
    origin(view, setup, found, own).print(arguments.output, value, facts)?;
    if found.best.as_ref() != Some(own) {
        note!(
            "a drop-in file of this model can neither shrink its pictures nor skip any, so it runs on all at full size"
        );
    }
    for row in rows.filter(|row| row.speedup() * WORTHWHILE < 1.0) {
        note!(
            "warning: the drop-in file gains nothing {}: it is {:.2}× as fast as your model. Use the package instead, which `imgcalc deploy` writes without --drop-in",
            at_once(row.at_once),
            row.speedup()
        );
    }
    if is_for_gpu && !own.cascade.students.is_empty() {
        note!(
            "warning: TensorRT refuses a drop-in file with students, and on CUDA it plans its convolutions again for each number of unsure images"
        );
    }
    note!(
        "warning: a drop-in file has no audit. If your images change, it may lose far more without a sign; compare it with your model from time to time"
    );
    Ok(())
}

fn timings(setup: &ModelSetup, found: &Speedup) -> Vec<DropInTiming> {
    let on_first = |at_once: u32| DropInTiming {
        at_once,
        images: setup.first_tested..setup.first_tested + found.images.min(TIMED_IMAGES),
        missing: 0.0,
    };
    let own = found.measured.as_ref().map(|own| own.drop_in.clone());
    let mut all = Vec::from(own.unwrap_or_else(|| [Faster::USUAL_BATCH, 1].map(on_first)));
    all.dedup();
    all
}

impl Times {
    fn method(&self) -> String {
        let clock = if self.on_gpu {
            "on the GPU, with all cores decoding"
        } else {
            "in CPU time of one thread"
        };
        format!("here, from files to outputs with Pillow and ONNX Runtime, {clock}")
    }
}

impl Row {
    fn speedup(&self) -> f64 {
        self.model.time_us / self.drop_in.time_us
    }

    fn words(&self) -> String {
        format!(
            "{:.1}× as fast {}: {} an image instead of {}; {:.1}× without decoding",
            self.speedup(),
            at_once(self.at_once),
            units::time(self.drop_in.time_us),
            units::time(self.model.time_us),
            self.model.net_us / self.drop_in.net_us
        )
    }
}
