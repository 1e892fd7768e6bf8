//! A dry run. Feeds made-up results to the real planner to show what a build would do.

mod estimate;
mod summary;
mod words;

pub use estimate::{Rates, highest_price, largest_machine};
pub use summary::Summary;

use crate::confirm::Forecast;
use crate::spec_file::{self, SpecFile};
use crate::{classes, progress};
use anyhow::{Context, bail};
use estimate::Estimate;
use imgcalc_coordinator::view::BuildView;
use imgcalc_planning::build::Build;
use imgcalc_planning::methods::trials::TRIALS_GUESSED;
use imgcalc_planning::plan::{Plan, Prices, Rehearsal, Scaling, Stage, Unrehearsed, rehearse_at};
use imgcalc_planning::search::Budget;
use imgcalc_planning::spec::{DatasetFacts, SourceFacts};
use imgcalc_planning::time_budget::TimeBudget;
use imgcalc_shared::dataset::Splits;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::format::{Format, Size};
use imgcalc_shared::space::Infeasible;
use imgcalc_shared::task::{Files, Task};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use summary::ResolvedBudget;

/// A dry run starts no further step after this time.
const TIME_LIMIT: Duration = Duration::from_secs(30);
/// After this further time, it does without the speed-up.
const SCALING_TIME_LIMIT: Duration = Duration::from_secs(10);

/// What a build would do.
pub struct DryRun {
    pub value: Summary,
    /// The same information as text, with a label for each line.
    pub facts: Vec<(&'static str, String)>,
}

/// An earlier build with its plan.
type Earlier<'a> = (&'a Plan, &'a BuildView);

/// Plans a build for its dataset, or for images of `size`. `earlier` is the latest build of the same name.
/// `workers` is the size of the pool, if not that of the spec. Gives up once `stop` returns true.
pub fn dry_run(
    file: &SpecFile,
    size: Option<Size>,
    workers: Option<usize>,
    earlier: Option<Earlier>,
    rates: Rates,
    stop: &dyn Fn() -> bool,
) -> anyhow::Result<DryRun> {
    let dataset = match size {
        Some(size) => imagined(size, &file.spec),
        None => spec_file::dataset(file).context(
            "the dataset cannot be opened (to plan without it, pass a size such as --size 256x256)",
        )?,
    };
    let hardware = file.spec.profile.hardware.clone().unwrap_or("any".into());
    let mut surroundings = spec_file::surroundings(file, dataset, hardware)?;
    if let (Some(_), Some(script)) = (size, &surroundings.script) {
        let dataset = &mut surroundings.dataset;
        (dataset.channels, dataset.classes) = (script.channels, script.classes.into());
    }
    let workers = workers.unwrap_or(file.spec.workers.count.into());
    let mut build = file.spec.resolve(&surroundings)?.on_workers(workers);
    estimate::convert_budget(&mut build, rates)?;
    let model_seconds = surroundings.model.as_ref().map(|facts| facts.seconds);
    let estimate = Estimate::of(&build, model_seconds, earlier, rates)?;
    let prices = estimate
        .as_ref()
        .map(|estimate| estimate.prices.clone())
        .unwrap_or_default();
    let space = build.space.formats().len();
    let (feasible, infeasible) = build.space.split(build.size);
    let Rehearsal {
        plan: whole,
        is_simplified,
    } = rehearse_in_time(&build, &prices, stop)?;
    let (cost, brute_force) = progress::costs(&build, &whole);
    let profiles = |wanted: fn(&Task) -> bool| {
        let profile = whole
            .tasks
            .iter()
            .filter(|planned| planned.stage == Stage::Profile);
        profile.filter(|planned| wanted(&planned.task)).count()
    };
    let shapes = profiles(|task| matches!(task, Task::ProfileExecute(_)));
    let families = profiles(|task| matches!(task, Task::ProfileAccess(_)));
    let trainings = whole.progress(Stage::Chain).1;
    let compared = whole.progress(Stage::Compared).1;
    let baselines = whole.progress(Stage::Baseline).1;
    let of_baselines = whole
        .tasks
        .iter()
        .filter(|planned| planned.stage == Stage::Baseline);
    let baselines_cost = of_baselines.fold(0.0, |sum, planned| sum + planned.task.cost(build.size));
    let nets = whole.findings.nets();
    let trials = whole.findings.hyper().map(|found| &found.facts);
    let embedding = whole.findings.embedding();
    let mut critical = whole.critical_path(&build);
    let shared_cost = shared_cost(&whole);
    if build.design().is_some() {
        (critical.trainings, critical.cost) = (1, shared_cost);
    }
    let spec = file.spec.completed(&surroundings)?;
    let training = &spec.training;
    let budgets = budgets(&build, earlier);
    let estimate = estimate.filter(|_| whole.refused.is_none() || build.joint().is_none());
    let seconds = estimate.as_ref().map(|estimate| estimate.seconds);
    let hours = match (&estimate, &whole.refused) {
        (Some(estimate), _) => estimate.facts(&build),
        (None, Some(why)) => vec![("warning", format!("by estimated times, {why}"))],
        (None, None) => vec![(
            "hours",
            "unknown until `imgcalc plan` or a build has timed this net on the dataset".into(),
        )],
    };
    let confirmation = build.confirmation().map(|request| Forecast::of(&build, request));
    let confirming = confirmation.iter().flat_map(Forecast::lines).collect::<Vec<_>>();
    let start = Instant::now();
    let scaling = Scaling::of(&build, &prices, &|| {
        stop() || start.elapsed() > SCALING_TIME_LIMIT
    })
    .ok();
    let on_pools = words::scaling(scaling, seconds);
    let value = Summary {
        scaling,
        formats: space,
        feasible: feasible.len(),
        infeasible: infeasible.len(),
        shapes,
        families,
        buckets: build.buckets,
        buckets_sampled: build.buckets_sampled,
        net: if build.model().is_some() {
            "model"
        } else {
            build.net.name()
        },
        preset: training.preset().name(),
        scratch: build.scratch.clone(),
        transfer: build.transfer.clone(),
        start: build.start,
        strategy: build.strategy,
        compared: build.compared.clone(),
        trainings,
        trainings_compared: compared,
        trainings_baselines: baselines,
        cost_epochs_baselines: baselines_cost,
        segments: build.segments,
        nets_candidates: nets.map_or(0, |facts| facts.candidates.len()),
        nets_trainings: nets.map_or(0, |facts| facts.chosen().len()),
        nets_epochs: nets.map_or(0, |facts| facts.chosen().len() as u64 * u64::from(facts.epochs)),
        trials: trials.map_or(0, |facts| facts.trials.len()),
        trials_epochs: trials.map_or(0, |facts| facts.epochs_spent),
        embedding_epochs: embedding.map(|facts| facts.cost_epochs),
        trainings_in_sequence: critical.trainings,
        cost_epochs_in_sequence: critical.cost,
        time_budgets: budgets
            .iter()
            .map(|&(field, time, time_us)| ResolvedBudget { field, time, time_us })
            .collect(),
        hours: seconds.map(|seconds| seconds / 3600.0),
        money: estimate.and_then(|estimate| estimate.money),
        simplified: is_simplified,
        confirmation,
        cost_epochs: cost,
        cost_epochs_brute_force: brute_force,
    };
    if let Some(setup) = build.model() {
        let mut facts = words::model(setup, build.images.train);
        facts.extend(hours);
        facts.extend(["confirmation", ""].into_iter().zip(confirming));
        facts.extend(on_pools);
        return Ok(DryRun { value, facts });
    }
    let facts = {
        let Size { height, width } = build.size;
        let (channels, classes) = (build.channels, build.classes);
        let buckets = match (embedding, build.sensitivity()) {
            (Some(facts), _) => words::embedding(&build, facts),
            (None, Some(sensitivity)) => words::sensitivity(&build, sensitivity),
            (None, None) => {
                let choice = format!("{:?}", build.choice).to_lowercase();
                format!(
                    "{} of {} sampled ({choice})",
                    build.buckets_sampled, build.buckets
                )
            }
        };
        let more = match compared {
            0 => String::new(),
            // Trainings that two strategies share run only once.
            more => format!(", {more} more for the strategies compared with it"),
        };
        let mut facts = vec![
            (
                "images",
                format!("{height}x{width}, {channels} channel(s), {classes} classes"),
            ),
            (
                "formats",
                format!("{space} in the space (preset {})", spec.space_preset()),
            ),
            ("feasible", feasible.len().to_string()),
            (
                "infeasible",
                format!("{}{}", infeasible.len(), reasons(&infeasible)),
            ),
            (
                "profile",
                format!("{shapes} shapes to execute, {families} families to read and decode"),
            ),
            ("buckets", buckets),
            ("training", words::training(training, &build)),
        ];
        facts.extend(words::augment(&build.scratch.augment).map(|words| ("augment", words)));
        facts.push(("strategy", words::strategy(&build, &training.start)));
        let is_pretrained = surroundings
            .script
            .is_some_and(|script| script.pretrained.is_some());
        facts.push(("input", words::input(&build, training, is_pretrained)));
        let part = match build.sensitivity() {
            Some(_) => "in the design",
            None => "in the chain",
        };
        let trainings = format!("{trainings} {part}{more}, {baselines} for the baselines");
        facts.push(("trainings", trainings));
        if let (Some(found), Some(search)) = (nets, build.search_nets()) {
            facts.push(("nets", words::nets(found, search)));
        }
        if let Some(found) = trials {
            facts.push(("trials", words::trials(found)));
            let budget = build.hyper_search().map(|search| search.search.budget);
            let budget = budget.filter(Budget::is_in_hours);
            facts.extend(budget.map(|budget| {
                let words = format!(
                    "until the budget of {budget} is used up, here assumed to be {TRIALS_GUESSED} trials"
                );
                ("", words)
            }));
        }
        let budget = |(field, time, us): &(&str, TimeBudget, Option<f64>)| match us {
            Some(us) => format!("{field} = {}", time.with_us(*us)),
            None => format!("{field} = {time}, which is known once times are measured"),
        };
        let names = ["time budgets"].into_iter().chain(std::iter::repeat(""));
        facts.extend(names.zip(budgets.iter().map(budget)));
        let ratio = brute_force / cost.max(f64::MIN_POSITIVE);
        let later = whole
            .tasks
            .iter()
            .filter(|planned| matches!(planned.stage, Stage::Nets | Stage::Trials));
        let later: f64 = later.map(|planned| planned.cost).sum();
        let later = if later > 0.0 {
            format!(", nets and trials {later:.0}")
        } else {
            String::new()
        };
        let words = format!(
            "about {cost:.0} epochs on pixels, brute force {brute_force:.0} ({ratio:.0}×); the baselines add {baselines_cost:.0}{later}"
        );
        facts.push(("cost", words));
        facts.extend(hours);
        if let (Some(design), Some(found)) = (build.design(), whole.findings.design()) {
            facts.retain(|(name, _)| !["formats", "buckets", "strategy", "trainings"].contains(name));
            facts.push(("design", words::design(design, found, shared_cost)));
        }
        facts.extend(["confirmation", ""].into_iter().zip(confirming));
        facts.extend(on_pools);
        facts.extend(words::preset(&file.spec));
        let dataset = &surroundings.dataset;
        let advice = classes::advice(&dataset.labels, dataset.truth, build.scratch.measure);
        facts.extend(advice.map(|advice| ("measure", advice)));
        if build.joint().is_some() {
            // These describe a chain of the spec's length. Here the budget decides the lengths.
            facts.retain(|(name, _)| !["buckets", "cost", "advice"].contains(name));
        }
        if is_simplified {
            let words = "there are too many rounds to go through, so these figures assume evenly spaced buckets in one round";
            facts.push(("estimate", words.into()));
        }
        facts
    };
    Ok(DryRun { value, facts })
}

/// The cost of a design's shared net, in epochs on pixels. Nothing else of the design can run before it has ended.
fn shared_cost(plan: &Plan) -> f64 {
    let nets = plan
        .tasks
        .iter()
        .filter(|planned| planned.stage == Stage::Design && planned.task.has_checkpoints());
    nets.map(|planned| planned.cost).fold(0.0, f64::max)
}

fn rehearse_in_time(build: &Build, prices: &Prices, stop: &dyn Fn() -> bool) -> anyhow::Result<Rehearsal> {
    let start = Instant::now();
    let is_late = || start.elapsed() > TIME_LIMIT;
    match rehearse_at(build, prices, &|| stop() || is_late()) {
        Err(Unrehearsed::Stopped) if is_late() => bail!(
            "the spec is valid, but its dry run takes longer than the {} s allowed; lower the budgets of its searches to \
             see a plan, or build it without one",
            TIME_LIMIT.as_secs()
        ),
        rehearsal => Ok(rehearsal?),
    }
}

/// The time budgets of a build with their fields, and their values in µs where an earlier run of the same build
/// measured the reference times.
fn budgets(build: &Build, earlier: Option<Earlier>) -> Vec<(&'static str, TimeBudget, Option<f64>)> {
    let is_same = |(_, earlier): &Earlier| build.has_settings_of(&earlier.build);
    let references = earlier
        .filter(is_same)
        .map(|(plan, earlier)| plan.findings.references(&earlier.build));
    let references = references.unwrap_or_default();
    let with_us = |(field, time): (&'static str, TimeBudget)| (field, time, time.us(&references));
    build.time_budgets().map(with_us).collect()
}

/// A made-up dataset of this size with enough images in each split for the spec.
pub fn imagined(size: Size, spec: &imgcalc_planning::spec::Spec) -> DatasetFacts {
    let training = &spec.training;
    let splits = Splits {
        train: training.train_images.unwrap_or(1).max(1024),
        validation: training.validation_images.unwrap_or(1).max(1024),
        test: training.test_images.unwrap_or(1).max(10_000),
    };
    DatasetFacts {
        digest: Digest::of(b"imagined"),
        size,
        channels: 3,
        classes: 10,
        splits,
        has_jpeg_files: spec
            .baselines
            .files
            .iter()
            .flatten()
            .any(|files| matches!(files, Files::Source | Files::SourceScaled)),
        source: SourceFacts {
            size: spec.model.as_ref().map(|_| size),
            has_originals: true,
            ..SourceFacts::default()
        },
        has_avif: imgcalc_data::files::avif::is_available(),
        truth: spec.net.truth(),
        labels: Vec::new(),
    }
}

fn reasons(infeasible: &[(Format, Infeasible)]) -> String {
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    for (_, why) in infeasible {
        *counts.entry(why.to_string()).or_default() += 1;
    }
    counts
        .iter()
        .map(|(why, count)| format!("\n{count:5}: {why}"))
        .collect()
}
