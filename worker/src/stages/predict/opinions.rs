//! What a head or a variant of the model says about images, before the model sees them.

use super::predictors::Predictors;
use bytes::Bytes;
use imgcalc_infer::{Answered, Caller, Details, Error, Input, InputError, Prediction, Route};
use imgcalc_shared::predict::Spent;
use std::num::NonZeroU16;

pub(super) struct Opinion {
    pub(super) prediction: Prediction,
    pub(super) details: Details,
}

/// One for each image; `None` where a net has failed, or has not run.
pub(super) type Opinions = Vec<Option<Opinion>>;

struct Collector(Opinions);

impl Caller for Collector {
    fn originals(&mut self, places: &[usize]) -> Vec<Result<Bytes, InputError>> {
        places.iter().map(|_| Err(InputError::NeedsOriginal)).collect()
    }

    fn take(&mut self, place: usize, answer: Result<Answered, Error>, details: Details) {
        self.0[place] = answer.ok().map(|answer| Opinion {
            prediction: answer.prediction,
            details,
        });
    }
}

/// Runs a plain model on those of the files that are given.
pub(super) fn of_net(
    predictors: &Predictors,
    files: &[Option<Bytes>],
    white: Option<NonZeroU16>,
) -> anyhow::Result<(Opinions, Spent)> {
    let none = || Vec::from_iter(files.iter().map(|_| None));
    if files.iter().all(Option::is_none) {
        return Ok((none(), Spent::default()));
    }
    let pace = predictors.pace;
    predictors.lend(None, |predictor| {
        let mut log = Vec::new();
        let mut job = predictor.job_for(Collector(none()), white, pace.clock(), &mut log);
        for (place, file) in files.iter().enumerate() {
            if let Some(file) = file {
                job.add_routed(place, Input::File(file.clone()), Route::Last);
            }
        }
        let Collector(opinions) = job.end();
        let mut spent = Spent {
            images: log.iter().map(|work| work.decoded as u64).sum(),
            seconds: pace.seconds(log.iter().map(|work| work.decoding + work.net).sum()),
        };
        predictors.correct(&mut spent);
        Ok((opinions, spent))
    })
}
