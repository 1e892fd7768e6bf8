//! Keeps searches within their budgets: grants, tasks that must wait, and cutoffs. [`Situation::rule`] decides.

#[cfg(test)]
mod tests;

use super::core::Core;
use super::request::LeaderError;
use imgcalc_planning::budget::{Grant, Limit, refusal};
use imgcalc_planning::build::{Amendment, Build, BuildId};
use imgcalc_planning::plan::{Ruling, Situation, Stage, plan};
use std::collections::{BTreeMap, BTreeSet};

impl Core {
    /// The grant that gives a new or a known build this limit. `submitted` is the search that asks for it, unless it is a raise.
    pub(super) fn grant_budget(
        &self,
        id: &BuildId,
        submitted: Option<&Build>,
        limit: Limit,
        now_ms: u64,
    ) -> Result<Grant, LeaderError> {
        let known = self.state.builds().get(id).map(|state| &state.build);
        if let Some(why) = known.and_then(|build| build.unfit(&Amendment::Grant(limit.into()))) {
            return Err(LeaderError::Refused(why));
        }
        let mut spending = self.spending(id, now_ms);
        if known.is_none() {
            // Attempts of a removed build may have had the same id.
            spending.seconds = 0.0;
        }
        spending.money = spending.money.map(|money| money + self.bill.unclaimed);
        let after = self.state.last_order();
        let mut grant = match self.state.search(id).or(submitted) {
            Some(build) => spending.grant_to(build, limit, after),
            None => spending.grant(limit, after),
        }
        .map_err(LeaderError::Refused)?;
        if let Some(mut raised) = self.state.search(id).cloned()
            && self.state.account(id).answered_at_ms.is_some()
        {
            grant.is_new_look =
                raised.amend(&Amendment::Grant(grant)) && !plan(&raised, &self.state).complete;
        }
        Ok(grant)
    }

    /// Fills in a raise. Refuses work that the rest of the budget cannot pay for, before it replaces the build's answer.
    pub(super) fn paid_for(
        &self,
        id: &BuildId,
        amendment: Amendment,
        now_ms: u64,
    ) -> Result<Amendment, LeaderError> {
        if let Amendment::Grant(asked) = amendment {
            return self
                .grant_budget(id, None, asked.limit, now_ms)
                .map(Amendment::Grant);
        }
        if amendment.draws_on_budget()
            && self.has_budget(id)
            && let Some(search) = self.state.search(id)
        {
            let mut build = search.clone();
            if build.unfit(&amendment).is_none()
                && build.amend(&amendment)
                && let Some(least) = self.situation(id, &build, now_ms).shortfall()
            {
                return Err(LeaderError::Refused(refusal(&build, Some(least))));
            }
        }
        Ok(amendment)
    }

    fn situation<'a>(&'a self, id: &BuildId, build: &'a Build, now_ms: u64) -> Situation<'a> {
        let agenda = self.agendas.get(id);
        let running = self.workers.held.iter().filter_map(|(_, held)| {
            let so_far_ms = self.attempt(held).own_ms(self.ran_until_ms(held, now_ms));
            Some((agenda?.task(&held.task)?, so_far_ms as f64 / 1e3))
        });
        let running: Vec<_> = running.collect();
        let ready: Vec<_> = agenda
            .iter()
            .flat_map(|agenda| agenda.ready())
            .flatten()
            .collect();
        let open = running.iter().map(|(planned, _)| planned).chain(&ready);
        let records = open.filter_map(|planned| self.state.tasks().get(&planned.id));
        let interrupted_ms: u64 = records
            .flat_map(|record| &record.attempts)
            .filter_map(|attempt| Some(attempt.own_ms(attempt.failed_at_ms?)))
            .sum();
        // Attempts that share a worker stop together.
        let workers = BTreeSet::from_iter(self.attempts_of(id).map(|held| &held.worker.name)).len();
        let attempts_of_worker = self.workers.held.count_of(id).max(1) as f64 / workers.max(1) as f64;
        Situation {
            build,
            results: &self.state,
            order: self.state.last_order(),
            spending: self.spending(id, now_ms),
            running,
            ready,
            interrupted_seconds: interrupted_ms as f64 / 1e3,
            stop_seconds: self.terms.heartbeat.as_secs_f64() / attempts_of_worker,
        }
    }

    /// Defers the tasks that cannot be paid for, and cuts work off. Returns whether it has cut any.
    pub(super) fn keep_budgets(&mut self, now_ms: u64) -> bool {
        let mut earlier = std::mem::take(&mut self.outlooks);
        let mut outlooks = BTreeMap::new();
        let mut deferred = BTreeSet::new();
        let mut cutoffs = Vec::new();
        for (id, agenda) in self.running_agendas().filter(|(id, _)| self.has_budget(id)) {
            let Some(build) = self.state.search(id) else {
                continue;
            };
            let mut open = agenda.tasks().iter().filter(|planned| !planned.has_ended());
            let only_delivers = open.all(|planned| matches!(planned.stage, Stage::Columns | Stage::Final));
            if only_delivers || self.state.account(id).answered_at_ms.is_some() {
                continue;
            }
            let mut outlook = earlier.remove(id);
            match self.situation(id, build, now_ms).rule(&mut outlook) {
                Ruling::Defer(tasks) => deferred.extend(tasks),
                Ruling::Cut(cutoff) => cutoffs.push((id.clone(), cutoff)),
            }
            outlooks.extend(outlook.map(|outlook| (id.clone(), outlook)));
        }
        self.outlooks = outlooks;
        self.deferred = deferred;
        for (id, cutoff) in &cutoffs {
            // Never refused: the build is running and has a budget.
            let _ = self.amend(id.clone(), Amendment::Cutoff(*cutoff), now_ms);
        }
        !cutoffs.is_empty()
    }
}
