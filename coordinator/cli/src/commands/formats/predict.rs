//! `imgcalc predict`: one row with a model's answer for each image of a source.

mod child;
mod choice;
mod device;
mod extras;
mod faster;
mod identity;
mod local;
mod nets;
mod prepare;
mod signals;
mod summary;
mod usage;

use crate::run::job::{JobArgs, JobFailed, JobSite};
use crate::run::model::ModelArgs;
use crate::run::protect::ProtectArgs;
use crate::show::output::{Exit, Output};
use anyhow::{Context, ensure};
use choice::ChoiceArgs;
use device::Device;
use extras::ExtraArgs;
use imgcalc_client::target::Target;
use imgcalc_client::units::{grouped, parse_share, parse_size};
use imgcalc_coordinator::view::JobView;
use imgcalc_jobs::predict::{Place, Run, TableSummary};
use imgcalc_planning::job::prediction::Published;
use imgcalc_planning::job::{JobWork, STEP_TASKS_MAX};
use imgcalc_program::note;
use imgcalc_shared::format::Size;
use prepare::Prepared;
use signals::Signals;
use std::num::NonZeroU16;
use std::path::PathBuf;
use std::time::Duration;
use summary::Summary;
use tokio::task::block_in_place;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// A folder, an image, a zip, tar or Parquet file, or an s3://, gs:// or az:// URL; or the --out of `imgcalc convert`.
    source: String,
    /// Only there to be refused with advice.
    #[arg(hide = true)]
    more_sources: Vec<String>,
    /// An ONNX file, a model on the Hub or in a folder, or a package from `imgcalc deploy`.
    #[arg(long)]
    model: PathBuf,
    /// The table: a .csv, .jsonl or .parquet file, a .json file for COCO results, or a folder for Parquet files; also in a store.
    #[arg(long, value_name = "PLACE")]
    out: String,
    #[command(flatten)]
    choice: ChoiceArgs,
    #[command(flatten)]
    extras: ExtraArgs,
    /// Your annotations in COCO format. COCO results take their ids from there, by the names of files and classes.
    #[arg(long, value_name = "FILE")]
    labels: Option<String>,
    /// The level of 16-bit images that becomes white, such as 4095. It is recorded with the table [default: 255, 1023, 4095 or 65535, by
    /// the brightest image].
    #[arg(long, value_name = "LEVEL")]
    white: Option<NonZeroU16>,
    /// Let a student learn from the model's answers, and answer the images that it is sure of.
    ///
    /// Scaled decoding, and float16 on a GPU, compete with it. A random sample of these images proves --lose and the recalls. If nothing
    /// can pay, the model answers all.
    #[arg(long)]
    faster: bool,
    /// The share of the answers that may differ from the model's [default: 1%].
    #[arg(long, value_name = "SHARE", value_parser = parse_share, requires = "faster")]
    lose: Option<f64>,
    #[command(flatten)]
    protection: ProtectArgs,
    /// Read large JPEG files at a smaller scale, like Pillow's `draft`. That is faster, and changes a few answers without a proof.
    #[arg(long)]
    scaled_jpeg: bool,
    /// Let a trained net or students read the columns that `imgcalc convert` has put there, in place of unchanged files.
    #[arg(long, value_name = "PLACE")]
    columns: Option<String>,
    /// Answer the images in the columns, without looking at the files that they were made of. This is done anyway if their folder is gone.
    #[arg(long, conflicts_with_all = ["faster", "exif"])]
    no_listing: bool,
    /// The name of their dataset, if there are several.
    #[arg(long)]
    name: Option<String>,
    /// Where the nets run: auto, cpu, cuda, or some GPUs, such as cuda:0,3 [default: IMGCALC_DEVICE, or auto].
    ///
    /// `auto` takes all usable GPUs, or else the CPU. With `cuda`, it is an error if no GPU can be used.
    #[arg(long)]
    device: Option<Device>,
    /// Get workers from the pools in this file, such as a Slurm partition, and end them afterwards.
    #[arg(long, value_name = "FILE")]
    pools: Option<PathBuf>,
    #[command(flatten)]
    job: JobArgs,
    /// The model's input size, if its file does not say: 224, or HEIGHTxWIDTH.
    #[arg(long, value_parser = parse_size)]
    size: Option<Size>,
    #[command(flatten)]
    output: Output,
    #[command(flatten)]
    running: ModelArgs,
}

pub(crate) async fn run(
    arguments: Args,
    target: impl FnOnce() -> anyhow::Result<Target>,
) -> anyhow::Result<()> {
    ensure!(
        arguments.faster || arguments.protection == ProtectArgs::default(),
        "--protect and --recall need --faster"
    );
    ensure!(arguments.more_sources.is_empty(), "{}", choice::ONE_SOURCE);
    crate::run::privacy::keep_like(arguments.source.as_ref());
    let place =
        Place::of(&arguments.out).with_context(|| format!("--out {}", Place::shown(&arguments.out)))?;
    ensure!(
        arguments.labels.is_none() || place.is_coco(),
        "--labels gives the ids of COCO results, so --out must end in .json"
    );
    arguments.extras.check(&arguments, &place)?;
    let site = JobSite::of(&arguments.job, arguments.pools.as_deref(), &target()?)?;
    let device = Device::of(arguments.device.as_ref(), site.is_some())?;
    let is_on_group = site.is_some() && arguments.pools.is_none();
    let signals = Signals::listen()?;
    let (prepared, _lock) = block_in_place(|| Prepared::of(&arguments, &place, is_on_group, &signals))?;
    let prediction = &prepared.prediction;
    signals.allow(if is_on_group {
        signals::TIME_FOR_ADVICE
    } else {
        Duration::MAX
    });
    let ended = match &site {
        None => local::run(prediction, &device, &signals).await,
        Some(site) => match site
            .run(prediction.clone(), &prepared.places, arguments.output)
            .await
        {
            Ok(None) => return Ok(()),
            Ok(Some(view)) => published(&view)
                .context("the build's results cannot be read; use the coordinators' version of imgcalc"),
            Err(error) => failed_job(&error).and_then(published).ok_or(error),
        },
    };
    let published = ended.inspect_err(|error| {
        let failed = failed_job(error);
        // Otherwise the group goes on without this command.
        if !is_on_group || failed.is_some() {
            block_in_place(|| {
                write_partial(match failed {
                    Some(view) => Run::open(view.job.run()),
                    None if site.is_some() && error.is::<Exit>() => Run::open_latest(&prediction.run),
                    None => Run::open(&prediction.run),
                })
            });
            if error.is::<Exit>() {
                note!("{}", signals::STOPPED);
            }
        }
    })?;
    let table = block_in_place(|| TableSummary::load(&prepared.base, &published.summary))?;
    table
        .warnings
        .iter()
        .for_each(|warning| note!("warning: {warning}"));
    let summary = Summary::of(
        &arguments,
        &place,
        table,
        &prepared.answerer,
        published.uncounted_seconds,
    );
    arguments.output.print(&summary, Summary::text)?;
    summary.check_answers()
}

fn failed_job(error: &anyhow::Error) -> Option<&JobView> {
    error.downcast_ref::<JobFailed>().map(|failed| &*failed.0)
}

fn published(view: &JobView) -> Option<Published> {
    let JobWork::Prediction(prediction) = &view.job.work else {
        return None;
    };
    prediction.published(&|task| view.ended(task), STEP_TASKS_MAX)
}

fn write_partial(run: anyhow::Result<Run>) {
    match run.and_then(|run| run.write_partial(None)) {
        Ok(Some((place, rows))) => note!("the rows so far are in {place}: {}", grouped(rows)),
        Ok(None) => {}
        Err(error) => note!("warning: the partial table was not written: {error:#}"),
    }
}
