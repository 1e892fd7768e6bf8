//! Commands on builds: submit, direct, amend, finish, remove.

use super::{Account, BuildPhase, BuildState, State, refused};
use crate::ledger::{Effect, Ending, Wanted};
use imgcalc_planning::any_build::AnyBuild;
use imgcalc_planning::budget::CutScope;
use imgcalc_planning::build::{Amendment, Build, BuildId};
use imgcalc_planning::confirm::Confirm;
use imgcalc_shared::task::TaskId;

impl BuildState {
    fn asked_at_ms(&self) -> u64 {
        self.resubmitted_at_ms.unwrap_or(self.submitted_at_ms)
    }
}

impl State {
    /// The builds in the order of their latest submissions. A name stands for the last one that has it.
    pub fn builds_as_asked(&self) -> Vec<(&BuildId, &BuildState)> {
        let mut builds: Vec<_> = self.builds.iter().collect();
        builds.sort_by_key(|(_, state)| state.asked_at_ms());
        builds
    }

    /// Makes a build the latest one, even if this leader's clock is behind that of an earlier one.
    pub(super) fn renew(&mut self, id: &BuildId, confirm: Option<Box<Confirm>>, at_ms: u64) {
        let latest = self
            .builds
            .values()
            .map(|state| state.asked_at_ms() + 1)
            .fold(at_ms, u64::max);
        if let Some(state) = self.builds.get_mut(id) {
            state.resubmitted_at_ms = Some(latest);
        }
        if let Some(request) = confirm {
            self.amend(id, &Amendment::Confirm(*request), false);
        }
    }

    pub(super) fn submit(&mut self, id: BuildId, build: &Build, priority: i32, at_ms: u64) -> Effect {
        let known = self.builds.contains_key(&id);
        // Amendments arrive only through their own command, and a build keeps them when it is submitted
        // again.
        let bare = Build {
            amendments: Vec::new(),
            ..build.clone()
        };
        let fresh = BuildState {
            build: AnyBuild::Search(Box::new(bare)),
            phase: BuildPhase::Running,
            submitted_at_ms: at_ms,
            resubmitted_at_ms: None,
            priority,
            account: self.keeps_accounts().then(Account::default),
            answer: self.keeps_answers().then(Default::default),
        };
        let state = self.builds.entry(id.clone()).or_insert(fresh);
        // Whatever made the build impossible may have changed. If not, the leader refuses it again.
        let is_refused = matches!(
            &state.phase,
            BuildPhase::Ended {
                ending: Ending::Refused(_),
                ..
            }
        );
        if is_refused || matches!(state.phase, BuildPhase::Cancelled | BuildPhase::Paused) {
            state.phase = BuildPhase::Running;
        }
        state.priority = priority;
        if let AnyBuild::Search(stored) = &mut state.build {
            // The data may have moved: the base is not part of a build's identity.
            stored.base = build.base.clone();
            stored.is_pinned = build.is_pinned;
        }
        if is_refused {
            self.break_seal(&id);
        }
        Effect::Submitted { build: id, known }
    }

    pub(super) fn direct(&mut self, id: &BuildId, wanted: Option<Wanted>, priority: Option<i32>) -> Effect {
        let Some(state) = self.builds.get_mut(id) else {
            return refused(format!("there is no build {id}"));
        };
        if matches!(state.phase, BuildPhase::Ended { .. }) {
            return refused(format!("build {id} has already ended"));
        }
        state.phase = match wanted {
            None => state.phase.clone(),
            Some(Wanted::Run) => BuildPhase::Running,
            Some(Wanted::Pause) => BuildPhase::Paused,
            Some(Wanted::Cancel) => BuildPhase::Cancelled,
        };
        state.priority = priority.unwrap_or(state.priority);
        Effect::Directed { build: id.clone() }
    }

    pub(super) fn amend(&mut self, id: &BuildId, amendment: &Amendment, known: bool) -> Effect {
        let mut amendment = amendment.clone();
        if let Amendment::Slots { after, .. } = &mut amendment {
            *after = self.ended;
        }
        let Some(state) = self.builds.get_mut(id) else {
            return refused(format!("there is no build {id}"));
        };
        let AnyBuild::Search(build) = &mut state.build else {
            return state.raise_job_budget(id, &amendment, known);
        };
        let draws_on_budget = amendment.draws_on_budget();
        let breaks_seal = !known && !amendment.only_delivers();
        let may_lift_refusal = match amendment {
            Amendment::Grant(_) => true,
            Amendment::Confirm(_) => build.cutoff_of(CutScope::Everything).is_some(),
            _ => false,
        };
        match &state.phase {
            BuildPhase::Ended { .. } if may_lift_refusal => {}
            BuildPhase::Cancelled if matches!(amendment, Amendment::Withdraw { .. }) => {}
            BuildPhase::Cancelled => return refused(format!("build {id} is cancelled: resume it first")),
            // Other times may lift a refusal.
            BuildPhase::Ended { .. } if matches!(amendment, Amendment::Hardware { anew: true, .. }) => {}
            BuildPhase::Ended {
                ending: Ending::Refused(why),
                ..
            } => return refused(format!("build {id} cannot be done: {why}")),
            BuildPhase::Running | BuildPhase::Paused | BuildPhase::Ended { .. } => {}
        }
        if !known {
            build.amendments.push(amendment);
        }
        // A paused build stays paused and has more to do when it is resumed.
        if !known && matches!(state.phase, BuildPhase::Ended { .. }) {
            state.phase = BuildPhase::Running;
        }
        if breaks_seal {
            self.break_seal(id);
        }
        if !known && draws_on_budget {
            self.await_answer(id);
        }
        Effect::Amended {
            build: id.clone(),
            known,
        }
    }

    /// Counts the work of a build against its budget again.
    pub(super) fn await_answer(&mut self, id: &BuildId) {
        if let Some(account) = self.account_mut(id) {
            account.answered_at_ms = None;
        }
    }

    /// Lets builds that have ended run again.
    pub(super) fn reopen(&mut self, builds: &[BuildId]) -> Vec<Effect> {
        let mut effects = Vec::new();
        for id in builds {
            if let Some(state) = self.builds.get_mut(id)
                && matches!(state.phase, BuildPhase::Ended { .. })
            {
                state.phase = BuildPhase::Running;
                effects.push(Effect::Directed { build: id.clone() });
            }
        }
        effects
    }

    pub(super) fn finish(&mut self, id: &BuildId, ending: &Ending, tasks: usize, at_ms: u64) -> Effect {
        match self.builds.get_mut(id) {
            Some(state) if state.phase == BuildPhase::Running => {
                state.phase = BuildPhase::Ended {
                    ending: ending.clone(),
                    tasks,
                    at_ms,
                };
                if let Some(account) = &mut state.account {
                    account.reading.money_per_hour = 0.0;
                    if *ending == Ending::Done {
                        account.answered_at_ms.get_or_insert(at_ms);
                    }
                }
                Effect::Finished { build: id.clone() }
            }
            Some(_) => refused(format!("build {id} is not running")),
            None => refused(format!("there is no build {id}")),
        }
    }

    pub(super) fn remove(&mut self, builds: &[BuildId], tasks: &[TaskId], at_ms: u64) -> Effect {
        if let Some(why) = builds.iter().find_map(|id| self.unremovable(id)) {
            return refused(why);
        }
        self.builds.retain(|id, _| !builds.contains(id));
        let mut removed = Vec::new();
        for id in tasks {
            self.charge(id, at_ms);
            if self.tasks.remove(id).is_some() {
                removed.push(*id);
            }
        }
        Effect::Removed {
            builds: builds.to_vec(),
            tasks: removed,
        }
    }

    /// Why a build cannot be removed, or `None` if it can.
    pub fn unremovable(&self, id: &BuildId) -> Option<String> {
        match self.builds.get(id).map(|state| &state.phase) {
            None => Some(format!("there is no build {id}")),
            Some(BuildPhase::Running) => Some(format!(
                "build {id} is running; stop it with `imgcalc cancel {id}` before you remove it"
            )),
            Some(BuildPhase::Paused | BuildPhase::Cancelled | BuildPhase::Ended { .. }) => None,
        }
    }
}
