//! One run of a table, as any of its processes sees it.
//!
//! Each step stores what it has found under `runs/NUMBER`, where the first writer wins, so a step may be repeated at any time. The
//! object `current` names the latest run, and an earlier one changes nothing that is shared once it sees that.

use super::files::Files;
use super::index::AnswerCache;
use super::source::Source;
use super::view::View;
use super::{Place, Request, Selection, stored};
use crate::pass;
use crate::pass::listing::Item;
use anyhow::{bail, ensure};
use imgcalc_data::Base;
use imgcalc_data::sources::source::readers;
use imgcalc_program::now_ms;
use imgcalc_shared::task::{Failure, JobRun, PredictionOutcome, PredictionStep};
use imgcalc_store::observer::Observer;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::any::Any;
use std::num::NonZeroU64;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

pub(super) const CURRENT: &str = "current";
pub(super) const LATEST: &str = "latest";
pub(super) const RUNS: &str = "runs";
/// A run that is answering leaves a sign of life in each period of this length.
const ALIVE_MS: u64 = 30_000;

/// Keep it between the tasks of a run, because it caches what they share.
pub struct Run {
    pub(super) job: JobRun,
    pub(super) base: Base,
    pub(super) request: Request,
    pub(super) place: Place,
    pub(super) view: View,
    pub(super) selection: Selection,
    /// For requests to the base.
    pub(super) threads: rayon::ThreadPool,
    pub(super) cache: AnswerCache,
    /// When this process last looked whether a partial table is due.
    pub(super) looked_at: Mutex<Instant>,
    latest_record: Mutex<Option<(String, Arc<dyn Any + Send + Sync>)>>,
}

impl Run {
    pub fn open(job: &JobRun) -> anyhow::Result<Run> {
        let base = Base::open_existing(&job.base).map_err(|failure| Failure::storage(failure.message))?;
        let Some(sealed) = stored::unless_damaged(base.get_verified(&job.request).map_err(Into::into))?
        else {
            bail!(Failure::storage(format!(
                "the request is not in {}: that folder was deleted, or is another place on this machine",
                base.url()
            )));
        };
        let request: Request = pass::open(&base, &job.request.key, &sealed)?;
        let place = Place::of(&request.out)?;
        let selection = request.selection.as_ref().map(|stored| stored.load(&base));
        Ok(Run {
            selection: selection.transpose()?.unwrap_or_default(),
            job: job.clone(),
            view: View::new(&request.package, place.is_coco())
                .binary(place.is_parquet())
                .with_extras(request.extras),
            threads: readers(base.folder().is_none())?,
            base,
            request,
            place,
            cache: AnswerCache::default(),
            looked_at: Mutex::new(Instant::now()),
            latest_record: Mutex::default(),
        })
    }

    /// The run that has last taken the table over, for a client that may have joined it with the same request.
    pub fn open_latest(job: &JobRun) -> anyhow::Result<Run> {
        let mut run = Run::open(job)?;
        run.job.number = stored::load(&run.base, CURRENT)?.unwrap_or(job.number);
        Ok(run)
    }

    pub fn is(&self, job: &JobRun) -> bool {
        self.job == *job
    }

    pub fn base(&self) -> &Base {
        &self.base
    }

    pub fn request(&self) -> &Request {
        &self.request
    }

    /// Does a step that needs no net.
    pub fn step(&self, step: &PredictionStep, observer: &dyn Observer) -> anyhow::Result<PredictionOutcome> {
        let outcome = match step {
            PredictionStep::Open => return self.begin(observer),
            PredictionStep::List { portion } => self.list(*portion, observer),
            PredictionStep::Collect { turn } => self.collect(*turn),
            PredictionStep::Check { turn, trust, portion } => self.check(*turn, trust, *portion, observer),
            PredictionStep::Count { turn, trust } => self.count(*turn, trust),
            PredictionStep::Draw { turn, round } => self.draw(*turn, round),
            PredictionStep::Write { turn, portion } => self.write(*turn, *portion, observer),
            PredictionStep::Publish { turn } => self.publish(*turn),
            PredictionStep::Answer { .. } | PredictionStep::Learn { .. } | PredictionStep::Fit { .. } => {
                bail!("this step needs a net")
            }
        };
        // A later run deletes the records of this one.
        outcome.or_else(|error| self.fence().and(Err(error)))
    }

    /// The number of the unfinished run that has been answering within about the last minute.
    pub fn is_busy(base: &Base) -> anyhow::Result<Option<NonZeroU64>> {
        let Some(number) = stored::load::<NonZeroU64>(base, CURRENT)? else {
            return Ok(None);
        };
        let period = now_ms() / ALIVE_MS;
        for period in [period, period - 1] {
            if base.exists(&format!("{RUNS}/{number}/alive-{period}"))? {
                return Ok(Some(number));
            }
        }
        Ok(None)
    }

    pub(super) fn show_life(&self) -> anyhow::Result<()> {
        self.is_first_at(&format!("alive-{}", now_ms() / ALIVE_MS))
            .map(drop)
    }

    /// True for only one of the processes that ask with this name.
    pub(super) fn is_first_at(&self, name: &str) -> anyhow::Result<bool> {
        let key = self.key(name);
        let claim = format!("{} {:?}", std::process::id(), Instant::now());
        Ok(!self.base.exists(&key)? && self.base.put_if_absent(&key, claim)?)
    }

    /// Fails if a later run has begun.
    pub(super) fn fence(&self) -> anyhow::Result<()> {
        ensure!(
            stored::load::<u64>(&self.base, CURRENT)?.is_none_or(|current| current == self.number()),
            "a later run has taken over {}, with all answers so far",
            self.place
        );
        Ok(())
    }

    pub(super) fn number(&self) -> u64 {
        self.job.number.get()
    }

    pub(super) fn folder(&self) -> String {
        format!("{RUNS}/{}", self.number())
    }

    pub(super) fn key(&self, name: &str) -> String {
        format!("{}/{name}", self.folder())
    }

    pub(super) fn source(&self) -> anyhow::Result<Source> {
        let Request {
            source,
            columns,
            is_unlisted,
            ..
        } = &self.request;
        match columns.as_ref().filter(|_| *is_unlisted) {
            Some((url, name)) => Ok(Source::converted(source, url, name.as_deref(), &self.place)),
            None => Source::open(source, &self.place),
        }
    }

    pub(super) fn files(&self, witnesses: &[Item]) -> anyhow::Result<Files> {
        let source = self.source()?;
        let witnesses = if self.request.is_unlisted { &[] } else { witnesses };
        Ok(Files::new(source.root.clone(), source.is_file, witnesses.into()))
    }

    /// What an earlier step has stored.
    pub(super) fn record<T: DeserializeOwned + Any + Send + Sync>(
        &self,
        name: &str,
    ) -> anyhow::Result<Arc<T>> {
        let mut latest = self.latest_record.lock().unwrap_or_else(PoisonError::into_inner);
        let known = latest.take().filter(|(known, _)| known == name);
        let record: Arc<T> = match known.and_then(|(_, record)| record.downcast().ok()) {
            Some(record) => record,
            None => Arc::new(pass::read(&self.base, &self.key(name))?),
        };
        *latest = Some((name.into(), record.clone()));
        Ok(record)
    }

    /// The record of this name, which is made unless another attempt has stored it.
    pub(super) fn agree_on<T: Serialize + DeserializeOwned + Any + Send + Sync>(
        &self,
        name: &str,
        make: impl FnOnce() -> anyhow::Result<T>,
    ) -> anyhow::Result<Arc<T>> {
        self.store_once(name, make)?;
        self.record(name)
    }

    pub(super) fn store_once<T: Serialize>(
        &self,
        name: &str,
        make: impl FnOnce() -> anyhow::Result<T>,
    ) -> anyhow::Result<()> {
        let key = self.key(name);
        if !self.base.exists(&key)? {
            pass::store_bytes(&self.base, &key, pass::pack(&make()?)?)?;
        }
        Ok(())
    }
}

impl std::fmt::Debug for Run {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.job.fmt(f)
    }
}
