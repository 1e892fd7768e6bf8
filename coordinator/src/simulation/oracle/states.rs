//! Checks on the peers' states.

use super::{APART, Fact, LOST, Oracle, TAKEN, TWICE, UNFIT, fits};
use crate::leader::{Lease, WorkerId};
use crate::ledger::{FORMAT, State, TaskRecord};
use crate::replica::PeerId;
use crate::simulation::{World, builds};
use imgcalc_planning::build::BuildId;
use imgcalc_planning::plan::{Planned, Readiness, Results, plan};
use imgcalc_shared::task::{Failure, FailureClass};
use std::collections::BTreeSet;

impl Oracle {
    /// Checks the tasks and results in the state of a peer.
    fn check_results(&mut self, state: &State) {
        state.check();
        let raises = state
            .builds()
            .values()
            .map(|state| state.build.versions().raises.len());
        self.raises = self.raises.max(raises.sum());
        for (task, record) in state.tasks() {
            self.given_up |= record.is_quarantined();
            let Some(outcome) = state.outcome(task) else {
                continue;
            };
            let found = (record.committed, outcome);
            let (token, first) = self
                .committed
                .entry(*task)
                .or_insert_with(|| (found.0, outcome.clone()));
            assert!((*token, &*first) == found, "{TWICE}: {task}");
            let token = record.committed.expect("a simulated build adopts no results");
            assert_eq!(
                self.handed_in.get(&token),
                Some(outcome),
                "no worker submitted this result"
            );
        }
    }

    /// Checks the attempts that a state records as failed.
    fn judge(&mut self, state: &State, now: u64, patience: u64) {
        for attempt in state.tasks().values().flat_map(|record| &record.attempts) {
            let Some(Failure { class, message }) = &attempt.failure else {
                continue;
            };
            if !self.judged.insert(attempt.token) {
                continue;
            }
            let active = self.active.contains(&attempt.token);
            self.taken_alive += usize::from(active);
            self.unheard += usize::from(!self.heard_of.contains(&attempt.token));
            if *class != FailureClass::WorkerLost {
                assert!(
                    !active,
                    "{TAKEN}: token {} of {}, which is still running it ({message})",
                    attempt.token, attempt.worker
                );
                continue;
            }
            let heard = self.heard.get(&attempt.token).copied().unwrap_or(0);
            let silent_ms = now - heard;
            // The tasks of a process that has exited are released as soon as its successor registers.
            assert!(
                !active || silent_ms >= patience,
                "{TAKEN}: token {} of {}, silent for {silent_ms} ms",
                attempt.token,
                attempt.worker
            );
        }
    }

    /// Checks that a peer knows everything that was ever acknowledged.
    fn remembers(&self, state: &State, whose: PeerId) {
        for fact in &self.acknowledged {
            let is_known = match fact {
                Fact::Build(id) => state.builds().contains_key(id),
                Fact::Amendment(id, amendment) => {
                    let build = state.builds().get(id);
                    build.is_some_and(|build| build.build.covers(amendment))
                }
                Fact::Result(id, _) => state.outcome(id).is_some(),
            };
            assert!(is_known, "{LOST}: peer {whose} does not know {fact:?}");
        }
        for (id, (wanted, _)) in &self.wanted {
            if let Some(wanted) = wanted {
                let phase = &state.builds()[id].phase;
                assert!(
                    fits(phase, *wanted),
                    "{LOST}: peer {whose} has {phase:?} for {id}, not {wanted:?}"
                );
            }
        }
    }
}

fn digest(state: &State) -> u64 {
    twox_hash::XxHash3_64::oneshot(&serde_json::to_vec(state).expect("a state serialises"))
}

impl World {
    /// Checks a peer after its turn.
    pub(in crate::simulation) fn check_peer(&mut self, id: PeerId) {
        let terms = self.options.terms;
        // A clock may jump by less than a heartbeat, which no leader notices.
        let patience = (terms.lease + terms.grace - terms.heartbeat).as_millis() as u64;
        let peer = self.peers.get_mut(&id).expect("the peer exists");
        let Some(node) = &mut peer.node else {
            return;
        };
        let (applied, leads) = (node.replica().applied(), node.leads());
        let state = node.state();
        if applied != peer.seen {
            peer.seen = applied;
            self.oracle.judge(state, self.now, patience);
            if applied.is_multiple_of(self.options.pace.entries_apart) {
                self.oracle.check_results(state);
                let found = digest(state);
                let first = *self.oracle.digests.entry(applied).or_insert(found);
                assert!(first == found, "{APART}: peer {id} at entry {applied}");
                self.trace = self.trace.rotate_left(7) ^ found;
            }
        }
        if leads && !peer.led {
            self.oracle.reigns += 1;
            self.oracle.remembers(state, id);
        }
        peer.led = leads;
    }

    /// Checks that a peer which knows of versions leases a task only to a worker that can run it.
    pub(in crate::simulation) fn check_lease(&self, peer: PeerId, worker: &WorkerId, lease: &Lease) {
        let number = self.workers.iter().position(|known| known.id() == *worker);
        let fits = self.peers[&peer].is_earlier || number.is_none_or(|number| self.can_run(number, lease));
        assert!(fits, "{UNFIT}: {} to {}", lease.task, worker.name);
    }

    /// Checks that every attempt that a worker is working on still has its lease or a committed result,
    /// according to the leader. At most `taken_alive` of them may be missing.
    pub(in crate::simulation) fn check_attempts(&self) {
        let leader = self.leader().expect("the group has a leader");
        let state = self.peers[&leader]
            .node
            .as_ref()
            .expect("the leader is running")
            .state();
        self.oracle.remembers(state, leader);
        let holds = |record: &TaskRecord, token: &u64| {
            record.lease() == Some(*token) || record.committed == Some(*token)
        };
        let held = |token: &u64| state.tasks().values().any(|record| holds(record, token));
        let lost = self.oracle.active.iter().filter(|token| !held(token));
        assert!(lost.count() <= self.oracle.taken_alive);
    }

    /// Checks the end of a run: all members have applied the same entries, and the results are
    /// those of an undisturbed run.
    pub(in crate::simulation) fn check_end(&mut self) {
        let members = self.operator.members().to_vec();
        let mut applied = BTreeSet::new();
        for id in &members {
            let peer = self.peers.get_mut(id).expect("the peer exists");
            assert!(!peer.gone, "member {id} stopped as if it had been removed");
            let node = peer.node.as_mut().expect("everything was healed");
            applied.insert(node.replica().applied());
            self.oracle.remembers(node.state(), *id);
        }
        assert_eq!(
            applied.len(),
            1,
            "the members have applied different numbers of entries: {applied:?}"
        );
        let node = self.peers[&members[0]].node.as_ref().expect("checked above");
        let state = node.state();
        assert_eq!(state.format(), FORMAT, "every peer reads the latest format");
        for (id, build) in state.searches() {
            // The ledger may hold quarantined tasks outside any plan. A training may have replaced a quarantined
            // one and then been quarantined too. Once the first one succeeds, the second is in no
            // plan, so it cannot be retried.
            let plan = plan(build, state);
            let given_up = |planned: &&Planned| planned.status == Readiness::Quarantined;
            let given_up = plan.tasks.iter().find(given_up);
            assert!(
                given_up.is_none(),
                "tasks of {id} are still quarantined at the end: {given_up:?}"
            );
        }
        if self.has_two_releases() {
            let builds = state.searches();
            return builds
                .for_each(|(id, build)| builds::check_upgraded(state, id, build, self.oracle.given_up));
        }
        let submitted: BTreeSet<BuildId> = self.builds_of_persons().map(|build| build.id()).collect();
        for (build, undisturbed) in builds::chains().iter().chain(builds::that_search()) {
            if submitted.contains(&build.id()) {
                builds::check_end(state, build, undisturbed);
            }
        }
    }
}
