//! Packages a model as it is, behind a format or for ordinary files that its build has tested.

use super::Args;
use super::origin::Origin;
use super::publish::write;
use anyhow::{Context, ensure};
use imgcalc_client::lead::{Summary, at_most};
use imgcalc_client::units::percent;
use imgcalc_coordinator::view::BuildView;
use imgcalc_data::files::for_model::{Original, codebook, codebook_images};
use imgcalc_data::{Base, dataset, nets};
use imgcalc_planning::build::Build;
use imgcalc_planning::explore::Query;
use imgcalc_planning::methods::model::ModelSetup;
use imgcalc_program::{note, printable_path};
use imgcalc_shared::format::Format;
use imgcalc_shared::model::Model;
use imgcalc_shared::package::{Hex, InputType, Package};
use imgcalc_shared::task::{Files, Storage, TaskId};

pub(super) fn deploy(arguments: &Args, view: &BuildView, setup: &ModelSetup) -> anyhow::Result<()> {
    let build = &view.build;
    let id = &view.id;
    let answer = view.plan().answer(build);
    let has_limits = arguments.limits.query(&answer).ok() != Some(Query::default());
    ensure!(
        !(has_limits || arguments.has_levers() || arguments.all_images || arguments.lose.is_some()),
        "build {id} tests a model, which is packaged as it is; only --format, --files and --out apply"
    );
    let (found, lead) = answer
        .confirmation
        .as_ref()
        .zip(Summary::short(&answer))
        .with_context(|| format!("build {id} has no answer yet; `imgcalc status {id}` shows its progress"))?;
    let format = arguments
        .resolved
        .or(found.format.name.format())
        .context("the confirmation names no format")?;
    let storage = arguments.files.map_or(Storage::Format(format), Storage::Files);
    let tested = found.finalists.iter().chain([&found.reference]);
    let own = tested.clone().find(|one| one.name == storage).with_context(|| {
        if arguments.files.is_none() {
            return format!(
                "{format} has not been tested; `imgcalc confirm {id} --formats {format}` does that"
            );
        }
        let files = tested.filter(|one| one.name.format().is_none());
        let names: Vec<_> = files.map(|one| one.name.to_string()).collect();
        format!("{storage} has not been tested; these have: {}", names.join(", "))
    })?;
    // Its score would look fine, so a warning is not enough.
    let hides_a_class = own
        .comparison
        .iter()
        .any(|own| own.difference_low > -found.lose && own.classes.iter().any(|check| check.loses_a_class()));
    ensure!(
        !hides_a_class || arguments.format.is_some() || arguments.files.is_some(),
        "the best format loses much of a class, so nothing was written. `--files {}` deploys what {id} recommends, and `--format {format}` deploys it all the same",
        found.used().name
    );
    if own.name != found.used().name {
        note!(
            "warning: deploying {storage}, although the confirmation does not recommend it. {}",
            lead.headline
        );
    }
    lead.warnings
        .iter()
        .for_each(|warning| note!("warning: {warning}"));

    let model = &match arguments.files {
        Some(Files::Source) => Model {
            whole_files: true,
            ..setup.model.clone()
        },
        Some(_) => setup.model.clone(),
        // Earlier hosts can then serve it too.
        None => setup.model.like_formats(),
    };
    let base = Base::open_existing(&build.base)?;
    let (input, codebook) = if arguments.files.is_some() {
        if model.files_store_input() {
            note!(
                "send the host only converted files: they hold the model's input, which is not cropped or padded again"
            );
        }
        (InputType::Pixels, None)
    } else {
        let manifest = dataset::load_manifest(&base, &build.dataset)?;
        let sample = dataset::load_originals(
            &base,
            &manifest,
            0..codebook_images(model, build.gallery_images()),
        )?;
        let sample: Vec<Original> = sample
            .iter()
            .map(|file| Original::decode(file, model))
            .collect::<Result<_, _>>()?;
        let codebook = Hex(codebook(format, model, &sample)?.to_bytes());
        (InputType::Int16, Some(codebook))
    };
    let package = Package {
        accuracy: own.accuracy,
        images: found.images,
        codebook,
        ..described(build, setup, model, format, input, own.task)
    };
    let bytes = package.around(&nets::load_model(&base, &model.digest)?);
    let out = arguments.out(&build.name);
    let written = write(package, &bytes, &out)?;
    let facts = [
        ("package", printable_path(&out)),
        ("format", storage.to_string()),
        (
            &found.measure,
            format!("{} of {} images", percent(Some(own.accuracy)), found.images),
        ),
    ];
    let codebook = written
        .codebook
        .iter()
        .map(|file| ("codebook", printable_path(file)));
    let is_labelled = !setup.outputs.is_empty();
    let measure = if is_labelled {
        &found.measure
    } else {
        model.partial_loss().unwrap_or("the answers")
    };
    let origin = Origin {
        build: id,
        setup,
        lose: found.lose,
        limit: at_most(found.lose, is_labelled, measure),
        holds: own.comparison.is_none() || own.is_usable(),
        protection: found.model.as_ref().and_then(|model| model.protection.as_ref()),
        classes: own.comparison.as_ref().and_then(|own| own.classes.as_ref()),
    };
    origin.print(arguments.output, &written, facts.into_iter().chain(codebook))?;
    super::shown::how_to_run(&out.to_string_lossy(), "");
    Ok(())
}

/// The description of a model's package, without what was measured.
pub(super) fn described(
    build: &Build,
    setup: &ModelSetup,
    model: &Model,
    format: Format,
    input: InputType,
    task: TaskId,
) -> Package {
    Package {
        name: build.name.clone(),
        classes: setup.classes(),
        ..Package::of_model(model, format, input, build.dataset, task)
    }
}
