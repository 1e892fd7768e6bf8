//! Upgrades: of the ledger's format once every peer reads the next one, and of a build's versions once no worker
//! runs them any more.

use super::core::Core;
use super::request::WorkerFacts;
use crate::ledger::Command;
use imgcalc_planning::build::BuildId;
use imgcalc_planning::plan::{Planned, Results};
use imgcalc_planning::versions::{BuildVersions, Raise};
use imgcalc_shared::profile::class_serves;
use imgcalc_shared::task::Versions;
use std::collections::BTreeSet;

/// A new leader knows all workers after this many heartbeats.
const REGISTERING_HEARTBEATS: u32 = 3;

impl Core {
    pub(crate) fn set_versions(&mut self, versions: Versions) {
        self.versions = versions;
    }

    /// Moves the ledger to a format that every peer reads, if that is a later one.
    pub(crate) fn upgrade(&mut self, format: u32) {
        if format > self.state.format() {
            tracing::info!(
                format,
                "every coordinator reads a later format, so the ledger now uses it"
            );
            self.propose(Command::Upgrade { format });
        }
    }

    /// The version of a task that a worker must run to take it.
    pub(super) fn version(&self, build: &BuildId, planned: &Planned) -> u32 {
        let versions = self.state.builds()[build].build.versions();
        self.state.version_of(&planned.task, versions)
    }

    /// Why a worker cannot take some tasks of running builds.
    pub(super) fn left_out(&self, worker: &WorkerFacts) -> Vec<String> {
        let (newest, mut reasons) = (BuildVersions::new(self.versions.clone()), Vec::new());
        for (id, agenda) in self.running_agendas() {
            if worker.versions == self.versions && *self.state.builds()[id].build.versions() == newest {
                continue;
            }
            let open = agenda.tasks().iter().filter(|planned| !planned.has_ended());
            // The tasks of a job are all of one kind.
            let compared = if self.state.job(id).is_some() {
                1
            } else {
                usize::MAX
            };
            let needed: BTreeSet<(&str, u32)> = open
                .take(compared)
                .map(|planned| (&planned.task, self.version(id, planned)))
                .filter(|(task, version)| !worker.versions.takes(task, *version))
                .map(|(task, version)| (task.kind_name(), version))
                .collect();
            for (kind, version) in needed {
                let runs = match worker.versions.0.get(kind) {
                    Some(own) if *own == version => "only those with the inputs that it knows".into(),
                    Some(own) => format!("version {own}"),
                    None => "none of them".into(),
                };
                reasons.push(format!(
                    "gets no `{kind}` tasks of build {id}: they have version {version}, but its release runs {runs}"
                ));
            }
        }
        reasons
    }

    /// Whether the workers have had time to register with this leader.
    pub(super) fn knows_all_workers(&self, now_ms: u64) -> bool {
        let registering_ms = (REGISTERING_HEARTBEATS * self.terms.heartbeat).as_millis() as u64;
        now_ms.saturating_sub(self.began_at_ms) >= registering_ms
    }

    /// Moves builds to this release's version of a kind of task, if that is the only way for them to continue.
    pub(super) fn raise_versions(&mut self, now_ms: u64) {
        // The clock may have been set back.
        self.began_at_ms = self.began_at_ms.min(now_ms);
        if !self.knows_all_workers(now_ms) {
            return;
        }
        let running = self.running_agendas().map(|(id, _)| id);
        let due: Vec<_> = running
            .filter_map(|id| Some((id.clone(), self.due_raise(id)?)))
            .collect();
        for (build, raise) in due {
            self.logbook.write(&build, "coordinator", &raise.to_string());
            self.propose(Command::Raise { build, raise });
        }
    }

    fn due_raise(&self, id: &BuildId) -> Option<Raise> {
        let (build, agenda) = (&self.state.builds()[id].build, &self.agendas[id]);
        self.versions.0.iter().find_map(|(kind, &to)| {
            let from = Some(build.versions().now.of(kind)).filter(|from| *from < to)?;
            // A task that replaces lost weights keeps its version.
            let is_concerned = |planned: &&Planned| {
                planned.task.kind_name() == kind && !planned.has_ended() && !self.state.is_lost(&planned.id)
            };
            let next = agenda.ready().into_iter().flatten().find(is_concerned)?;
            let has_worker = |version: u32| {
                self.workers.known.iter().any(|(name, known)| {
                    let facts = &known.facts;
                    facts.versions.runs(kind, version)
                        && !self.workers.is_draining(name)
                        && build.admits(facts.base.as_deref())
                        && next
                            .class()
                            .is_none_or(|wanted| class_serves(&facts.hardware, wanted))
                })
            };
            let concerned = || agenda.tasks().iter().filter(is_concerned);
            if has_worker(from)
                || !has_worker(to)
                || concerned().any(|planned| !self.state.is_free(&planned.id))
            {
                return None;
            }
            let begun = concerned().filter(|planned| self.state.tasks().contains_key(&planned.id));
            Some(Raise {
                kind: kind.clone(),
                from,
                to,
                after: self.state.last_order(),
                restarted: begun.map(|planned| planned.task.to_string()).collect(),
            })
        })
    }
}
