//! `imgcalc predict`: one row with a model's answer for each image of a source.

mod identity;
mod nets;
mod rounds;
mod site;
mod summary;

use crate::run::model::ModelArgs;
use crate::run::protect::ProtectArgs;
use crate::show::image_progress::Display;
use crate::show::output::{Exit, Output};
use anyhow::{Context, ensure};
use imgcalc_client::target::Target;
use imgcalc_client::units::{parse_share, parse_size};
use imgcalc_data::Base;
use imgcalc_data::convert::Converted;
use imgcalc_data::predict::{CocoIds, Images, Method, Place, Table};
use imgcalc_program::{arguments, note, printable, printable_path};
use imgcalc_shared::format::Size;
use imgcalc_shared::location::Location;
use imgcalc_shared::model::Answer;
use rounds::Rounds;
use site::Site;
use std::num::NonZeroU16;
use std::path::PathBuf;
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::block_in_place;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// A folder, an image, a zip, tar or Parquet file, or an s3://, gs:// or az:// URL; or the --out of `imgcalc convert`.
    source: String,
    /// An ONNX file, a model on the Hub or in a folder, or a package from `imgcalc deploy`.
    #[arg(long)]
    model: PathBuf,
    /// The table: a .csv, .jsonl or .parquet file, a .json file for COCO results, or a folder for Parquet files; also in a store.
    #[arg(long, value_name = "PLACE")]
    out: String,
    /// Your annotations in COCO format. COCO results take their ids from there, by the names of files and classes.
    #[arg(long, value_name = "FILE")]
    labels: Option<String>,
    /// The level of 16-bit images that becomes white, such as 4095. It is recorded with the table [default: 255, 1023, 4095 or 65535, by
    /// the brightest image].
    #[arg(long, value_name = "LEVEL")]
    white: Option<NonZeroU16>,
    /// Let a small net learn from the model's answers, and answer the images that it is sure of.
    ///
    /// A random sample of these images proves --lose and the recalls. If no student can pay, the model answers all.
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
    /// Let students read the columns that `imgcalc convert` has put there, in place of unchanged files.
    #[arg(long, value_name = "PLACE")]
    columns: Option<String>,
    /// The name of their dataset, if there are several.
    #[arg(long)]
    name: Option<String>,
    /// Get workers from the pools in this file, such as a Slurm partition, and end them afterwards.
    #[arg(long, value_name = "FILE")]
    pools: Option<PathBuf>,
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
    let place = Place::of(&arguments.out).with_context(|| format!("--out {}", printable(&arguments.out)))?;
    ensure!(
        arguments.labels.is_none() || place.is_coco(),
        "--labels gives the ids of COCO results, so --out must end in .json"
    );
    let mut site = Site::of(arguments.pools.as_deref(), target()?)?;
    if arguments.pools.is_none() {
        end_on_signals(site.after_signal())?;
    }
    let (source, columns) = block_in_place(|| arguments.source())?;
    let images = block_in_place(|| Images::list(&source, &place, &Display::new()))?;
    let is_new = place.is_new();
    let base = block_in_place(|| place.open())?;
    let answerer = || {
        let answerer = nets::Answerer::open(&arguments, &base, images.count(), columns.as_ref())?;
        ensure!(
            !place.is_coco() || answerer.package.answer() == Answer::Objects,
            "a .json file is for a detector's COCO results; for this model, let --out end in .jsonl, .csv or .parquet"
        );
        if let Some((given, packaged)) = arguments.white.zip(answerer.package.fit.white()) {
            ensure!(
                given == packaged,
                "the package was made for the white {packaged}, not {given}; leave --white out"
            );
        }
        let ids = arguments.coco_ids(&images, &answerer.package.classes)?;
        Ok((answerer, ids))
    };
    let answerer = block_in_place(answerer);
    if answerer.is_err() && is_new {
        block_in_place(|| Place::tidy(&base));
    }
    let (mut answerer, ids) = answerer?;
    let columns = columns.filter(|own| answerer.takes(own));
    let mut places = vec![source, base.url().into()];
    places.extend(columns.iter().map(|own| own.url().into()));
    let limits = answerer.faster.as_ref().map(|own| own.limits.digest());
    let (nets, identity) = answerer.nets.clone();
    let method = Method {
        nets,
        identity,
        uncorrected: answerer.uncorrected,
        package: answerer.package.clone(),
        limits,
        white: arguments.white,
    };
    let mut table = block_in_place(|| Table::open(place.clone(), base, images, method, &Display::new()))?;
    columns.into_iter().for_each(|own| table.use_columns(own));
    let mut rounds = Rounds::new(&mut table, &answerer);
    if rounds.has_work() {
        match block_in_place(|| site.fleet(&places))? {
            Some(fleet) => fleet.serve(None, rounds.run(&mut site, &places[1])).await?,
            None => rounds.run(&mut site, &places[1]).await?,
        }
    }
    let run = rounds.end();
    let counts = block_in_place(|| table.write(ids.as_ref(), &Display::new()))?;
    table
        .warnings
        .iter()
        .for_each(|warning| note!("warning: {warning}"));
    let summary = summary::Summary::of(&place, &table, &answerer, counts, &run);
    arguments.output.print(&summary, summary::Summary::text)?;
    ensure!(summary.has_answers(), "no image could be used");
    Ok(())
}

/// Every step can be interrupted, and the processes of this machine end with this one.
fn end_on_signals(hint: &'static str) -> anyhow::Result<()> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    tokio::spawn(async move {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
        note!("{hint}");
        std::process::exit(Exit::INTERRUPTED.0.into());
    });
    Ok(())
}

impl Args {
    fn coco_ids(&self, images: &Images, classes: &[String]) -> anyhow::Result<Option<CocoIds>> {
        let Some(file) = &self.labels else {
            return Ok(None);
        };
        let path = arguments::local(file)
            .map_err(anyhow::Error::msg)
            .context("--labels")?;
        CocoIds::read(&path, images, classes)
            .map(Some)
            .with_context(|| format!("--labels {}", printable_path(&path)))
    }

    /// The place of the original files, and any columns that were made of them.
    fn source(&self) -> anyhow::Result<(String, Option<Converted>)> {
        let source = match arguments::base(&self.source, "".as_ref())
            .map_err(anyhow::Error::msg)
            .context("the source")?
        {
            Location::Local(path) => {
                let whole = path
                    .canonicalize()
                    .with_context(|| format!("cannot read {}", printable_path(&path)))?;
                whole
                    .to_str()
                    .context("the path of the source is not UTF-8")?
                    .to_string()
            }
            other => other.to_string(),
        };
        let open = |place: &str| Converted::open(&Base::open_existing(place)?, self.name.as_deref());
        if let Some(place) = &self.columns {
            return Ok((source, Some(open(place).context("--columns")?)));
        }
        if Base::open_existing(&source)
            .is_ok_and(|base| imgcalc_data::dataset::names(&base).is_ok_and(|names| !names.is_empty()))
        {
            let columns = open(&source).context("the source is a base")?;
            note!(
                "the columns were made of {}, whose files get the rows",
                printable(&columns.source)
            );
            return Ok((columns.source.clone(), Some(columns)));
        }
        ensure!(self.name.is_none(), "--name needs --columns");
        Ok((source, None))
    }
}
