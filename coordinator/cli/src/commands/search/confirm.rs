//! `imgcalc confirm`: finds the cheapest way to store a build's images within a loss of accuracy, and says how sure that is.

use crate::run::amendment::{HowArgs, amend};
use crate::run::build::Cost;
use crate::run::named_format;
use crate::run::pools::{self, Fleet};
use crate::run::protect::ProtectArgs;
use crate::show::answer::print_confirmation;
use crate::show::output::Output;
use anyhow::Context;
use clap::ValueEnum;
use imgcalc_client::confirm::{Forecast, request};
use imgcalc_client::target::Target;
use imgcalc_client::units;
use imgcalc_data::dataset::NamedFormat;
use imgcalc_planning::budget::Limit;
use imgcalc_planning::build::Amendment;
use imgcalc_planning::spec::{ConfirmSpec, Share};
use imgcalc_program::note;
use imgcalc_shared::format::Format;
use imgcalc_shared::training::Measure;
use std::path::PathBuf;
use tokio::task::block_in_place;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The build: its id, a prefix of its id, or its name.
    build: String,
    /// Maximum loss of accuracy against your images; 1% is one percentage point [default: 1%].
    #[arg(long, value_parser = units::parse_share, value_name = "SHARE")]
    lose: Option<f64>,
    #[command(flatten)]
    protection: ProtectArgs,
    /// The cost to minimise [default: bytes].
    #[arg(long = "for", value_name = "COST")]
    goal: Option<Cost>,
    /// What counts as accuracy; `balanced` gives every class the same weight [default: as in the spec].
    #[arg(long)]
    measure: Option<MeasureName>,
    /// Train each finalist with this many seeds, and include their spread in the bounds [default: 1].
    #[arg(long, value_name = "N")]
    seeds: Option<u16>,
    /// Budget of the search among formats, and of that among ordinary files, in trainings on images of full size. With --formats,
    /// 0 compares only with the reference [default: 6].
    #[arg(long, value_name = "N")]
    trainings: Option<u16>,
    /// Confirm these formats, separated by commas, instead of searching.
    #[arg(long, value_delimiter = ',', visible_alias = "format")]
    formats: Vec<NamedFormat>,
    /// Use at most this many unseen images [default: all, up to 100,000].
    #[arg(long, value_name = "N")]
    images: Option<u32>,
    /// Processor cores per device, for the rate of a pipeline [default: 8].
    #[arg(long, value_name = "N")]
    cores: Option<u16>,
    /// Speed of the link to the storage in Gbit/s, for the same rate [default: 10].
    #[arg(long, value_name = "GBIT")]
    link_gbit: Option<f64>,
    /// The most worker time or money for the whole build, including what it has spent [default: its present budget].
    #[arg(long, value_name = "AMOUNT")]
    budget: Option<Limit>,
    /// Number of local workers to start if no coordinator is running.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=1024))]
    workers: u16,
    /// Get workers from the pools in this file, and end them afterwards.
    #[arg(long, value_name = "FILE", conflicts_with = "workers")]
    pools: Option<PathBuf>,
    /// Write the report to this file [default: a file in the data directory].
    #[arg(long, value_name = "FILE")]
    report: Option<PathBuf>,
    #[command(flatten)]
    output: Output,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum MeasureName {
    Accuracy,
    #[value(alias = "balanced_accuracy", alias = "balanced-accuracy")]
    Balanced,
}

pub(crate) async fn run(arguments: Args, target: &Target) -> anyhow::Result<()> {
    let Some(path) = &arguments.pools else {
        return confirm(arguments, target).await;
    };
    let target = &target.for_pools()?;
    let file = pools::read(path)?;
    let view = target.view(Some(&arguments.build)).await?;
    let what = format!("imgcalc confirm {}", view.id);
    let fleet = block_in_place(|| Fleet::prepare(&file, &view.build.base, &[], &what, target))?;
    fleet
        .serve(Some(&view.id), async {
            // Finalists are timed on that class.
            pools::class(&file, None, target).await?;
            confirm(arguments, target).await
        })
        .await
}

async fn confirm(arguments: Args, target: &Target) -> anyhow::Result<()> {
    let formats = named_format::formats_in(&arguments.formats, target).await?;
    let mut source = target.source().await?;
    let id = &source.find(Some(&arguments.build)).await?;
    let before = source.view(id).await?;
    let request = request(&before, &arguments.asked(formats), &mut source).await?;
    if before.build.confirmation() != Some(&request) {
        let mut lines = Forecast::of(&before.build, &request).lines().into_iter();
        note!("confirming {}", lines.next().unwrap_or_default());
        lines.for_each(|line| note!("{line}"));
    }
    let (amendment, how) = (
        Amendment::Confirm(request),
        HowArgs::waiting(arguments.workers).with_budget(arguments.budget),
    );
    let after = amend(source, &before, &amendment, "confirm", &how, target).await?;
    let after = after.context("stopped waiting before the build ended")?;
    anyhow::ensure!(
        after.build.covers(&amendment),
        "build {id} was refined or confirmed in another way in the meantime; run this command again"
    );
    print_confirmation(
        &after,
        arguments.output,
        arguments.report,
        &["SOURCE".into()],
        target,
    )
}

impl Args {
    fn asked(&self, formats: Vec<Format>) -> ConfirmSpec {
        ConfirmSpec {
            lose: self.lose.map(Share::Number),
            protect: self.protection.classes(),
            recall: self.protection.recall.map(Share::Number),
            goal: self.goal.map(Cost::goal),
            measure: self.measure.map(|name| match name {
                MeasureName::Accuracy => Measure::Accuracy,
                MeasureName::Balanced => Measure::BalancedAccuracy,
            }),
            seeds: self.seeds,
            trainings: self.trainings,
            formats,
            images: self.images,
            cores: self.cores,
            link_gbit: self.link_gbit,
            ..ConfirmSpec::default()
        }
    }
}
