//! The searches of a confirmation in release e82cca72.

use crate::confirm::field::{Candidate, Field, Ranking, ordinary_files};
use crate::confirm::search::{Searched, search};
use crate::methods::design;
use crate::plan::confirm::Confirming;
use crate::plan::confirm::fields::HOPELESS;
use crate::plan::pending::Pending;
use imgcalc_shared::task::Storage;

/// Number of images on which all ordinary files are measured, to put them in order.
const ORDERING_IMAGES: u32 = 128;
/// Like [`HOPELESS`], for the scores of a shared net, which are far closer to the truth than predictions.
const HOPELESS_SCORED: f64 = 0.03;

/// Maximum number of formats from the front.
const FRONT_MAX: usize = 24;
/// Number of formats beyond the front. The estimates may be wrong about them, since the chain trains dense formats least.
const BEYOND: usize = 3;

impl Confirming<'_, '_> {
    /// Searches the formats, by the estimates that the build had when the confirmation was requested.
    pub(super) fn released_formats(&mut self) -> Result<Searched, Pending> {
        let slack = if self.draft.build.design().is_some() {
            HOPELESS_SCORED
        } else {
            HOPELESS
        };
        let field = Field::ladder(
            self.draft.build.method().candidates().formats(self)?,
            self.ranking(),
            self.request.lose + slack,
        );
        Ok(search(&field, self.request.trainings, &[], |name| {
            self.tried(name).ok()
        }))
    }

    /// Searches JPEG and WebP files of all sizes that the net can be trained on.
    pub(super) fn released_rivals(&mut self) -> Result<Searched, Pending> {
        let build = self.draft.build;
        let field = if build.design().is_some() {
            let reference = Storage::Files(build.reference());
            let scored = design::method::scored(self, |name| name.format().is_none() && name != reference)?;
            Field::ladder(scored, self.ranking(), self.request.lose + HOPELESS_SCORED)
        } else {
            self.measured_files(ordinary_files(), ORDERING_IMAGES)?
        };
        let is_trained = |files: &_| build.baseline_input(*files) == files.input();
        let free = build.baselines.iter().copied().filter(is_trained);
        let free = Vec::from_iter(free.map(Storage::Files));
        Ok(search(&field, self.request.trainings, &free, |name| {
            self.tried(name).ok()
        }))
    }
}

impl Field {
    /// A ladder of formats or files on which each is estimated to be more accurate than the cheaper ones. They come with their
    /// estimates, if there are any; otherwise more bytes are taken to be better. Those more than `slack` below the best are left out.
    fn ladder(mut formats: Vec<(Candidate, Option<f64>)>, ranking: Ranking, slack: f64) -> Field {
        formats.sort_by(|a, b| ranking.order(&a.0, &b.0));
        let best = formats
            .iter()
            .filter_map(|(_, estimate)| *estimate)
            .fold(0.0, f64::max);
        let (mut front, mut reached, mut after) = (Vec::new(), f64::NEG_INFINITY, 0);
        for (at, (candidate, estimate)) in formats.iter().enumerate() {
            let value = estimate.unwrap_or(candidate.bytes);
            if value > reached && estimate.is_none_or(|estimate| estimate >= best - slack) {
                front.push(*candidate);
                (reached, after) = (value, at + 1);
            }
        }
        let is_safer = |one: &Candidate| {
            front
                .last()
                .is_some_and(|top| one.area >= top.area && one.bytes >= top.bytes)
        };
        let beyond = formats[after..].iter().map(|(candidate, _)| *candidate);
        let beyond: Vec<Candidate> = beyond.filter(is_safer).collect();
        let candidates = [evenly(&front, FRONT_MAX), evenly(&beyond, BEYOND)].concat();
        let below = (0..candidates.len()).map(|at| (2 << at) - 1).collect();
        Field { candidates, below }
    }
}

/// At most `count` evenly spaced candidates, ending with the last.
fn evenly(all: &[Candidate], count: usize) -> Vec<Candidate> {
    let count = count.min(all.len());
    (1..=count).map(|nth| all[nth * all.len() / count - 1]).collect()
}
