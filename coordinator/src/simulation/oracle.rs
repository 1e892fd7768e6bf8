//! The invariants, checked after every turn of every peer and for every answer.
//!
//! Most findings start with one of the messages below. A test that injects a fault into the code expects the
//! matching message.

mod states;

use super::ask::{Answer, Ask};
use super::world::Call;
use crate::leader::{LeaderError, WorkReply, WorkerId};
use crate::ledger::{BuildPhase, Wanted};
use crate::view::{BuildView, Overview};
use imgcalc_planning::build::{Amendment, BuildId};
use imgcalc_planning::plan::Results;
use imgcalc_shared::attempt::Verdict;
use imgcalc_shared::task::{Outcome, TaskId};
use std::collections::{BTreeMap, BTreeSet};

/// A leader is missing something that was acknowledged.
pub(super) const LOST: &str = "acknowledged state was lost";
/// A peer cannot restart from the data that it had synced.
pub(super) const DAMAGED: &str = "cannot restart from its own log";
/// A read misses something that was acknowledged before the request.
pub(super) const STALE: &str = "stale read";
/// An attempt is taken from a worker too early.
pub(super) const TAKEN: &str = "taken from a worker";
/// Two leases have the same token, or a task has two results.
pub(super) const TWICE: &str = "issued or committed twice";
/// Peers that applied the same entries have different states.
pub(super) const APART: &str = "states differ";

/// A peer stops although its disk works.
pub(super) const STOPPED: &str = "stopped on its own";
/// A worker gets a task of a version that it does not run.
const UNFIT: &str = "leased to a worker of another release";

/// Something that was acknowledged and must never be lost.
#[derive(Clone, Debug)]
enum Fact {
    Build(BuildId),
    Amendment(BuildId, Box<Amendment>),
    /// A task, and the build for which it was leased.
    Result(TaskId, BuildId),
}

/// What was acknowledged at a certain time.
#[derive(Clone, Debug, Default)]
pub(super) struct Acknowledged {
    facts: usize,
    phases: BTreeMap<BuildId, (Wanted, u64)>,
}

#[derive(Default)]
pub(super) struct Oracle {
    acknowledged: Vec<Fact>,
    /// For each build: the acknowledged phase, or `None` if a later request may have changed it; and the
    /// number of such requests so far.
    wanted: BTreeMap<BuildId, (Option<Wanted>, u64)>,
    /// Results by attempt token.
    handed_in: BTreeMap<u64, Outcome>,
    /// Leases by token: task, worker and build.
    leases: BTreeMap<u64, (TaskId, WorkerId, BuildId)>,
    /// Tasks for which a result was answered with `Committed`, which may happen only once.
    answered_committed: BTreeSet<TaskId>,
    /// Results seen in the state of any peer, with the token of their attempt.
    committed: BTreeMap<TaskId, (Option<u64>, Outcome)>,
    /// Digest of the state by applied index.
    digests: BTreeMap<u64, u64>,
    /// When a leader last received a progress report for an attempt and let the attempt continue, by token.
    heard: BTreeMap<u64, u64>,
    /// Attempts in progress: the worker knows of the attempt, is working on it or reporting its result, and
    /// has not been told to stop.
    active: BTreeSet<u64>,
    heard_of: BTreeSet<u64>,
    judged: BTreeSet<u64>,
    /// Whether any task was ever quarantined. After that, a plan may no longer contain
    /// every task that it had before.
    given_up: bool,
    /// Number of versions that builds have raised. After that, a late result may belong to no plan.
    pub(super) raises: usize,
    /// Attempts that a worker started.
    pub(super) started: usize,
    /// Attempts that ended before any worker knew of them.
    pub(super) unheard: usize,
    /// Attempts taken from workers that were still working on them.
    pub(super) taken_alive: usize,
    /// Longest gap between two progress reports that a leader received for the same attempt.
    pub(super) silence_ms_max: u64,
    /// How often a peer became the leader.
    pub(super) reigns: usize,
    /// Number of reads that were answered.
    pub(super) reads: usize,
}

impl Oracle {
    pub(super) fn acknowledged(&self) -> Acknowledged {
        let sure = |(id, (wanted, changes)): (&BuildId, &(Option<Wanted>, u64))| {
            wanted.map(|wanted| (id.clone(), (wanted, *changes)))
        };
        Acknowledged {
            facts: self.acknowledged.len(),
            phases: self.wanted.iter().filter_map(sure).collect(),
        }
    }

    /// Records a request. From now on, the phase of its build is uncertain.
    pub(super) fn asked(&mut self, ask: &Ask) {
        if let Some(build) = ask.directs() {
            let (wanted, changes) = self.wanted.entry(build).or_default();
            (*wanted, *changes) = (None, *changes + 1);
        }
    }

    /// Records that a worker has learned of its attempt.
    pub(super) fn starts(&mut self, token: u64) {
        self.started += 1;
        self.heard_of.insert(token);
        self.active.insert(token);
    }

    /// Records that a worker has stopped working on its attempt, on its own or because it was told to.
    pub(super) fn leaves(&mut self, token: u64) {
        self.active.remove(&token);
    }

    /// Number of tasks with an acknowledged result.
    pub(super) fn results(&self) -> usize {
        let result = |fact: &Fact| match fact {
            Fact::Result(task, _) => Some(*task),
            Fact::Build(_) | Fact::Amendment(..) => None,
        };
        let results: BTreeSet<TaskId> = self.acknowledged.iter().filter_map(result).collect();
        results.len()
    }

    pub(super) fn hands_in(&mut self, token: u64, outcome: &Outcome) {
        self.handed_in.insert(token, outcome.clone());
    }

    /// Checks a peer's answer. `open` is true if another request for the same build is in flight.
    pub(super) fn answered(
        &mut self,
        call: &Call,
        answer: &Result<Answer, LeaderError>,
        open: bool,
        now: u64,
    ) {
        let Ok(answer) = answer else {
            return;
        };
        match (&call.ask, answer) {
            (Ask::Submit(build), _) => {
                self.acknowledged.push(Fact::Build(build.id()));
                self.sure(build.id(), Wanted::Run, open);
            }
            (Ask::Amend(build, amendment), _) => {
                self.acknowledged
                    .push(Fact::Amendment(build.clone(), amendment.clone().into()));
            }
            (Ask::Direct(build, wanted), _) => self.sure(build.clone(), *wanted, open),
            (Ask::Complete(task, token, _), Answer::Verdict(verdict)) => match verdict {
                Verdict::Committed | Verdict::AlreadyCommitted => {
                    let again = *verdict == Verdict::Committed && !self.answered_committed.insert(*task);
                    assert!(!again, "{TWICE}: {task}");
                    let build = self.leases[token].2.clone();
                    self.acknowledged.push(Fact::Result(*task, build));
                }
                Verdict::Refused(why) => panic!("{LOST}: the result with token {token} was refused: {why}"),
            },
            (Ask::Lease(worker, ..), Answer::WorkReply(WorkReply::Lease(lease))) => {
                let whose = (lease.id, worker.clone(), lease.build.clone());
                let before = self.leases.insert(lease.token, whose);
                assert!(before.is_none(), "{TWICE}: token {}", lease.token);
                self.heard.insert(lease.token, call.taken_at);
            }
            (Ask::Progress(update), Answer::Directive(directive)) if directive.stop.is_none() => {
                let (task, worker, _) = &self.leases[&update.token];
                assert!(
                    (*task, worker) == (update.task, &update.worker),
                    "a worker was told to continue an attempt that it was not given"
                );
                let heard = self.heard.entry(update.token).or_default();
                self.silence_ms_max = self.silence_ms_max.max(call.taken_at.saturating_sub(*heard));
                *heard = call.taken_at.max(*heard);
            }
            (Ask::Overview, Answer::Overview(overview)) => self.shown(overview, &call.acknowledged, now),
            (Ask::View(_), Answer::View(view)) => self.shown_of(view, &call.acknowledged, now),
            _ => {}
        }
    }

    /// Checks that an overview is up to date with everything that was acknowledged before it was requested.
    fn shown(&mut self, overview: &Overview, acknowledged: &Acknowledged, now: u64) {
        self.reads += 1;
        let shown = |id: &BuildId| overview.builds.iter().find(|build| build.id == *id);
        let mut done: BTreeMap<&BuildId, BTreeSet<TaskId>> = BTreeMap::new();
        for fact in &self.acknowledged[..acknowledged.facts] {
            match fact {
                Fact::Build(id) => assert!(shown(id).is_some(), "{STALE}: at {now} without build {id}"),
                Fact::Result(task, id) if self.plans_only_grow() => {
                    done.entry(id).or_default().insert(*task);
                }
                Fact::Result(..) | Fact::Amendment(..) => {}
            }
        }
        for (id, tasks) in done {
            let (acknowledged, shown) = (tasks.len(), shown(id).map_or(0, |build| build.done));
            assert!(
                shown >= acknowledged,
                "{STALE}: at {now} with {shown} tasks of {id} done, although {acknowledged} were acknowledged"
            );
        }
        for (id, (wanted, changes)) in &acknowledged.phases {
            if self.wanted[id].1 == *changes {
                let phase = shown(id).map(|build| &build.phase);
                assert!(
                    phase.is_some_and(|phase| fits(phase, *wanted)),
                    "{STALE}: at {now} with {phase:?} for {id}, although {wanted:?} was acknowledged"
                );
            }
        }
    }

    /// Like `shown`, but for the view of one build.
    fn shown_of(&mut self, view: &BuildView, acknowledged: &Acknowledged, now: u64) {
        self.reads += 1;
        for fact in &self.acknowledged[..acknowledged.facts] {
            if let Fact::Amendment(build, amendment) = fact {
                assert!(
                    *build != view.id || !view.build.clone().amend(amendment),
                    "{STALE}: at {now} {build} without {amendment}"
                );
            }
            if let Fact::Result(task, build) = fact
                && (*build == view.id && self.plans_only_grow()
                    || view.attempts.iter().any(|shown| shown.task == *task))
            {
                assert!(
                    view.results.outcome(task).is_some(),
                    "{STALE}: at {now} without the result of {task}"
                );
            }
        }
    }

    fn plans_only_grow(&self) -> bool {
        !self.given_up && self.raises == 0
    }

    fn sure(&mut self, build: BuildId, wanted: Wanted, open: bool) {
        let entry = self.wanted.entry(build).or_default();
        entry.0 = (!open).then_some(wanted);
    }
}

fn fits(phase: &BuildPhase, wanted: Wanted) -> bool {
    match wanted {
        Wanted::Run => matches!(phase, BuildPhase::Running | BuildPhase::Ended { .. }),
        Wanted::Pause => *phase == BuildPhase::Paused,
        Wanted::Cancel => *phase == BuildPhase::Cancelled,
    }
}
