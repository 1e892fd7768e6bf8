//! A confirmation whose budget pays for no more candidates. It tests the best of those that it knows.

use super::Confirming;
use crate::confirm::search::Searched;
use crate::plan::pending::Pending;
use imgcalc_shared::task::Storage;

impl Confirming<'_, '_> {
    /// Plans a step, and says whether the budget may leave its tasks out.
    pub(crate) fn optional_if<T>(&mut self, is_optional: bool, step: impl FnOnce(&mut Self) -> T) -> T {
        let before = std::mem::replace(&mut self.draft.cuts.is_optional, is_optional);
        let result = step(self);
        self.draft.cuts.is_optional = before;
        result
    }

    /// Whether a finalist that the answer can do without is tested. After the cutoff, it is only if that test had ended.
    pub(crate) fn can_pay_for(&mut self, finalist: Storage) -> bool {
        !self.draft.cuts.end_choices() || self.optional_if(true, |step| step.nets(finalist, false)).is_ok()
    }

    /// The search among formats with the finalists that the budget pays for. Named formats all stay.
    pub(crate) fn paid_formats(&mut self, searched: Result<Searched, Pending>) -> Result<Searched, Pending> {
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
    pub(crate) fn paid_rivals(&mut self) -> Result<Searched, Pending> {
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
        let candidates = self.draft.build.method().candidates();
        let mut measured = candidates.formats(self)?;
        measured.retain(|(candidate, _)| candidates.is_measured(findings, candidate.storage));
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
}
