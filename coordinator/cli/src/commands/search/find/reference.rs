//! `imgcalc find --faster` without a model: a first build trains one. Both builds use one dataset, so the net has not learned from
//! the images of the proof.

use super::Args;
use super::net::Named;
use crate::run::weights::name_of;
use crate::run::worker_program;
use anyhow::{Context, bail, ensure};
use imgcalc_client::label_table;
use imgcalc_coordinator::view::BuildView;
use imgcalc_data::dataset;
use imgcalc_data::import::{Options, Survey};
use imgcalc_planning::performance::is_better_than_guessing;
use imgcalc_planning::plan::Stage;
use imgcalc_program::{note, printable_path};
use imgcalc_shared::dataset::Manifest;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::fit::{Filter, Fit, Frame, Geometry, Resize};
use imgcalc_shared::format::Size;
use imgcalc_shared::model::{Kind, Settings, Source};
use imgcalc_shared::package::Package;
use imgcalc_shared::package::order::OrderedNet;
use imgcalc_shared::task::Storage;
use imgcalc_shared::training::Representation;
use std::path::{Path, PathBuf};

/// Makes an import serve both builds, and refuses what would fail only after the training.
pub(super) fn prepare_import(
    options: &mut Options,
    found: &Survey,
    size: Size,
    net: &Named,
) -> anyhow::Result<()> {
    ensure!(
        found.boxes.is_none(),
        "the images have boxes, but --faster trains only classifiers; name your detector with --model, or use --for time instead \
         of --faster"
    );
    options.originals = true;
    resize(*options.fit.get_or_insert(Fit::Stretch), size)?;
    if matches!(net, Named::Added(_)) {
        worker_program::ask::<()>("can-package", [], Path::new("export"))?;
    }
    worker_program::ask("can-package", [], Path::new("run"))
}

impl Args {
    /// Turns the net of a finished build into a model. Returns the spec that makes it faster, which has this `[faster]`.
    pub(super) fn prepare_for_reference(
        &self,
        view: &BuildView,
        table: &str,
        data_dir: &Path,
    ) -> anyhow::Result<PathBuf> {
        let build = &view.build;
        let base = self.base(data_dir)?;
        let manifest = dataset::load_manifest(&base, &build.dataset)?;
        let net = trained_net(view, &manifest)?;
        let settings = settings(&manifest, build.scratch.representation)?;
        let origin = Digest::of_value(&(net.weights[0].digest, &settings));
        let name = format!("{}-{}.onnx", build.name, origin.short());
        let folder = data_dir.join("models");
        let source = Source {
            place: folder.join(&name),
            base: base.url().into(),
            name: name_of("model", &name),
            settings,
        };
        if !source.place.exists() {
            std::fs::create_dir_all(&folder)
                .with_context(|| format!("cannot create {}", printable_path(&folder)))?;
            let order = tempfile::NamedTempFile::new()?;
            std::fs::write(&order, serde_json::to_vec(&(&net, &source))?)?;
            worker_program::ask::<()>("export-model", [], order.path())?;
        }
        note!(
            "reference: {}; its {} is {:.1} % on {} validation images",
            printable_path(&source.place),
            build.measure_words(build.scratch.measure),
            100.0 * net.package.accuracy,
            net.package.images
        );
        let facts = self.running.add(&source.place, None, base.url(), &source.name)?;
        label_table::copy_from_source(&self.label_table(data_dir)?, &base, &build.dataset, &facts, &[])?;
        self.save_for_model(&build.dataset_name, &facts, table, data_dir)
    }
}

fn trained_net(view: &BuildView, manifest: &Manifest) -> anyhow::Result<OrderedNet> {
    let BuildView { id, build, .. } = view;
    let plan = view.plan();
    let planned = plan.tasks.iter().find(|planned| planned.stage == Stage::Chain);
    let (planned, only) = planned.zip(plan.findings.chain().links.first()).with_context(|| {
        format!("the training of the reference failed; `imgcalc status {id} --tasks` shows why, and `imgcalc retry {id}` tries again")
    })?;
    if !is_better_than_guessing(&only.trained, build.images.validation) {
        note!(
            "warning: the reference is not clearly better than guessing; give it more images, more --epochs or another --net"
        );
    }
    Ok(OrderedNet {
        package: Package {
            name: build.name.clone(),
            format: only.link.format,
            size: build.size,
            fit: manifest.fit,
            channels: build.channels,
            classes: manifest.classes.clone(),
            accuracy: only.trained.accuracy,
            images: build.images.validation,
            dataset: build.dataset,
            task: planned.id,
            first: None,
            codebook: None,
            students: None,
            variant: Default::default(),
            model: None,
        },
        net: build.net.clone(),
        storage: Storage::Format(only.link.format),
        weights: vec![only.trained.weights.clone()],
        answers: None,
    })
}

/// How the net was given its images.
fn settings(manifest: &Manifest, representation: Representation) -> anyhow::Result<Settings> {
    let Representation::Picture(normalisation) = representation else {
        bail!("the reference was not trained on pictures");
    };
    let [mean, std] = [normalisation.mean, normalisation.std].map(|colours| {
        let grey = colours.iter().sum::<f64>() / 3.0;
        Some(if manifest.channels == 1 {
            [grey; 3]
        } else {
            colours
        })
    });
    let Resize { frame, filter, .. } = resize(manifest.fit, manifest.size)?;
    Ok(Settings {
        kind: Some(Kind::Classifier),
        size: Some(manifest.size),
        resize: Some(frame),
        filter: Some(filter),
        mean,
        std,
        names: Some(manifest.classes.clone()),
        ..Settings::default()
    })
}

/// The preprocessing of a model that corresponds to a dataset's fit.
fn resize(fit: Fit, size: Size) -> anyhow::Result<Resize> {
    let frame = match fit.geometry() {
        Geometry::Model(resize) => return Ok(resize),
        Geometry::Stretch => Frame::Stretch,
        Geometry::Crop if size.height == size.width => Frame::Crop(size.height as u16),
        Geometry::Crop | Geometry::Pad | Geometry::Inset(_) => {
            bail!("--fit {fit}: with --faster, use stretch, or crop with a square --size")
        }
    };
    Ok(Resize {
        frame,
        filter: Filter::Bilinear,
        via: None,
    })
}
