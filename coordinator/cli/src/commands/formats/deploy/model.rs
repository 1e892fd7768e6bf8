//! Packages a model as it is, behind a format that its build has tested.

use super::Args;
use super::publish::write;
use crate::show::output;
use anyhow::{Context, ensure};
use imgcalc_client::lead::Summary;
use imgcalc_client::units::percent;
use imgcalc_coordinator::view::BuildView;
use imgcalc_data::files::for_model::{Original, codebook, codebook_images};
use imgcalc_data::{Base, dataset, nets};
use imgcalc_planning::confirm::model::ModelSetup;
use imgcalc_planning::explore::Query;
use imgcalc_program::{note, printable_path};
use imgcalc_shared::dataset::Truth;
use imgcalc_shared::fit::Fit;
use imgcalc_shared::model::Answer;
use imgcalc_shared::package::{Hex, Package, Variant};

pub(super) fn deploy(arguments: &Args, view: &BuildView, setup: &ModelSetup) -> anyhow::Result<()> {
    let build = &view.build;
    let id = &view.id;
    let answer = view.plan().answer(build);
    let has_limits = arguments.limits.query(&answer).ok() != Some(Query::default());
    ensure!(
        !(has_limits
            || arguments.has_levers()
            || arguments.all_images
            || arguments.files.is_some()
            || arguments.lose.is_some()),
        "build {id} tests a model, which is packaged as it is; only --format and --out apply"
    );
    let (found, lead) = answer
        .confirmation
        .as_ref()
        .zip(Summary::of(&answer))
        .with_context(|| format!("build {id} has no answer yet; `imgcalc status {id}` shows its progress"))?;
    let format = arguments
        .format
        .or(found.format.name.format())
        .context("the confirmation names no format")?;
    let own = found
        .finalists
        .iter()
        .find(|one| one.name.format() == Some(format))
        .with_context(|| {
            format!("{format} has not been tested; `imgcalc confirm {id} --formats {format}` does that")
        })?;
    if own.name != found.used().name {
        note!(
            "warning: deploying {format}, although the confirmation does not recommend it. {}",
            lead.headline
        );
    }
    lead.warnings
        .iter()
        .for_each(|warning| note!("warning: {warning}"));

    // A package holds a format, so earlier hosts can serve it too.
    let model = &setup.model.like_formats();
    let base = Base::open_existing(&build.base)?;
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
    let package = Package {
        name: build.name.clone(),
        format,
        size: model.stored_size(),
        fit: Fit::Model(model.storing()).with_white(model.white),
        channels: model.channels,
        classes: if model.answer() == Answer::Class {
            (0..setup.width as u16).map(|class| setup.class(class)).collect()
        } else {
            setup.names.clone()
        },
        accuracy: own.accuracy,
        images: found.images,
        dataset: build.dataset,
        task: own.task,
        first: None,
        codebook: Some(Hex(codebook(format, model, &sample)?.to_bytes())),
        variant: Variant {
            finds: if model.kind.detects() {
                Truth::Boxes
            } else {
                Truth::Classes
            },
            ..Variant::default()
        },
        model: Some(model.clone()),
    };
    let bytes = package.around(&nets::load_model(&base, &model.digest)?);
    let out = arguments.out(&build.name);
    arguments
        .output
        .print(&write(package, &bytes, &out)?, |written| {
            let facts = [
                ("package", printable_path(&out)),
                ("format", format.to_string()),
                (
                    &found.measure,
                    format!("{} of {} images", percent(Some(own.accuracy)), found.images),
                ),
            ];
            output::facts(
                facts.into_iter().chain(
                    written
                        .codebook
                        .iter()
                        .map(|file| ("codebook", printable_path(file))),
                ),
            )
        })?;
    note!(
        "serve it: imgcalc host {}",
        imgcalc_cluster::quoted(&out.to_string_lossy())
    );
    Ok(())
}
