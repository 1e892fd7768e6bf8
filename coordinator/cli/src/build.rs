//! `imgcalc build`: runs a whole build on this machine with an embedded coordinator and local workers. Shows
//! live progress and prints the answer at the end.

use super::local::LocalCoordinator;
use super::recommendation::AnswerArgs;
use super::repair;
use anyhow::bail;
use imgcalc_client::confirm::Forecast;
use imgcalc_client::target::Target;
use imgcalc_client::{classes, first_weights, notes, recorded, spec_file};
use imgcalc_cluster::hardware_class;
use imgcalc_coordinator::ledger::Record;
use imgcalc_coordinator::view::BuildView;
use imgcalc_planning::plan::{Ended, Stage, plan};
use imgcalc_program::note;
use std::collections::BTreeMap;
use std::path::PathBuf;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Build spec, a TOML file.
    spec: PathBuf,
    /// Use a profile recorded with `imgcalc profile export` instead of measuring; it may come from any hardware
    /// class.
    #[arg(long, value_name = "FILE")]
    profile: Option<PathBuf>,
    /// Number of local workers [default: as in the spec].
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=1024))]
    workers: Option<u16>,
    /// Priority of the build; higher-priority builds get workers first.
    #[arg(long, default_value_t = 0, allow_negative_numbers = true)]
    priority: i32,
    #[command(flatten)]
    answer: AnswerArgs,
}

pub(super) async fn run(arguments: Args, target: &Target) -> anyhow::Result<()> {
    let (target, what) = (
        &target.here(),
        format!("imgcalc build {}", arguments.spec.display()),
    );
    let view = to_end(&arguments, &what, target).await?;
    arguments.answer.give(&view, None, target)
}

impl Args {
    /// The arguments of `imgcalc build SPEC`.
    pub(super) fn of(spec: PathBuf) -> Args {
        Args {
            spec,
            profile: None,
            workers: None,
            priority: 0,
            answer: AnswerArgs::default(),
        }
    }
}

/// Runs the build until it ends. `what` describes this process to others that want the data directory.
pub(super) async fn to_end(arguments: &Args, what: &str, target: &Target) -> anyhow::Result<Box<BuildView>> {
    let file = spec_file::read(&arguments.spec)?;
    let dataset = spec_file::dataset(&file)?;
    let workers = arguments.workers.unwrap_or(file.spec.workers.count);
    let hardware = hardware_class(file.spec.workers.threads, 1)?;
    let recorded = arguments.profile.as_deref().map(recorded::read).transpose()?;
    let measured_on = recorded.as_ref().map_or(&hardware, |recorded| &recorded.hardware);
    let named = file.spec.profile.hardware.as_ref();
    if let Some(named) = named.filter(|named| recorded.is_none() && **named != hardware) {
        bail!(
            "profile.hardware = {named:?}: this machine is {hardware:?}; supply a recorded profile with --profile"
        );
    }
    let surroundings = spec_file::surroundings(&file, dataset, measured_on.clone())?;
    let mut build = file.spec.resolve(&surroundings)?;
    if let Some(confirm) = &mut build.confirm {
        confirm.hardware.clone_from(&hardware);
    }
    let id = build.id();
    let records = recorded.map(|recorded| recorded.of(&build)).transpose()?;
    if let Some(records) = &records
        && build.hardware != hardware
    {
        let ended = |record: &Record| Ended {
            order: 0,
            took: None,
            outcome: Some(record.outcome.clone()),
        };
        let results: BTreeMap<_, _> = records
            .iter()
            .map(|record| (record.task.id(), ended(record)))
            .collect();
        let (profiled, profiles) = plan(&build, &results).progress(Stage::Profile);
        anyhow::ensure!(
            profiled == profiles,
            "the recorded profile has only {profiled} of the {profiles} results for {}, but this machine is {hardware}; \
             export it from a build of the same space, net and batch",
            build.hardware
        );
    }
    anyhow::ensure!(
        build.hardware == hardware || build.search_nets.is_none(),
        "search.nets: the nets must be measured on {}, but this machine is {hardware}; use `imgcalc submit` with workers \
         of that class",
        build.hardware
    );

    anyhow::ensure!(
        build.hardware == hardware
            || build
                .design
                .as_ref()
                .is_none_or(|design| design.factors.is_empty()),
        "method = \"design\": the learned formats must be measured on {}, but this machine is {hardware}; use `imgcalc submit` \
         with workers of that class",
        build.hardware
    );

    let data_dir = &target.data_dir;
    let here = LocalCoordinator::open(data_dir, what).await?;
    let peer = &here.peer;
    if let Some(records) = records {
        let adopted = peer.adopt(records).await?;
        note!("imported {adopted} recorded profile results");
    }
    let (_, known) = peer.submit(build.clone(), arguments.priority).await?;
    first_weights::check(&peer.view(id.clone()).await?)?;
    notes::leave_note(&build, &peer.needs().await?, target);
    note!(
        "{} build {id} in {}",
        if known { "continuing" } else { "started" },
        data_dir.0.display()
    );
    let dataset = &surroundings.dataset;
    let advice = classes::advice(&dataset.labels, dataset.truth, build.scratch.measure);
    let forecast = build
        .confirm
        .iter()
        .flat_map(|request| Forecast::of(&build, request).lines().split_off(1));
    advice
        .into_iter()
        .chain(forecast)
        .for_each(|line| note!("{line}"));

    let view = here.run(&id, workers, file.spec.workers.threads).await?;
    repair::warn_of_missing(&view);
    Ok(view)
}
