//! Converts a whole source in the way that a build has confirmed. Any number of processes can share the work.
//!
//! ```text
//! source ─▶ plan of what lacks  ─▶ units ─┬▶ files or shards
//!                                         └▶ pieces, sorted by a hash ─▶ mixed parts ─▶ dataset
//! ```
//!
//! A unit is a shard, or a few hundred files. Everything that is written follows from the plan alone, and a note is written after
//! each unit and part. So a process may be killed, or do the work of another, without changing the result.
//! A round ends with a receipt for each file, by which later runs and a verification compare the source with the result.

mod account;
mod history;
mod input;
mod inventory;
mod maker;
mod mend;
mod mix;
mod moves;
mod pieces;
mod places;
mod plan;
mod receipt;
mod recipe;
mod reread;
mod reuse;
mod run;
mod shard;
mod state;
mod stored;
mod target;
#[cfg(test)]
pub(crate) mod tests;
mod units;
mod verify;
mod ways_back;

pub use account::Account;
pub use history::verify_dataset;
pub use places::{check_apart, resolved};
pub use receipt::Others;
pub use recipe::Recipe;
pub use reuse::Converted;
pub use run::{PreparedStep, Run};
pub use state::Tally;
pub use verify::{Pair, verify};

use crate::pass::State;
use anyhow::{Context, ensure};
use history::History;
use imgcalc_data::sources::blob::Blob;
use imgcalc_data::sources::options::{Labels, Options};
use imgcalc_data::sources::scan::{CAPTURES, Scan};
use imgcalc_data::sources::source::readers;
use imgcalc_data::{Base, dataset};
use imgcalc_shared::dataset::{NAME_RULE, is_name};
use imgcalc_shared::task::{ConvertStep, Portion};
use imgcalc_store::observer::{Observer, Step};
use input::Input;
use maker::Maker;
use recipe::Converter;
use serde::{Deserialize, Serialize};
use state::{Piece, Plan, Round, Unit};
use std::collections::HashSet;
use std::num::NonZeroU16;
use std::path::Path;
use std::sync::OnceLock;
use target::Target;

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
    /// Whether files with positions that cannot be moved are copied, instead of stopping the run.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub copy_labels: bool,
    /// Whether the result says where its images were taken.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keeps_places: bool,
}

/// One round of a conversion: all that the result lacked when the round began.
pub struct Conversion {
    request: Request,
    converter: Converter,
    input: Input,
    state: State,
    history: History,
    target: Target,
    threads: rayon::ThreadPool,
    plan: Plan,
    /// Whether an earlier run made the plan.
    is_resumed: bool,
    units: OnceLock<(Unit, Vec<Piece>)>,
    moves: OnceLock<moves::Moves>,
    /// What the rounds have done that this value has finished.
    new: Tally,
}

/// The end of a run.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Summary {
    pub new: Tally,
    /// What earlier runs have done.
    pub earlier: Tally,
    pub account: Account,
    pub warnings: Vec<String>,
    /// See [`Conversion::warnings`].
    pub source_warnings: Vec<String>,
    /// Whether the ordinary files of the result are WebDataset shards.
    pub has_shards: bool,
}

impl Summary {
    /// Whether this run or an earlier one has found a usable image.
    pub fn has_images(&self) -> bool {
        self.new.images + self.earlier.images > 0
    }
}

impl Request {
    fn state(&self, out: Base) -> State {
        State::of_conversion(out, self.recipe.storage.format().map(|_| &self.name))
    }

    /// If the recipe lacks a white, takes that of an earlier run to `out`, or else that of the images in a folder.
    pub fn with_one_white(self, out: &Base) -> anyhow::Result<Request> {
        let with = |white: NonZeroU16| {
            let mut request = self.clone();
            request.recipe.set_white(white).map(|()| request)
        };
        let is_earlier = |request: &Request| request.check(out, true).is_ok();
        if !self.recipe.lacks_white() || is_earlier(&self) {
            return Ok(self);
        }
        for white in [255, 1023, 4095, u16::MAX]
            .into_iter()
            .filter_map(NonZeroU16::new)
        {
            if let request = with(white)?
                && is_earlier(&request)
            {
                return Ok(request);
            }
        }
        let source = Path::new(&self.source);
        let files = if source.is_dir() {
            Scan::of(source, out.folder().as_deref())?.images
        } else {
            Vec::new()
        };
        imgcalc_data::import::white_of_files(&files).map_or(Ok(self.clone()), with)
    }

    /// The checks that need no listing of the source.
    fn check(&self, out: &Base, must_exist: bool) -> anyhow::Result<()> {
        ensure!(
            is_name(&self.name),
            "{:?} cannot be the name of a dataset: {NAME_RULE}",
            self.name
        );
        check_apart(&self.source, out.url())?;
        self.state(out.clone()).check_claim(self, must_exist)
    }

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
}

impl Conversion {
    /// Continues the round that has not ended, or else plans the next one.
    pub fn open(out: Base, request: Request, observer: &dyn Observer) -> anyhow::Result<Conversion> {
        let mut conversion = Conversion::survey(out, request, None, false, observer)?;
        conversion.begin()?;
        Ok(conversion)
    }

    /// Lists the result, and the source unless `scan` has it. Writes nothing.
    fn survey(
        out: Base,
        request: Request,
        scan: Option<Scan>,
        must_exist: bool,
        observer: &dyn Observer,
    ) -> anyhow::Result<Conversion> {
        request.check(&out, must_exist)?;
        let converter = Converter::new(&request.recipe)?;
        let folder = out.folder();
        let mut state = request.state(out);
        let mut history = History::default();
        let target = history.update(&mut state, &request, &converter)?;
        let mut options = request.options();
        // What is left of a source may have only one of the dataset's classes.
        options.continues = history.parts.first().cloned().or(options.continues);
        let input = Input::open(
            &options,
            scan,
            converter.extension(),
            folder.as_deref(),
            &history,
            must_exist,
            observer,
        )?;
        Ok(Conversion {
            threads: readers(input.store.is_some() || folder.is_none())?,
            request,
            converter,
            input,
            state,
            history,
            target,
            plan: Plan::default(),
            is_resumed: false,
            units: OnceLock::new(),
            moves: OnceLock::new(),
            new: Tally::default(),
        })
    }

    fn begin(&mut self) -> anyhow::Result<()> {
        let stored = self.state.plan()?;
        self.is_resumed = stored.is_some();
        self.plan = if let Some(plan) = stored {
            plan
        } else {
            let own = self.next_plan()?;
            self.state.claim(&self.request)?;
            self.state.agree_on(own)?
        };
        match self.converter.codebook().filter(|_| !self.plan.items.is_empty()) {
            Some(codebook) => self.unless_ended((), || pieces::agree_on_codebook(&self.state, codebook)),
            None => Ok(()),
        }
    }

    fn maker(&self) -> Maker<'_> {
        Maker {
            conversion: self,
            inventory: &self.input.inventory,
            draw: None,
            keeps_places: self.request.keeps_places,
        }
    }

    fn check_stores(&self) -> anyhow::Result<()> {
        self.input.check_store()?;
        self.target.check_store()
    }

    /// The notes of all units, which must be done.
    fn units(&self) -> anyhow::Result<&(Unit, Vec<Piece>)> {
        if let Some(units) = self.units.get() {
            return Ok(units);
        }
        let units = self.state.units(self.plan.units())?;
        Ok(self.units.get_or_init(|| units))
    }

    /// Reasons to doubt that the source is understood as it was meant.
    pub fn warnings(&self) -> Vec<String> {
        let inventory = &self.input.inventory;
        let why = "may name the images, so they keep their old extensions; decoders go by the content";
        let of_names = inventory.table.as_ref().map(|table| format!("{table} {why}"));
        inventory
            .warnings
            .0
            .iter()
            .map(ToString::to_string)
            .chain(of_names)
            .collect()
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

    /// Does what is missing of one portion of a step.
    pub fn work(&self, step: ConvertStep, portion: Portion, observer: &dyn Observer) -> anyhow::Result<()> {
        self.unless_ended((), || {
            if step == ConvertStep::Read {
                return self.read(
                    &self.state.open_units(step, portion, self.plan.units())?,
                    observer,
                );
            }
            let mixer = mix::Mixer::new(self)?;
            let parts = self.state.open_units(step, portion, mixer.parts)?;
            let mut progress = Step::start(observer, "mixing parts", parts.len() as u64, 0);
            for part in parts {
                progress.check()?;
                mixer.mix(part)?;
                progress.add(1);
            }
            Ok(())
        })
    }

    /// The number of units in a step, and how many of those are not done.
    pub fn left(&self, step: ConvertStep) -> anyhow::Result<[usize; 2]> {
        self.unless_ended([0, 0], || {
            let all = if step == ConvertStep::Mix {
                mix::Mixer::new(self)?.parts
            } else {
                self.plan.units()
            };
            Ok([all, all.saturating_sub(self.state.noted(step)?.len())])
        })
    }

    /// Ends the round, all of whose steps must be complete.
    pub fn finish(&mut self) -> anyhow::Result<()> {
        if self.plan.items.is_empty() {
            return Ok(());
        }
        self.unless_ended((), || {
            let (all, _) = self.units()?;
            let mut round = Round {
                receipts: all.receipts.clone(),
                ..Round::default()
            };
            let mut tally = if self.converter.codebook().is_some() {
                mix::Mixer::new(self)?.publish(&mut round)?
            } else {
                all.tally.clone()
            };
            let known = HashSet::<&String>::from_iter(self.history.tally.skipped.iter().map(|one| &one.name));
            let unlisted = self.input.inventory.skipped.iter();
            tally
                .skipped
                .extend(unlisted.filter(|one| !known.contains(&one.name)).cloned());
            self.state.end(&tally, &round)
        })?;
        self.new.add(
            self.state
                .done()?
                .context("the note of the finished conversion is missing")?,
        );
        self.plan = Plan::default();
        self.units.take();
        self.moves.take();
        self.target = self
            .history
            .update(&mut self.state, &self.request, &self.converter)?;
        Ok(())
    }

    /// Repairs columns, writes what concerns the whole result, and tidies up. `build` is the name of the build that it follows.
    pub fn close(&mut self, build: &str, observer: &dyn Observer) -> anyhow::Result<Summary> {
        if let Some(codebook) = self.converter.codebook() {
            self.mend(codebook, observer)?;
        }
        if let Some(table) = self.missing_captures() {
            // The folder of the next round may be in use.
            self.target = self.state.target(self.state.round - 1)?;
            let sum = imgcalc_codec::sealed::checksum(&table);
            let table = Blob::of(table);
            // Another process may tidy up at this moment.
            let write = || self.target.write(CAPTURES, &table, None, Some(sum));
            let written = write().or_else(|_| write())?;
            self.target
                .listed
                .insert(written.name, (written.bytes, written.changed));
        }
        let account = self.account()?;
        if let Some(first) = self.history.parts.first() {
            self.state
                .set_missing((first.digest, account.missing.len() as u64))?;
        }
        let mut earlier = self.history.tally.clone();
        earlier.subtract(&self.new);
        let mut still = HashSet::<&String>::from_iter(account.missing.iter().map(|one| &one.name));
        for one in &self.new.skipped {
            still.remove(&one.name);
        }
        earlier.skipped.retain(|one| still.remove(&one.name));
        let leftovers = (0..self.state.round)
            .filter_map(|round| self.state.clear(round).or_else(|_| self.state.clear(round)).err());
        let summary = Summary {
            new: self.new.clone(),
            earlier,
            warnings: leftovers
                .map(|why| format!("{why:#}; it is not needed any more"))
                .chain(self.ways_back())
                .collect(),
            account,
            source_warnings: self.warnings(),
            has_shards: self.input.has_shards,
        };
        if summary.has_images() {
            self.name_format(build)?;
        }
        Ok(summary)
    }

    /// Lets loaders name the format by its build.
    fn name_format(&self, build: &str) -> anyhow::Result<()> {
        let out = &self.state.out;
        if let Some(format) = self.request.recipe.storage.format() {
            let manifest = dataset::load_by_name(out, &self.request.name)?;
            if dataset::format_for(out, &manifest, build).ok() != Some(format) {
                dataset::name_format(out, &manifest, build, format)?;
            }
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
