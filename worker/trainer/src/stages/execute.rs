//! Measures how long a net takes for inputs of one shape.

use super::steady::{self, Steady};
use super::{Observer, stop_if_asked};
use imgcalc_engine::{Definition, Execution};
use imgcalc_shared::profile::{ExecuteProfile, Timing};
use imgcalc_shared::task::{ExecuteTask, Failure, Outcome};
use std::time::Duration;

const WARM_UP: usize = 3;
/// With fewer repeats, the 95th percentile is meaningless.
const REPEATS_MIN: usize = 15;
const REPEATS_MAX: usize = 400;
/// Time limit if [`Steady::limit`] is not enough for [`REPEATS_MIN`].
const LIMIT_MAX: Duration = Duration::from_secs(120);

/// Runs an [`ExecuteTask`] with a loaded net.
pub(super) fn run(
    net: &Definition,
    task: &ExecuteTask,
    threads: u16,
    steady: &mut Steady,
    observer: &dyn Observer,
) -> Result<Outcome, Failure> {
    let ExecuteTask { shape, classes, .. } = *task;
    let classes = u16::try_from(classes).map_err(|_| {
        Failure::application(format!(
            "{classes} classes are too many; at most 65535 are possible"
        ))
    })?;
    imgcalc_engine::set_threads(threads.into());
    let limit = steady.limit;
    let warm_up = steady.repeats(WARM_UP);
    let least = steady.repeats(REPEATS_MIN);
    let mut measure = |images: u32| {
        // Prepared beforehand, so that the power that is measured is that of the forward passes.
        let mut execution = Execution::new(net, shape, classes, images)?;
        execution.clock = steady::clock(task.cpu_time);
        let (timing, circumstances) = steady.measure(|| {
            stop_if_asked(observer)?;
            let times = |repeats, limit| execution.times(warm_up, repeats, limit);
            let mut durations = times(REPEATS_MAX, limit)?;
            if durations.len() < least {
                durations = times(least, limit.max(LIMIT_MAX))?;
            }
            let micros = durations.iter().map(|duration| duration.as_secs_f64() * 1e6);
            let timing = Timing::of(micros.collect(), images);
            Ok((timing, timing))
        })?;
        Ok::<_, Failure>(circumstances.of(timing))
    };
    Ok(Outcome::ProfileExecute(ExecuteProfile {
        shape,
        batch: measure(task.batch)?,
        single: measure(1)?,
        parameters: imgcalc_engine::parameters(net, &shape, classes)?,
    }))
}
