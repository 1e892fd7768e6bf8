//! What the rounds that are not planned yet will cost.

use super::{Link, Strategy};
use crate::bucket::Choice;
use crate::build::Build;
use crate::plan::forecast::unplanned::{Unplanned, mean};
use crate::plan::rehearsal::TRAININGS_MAX;
use crate::plan::{Stage, Unrehearsed};
use imgcalc_shared::format::Format;
use std::collections::BTreeSet;

/// Maximum product of the rounds and the formats for which buckets are chosen one by one. Each round plans all formats.
const ROUND_FORMATS_MAX: usize = 250_000;

impl Build {
    /// Cost of training a link: epochs × [`Build::epoch_cost`].
    pub fn link_cost(&self, link: &Link) -> f64 {
        let epochs = self.hyper(link.parent.is_some(), None).epochs;
        f64::from(epochs) * self.epoch_cost(self.shape(link.format))
    }
}

/// The worker seconds of the links that are still to be chosen.
pub(crate) fn seconds(rest: &Unplanned) -> f64 {
    let Unplanned { build, plan, .. } = *rest;
    let planned = plan.progress(Stage::Chain).1;
    let links = plan.unplanned(Stage::Chain);
    if links == 0 || plan.chain_complete() {
        return 0.0;
    }
    let areas = || plan.feasible.iter().map(|format| format.area_share(build.size));
    let largest = areas().fold(0.0, f64::max);
    let of_strategy = |strategy: &Strategy| {
        let epochs = build.hyper(*strategy != Strategy::Scratch, None).epochs;
        let link = rest.training(rest.net_of_spec(), mean(areas()), epochs.into(), Stage::Chain);
        let root = rest.training(
            rest.net_of_spec(),
            largest,
            build.scratch.epochs.into(),
            Stage::Chain,
        );
        links as f64 * link + if planned == 0 { root } else { 0.0 }
    };
    let families = BTreeSet::from_iter(plan.feasible.iter().map(|format| format.family()));
    let unmade = families.len().saturating_sub(plan.progress(Stage::Columns).1);
    let columns = rest.columns(build.images, largest * build.space.quants.len() as f64);
    let strategies = std::iter::once(&build.strategy).chain(&build.compared);
    strategies.map(of_strategy).sum::<f64>() + unmade.min(links) as f64 * columns
}

/// Estimated cost of the longest sequence in `rounds` rounds of one bucket each.
pub(crate) fn later_rounds(build: &Build, feasible: &[Format], rounds: usize) -> f64 {
    let per_bucket = usize::from(build.formats_per_bucket);
    let segments = if build.has_levels() {
        per_bucket
    } else {
        build.segments.into()
    };
    let epoch = mean_epoch(build, feasible);
    let in_sequence = |strategy: Strategy| {
        let links = strategy.in_sequence(per_bucket, segments, false);
        let epochs = build.hyper(strategy != Strategy::Scratch, None).epochs;
        links as f64 * f64::from(epochs) * epoch
    };
    // Compared strategies wait for each round to be chosen, but no round waits for them. So they only
    // lengthen the last one.
    let own = in_sequence(build.strategy);
    let compared = build.compared.iter().copied().map(in_sequence);
    let last = compared.fold(own, f64::max);
    match rounds {
        0 => 0.0,
        rounds => (rounds - 1) as f64 * own + last,
    }
}

/// Estimated cost of a chain before anything is known about it: the root, then one round per sampled bucket.
pub(crate) fn whole_chain(build: &Build, feasible: &[Format]) -> f64 {
    let root = feasible
        .iter()
        .copied()
        .min_by(|a, b| build.strategy.order(*a, *b));
    let root = root.map_or(0.0, |format| build.link_cost(&Link { format, parent: None }));
    root + later_rounds(build, feasible, usize::from(build.buckets_sampled))
}

/// Average cost of an epoch over all feasible formats.
fn mean_epoch(build: &Build, feasible: &[Format]) -> f64 {
    let epochs = feasible
        .iter()
        .map(|&format| build.epoch_cost(build.shape(format)));
    epochs.sum::<f64>() / feasible.len().max(1) as f64
}

/// Spaces the sampled buckets evenly if choosing them one by one would take too long. Returns whether it did.
pub(crate) fn simplify(build: &mut Build) -> Result<bool, Unrehearsed> {
    let formats = build.space.split(build.size).0.len();
    let rounds = usize::from(build.buckets_sampled).min(formats);
    let per_bucket = formats
        .div_ceil(build.buckets.into())
        .min(build.formats_per_bucket.into());
    let trainings = (rounds * per_bucket).min(formats);
    if trainings > TRAININGS_MAX {
        return Err(Unrehearsed::Trainings(trainings));
    }
    let is_long = build.choice == Choice::Bend && rounds * formats > ROUND_FORMATS_MAX;
    if is_long {
        build.choice = Choice::Uniform;
    }
    Ok(is_long)
}
