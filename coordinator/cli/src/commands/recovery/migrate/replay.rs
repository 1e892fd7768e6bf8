//! Repeats the history of an old ledger as today's commands, and copies the weights that its results name.
//!
//! The commands are applied to a state as they are made. Every new id and token comes from their effects.

use super::base::Bases;
use super::{Item, Summary, objects, translate};
use anyhow::{Context, bail};
use imgcalc_client::old_ledger::{EndedTask, OldAttempt, OldBuild, OldLedger};
use imgcalc_coordinator::ledger::{Command, Effect, State};
use imgcalc_data::attempts;
use imgcalc_planning::build::BuildId;
use imgcalc_shared::dataset::ObjectRef;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::task::{Failure, TaskId, Versions};
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;

/// Appended to the hardware class of finished builds. Their times and sizes were measured with other code, so they must
/// not stand in for the measurements of a new build.
const MEASURED_BY: &str = "@87673cb";

pub(super) struct Replay<'a> {
    old: &'a OldLedger,
    all: &'a [Bases],
    summary: &'a mut Summary,
    tokens_after: u64,
    pub(super) state: State,
    pub(super) commands: Vec<Value>,
    /// New ids by old ones. A build is submitted when it is first needed: after the training that it starts from.
    pub(super) builds: BTreeMap<String, BuildId>,
    tasks: BTreeMap<&'a str, TaskId>,
    /// The task being replayed, if its last failure quarantined it.
    quarantined: Option<TaskId>,
}

impl<'a> Replay<'a> {
    pub(super) fn of(
        old: &'a OldLedger,
        all: &'a [Bases],
        tokens_after: u64,
        summary: &'a mut Summary,
    ) -> anyhow::Result<Replay<'a>> {
        let mut replay = Replay {
            old,
            all,
            summary,
            tokens_after,
            state: State::default(),
            commands: Vec::new(),
            builds: BTreeMap::new(),
            tasks: BTreeMap::new(),
            quarantined: None,
        };
        // The ledger records how many tasks had ended when a search was widened, so these keep their place.
        let mut widenings: Vec<(u64, &str, &Value)> = Vec::new();
        for (id, build) in &old.builds {
            let of_build =
                amendments(build).filter_map(|one| Some((one["after"].as_u64()?, id.as_str(), one)));
            widenings.extend(of_build);
        }
        widenings.sort_by_key(|(after, ..)| *after);
        let mut widenings = widenings.into_iter().peekable();
        for task in old.ended() {
            while let Some((_, id, amendment)) = widenings.next_if(|(after, ..)| *after < task.order) {
                replay.amend(id, amendment)?;
            }
            replay
                .task(&task)
                .with_context(|| format!("task {} cannot be migrated", task.id))?;
        }
        for (_, id, amendment) in widenings {
            replay.amend(id, amendment)?;
        }
        for (id, build) in &old.builds {
            replay.end(id, build)?;
        }
        Ok(replay)
    }

    fn apply(&mut self, command: Value) -> anyhow::Result<Effect> {
        let parsed: Command = serde_json::from_str(&command.to_string())?;
        self.commands.push(command);
        // They are written in the ledger's first format, whose tasks have fixed versions.
        let logged = self.state.decide(parsed, &Versions::unstated());
        let logged = logged.map_err(anyhow::Error::msg)?;
        match self.state.replay(&logged).into_iter().next() {
            Some(Effect::Refused { reason }) => bail!(reason),
            effect => effect.context("a command had no effect"),
        }
    }

    /// The bases that hold the dataset of a build, preferably those that the build names, and its new digest.
    fn bases(&self, build: &Map<String, Value>) -> Option<(&'a Bases, Digest)> {
        let dataset = digest(build.get("dataset")?)?;
        let holding = self
            .all
            .iter()
            .filter_map(|bases| Some((bases, *bases.datasets.get(&dataset)?)));
        let named = build.get("base").and_then(Value::as_str);
        holding.min_by_key(|(bases, _)| named != Some(bases.old.url()))
    }

    /// Submits a build, unless that has been done. `None` if its dataset was not carried over.
    fn submit(&mut self, id: &str) -> anyhow::Result<Option<BuildId>> {
        if let Some(new) = self.builds.get(id) {
            return Ok(Some(new.clone()));
        }
        let found = self.old.builds.get_key_value(id);
        let (id, old) = found.with_context(|| format!("build {id} was never submitted"))?;
        let Some((bases, dataset)) = self.bases(&old.build) else {
            return Ok(None);
        };
        let mut build = translate::build(&old.build);
        (build["base"], build["dataset"]) = (bases.new.url().into(), json!(dataset));
        self.follow(&mut build["start"]);
        if old.phase.is_object() {
            mark(&mut build["hardware"]);
        }
        if let Some(weights) = digest(&build["start"]["file"]) {
            self.summary
                .unless_damaged("first weights", id, bases.weights_file(&weights))?;
        }
        if let Some(script) = digest(&build["net"]["script"]) {
            self.summary.unless_damaged("net", id, bases.net_file(&script))?;
        }
        let submitted = self.apply(json!({
            "command": "submit",
            "build": build,
            "priority": old.priority,
            "tokens_after": self.tokens_after,
            "at_ms": old.submitted_at_ms,
        }));
        let Effect::Submitted { build, .. } =
            submitted.with_context(|| format!("build {id} cannot be migrated"))?
        else {
            bail!("build {id} cannot be submitted");
        };
        self.builds.insert(id.clone(), build.clone());
        for amendment in amendments(old).filter(|amendment| amendment.get("after").is_none()) {
            self.amend(id, amendment)?;
        }
        Ok(Some(build))
    }

    fn amend(&mut self, id: &str, amendment: &Value) -> anyhow::Result<()> {
        if let Some(build) = self.submit(id)? {
            let at_ms = self.old.builds[id].submitted_at_ms;
            self.apply(
                json!({ "command": "amend", "build": build, "amendment": amendment, "at_ms": at_ms }),
            )?;
        }
        Ok(())
    }

    /// Gives a build the phase that it had.
    fn end(&mut self, id: &str, old: &OldBuild) -> anyhow::Result<()> {
        let Some(build) = self.submit(id)? else {
            let base = old.build.get("base").and_then(Value::as_str).unwrap_or_default();
            let why =
                format!("its dataset in {base} was not carried over; name that base with --base OLD NEW");
            self.summary.failed.push(Item::new("build", id, why));
            return Ok(());
        };
        let direct = |wanted| json!({ "command": "direct", "wanted": wanted, "at_ms": old.submitted_at_ms });
        let mut command = match (old.phase.as_str(), old.phase["ended"].clone()) {
            (Some("paused"), _) => direct("pause"),
            (Some("cancelled"), _) => direct("cancel"),
            (_, mut finish @ Value::Object(_)) => {
                finish["command"] = json!("finish");
                finish
            }
            _ => return Ok(()),
        };
        command["build"] = json!(build);
        self.apply(command).map(drop)
    }

    fn task(&mut self, ended: &EndedTask<'a>) -> anyhow::Result<()> {
        self.quarantined = None;
        let mut task = translate::task(&ended.record.task);
        if let Some(dataset) = task.get_mut("dataset") {
            let carried = |old| self.all.iter().find_map(|bases| bases.datasets.get(&old));
            let Some(new) = digest(dataset).and_then(carried) else {
                return Ok(());
            };
            *dataset = json!(new);
        }
        if let Some(start) = task.get_mut("start") {
            self.follow(start);
        }
        if let Some(hardware) = task.get_mut("hardware") {
            mark(hardware);
        }
        let outcome = ended.outcome.map(translate::outcome);
        let mut leases = Vec::new();
        for attempt in &ended.record.attempts {
            if let Some(build) = self.submit(&attempt.build)? {
                leases.push((attempt, build));
            }
        }
        let is_committed = |(attempt, _): &(&OldAttempt, _)| Some(attempt.token) == ended.record.token;
        match (outcome, leases.iter().position(is_committed)) {
            (Some(mut outcome), Some(committed)) => {
                let tokens = leases
                    .iter()
                    .map(|(attempt, build)| self.attempt(&task, attempt, build));
                let (id, token) = tokens.collect::<anyhow::Result<Vec<_>>>()?[committed];
                self.copy(&task, &mut outcome, leases[committed].0, (id, token))?;
                let at_ms = ended.record.at_ms;
                self.apply(
                    json!({ "command": "complete", "task": id, "token": token, "outcome": outcome, "at_ms": at_ms }),
                )?;
                self.tasks.insert(ended.id, id);
            }
            // A profile that was adopted, or measured for a build that is not carried over.
            (Some(outcome), None) if task.get("hardware").is_some() => {
                let records = [json!({ "task": task, "outcome": outcome })];
                self.apply(json!({ "command": "adopt", "records": records, "at_ms": ended.record.at_ms }))?;
            }
            (Some(_), None) => {}
            (None, _) => {
                for (attempt, build) in &leases {
                    self.attempt(&task, attempt, build)?;
                }
                // Damaged data may now need one more failure to quarantine a task.
                if let (None, Some((attempt, build))) = (self.quarantined, leases.last()) {
                    self.attempt(&task, attempt, build)?;
                }
            }
        }
        Ok(())
    }

    /// Leases a task, and fails it if the attempt failed. Returns the id of the task and the token.
    fn attempt(&mut self, task: &Value, old: &OldAttempt, build: &BuildId) -> anyhow::Result<(TaskId, u64)> {
        let at_ms = old.started_at_ms;
        if let Some(id) = self.quarantined.take() {
            self.apply(json!({ "command": "retry", "tasks": [id], "builds": [], "at_ms": at_ms }))?;
        }
        let leased = self.apply(json!({
            "command": "lease",
            "task": task,
            "build": build,
            "worker": old.worker,
            "process": 0,
            "machine": old.host,
            "sequence": 0,
            "at_ms": at_ms,
        }))?;
        let Effect::Leased { task: id, token } = leased else {
            bail!("it has a result already");
        };
        if let Some((class, message)) = &old.failure {
            let failed = self.apply(json!({
                "command": "fail",
                "task": id,
                "token": token,
                "failure": Failure::new(*class, message),
                "at_ms": old.failed_at_ms.unwrap_or(at_ms),
            }))?;
            self.quarantined = matches!(failed, Effect::Quarantined { .. }).then_some(id);
        }
        Ok((id, token))
    }

    /// Copies the weights and the state of a training to the keys of its new attempt. If they are lost, the
    /// training still keeps its accuracy.
    fn copy(
        &mut self,
        task: &Value,
        outcome: &mut Value,
        attempt: &OldAttempt,
        (id, token): (TaskId, u64),
    ) -> anyhow::Result<()> {
        let (bases, _) = self
            .bases(&self.old.builds[&attempt.build].build)
            .context("it has no base")?;
        for role in ["weights", "state"] {
            let Some(object) = outcome.get_mut(role) else {
                continue;
            };
            let old: ObjectRef = serde_json::from_value(object.clone())?;
            let key = |digest: &Digest| attempts::key(id, token, &format!("{role}-{digest}.safetensors"));
            let copy = || {
                // The build may have been given another base since the training.
                let is_there = |other: &&Bases| other.old.exists(&old.key).unwrap_or(false);
                let holder = std::iter::once(bases)
                    .chain(self.all)
                    .find(is_there)
                    .unwrap_or(bases);
                let bytes = holder.old.get_verified(&old)?;
                if role == "weights" {
                    return bases.new.put(&key(&old.digest), bytes);
                }
                let state = task["images"]["train"]
                    .as_u64()
                    .and_then(|images| objects::state(&bytes, images));
                let state =
                    state.ok_or_else(|| holder.damaged(&old.key, "it is not the state of a training"))?;
                bases.new.put(&key(&Digest::of(&state)), state)
            };
            let copied = copy();
            let copied = self.summary.unless_damaged(role, &format!("task {id}"), copied)?;
            *object = json!(copied.unwrap_or(ObjectRef {
                key: key(&old.digest),
                ..old
            }));
        }
        Ok(())
    }

    /// Replaces the id of the training that provides the first weights.
    fn follow(&self, start: &mut Value) {
        for id in start.as_object_mut().into_iter().flat_map(Map::values_mut) {
            if let Some(new) = id.as_str().and_then(|old| self.tasks.get(old)) {
                *id = json!(new);
            }
        }
    }
}

fn amendments(build: &OldBuild) -> impl Iterator<Item = &Value> {
    let all = build.build.get("amendments").and_then(Value::as_array);
    all.into_iter().flatten()
}

fn digest(value: &Value) -> Option<Digest> {
    value.as_str()?.parse().ok()
}

fn mark(hardware: &mut Value) {
    if let Value::String(class) = hardware {
        class.push_str(MEASURED_BY);
    }
}
