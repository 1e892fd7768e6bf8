//! The timings from which a joint search chooses its candidates and divides its budget. Inference is timed as in a confirmation,
//! because the profile's times can be far from those of a package.

use super::division::Shares;
use super::shortlist::{Costs, Pair, Shortlist};
use super::truncated;
use crate::build::Build;
use crate::methods::joint::settings::JointSearch;
use crate::methods::nets::findings::NetCandidate;
use crate::methods::nets::plan as nets;
use crate::plan::Stage;
use crate::plan::draft::Draft;
use crate::plan::pending::Pending;
use crate::time_budget::References;
use imgcalc_shared::format::Format;
use imgcalc_shared::net::check_shape;
use imgcalc_shared::profile::InferenceTime;
use imgcalc_shared::task::{AlternatingTask, Codec, Encoding, Files, Outcome, StepsTask, Storage, Task};
use imgcalc_shared::training::{InputShape, Net};

/// A training takes this many times its steps, because it also reads, augments and saves.
const TRAINING_OVERHEAD: f64 = 1.2;
/// Without a time limit, a candidate may take this share of the reference's time, and the shortlist aims at half of that.
const WORTHWHILE_SHARE: f64 = 0.5;
/// With one, it aims at this share of the limit, so that most candidates keep it.
const AIMED_SHARE: f64 = 0.8;
/// A candidate that is too slow may move down this many picture sizes.
const SMALLER_SIZES: usize = 2;
/// The ordinary files that compete: as fast to decode as any, and with little loss even in small pictures.
const RIVAL_CODEC: Codec = Codec::Jpeg444(95);

pub(super) struct Timings {
    /// The finest format of each picture size, the largest first.
    pub(super) sizes: Vec<Format>,
    /// The inference times of the spec's net on each of those.
    sizes_us: Vec<f64>,
    pub(super) reference: Costs,
    pub(super) limit_us: f64,
    /// The largest size at which the spec's net keeps the limit, and the seconds of a training pass there.
    pub(super) spec_fit: Option<(Format, f64)>,
    /// The nets to search, each with the predicted seconds of a training pass.
    pub(super) candidates: Vec<(NetCandidate, f64)>,
}

impl Timings {
    /// Times the spec's net.
    pub(super) fn of_spec(draft: &mut Draft, joint: JointSearch) -> Result<Timings, Pending> {
        let build = draft.build;
        let mut sizes = draft.feasible.to_vec();
        sizes.sort_by_key(|&format| std::cmp::Reverse((build.shape(format).values(), build.shape(format))));
        sizes.dedup_by_key(|format| build.shape(*format));
        let batch = draft.findings.batch;
        let outcomes = measure(draft, |class| {
            vec![
                inference(build, &build.net, build.reference(), &sizes, class),
                steps(build, &build.net, build.pixel_shape(), batch, class),
            ]
        })?;
        let Some((times_us, reference_seconds)) = times_us(outcomes[0]).zip(pass_seconds(outcomes[1])) else {
            return Err(draft.refuse("the spec's net could not be timed; `imgcalc logs` shows why, and `imgcalc retry` tries again".into()));
        };
        let mut timings = Timings {
            limit_us: limit_us(joint, &times_us),
            sizes,
            sizes_us: times_us[1..].into(),
            reference: Costs {
                time_us: times_us[0],
                pass_seconds: reference_seconds,
            },
            spec_fit: None,
            candidates: Vec::new(),
        };
        if let Some(&format) = timings
            .sizes
            .iter()
            .find(|&&format| timings.spec_us(build, format) <= timings.limit_us)
        {
            let outcomes = measure(draft, |class| {
                vec![steps(build, &build.net, build.shape(format), batch, class)]
            })?;
            timings.spec_fit = Some((format, pass_seconds(outcomes[0]).unwrap_or(reference_seconds)));
        }
        Ok(timings)
    }

    /// The inference time of the spec's net on the finest format of this size.
    pub(super) fn spec_us(&self, build: &Build, format: Format) -> f64 {
        let at = self
            .sizes
            .iter()
            .position(|&size| build.shape(size) == build.shape(format));
        at.map_or(f64::INFINITY, |at| self.sizes_us[at])
    }

    /// The candidates that keep the limit.
    pub(super) fn fitting(&self) -> impl Iterator<Item = &(NetCandidate, f64)> {
        self.candidates
            .iter()
            .filter(|(candidate, _)| candidate.time_us.is_some_and(|us| us <= self.limit_us))
    }

    /// Chooses and times the nets to search.  Refuses the build if nothing is fast enough.
    pub(super) fn add_candidates(
        &mut self,
        draft: &mut Draft,
        joint: JointSearch,
        shares: &Shares,
    ) -> Result<(), Pending> {
        let build = draft.build;
        if let Some(search) = build.search_nets() {
            let aim = Costs {
                time_us: self.limit_us * if joint.time.is_some() { AIMED_SHARE } else { 0.5 },
                pass_seconds: shares.affordable_pass_seconds(build, joint),
            };
            let mut shortlist = Shortlist::new(build, search, &self.sizes, aim);
            // The first guesses may be far from the aim, where predictions from them are poor.
            for _ in 0..2 {
                self.calibrate(draft, &mut shortlist)?;
            }
            let count = shares.nets_to_time(build, joint, shortlist.typical_pass_seconds());
            self.time_candidates(draft, joint, &shortlist, shortlist.best(count))?;
            if self.fitting().next().is_none() {
                self.time_candidates(draft, joint, &shortlist, shortlist.fastest())?;
            }
            // The budget pays for candidates in this order. The best one from random weights comes after two pretrained ones.
            let pretrained = truncated::candidates(draft, joint, self, shares)?;
            for (place, candidate) in [0, 1, 3].into_iter().zip(pretrained) {
                self.candidates
                    .insert(place.min(self.candidates.len()), candidate);
            }
        }
        if self.spec_fit.is_some() || self.fitting().next().is_some() {
            return Ok(());
        }
        let of_candidates = self
            .candidates
            .iter()
            .filter_map(|(candidate, _)| candidate.time_us);
        let fastest_us = of_candidates
            .chain(self.sizes_us.iter().copied())
            .fold(f64::INFINITY, f64::min);
        let Some(time) = joint.time else {
            // The test then shows how little there is to gain.
            self.spec_fit = self.sizes.last().map(|&size| (size, self.reference.pass_seconds));
            return Ok(());
        };
        Err(draft.refuse(format!(
            "nothing is within the time of {}: the fastest net and format take {fastest_us:.1} µs. Give a longer --time; or, if \
             other work has disturbed the machine, run `imgcalc profile measure` to time them again",
            time.with_us(self.limit_us)
        )))
    }

    /// Times the most promising pair of each kind of net, and corrects the predictions for that kind.
    fn calibrate(&self, draft: &mut Draft, shortlist: &mut Shortlist) -> Result<(), Pending> {
        let build = draft.build;
        let batch = draft.findings.batch;
        let probes = shortlist.best_of_each_kind();
        let outcomes = measure(draft, |class| {
            let tasks = |&pair: &Pair| {
                let net = shortlist.net(pair);
                [
                    self.inference_from(build, net, pair.size, class),
                    steps(build, net, build.shape(self.sizes[pair.size]), batch, class),
                ]
            };
            probes.iter().flat_map(tasks).collect()
        })?;
        for (&pair, outcomes) in probes.iter().zip(outcomes.chunks(2)) {
            let measured = times_us(outcomes[0]).zip(pass_seconds(outcomes[1]));
            shortlist.calibrate(
                pair,
                measured.map(|(times_us, pass_seconds)| Costs {
                    time_us: times_us[1],
                    pass_seconds,
                }),
            );
        }
        Ok(())
    }

    fn time_candidates(
        &mut self,
        draft: &mut Draft,
        joint: JointSearch,
        shortlist: &Shortlist,
        pairs: Vec<Pair>,
    ) -> Result<(), Pending> {
        let build = draft.build;
        let Some(search) = build.search_nets() else {
            return Ok(());
        };
        // If the build has moved to other hardware meanwhile, the limit is measured there again.
        let outcomes = measure(draft, |class| {
            let of_spec = self.inference_of_spec(build, class);
            let of_pairs = pairs
                .iter()
                .map(|&pair| self.inference_from(build, shortlist.net(pair), pair.size, class));
            std::iter::once(of_spec).chain(of_pairs).collect()
        })?;
        if let Some(times_us) = times_us(outcomes[0]) {
            self.limit_us = limit_us(joint, &times_us);
            self.reference.time_us = times_us[0];
            self.sizes_us = times_us[1..].into();
        }
        for (mut pair, &outcome) in pairs.into_iter().zip(&outcomes[1..]) {
            let Some(times_us) = times_us(outcome) else {
                continue;
            };
            let of_formats = &times_us[1..];
            let steps_down = of_formats
                .iter()
                .position(|&us| us <= self.limit_us)
                .unwrap_or(of_formats.len() - 1);
            pair.size += steps_down;
            let format = self.sizes[pair.size];
            let Some(mut candidate) = nets::candidate(build, search, shortlist.point(pair).clone(), format)
            else {
                continue;
            };
            candidate.format = Some(format);
            candidate.time_us = Some(of_formats[steps_down]);
            if self
                .candidates
                .iter()
                .all(|(known, _)| (&known.net, known.format) != (&candidate.net, candidate.format))
            {
                self.candidates
                    .push((candidate, shortlist.predicted(pair).pass_seconds));
            }
        }
        Ok(())
    }

    pub(super) fn inference_of_spec(&self, build: &Build, class: &str) -> Task {
        inference(build, &build.net, build.reference(), &self.sizes, class)
    }

    /// Times a net at one of the sizes, and at the next smaller ones.
    fn inference_from(&self, build: &Build, net: &Net, size: usize, class: &str) -> Task {
        let formats = self.sizes[size..].iter().copied().take(1 + SMALLER_SIZES);
        let formats: Vec<Format> = formats
            .take_while(|&format| check_shape(net, build.shape(format)).is_ok())
            .collect();
        inference(build, net, shrunk_jpeg(build, self.sizes[size]), &formats, class)
    }
}

/// The JPEG files whose size is nearest to that of a format's pictures.
pub(in crate::methods) fn shrunk_jpeg(build: &Build, format: Format) -> Files {
    let sixteenths = |count: u8| {
        Files::Encoded(Encoding {
            divisor: 16 >> count.trailing_zeros(),
            multiplier: count >> count.trailing_zeros(),
            codec: RIVAL_CODEC,
            is_sharp: false,
        })
    };
    let mut all = Vec::from_iter((1..=16).map(sixteenths));
    let values = build.shape(format).values();
    all.sort_by_key(|&files| build.files_shape(files).values().abs_diff(values));
    let nearest = all
        .into_iter()
        .find(|&files| build.can_train(Storage::Files(files)));
    nearest.unwrap_or(sixteenths(16))
}

/// `times_us` are those of the spec's net on the reference, and then on each size.
pub(in crate::methods) fn limit_us(joint: JointSearch, times_us: &[f64]) -> f64 {
    let references = References::among(times_us[1..].iter().copied(), std::iter::once(times_us[0]));
    joint
        .time
        .and_then(|time| time.us(&references))
        .unwrap_or(WORTHWHILE_SHARE * times_us[0])
}

/// Plans timings on one hardware class. Returns their outcomes once all have ended.
pub(super) fn measure<'a>(
    draft: &mut Draft<'a>,
    tasks: impl Fn(&str) -> Vec<Task>,
) -> Result<Vec<Option<&'a Outcome>>, Pending> {
    let class = draft.class_for(draft.build.class(), &tasks);
    let wanted: Vec<_> = tasks(class)
        .into_iter()
        .map(|task| draft.want(task, Stage::Profile))
        .collect();
    wanted
        .iter()
        .map(|task| task.ended().map(|()| task.outcome))
        .collect()
}

pub(in crate::methods) fn inference(
    build: &Build,
    net: &Net,
    files: Files,
    formats: &[Format],
    class: &str,
) -> Task {
    let formats = formats.iter().copied().map(Storage::Format);
    let storages = std::iter::once(Storage::Files(files)).chain(formats).collect();
    Task::ProfileAlternating(alternating(build, net, storages, class))
}

/// A timing of one net on all these storages.
pub(crate) fn alternating(build: &Build, net: &Net, storages: Vec<Storage>, class: &str) -> AlternatingTask {
    AlternatingTask {
        dataset: build.dataset,
        storages,
        net: net.clone(),
        representation: build.scratch.representation,
        batch: build.timed_batch(),
        hardware: class.into(),
        reference_net: Some(net.clone()),
        on_source: false,
        serving: build.serving(),
        is_net_only: false,
    }
}

pub(super) fn steps(build: &Build, net: &Net, shape: InputShape, batch: Option<u32>, class: &str) -> Task {
    // On a CPU, large images are timed in small batches: a single step of the usual size can take many seconds.
    let timed_images = 2 * build.batch as usize * build.pixel_shape().values() / shape.values();
    Task::ProfileTraining(StepsTask {
        net: net.clone(),
        shape,
        classes: build.classes,
        precision: build.scratch.precision,
        batches: vec![
            batch
                .unwrap_or(build.scratch.batch_size)
                .min(timed_images as u32)
                .max(2),
        ],
        threads: build.threads,
        hardware: class.into(),
        cpu_time: false,
    })
}

/// The median time for each storage.
pub(super) fn times_us(outcome: Option<&Outcome>) -> Option<Vec<f64>> {
    let Outcome::ProfileFinalists(times) = outcome? else {
        return None;
    };
    let median = |rounds: &Vec<InferenceTime>| {
        let mut totals: Vec<f64> = rounds.iter().map(InferenceTime::total_us).collect();
        totals.sort_by(f64::total_cmp);
        totals[totals.len() / 2]
    };
    Some(times.rows.iter().map(median).collect())
}

pub(super) fn pass_seconds(outcome: Option<&Outcome>) -> Option<f64> {
    let Outcome::ProfileTraining { rows } = outcome? else {
        return None;
    };
    Some(TRAINING_OVERHEAD * rows.first()?.step.median_us / 1e6)
}
