//! The deployment of a net that the build trains: it is chosen, trained if need be, packaged, judged and written.

use super::shown::{self, Shown};
use super::{Args, PrecisionArg, checks, export, net, publish};
use crate::run::worker_program;
use anyhow::{Context, bail, ensure};
use imgcalc_client::target::Target;
use imgcalc_client::units::{self, percent};
use imgcalc_coordinator::view::BuildView;
use imgcalc_data::{Base, dataset, local_files};
use imgcalc_planning::confirm::joint::TIMING_NOISE;
use imgcalc_planning::confirm::paired::Score;
use imgcalc_planning::confirm::result::{Confirmation, beats_guessing};
use imgcalc_planning::deploy::gain::{Gain, ReadTimes};
use imgcalc_planning::deploy::levers::{self, Levers, LossLimit, Verdict};
use imgcalc_planning::deploy::{Request, TrainedNet};
use imgcalc_planning::net_errors::test_of;
use imgcalc_planning::plan::Plan;
use imgcalc_planning::time_budget::{Reference, TimeBudget};
use imgcalc_program::note;
use imgcalc_shared::dataset::{Manifest, Subset};
use imgcalc_shared::package::Precision;
use imgcalc_shared::package::order::{Delivery, Order};
use imgcalc_shared::serving::Serving;
use imgcalc_shared::task::{Storage, Task};
use std::path::Path;
use tokio::task::block_in_place;

/// The most validation images on which float16 is compared with float32.
const COMPARED_IMAGES: u32 = 2048;

/// The most on which an untested net is measured.
const MEASURED_IMAGES: u32 = 4096;

/// What is known before anything is trained.
struct Deployment<'a> {
    arguments: &'a Args,
    before: &'a BuildView,
    plan: Plan,
    manifest: Manifest,
    request: Request<'a>,
    storage: Storage,
    /// The confirmation that has tested `ready`.
    confirmation: Option<Confirmation>,
    /// The net, if it needs no more training.
    ready: Option<TrainedNet>,
    /// Whether that is an entrant of a tournament, which has had no test yet.
    is_entrant: bool,
    /// Whether it is the best net so far of a search.
    is_untested: bool,
    limit: LossLimit,
}

/// The nets to package: the whole net, and then the candidates for early steps.
struct Nets {
    /// The build with their trainings.
    view: BuildView,
    trained: Vec<TrainedNet>,
    /// Whether the validation images choose among them.
    is_choice: bool,
    /// Whether the whole net's accuracy is known on what it will read.
    is_tested: bool,
}

pub(super) async fn deploy(arguments: &Args, before: &BuildView, target: &Target) -> anyhow::Result<()> {
    let deployment = Deployment::new(arguments, before)?;
    let nets = deployment.train(target).await?;
    let mut order = deployment.order(&nets)?;
    // Hosts may be serving the packages from an earlier deployment, so those are replaced only at the end.
    let scratch = tempfile::tempdir()?;
    let file = scratch.path().join("order.json");
    local_files::write(&file, &serde_json::to_vec(&order)?)?;
    let delivery: Delivery = block_in_place(|| worker_program::ask("package", [], &file))?;
    order.precisions.clone_from(&delivery.precisions);
    let levers = deployment.judge(&order, &delivery)?;
    let out = arguments
        .drop_in
        .clone()
        .unwrap_or_else(|| arguments.out(&before.build.name));
    let shown = deployment.write(nets, &order, &delivery, levers, &out)?;
    arguments.output.print(&shown, Shown::text)?;
    let misses_time = shown.meets_time == Some(false);
    deployment.advise(shown, &out);
    // Tests run on busy machines.
    if misses_time && !(cfg!(debug_assertions) && std::env::var_os("IMGCALC_TEST_ANY_TIME").is_some()) {
        note!("the package is written, but misses the search's time limit on this machine");
        bail!(crate::show::output::Exit::MISSED_LIMIT);
    }
    Ok(())
}

/// The validation images on which no net of a search has trained.
fn untrained_validation(plan: &Plan, all: u32) -> Option<Subset> {
    let trained = plan.tasks.iter().filter_map(|planned| match &planned.task {
        Task::Train(task) => Some(task.hyper.tuning_steps()?.validation_images),
        _ => None,
    });
    let validation_from = trained.max().unwrap_or(0);
    let validation = all.saturating_sub(validation_from).min(MEASURED_IMAGES);
    (validation > 0).then_some(Subset {
        validation,
        validation_from,
        ..Subset::default()
    })
}

impl<'a> Deployment<'a> {
    fn new(arguments: &'a Args, before: &'a BuildView) -> anyhow::Result<Self> {
        let build = &before.build;
        let results = &before.results;
        let plan = before.plan();
        let entrant = arguments.entrant(before)?;
        let is_entrant = entrant.is_some();
        let (storage, confirmation) = match &entrant {
            Some(net) => (net.storage, None),
            None => arguments.choose(before)?,
        };
        let base = block_in_place(|| Base::open_existing(&build.base))?;
        let manifest = block_in_place(|| checks::usable_dataset(&base, build))?;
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
            .and_then(|found| request.confirmed(results, &plan, found, storage));
        let confirmation = confirmation.filter(|_| confirmed.is_some());
        let ready = entrant
            .or(confirmed)
            .or_else(|| request.best_so_far(results, &plan, storage));
        let mut limit = LossLimit::new(
            build,
            results,
            &plan,
            confirmation.as_ref(),
            &manifest,
            arguments.lose,
            arguments.has_levers(),
        );
        // The search's figure for a net that it has not tested may be that of an earlier one.
        let is_untested = !is_entrant && ready.is_some() && confirmation.is_none();
        if is_untested && let Some(images) = untrained_validation(&plan, manifest.splits.validation) {
            limit.images = images;
        }
        // Another entrant is tested on the same images as the winner.
        if is_entrant
            && let Some(found) = &plan.findings.confirmation
            && let Some((images, _)) = test_of(&plan, results, found.used().task, |images| {
                images.total() == found.images
            })
        {
            limit.images = images;
        }
        if let Some(groups) = &manifest.groups {
            limit.groups =
                block_in_place(|| dataset::load_groups_by_class(&base, &manifest, groups, limit.images))?;
        }
        arguments.check(&request, storage, &manifest.name, &limit)?;

        Ok(Deployment {
            arguments,
            before,
            plan,
            manifest,
            request,
            storage,
            confirmation,
            ready,
            is_entrant,
            is_untested,
            limit,
        })
    }

    async fn train(&self, target: &Target) -> anyhow::Result<Nets> {
        let Deployment {
            arguments,
            before,
            ref manifest,
            ref request,
            storage,
            ref ready,
            ..
        } = *self;
        let script = block_in_place(|| net::script_of(&before.build));
        let steps = request.early_steps(storage, script.as_ref());
        let mut steps = steps.map_err(anyhow::Error::msg)?;
        if arguments.incremental && steps.is_empty() {
            note!("--incremental has no effect: the net takes no smaller pictures than those of {storage}");
        }
        // A confirmed net has had another training than the stored step.
        let stored = storage
            .format()
            .filter(|_| ready.is_none())
            .and_then(|format| request.stored_step(format));
        if let Some(prefix) = stored {
            note!(
                "the net that was deployed on {prefix} is the only early step; --steps or --latency train others"
            );
            steps.clear();
        }
        if manifest.splits.test == 0 && ready.is_none() {
            note!(
                "dataset {} has no test images, so the accuracy comes from the validation images, which were also used to choose the format",
                manifest.name
            );
        }
        let (after, original) = match ready {
            Some(net) => (before.clone(), net.clone()),
            None => {
                let format = storage.format().context("the reference has no net")?;
                arguments.train(before, format, request, target).await?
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
            trained.push(arguments.train(&after, prefix, request, target).await?.1);
        }

        Ok(Nets {
            view: after,
            trained,
            is_choice,
            is_tested,
        })
    }

    fn order(&self, nets: &Nets) -> anyhow::Result<Order> {
        let arguments = self.arguments;
        let build = &self.before.build;
        let no_images = Subset::first(0, 0, 0);
        let serving = build.serving().unwrap_or(Serving::one_core(Serving::BATCH_MAX));
        let is_for_gpu = serving.has_gpu() && build.net.detector().is_none() && arguments.drop_in.is_none();
        let precisions = match arguments.precision {
            Some(PrecisionArg::Float16) => vec![Precision::Float16],
            None if is_for_gpu => vec![Precision::Float16],
            Some(PrecisionArg::Float32) | None => vec![Precision::Float32],
            Some(PrecisionArg::Int8) => vec![Precision::Float32, Precision::Int8],
        };
        let needs_test = precisions == [Precision::Float16]
            || arguments.has_levers()
            || !nets.is_tested
            || self.is_entrant
            || self.is_untested;
        let ordered = |net| arguments.ordered(&nets.view, &self.manifest, net);
        Ok(Order {
            validation: if nets.is_choice {
                self.limit.validation
            } else {
                no_images
            },
            base: build.base.clone(),
            nets: nets.trained.iter().map(ordered).collect::<anyhow::Result<_>>()?,
            precisions,
            compared: Subset::first(0, self.manifest.splits.validation.min(COMPARED_IMAGES), 0),
            images: if needs_test { self.limit.images } else { no_images },
            reference: build.reference(),
            serving,
            replaced_net: (nets.trained[0].net != build.net)
                .then(|| (build.net.clone(), build.scratch.representation)),
        })
    }

    /// Chooses the steps, and refuses packages that lose too much or take too long.
    fn judge(&self, order: &Order, delivery: &Delivery) -> anyhow::Result<Levers> {
        let arguments = self.arguments;
        let steps = levers::steps(order, delivery, &self.limit, arguments.latency).or_else(|fastest| {
            ensure!(
                fastest.is_finite(),
                "--latency needs ONNX Runtime, to time the nets"
            );
            let allowed = units::time(1e6 * arguments.latency.unwrap_or_default().as_secs_f64());
            let fastest = units::time(fastest);
            bail!("--latency {allowed}: even the fastest net takes {fastest}, so nothing was written")
        })?;
        let levers = Levers::judge(order, delivery, &self.limit, &steps, !arguments.steps.is_empty());
        if levers.verdict != Verdict::Holds {
            checks::object(&levers)?;
        }
        if arguments.incremental && levers.cascade.is_none() {
            note!(
                "writing only one package: an earlier step would save too little, or not fit into --lose or --latency"
            );
        }
        Ok(levers)
    }

    fn write(
        &self,
        mut nets: Nets,
        order: &Order,
        delivery: &Delivery,
        levers: Levers,
        out: &Path,
    ) -> anyhow::Result<Shown> {
        let Deployment {
            arguments,
            ref manifest,
            ref confirmation,
            ..
        } = *self;
        let build = &self.before.build;
        let is_tournament = build.tournament().is_some();
        let (file, incremental) = publish::all(
            order,
            delivery,
            &levers,
            &self.limit,
            out,
            arguments.drop_in.is_some(),
        )?;
        let mut last = nets.trained.swap_remove(levers.last);
        if let Some(answers) = delivery.packages[0][0]
            .answers
            .as_ref()
            .filter(|_| self.is_entrant || self.is_untested)
        {
            let measure = build.scratch.measure;
            last.guessing = Score::of(&[answers], measure).guessing;
            last.beats_guessing = beats_guessing(&[answers], measure, order.images.total());
        }
        let weights = arguments.weights.as_ref();
        let weights = weights
            .map(|out| block_in_place(|| export::weights(&nets.view, &last, &file.package, out)))
            .transpose()?;
        let is_unseen = order.images.test > 0
            || confirmation
                .as_ref()
                .map_or(!is_tournament && manifest.splits.test > 0, |found| found.unseen);
        // The final test has timed the reference again, and its limit holds for every net of the search.
        let tested = self.plan.findings.confirmation.as_ref();
        let of_search = tested.and_then(|found| found.joint.as_ref()?.time_us_max);
        let time_us_max = of_search.or(self
            .plan
            .findings
            .best_so_far
            .as_ref()
            .map(|best| best.time_us_max));
        let read_times = ReadTimes::of(&self.plan.answer(build), order.reference, levers.input);
        let gain = Gain::of(&levers, delivery, read_times);
        let share_of_limit = levers
            .rows
            .last()
            .and_then(|row| Some(row.time_us? / time_us_max?));
        let share_of_limit = match (build.joint().and_then(|joint| joint.time), gain) {
            // The reference was timed in turns with the package, so a slower machine is no miss.
            (Some(TimeBudget::Times(factor, Reference::Jpeg)), Some(gain)) => {
                share_of_limit.map(|share| share.min((factor * gain.speedup).recip()))
            }
            _ => share_of_limit,
        };
        let is_as_served = build.serving().is_none_or(|serving| serving == levers.serving);
        Ok(Shown {
            gain,
            meets_time: share_of_limit
                .filter(|_| is_as_served)
                .map(|share| share <= TIMING_NOISE),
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
            build: self.before.id.clone(),
            measure: last.measure,
            guessing: last.guessing,
            beats_guessing: last.beats_guessing,
            train_images: last.train_images,
            train_images_available: manifest.splits.train,
            logit_difference: delivery.packages[levers.last][0].logit_difference,
            incremental,
            levers,
        })
    }

    /// Says what the figures do not cover, and how to run what was written.
    fn advise(&self, shown: Shown, out: &Path) {
        let Deployment {
            arguments,
            storage,
            ref confirmation,
            ..
        } = *self;
        let id = &shown.build;
        if !shown.beats_guessing {
            note!(
                "warning: this net is no better than guessing, which scores {}, or was tested on too few images to show it; add images, train for longer, or choose a denser format",
                percent(Some(shown.guessing))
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
    }
}
