//! Writes the cascade that makes a model faster: as a package for the host, or as a drop-in file.

use anyhow::{Context, anyhow, bail, ensure};
use imgcalc_client::lead::{Summary, at_most};
use imgcalc_client::units::percent;
use imgcalc_coordinator::view::BuildView;
use imgcalc_data::{Base, local_files, nets};
use imgcalc_planning::confirm::faster::{Proved, Speedup};
use imgcalc_planning::confirm::model::ModelSetup;
use imgcalc_planning::explore::Query;
use imgcalc_program::{note, printable_path};
use imgcalc_shared::dataset::ObjectRef;
use imgcalc_shared::model::Model;
use imgcalc_shared::package::{InputType, Package, Students};
use serde_json::json;
use std::path::Path;

use super::origin::Origin;
use super::publish::write;
use super::{Args, InputTypeArg, model};
use crate::run::worker_program;

pub(super) fn deploy(arguments: &Args, view: &BuildView, setup: &ModelSetup) -> anyhow::Result<()> {
    let build = &view.build;
    let id = &view.id;
    let plan = view.plan();
    let answer = plan.answer(build);
    let chooses = arguments.limits.query(&answer).ok() != Some(Query::default())
        || arguments.format.is_some()
        || arguments.files.is_some();
    let changes = arguments.has_levers()
        || arguments.all_images
        || arguments.lose.is_some()
        || matches!(arguments.input_type, InputTypeArg::Float32);
    ensure!(
        !chooses && !changes,
        "build {id} has chosen its steps, so only --out and --drop-in apply; `imgcalc confirm {id} --lose …` chooses again"
    );
    let (Some(found), Some(lead), Some(tested)) = (&answer.faster, Summary::of(&answer), plan.tasks.last())
    else {
        bail!("build {id} has no answer yet; `imgcalc status {id}` shows its progress");
    };
    let best = found
        .best
        .as_ref()
        .with_context(|| format!("build {id} has nothing to deploy. {}", lead.headline))?;
    lead.warnings
        .iter()
        .for_each(|warning| note!("warning: {warning}"));
    let cascade = &best.cascade;
    let base = Base::open_existing(&build.base)?;
    let read = |file: &ObjectRef| {
        base.get_verified(file)
            .with_context(|| format!("a net cannot be read; `imgcalc repair {id}` makes lost ones again"))
    };
    let last = match &cascade.last.int8 {
        Some(file) => read(file)?,
        None => nets::load_model(&base, &setup.model.digest)?,
    };
    let students: Vec<_> = cascade.students.iter().map(read).collect::<Result<_, _>>()?;
    if let Some(out) = &arguments.drop_in {
        return drop_in(arguments, view, setup, found, out);
    }
    let model = Model {
        whole_files: true,
        ..setup.model.shrinking(cascade.last.shrink)
    };
    let input = if students.is_empty() {
        InputType::Pixels
    } else {
        InputType::Int16
    };
    let package = Package {
        accuracy: found.accuracy.map_or(
            1.0 - if found.labelled {
                best.on_source.changed
            } else {
                best.on_source.loss
            },
            |own| own - best.on_source.loss,
        ),
        images: found.images,
        students: (!students.is_empty()).then(|| Students {
            keeps: cascade.keeps.clone(),
            threshold: cascade.threshold,
            changes_max: best.changes_max,
            takes_converted: best.converted.is_some(),
            deferred: cascade.deferred.clone(),
            protected: found
                .protection
                .iter()
                .flat_map(|own| own.protected.clone())
                .collect(),
        }),
        ..model::described(build, setup, &model, cascade.format, input, tested.id)
    };
    let bytes = package.around_with(&last, &Vec::from_iter(students.iter().map(|file| &file[..])));
    let out = arguments.out(&build.name);
    let audit = package.students.as_ref().map(|students| {
let classes = if students.protected.is_empty() { "" } else { ", or lose a protected class" };
        (
            "audit",
            format!(
                "only the last step answers once students clearly change more than {} of all answers{classes}",
                percent(Some(best.changes_max))
            ),
        )
    });
    let facts = [("package", printable_path(&out)), steps(best)]
        .into_iter()
        .chain(audit);
    origin(view, setup, found, best).print(arguments.output, write(package, &bytes, &out)?, facts)?;
    super::shown::how_to_run(&out.to_string_lossy(), "");
    Ok(())
}

fn drop_in(
    arguments: &Args,
    view: &BuildView,
    setup: &ModelSetup,
    found: &Speedup,
    out: &Path,
) -> anyhow::Result<()> {
    let build = &view.build;
    let model = &setup.model;
    let own = found.for_drop_in(model).map_err(|why| {
        anyhow!("no drop-in file can be made: {why}; without --drop-in, the host gets a package")
    })?;
    let folder = tempfile::tempdir().context("cannot create a folder in TMPDIR")?;
    let draft = folder.path().join("drop-in.onnx");
    let options = [
        ("base", build.base.clone()),
        (
            "build",
            serde_json::to_string(&(build.dataset, model, &own.cascade))?,
        ),
    ];
    worker_program::ask::<()>("drop-in", options, &draft)?;
    let bytes = std::fs::read(draft)?;
    local_files::write_keeping(out, &bytes)?;
    let value = json!({ "file": out.to_string_lossy(), "bytes": bytes.len(), "steps": own.steps });
    let facts = [
        ("drop-in file", printable_path(out)),
        steps(own),
        ("preprocessing", model.to_string()),
    ];
    origin(view, setup, found, own).print(arguments.output, value, facts)?;
    if found.best.as_ref() != Some(own) {
        note!(
            "smaller pictures would change the scale of its outputs, so it runs at full size, {:.1}× as fast as your model",
            own.on_source.speedup
        );
    }
    note!(
        "warning: a drop-in file has no audit. If your images change, it may lose far more without a sign; compare it with your model from time to time"
    );
    Ok(())
}

fn origin<'a>(
    view: &'a BuildView,
    setup: &'a ModelSetup,
    found: &'a Speedup,
    proved: &'a Proved,
) -> Origin<'a> {
    Origin {
        build: &view.id,
        setup,
        lose: found.lose,
        limit: at_most(found.lose, found.labelled, &found.measure),
        holds: true,
        protection: found.protection.as_ref(),
        classes: proved.classes.as_ref(),
    }
}

fn steps(proved: &Proved) -> (&'static str, String) {
    (
        "steps",
        Vec::from_iter(proved.steps.iter().map(|step| step.name.as_str())).join("; then "),
    )
}
