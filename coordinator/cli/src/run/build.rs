//! Runs the build of a spec on this machine, or on the workers of a running coordinator.

use crate::run::local::LocalCoordinator;
use crate::run::pools;
use crate::show::watch::watched;
use anyhow::bail;
use imgcalc_client::confirm::Forecast;
use imgcalc_client::source::Source;
use imgcalc_client::spec_file::SpecFile;
use imgcalc_client::submit::submit;
use imgcalc_client::target::Target;
use imgcalc_client::{classes, first_weights, known_build, notes, recorded, spec_file};
use imgcalc_cluster::hardware_class;
use imgcalc_cluster::scale::PoolsFile;
use imgcalc_coordinator::ledger::{BuildPhase, Record};
use imgcalc_coordinator::view::BuildView;
use imgcalc_data::Base;
use imgcalc_planning::budget::Limit;
use imgcalc_planning::build::{Amendment, Build, TimedOn, is_served, plain_class};
use imgcalc_planning::confirm::Goal;
use imgcalc_planning::methods::tournament::settings::Node;
use imgcalc_planning::plan::{Ended, Stage, plan};
use imgcalc_planning::spec::DatasetFacts;
use imgcalc_program::note;
use imgcalc_shared::dataset::ObjectRef;
use imgcalc_shared::profile::{class_has_gpu, class_serves};
use imgcalc_shared::task::{Outcome, TaskId};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use tokio::task::block_in_place;

#[derive(Debug, Default, clap::Args)]
pub(crate) struct BuildArgs {
    /// The spec of a search, a prediction or a conversion: a TOML file.
    pub(crate) spec: PathBuf,
    /// Use a profile recorded with `imgcalc profile export` instead of measuring; it may come from any hardware
    /// class.
    #[arg(long, value_name = "FILE")]
    pub(crate) profile: Option<PathBuf>,
    /// Number of local workers [default: as in the spec].
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub(crate) workers: Option<u16>,
    /// Priority of the build; higher-priority builds get workers first.
    #[arg(long, default_value_t = 0, allow_negative_numbers = true)]
    pub(crate) priority: i32,
    /// The most worker time or money that the build may spend, such as 30min, 400h or 50USD [default: as in the spec].
    #[arg(long, value_name = "AMOUNT")]
    pub(crate) budget: Option<Limit>,
}

/// Says so if a known build has another budget than its spec asks for.
pub(crate) fn note_kept_budget(file: &SpecFile, build: &Build) {
    if let Some(limit) = build.limit().filter(|limit| Some(*limit) != file.spec.budget) {
        note!("the build keeps its budget of {limit}; a budget can only be raised");
    }
}

/// Runs the build until it ends. `what` describes this process to others that want the data directory.
pub(crate) async fn to_end(
    file: &SpecFile,
    arguments: &BuildArgs,
    what: &str,
    target: &Target,
) -> anyhow::Result<Box<BuildView>> {
    let dataset = spec_file::dataset(file)?;
    tokio::task::block_in_place(|| super::weights::add_shelf(file))?;
    let workers = arguments.workers.unwrap_or(file.spec.workers.count);
    let own = hardware_class(file.spec.workers.threads, 1)?;
    let recorded = arguments.profile.as_deref().map(recorded::read).transpose()?;
    let named = file.spec.profile.hardware.as_ref();
    let wanted = named.or(recorded.as_ref().map(|recorded| &recorded.hardware));
    let may_move = wanted.is_none();
    let hardware = wanted
        .filter(|wanted| class_serves(&own, wanted))
        .unwrap_or(&own)
        .clone();
    let measured_on = recorded.as_ref().map_or(&hardware, |recorded| &recorded.hardware);
    if let Some(named) = named.filter(|named| recorded.is_none() && **named != hardware) {
        bail!(
            "profile.hardware = {named:?}: this machine is {hardware:?}; supply a recorded profile with --profile"
        );
    }
    let surroundings = spec_file::surroundings(file, dataset, measured_on.clone())?;
    let mut build = file
        .spec
        .resolve(&surroundings)?
        .on_workers(workers.max(file.spec.workers.count).into());
    if build.tournament().is_some() && class_has_gpu(&own) {
        build = build.on_nodes(Node {
            gpus: workers.min(block_in_place(super::gpus::count)),
            billed_workers: 1,
        });
    }
    check_cores(&build)?;
    if let Some(confirm) = &mut build.confirm {
        confirm.hardware.clone_from(&hardware);
    }
    if let Some(recorded) = &recorded {
        recorded.adapt(&mut build);
    }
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
        build.hardware == hardware || build.search_nets().is_none(),
        "search.nets: the nets must be measured on {}, but this machine is {hardware}; use `imgcalc submit` with workers \
         of that class",
        build.hardware
    );

    anyhow::ensure!(
        build.hardware == hardware || build.design().is_none_or(|design| design.factors.is_empty()),
        "method = \"design\": the learned formats must be measured on {}, but this machine is {hardware}; use `imgcalc submit` \
         with workers of that class",
        build.hardware
    );

    let offered = [own.as_str()];
    let timed_on = if may_move {
        TimedOn::AnyOf(&offered)
    } else {
        TimedOn::NamedClass
    };
    let stored = if target.has_ledger()? {
        known_build::identify(&mut build, timed_on, Some(&mut target.source().await?)).await?
    } else {
        known_build::identify(&mut build, timed_on, None).await?
    };

    let data_dir = &target.data_dir;
    let here = LocalCoordinator::open(data_dir, what).await?;
    let peer = &here.peer;
    if let Some(records) = records {
        let adopted = peer.adopt(records).await?;
        note!("imported {adopted} recorded profile results");
    }
    let (id, known) = peer.submit(build.clone(), arguments.priority).await?;
    let view = peer.view(id.clone()).await?;
    first_weights::check(&view)?;
    // The leader would move it too, but only after waiting for other workers.
    let is_stranded = view.phase == BuildPhase::Running
        && !(is_served(view.build.class(), &offered) && is_served(view.build.confirming_class(), &offered));
    let moved = (may_move && is_stranded).then(|| Amendment::Hardware {
        class: view.build.class_among(&offered).unwrap_or(&own).into(),
        anew: false,
    });
    let retimed = stored.and_then(|stored| known_build::times_here(&stored, timed_on));
    if let Some(amendment) = retimed.or(moved) {
        peer.amend(id.clone(), amendment).await?;
    }
    notes::leave_note(&view.build, &peer.needs().await?, target);
    note!(
        "{} build {id} in {}, on {own}",
        if known { "continuing" } else { "started" },
        data_dir.0.display()
    );
    note_kept_budget(file, &view.build);
    advise(&build, &surroundings.dataset);

    let view = here.run(&id, workers, file.spec.workers.threads).await?;
    warn_of_missing(&view);
    warn_of_flat_times(&view);
    note_named_formats(&view);
    Ok(view)
}

/// Submits the spec to the target's running coordinators, and waits until the build ends. `hardware` is the class that the user has
/// named, `preferred` the one for a new build otherwise, and `pools` are those that this process serves.
pub(crate) async fn on_group(
    file: &SpecFile,
    arguments: &BuildArgs,
    hardware: Option<String>,
    mut preferred: Option<String>,
    pools: Option<&PoolsFile>,
    target: &Target,
) -> anyhow::Result<Box<BuildView>> {
    let dataset = spec_file::dataset(file)?;
    tokio::task::block_in_place(|| super::weights::add_shelf(file))?;
    let recorded = arguments.profile.as_deref().map(recorded::read).transpose()?;
    if let Some(pools) = pools {
        // A mistake in the spec must not wait for a place in the queue.
        let build = file
            .spec
            .resolve(&spec_file::surroundings(file, dataset.clone(), "any".into())?)?;
        if pools.pool.iter().all(|pool| pool.is_local()) {
            check_cores(&build)?;
        }
        let named = hardware.clone().or(file.spec.profile.hardware.clone());
        preferred = Some(pools::class(pools, named, target).await?);
    }
    let group = target.group().await?;
    let (id, known) = submit(
        file,
        hardware,
        preferred,
        recorded,
        arguments.priority,
        &group,
        target,
    )
    .await?;
    let mut source = Source::Running(group);
    let build = source.view(&id).await?.build;
    note!(
        "{} build {id} at {}, on {}",
        if known { "continuing" } else { "started" },
        target.place(),
        imgcalc_program::printable(plain_class(build.class()))
    );
    note_kept_budget(file, &build);
    advise(&build, &dataset);
    let view = watched(&mut source, &id).await?;
    warn_of_missing(&view);
    warn_of_flat_times(&view);
    Ok(Box::new(view))
}

/// Refuses a build that this machine's workers could not time.
fn check_cores(build: &Build) -> anyhow::Result<()> {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    if let Some(serving) = build
        .serving()
        .filter(|serving| usize::from(serving.cores) > cores)
    {
        bail!(
            "no package can be timed on {serving}: this machine offers {cores}; lower --serve-cores, or search on a larger machine"
        );
    }
    Ok(())
}

fn advise(build: &Build, dataset: &DatasetFacts) {
    if let Some(setup) = build.model() {
        note!("its model: {}", imgcalc_program::printable(setup.described()));
    }
    let advice = classes::advice(&dataset.labels, dataset.truth, build.scratch.measure)
        .filter(|_| build.model().is_none());
    let forecast = build
        .confirm
        .iter()
        .flat_map(|request| Forecast::of(build, request).lines().split_off(1));
    advice
        .into_iter()
        .chain(classes::shortages(build, dataset))
        .chain(forecast)
        .for_each(|line| note!("{line}"));
}

fn note_named_formats(view: &BuildView) {
    if let Some((asked, latest)) = view.build.confirm.as_ref().zip(view.build.confirmation())
        && !latest.formats.is_empty()
        && latest.formats != asked.formats
    {
        note!(
            "the answer is for the formats that `confirm --formats` named; `imgcalc confirm {}` searches among all",
            view.id
        );
    }
}

fn warn_of_flat_times(view: &BuildView) {
    // A tournament times the batch that will be served.
    if class_has_gpu(&view.build.hardware) && view.build.tournament().is_none() {
        let execute = view.plan().findings.execute;
        let times = execute
            .values()
            .map(|profile| (profile.shape.values(), profile.batch.median_us));
        if is_flat(&Vec::from_iter(times)) {
            note!(
                "warning: the net takes about the same time for small and large planes, so the GPU mostly waited for its kernels to \
                 be launched; to tell formats apart, raise profile.batch from {}",
                view.build.batch
            );
        }
    }
}

/// Whether planes with at least four times the values take hardly longer. `times` holds numbers of values, each with its time.
fn is_flat(times: &[(usize, f64)]) -> bool {
    let values = |time: &&(usize, f64)| time.0;
    let ends = times
        .iter()
        .min_by_key(values)
        .zip(times.iter().max_by_key(values));
    ends.is_some_and(|(small, large)| large.0 >= 4 * small.0 && large.1 < 1.25 * small.1)
}

/// Warns if objects of a build's results are not in its base. Nothing is read but one listing.
fn warn_of_missing(view: &BuildView) {
    let Ok(listed) = block_in_place(|| Base::open_existing(&view.build.base)?.list("tasks")) else {
        return;
    };
    let keys: BTreeSet<String> = listed.into_iter().map(|(key, _)| key).collect();
    let missing = objects(view)
        .filter(|(_, object)| !keys.contains(&object.key))
        .count();
    if missing > 0 {
        let (base, id) = (&view.build.base, &view.id);
        note!("warning: weights that are not in {base}: {missing}; `imgcalc repair {id}` makes them again");
    }
}

pub(crate) fn objects(view: &BuildView) -> impl Iterator<Item = (TaskId, &ObjectRef)> {
    view.results.iter().flat_map(|(task, ended)| {
        let objects = ended.outcome.iter().flat_map(Outcome::objects);
        objects.map(|(_, object)| (*task, object))
    })
}

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
pub(crate) enum Cost {
    Time,
    Bytes,
}

impl Cost {
    pub(crate) fn goal(self) -> Goal {
        match self {
            Cost::Time => Goal::Time,
            Cost::Bytes => Goal::Bytes,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_flat_if_much_larger_planes_take_hardly_longer() {
        assert!(is_flat(&[(1024, 5.5), (16, 5.0), (64, 9.0)]));
        assert!(!is_flat(&[(1024, 20.0), (16, 5.0)]));
        assert!(!is_flat(&[(32, 5.0), (16, 5.0)]) && !is_flat(&[]));
    }
}
