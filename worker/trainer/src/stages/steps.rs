//! Measures the steps of a training at several batch sizes.

use super::steady::{self, Steady};
use super::{Observer, definition, stop_if_asked};
use imgcalc_data::Base;
use imgcalc_shared::profile::Timing;
use imgcalc_shared::task::{BatchTiming, Failure, FailureClass, Outcome, StepsTask};
use std::time::Duration;

const WARM_UP: usize = 2;
const REPEATS_MAX: usize = 20;
/// Time limit for each measurement of a batch size.
const BUDGET: Duration = Duration::from_millis(1500);

/// Runs a [`StepsTask`]: from the smallest batch size up, until memory runs out.
pub(super) fn run(
    base: &Base,
    task: &StepsTask,
    steady: &mut Steady,
    observer: &dyn Observer,
) -> Result<Outcome, Failure> {
    let StepsTask {
        net,
        shape,
        classes,
        precision,
        batches,
        threads,
        hardware: _,
        cpu_time,
    } = task;
    let classes = u16::try_from(*classes).map_err(|_| {
        Failure::application(format!(
            "{classes} classes are too many; at most 65535 are possible"
        ))
    })?;
    imgcalc_engine::set_threads((*threads).into());
    let net = definition::of(base, net)?;
    let repeats = (WARM_UP, steady.repeats(REPEATS_MAX));
    let clock = steady::clock(*cpu_time);
    let mut rows = Vec::new();
    for &batch in batches {
        let measured = steady.measure(|| {
            stop_if_asked(observer)?;
            let times = imgcalc_engine::step_times(
                &net,
                *shape,
                classes,
                *precision,
                batch,
                repeats,
                (BUDGET, clock),
            )?;
            let micros = times.iter().map(|time| time.as_secs_f64() * 1e6);
            let timing = Timing::of(micros.collect(), batch);
            Ok((timing, timing))
        });
        let (timing, circumstances) = match measured {
            // Larger batch sizes would need even more memory.
            Err(failure) if failure.class == FailureClass::OutOfMemory && !rows.is_empty() => {
                tracing::info!(batch, "this batch does not fit into memory: {}", failure.message);
                break;
            }
            measured => measured?,
        };
        let step = circumstances.of(timing);
        rows.push(BatchTiming { batch, step });
    }
    Ok(Outcome::ProfileTraining { rows })
}
