//! The largest pictures on which a net keeps the time limit. Nets are timed as in a confirmation, because the profile's times can be
//! far from those of a package. Reading and decoding are timed once, beside the reference, so a candidate needs only its net timed.

use super::TournamentPlanner;
use super::entrant::{Entrant, Pace};
use super::gpu::{self, has_gpu};
use super::rounds::Halt;
use super::variant::Variant;
use crate::build::Build;
use crate::methods::joint::timing::{alternating, inference, limit_us};
use crate::plan::Stage;
use imgcalc_shared::format::Format;
use imgcalc_shared::profile::InferenceTime;
use imgcalc_shared::task::{AlternatingTask, FinalistTimes, NetRuntime, Outcome, Storage, Task};
use imgcalc_shared::training::{InputShape, Net};

/// A size that was not timed must be predicted to take at most this share of the limit.
const PREDICTED_SHARE: f64 = 0.96;
/// A net is timed again if its size differs from the timed one by more than this factor in area, at most so often.
const AREA_FACTOR_MAX: f64 = 1.6;
const TIMINGS_MAX: usize = 3;
/// Before a net is timed, it may be this much faster for each operation than the one from which it is predicted.
const HOPE: f64 = 2.5;
/// A forward pass in the engine takes about this many times as long as in ONNX Runtime, and gains this power of more threads.
const ENGINE_FACTOR: f64 = 2.0;
const THREADS_POWER: f64 = 0.7;
/// For large nets, that guess is about this many times too long.
const DENSE_FACTOR: f64 = 1.5;
/// The least that one thread of a CPU is taken to compute with such nets.
const OPERATIONS_PER_SECOND_MIN: f64 = 4e10;
/// The share of the budget for all timings. The winner's later ones are expected to take this many times the reference's.
const TIMINGS_SHARE: f64 = 0.1;
const LATER_TIMINGS: f64 = 6.5;
/// Whatever they cost, nets are timed so often. Otherwise, a small budget would have no choice.
const NET_TIMINGS_MIN: usize = 5;
/// What timing a net takes until that is measured, in seconds.
const NET_SECONDS: f64 = 1.2;

pub(super) struct Timings {
    /// The finest format of each picture size, the largest first. It has every keep between those of the build's space.
    pub(super) ladder: Vec<Format>,
    pub(super) limit_us: f64,
    pub(super) reference_us: f64,
    pub(super) reference_pace: Pace,
    /// The factor by which that has been corrected for a slow GPU.
    pub(super) gpu_slowness: f64,
    /// The least time of anything that was timed.
    pub(super) fastest_us: f64,
    /// The timing from which other nets are predicted: that of the spec's net, or of the first entrant if it is faster for each operation.
    typical: Option<Timing>,
    runtime: NetRuntime,
    /// The values of the smallest and of the largest format, each with its time for reading and decoding.
    reads: [(f64, f64); 2],
    /// What the reference's timing has taken, in seconds.
    reference_seconds: f64,
    /// The number of timings of candidates, and their seconds.
    nets_timed: (usize, f64),
}

/// The time of a net on one format.
#[derive(Clone, Copy)]
pub(super) struct Timing {
    values: f64,
    operations: f64,
    read_us: f64,
    execute_us: f64,
    /// The part of that which does not grow with the pictures. On a GPU, launching the kernels can take nearly all of the time.
    launch_us: f64,
}

impl Timing {
    pub(super) fn of(build: &Build, net: &Net, format: Format, row: &[InferenceTime]) -> Timing {
        let time = median(row);
        Timing {
            values: build.shape(format).values() as f64,
            operations: operations(net, build.shape(format)),
            read_us: time.total_us() - time.execute_us,
            execute_us: time.execute_us,
            launch_us: 0.0,
        }
    }

    /// With the fixed part that follows from a timing of the same net on another format.
    fn beside(self, other: Timing) -> Timing {
        let us_per_operation = (self.execute_us - other.execute_us) / (self.operations - other.operations);
        Timing {
            launch_us: (self.execute_us - us_per_operation.max(0.0) * self.operations).max(0.0),
            ..self
        }
    }

    pub(super) fn total_us(self) -> f64 {
        self.read_us + self.execute_us
    }

    /// Scaled to another net or format.
    fn scaled(self, build: &Build, net: &Net, format: Format) -> Timing {
        let values = build.shape(format).values() as f64;
        let operations = operations(net, build.shape(format));
        Timing {
            values,
            operations,
            read_us: self.read_us * values / self.values,
            execute_us: self.launch_us + (self.execute_us - self.launch_us) * operations / self.operations,
            launch_us: self.launch_us,
        }
    }
}

pub(super) fn median(row: &[InferenceTime]) -> InferenceTime {
    let mut sorted = row.to_vec();
    sorted.sort_by(|a, b| a.total_us().total_cmp(&b.total_us()));
    sorted[sorted.len() / 2]
}

/// Those of a script are unknown, and count as ResNet-18's.
fn operations(net: &Net, shape: InputShape) -> f64 {
    let count = |net: &Net| crate::operations::operations(net, shape, 2);
    count(net)
        .or_else(|| count(&Net::Resnet18 {}))
        .unwrap_or(1)
        .max(1) as f64
}

pub(super) fn finalist_times(outcome: Option<&Outcome>) -> Option<&FinalistTimes> {
    if let Outcome::ProfileFinalists(times) = outcome? {
        Some(times)
    } else {
        None
    }
}

impl Timings {
    pub(super) fn new(build: &Build, feasible: &[Format]) -> Timings {
        let mut sizes = feasible.to_vec();
        sizes.sort_by_key(|&format| std::cmp::Reverse((build.shape(format).values(), build.shape(format))));
        // One set of columns then serves all entrants.
        let largest = sizes.first().copied();
        sizes.retain(|&format| largest.is_some_and(|largest| largest.family() == format.family()));
        let least_keep = sizes.iter().map(|format| format.keep()).min().unwrap_or(1);
        let mut ladder = Vec::from_iter(largest.into_iter().flat_map(|largest| {
            let keeps = (least_keep..=largest.keep()).rev();
            keeps.filter_map(move |keep| largest.prefix(keep))
        }));
        ladder.retain(|&format| build.space.takes(format.plane(build.size)));
        ladder.dedup_by_key(|format| build.shape(*format));
        Timings {
            ladder,
            limit_us: 0.0,
            reference_us: 0.0,
            reference_pace: Pace::guessed(0.0, 0.0),
            fastest_us: f64::INFINITY,
            typical: None,
            runtime: NetRuntime::OnnxRuntime,
            reads: [(1.0, 0.0); 2],
            reference_seconds: 0.0,
            gpu_slowness: 1.0,
            nets_timed: (0, 0.0),
        }
    }

    /// What timing a net takes, in seconds.
    pub(super) fn net_seconds(&self) -> f64 {
        match self.nets_timed {
            (count, seconds) if seconds > 0.0 => seconds / count as f64,
            _ => NET_SECONDS,
        }
    }

    /// The time to read and decode a format, between those of the two that were timed.
    fn read_us(&self, values: f64) -> f64 {
        let [(few, least_us), (many, most_us)] = self.reads;
        least_us + (most_us - least_us) * (values - few) / (many - few).max(1.0)
    }

    /// A first guess of what a net's tasks take.
    fn pace(&self, build: &Build, timing: Timing) -> Pace {
        if has_gpu(build) {
            return gpu::guessed_pace(
                build,
                timing.operations,
                timing.values / build.pixel_shape().values() as f64,
            );
        }
        self.cpu_pace(build, timing.read_us, timing.execute_us)
    }

    pub(super) fn cpu_pace(&self, build: &Build, read_us: f64, execute_us: f64) -> Pace {
        let cores = f64::from(build.serving().map_or(1, |serving| serving.cores));
        let factor = match self.runtime {
            NetRuntime::OnnxRuntime => {
                ENGINE_FACTOR / (f64::from(build.threads.max(1)) / cores).powf(THREADS_POWER)
            }
            NetRuntime::Libtorch => 1.0,
        };
        Pace::guessed(read_us / 1e6, (factor * execute_us / 1e6).max(1e-9))
    }

    /// The largest format on which a net is predicted to take at most this time, with that time.
    pub(super) fn largest_within(
        &self,
        build: &Build,
        variant: &Variant,
        from: Timing,
        us: f64,
    ) -> Option<(Format, Timing)> {
        let formats = self.formats_for(build, variant);
        let scaled = |format: Format| from.scaled(build, &variant.net, format);
        let too_slow = formats.partition_point(|&format| scaled(format).total_us() > us);
        formats.get(too_slow).map(|&format| (format, scaled(format)))
    }

    /// The format on which a net is timed first; `None` if it has no hope of keeping the limit.
    pub(super) fn first_guess(&self, build: &Build, variant: &Variant) -> Option<Format> {
        let typical = self.typical?;
        let hopeful = Timing {
            execute_us: typical.execute_us / HOPE,
            ..typical
        };
        // The nets from random weights are the last resort, and a refusal names their time.
        if variant.is_pretrained() {
            self.largest_within(build, variant, hopeful, self.limit_us)?;
        }
        let guess = self.largest_within(build, variant, typical, self.limit_us);
        guess
            .map(|(format, _)| format)
            .or(self.formats_for(build, variant).last().copied())
    }

    /// Of a net that has not been timed, on the format on which it will be.
    pub(super) fn likely_pace(&self, build: &Build, variant: &Variant) -> Option<Pace> {
        let timing = self
            .typical?
            .scaled(build, &variant.net, self.first_guess(build, variant)?);
        Some(self.pace(build, timing))
    }

    /// The seconds that the engine is likely to take for an image, with a net that is not timed.
    pub(super) fn likely_forward(&self, build: &Build, net: &Net, shape: InputShape) -> f64 {
        let area = shape.values() as f64 / build.pixel_shape().values() as f64;
        let pace = if has_gpu(build) {
            gpu::guessed_pace(build, operations(net, shape), area)
        } else {
            let factor = operations(net, shape) / operations(&build.net, build.pixel_shape());
            // A small reference spends its time on other things than operations.
            let rate = OPERATIONS_PER_SECOND_MIN * f64::from(build.threads.max(1)).powf(THREADS_POWER);
            let forward = factor * self.reference_pace.forward / DENSE_FACTOR;
            Pace::guessed(
                self.reference_pace.read,
                forward.min(operations(net, shape) / rate),
            )
        };
        pace.read + self.gpu_slowness * pace.forward
    }

    pub(super) fn formats_for(&self, build: &Build, variant: &Variant) -> Vec<Format> {
        let mut formats = self.ladder.clone();
        formats.retain(|&format| {
            let shape = build.shape(format);
            variant.sides.contains(&shape.height.min(shape.width))
        });
        let is_script = matches!(variant.net, Net::Torchscript { .. });
        let taken = formats.partition_point(|&format| {
            is_script || crate::operations::operations(&variant.net, build.shape(format), 2).is_some()
        });
        formats.truncate(taken);
        formats
    }
}

impl<'a> TournamentPlanner<'_, 'a> {
    /// Runs a round of timings on one hardware class.
    pub(super) fn time(
        &mut self,
        now: &'a str,
        tasks: impl Fn(&str) -> Vec<Task>,
    ) -> Result<Vec<Option<&'a FinalistTimes>>, Halt> {
        let times = self.want_times(now, tasks);
        self.end_round().map(|()| times)
    }

    /// Adds timings on one hardware class to the round.
    pub(super) fn want_times(
        &mut self,
        now: &'a str,
        tasks: impl Fn(&str) -> Vec<Task>,
    ) -> Vec<Option<&'a FinalistTimes>> {
        let class = self.draft.class_for(now, &tasks);
        let mut times = Vec::new();
        for task in tasks(class) {
            times.push(finalist_times(self.want(None, task, Stage::Nets).outcome));
        }
        times
    }

    /// Times the spec's net on the user's files, and on the smallest and the largest format. The limit may refer to the first two.
    pub(super) fn time_reference(&mut self) -> Result<(), Halt> {
        let build = self.draft.build;
        let smallest = *self.timings.ladder.last().ok_or_else(|| {
            self.draft
                .refuse("the spec's net takes none of the formats of its space".into());
            Halt::Refused
        })?;
        let largest = self.timings.ladder[0];
        // The profile has ended, and must not count as a part of this timing.
        self.end_round()?;
        let before = self.purse.timed();
        let times = self.time(build.class(), |class| {
            vec![reference_timing(build, [smallest, largest], class)]
        })?;
        let Some(times) = times[0] else {
            return Err(self.refuse(
                "the spec's net could not be timed; `imgcalc logs` shows why, and `imgcalc retry` tries again".into(),
            ));
        };
        let timings = &mut self.timings;
        let reference = median(&times.rows[0]);
        let on_format = Timing::of(build, &build.net, smallest, &times.rows[1]);
        let on_largest = Timing::of(build, &build.net, largest, &times.rows[times.rows.len() - 1]);
        timings.reads = [on_format, on_largest].map(|timing| (timing.values, timing.read_us));
        timings.reference_seconds = (self.purse.timed() - before).max(0.0);
        timings.runtime = times.runtime;
        timings.reference_us = reference.total_us();
        timings.limit_us = limit_us(self.joint, &[reference.total_us(), on_format.total_us()]);
        let on_files = Timing {
            values: build.pixel_shape().values() as f64,
            operations: operations(&build.net, build.pixel_shape()),
            read_us: reference.total_us() - reference.execute_us,
            execute_us: reference.execute_us,
            launch_us: 0.0,
        };
        timings.reference_pace = timings.pace(build, on_files);
        if has_gpu(build) {
            timings.reference_pace = gpu::launched_in(timings.reference_pace, build.scratch.batch_size);
        }
        timings.typical = Some(on_largest);
        Ok(())
    }

    /// The timings of candidates that the share for timings still pays for.
    fn affordable_timings(&self) -> usize {
        let timings = &self.timings;
        let kept = self.purse.timed() + LATER_TIMINGS * timings.reference_seconds;
        let paid = (TIMINGS_SHARE * self.purse.granted() - kept) / timings.net_seconds();
        (paid as usize).max(NET_TIMINGS_MIN.saturating_sub(timings.nets_timed.0))
    }

    /// The further nets that this pays for. Some will need another timing.
    pub(super) fn affordable_nets(&self) -> usize {
        let timings = self.affordable_timings();
        timings - timings / 4
    }

    /// Finds the size for each net. Returns the places of those that keep the limit among the entrants, in the same order.
    pub(super) fn enter(&mut self, variants: &[Variant]) -> Result<Vec<usize>, Halt> {
        let build = self.draft.build;
        let known = |planner: &Self, variant: &Variant| {
            planner.entrants.iter().position(|own| own.variant == *variant)
        };
        let new = variants.iter().filter(|variant| known(self, variant).is_none());
        let guessed =
            new.filter_map(|variant| Some((variant, self.timings.first_guess(build, variant)?, None)));
        // Without an entrant, the build would have no answer.
        let most = if self.entrants.is_empty() {
            usize::MAX
        } else {
            self.affordable_timings()
        };
        let mut open: Vec<(&Variant, Format, Option<Timing>)> = guessed.take(most).collect();
        let ends = [
            *self.timings.ladder.last().ok_or(Halt::Refused)?,
            self.timings.ladder[0],
        ];
        let serves_on_gpu = build.serving().is_some_and(|serving| serving.has_gpu());
        for timings_left in (0..TIMINGS_MAX).rev() {
            let reference = |class: &str| reference_timing(build, ends, class);
            let moved = build.class()
                != self
                    .draft
                    .class_for(build.class(), |class| vec![reference(class)]);
            let before = self.purse.timed();
            let all = self.time(build.class(), |class| {
                let nets = open
                    .iter()
                    .map(|(variant, format, _)| net_timing(build, &variant.net, *format, class));
                nets.chain((moved && !open.is_empty()).then(|| reference(class)))
                    .collect()
            })?;
            self.timings.nets_timed.0 += open.len();
            self.timings.nets_timed.1 += (self.purse.timed() - before).max(0.0);
            // If the build has moved to other hardware, each time keeps its proportion to the limit.
            let limit_there =
                all.get(open.len()).copied().flatten().map(|times| {
                    limit_us(self.joint, &[0, 1].map(|row| median(&times.rows[row]).total_us()))
                });
            let scale = limit_there.map_or(1.0, |there| self.timings.limit_us / there);
            let affordable = self.affordable_timings().max(self.entrants.is_empty().into());
            let mut again = Vec::new();
            for ((variant, format, earlier), times) in open.into_iter().zip(all) {
                let Some(times) = times else { continue };
                let mut timing = Timing::of(build, &variant.net, format, &times.rows[0]);
                timing.read_us = self.timings.read_us(timing.values);
                timing.execute_us *= scale;
                if let Some(earlier) = earlier.filter(|_| serves_on_gpu) {
                    timing = timing.beside(earlier);
                }
                // On a GPU, one timing says little about any other size.
                let area_factor_max = match earlier {
                    _ if timings_left == 0 || again.len() >= affordable => f64::INFINITY,
                    None if serves_on_gpu => 1.0,
                    _ => AREA_FACTOR_MAX,
                };
                let next = self.settle(variant, format, timing, area_factor_max);
                again.extend(next.map(|format| (variant, format, Some(timing))));
            }
            open = again;
        }
        Ok(variants
            .iter()
            .filter_map(|variant| known(self, variant))
            .collect())
    }

    /// Enters a net after a timing, or drops it. Returns its format instead if that differs from the timed one by more than this
    /// factor in area, so that it is timed again.
    fn settle(
        &mut self,
        variant: &Variant,
        timed: Format,
        timing: Timing,
        area_factor_max: f64,
    ) -> Option<Format> {
        let build = self.draft.build;
        let timings = &mut self.timings;
        timings.fastest_us = timings.fastest_us.min(timing.total_us());
        let predicted = timings.largest_within(build, variant, timing, PREDICTED_SHARE * timings.limit_us);
        let measured = (timing.total_us() <= timings.limit_us).then_some((timed, timing));
        let (format, expected) = predicted
            .into_iter()
            .chain(measured)
            .max_by_key(|(format, _)| format.keep())?;
        let area = expected.values / timing.values;
        if area.max(1.0 / area) > area_factor_max {
            return Some(format);
        }
        if self.entrants.is_empty() {
            let before = timings
                .typical
                .map_or(expected, |typical| typical.scaled(build, &variant.net, format));
            timings.typical = Some(Timing {
                execute_us: expected.execute_us.min(before.execute_us),
                launch_us: 0.0,
                ..expected
            });
        }
        let pace = timings.pace(build, expected);
        self.entrants
            .push(Entrant::new(variant.clone(), format, expected.total_us(), pace));
        None
    }
}

fn reference_timing(build: &Build, ends: [Format; 2], class: &str) -> Task {
    let count = if ends[0] == ends[1] { 1 } else { 2 };
    inference(build, &build.net, build.reference(), &ends[..count], class)
}

fn net_timing(build: &Build, net: &Net, format: Format, class: &str) -> Task {
    Task::ProfileAlternating(AlternatingTask {
        is_net_only: true,
        ..alternating(build, net, vec![Storage::Format(format)], class)
    })
}
