//! The tournament as a method.

use super::gpu::has_gpu;
use super::noise::standard_error;
use super::settings::Tournament;
use crate::budget::CutScope;
use crate::build::{Amendment, Build};
use crate::confirm::Confirm;
use crate::confirm::result::{Confirmation, Contender, Winner};
use crate::confirm::standings::Standings;
use crate::findings::Findings;
use crate::methods::joint::FinalTest;
use crate::methods::joint::method::refuse_without_budget;
use crate::methods::joint::settings::cpu_batch;
use crate::plan::confirm::Confirming;
use crate::plan::draft::Draft;
use crate::plan::forecast::unplanned::{SecondsAhead, Unplanned};
use crate::plan::method::{Candidates, Costs, Method, MethodFacts, Requests};
use crate::plan::pending::Pending;
use crate::plan::prices::{TASK_SECONDS, decoding};
use crate::plan::work::FORWARD_SHARE;
use crate::plan::{Prices, profile};
use imgcalc_shared::field::FieldError;
use imgcalc_shared::format::{Family, Format};
use imgcalc_shared::serving::{Serving, ServingDevice};
use imgcalc_shared::task::TrainTask;
use imgcalc_shared::training::Tuning;

pub(crate) fn of(build: &Build) -> Option<&dyn Method> {
    Some(build.tournament()?)
}

impl Method for Tournament {
    fn plan(&self, draft: &mut Draft) -> Result<(), Pending> {
        let build = draft.build;
        let (tournament, joint) = build
            .tournament()
            .zip(build.joint().copied())
            .ok_or(Pending::Waits)?;
        refuse_without_budget(draft, joint);
        profile::plan(draft)?;
        let trained = super::plan(draft, tournament, joint);
        draft.awaits_recipe = trained.is_err();
        trained
    }

    fn seconds_ahead(&self, rest: &Unplanned) -> SecondsAhead {
        let granted = rest.build.grants().last().map_or(0.0, |grant| grant.seconds);
        let division = rest.plan.findings.division();
        SecondsAhead {
            searches: division.map_or(granted, |division| division.search_seconds_ahead),
            confirmation: division.map_or(0.0, |division| division.confirm_seconds_ahead),
            has_open_tasks: true,
        }
    }

    fn confirm<'a>(&'a self, confirming: &mut Confirming<'_, 'a>) -> Result<(), Pending> {
        confirming.unknown = 0;
        confirming.ahead = Default::default();
        let draft = &mut *confirming.draft;
        let test = draft
            .findings
            .own
            .get::<FinalTest>()
            .ok_or(Pending::Waits)?
            .clone();
        match Confirming::new(draft, &test.request).judge_joint(&test) {
            Ok(mut found) => {
                choose(&mut found, draft, &test);
                draft.findings.confirmation = Some(found);
                Ok(())
            }
            // The best net so far is then the answer.
            Err(Pending::Missing(_)) if draft.build.cutoff_of(CutScope::Everything).is_some() => Ok(()),
            Err(why) => Err(why),
        }
    }

    fn facts(&self, build: &Build) -> MethodFacts {
        let own_device = if has_gpu(build) {
            ServingDevice::Cuda
        } else {
            ServingDevice::Cpu
        };
        MethodFacts {
            has_baselines: false,
            divides_budget: true,
            deploys_from_links: false,
            keeps_answer: true,
            times_nets: true,
            serving: self.gpu_serving.or(build.joint().map(|joint| Serving {
                device: joint.serve_on.unwrap_or(own_device),
                cores: joint.serve_cores.unwrap_or(1),
                batch: build.batch.min(Serving::BATCH_MAX),
            })),
            // No limit is judged by the profile, so a CPU need not spend long on it.
            profiled_batch_max: if has_gpu(build) {
                Serving::BATCH_MAX
            } else {
                cpu_batch(build.size)
            },
            shares_columns: false,
            choices: "the test on unseen images",
            ..MethodFacts::USUAL
        }
    }

    fn candidates(&self) -> &dyn Candidates {
        self
    }

    fn costs(&self) -> &dyn Costs {
        self
    }

    fn requests(&self) -> &dyn Requests {
        self
    }
}

/// The answer is the chain's best finalist that keeps the limit, unless the validation images clearly prefer a reference that keeps it.
/// The rival is the best of the ordinary files by the same order.
fn choose(found: &mut Confirmation, draft: &Draft, test: &FinalTest) {
    let Some((joint, best)) = found.joint.as_ref().zip(draft.findings.best_so_far.as_ref()) else {
        return;
    };
    let reference = draft.results.trained(&found.reference.task);
    // The winner's figure may be from before its long training.
    let bar = best.accuracy + 2.0 * standard_error(best.accuracy, best.images);
    let is_reference_better = test.reference_us <= best.time_us_max
        && joint.admits(found.reference.speed.time_us)
        && reference.is_some_and(|trained| trained.accuracy > bar);
    let links = joint.tournament.iter().flat_map(|standings| &standings.chain);
    let order = |finalist: &&Contender| {
        let link = links.clone().find(|link| link.task == finalist.task);
        (
            !joint.admits(finalist.speed.time_us),
            link.and_then(|link| link.rank),
        )
    };
    let are_files = |finalist: &&Contender| finalist.name.format().is_none();
    let have_files_won = found
        .finalists
        .iter()
        .min_by_key(order)
        .is_some_and(|first| are_files(&first));
    found.rival = found
        .finalists
        .iter()
        .filter(are_files)
        .min_by_key(order)
        .cloned();
    found.epochs = joint.images_seen.div_ceil(draft.build.images.train.into()) as u32;
    found.train_images = draft.build.images.train;
    found.tuning_images = draft.build.images.train;
    // A limit such as `0.25x jpeg` has followed the reference's new time, so the other entrants' times follow it too.
    let drift = joint.time_us_max.map_or(1.0, |us| us / best.time_us_max);
    found.best_guess = None;
    found.winner = if is_reference_better {
        Winner::Reference
    } else if have_files_won {
        Winner::Rival
    } else {
        Winner::Format
    };
    let standings = found.joint.as_mut().and_then(|joint| joint.tournament.as_mut());
    for (at, entrant) in standings
        .into_iter()
        .flat_map(|standings| &mut standings.entrants)
        .enumerate()
    {
        entrant.time_us = if at == 0 {
            found.format.speed.time_us
        } else {
            drift * entrant.time_us
        };
    }
}

impl Candidates for Tournament {
    /// It also uses the picture sizes between those of the space, and its chain has smaller blocks and any quantisation.
    fn can_have(&self, build: &Build, format: Format) -> Option<bool> {
        let (feasible, _) = build.space.split(build.size);
        let has_family = |other: &&Format| {
            let family = other.family();
            let block = if family.block == 2 * format.block() {
                format.block()
            } else {
                family.block
            };
            Family { block, ..family } == format.family()
        };
        let areas = || {
            feasible
                .iter()
                .filter(has_family)
                .map(|other| other.area_share(build.size))
        };
        let area = format.area_share(build.size);
        let is_between = areas().any(|other| other <= area) && areas().any(|other| other >= area);
        (is_between && build.net_takes(format)).then_some(true)
    }
}

impl Costs for Tournament {
    fn training_price(&self, build: &Build, prices: &Prices, task: &TrainTask) -> Option<f64> {
        let area = task.input.area_share(build.size);
        let validation = f64::from(task.images.validation);
        let steps = match task.hyper.tuning? {
            Tuning::Head => FORWARD_SHARE * f64::from(task.images.total()),
            Tuning::Mirrors => FORWARD_SHARE * 4.0 * validation,
            Tuning::Steps(_) => task.images_seen() as f64 + FORWARD_SHARE * validation,
        };
        let reading = f64::from(task.images.total()) * decoding(build, area);
        Some(TASK_SECONDS + reading + steps * prices.step(build, &task.net, area))
    }
}

impl Requests for Tournament {
    fn unfit(&self, build: &Build, amendment: &Amendment) -> Option<String> {
        build.joint()?.unfit(build, amendment)
    }

    fn check_confirmation(&self, build: &Build, request: &Confirm) -> Result<(), FieldError> {
        build
            .joint()
            .map_or(Ok(()), |joint| joint.check_confirmation(build, request))
    }
}

impl Findings {
    /// `None` unless the build is a tournament that has timed its reference.
    pub fn standings(&self) -> Option<&Standings> {
        let joint = self.confirmation.as_ref().and_then(|found| found.joint.as_ref());
        // The test has timed the winner again.
        joint
            .and_then(|joint| joint.tournament.as_ref())
            .or(self.own.get())
    }
}
