//! What workers measure in a search for a faster model. On a CPU, all times are the CPU time of one thread, which other work on the
//! machine hardly changes. On a GPU, they come from the wall clock.

use serde::{Deserialize, Serialize};

use crate::profile::DISTURBANCE_MAX;

/// What a step costs for one image, in µs.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StepCost {
    /// To get its input from an original file, if it is the first step.
    pub first_us: f64,
    /// The same after a student, whose decoding it may reuse.
    pub later_us: f64,
    /// To get it from a converted file.
    pub converted_us: f64,
    /// To run its net.
    pub net: BatchTimes,
}

/// What a net takes for whole batches.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BatchTimes {
    /// Images and µs, by rising size. No batch is larger than the last.
    pub rows: Vec<(u32, f64)>,
    /// Whether a batch is filled up to one of these sizes. Otherwise it may have any.
    pub is_padded: bool,
}

/// A cascade in the predictor, from files to answers and with the audit, in turns with the unchanged model. All are µs for one image.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Measured {
    /// The unchanged model on the original files.
    pub model_us: f64,
    /// The cascade.
    pub time_us: f64,
    /// Its time for reading and decoding. On a GPU, that overlaps with the nets.
    pub decoding_us: f64,
    /// Its time in students.
    pub students_us: f64,
    /// Its time in the last step.
    pub last_us: f64,
    /// How they were measured.
    pub conditions: Conditions,
}

/// How times were measured.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Conditions {
    /// The cores that decode beside a GPU; `None` if the nets ran on the CPU.
    pub decoders: Option<u16>,
    /// See [`crate::profile::Timing::disturbance`].
    pub disturbance: f64,
}

impl BatchTimes {
    /// A net that takes this long for each image, in batches of any size.
    pub fn each(us: f64) -> BatchTimes {
        BatchTimes {
            rows: vec![(1, us)],
            is_padded: false,
        }
    }

    /// The most images in a batch.
    pub fn largest(&self) -> usize {
        self.rows.last().map_or(1, |&(images, _)| images as usize)
    }

    /// For an image in a full batch.
    pub fn image_us(&self) -> f64 {
        self.us(self.largest()) / self.largest() as f64
    }

    /// For so many images together.
    pub fn us(&self, images: usize) -> f64 {
        let Some(&(_, full_us)) = self.rows.last() else {
            return 0.0;
        };
        let rest = (images % self.largest()) as u32;
        let at = self.rows.partition_point(|&(size, _)| size < rest);
        let (size, size_us) = self.rows[at];
        let (below, below_us) = at.checked_sub(1).map_or((0, 0.0), |at| self.rows[at]);
        let rest_us = if self.is_padded && rest > 0 {
            size_us
        } else {
            below_us + (size_us - below_us) * f64::from(rest - below) / f64::from(size - below)
        };
        (images / self.largest()) as f64 * full_us + rest_us
    }

    /// The mean for one of `images` that come together, if each reaches the net with this probability.
    pub fn mean_us(&self, images: usize, share: f64) -> f64 {
        if self.rows.len() == 1 && self.largest() == 1 {
            return share * self.us(1);
        }
        if share >= 1.0 {
            return self.us(images) / images as f64;
        }
        // The logarithm of each count's binomial probability follows from that of the one before.
        let log_odds = (share / (1.0 - share)).ln();
        let mut log_chance = images as f64 * (1.0 - share).ln();
        let mut mean = 0.0;
        for count in 1..=images {
            log_chance += log_odds + ((images + 1 - count) as f64 / count as f64).ln();
            mean += log_chance.exp() * self.us(count);
        }
        mean / images as f64
    }
}

impl StepCost {
    pub(super) fn is_sane(&self) -> bool {
        let rows = &self.net.rows;
        rows.first().is_some_and(|&(images, _)| images > 0)
            && rows.is_sorted_by(|a, b| a.0 < b.0)
            && rows.iter().all(|&(_, us)| is_time(us))
            && [self.first_us, self.later_us, self.converted_us]
                .into_iter()
                .all(is_time)
    }
}

impl Measured {
    /// How many times as fast the cascade is.
    pub fn speedup(&self) -> f64 {
        self.model_us / self.time_us.max(f64::EPSILON)
    }

    pub(super) fn is_sane(&self) -> bool {
        let times = [
            self.model_us,
            self.time_us,
            self.decoding_us,
            self.students_us,
            self.last_us,
        ];
        times.into_iter().all(is_time) && self.conditions.is_sane()
    }
}

impl Conditions {
    /// Whether other work has probably made the times too long.
    pub fn is_disturbed(self) -> bool {
        self.decoders.is_some() && self.disturbance > DISTURBANCE_MAX
    }

    pub(super) fn is_sane(self) -> bool {
        self.decoders != Some(0) && (0.0..=1.0).contains(&self.disturbance)
    }
}

pub(super) fn is_time(us: f64) -> bool {
    us.is_finite() && us >= 0.0
}

#[cfg(test)]
mod tests {
    use super::*;

    fn times(rows: &[(u32, f64)], is_padded: bool) -> BatchTimes {
        BatchTimes {
            rows: rows.into(),
            is_padded,
        }
    }

    #[test]
    fn a_padded_batch_costs_as_much_as_a_full_one() {
        let rows = [(1, 10.0), (4, 13.0), (32, 41.0)];
        let counts = [0, 1, 2, 5, 32, 34];
        assert_eq!(
            counts.map(|count| times(&rows, true).us(count)),
            [0.0, 10.0, 13.0, 41.0, 41.0, 54.0]
        );
        assert_eq!(
            counts.map(|count| times(&rows, false).us(count)),
            [0.0, 10.0, 11.0, 14.0, 41.0, 52.0]
        );
    }

    #[test]
    fn one_unsure_image_in_ten_costs_a_fixed_batch_nearly_every_time() {
        let fixed = times(&[(32, 32.0)], true);
        let is_near = |own: f64, other: f64| (own - other).abs() < 1e-9;
        assert!(is_near(fixed.mean_us(32, 0.1), 1.0 - 0.9_f64.powi(32)));
        assert!(is_near(fixed.mean_us(1, 0.1), 3.2));
        assert_eq!([0.0, 1.0].map(|share| fixed.mean_us(64, share)), [0.0, 1.0]);
        assert!((0.1..0.11).contains(&fixed.mean_us(4096, 0.1)));
        assert!(is_near(
            times(&[(1, 2.0), (32, 64.0)], false).mean_us(4096, 0.7),
            1.4
        ));
    }
}
