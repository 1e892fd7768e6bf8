//! The leader's decisions, without sockets or clock: time is an argument, and commands are collected.

use super::LeaseTerms;
use super::agenda::Agenda;
use super::bill::Bill;
use super::classes::Stranded;
use super::exclusions::Exclusions;
use super::held::Held;
use super::logbook::Logbook;
use super::outages::Outages;
use super::request::{Directive, LeaderError, Reply, Request};
use super::workers::Workers;
use crate::ledger::{BuildPhase, Command, Effect, Logged, State};
use crate::replica::log::ENTRY_BYTES_MAX;
use crate::view::{self, BuildView, JobTally};
use imgcalc_cluster::scale::Pools;
use imgcalc_planning::build::BuildId;
use imgcalc_planning::plan::{Outlook, Results};
use imgcalc_shared::task::{TaskId, Versions};
use std::collections::{BTreeMap, BTreeSet};

/// Interval between checks for changes that happen without a request, in ms; a quarter of a heartbeat if that is shorter.
const LOOK_MS: u64 = 50;
/// Maximum size of a command, in bytes of JSON: it must fit in one log entry, together with a version and a decision.
const COMMAND_BYTES_MAX: usize = ENTRY_BYTES_MAX - 1024;

/// An answer that is sent once the commands that it depends on are durable.
pub(crate) type Answer = Box<dyn FnOnce(Result<(), LeaderError>) + Send>;

/// The leader's decisions since the previous call to [`Core::take`].
pub(crate) struct Decided {
    /// The format in which the commands are to be written.
    pub(crate) format: u32,
    /// To be proposed in this order.
    pub(crate) commands: Vec<Logged>,
    /// To be sent when the commands are durable.
    pub(crate) answers: Vec<Answer>,
    /// Answers to reports that change nothing; they are not urgent.
    pub(crate) reports: Vec<Answer>,
}

/// The leader's knowledge and decisions. Its state is ahead of the log by the commands that are not durable
/// yet, so it is discarded when the peer stops leading.
pub(crate) struct Core {
    pub(super) state: State,
    pub(super) logbook: Logbook,
    /// The term in which it leads.
    pub(super) term: u64,
    pub(super) terms: LeaseTerms,
    /// The versions of tasks in this coordinator's release.
    pub(super) versions: Versions,
    /// Time of its first decision.
    pub(super) began_at_ms: u64,
    pub(super) workers: Workers,
    pub(super) pools: Pools,
    pub(super) bill: Bill,
    /// The agendas of builds that have not ended. If one is missing, the build is planned again.
    pub(super) agendas: BTreeMap<BuildId, Agenda>,
    /// Builds that get no workers until they are submitted, resumed or amended again.
    pub(super) set_aside: BTreeSet<BuildId>,
    pub(super) not_before_ms: BTreeMap<TaskId, u64>,
    /// For each running build with a budget, what its rest costs.
    pub(super) outlooks: BTreeMap<BuildId, Outlook>,
    /// Ready tasks that no budget can pay for at present.
    pub(super) deferred: BTreeSet<TaskId>,
    pub(super) exclusions: Exclusions,
    /// The progress of jobs. One that is missing is derived when it is needed.
    pub(super) tallies: BTreeMap<BuildId, JobTally>,
    pub(super) outages: Outages,
    /// For each build, the first report that its model did not run on a worker's GPU.
    pub(super) cpu_fallbacks: BTreeMap<BuildId, String>,
    /// Time of the last check of leases.
    pub(super) looked_at_ms: u64,
    /// Time of the last search for workers that can shut down.
    pub(super) released_at_ms: u64,
    pub(super) stranded: Stranded,
    /// The searches that may still need a migration; `None` until the ledger can hold their answers.
    pub(super) unmigrated: Option<Vec<BuildId>>,
    /// Whether a request has come in, or a plan has changed, since the last assignment of work.
    must_assign: bool,
    /// Commands that are applied but not yet proposed.
    commands: Vec<Logged>,
    /// See [`Decided::answers`].
    answers: Vec<Answer>,
    /// See [`Decided::reports`].
    reports: Vec<Answer>,
}

impl Core {
    pub(crate) fn new(state: State, logbook: Logbook, term: u64, terms: LeaseTerms) -> Core {
        let mut workers = Workers::default();
        let mut exclusions = Exclusions::new(terms.second_opinion);
        for (id, record) in state.tasks().iter().filter(|(_, record)| !record.is_done()) {
            for attempt in &record.attempts {
                exclusions.failed(&state, *id, attempt);
            }
            // Workers had no leader to report to: the lease starts again at the first check.
            if let Some((token, mut held)) = Held::of(*id, record, u64::MAX) {
                held.alive_at_ms = held.alive_at_ms.max(state.account(&held.build).reading.at_ms);
                workers.held.insert(token, held);
            }
        }
        Core {
            bill: Bill {
                fleet: state.fleet().clone(),
                ..Bill::default()
            },
            state,
            logbook,
            term,
            terms,
            versions: Versions::current().clone(),
            began_at_ms: u64::MAX,
            workers,
            pools: Pools::default(),
            agendas: BTreeMap::new(),
            set_aside: BTreeSet::new(),
            not_before_ms: BTreeMap::new(),
            outlooks: BTreeMap::new(),
            deferred: BTreeSet::new(),
            exclusions,
            tallies: BTreeMap::new(),
            outages: Outages::default(),
            cpu_fallbacks: BTreeMap::new(),
            looked_at_ms: u64::MAX,
            released_at_ms: 0,
            stranded: Stranded::default(),
            unmigrated: None,
            must_assign: true,
            commands: Vec::new(),
            answers: Vec::new(),
            reports: Vec::new(),
        }
    }

    /// Takes the commands to propose and the answers that are waiting for them.
    pub(crate) fn take(&mut self) -> Decided {
        Decided {
            format: self.state.format(),
            commands: std::mem::take(&mut self.commands),
            answers: std::mem::take(&mut self.answers),
            reports: std::mem::take(&mut self.reports),
        }
    }

    /// Answers every waiting request with an error: this peer no longer leads.
    pub(crate) fn abandon(mut self, error: &LeaderError) {
        let Decided { answers, reports, .. } = self.take();
        for answer in answers.into_iter().chain(reports) {
            answer(Err(error.clone()));
        }
        self.workers.abandon(error);
    }

    /// Whether there are no commands to take.
    #[cfg(debug_assertions)]
    pub(crate) fn is_idle(&self) -> bool {
        self.commands.is_empty()
    }

    /// The state once all commands so far are durable.
    #[cfg(debug_assertions)]
    pub(crate) fn state(&self) -> &State {
        &self.state
    }

    pub(crate) fn handle(&mut self, request: Request, now_ms: u64) {
        self.must_assign = true;
        match request {
            Request::Submit {
                build,
                priority,
                tokens_after,
                reply,
            } => {
                let outcome = self.submit(build, priority, tokens_after, now_ms);
                self.reply(reply, outcome);
            }
            Request::SubmitJob {
                job,
                priority,
                tokens_after,
                reply,
            } => {
                let outcome = self.submit_job(job, priority, tokens_after, now_ms);
                self.reply(reply, outcome);
            }
            Request::Direct {
                build,
                wanted,
                priority,
                reply,
            } => {
                let outcome = self.direct(&build, wanted, priority, now_ms);
                self.reply(reply, outcome);
            }
            Request::Amend {
                build,
                amendment,
                reply,
            } => {
                let outcome = self.amend(build, amendment, now_ms);
                self.reply(reply, outcome);
            }
            Request::Retry { build, task, reply } => {
                let outcome = self.retry(&build, task.as_deref(), now_ms);
                self.reply(reply, outcome);
            }
            Request::Remove {
                builds,
                dry_run,
                reply,
            } => {
                let outcome = self.remove(&builds, dry_run, now_ms);
                self.reply(reply, outcome);
            }
            Request::Maintain { job, random, reply } => {
                let outcome = self.maintain(job, random, now_ms);
                self.reply(reply, outcome);
            }
            Request::SetAside { except, reply } => {
                let others = self
                    .state
                    .builds()
                    .keys()
                    .filter(|id| Some(*id) != except.as_ref());
                self.set_aside = others.filter(|id| self.is_running(id)).cloned().collect();
                self.reply(reply, Ok(()));
            }
            Request::Backup { reply } => self.reply(reply, Ok(self.state.clone())),
            Request::Needs { reply } => {
                let needs = view::needs(&self.state);
                self.reply(reply, Ok(needs));
            }
            Request::Adopt { records, reply } => {
                // One command per record, because the length of an entry is limited.
                let adopt = |record| {
                    self.propose_all(Command::Adopt {
                        records: vec![record],
                        at_ms: now_ms,
                    })
                };
                let effects: Vec<Effect> = records.into_iter().flat_map(adopt).collect();
                let refused = effects.iter().find_map(|effect| match effect {
                    Effect::Refused { reason } => Some(LeaderError::Refused(reason.clone())),
                    _ => None,
                });
                let adopted = effects
                    .iter()
                    .filter(|effect| matches!(effect, Effect::Committed { .. }))
                    .count();
                self.reply(reply, refused.map_or(Ok(adopted), Err));
            }
            Request::Overview { reply } => {
                let overview = self.overview(now_ms);
                self.reply(reply, Ok(overview));
            }
            Request::Metrics { reply } => {
                let metrics = self.metrics(now_ms);
                self.reply(reply, Ok(metrics));
            }
            Request::Scale {
                scaler,
                pools,
                mut gone,
                reply,
            } => {
                gone.retain(|name| pools.iter().any(|pool| pool.owns(name)));
                self.taken_away(&gone, now_ms);
                let demand = self.demand(scaler, pools, now_ms);
                self.reply(reply, Ok(demand));
            }
            Request::View { build, reply } => {
                let running = self.running(&build, now_ms);
                let view = match self.agendas.get(&build) {
                    Some(agenda) => BuildView::with_tasks(&self.state, &build, running, agenda.tasks()),
                    None => BuildView::of(&self.state, &build, running),
                };
                let warnings = self.warnings(&build);
                let spending = self.recorded_spending(&build);
                let view = view.map(|view| BuildView {
                    warnings,
                    silent_workers: self.silent_workers(&build, now_ms),
                    spending,
                    ..view
                });
                let outcome = view.ok_or_else(|| match self.state.job(&build) {
                    Some(job) => LeaderError::Refused(job.not_a_search()),
                    None => no_build(&build),
                });
                self.reply(reply, outcome);
            }
            Request::JobView {
                build,
                with_results,
                reply,
            } => {
                let outcome = self.job_view(&build, with_results, now_ms);
                self.reply(reply, outcome);
            }
            Request::Logs { build, reply } => {
                let outcome = match self.state.builds().get(&build) {
                    Some(state) => {
                        let is_open = matches!(state.phase, BuildPhase::Running | BuildPhase::Paused);
                        Ok(self.logbook.follow(&build, is_open))
                    }
                    None => Err(no_build(&build)),
                };
                self.reply(reply, outcome);
            }
            Request::Base { task, token, reply } => {
                let base = self.base_of(task, token);
                self.reply(reply, Ok(base));
            }
            Request::Register { worker, reply } => self.register(worker, reply, now_ms),
            Request::Lease {
                worker,
                wait,
                sequence,
                reply,
            } => self.ask_for_work(&worker, wait, sequence, reply, now_ms),
            Request::Progress { update, reply } => {
                let directive = self.progress(*update, now_ms);
                match directive == Directive::default() {
                    true => self.reports.push(answer(reply, Ok(directive))),
                    false => self.reply(reply, Ok(directive)),
                }
            }
            Request::Reads { token, reads } => self.workers.held.note_reads(token, reads),
            Request::Drain {
                worker,
                cancel,
                reply,
            } => {
                let known = self.workers.drain(&worker, !cancel);
                self.reply(reply, Ok(known));
            }
            Request::Complete {
                task,
                token,
                outcome,
                reply,
            } => {
                let outcome = self.complete(task, token, outcome, now_ms);
                self.reply(reply, Ok(outcome));
            }
            Request::Fail {
                task,
                token,
                failure,
                reply,
            } => {
                self.fail(task, token, failure, now_ms);
                self.reply(reply, Ok(()));
            }
            Request::Leave { worker, reply } => {
                self.leave(&worker, now_ms);
                self.reply(reply, Ok(()));
            }
            Request::Gone {
                worker,
                failure,
                reply,
            } => {
                self.gone(worker.as_deref(), &failure, now_ms);
                self.reply(reply, Ok(()));
            }
        }
    }

    /// Ends attempts whose lease and grace period have expired, ends builds that have nothing left to do, and
    /// assigns ready tasks to waiting workers. Without new requests it does so only once per check interval.
    pub(crate) fn advance(&mut self, now_ms: u64) {
        let look_ms = LOOK_MS.min(self.terms.heartbeat.as_millis() as u64 / 4);
        // The clock may also have been set back.
        let time_passed = self.looked_at_ms.abs_diff(now_ms) >= look_ms;
        if time_passed {
            self.migrate_some();
            self.expire(now_ms);
            self.workers.expire_questions(now_ms);
            self.raise_versions(now_ms);
            self.end_jobs_early(now_ms);
            self.move_stranded(now_ms);
            self.take_readings(now_ms);
        }
        if std::mem::take(&mut self.must_assign) || time_passed {
            let planned = self.replan(now_ms);
            let has_cut = self.keep_budgets(now_ms);
            self.assign(now_ms);
            let widened = self.add_slots(now_ms);
            self.must_assign = planned > 0 || widened || has_cut;
        }
        if time_passed {
            self.release_idle(now_ms);
        }
    }

    pub(super) fn propose(&mut self, command: Command) -> Effect {
        let mut effects = self.propose_all(command);
        debug_assert_eq!(effects.len(), 1);
        effects.remove(0)
    }

    /// Applies a command and keeps it for the log, unless it changes nothing or is too long.
    pub(super) fn propose_all(&mut self, command: Command) -> Vec<Effect> {
        // It would otherwise count as unfinished.
        if let Command::Amend { build, .. } | Command::Redo { build, .. } = &command {
            self.migrate(build);
        }
        let bytes = serde_json::to_vec(&command).expect("commands serialise").len();
        if bytes > COMMAND_BYTES_MAX {
            let reason = format!(
                "the request takes {bytes} bytes in the ledger, but at most {COMMAND_BYTES_MAX} are allowed"
            );
            return vec![Effect::Refused { reason }];
        }
        let logged = match self.state.decide(command, &self.versions) {
            Ok(logged) => logged,
            Err(reason) => return vec![Effect::Refused { reason }],
        };
        let replaces = matches!(&logged.command, Command::Complete { task, .. } if self.state.is_lost(task));
        let effects = self.state.replay(&logged);
        // The new result may differ from the one that the plans followed from.
        if replaces {
            self.agendas.clear();
        }
        let changes_nothing =
            |effect: &Effect| matches!(effect, Effect::Refused { .. } | Effect::AlreadyCommitted { .. });
        if !effects.iter().all(changes_nothing) {
            for effect in &effects {
                self.note(effect);
            }
            self.commands.push(logged);
        }
        effects
    }

    /// Updates the agendas after an effect.
    fn note(&mut self, effect: &Effect) {
        let agendas = self.agendas.values_mut();
        match effect {
            Effect::Leased { task, .. } => agendas.for_each(|agenda| agenda.take(task)),
            Effect::Reopened { task, .. } => agendas.for_each(|agenda| agenda.give_back(task)),
            Effect::Committed { task } => {
                let free = |task: &TaskId| self.state.is_free(task);
                self.agendas.retain(|id, agenda| {
                    // A baseline that was cut off returns to the plan with its result.
                    let may_return = !agenda.wants(task)
                        && self
                            .state
                            .search(id)
                            .is_some_and(|build| build.cutoff().is_some());
                    !may_return && !agenda.commit(task, &self.state, free)
                });
            }
            Effect::Quarantined { task } => self.agendas.retain(|_, agenda| !agenda.wants(task)),
            // A paused or cancelled build is still shown, so it keeps its agenda.
            Effect::Directed { build } if !self.is_running(build) => {}
            Effect::Submitted { build, .. }
            | Effect::Directed { build }
            | Effect::Amended { build, .. }
            | Effect::Finished { build } => {
                self.agendas.remove(build);
                self.set_aside.remove(build);
                self.tallies.remove(build);
                self.outages.forget(build);
            }
            Effect::Removed { builds, .. } => {
                self.agendas.retain(|id, _| !builds.contains(id));
                self.cpu_fallbacks.retain(|id, _| !builds.contains(id));
                self.tallies.retain(|id, _| !builds.contains(id));
                builds.iter().for_each(|id| self.outages.forget(id));
            }
            Effect::Retried { .. } | Effect::Changed => self.agendas.clear(),
            Effect::Sealed | Effect::Metered | Effect::AlreadyCommitted { .. } | Effect::Refused { .. } => {}
        }
    }

    pub(super) fn reply<T: Send + 'static>(&mut self, reply: Reply<T>, outcome: Result<T, LeaderError>) {
        self.answers.push(answer(reply, outcome));
    }
}

fn answer<T: Send + 'static>(reply: Reply<T>, outcome: Result<T, LeaderError>) -> Answer {
    Box::new(move |durable| drop(reply.send(durable.and(outcome))))
}

pub(super) fn no_build(id: &BuildId) -> LeaderError {
    LeaderError::Refused(format!("there is no build {id}"))
}
