//! How a joint search divides its budget. The reference, the test and the winner's trainings are reserved first, and the searches
//! share the rest. What a search leaves goes to the winner.

use super::length::{FORWARD_PASSES, Length, epoch_passes};
use super::timing::Timings;
use crate::budget::{NEW_DIVISION_FACTOR, too_small};
use crate::build::Build;
use crate::confirm::Confirm;
use crate::confirm::joint::SearchKind;
use crate::methods::joint::settings::JointSearch;
use crate::plan::draft::Draft;
use crate::plan::pending::{Pending, wait_until};
use crate::plan::{Planned, Stage, training_of_spec};
use imgcalc_shared::dataset::Subset;
use imgcalc_shared::format::Format;
use imgcalc_shared::task::TrainTask;

/// The share of a budget that is planned. The rest is for failed attempts and wrong estimates.
const PLANNED_SHARE: f64 = 0.95;
/// Shares of that: for the reference's training, for running it on the unseen images, and for each of the winner's two trainings.
const REFERENCE_SHARE: f64 = 0.12;
const TEST_SHARE: f64 = 0.06;
const FINAL_SHARE: f64 = 0.26;
/// Each of those two leaves the searches some time, even if the reference takes much.
const FINAL_SHARE_OF_REST: f64 = 0.36;
/// The reference gets more if the loss against it decides the answer.
const DECIDING_REFERENCE_SHARE: f64 = 0.35;
/// A budget is too small if the first timings and the least reference take more than this share.
const FIXED_SHARE_MAX: f64 = 0.4;
/// The least images that the reference trains on, and that it is tested on.
const REFERENCE_IMAGES_MIN: u32 = 256;
const TEST_IMAGES_MIN: u32 = 200;
/// The validation images of a reference whose validation accuracy decides nothing.
const CURVE_IMAGES: u32 = 64;
/// The last timing and the counting of bytes take about this share of the first timings.
const LAST_TIMING_SHARE: f64 = 0.3;
/// The shares of the chain and of the trials in the searches' time, if nets are searched too.
const CHAIN_SHARE: f64 = 0.2;
const TRIALS_SHARE: f64 = 0.35;
/// A net is affordable if its last training has this many epochs, and sees this many images.
const AFFORDABLE_EPOCHS: f64 = 16.0;
const AFFORDABLE_IMAGES: f64 = 100_000.0;
/// In a search, a net gets this share of the winner's training; a larger one if there is time for many.
const SHORT_SHARE: f64 = 0.125;
const LONG_SHARE: f64 = 0.25;
const MANY_NETS: f64 = 16.0;
/// Trials must get the time of this many whole ones. Fewer would hardly beat the default settings.
const WHOLE_TRIALS_MIN: f64 = 5.0;
/// A link of the chain has this many times fewer epochs than the first training, and an epoch has at least this many images.
pub(super) const LINK_DIVISOR: u32 = 4;
const LINK_IMAGES_MIN: u32 = 2_000;
/// What starting a training and timing its net take, and what all timings for the shortlist take at least, in seconds.
const TASK_SECONDS: f64 = 1.5;
const SHORTLIST_SECONDS: f64 = 12.0;

/// The planned worker seconds for the tasks that end after the one with this order.
#[derive(Clone, Copy)]
pub(super) struct Allowance {
    pub(super) seconds: f64,
    pub(super) after: u64,
}

pub(super) struct Shares {
    pub(super) allowance: Allowance,
    /// The later, smaller raises.
    pub(super) raises: Vec<Allowance>,
    pub(super) reference: TrainTask,
    pub(super) reference_seconds: f64,
    pub(super) test_images: Subset,
    /// For running the nets on those, and for the last timing.
    pub(super) test_seconds: f64,
    /// What the first timings, the reference and the test leave.
    free_seconds: f64,
    /// The first training of the chain, and its formats; `None` if there is no chain.
    pub(super) chain: Option<(Length, Vec<Format>)>,
    /// The number of nets that are trained, and for how long.
    pub(super) nets: Option<(usize, Length)>,
    /// The mean of those nets, without pretrained ones if there are others, or else that of the spec's.
    pub(super) pass_seconds: f64,
    pub(super) trials_seconds: f64,
    /// What all searches and each of the winner's trainings are expected to take.
    pub(super) search_seconds: f64,
    pub(super) final_seconds: f64,
    pub(super) left_out: Vec<SearchKind>,
}

/// The tasks planned so far, without columns. Those end before the trainings that read them, unless the budget has cut these off.
fn awaited<'d>(draft: &'d Draft) -> impl Iterator<Item = &'d Planned> {
    draft
        .tasks()
        .iter()
        .filter(|planned| planned.stage != Stage::Columns)
}

/// Waits for them.
pub(super) fn wait_for_tasks(draft: &Draft) -> Result<(), Pending> {
    wait_until(awaited(draft).all(Planned::has_ended))
}

/// The order of the last result among them.
pub(super) fn last_order(draft: &Draft) -> u64 {
    let ended = awaited(draft).filter_map(|planned| draft.results.ended(&planned.id));
    ended.map(|ended| ended.order).max().unwrap_or(0)
}

/// The worker seconds of the tasks planned so far that ran for this build, and ended between the one with this order and that last one.
pub(super) fn spent(draft: &Draft, after: u64) -> f64 {
    let id = draft.build.id();
    let orders = after + 1..=last_order(draft);
    let ended = draft
        .tasks()
        .iter()
        .filter_map(|planned| draft.results.ended(&planned.id));
    let took = ended
        .filter(|ended| orders.contains(&ended.order))
        .filter_map(|ended| ended.took_for(&id));
    took.map(|took| took.device_ms() as f64 / 1e3).sum()
}

impl Shares {
    /// Reserves the reference and the test. Refuses the build if its budget is too small for them.
    pub(super) fn reserve(
        draft: &mut Draft,
        joint: JointSearch,
        request: &Confirm,
        timings: &Timings,
    ) -> Result<Shares, Pending> {
        let build = draft.build;
        let pass_seconds = timings.reference.pass_seconds;
        let mut whole = training_of_spec(build, build.reference().input(), draft.findings.batch);
        let decides = joint.time.is_none() || timings.reference.time_us <= timings.limit_us;
        if !decides {
            whole.images.validation = whole.images.validation.min(CURVE_IMAGES);
        }
        let least_passes = epoch_passes(Subset {
            train: whole.images.train.min(REFERENCE_IMAGES_MIN),
            ..whole.images
        });
        let test_image_seconds = FORWARD_PASSES * pass_seconds;
        let timing_seconds = spent(draft, 0);
        let fixed_seconds = timing_seconds
            + build.search_nets().map_or(0.0, |_| SHORTLIST_SECONDS)
            + least_passes * pass_seconds
            + test_image_seconds * f64::from(request.images.total().min(TEST_IMAGES_MIN));
        let least_seconds = fixed_seconds / FIXED_SHARE_MAX;
        let Some((allowance, raises)) = allowances(build, least_seconds) else {
            // A raise counts from when it is made.
            return Err(draft.refuse(too_small(build, (least_seconds + timing_seconds) / PLANNED_SHARE)));
        };

        let share = if decides {
            DECIDING_REFERENCE_SHARE
        } else {
            REFERENCE_SHARE
        };
        let passes = (share * allowance.seconds / pass_seconds).max(least_passes);
        let length = Length::within(passes, whole.images, whole.hyper.epochs);
        let reference_seconds = length.passes() * pass_seconds;
        let tested = ((TEST_SHARE * allowance.seconds / test_image_seconds) as u32).max(TEST_IMAGES_MIN);
        let test_images = Subset {
            test: request.images.test.min(tested),
            validation: request.images.validation.min(tested),
            ..request.images
        };
        let test_seconds =
            test_image_seconds * f64::from(test_images.total()) + LAST_TIMING_SHARE * timing_seconds;
        Ok(Shares {
            allowance,
            raises,
            reference: length.given_to(&whole),
            reference_seconds,
            test_images,
            test_seconds,
            free_seconds: allowance.seconds
                - spent(draft, allowance.after)
                - reference_seconds
                - test_seconds,
            chain: None,
            nets: None,
            pass_seconds,
            trials_seconds: 0.0,
            search_seconds: 0.0,
            final_seconds: 0.0,
            left_out: Vec::new(),
        })
    }

    /// The time of a training pass at which a net can still be trained well.
    pub(super) fn affordable_pass_seconds(&self, build: &Build, joint: JointSearch) -> f64 {
        let epoch = epoch_passes(build.images);
        let passes = (AFFORDABLE_EPOCHS * epoch)
            .max(AFFORDABLE_IMAGES)
            .min(f64::from(joint.epochs) * epoch);
        self.final_seconds_max() / passes
    }

    /// At most how many nets can be trained, if each takes this time for a pass.
    pub(super) fn nets_to_time(&self, build: &Build, joint: JointSearch, pass_seconds: f64) -> usize {
        let seconds = self.for_searches(build, joint, pass_seconds);
        let each = self.net_length(build, joint, pass_seconds).passes() * pass_seconds;
        let most = build
            .search_nets()
            .map_or(0, |search| search.trainings() as usize);
        ((seconds / (each + 2.0 * TASK_SECONDS)).ceil() as usize)
            .max(2)
            .min(most)
    }

    /// The length of a whole trial, or `None` if the algorithm's epochs do not fit into the time that trials have.
    pub(super) fn trial_length(
        &self,
        build: &Build,
        joint: JointSearch,
        pass_seconds: f64,
    ) -> Option<Length> {
        let epochs = build.search_hyper()?.search.epochs.max;
        let passes = LONG_SHARE * self.final_length(build, joint, pass_seconds).passes();
        let length = Length::with_epochs(passes, build.images, epochs);
        (WHOLE_TRIALS_MIN * length.passes() * pass_seconds <= self.trials_seconds).then_some(length)
    }

    /// Divides the searches' time.
    pub(super) fn divide(&mut self, draft: &Draft, joint: JointSearch, timings: &Timings) {
        let build = draft.build;
        // The candidates have been timed since the reservation.
        let reserved = self.reference_seconds + self.test_seconds;
        self.free_seconds = (self.allowance.seconds - spent(draft, self.allowance.after) - reserved).max(0.0);
        let has_others = timings.fitting().any(|(candidate, _)| !candidate.is_pretrained());
        let averaged = timings
            .fitting()
            .filter(|(candidate, _)| !(has_others && candidate.is_pretrained()));
        let averaged: Vec<f64> = averaged.map(|(_, pass_seconds)| *pass_seconds).collect();
        self.pass_seconds = match timings.spec_fit {
            Some((_, of_spec)) if averaged.is_empty() => of_spec,
            _ => averaged.iter().sum::<f64>() / averaged.len() as f64,
        };
        let pass_seconds = self.pass_seconds;
        // A pretrained net competes for as long as an average one.
        let prices: Vec<f64> = timings
            .fitting()
            .map(|(candidate, price)| {
                if candidate.is_pretrained() {
                    pass_seconds
                } else {
                    *price
                }
            })
            .collect();
        let seconds = self.for_searches(build, joint, pass_seconds);
        self.final_seconds = self.final_length(build, joint, pass_seconds).passes() * pass_seconds;

        if let Some(search) = build.search_hyper() {
            self.trials_seconds = seconds
                * if prices.is_empty() {
                    1.0 - CHAIN_SHARE
                } else {
                    TRIALS_SHARE
                };
            if let Some(length) = self.trial_length(build, joint, pass_seconds) {
                let epochs =
                    search.search.budget.epochs.unwrap_or(u64::MAX) as f64 + f64::from(length.epochs);
                self.search_seconds += self
                    .trials_seconds
                    .min(epochs * epoch_passes(length.images) * pass_seconds);
            } else {
                self.trials_seconds = 0.0;
            }
        }
        if joint.time.is_some() {
            let share = if prices.is_empty() {
                seconds - self.search_seconds
            } else {
                CHAIN_SHARE * seconds
            };
            self.pay_for_chain(draft, timings, share);
        }
        if !prices.is_empty() {
            let length = self.net_length(build, joint, pass_seconds);
            // So does the spec's.
            self.search_seconds += timings.spec_fit.map_or(0.0, |_| length.passes() * pass_seconds);
            let mut count = 0;
            for price in &prices {
                let after = self.search_seconds + TASK_SECONDS + length.passes() * price;
                if count > 0 && after > seconds {
                    break;
                }
                self.search_seconds = after;
                count += 1;
            }
            self.left_out
                .extend((count == 1 && prices.len() > 1).then_some(SearchKind::Nets));
            self.nets = Some((count, length));
        }
    }

    /// The chain compares the formats on which the spec's net keeps the limit.
    fn pay_for_chain(&mut self, draft: &Draft, timings: &Timings, seconds: f64) {
        let build = draft.build;
        let fits = |format: &Format| timings.spec_us(build, *format) <= timings.limit_us;
        let formats: Vec<Format> = draft.feasible.iter().copied().filter(fits).collect();
        let Some((_, pass_seconds)) = timings.spec_fit.filter(|_| formats.len() > 1) else {
            return;
        };
        let links = (formats.len() - 1)
            .min(usize::from(build.buckets_sampled) * usize::from(build.formats_per_bucket));
        // The first training, its control, any embedding, and the links.
        let trainings = 2.0 + f64::from(build.embedding().is_some()) + links as f64 / f64::from(LINK_DIVISOR);
        let passes = (seconds - TASK_SECONDS * (links + 2) as f64) / trainings / pass_seconds;
        let epochs = Length::within(passes, build.images, build.scratch.epochs).epochs;
        let length = Length::with_epochs(passes, build.images, epochs.max(LINK_DIVISOR));
        if length.images.train < build.images.train.min(LINK_IMAGES_MIN) {
            self.left_out.push(SearchKind::Formats);
            return;
        }
        self.search_seconds += trainings * length.passes() * pass_seconds;
        self.chain = Some((length, formats));
    }

    pub(super) fn final_seconds_max(&self) -> f64 {
        (FINAL_SHARE * self.allowance.seconds).min(FINAL_SHARE_OF_REST * self.free_seconds)
    }

    fn final_length(&self, build: &Build, joint: JointSearch, pass_seconds: f64) -> Length {
        Length::within(
            self.final_seconds_max() / pass_seconds,
            build.images,
            joint.epochs,
        )
    }

    fn for_searches(&self, build: &Build, joint: JointSearch, pass_seconds: f64) -> f64 {
        // Without a time limit, the search has trained the winner on its format already.
        let finals = if joint.time.is_some() { 2.0 } else { 1.0 };
        self.free_seconds - finals * self.final_length(build, joint, pass_seconds).passes() * pass_seconds
    }

    fn net_length(&self, build: &Build, joint: JointSearch, pass_seconds: f64) -> Length {
        let whole = self.final_length(build, joint, pass_seconds);
        // Only a whole training shows what a net loses against the reference.
        if joint.time.is_none() {
            return whole;
        }
        let each = self.for_searches(build, joint, pass_seconds) / MANY_NETS / pass_seconds;
        let passes = each.clamp(SHORT_SHARE * whole.passes(), LONG_SHARE * whole.passes());
        // A budget that pays for the most nets also pays for longer trainings, which compare them more fairly.
        let most = build.search_nets().map_or(1, |search| search.trainings());
        let ample = (1.0 - CHAIN_SHARE - TRIALS_SHARE) * each * MANY_NETS / f64::from(most + 1);
        let passes = passes.max(ample.min(whole.passes()));
        let epochs_max = build.search_nets().map_or(1, |search| search.epochs);
        Length::within(passes, build.images, epochs_max)
    }
}

/// The budget that is divided, and the raises after it. `None` if none has left `least_seconds`.
fn allowances(build: &Build, least_seconds: f64) -> Option<(Allowance, Vec<Allowance>)> {
    let grants = build.grants();
    let mut divided = grants.is_empty().then_some(Allowance {
        seconds: f64::INFINITY,
        after: 0,
    });
    let mut raises = Vec::new();
    let mut most_seconds = 0.0;
    for grant in grants {
        let allowance = Allowance {
            seconds: PLANNED_SHARE * grant.seconds,
            after: grant.after,
        };
        let needed = divided.map_or(least_seconds, |_| NEW_DIVISION_FACTOR * most_seconds);
        most_seconds = grant.seconds.max(most_seconds);
        if grant.seconds >= needed {
            divided = Some(allowance);
            raises.clear();
        } else {
            raises.push(allowance);
        }
    }
    Some((divided?, raises))
}
