//! Does the steps of one run. Each can be repeated, and needs nothing from the process that did the step before.

use super::state::{FOLDERS, REQUEST, Tally, Unit};
use super::{Conversion, Request, Summary};
use crate::pass::listing::Listing;
use crate::pass::{self, State};
use anyhow::{Context, ensure};
use imgcalc_data::Base;
use imgcalc_data::sources::scan::NoObjects;
use imgcalc_shared::dataset::ObjectRef;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::task::{
    ConversionOutcome, ConversionRound, ConversionStep, ConvertStep, JobRun, Portion,
};
use imgcalc_store::observer::Observer;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::hash::{BuildHasher, RandomState};
use std::num::NonZeroU64;

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct StoredRequest {
    request: Request,
    /// The name of the build that the conversion follows.
    build: String,
}

/// One run of a conversion. Keep it between steps, because it holds the listing of the source.
pub struct Run {
    job: JobRun,
    stored: StoredRequest,
    out: Base,
    /// Holds the request, the listing and the summary: `out` for workers, and otherwise memory.
    exchange: Base,
    opened: Option<Conversion>,
}

impl Run {
    /// Refuses an `out` that holds something else, and stores the request there for workers.
    pub fn for_workers(out: Base, request: Request, build: &str) -> anyhow::Result<Run> {
        request.check(&out, false)?;
        Run::new(out.clone(), out, request, build)
    }

    /// A run whose steps this process does itself.
    pub fn local(out: Base, request: Request, build: &str) -> anyhow::Result<Run> {
        request.check(&out, false)?;
        Run::new(out, Base::open("memory://")?, request, build)
    }

    fn new(out: Base, exchange: Base, request: Request, build: &str) -> anyhow::Result<Run> {
        let prefix = request.state(out.clone()).prefix;
        let stored = StoredRequest {
            request,
            build: build.into(),
        };
        let bytes = pass::seal(&stored);
        // Readers of JSON keep only 53 bits of a number.
        let random = RandomState::new().hash_one(imgcalc_program::now_ms()) >> 12;
        let job = JobRun {
            base: exchange.url().into(),
            request: exchange.put(&format!("{prefix}{REQUEST}{}", Digest::of(&bytes).short()), bytes)?,
            number: NonZeroU64::MIN.saturating_add(random),
        };
        Ok(Run {
            job,
            stored,
            out,
            exchange,
            opened: None,
        })
    }

    /// For a worker.
    pub fn open(job: &JobRun) -> anyhow::Result<Run> {
        let out = Base::open_existing(&job.base)?;
        Ok(Run {
            job: job.clone(),
            stored: load_request(&out, &job.request.key)?,
            exchange: out.clone(),
            out,
            opened: None,
        })
    }

    pub fn job(&self) -> &JobRun {
        &self.job
    }

    /// See [`Conversion::warnings`]. There are none before the first step.
    pub fn warnings(&self) -> Vec<String> {
        self.opened.as_ref().map(Conversion::warnings).unwrap_or_default()
    }

    /// Reads what the last step has stored.
    pub fn summary(&self, summary: &ObjectRef) -> anyhow::Result<Summary> {
        // A second attempt at that step may have written it again, so its digest is not compared.
        let (mut summary, changed): (Summary, _) = pass::read(&self.exchange, &summary.key)?;
        summary.account.changed = changed;
        Ok(summary)
    }

    /// Opens the source and the result for a step, and writes nothing. An error may mean that only this machine cannot see them.
    pub fn prepare<'a>(
        &'a mut self,
        step: &'a ConversionStep,
        observer: &dyn Observer,
    ) -> anyhow::Result<PreparedStep<'a>> {
        let (round, is_between_rounds) = match step {
            ConversionStep::Plan { .. } => (None, true),
            ConversionStep::Close { rounds } => (rounds.last().copied(), true),
            ConversionStep::Read { round, .. }
            | ConversionStep::Count { round }
            | ConversionStep::Mix { round, .. }
            | ConversionStep::End { round } => (Some(*round), false),
        };
        let is_current = match &self.opened {
            // A plan must come with a listing that can be handed to the other workers.
            Some(opened) if round.is_none() && opened.input.listing.is_none() => false,
            Some(opened) if is_between_rounds => !self.out.exists(&opened.state.key(".done"))?,
            Some(opened) if Some(opened.state.round) == round => !opened.plan.items.is_empty(),
            Some(opened) => Some(opened.state.round) > round,
            None => false,
        };
        let conversion = match self.opened.take().filter(|_| is_current) {
            Some(conversion) => conversion,
            None => {
                let listing: Option<Listing> = match round {
                    Some(round) => pass::load(&self.exchange, &self.listing_key(round))?,
                    None => None,
                };
                let scan = listing.map(Listing::into_scan).transpose()?;
                Conversion::survey(
                    self.out.clone(),
                    self.stored.request.clone(),
                    scan,
                    false,
                    observer,
                )?
            }
        };
        Ok(PreparedStep {
            run: self,
            step,
            conversion,
        })
    }

    /// Whether an error of [`Run::prepare`] is about what the source or the result holds, so that no other machine does better.
    /// After the first plan, that has been accepted.
    pub fn is_bad_input(step: &ConversionStep, error: &anyhow::Error) -> bool {
        // The readers of labels give only text.
        let text = format!("{error:#}");
        let is_unreachable = error.chain().any(|cause| cause.is::<std::io::Error>())
            || text.contains("cannot read")
            || text.contains("--allow");
        *step == ConversionStep::Plan { turn: 0 } && (error.is::<NoObjects>() || !is_unreachable)
    }

    fn state(&self, round: u32) -> State {
        State {
            round,
            ..self.stored.request.state(self.out.clone())
        }
    }

    /// It is deleted with the round's folder. Without it, a step lists the source itself.
    fn listing_key(&self, round: u32) -> String {
        self.state(round).working(&format!("listing-{}", self.job.number))
    }

    fn plan(&self, conversion: &mut Conversion) -> anyhow::Result<ConversionRound> {
        conversion.begin()?;
        let Conversion {
            state, plan, input, ..
        } = &*conversion;
        if let Some(listing) = input.listing.as_ref().filter(|_| !plan.items.is_empty()) {
            state.make_folders(&FOLDERS);
            self.exchange
                .put(&self.listing_key(state.round), listing.clone())?;
        }
        Ok(ConversionRound {
            round: state.round,
            units: plan.units().try_into()?,
            images: (!input.has_shards).then_some(plan.items.len() as u64),
            is_mixed: conversion.converter.codebook().is_some(),
            is_resumed: conversion.is_resumed,
        })
    }

    fn close(
        &self,
        conversion: &mut Conversion,
        rounds: &[u32],
        observer: &dyn Observer,
    ) -> anyhow::Result<ConversionOutcome> {
        conversion.new = Tally::default();
        for &round in rounds {
            let done = self.state(round).done()?;
            conversion
                .new
                .add(done.context("the note of the finished conversion is missing")?);
        }
        let summary = conversion.close(&self.stored.build, observer)?;
        let account = &summary.account;
        let errors = account.missing.len() as u64;
        let key = format!("{}.summary", conversion.state.prefix);
        Ok(ConversionOutcome::Closed {
            images: account.converted + errors,
            errors,
            has_images: summary.has_images(),
            summary: self
                .exchange
                .put(&key, pass::pack(&(&summary, &account.changed))?)?,
        })
    }
}

/// See [`Run::prepare`].
pub struct PreparedStep<'a> {
    run: &'a mut Run,
    step: &'a ConversionStep,
    conversion: Conversion,
}

impl PreparedStep<'_> {
    /// Does the step. That of a round which has ended does nothing.
    pub fn execute(self, observer: &dyn Observer) -> anyhow::Result<ConversionOutcome> {
        let PreparedStep {
            run,
            step,
            mut conversion,
        } = self;
        let outcome = match *step {
            ConversionStep::Plan { .. } => ConversionOutcome::Planned(run.plan(&mut conversion)?),
            ConversionStep::Read { round, portion } => {
                let (images, errors) = conversion.in_round(round, |conversion| {
                    conversion.work(ConvertStep::Read, portion, observer)?;
                    conversion.unless_ended((0, 0), || conversion.count_read(portion))
                })?;
                ConversionOutcome::Read { images, errors }
            }
            ConversionStep::Count { round } => {
                let [parts, _] =
                    conversion.in_round(round, |conversion| conversion.left(ConvertStep::Mix))?;
                ConversionOutcome::Counted {
                    parts: parts.try_into()?,
                }
            }
            ConversionStep::Mix { round, portion } => {
                conversion.in_round(round, |conversion| {
                    conversion.work(ConvertStep::Mix, portion, observer)
                })?;
                ConversionOutcome::Done
            }
            ConversionStep::End { round } => {
                conversion.in_round(round, Conversion::finish)?;
                ConversionOutcome::Done
            }
            ConversionStep::Close { ref rounds } => run.close(&mut conversion, rounds, observer)?,
        };
        run.opened = Some(conversion);
        Ok(outcome)
    }
}

impl Conversion {
    /// Calls `work` with the stored plan of a round, unless that has ended. It never begins a new round.
    fn in_round<T: Default>(
        &mut self,
        round: u32,
        work: impl FnOnce(&mut Conversion) -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        if self.state.round > round {
            return Ok(T::default());
        }
        if self.plan.items.is_empty() {
            ensure!(
                self.state.round == round && self.state.out.exists(&self.state.key(".plan"))?,
                "the plan of the conversion is no longer in {}; run the same command again",
                self.state.out.url()
            );
            self.begin()?;
        }
        work(self)
    }

    /// The numbers of [`ConversionOutcome::Read`].
    fn count_read(&self, portion: Portion) -> anyhow::Result<(u64, u64)> {
        let mut tally = Tally::default();
        if portion == Portion::WHOLE {
            // The next step needs all notes too.
            tally.add(self.units()?.0.tally.clone());
        } else {
            for unit in portion.of(self.plan.units()) {
                tally.add(self.state.note_of::<Unit>(ConvertStep::Read, unit)?.tally);
            }
        }
        let errors = tally.skipped.len() as u64;
        let images = if self.input.has_shards {
            tally.images + errors
        } else {
            portion
                .of(self.plan.units())
                .map(|unit| self.plan.unit(unit).len() as u64)
                .sum()
        };
        Ok((images, errors))
    }
}

fn load_request<T: DeserializeOwned>(out: &Base, key: &str) -> anyhow::Result<T> {
    pass::load(out, key)?.with_context(|| {
        format!(
            "the request is not in {}: either that is another place on this machine, or it has been deleted",
            out.url()
        )
    })
}
