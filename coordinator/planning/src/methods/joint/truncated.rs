//! The spec's pretrained net without its last stages. It trains several times as fast as the whole net, and needs far fewer steps than
//! a net from random weights.

use super::division::Shares;
use super::timing::{Timings, inference, limit_us, measure, pass_seconds, shrunk_jpeg, steps, times_us};
use crate::build::Build;
use crate::methods::joint::settings::JointSearch;
use crate::methods::nets::findings::NetCandidate;
use crate::methods::nets::plan as nets;
use crate::methods::nets::settings::NetAlgorithm;
use crate::plan::draft::Draft;
use crate::plan::pending::Pending;
use crate::search::Point;
use imgcalc_shared::format::Format;
use imgcalc_shared::task::Start;
use imgcalc_shared::training::Net;

/// The most promising first.
const STRIDES: [u16; 3] = [8, 16, 4];
/// A truncated net may keep the time limit this many picture sizes above the whole net.
const LARGER_SIZES: usize = 2;
/// A size is affordable if the last training has the spec's epochs, or sees this many images.
const AFFORDABLE_IMAGES: f64 = 10_000.0;

/// Each truncated net on the largest pictures that both budgets allow, with the seconds of a training pass.
pub(super) fn candidates(
    draft: &mut Draft,
    joint: JointSearch,
    timings: &Timings,
    shares: &Shares,
) -> Result<Vec<(NetCandidate, f64)>, Pending> {
    let build = draft.build;
    let nets = nets_of(build, joint);
    let too_slow = timings
        .sizes
        .iter()
        .take_while(|&&format| timings.spec_us(build, format) > timings.limit_us);
    let sizes = &timings.sizes[too_slow.count().saturating_sub(LARGER_SIZES)..];
    let Some(&smallest) = sizes.last().filter(|_| !nets.is_empty()) else {
        return Ok(Vec::new());
    };
    let outcomes = measure(draft, |class| {
        let of_nets = nets
            .iter()
            .map(|net| inference(build, net, shrunk_jpeg(build, smallest), sizes, class));
        std::iter::once(timings.inference_of_spec(build, class))
            .chain(of_nets)
            .collect()
    })?;
    // If the build has moved to other hardware meanwhile, each time keeps its proportion to the limit.
    let scale = times_us(outcomes[0]).map_or(1.0, |times_us| timings.limit_us / limit_us(joint, &times_us));
    let passes = AFFORDABLE_IMAGES.min(f64::from(build.scratch.epochs) * f64::from(build.images.train));
    let reference = timings.reference;
    let affordable_us = shares.final_seconds_max() / passes / reference.pass_seconds * reference.time_us;

    let mut chosen: Vec<(NetCandidate, Format)> = Vec::new();
    for (net, &outcome) in nets.into_iter().zip(&outcomes[1..]) {
        let times_us = times_us(outcome).unwrap_or_default();
        let timed = sizes
            .iter()
            .copied()
            .zip(times_us.iter().skip(1).map(|us| scale * us));
        let fitting: Vec<_> = timed.filter(|&(_, us)| us <= timings.limit_us).collect();
        let affordable = fitting.iter().find(|&&(_, us)| us <= affordable_us);
        if let Some(&(format, time_us)) = affordable.or(fitting.last())
            && let Some(mut candidate) = nets::untimed(build, Point(Default::default()), net, format)
        {
            candidate.format = Some(format);
            candidate.time_us = Some(time_us);
            chosen.push((candidate, format));
        }
    }
    let batch = draft.findings.batch;
    let outcomes = measure(draft, |class| {
        let task = |(candidate, format): &(NetCandidate, Format)| {
            steps(build, &candidate.net, build.shape(*format), batch, class)
        };
        chosen.iter().map(task).collect()
    })?;
    let priced = chosen.into_iter().zip(outcomes);
    Ok(priced
        .filter_map(|((candidate, _), outcome)| Some((candidate, pass_seconds(outcome)?)))
        .collect())
}

fn nets_of(build: &Build, joint: JointSearch) -> Vec<Net> {
    // The other algorithms judge a net by its place in the space, or by its random weights.
    let keeps_order = build
        .search_nets()
        .is_some_and(|search| search.algorithm == NetAlgorithm::Random {});
    if !(keeps_order && joint.time.is_some() && matches!(build.start, Start::File(_))) {
        return Vec::new();
    }
    STRIDES
        .into_iter()
        .filter_map(|stride| build.net.truncated(stride))
        .collect()
}
