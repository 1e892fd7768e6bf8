//! Requests that submit, direct and amend builds.

use super::core::Core;
use super::request::LeaderError;
use crate::ledger::{Command, Effect, FORMAT, Wanted};
use imgcalc_planning::build::{Amendment, Build, BuildId};
use imgcalc_planning::versions::BuildVersions;

impl Core {
    /// Submits a build. Returns its id, and whether the ledger already had it. Such a build keeps its versions.
    pub(super) fn submit(
        &mut self,
        mut build: Box<Build>,
        priority: i32,
        tokens_after: u64,
        now_ms: u64,
    ) -> Result<(BuildId, bool), LeaderError> {
        self.settle_bill(now_ms);
        build.versions = BuildVersions::new(self.versions.clone());
        if self.state.format() < FORMAT {
            build.suit_previous_release();
        }
        let id = build.id();
        let budget = build
            .budget
            .map(|asked| self.grant_budget(&id, Some(&build), asked.limit, now_ms))
            .transpose()?;
        build.budget = budget;
        let effect = self.propose(Command::Submit {
            build,
            priority,
            tokens_after,
            at_ms: now_ms,
        });
        if let Effect::Refused { reason } = effect {
            return Err(LeaderError::Refused(reason));
        }
        let known = matches!(effect, Effect::Submitted { known: true, .. });
        let words = if known { "submitted again" } else { "submitted" };
        self.logbook.write(&id, "coordinator", words);
        if let Some(raise) = budget.map(Amendment::Grant)
            && !self.state.builds()[&id].build.covers(&raise)
        {
            self.amend(id.clone(), raise, now_ms)?;
        }
        self.call_back(&id, now_ms)?;
        Ok((id, known))
    }

    pub(super) fn direct(
        &mut self,
        build: &BuildId,
        wanted: Option<Wanted>,
        priority: Option<i32>,
        now_ms: u64,
    ) -> Result<(), LeaderError> {
        self.settle_bill(now_ms);
        let command = Command::Direct {
            build: build.clone(),
            wanted,
            priority,
            at_ms: now_ms,
        };
        if let Effect::Refused { reason } = self.propose(command) {
            return Err(LeaderError::Refused(reason));
        }
        let words = match wanted {
            Some(Wanted::Run) => "resumed",
            Some(Wanted::Pause) => "paused",
            Some(Wanted::Cancel) => "cancelled",
            None => "priority changed",
        };
        self.logbook.write(build, "coordinator", words);
        if wanted == Some(Wanted::Cancel) {
            self.logbook.end(build);
        }
        Ok(())
    }

    /// Amends a build. Returns whether the build already covered the amendment.
    pub(super) fn amend(
        &mut self,
        build: BuildId,
        amendment: Amendment,
        now_ms: u64,
    ) -> Result<bool, LeaderError> {
        self.settle_bill(now_ms);
        let amendment = self.paid_for(&build, amendment, now_ms)?;
        let words = format!("asked for {amendment}");
        let command = Command::Amend {
            build: build.clone(),
            amendment: amendment.into(),
            at_ms: now_ms,
        };
        match self.propose(command) {
            Effect::Refused { reason } => Err(LeaderError::Refused(reason)),
            effect => {
                self.logbook.write(&build, "coordinator", &words);
                Ok(matches!(effect, Effect::Amended { known: true, .. }))
            }
        }
    }
}
