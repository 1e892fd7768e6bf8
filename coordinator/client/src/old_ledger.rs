//! Reads a ledger of release 87673cb. Its files have today's format; builds, tasks and outcomes are kept as JSON.
//!
//! That release logged only commands that took effect, so replaying them needs none of its checks.

use crate::data_dir::DataDir;
use anyhow::{Context, bail, ensure};
use imgcalc_coordinator::replica::log::{EntryKind, FolderDisk, Log, Recovered};
use imgcalc_coordinator::replica::stamp;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::envelope;
use imgcalc_shared::task::FailureClass;
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;

type Object = Map<String, Value>;

/// The state of the ledger, in the form of its snapshots. Builds and tasks are listed by their old ids.
#[derive(Debug, Default, Deserialize)]
pub struct OldLedger {
    /// The last token that was issued.
    next_token: u64,
    pub builds: BTreeMap<String, OldBuild>,
    open: BTreeMap<String, OldTask>,
    committed: BTreeMap<String, OldTask>,
    results: BTreeMap<String, Object>,
    order: BTreeMap<String, Order>,
    /// Number of tasks that have ended.
    ended: u64,
}

#[derive(Debug, Deserialize)]
pub struct OldBuild {
    pub build: Object,
    /// `"running"`, `"paused"`, `"cancelled"`, or `{"ended": …}` with the fields of the command that finished it.
    pub phase: Value,
    pub submitted_at_ms: u64,
    pub priority: i32,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct OldTask {
    pub task: Object,
    pub attempts: Vec<OldAttempt>,
    /// Number of attempts that no longer count against the failure budgets.
    forgiven: usize,
    /// Token of the attempt whose result was committed.
    pub token: Option<u64>,
    /// Time of that commit.
    pub at_ms: u64,
}

#[derive(Debug, Deserialize)]
pub struct OldAttempt {
    pub token: u64,
    pub worker: String,
    pub host: String,
    pub build: String,
    pub started_at_ms: u64,
    pub failure: Option<(FailureClass, String)>,
    pub failed_at_ms: Option<u64>,
}

#[derive(Debug, Deserialize)]
struct Order {
    place: u64,
}

/// A task that has a result or was quarantined.
pub struct EndedTask<'a> {
    pub id: &'a str,
    /// Increases with every task that ends.
    pub order: u64,
    pub record: &'a OldTask,
    pub outcome: Option<&'a Object>,
}

/// JSON as it was written. Ids are hashes of this text, in which the order of the fields matters.
type Written<'a> = BTreeMap<&'a str, &'a RawValue>;

#[derive(Deserialize)]
struct Batch<'a> {
    #[serde(borrow)]
    commands: Vec<Written<'a>>,
}

/// Refuses a data directory of release 87673cb, before anything is written to it.
pub fn refuse_old(dir: &DataDir) -> anyhow::Result<()> {
    // That release wrote no stamp, so most ledgers need not be read.
    ensure!(
        dir.0.join(stamp::FILE).exists() || !is_old(dir),
        "the data directory {0} was written by the first release (commit 87673cb); convert it with `imgcalc migrate --dir {0} NEW_DIR \
         --base OLD_BASE NEW_BASE`",
        dir.0.display()
    );
    Ok(())
}

/// Whether release 87673cb wrote the ledger in this directory.
pub fn is_old(dir: &DataDir) -> bool {
    Log::read(&FolderDisk::at(dir.ledger())).is_ok_and(|log| is_old_log(&log))
}

/// Later releases issue tokens from a random number, which comes with the first build.
fn is_old_log(log: &Recovered) -> bool {
    if let Some(snapshot) = &log.snapshot {
        return image::<Object>(&snapshot.data).is_ok_and(|state| state.contains_key("next_token"));
    }
    let batches = batches(log).filter_map(|batch| serde_json::from_slice::<Batch>(batch).ok());
    let mut commands = batches.flat_map(|batch| batch.commands);
    let submit = commands.find(|command| field::<String>(command, "command").is_ok_and(|is| is == "submit"));
    let build = submit.and_then(|submit| field::<Object>(&submit, "build").ok());
    build.is_some_and(|build| build.contains_key("jpegs"))
}

fn image<T: serde::de::DeserializeOwned>(data: &[u8]) -> Result<T, envelope::BadEnvelope> {
    envelope::open_long("imgcalc-state", 1, data)
}

/// Entries beyond the commit index are included: that index may lag behind what the group has acknowledged.
fn batches(log: &Recovered) -> impl Iterator<Item = &[u8]> {
    let entries = log.entries.iter();
    let entries = entries.filter(|entry| entry.kind == EntryKind::Commands && !entry.data.is_empty());
    entries.map(|entry| entry.data.as_slice())
}

impl OldLedger {
    /// Changes nothing in the directory.
    pub fn read(dir: &DataDir) -> anyhow::Result<OldLedger> {
        let name = dir.0.display();
        ensure!(
            dir.ledger().exists(),
            "there is no ledger in {name}; the first value of --dir is the original data directory"
        );
        let log = Log::read(&FolderDisk::at(dir.ledger()))?;
        ensure!(
            is_old_log(&log),
            "{name} holds no build of the first release (commit 87673cb); what later releases wrote needs no migration"
        );
        let replay = || {
            let mut ledger = match &log.snapshot {
                Some(snapshot) => image(&snapshot.data)?,
                None => OldLedger::default(),
            };
            for batch in batches(&log) {
                for command in serde_json::from_slice::<Batch>(batch)?.commands {
                    ledger.apply(&command)?;
                }
            }
            anyhow::Ok(ledger)
        };
        replay().with_context(|| format!("the ledger in {name} cannot be read"))
    }

    /// In the order in which they ended, which searches depend on.
    pub fn ended(&self) -> Vec<EndedTask<'_>> {
        let ended = self.order.iter().filter_map(|(id, order)| {
            Some(EndedTask {
                id,
                order: order.place,
                record: self.committed.get(id).or_else(|| self.open.get(id))?,
                outcome: self.results.get(id),
            })
        });
        let mut ended: Vec<EndedTask> = ended.collect();
        ended.sort_by_key(|task| task.order);
        ended
    }

    fn apply(&mut self, command: &Written) -> anyhow::Result<()> {
        let at_ms = field(command, "at_ms")?;
        match field::<String>(command, "command")?.as_str() {
            "submit" => self.submit(command, at_ms)?,
            "direct" => {
                let build = self.build(&field::<String>(command, "build")?)?;
                build.priority = field::<Option<i32>>(command, "priority")?.unwrap_or(build.priority);
                match field::<Option<String>>(command, "wanted")?.as_deref() {
                    None => {}
                    Some("run") => build.phase = json!("running"),
                    Some("pause") => build.phase = json!("paused"),
                    Some(_) => build.phase = json!("cancelled"),
                }
            }
            "amend" => {
                let mut amendment: Object = field(command, "amendment")?;
                if let Some(after) = amendment.get_mut("after") {
                    *after = self.ended.into();
                }
                let build = self.build(&field::<String>(command, "build")?)?;
                // An earlier amendment may cover this one, so a finished build counts as running only from its next lease.
                let amendments = build.build.entry("amendments").or_insert(json!([]));
                amendments
                    .as_array_mut()
                    .context("no list")?
                    .push(amendment.into());
            }
            "retry" => {
                for id in field::<Vec<String>>(command, "tasks")? {
                    if let Some(task) = self.open.get_mut(&id)
                        && self.order.remove(&id).is_some()
                    {
                        task.forgiven = task.attempts.len();
                    }
                }
                for id in field::<Vec<String>>(command, "builds")? {
                    self.reopen(&id);
                }
            }
            "finish" => {
                let (ending, tasks): (Value, u64) = (field(command, "ending")?, field(command, "tasks")?);
                self.build(&field::<String>(command, "build")?)?.phase =
                    json!({ "ended": { "ending": ending, "tasks": tasks, "at_ms": at_ms } });
            }
            "adopt" => {
                for record in field::<Vec<Written>>(command, "records")? {
                    let (id, task) = task(&record)?;
                    if !self.results.contains_key(&id) {
                        self.open.insert(id.clone(), task);
                        self.commit(id, None, field(&record, "outcome")?, at_ms)?;
                    }
                }
            }
            "lease" => {
                let (id, task) = task(command)?;
                let build: String = field(command, "build")?;
                self.reopen(&build);
                self.next_token += 1;
                self.open.entry(id).or_insert(task).attempts.push(OldAttempt {
                    token: self.next_token,
                    worker: field(command, "worker")?,
                    host: field(command, "host")?,
                    build,
                    started_at_ms: at_ms,
                    failure: None,
                    failed_at_ms: None,
                });
            }
            "complete" => {
                let (id, token) = (field(command, "task")?, field(command, "token")?);
                self.commit(id, token, field(command, "outcome")?, at_ms)?;
            }
            "fail" => self.fail(command, at_ms)?,
            other => bail!("it has the unknown command {other:?}"),
        }
        Ok(())
    }

    fn submit(&mut self, command: &Written, at_ms: u64) -> anyhow::Result<()> {
        let build: Object = field(command, "build")?;
        let mut identity = field::<&RawValue>(command, "build")?.get().to_string();
        for name in ["base", "dataset_name"] {
            let written = format!("\"{name}\":{}", build.get(name).unwrap_or(&Value::Null));
            identity = identity.replacen(&written, &format!("\"{name}\":\"\""), 1);
        }
        let digest = Digest::of(format!("[\"imgcalc-build\",1,{identity}]").as_bytes());
        let name = build.get("name").and_then(Value::as_str).unwrap_or_default();
        let id = format!("{name}-{}", &digest.to_string()[..8]);
        let base = build.get("base").cloned().unwrap_or_default();
        let known = self.builds.entry(id).or_insert(OldBuild {
            build,
            phase: Value::Null,
            submitted_at_ms: at_ms,
            priority: 0,
        });
        known.priority = field(command, "priority")?;
        known.build.insert("base".into(), base);
        if !known.phase.is_object() {
            known.phase = json!("running");
        }
        Ok(())
    }

    fn fail(&mut self, command: &Written, at_ms: u64) -> anyhow::Result<()> {
        let (id, class): (String, _) = (field(command, "task")?, field(command, "class")?);
        let task = self.open.get_mut(&id).with_context(|| never_leased(&id))?;
        let attempt = task.attempts.last_mut().with_context(|| never_leased(&id))?;
        attempt.failure = Some((class, field(command, "message")?));
        attempt.failed_at_ms = Some(at_ms);
        let counted = task.attempts.iter().skip(task.forgiven);
        let failures = counted.filter_map(|attempt| attempt.failure.as_ref());
        let spent = failures.filter(|(other, _)| *other == class).count();
        let budget = match class {
            FailureClass::Numeric => 1,
            FailureClass::BadData => 2,
            FailureClass::OutOfMemory | FailureClass::Application => 3,
            FailureClass::WorkerLost => 20,
            _ => usize::MAX,
        };
        if spent >= budget {
            self.end(id);
        }
        Ok(())
    }

    fn commit(&mut self, id: String, token: Option<u64>, outcome: Object, at_ms: u64) -> anyhow::Result<()> {
        let task = self.open.remove(&id).with_context(|| never_leased(&id))?;
        self.committed
            .insert(id.clone(), OldTask { token, at_ms, ..task });
        self.results.insert(id.clone(), outcome);
        self.end(id);
        Ok(())
    }

    fn end(&mut self, id: String) {
        self.ended += 1;
        self.order.insert(id, Order { place: self.ended });
    }

    fn reopen(&mut self, id: &str) {
        if let Some(build) = self.builds.get_mut(id).filter(|build| build.phase.is_object()) {
            build.phase = json!("running");
        }
    }

    fn build(&mut self, id: &str) -> anyhow::Result<&mut OldBuild> {
        let build = self.builds.get_mut(id);
        build.with_context(|| format!("build {id} was never submitted"))
    }
}

/// The task of a lease or of an adopted record, with its id.
fn task(written: &Written) -> anyhow::Result<(String, OldTask)> {
    let (text, task): (&RawValue, Object) = (field(written, "task")?, field(written, "task")?);
    let version = match task.get("kind").and_then(Value::as_str) {
        Some("train" | "profile_execute") => 2,
        _ => 1,
    };
    let id = Digest::of(format!("[\"imgcalc-task\",{version},{text}]").as_bytes());
    let task = OldTask {
        task,
        ..OldTask::default()
    };
    Ok((id.to_string(), task))
}

fn field<'a, T: Deserialize<'a>>(written: &Written<'a>, name: &str) -> anyhow::Result<T> {
    let text = written
        .get(name)
        .with_context(|| format!("a command has no {name}"))?;
    Ok(serde_json::from_str(text.get())?)
}

fn never_leased(id: &str) -> String {
    format!("task {id} was never leased")
}
