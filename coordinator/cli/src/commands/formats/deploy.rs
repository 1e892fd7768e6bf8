//! `imgcalc deploy`: fully trains the net for a format and writes it to a package.

mod checks;
mod drop_in;
mod export;
mod faster;
mod model;
mod net;
mod order;
mod origin;
mod publish;
mod shown;
mod trained;

use crate::run::named_format;
use crate::show::output::Output;
use anyhow::ensure;
use imgcalc_client::limits::LimitArgs;
use imgcalc_client::target::{Target, with_answer};
use imgcalc_client::units;
use imgcalc_data::dataset::NamedFormat;
use imgcalc_planning::deploy::early;
use imgcalc_shared::format::Format;
use imgcalc_shared::task::Files;
use std::path::PathBuf;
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
    #[arg(long, value_name = "N", value_parser = parse_net, conflicts_with_all = ["format", "files", "time", "space", "energy", "min_accuracy", "all_images", "incremental"])]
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
    /// The numbers that the net computes with. int8 is faster on a CPU, and is calibrated on training images. float16 is faster on a GPU,
    /// and is tested on one; a net that it harms keeps float32 [default: float16 if the search was for a GPU, otherwise float32].
    #[arg(long)]
    precision: Option<PrecisionArg>,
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
    Float16,
    Int8,
}

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum InputTypeArg {
    Int16,
    Float32,
}

fn parse_net(text: &str) -> Result<usize, &'static str> {
    text.parse()
        .map_err(|_| "give the number that the net has in `imgcalc explore`, such as 2")
}

pub(crate) async fn run(mut arguments: Args, target: &Target) -> anyhow::Result<()> {
    arguments.resolved = named_format::formats_in(arguments.format.as_slice(), target)
        .await?
        .pop();
    let mut source = target.source().await?;
    let id = arguments.find_build(&mut source).await?;
    let before = with_answer(source.view(&id).await?)?;
    arguments.check_files()?;
    crate::run::privacy::keep_like_dataset(&before.build.base, &before.build.dataset_name);
    if let Some(setup) = before.build.model() {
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
    trained::deploy(&arguments, &before, target).await
}

impl Args {
    fn out(&self, build: &str) -> PathBuf {
        self.out.clone().unwrap_or(format!("{build}.onnx").into())
    }

    /// Whether accuracy may be traded for time.
    fn has_levers(&self) -> bool {
        self.incremental || self.precision == Some(PrecisionArg::Int8)
    }
}
