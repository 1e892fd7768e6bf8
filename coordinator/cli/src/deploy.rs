//! `imgcalc deploy`: fully trains the net for a format and writes it to a package.

mod first;
mod levers;
mod model;
mod net;
mod shown;

use super::output::Output;
use super::worker_program;
use anyhow::{bail, ensure};
use imgcalc_client::limits::LimitArgs;
use imgcalc_client::target::Target;
use imgcalc_client::units::{self, percent};
use imgcalc_coordinator::view::BuildView;
use imgcalc_data::{Base, dataset, local_files};
use imgcalc_program::note;
use imgcalc_shared::dataset::{Manifest, Subset};
use imgcalc_shared::format::Format;
use imgcalc_shared::package::order::{Delivery, Measured, Order, OrderedNet};
use imgcalc_shared::package::{First, InputType, Package, Precision, Variant};
use imgcalc_shared::training::Net;
use levers::{Levers, Standard};
use net::TrainedNet;
use shown::{File, Incremental, Shown};
use std::path::{Path, PathBuf};
use tokio::task::block_in_place;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// The build: its id, a prefix of its id, or its name.
    build: String,
    /// The package to write, an ONNX file [default: BUILD.onnx in the current folder].
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Deploy this format [default: the confirmed one; with limits or without a confirmation, the most accurate
    /// one within the limits; with --min-accuracy, the fastest one].
    #[arg(long, conflicts_with_all = ["time", "space", "energy", "min_accuracy"])]
    format: Option<Format>,
    #[command(flatten)]
    limits: LimitArgs,
    /// Train on all training images of the dataset, even if the build used only some.
    #[arg(long)]
    all_images: bool,
    /// Also deploy a net for a smaller format, which answers first. Clients send the remaining values of the larger
    /// format only for images that the first net is unsure about.
    #[arg(long)]
    incremental: bool,
    /// The keep of that smaller format [default: the one that is expected to save the most time].
    #[arg(long, value_name = "N", requires = "incremental")]
    first_keep: Option<u16>,
    /// The numbers that the net computes with. int8 is faster on a CPU, and is calibrated on training images.
    #[arg(long, default_value = "float32")]
    precision: PrecisionArg,
    /// Maximum loss of accuracy due to --incremental, --precision and a confirmed format together. The limit holds with 95 %
    /// certainty [default: that of the confirmation, or else 1%].
    #[arg(long, value_parser = units::parse_share, value_name = "SHARE")]
    lose: Option<f64>,
    /// The type of the package's input. TensorRT needs float32.
    #[arg(long, default_value = "int16", value_name = "TYPE")]
    input_type: InputTypeArg,
    /// Number of local workers to start if no coordinator is running.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=1024))]
    workers: u16,
    #[command(flatten)]
    output: Output,
}

#[derive(Clone, Copy, Debug, PartialEq, clap::ValueEnum)]
enum PrecisionArg {
    Float32,
    Int8,
}

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum InputTypeArg {
    Int16,
    Float32,
}

pub(super) async fn run(arguments: Args, target: &Target) -> anyhow::Result<()> {
    let mut source = target.source().await?;
    let id = source.find(Some(&arguments.build)).await?;
    let before = source.view(&id).await?;
    if let Some(setup) = &before.build.model {
        return block_in_place(|| model::deploy(&arguments, &before, setup));
    }
    let (format, confirmation) = arguments.choose(&before)?;
    let build = &before.build;
    let manifest = block_in_place(|| {
        let base = Base::open_existing(&build.base)?;
        let manifest = dataset::load_manifest(&base, &build.dataset)?;
        // Packaging needs pixels, which should not be found missing after a training.
        ensure!(
            base.exists(&manifest.images[0].key)?,
            "dataset {} has no pixels in {}, which a deployment needs; import its source again with the same options",
            manifest.name,
            base.url()
        );
        Ok(manifest)
    })?;
    let confirmed = confirmation
        .as_ref()
        .and_then(|found| arguments.confirmed(&before, found, format, &manifest));
    let confirmation = confirmation.filter(|_| confirmed.is_some());
    let standard = Standard::new(&before, confirmation.as_ref(), &manifest, arguments.lose)?;
    arguments.check(&before, format, &manifest, &standard)?;
    let small = arguments.first_format(&before, format)?;
    if manifest.splits.test == 0 && confirmed.is_none() {
        note!(
            "dataset {} has no test images, so the accuracy comes from the validation images, which were also used to choose the format",
            manifest.name
        );
    }
    let (after, last) = match confirmed {
        Some(net) => (before.clone(), net),
        None => arguments.train(&before, format, &manifest, target).await?,
    };
    let mut nets = vec![arguments.ordered(&after, &manifest, &last, "")?];
    if let Some(small) = small {
        note!("trying {small} as the first format");
        let (after, first) = arguments.train(&after, small, &manifest, target).await?;
        nets.push(arguments.ordered(&after, &manifest, &first, "-first")?);
    }
    let order = Order {
        base: build.base.clone(),
        nets,
        precisions: match arguments.precision {
            PrecisionArg::Float32 => vec![Precision::Float32],
            PrecisionArg::Int8 => vec![Precision::Float32, Precision::Int8],
        },
        images: if arguments.has_levers() {
            standard.images
        } else {
            Subset::first(0, 0, 0)
        },
        reference: build.reference(),
    };
    // Hosts may be serving the packages from an earlier deployment, so those are replaced only at the end.
    let scratch = tempfile::tempdir()?;
    let file = scratch.path().join("order.json");
    local_files::write(&file, &serde_json::to_vec(&order)?)?;
    let delivery: Delivery = block_in_place(|| worker_program::ask("package", [], &file))?;
    let levers = Levers::judge(&order, &delivery, &standard)?;
    if arguments.incremental && levers.cascade.is_none() {
        note!(
            "writing only one package: a smaller format would save too little, or lose more than --lose allows"
        );
    }

    let out = arguments
        .out
        .clone()
        .unwrap_or_else(|| format!("{}.onnx", build.name).into());
    let chosen = |net: usize| &delivery.packages[net][order.precisions.len() - 1];
    let mut incremental = None;
    if let Some(effect) = levers.cascade {
        let first = publish(chosen(1), None, &standard, &out.with_extension("first.onnx"))?;
        incremental = Some(Incremental { first, effect });
    }
    let link = incremental.as_ref().map(|Incremental { first, effect }| First {
        model: first.package.name.clone(),
        keep: first.package.format.keep(),
        threshold: effect.threshold,
    });
    let shown = Shown {
        last: publish(chosen(0), link, &standard, &out)?,
        measure: last.measure,
        guessing: last.guessing,
        beats_guessing: last.beats_guessing,
        train_images: last.train_images,
        train_images_available: manifest.splits.train,
        logit_difference: delivery.packages[0][0].logit_difference,
        incremental,
        levers,
    };
    arguments.output.print(&shown, Shown::text)?;
    if !last.beats_guessing {
        note!(
            "warning: this net is no better than guessing, which scores {}; train for longer, or choose a denser format",
            percent(Some(last.guessing))
        );
    }
    if arguments.has_levers() && confirmation.is_none() {
        note!(
            "--lose does not cover what the format itself loses against JPEG; it does for the net of `imgcalc confirm {id} --formats {format} --trainings 0`"
        );
    }
    let quoted = |path: &Path| imgcalc_cluster::quoted(&path.to_string_lossy());
    let first = shown
        .incremental
        .map(|both| format!(" {}", quoted(&both.first.file)));
    note!(
        "serve it: imgcalc host {}{}",
        quoted(&out),
        first.unwrap_or_default()
    );
    Ok(())
}

impl Args {
    /// Whether accuracy may be traded for time.
    fn has_levers(&self) -> bool {
        self.incremental || self.precision == PrecisionArg::Int8
    }

    /// Refuses what would otherwise fail only after the training.
    fn check(
        &self,
        view: &BuildView,
        format: Format,
        manifest: &Manifest,
        standard: &Standard,
    ) -> anyhow::Result<()> {
        if let Some(why) = view.build.unfit(&self.amendment(view, format, manifest)) {
            bail!("{why}");
        }
        ensure!(
            !self.incremental || view.build.net.detector().is_none(),
            "--incremental needs a classifier: a detector cannot be sure that it has missed nothing"
        );
        if self.has_levers() {
            standard.check_provable(&manifest.name)?;
        } else {
            ensure!(
                self.lose.is_none(),
                "--lose needs --incremental or --precision int8; `imgcalc confirm --lose` limits the loss of the format alone"
            );
        }
        let is_script = matches!(view.build.net, Net::Torchscript { .. });
        for (is_needed, work) in [
            (is_script, "export"),
            (self.precision == PrecisionArg::Int8, "quantise"),
        ] {
            if is_needed {
                block_in_place(|| worker_program::ask::<()>("can-package", [], Path::new(work)))?;
            }
        }
        Ok(())
    }

    /// `suffix` is added to the name of the build.
    fn ordered(
        &self,
        view: &BuildView,
        manifest: &Manifest,
        trained: &TrainedNet,
        suffix: &str,
    ) -> anyhow::Result<OrderedNet> {
        trained.check_weights(view)?;
        let build = &view.build;
        let package = Package {
            name: format!("{}{suffix}", build.name),
            format: trained.format,
            size: build.size,
            channels: build.channels,
            classes: manifest.classes.clone(),
            accuracy: trained.accuracy,
            images: trained.images,
            dataset: build.dataset,
            task: trained.task,
            first: None,
            codebook: None,
            fit: manifest.fit,
            model: None,
            variant: Variant {
                finds: trained.net.truth(),
                precision: Precision::Float32,
                input: match self.input_type {
                    InputTypeArg::Int16 => InputType::Int16,
                    InputTypeArg::Float32 => InputType::Float32,
                },
            },
        };
        Ok(OrderedNet {
            package,
            net: trained.net.clone(),
            weights: trained.weights.clone(),
            answers: trained.answers.clone(),
        })
    }
}

/// Completes the description of a package, and writes it and its codebook to their places.
fn publish(
    measured: &Measured,
    first: Option<First>,
    standard: &Standard,
    out: &Path,
) -> anyhow::Result<File> {
    let draft = std::fs::read(&measured.file)?;
    let mut package = Package {
        first,
        ..Package::open(&draft)?
    };
    if let Some(answers) = &measured.answers {
        (package.accuracy, package.images) = (standard.accuracy(answers), standard.images.total());
    }
    let bytes = package.describing(&draft).map_err(anyhow::Error::msg)?;
    write(package, &bytes, out)
}

fn write(mut package: Package, bytes: &[u8], out: &Path) -> anyhow::Result<File> {
    local_files::write_keeping(out, bytes)?;
    let beside = (out.is_file() && !local_files::is_stdout(out)).then(|| codebook_of(out));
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
