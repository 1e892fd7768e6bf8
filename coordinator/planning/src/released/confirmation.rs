//! The searches of a confirmation in release e82cca72, which only stored builds use. They must keep planning the same tasks.

use crate::confirm::field::{Field, ordinary_files};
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

impl Confirming<'_, '_> {
    /// Searches the formats, by the estimates that the build had when the confirmation was requested.
    pub(crate) fn released_formats(&mut self) -> Result<Searched, Pending> {
        let slack = if self.draft.build.design.is_some() {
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
    pub(crate) fn released_rivals(&mut self) -> Result<Searched, Pending> {
        let build = self.draft.build;
        let field = if build.design.is_some() {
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
