//! Converts a whole source in the way that a build has confirmed. Any number of processes can share the work.
//!
//! ```text
//! source ─▶ plan of what is new ─▶ units ─┬▶ files or shards
//!                                         └▶ pieces, sorted by a hash ─▶ mixed parts ─▶ dataset
//! ```
//!
//! A unit is a shard, or a few hundred files. Everything that is written follows from the plan alone, and a note is written after
//! each unit and part. So a process may be killed, or do the work of another, without changing the result.

mod files;
mod input;
mod mix;
mod pieces;
mod recipe;
mod state;

pub use recipe::Recipe;
pub use state::Tally;

use crate::observer::{Observer, Progress, Step};
use crate::sources::options::{Labels, Options};
use crate::{Base, dataset};
use anyhow::{Context, ensure};
use imgcalc_shared::dataset::{NAME_RULE, is_name};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::task::{ConvertStep, Portion};
use input::Input;
use recipe::Converter;
use serde::{Deserialize, Serialize};
use state::{Plan, State};
use std::collections::HashMap;

/// What a user asks for.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Request {
    /// An absolute path, or a URL.
    pub source: String,
    /// The name of the dataset, if columns are made.
    pub name: String,
    pub recipe: Recipe,
    /// As in [`Options`].
    pub labels: Labels,
    pub classes: Vec<String>,
    pub prefix: Option<String>,
}

/// One round of a conversion: all that was new in the source when the round began.
pub struct Conversion {
    request: Request,
    converter: Converter,
    input: Input,
    state: State,
    plan: Plan,
    /// What earlier rounds have done.
    pub earlier: Tally,
    /// Files of the source that have changed since their images went into columns.
    pub changed: Vec<String>,
}

impl Request {
    fn options(&self) -> Options {
        Options {
            source: self.source.clone().into(),
            labels: self.labels.clone(),
            classes: self.classes.clone(),
            prefix: self.prefix.clone(),
            continues: Some(self.recipe.like.clone()),
            ..Options::default()
        }
    }

    /// What [`Conversion::hand_out`] has stored; `None` once its round has ended.
    pub fn handed_out(out: &Base, key: &str) -> anyhow::Result<Option<Request>> {
        state::load(out, key)
    }
}

/// Refuses a place whose files would be taken for the source's, or could replace them. Both are absolute paths or URLs.
pub fn check_apart(source: &str, out: &str) -> anyhow::Result<()> {
    let [source, out] = [source, out].map(|place| {
        let Ok(path) = imgcalc_program::arguments::local(place) else {
            return place.into();
        };
        let resolved =
            |above: &std::path::Path| Some(above.canonicalize().ok()?.join(path.strip_prefix(above).ok()?));
        path.ancestors().find_map(resolved).unwrap_or(path.clone())
    });
    ensure!(
        !out.starts_with(&source) && !source.starts_with(&out),
        "--out must be neither inside the source nor around it, because the source is never changed"
    );
    Ok(())
}

impl Conversion {
    /// Continues the round that has not ended, or else plans the next one.
    pub fn open(out: Base, request: Request, observer: &dyn Observer) -> anyhow::Result<Conversion> {
        ensure!(
            is_name(&request.name),
            "{:?} cannot be the name of a dataset: {NAME_RULE}",
            request.name
        );
        check_apart(&request.source, out.url())?;
        let converter = Converter::new(&request.recipe)?;
        let has_columns = request.recipe.storage.format().is_some();
        let input = Input::open(&request.options(), has_columns, observer)?;
        let mut state = State::new(out, has_columns.then_some(&request.name));
        state.claim(&request)?;
        let mut earlier = Tally::default();
        // The length of each file, and whether it is in the result.
        let mut known = HashMap::new();
        while let Some(done) = state.done()? {
            let plan = state
                .plan()?
                .context("the plan of an earlier run is missing; convert to another place")?;
            known.extend(plan.items.into_iter().map(|(name, bytes)| (name, (bytes, true))));
            for skipped in &done.skipped {
                known.entry(skipped.name.clone()).and_modify(|own| own.1 = false);
            }
            earlier.add(done);
            state.clear()?;
            state.round += 1;
        }
        let mut items = input.items();
        items.retain(|(name, bytes)| known.get(name).is_none_or(|own| own.0 != *bytes));
        let changed = items
            .extract_if(.., |(name, _)| {
                has_columns && known.get(name).is_some_and(|own| own.1)
            })
            .map(|(name, _)| name)
            .collect();
        let plan = state.agree_on(Plan {
            items,
            each: input.items_per_unit(),
        })?;
        Ok(Conversion {
            request,
            converter,
            input,
            state,
            plan,
            earlier,
            changed,
        })
    }

    /// Reasons to doubt that the source is understood as it was meant.
    pub fn warnings(&self) -> Vec<String> {
        self.input.warnings()
    }

    /// The steps of this round. Each needs the one before it complete.
    pub fn steps(&self) -> &'static [ConvertStep] {
        let count = if self.plan.items.is_empty() {
            0
        } else {
            1 + usize::from(self.converter.codebook().is_some())
        };
        &[ConvertStep::Read, ConvertStep::Mix][..count]
    }

    /// The number of units or parts in a step, and how many of those are not done.
    pub fn left(&self, step: ConvertStep) -> anyhow::Result<[usize; 2]> {
        self.unless_ended([0, 0], || {
            let all = match step {
                ConvertStep::Read => self.plan.units(),
                ConvertStep::Mix => mix::Mixer::new(self)?.parts,
            };
            Ok([all, all.saturating_sub(self.state.noted(step)?.len())])
        })
    }

    /// What all processes together have done of a step. `units` is the first number of [`Conversion::left`].
    pub fn progress(&self, step: ConvertStep, units: usize) -> anyhow::Result<Progress> {
        let noted = self.state.noted(step)?;
        let (step, done, all) = match step {
            ConvertStep::Read => {
                let files = noted.iter().map(|&unit| self.plan.unit(unit).len()).sum();
                ("converting files of the source", files, self.plan.items.len())
            }
            ConvertStep::Mix => ("mixing parts", noted.len(), units),
        };
        Ok(Progress {
            step,
            done: done as u64,
            all: all as u64,
            resumed: done as u64,
        })
    }

    /// Stores the request for workers, and returns its key.
    pub fn hand_out(&self) -> anyhow::Result<String> {
        let key = self
            .state
            .working(&format!("request-{}", Digest::of_value(&self.request).short()));
        state::store(&self.state.out, &key, &self.request)?;
        Ok(key)
    }

    /// Does what is missing of one portion of a step.
    pub fn work(&self, step: ConvertStep, portion: Portion, observer: &dyn Observer) -> anyhow::Result<()> {
        self.unless_ended((), || {
            let noted = self.state.noted(step)?;
            let own = |all: usize| Vec::from_iter(portion.of(all).filter(|nth| !noted.contains(nth)));
            if step == ConvertStep::Read {
                return self.read(&own(self.plan.units()), observer);
            }
            let mixer = mix::Mixer::new(self)?;
            let parts = own(mixer.parts);
            let mut progress = Step::start(observer, "mixing parts", parts.len() as u64, 0);
            for part in parts {
                progress.check()?;
                mixer.mix(part)?;
                progress.add(1);
            }
            Ok(())
        })
    }

    /// The next unit is fetched while the cores convert this one.
    fn read(&self, units: &[usize], observer: &dyn Observer) -> anyhow::Result<()> {
        let all = units.iter().map(|&unit| self.plan.unit(unit).len() as u64).sum();
        let mut progress = Step::start(observer, "converting files of the source", all, 0);
        let options = &self.request.options();
        let threads =
            crate::sources::source::readers(self.input.is_remote() || self.state.out.folder().is_none())?;
        std::thread::scope(|scope| {
            let (send, fetched) = std::sync::mpsc::sync_channel(0);
            scope.spawn(move || {
                units
                    .iter()
                    .all(|&unit| send.send(self.input.fetch(self.plan.unit(unit), options)).is_ok())
            });
            for (&unit, fetched) in units.iter().zip(fetched) {
                progress.check()?;
                let fetched = fetched?;
                let convert = || match self.converter.codebook() {
                    Some(codebook) => pieces::write(self, codebook, unit, &fetched),
                    None => files::write(self, &fetched),
                };
                // A shard is on this machine by now, so no thread waits for a store.
                let mut note = if self.plan.each == 1 {
                    convert()
                } else {
                    threads.install(convert)
                }?;
                self.input.check_store()?;
                note.tally.skipped.extend(fetched.skipped);
                self.state.note(ConvertStep::Read, unit, &note)?;
                progress.add(self.plan.unit(unit).len() as u64);
            }
            Ok(())
        })
    }

    /// Ends the round, all of whose steps must be complete, and returns what it has done.
    pub fn finish(&self) -> anyhow::Result<Tally> {
        if self.plan.items.is_empty() {
            return Ok(Tally::default());
        }
        self.unless_ended((), || {
            let mut tally = if self.converter.codebook().is_some() {
                mix::Mixer::new(self)?.publish()?
            } else {
                self.state.units(self.plan.units())?.0.tally
            };
            tally.skipped.extend(
                self.input
                    .skipped()
                    .iter()
                    .filter(|one| !self.earlier.skipped.contains(one))
                    .cloned(),
            );
            self.state.end(&tally)
        })?;
        self.state.clear()?;
        self.state
            .done()?
            .context("the note of the finished conversion is missing")
    }

    /// Lets loaders name the format by its build.
    pub fn name_format(&self, build: &str) -> anyhow::Result<()> {
        let out = &self.state.out;
        if let Some(format) = self.request.recipe.storage.format() {
            dataset::name_format(
                out,
                &dataset::load_by_name(out, &self.request.name)?,
                build,
                format,
            )?;
        }
        Ok(())
    }

    /// Another process may end the round at any moment, and then deletes what this one reads.
    fn unless_ended<T>(&self, ended: T, work: impl FnOnce() -> anyhow::Result<T>) -> anyhow::Result<T> {
        if self.state.done()?.is_some() {
            return Ok(ended);
        }
        let result = work();
        if self.state.done()?.is_some() {
            Ok(ended)
        } else {
            result
        }
    }
}
