//! The version of a build's planner. Planners that only stored builds use are in `crate::released`.

use super::Build;
use crate::performance::PerformanceModel;
use imgcalc_shared::format::Format;
use imgcalc_shared::release::Release;

/// The version of the planner that new builds and confirmations get: the last release that changed which tasks they have.
pub const RULES: Release = Release::V0_5;

impl Build {
    /// The release whose rules its searches follow, so that a stored build keeps its tasks.
    pub fn search_rules(&self) -> Release {
        self.width
            .map_or(Release::Af1066c7, |width| width.rules.unwrap_or(Release::V0_3))
    }

    /// Gives up the rules that coordinators with this format of the ledger do not know.
    pub fn limit_rules(&mut self, ledger_format: u32) {
        let is_unknown = |rules: &mut Release| rules.ledger_format() > ledger_format;
        let is_too_new = Release::V0_6.ledger_format() > ledger_format;
        self.tournament
            .take_if(|tournament| is_too_new && tournament.named.is_none());
        if let Some(tournament) = &mut self.tournament {
            tournament
                .gpu_serving
                .take_if(|_| Release::V0_7.ledger_format() > ledger_format);
        }
        if let Some(width) = &mut self.width {
            width.rules.take_if(is_unknown);
            width.has_portable_id &= width.rules.is_some();
        }
        if let Some(terms) = self.confirm.as_mut().and_then(|request| request.terms.as_mut()) {
            // A model would lose the proof for its classes, so the leader refuses its build instead.
            terms
                .rules
                .take_if(|rules| self.model.is_none() && is_unknown(rules));
        }
        if self.search_rules().ledger_format() > ledger_format {
            self.width = None;
            self.confirm.take_if(|request| request.is_implied);
        }
    }

    /// What predicts the formats that it has not trained: see [`PerformanceModel::fit`].
    pub fn performance_model(&self, observed: &[(Format, f64)], images: u32) -> Option<PerformanceModel> {
        if self.search_rules() >= Release::V0_3 {
            PerformanceModel::fit_with_trend(observed, images)
        } else {
            PerformanceModel::fit(observed, images)
        }
    }
}
