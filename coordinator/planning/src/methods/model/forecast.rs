//! The work of a model's confirmation.

use super::{PROBED_IMAGES, SCREENED_IMAGES};
use crate::build::Build;
use crate::confirm::Confirm;
use crate::plan::Work;
use crate::plan::forecast::unplanned::{SecondsAhead, Unplanned};
use crate::plan::prices::Activity;

impl Work {
    /// The usual work of a model's whole confirmation.
    pub fn of_model(build: &Build, request: &Confirm) -> Work {
        let choice = request.search_images.total();
        if let Some(faster) = build.faster() {
            return Work::of_passes(
                build,
                Work::runs_for_speed(build, request) + faster.training_seconds() / faster.model_seconds,
                0.0,
            );
        }
        let has_avif = request.terms.is_some_and(|terms| terms.has_avif);
        let has_whole_files = build.model().is_some_and(|setup| setup.model.whole_files);
        let mut work = Work::default();
        // The images of each step, the passes over them, and how many of those are AVIF of full size.
        for (images, passes, avif) in [
            (PROBED_IMAGES.min(choice), 50.0, 0.0),
            (SCREENED_IMAGES.min(choice), 104.0, 16.0),
            (choice, 23.0, 7.0),
            (choice * u32::from(has_whole_files), 9.0, 5.0),
            (request.images.total(), 12.0, 4.0),
        ] {
            work.add(
                images.into(),
                Work::of_passes(build, passes, avif * f64::from(has_avif)),
            );
        }
        work
    }
}

/// The rest of a confirmation that still runs the model for so many epochs, and trains for so many seconds.
pub(crate) fn seconds_ahead(rest: &Unplanned, epochs: f64, training_seconds: f64) -> SecondsAhead {
    let prices = rest.prices;
    let runs = epochs * prices.epoch(rest.build) * prices.correction(Activity::Inference, None, None);
    SecondsAhead {
        confirmation: rest
            .open_request()
            .map_or(0.0, |_| rest.avif() + (training_seconds + runs)),
        ..SecondsAhead::default()
    }
}
