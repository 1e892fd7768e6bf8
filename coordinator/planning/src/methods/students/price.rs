//! What a cascade costs, from the times of its steps. That chooses among cascades; the chosen one is then timed as a whole.

use std::ops::Range;

use imgcalc_shared::model::{AUDIT_SHARE, is_audited_in_timing};
use imgcalc_shared::task::{BatchTimes, StepCost};

use super::sample::{Candidate, Path, Sample};

/// A cascade is timed for about this long, or for so many runs of its last step if that is longer.
const TIMED_US: f64 = 2e6;
const TIMED_RUNS: f64 = 10.0;
/// Limits on the number of timed images, and on their bytes.
const TIMED_IMAGES: [usize; 2] = [16, 4096];
const TIMED_BYTES_MAX: f64 = 512e6;
/// The number of runs of tested images among which the most typical one is timed.
const WINDOWS: usize = 200;

/// How the user runs a cascade.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Usage {
    pub(crate) at_once: usize,
    /// The cores that decode beside a GPU; `None` on a CPU.
    pub(crate) decoders: Option<u16>,
}

/// A run of tested images on which to time a cascade.
pub(crate) struct Typical {
    pub(crate) images: Range<u32>,
    /// How many times as much work as on these the last step has on average. That is far from 1 only if it hardly ever runs.
    pub(crate) last_factor: f64,
    /// The same difference, as a share of the unchanged model's time.
    pub(crate) missing: f64,
}

impl Usage {
    #[cfg(test)]
    pub(crate) const SINGLE: Usage = Usage {
        at_once: 1,
        decoders: None,
    };

    /// For an image. Beside a GPU, two calls are decoded at a time, unless the user waits for each image.
    pub(crate) fn total_us(self, decoding_us: f64, nets_us: f64) -> f64 {
        match self.decoders {
            Some(cores) if self.at_once > 1 => {
                nets_us.max(decoding_us / usize::from(cores).min(2 * self.at_once) as f64)
            }
            _ => decoding_us + nets_us,
        }
    }
}

impl Sample {
    /// The mean for an image. An audited one passes through all steps.
    pub(crate) fn time_us(&self, cascade: &Candidate, path: Path) -> f64 {
        let reached = self.reached(cascade);
        self.priced(cascade, path, self.usage, |step, net| {
            let share = reached[step] + AUDIT_SHARE * (1.0 - reached[step]);
            (share, net.mean_us(self.usage.at_once, share))
        })
    }

    pub(crate) fn speedup(&self, cascade: &Candidate, path: Path) -> f64 {
        self.time_us(&Candidate::default(), Path::Source) / self.time_us(cascade, path).max(f64::EPSILON)
    }

    /// `load` gives the share of the images that reach a step, and what its net takes, spread over all images.
    fn priced(
        &self,
        cascade: &Candidate,
        path: Path,
        usage: Usage,
        load: impl Fn(usize, &BatchTimes) -> (f64, f64),
    ) -> f64 {
        let students = cascade.students.iter().map(|&at| &self.students[at].cost);
        let mut decoding_us = 0.0;
        let mut nets_us = 0.0;
        for (step, cost) in students.chain([self.last_cost(cascade)]).enumerate() {
            let (share, net_us) = load(step, &cost.net);
            nets_us += net_us;
            decoding_us += share
                * match path {
                    Path::Converted => cost.converted_us,
                    Path::Source | Path::Pixels if step == 0 => cost.first_us,
                    Path::Source | Path::Pixels => cost.later_us,
                };
        }
        usage.total_us(decoding_us, nets_us)
    }

    pub(crate) fn last_cost(&self, cascade: &Candidate) -> &StepCost {
        &self.lasts[cascade.last].cost
    }

    /// The images on which to time a cascade, for files of about these bytes. A few runs of the model may be most of its time, and
    /// their number in a short run of images is a matter of chance. So this is the run whose price is nearest to the mean.
    /// [`Path::Pixels`] is for a drop-in file, which has no audit.
    pub(crate) fn typical_images(
        &self,
        cascade: &Candidate,
        path: Path,
        at_once: usize,
        bytes: f64,
    ) -> Typical {
        let usage = Usage {
            at_once,
            ..self.usage
        };
        let mut answering: Vec<(u32, usize)> = (0..self.images.len())
            .map(|image| (self.images[image], self.answering(cascade, path, image)))
            .collect();
        answering.sort_unstable();
        let has_audit = path != Path::Pixels;
        let audited = if has_audit { AUDIT_SHARE } else { 0.0 };
        let usual = |step: usize, net: &BatchTimes| {
            let unsure = answering.iter().filter(|(_, own)| *own >= step).count();
            let share = audited + (1.0 - audited) * unsure as f64 / answering.len() as f64;
            (share, net.mean_us(at_once, share))
        };
        let mean_us = self.priced(cascade, path, usage, usual);
        let last = self.last_cost(cascade);
        let budget_us = TIMED_US.max(TIMED_RUNS * (last.later_us + last.net.us(1)));
        let most = self
            .images
            .len()
            .min(TIMED_IMAGES[1])
            .min((TIMED_BYTES_MAX / bytes) as usize)
            .max(1);
        let wanted = ((budget_us / mean_us) as usize).clamp(TIMED_IMAGES[0], TIMED_IMAGES[1]);
        let length = wanted.next_multiple_of(at_once).min(if most < at_once {
            most
        } else {
            most - most % at_once
        });
        let load = |start: usize, step: usize, net: &BatchTimes| {
            let reaches = |at: &usize| {
                answering[start + at % length].1 >= step || has_audit && is_audited_in_timing(*at)
            };
            let counts = (0..length)
                .step_by(at_once)
                .map(|first| (first..first + at_once).filter(reaches).count());
            let (images, us) = counts.fold((0, 0.0), |(images, us), count| {
                (images + count, us + net.us(count))
            });
            let all = length.next_multiple_of(at_once) as f64;
            (images as f64 / all, us / all)
        };
        let error = |&start: &usize| {
            (self.priced(cascade, path, usage, |step, net| load(start, step, net)) - mean_us).abs()
        };
        let starts = answering.len() - length + 1;
        let errors = (0..starts)
            .step_by(starts.div_ceil(WINDOWS))
            .map(|start| (error(&start), start));
        let start = errors
            .min_by(|a, b| a.0.total_cmp(&b.0))
            .map_or(0, |(_, start)| start);
        let step = cascade.students.len();
        let (_, own_us) = load(start, step, &last.net);
        let (_, usual_us) = usual(step, &last.net);
        Typical {
            missing: (usual_us - own_us) / self.lasts[0].cost.net.mean_us(at_once, 1.0).max(f64::EPSILON),
            images: answering[start].0..answering[start].0 + length as u32,
            last_factor: if own_us > 0.0 { usual_us / own_us } else { 1.0 },
        }
    }
}
