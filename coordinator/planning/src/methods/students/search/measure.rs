//! Times the chosen cascade in the predictor.

use imgcalc_shared::task::{FasterStep, Outcome};

use crate::methods::model::runs::Runner;
use crate::methods::students::sample::{Candidate, Path, Sample};
use crate::methods::students::{DropInTiming, Measurements, Proved, Timed};
use crate::plan::pending::{Pending, both};

/// Unless the last step pads its batches, more images at once take the same time each. They would only prolong the task.
const UNPADDED_MAX: usize = 256;

/// `is_disturbed` is about the times that have chosen it.
pub(super) fn measure(
    runner: &mut Runner,
    tested: &Sample,
    candidate: &Candidate,
    best: &Proved,
    is_disturbed: bool,
) -> Result<Measurements, Pending> {
    let net = &tested.last_cost(candidate).net;
    let batch = tested.usage.at_once;
    let at_once = if net.is_padded {
        batch
    } else {
        batch.min(UNPADDED_MAX)
    };
    let mut timed = |path: Path, at_once: usize| {
        let typical = tested.typical_images(candidate, path, at_once, best.on_source.bytes);
        let step = FasterStep::Measure {
            cascade: best.cascade.clone().into(),
            at_once: at_once as u32,
            converted: path == Path::Converted,
            hardware: runner.class().into(),
        };
        let Outcome::Measured(times) = runner.for_speed(step, typical.images.clone())? else {
            return Err(Pending::Waits);
        };
        Ok(Timed::of(*times, typical))
    };
    let on_source = timed(Path::Source, at_once);
    let single = timed(Path::Source, 1);
    let converted = best.converted.as_ref().map(|_| timed(Path::Converted, at_once));
    let ((on_source, single), converted) = both(both(on_source, single), converted.transpose())?;
    let is_own_disturbed = [&on_source, &single]
        .into_iter()
        .chain(&converted)
        .any(|own| own.times.conditions.is_disturbed());
    let fixed_batch = (net.is_padded && net.rows.len() == 1).then(|| net.largest());
    Ok(Measurements {
        batch: batch as u32,
        fixed_batch: fixed_batch.map(|images| images as u32),
        is_disturbed: is_disturbed || is_own_disturbed,
        drop_in: [batch, 1].map(|at_once| {
            // The file has the model's fixed batch too, so it cannot collect the unsure images of a larger call.
            let together = at_once.min(fixed_batch.unwrap_or(at_once));
            let typical = tested.typical_images(candidate, Path::Pixels, together, best.on_source.bytes);
            DropInTiming {
                at_once: at_once as u32,
                images: typical.images,
                missing: typical.missing,
            }
        }),
        on_source,
        single,
        converted,
    })
}
