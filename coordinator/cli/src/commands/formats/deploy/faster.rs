//! Writes the cascade that makes a model faster as a package.

use anyhow::{Context, bail, ensure};
use imgcalc_client::lead::{Summary, at_most};
use imgcalc_client::units::percent;
use imgcalc_coordinator::view::BuildView;
use imgcalc_data::{Base, nets};
use imgcalc_planning::explore::Query;
use imgcalc_planning::methods::model::ModelSetup;
use imgcalc_planning::methods::students::{Proved, Speedup, StepFacts};
use imgcalc_program::{note, printable_path};
use imgcalc_shared::dataset::ObjectRef;
use imgcalc_shared::package::{InputType, Package, Students};

use super::origin::Origin;
use super::publish::write;
use super::{Args, InputTypeArg, model};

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
    let last = match cascade.last.file() {
        Some(file) => read(file)?,
        None => nets::load_model(&base, &setup.model.digest)?,
    };
    let students: Vec<_> = cascade.students.iter().map(read).collect::<Result<_, _>>()?;
    if let Some(out) = &arguments.drop_in {
        return super::drop_in::deploy(arguments, view, setup, found, out);
    }
    let model = cascade.last.of(&setup.model);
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
        students: cascade
            .described(best.changes_max, best.converted.is_some())
            .map(|students| Students {
                protected: found
                    .protection
                    .iter()
                    .flat_map(|own| own.protected.clone())
                    .collect(),
                recall: best
                    .classes
                    .as_ref()
                    .filter(|_| model.kind.detects())
                    .and_then(|own| Some(own.proofs.first()?.recall)),
                ..students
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
    let facts = [("package", printable_path(&out)), steps(&best.steps)]
        .into_iter()
        .chain(audit);
    origin(view, setup, found, best).print(arguments.output, write(package, &bytes, &out)?, facts)?;
    super::shown::how_to_run(&out.to_string_lossy(), "");
    Ok(())
}

pub(super) fn origin<'a>(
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

pub(super) fn steps(steps: &[StepFacts]) -> (&'static str, String) {
    (
        "steps",
        Vec::from_iter(steps.iter().map(|step| step.name.as_str())).join("; then "),
    )
}
