//! `imgcalc deploy`: fully trains the net for a format and writes it to a package.

mod drop_in;
mod export;
mod faster;
mod model;
mod net;
mod origin;
mod publish;
mod shown;

use crate::run::{named_format, worker_program};
use crate::show::output::Output;
use anyhow::{Context, bail, ensure};
use imgcalc_client::limits::LimitArgs;
use imgcalc_client::target::{Target, with_answer};
use imgcalc_client::units::{self, percent};
use imgcalc_coordinator::view::BuildView;
use imgcalc_data::dataset::NamedFormat;
use imgcalc_data::{Base, dataset, local_files};
use imgcalc_planning::confirm::levers::Check;
use imgcalc_planning::confirm::paired::Score;
use imgcalc_planning::confirm::result::beats_guessing;
use imgcalc_planning::deploy::gain::{Gain, ReadTimes};
use imgcalc_planning::deploy::levers::{self, Levers, LossLimit, Verdict};
use imgcalc_planning::deploy::{Request, TrainedNet, early};
use imgcalc_planning::net_errors::Errors;
use imgcalc_program::{note, printable_path};
use imgcalc_shared::dataset::{Manifest, Subset, UNLABELLED};
use imgcalc_shared::fit::Fit;
use imgcalc_shared::format::{Format, Sampling, Size};
use imgcalc_shared::package::order::{Delivery, Order, OrderedNet};
use imgcalc_shared::package::{InputType, Package, Precision, Variant};
use imgcalc_shared::serving::Serving;
use imgcalc_shared::task::{Files, Storage};
use imgcalc_shared::training::Net;
use shown::Shown;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::task::block_in_place;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The build: its id, a prefix of its id, or its name.
    build: String,
    /// The package to write, an ONNX file [default: BUILD.onnx in the current folder].
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Write this plain ONNX file instead of a package. For a trained net, it takes ordinary pixels. After `imgcalc find --faster`, it
    /// has your model's inputs and outputs.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["out", "incremental"])]
    drop_in: Option<PathBuf>,
    /// Also write the weights of the trained net to this safetensors file, and beside it a Python module that rebuilds the net in PyTorch.
    #[arg(long, value_name = "FILE")]
    weights: Option<PathBuf>,
    /// After `imgcalc find --time`, test and deploy the net with this number in `imgcalc explore` instead of the winner.
    #[arg(long, value_name = "N", conflicts_with_all = ["format", "files", "time", "space", "energy", "min_accuracy", "all_images", "incremental"])]
    net: Option<usize>,
    /// Deploy this format [default: the confirmed one; with limits or without a confirmation, the most accurate
    /// one within the limits; with --min-accuracy, the fastest one].
    #[arg(long, conflicts_with_all = ["time", "space", "energy", "min_accuracy"])]
    format: Option<NamedFormat>,
    /// What `format` stands for.
    #[arg(skip)]
    resolved: Option<Format>,
    /// Deploy a net for ordinary files instead, such as jpeg-source or jpeg444-90/2. The build must have a confirmation.
    #[arg(long, conflicts_with_all = ["format", "time", "space", "energy", "min_accuracy", "all_images", "first_keep", "steps", "input_type"])]
    files: Option<Files>,
    #[command(flatten)]
    limits: LimitArgs,
    /// Train on all training images of the dataset, even if the build used only some.
    #[arg(long)]
    all_images: bool,
    /// Let nets on smaller pictures answer first, in as many steps as pay. Clients send more of an image only while the nets are unsure.
    #[arg(long)]
    incremental: bool,
    /// The most time that all steps together may take for one image, for example 5ms. It is measured here, on one thread unless the
    /// search has named other cores or a GPU.
    #[arg(long, value_name = "TIME", requires = "incremental", value_parser = humantime::parse_duration)]
    latency: Option<Duration>,
    /// Use exactly these early steps. 2x3,4 is an ensemble of three nets on keep 2, and then one net on keep 4.
    #[arg(long, value_name = "KEEP[xNETS],…", value_delimiter = ',', requires = "incremental", conflicts_with_all = ["first_keep", "latency"])]
    steps: Vec<early::NamedStep>,
    /// Try only one early step, with this keep.
    #[arg(long, value_name = "N", requires = "incremental")]
    first_keep: Option<u16>,
    /// The numbers that the net computes with. int8 is faster on a CPU, and is calibrated on training images.
    #[arg(long, default_value = "float32")]
    precision: PrecisionArg,
    /// Maximum loss of accuracy due to --incremental and --precision together, against the net without them. After a confirmation
    /// with such a limit, it applies against the reference too. It holds with 95 % certainty [default: that of the confirmation, or else 1%].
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

pub(crate) async fn run(mut arguments: Args, target: &Target) -> anyhow::Result<()> {
    arguments.resolved = named_format::formats_in(arguments.format.as_slice(), target)
        .await?
        .pop();
    let mut source = target.source().await?;
    let id = arguments.find_build(&mut source).await?;
    let before = with_answer(source.view(&id).await?)?;
    arguments.check_files()?;
    if let Some(setup) = &before.build.model {
        ensure!(
            arguments.drop_in.is_none() || setup.faster.is_some(),
            "--drop-in needs a trained net or a build of `imgcalc find --faster`; {id} leaves your model as it is"
        );
        ensure!(
            arguments.weights.is_none() && arguments.net.is_none(),
            "--weights and --net need a build that trains a net, but {id} is for your model"
        );
        if setup.faster.is_some() {
            return block_in_place(|| faster::deploy(&arguments, &before, setup));
        }
        return block_in_place(|| model::deploy(&arguments, &before, setup));
    }
    let build = &before.build;
    let entrant = arguments.entrant(&before)?;
    let (storage, confirmation) = match &entrant {
        Some(net) => (net.storage, None),
        None => arguments.choose(&before)?,
    };
    let base = block_in_place(|| Base::open_existing(&build.base))?;
    let manifest = block_in_place(|| {
        let manifest = dataset::load_manifest(&base, &build.dataset)?;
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
    })?;
    let request = Request {
        build,
        splits: manifest.splits,
        all_images: arguments.all_images,
        incremental: arguments.incremental,
        latency: arguments.latency,
        steps: &arguments.steps,
        first_keep: arguments.first_keep,
    };
    let confirmed = confirmation
        .as_ref()
        .and_then(|found| request.confirmed(&before.results, found, storage));
    let confirmation = confirmation.filter(|_| confirmed.is_some());
    let best_so_far = || request.best_so_far(&before.results, &before.plan(), storage);
    let confirmed = entrant.clone().or(confirmed).or_else(best_so_far);
    let mut limit = LossLimit::new(
        build,
        &before.results,
        confirmation.as_ref(),
        &manifest,
        arguments.lose,
        arguments.has_levers(),
    );
    // Another entrant is tested on the same images as the winner.
    let is_tournament = build.tournament.is_some();
    let of_winner = || {
        Errors::of(
            build,
            &before.plan(),
            &before.results,
            before.plan().findings.confirmation.as_ref()?,
        )
    };
    if entrant.is_some()
        && let Some(errors) = of_winner()
    {
        limit.images = errors.images;
    }
    if let Some(groups) = &manifest.groups {
        limit.groups =
            block_in_place(|| dataset::load_groups_by_class(&base, &manifest, groups, limit.images))?;
    }
    arguments.check(&request, storage, &manifest.name, &limit)?;
    let script = block_in_place(|| net::script_of(build));
    let steps = request.early_steps(storage, script.as_ref());
    let mut steps = steps.map_err(anyhow::Error::msg)?;
    if arguments.incremental && steps.is_empty() {
        note!("--incremental has no effect: the net takes no smaller pictures than those of {storage}");
    }
    // A confirmed net has had another training than the stored step.
    let stored = storage
        .format()
        .filter(|_| confirmed.is_none())
        .and_then(|format| request.stored_step(format));
    if let Some(prefix) = stored {
        note!(
            "the net that was deployed on {prefix} is the only early step; --steps or --latency train others"
        );
        steps.clear();
    }
    if manifest.splits.test == 0 && confirmed.is_none() {
        note!(
            "dataset {} has no test images, so the accuracy comes from the validation images, which were also used to choose the format",
            manifest.name
        );
    }
    let (after, original) = match confirmed {
        Some(net) => (before.clone(), net),
        None => {
            let format = storage.format().context("the reference has no net")?;
            arguments.train(&before, format, &request, target).await?
        }
    };
    net::check_weights(&original, &after)?;
    let is_choice = arguments.steps.is_empty() && steps.len() > 1 || arguments.latency.is_some();
    let is_tested = original.storage == storage;
    if !is_tested {
        steps.insert(0, (storage, 1));
    }
    let mut trained = arguments.repeat(&after, &original, &steps, target).await?;
    if is_tested {
        trained.insert(0, original);
    }
    if let Some(prefix) = stored {
        trained.push(arguments.train(&after, prefix, &request, target).await?.1);
    }
    let nets = trained
        .iter()
        .map(|net| arguments.ordered(&after, &manifest, net))
        .collect::<anyhow::Result<_>>()?;
    let order = Order {
        validation: if is_choice {
            limit.validation
        } else {
            Subset::first(0, 0, 0)
        },
        base: build.base.clone(),
        nets,
        precisions: match arguments.precision {
            PrecisionArg::Float32 => vec![Precision::Float32],
            PrecisionArg::Int8 => vec![Precision::Float32, Precision::Int8],
        },
        images: if arguments.has_levers() || !is_tested || entrant.is_some() {
            limit.images
        } else {
            Subset::first(0, 0, 0)
        },
        reference: build.reference(),
        serving: build.serving().unwrap_or(Serving::one_core(Serving::BATCH_MAX)),
        replaced_net: (trained[0].net != build.net)
            .then(|| (build.net.clone(), build.scratch.representation)),
    };
    // Hosts may be serving the packages from an earlier deployment, so those are replaced only at the end.
    let scratch = tempfile::tempdir()?;
    let file = scratch.path().join("order.json");
    local_files::write(&file, &serde_json::to_vec(&order)?)?;
    let delivery: Delivery = block_in_place(|| worker_program::ask("package", [], &file))?;
    let steps = levers::steps(&order, &delivery, &limit, arguments.latency).or_else(|fastest| {
        ensure!(
            fastest.is_finite(),
            "--latency needs ONNX Runtime, to time the nets"
        );
        let allowed = units::time(1e6 * arguments.latency.unwrap_or_default().as_secs_f64());
        let fastest = units::time(fastest);
        bail!("--latency {allowed}: even the fastest net takes {fastest}, so nothing was written")
    })?;
    let levers = Levers::judge(&order, &delivery, &limit, &steps, !arguments.steps.is_empty());
    if levers.verdict != Verdict::Holds {
        object(&levers)?;
    }
    if arguments.incremental && levers.cascade.is_none() {
        note!(
            "writing only one package: an earlier step would save too little, or not fit into --lose or --latency"
        );
    }

    let out = arguments
        .drop_in
        .clone()
        .unwrap_or_else(|| arguments.out(&build.name));
    let (file, incremental) = publish::all(
        &order,
        &delivery,
        &levers,
        &limit,
        &out,
        arguments.drop_in.is_some(),
    )?;
    let mut last = trained.swap_remove(levers.last);
    if let Some(answers) = delivery.packages[0][0]
        .answers
        .as_ref()
        .filter(|_| entrant.is_some())
    {
        let measure = build.scratch.measure;
        last.guessing = Score::of(&[answers], measure).guessing;
        last.beats_guessing = beats_guessing(&[answers], measure, order.images.total());
    }
    let weights = arguments.weights.as_ref();
    let weights = weights
        .map(|out| block_in_place(|| export::weights(&after, &last, &file.package, out)))
        .transpose()?;
    let is_unseen = order.images.test > 0
        || confirmation
            .as_ref()
            .map_or(!is_tournament && manifest.splits.test > 0, |found| found.unseen);
    let time_us_max = confirmation
        .as_ref()
        .and_then(|found| found.joint.as_ref()?.time_us_max);
    let read_times = ReadTimes::of(&before.plan().answer(build), order.reference, levers.input);
    let shown = Shown {
        gain: Gain::of(&levers, &delivery, read_times),
        timed_against: order.reference,
        drop_in: arguments
            .drop_in
            .as_ref()
            .map(|_| export::DropIn::of(&file.package)),
        weights,
        net: last.net.title(),
        unseen: is_unseen,
        reference_net: build.net.title(),
        time_us_max,
        has_table: arguments.has_levers() || !is_tournament,
        last: file,
        build: id.clone(),
        measure: last.measure,
        guessing: last.guessing,
        beats_guessing: last.beats_guessing,
        train_images: last.train_images,
        train_images_available: manifest.splits.train,
        logit_difference: delivery.packages[levers.last][0].logit_difference,
        incremental,
        levers,
    };
    arguments.output.print(&shown, Shown::text)?;
    if !last.beats_guessing {
        note!(
            "warning: this net is no better than guessing, which scores {}, or was tested on too few images to show it; add images, train for longer, or choose a denser format",
            percent(Some(last.guessing))
        );
    }
    if arguments.has_levers() && confirmation.is_none() {
        note!(
            "--lose does not cover what the format itself loses against JPEG; it does for the net of `imgcalc confirm {id} --formats {storage} --trainings 0`"
        );
    }
    let quoted = |path: &Path| imgcalc_cluster::quoted(&path.to_string_lossy());
    let early: String = shown
        .incremental
        .iter()
        .flat_map(|all| all.steps.iter().rev())
        .map(|step| format!(" {}", quoted(&step.file)))
        .collect();
    if shown.drop_in.is_none() {
        shown::how_to_run(&out.to_string_lossy(), &early);
    }
    if let Some(all) = shown.incremental.filter(|_| arguments.files.is_some()) {
        note!(
            "with ordinary files, your program takes the steps: it asks the next model while the confidence is below {}",
            all.effect.threshold
        );
    }
    Ok(())
}

impl Args {
    fn out(&self, build: &str) -> PathBuf {
        self.out.clone().unwrap_or(format!("{build}.onnx").into())
    }

    /// Refuses weights that would take the place of the ONNX file, or be mixed with the summary.
    fn check_files(&self) -> anyhow::Result<()> {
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

    /// Whether accuracy may be traded for time.
    fn has_levers(&self) -> bool {
        self.incremental || self.precision == PrecisionArg::Int8
    }

    /// Refuses what would otherwise fail only after the training.
    fn check(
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
            (self.precision == PrecisionArg::Int8, "quantise"),
        ] {
            if is_needed {
                block_in_place(|| worker_program::ask::<()>("can-package", [], Path::new(work)))?;
            }
        }
        Ok(())
    }

    fn ordered(
        &self,
        view: &BuildView,
        manifest: &Manifest,
        trained: &TrainedNet,
    ) -> anyhow::Result<OrderedNet> {
        net::check_weights(trained, view)?;
        let build = &view.build;
        let format = trained.storage.format();
        let shape = build.stored_shape(trained.storage);
        let size = if format.is_some() {
            build.size
        } else {
            Size {
                height: shape.height.into(),
                width: shape.width.into(),
            }
        };
        let fit = match manifest.fit {
            Fit::Inset(inner) => Fit::Inset(Size {
                height: (inner.height * size.height).div_ceil(build.size.height),
                width: (inner.width * size.width).div_ceil(build.size.width),
            }),
            fit => fit,
        };
        let package = Package {
            name: build.name.clone(),
            format: format.unwrap_or(Format::new(Sampling::Full, 8, 8, 1)?),
            size,
            channels: build.channels,
            classes: manifest.classes.clone(),
            accuracy: trained.accuracy,
            images: trained.images,
            dataset: build.dataset,
            task: trained.task,
            first: None,
            codebook: None,
            fit,
            model: None,
            students: None,
            variant: Variant {
                finds: trained.net.truth(),
                precision: Precision::Float32,
                input: match self.input_type {
                    _ if format.is_none() => InputType::Pixels,
                    InputTypeArg::Int16 => InputType::Int16,
                    InputTypeArg::Float32 => InputType::Float32,
                },
            },
        };
        Ok(OrderedNet {
            package,
            storage: trained.storage,
            net: trained.net.clone(),
            weights: trained.weights.clone(),
            answers: trained.answers.clone(),
        })
    }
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
fn object(levers: &Levers) -> anyhow::Result<()> {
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
