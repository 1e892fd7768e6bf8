//! Profiles with synthetic times. Which formats are trained depends on all measured times, and thus on the
//! machine. With these profiles, every machine trains the same formats.

use crate::programs::PATIENCE;
use crate::sandbox::Sandbox;
use crate::spec::Spec;
use imgcalc_shared::envelope;
use imgcalc_shared::format::{Format, Size};
use imgcalc_shared::profile::{Access, AccessProfile, Timing};
use imgcalc_shared::task::{Outcome, Task};
use serde::{Deserialize, Serialize};

/// Kind and version of the files that `imgcalc profile export` writes.
const PROFILE: (&str, u32) = ("imgcalc-profile", 1);

/// All datasets in these tests have images of this size.
const IMAGE: Size = Size::square(32);

/// Microseconds per value of an image in each step: reading, decoding, transferring and processing.
const VALUE_US: f64 = 0.01;

/// Microseconds for each part of the JPEG baseline, which is slower than any format.
const JPEG_US: f64 = 100.0;

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Record {
    task: Task,
    outcome: Outcome,
}

/// Writes a profile for builds of this spec, and of any other spec with the same space, net and batch on the same
/// images. The more values a format keeps, the longer it takes: from below 1 µs up to 30 µs. Of the tiny
/// spec's four buckets, the fastest contains mostly 4x4 and the slowest only 1x1.
///
/// # Panics
/// If the spec cannot be profiled.
pub fn made_up(sandbox: &Sandbox, spec: &Spec, out: &str) {
    let (data_dir, file) = (format!("{out}.data"), format!("{out}.toml"));
    // No format is that fast, so the build ends once everything is profiled.
    let only_profiled = spec.clone().with("answer.times", vec!["0.001us"]);
    let file = sandbox.spec(&file, &only_profiled);
    let refusal = sandbox.build(&data_dir, &file, &[]).finish(PATIENCE).refused();
    assert!(refusal.contains("answer.times"), "{refusal}");
    sandbox.ask(&data_dir, &["profile", "export", "--out", out]).ok();

    rewrite(sandbox, out, out, |record| invent(&mut record.outcome));
}

fn rewrite(sandbox: &Sandbox, from: &str, to: &str, change: impl FnMut(&mut Record)) {
    let bytes = std::fs::read(sandbox.path(from)).expect("a profile");
    let mut records: Vec<Record> =
        envelope::open(PROFILE.0, PROFILE.1, &bytes).expect("an exported profile can be read");
    records.iter_mut().for_each(change);
    let bytes = envelope::seal(PROFILE.0, PROFILE.1, &records);
    std::fs::write(sandbox.path(to), bytes).expect("a profile can be written");
}

/// Replaces every time with one that does not depend on the machine.
fn invent(outcome: &mut Outcome) {
    match outcome {
        Outcome::ProfileAccess { rows } => {
            for row in rows {
                set(&mut row.access, times(row.format));
            }
        }
        Outcome::ProfileExecute(profile) => {
            let time = timing(profile.shape.values() as f64 * VALUE_US);
            (profile.batch, profile.single) = (time, time);
        }
        Outcome::ProfileFiles {
            access,
            unpacked_read_us,
        } => {
            set(access, timing(JPEG_US));
            *unpacked_read_us = unpacked_read_us.and(Some(JPEG_US));
        }
        other => panic!("not a profile: {other:?}"),
    }
}

fn times(format: Format) -> Timing {
    timing(format.values(IMAGE) as f64 * VALUE_US)
}

fn timing(median_us: f64) -> Timing {
    Timing {
        median_us,
        p95_us: 1.25 * median_us,
        repeats: 31,
        disturbance: 0.0,
        watts: None,
    }
}

fn set(access: &mut AccessProfile, time: Timing) {
    let all = |access: &mut Access| (access.read, access.decode, access.transfer) = (time, time, time);
    all(&mut access.batch);
    all(&mut access.single);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_that_keep_more_take_longer() {
        let time = |name: &str| times(name.parse().unwrap()).median_us;
        let order = ["4x4-b8-k1-q50", "1x1-b8-k1-q50", "4x4-b8-k8-q50", "1x1-b8-k5-q50"];
        assert!(order.is_sorted_by(|a, b| time(a) < time(b)));
        assert!(time("1x1-b8-k8-q50") < JPEG_US);
    }
}
