//! Writes the new data directory, and says what became of each build.

use super::base::Bases;
use super::replay::Replay;
use super::{Item, Summary};
use anyhow::{Context, ensure};
use imgcalc_client::data_dir::{DataDir, Lock};
use imgcalc_client::notes::leave_note;
use imgcalc_client::old_ledger::OldLedger;
use imgcalc_client::target::Target;
use imgcalc_client::units::percent;
use imgcalc_coordinator::ledger::{BuildPhase, Ending, State};
use imgcalc_coordinator::peer::read_state;
use imgcalc_coordinator::replica::Identity;
use imgcalc_coordinator::replica::log::{Entry, EntryKind, FolderDisk, HardState, Log};
use imgcalc_coordinator::view::needs;
use imgcalc_data::local_files::sync_folder;
use imgcalc_planning::build::BuildId;
use imgcalc_program::note;
use imgcalc_shared::digest::Digest;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// Number of entries that are appended with one sync.
const ENTRIES_AT_ONCE: usize = 256;

pub(super) struct NewLedger {
    dir: DataDir,
    /// The same in every run of one migration, so that weights get the same keys, and different in any other.
    tokens_after: u64,
    /// Whether an earlier run has written the ledger.
    exists: bool,
    _lock: Lock,
}

impl NewLedger {
    /// Locks the directory. It must hold no ledger but the one that this migration writes.
    pub(super) fn open(dir: DataDir, old: &OldLedger) -> anyhow::Result<NewLedger> {
        let lock = dir.lock("imgcalc migrate")?;
        let first = old.builds.values().map(|build| build.submitted_at_ms).min();
        let digest = Digest::of_value(&(dir.0.canonicalize()?.to_string_lossy(), first));
        // 52 bits, as in any other ledger.
        let tokens_after = u64::from_str_radix(&digest.to_string()[..13], 16)?;
        let exists = dir.ledger().exists();
        let is_ours = || read_state(&dir.0).is_ok_and(|state| *state.tokens().start() == tokens_after + 1);
        ensure!(
            !exists || is_ours(),
            "{} holds another ledger; migrate to a new data directory",
            dir.0.display()
        );
        Ok(NewLedger {
            dir,
            tokens_after,
            exists,
            _lock: lock,
        })
    }

    pub(super) fn write(self, old: &OldLedger, all: &[Bases], summary: &mut Summary) -> anyhow::Result<()> {
        note!("migrating builds and their weights");
        let Replay {
            state,
            commands,
            builds,
            ..
        } = Replay::of(old, all, self.tokens_after, summary)?;
        let name = self.dir.0.display();
        if self.exists {
            let there = read_state(&self.dir.0)?;
            let absent = builds.iter().find(|(_, new)| !there.builds().contains_key(new));
            if let Some((old, _)) = absent {
                anyhow::bail!(
                    "{name} holds an earlier migration without build {old}, and cannot be added to; migrate to a new \
                     data directory"
                );
            }
        } else if !builds.is_empty() {
            self.write_log(&commands)
                .with_context(|| format!("cannot write the ledger in {name}"))?;
        }
        let (needs, target) = (needs(&state), Target::in_folder(&self.dir.0));
        for (old, new) in &builds {
            if let Some(build) = state.search(new) {
                leave_note(build, &needs, &target);
            }
            describe(&state, old, new, summary);
        }
        let results = state
            .tasks()
            .values()
            .filter_map(|record| record.ended()?.outcome.as_ref());
        let trainings = results.filter_map(|outcome| outcome.trained()).count();
        let now = "the same files, under the keys that `imgcalc status --json` names";
        summary.carried.push(Item::new("trained weights", trainings, now));
        let why = "they stay in the original; `imgcalc report` writes a report again";
        summary.left_out.push(Item::new("logs and reports", "all", why));
        Ok(())
    }

    /// Writes the log of a coordinator without peers under another name, and then renames it.
    fn write_log(&self, commands: &[Value]) -> anyhow::Result<()> {
        Identity::alone().claim(&self.dir.0, &self.dir.ledger())?;
        let unfinished = self.dir.0.join("ledger.migrating");
        if unfinished.exists() {
            FolderDisk::at(&unfinished).remove_log()?;
        }
        let entry = |(index, command)| Entry {
            index,
            term: 1,
            kind: EntryKind::Commands,
            data: json!({ "version": 1, "commands": [command] })
                .to_string()
                .into_bytes(),
        };
        let entries: Vec<Entry> = (1..).zip(commands).map(entry).collect();
        let (mut log, _) = Log::open(FolderDisk::at(&unfinished))?;
        let mut hard_state = HardState {
            term: 1,
            vote: 1,
            commit: 0,
        };
        for entries in entries.chunks(ENTRIES_AT_ONCE) {
            hard_state.commit += entries.len() as u64;
            log.append(entries, Some(&hard_state))?;
        }
        drop(log);
        std::fs::rename(&unfinished, self.dir.ledger())?;
        Ok(sync_folder(&self.dir.0)?)
    }
}

fn describe(state: &State, old: &str, new: &BuildId, summary: &mut Summary) {
    let build = &state.builds()[new];
    summary
        .carried
        .push(Item::new("build", old, format!("{new} ({})", build.phase)));
    let BuildPhase::Ended { ending, .. } = &build.phase else {
        let why =
            "the build has not finished, so it measures again; it reuses the trainings that it chooses again";
        summary.left_out.push(Item::new("profile", old, why));
        return;
    };
    let Some(plan) = state.plan(new) else {
        return;
    };
    if plan.complete || *ending != Ending::Done {
        return;
    }
    let planned: BTreeSet<_> = plan.tasks.iter().map(|planned| planned.id).collect();
    let unplanned = state.tasks().iter().filter(|(id, record)| {
        !planned.contains(id) && record.attempts.iter().any(|attempt| attempt.build == *new)
    });
    let trained =
        unplanned.filter_map(|(id, record)| Some((id, record.ended()?.outcome.as_ref()?.trained()?)));
    let best = trained.max_by(|(_, a), (_, b)| a.accuracy.total_cmp(&b.accuracy));
    let best = best.map_or(String::new(), |(id, trained)| {
        format!(
            "; the other trainings are kept, and the best of them is task {id} with {} and the weights {}",
            percent(Some(trained.accuracy)),
            trained.weights.key
        )
    });
    let why = format!("this release plans trainings that it lacks, which `imgcalc retry {new}` runs{best}");
    summary.left_out.push(Item::new("end of the search", old, why));
}
