//! A confirmation whose budget pays for no more candidates. It tests the best of those that it knows.

use super::{Confirming, Pending};
use crate::build::Build;
use crate::confirm::field::Candidate;
use crate::confirm::search::Searched;
use crate::plan::{Planned, Work};
use imgcalc_shared::task::{Storage, Task};

/// About how often a model then still runs on each image for choosing and on each tested image; and the same in a search for speed.
const PASSES: [f64; 2] = [8.0, 5.0];
const PASSES_FOR_SPEED: [f64; 2] = [2.0, 3.0];
/// What [`Pending::cut`] lacks.
const BUDGET: &str = "a larger budget";

impl Pending {
    /// The budget has left a task out.
    pub(crate) fn cut() -> Pending {
        Pending::Missing(BUDGET.into())
    }

    pub(crate) fn is_cut(&self) -> bool {
        matches!(self, Pending::Missing(what) if what == BUDGET)
    }
}

/// Whether the test of a model's finalists is among these tasks.
pub(crate) fn tests_model(build: &Build, tasks: &[Planned]) -> bool {
    let first_tested = build.model.as_ref().map(|setup| setup.first_tested);
    let is_test = |planned: &Planned| matches!(&planned.task, Task::Model(task) if Some(task.images.start) == first_tested);
    tasks.iter().any(is_test)
}

impl Confirming<'_, '_> {
    /// Plans a step, and says whether the budget may leave its tasks out.
    pub(crate) fn optional_if<T>(&mut self, is_optional: bool, step: impl FnOnce(&mut Self) -> T) -> T {
        let before = std::mem::replace(&mut self.draft.cuts.is_optional, is_optional);
        let result = step(self);
        self.draft.cuts.is_optional = before;
        result
    }

    /// Whether a finalist that the answer can do without is tested. After the cutoff, it is only if that test had ended.
    pub(super) fn can_pay_for(&mut self, finalist: Storage) -> bool {
        !self.draft.cuts.end_choices() || self.optional_if(true, |step| step.nets(finalist, false)).is_ok()
    }

    /// The search among formats with the finalists that the budget pays for. Named formats all stay.
    pub(super) fn paid_formats(&mut self, searched: Result<Searched, Pending>) -> Result<Searched, Pending> {
        let mut searched = searched?;
        if !self.draft.cuts.end_choices() {
            return Ok(searched);
        }
        searched.tried.retain(|tried| tried.accuracy.is_some());
        if let Some(finalists) = &mut searched.finalists
            && self.request.formats.is_empty()
        {
            if !searched.tried.iter().any(|tried| tried.qualifies)
                && let Some(format) = self.most_promising()?
                && !finalists.contains(&format)
            {
                finalists.insert(0, format);
            }
            self.thin_out(finalists);
        }
        Ok(searched)
    }

    /// The same for ordinary files, of which none may be left.
    pub(super) fn paid_rivals(&mut self) -> Result<Searched, Pending> {
        if !self.draft.cuts.end_choices() {
            return self.rivals();
        }
        let mut searched = match self.optional_if(true, Self::rivals) {
            Err(Pending::Missing(_)) => Searched {
                finalists: Some(Vec::new()),
                ..Searched::default()
            },
            searched => searched?,
        };
        searched.tried.retain(|tried| tried.accuracy.is_some());
        if let Some(finalists) = &mut searched.finalists {
            self.thin_out(finalists);
        }
        Ok(searched)
    }

    /// Keeps the safest and the cheapest finalist, and those that are tested already.
    fn thin_out(&mut self, finalists: &mut Vec<Storage>) {
        let ends = [finalists.first().copied(), finalists.last().copied()];
        finalists.retain(|&finalist| ends.contains(&Some(finalist)) || self.can_pay_for(finalist));
    }

    /// The format of the recipe; or the cheapest that was measured to be about as accurate as the best; or the densest.
    fn most_promising(&self) -> Result<Option<Storage>, Pending> {
        let findings = &self.draft.findings;
        if let Some(recipes) = &findings.recipes {
            return Ok(Some(Storage::Format(recipes.format)));
        }
        let is_measured = |candidate: &Candidate| {
            let mut links = findings.chain.iter();
            findings.design.is_some()
                || links.any(|trained| Some(trained.link.format) == candidate.storage.format())
        };
        let mut measured = self.estimated_formats()?;
        measured.retain(|(candidate, _)| is_measured(candidate));
        let best = measured
            .iter()
            .filter_map(|(_, estimate)| *estimate)
            .fold(0.0, f64::max);
        measured.retain(|(_, estimate)| *estimate >= Some(best - self.request.search_loss()));
        let ranking = self.ranking();
        let cheapest = measured.iter().min_by(|a, b| ranking.order(&a.0, &b.0));
        let densest = self.draft.feasible.first().copied().map(Storage::Format);
        Ok(cheapest.map(|(candidate, _)| candidate.storage).or(densest))
    }

    /// After the cutoff, expects no more work than the test of the finalists.
    pub(super) fn expect_only_tests(&mut self) {
        let build = self.draft.build;
        if !self.draft.cuts.end_choices() {
            return;
        }
        self.unknown = 0;
        if build.model.is_some() && !tests_model(build, self.draft.tasks()) {
            let [choosing, testing] = build.faster().map_or(PASSES, |_| PASSES_FOR_SPEED);
            let passes = choosing * f64::from(self.request.search_images.total())
                + testing * f64::from(self.request.images.total());
            self.ahead.formats = Work {
                epochs: passes / f64::from(build.images.train),
                ..Work::default()
            };
        }
    }
}
