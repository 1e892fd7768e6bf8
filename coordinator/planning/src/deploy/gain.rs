//! How much faster a deployment is than the spec's net on the user's files.

use super::levers::Levers;
use crate::confirm::gain::{SpeedupParts, median_ratio};
use crate::explore::Answer;
use imgcalc_shared::package::order::{Cost, Delivery};
use imgcalc_shared::task::{Files, Storage};
use serde::Serialize;

/// The field names are part of the public interface.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Gain {
    /// It includes reading, if the build has measured that alike for both sides.
    pub speedup: f64,
    /// The format's and the net's are for a single step in floats.
    pub speedup_parts: SpeedupParts,
    /// That of the last step alone, if it gets the user's files and has to convert each.
    pub speedup_unconverted: Option<f64>,
}

/// The times to read a batch from the base, in µs per image.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct ReadTimes {
    pub reference_us: f64,
    pub deployed_us: f64,
    /// For the reference, file by file.
    pub unpacked_us: f64,
}

impl ReadTimes {
    /// From the confirmation, or else the profile; `None` if neither has read both sides alike.
    pub fn of(answer: &Answer, reference: Files, deployed: Storage) -> Option<ReadTimes> {
        let confirmed = answer.confirmation.as_ref().and_then(|found| {
            Some(ReadTimes {
                reference_us: found.reference.speed.read_us,
                deployed_us: found.contender(deployed)?.speed.read_us,
                unpacked_us: found.unpacked_read_us?,
            })
        });
        confirmed.or_else(|| {
            let baseline = answer
                .baselines
                .iter()
                .find(|baseline| baseline.files == reference)?;
            let candidate = answer
                .candidates
                .iter()
                .find(|candidate| Some(candidate.format) == deployed.format())?;
            Some(ReadTimes {
                reference_us: baseline.parts.read_us,
                deployed_us: candidate.parts.read_us,
                unpacked_us: baseline.unpacked_read_us?,
            })
        })
    }
}

impl Gain {
    /// `None` if the reference was not timed.
    pub fn of(levers: &Levers, delivery: &Delivery, read_times: Option<ReadTimes>) -> Option<Gain> {
        let reference = delivery.reference.first()?;
        let read = read_times.unwrap_or_default();
        let speedup = |cost: &Cost, read_us: f64| {
            median_ratio(
                reference.times_us.iter().map(|us| us + read.reference_us),
                cost.times_us.iter().map(|us| us + read_us),
            )
        };
        let deployed = levers.rows.last()?;
        let time_us = deployed.time_us?;
        let without_reading = deployed.speedup?;
        // A limit on the latency may have replaced the net that was asked for.
        let is_as_asked = levers.last == 0;
        let format = delivery
            .replaced_net
            .as_ref()
            .filter(|_| is_as_asked)
            .and_then(|cost| speedup(cost, read.deployed_us));
        let with_reading = |time_us: f64, speedup: f64| {
            (speedup * time_us + read.reference_us) / (time_us + read.deployed_us)
        };
        let in_floats = levers.rows.iter().find(|row| row.input == levers.input)?;
        let in_floats = with_reading(in_floats.time_us?, in_floats.speedup?);
        Some(Gain {
            speedup: with_reading(time_us, without_reading),
            speedup_parts: SpeedupParts {
                format,
                net: format.map(|format| in_floats / format),
                without_reading,
                packing: read_times
                    .and_then(|read| speedup(reference, read.unpacked_us))
                    .map(f64::recip),
            },
            speedup_unconverted: delivery
                .unconverted
                .as_ref()
                .filter(|_| is_as_asked)
                .and_then(|cost| speedup(cost, read.reference_us)),
        })
    }
}
