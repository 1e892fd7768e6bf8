//! Reads the objects that a listing has named, and tells the failure of one object from that of the store.
//!
//! The response does not tell: a store refuses one object as it refuses all. So an object is to blame only if it fails both before and
//! after the store has served another. An outage is waited for as long as in any other read.

use super::contact::SingleTry;
use super::object_version::ObjectVersion;
use super::reason::{Kind, Reason};
use super::{Base, Limits, PageRequest, again, path, transfer};
use bytes::Bytes;
use imgcalc_shared::task::Failure;
use object_store::path::Path;
use object_store::{GetOptions, GetRange};
use std::ops::Range;
use std::time::Instant;

/// Number of retries before other objects are tried. They take about a second in all.
const QUICK_RETRIES: usize = 6;
/// The first of them comes this many times sooner than in other requests, because later images wait for it.
const QUICK_FACTOR: u32 = 10;

/// Why one object cannot be read from a store that works.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ObjectError {
    /// There is no such object.
    Missing,
    /// With the store's reason, and any advice.
    Unreadable(String),
}

type Contents = (Bytes, ObjectVersion);

impl Base {
    /// Reads an object, or as much of a range as exists, usually with one request. `witnesses` gives the keys of other objects, which
    /// are not empty. The outer error is a failure of the whole store.
    pub fn get_listed(
        &self,
        key: &str,
        range: Option<Range<u64>>,
        witnesses: &dyn Fn() -> Vec<String>,
    ) -> Result<Result<Contents, ObjectError>, Failure> {
        let path = path(key)?;
        let limits = &self.inner.limits;
        let options = GetOptions {
            range: range.map(GetRange::Bounded),
            ..GetOptions::default()
        };
        let start = Instant::now();
        let mut worked_before = false;
        let mut retries = QUICK_RETRIES;
        loop {
            let error = match self.get_quickly(&path, &options, retries) {
                Ok(contents) => {
                    self.inner.meter.needed(contents.0.len());
                    return Ok(Ok(contents));
                }
                Err(error) => error,
            };
            let reason = Reason::of(&error);
            let works = match reason.kind {
                Kind::NoObject => return Ok(Err(ObjectError::Missing)),
                Kind::Archived => return Ok(Err(unreadable(&reason))),
                Kind::NoPlace => false,
                Kind::Refused | Kind::Permanent | Kind::Transient | Kind::UnknownHost => {
                    self.serves_others(key, &witnesses(), start)?
                }
            };
            if works && worked_before {
                return Ok(Err(unreadable(&reason)));
            }
            if !works {
                if !reason.is_transient() || start.elapsed() >= limits.retries_total_max {
                    return Err(self.failed("read", key, error));
                }
                self.pause((start.elapsed() / 2).min(limits.backoff_max));
            }
            worked_before = works;
            retries = if works { QUICK_RETRIES } else { 0 };
        }
    }

    /// Whether the store confirms at the first try that an object exists.
    pub fn is_in_sight(&self, key: &str) -> bool {
        let options = GetOptions {
            head: true,
            ..GetOptions::default()
        };
        path(key).is_ok_and(|path| self.get_quickly(&path, &options, 0).is_ok())
    }

    /// `start` is the time of the first try to read `key`. Without any other object, a listing decides.
    fn serves_others(&self, key: &str, witnesses: &[String], start: Instant) -> Result<bool, Failure> {
        let options = GetOptions {
            range: Some(GetRange::Bounded(0..1)),
            ..GetOptions::default()
        };
        let mut has_failed = false;
        for witness in witnesses.iter().filter(|witness| *witness != key) {
            let retries = if has_failed { 0 } else { QUICK_RETRIES / 2 };
            match self
                .get_quickly(&path(witness)?, &options, retries)
                .map_err(|error| Reason::of(&error).kind)
            {
                Ok(_) | Err(Kind::Archived) => return Ok(true),
                Err(Kind::NoObject) => {}
                Err(_) if start.elapsed() >= self.inner.limits.retries_total_max => return Ok(false),
                Err(_) => has_failed = true,
            }
        }
        if !has_failed {
            self.list_page(PageRequest {
                prefix: key,
                objects_max: Some(1),
                ..PageRequest::default()
            })?;
        }
        Ok(!has_failed)
    }

    fn get_quickly(
        &self,
        path: &Path,
        options: &GetOptions,
        retries_max: usize,
    ) -> object_store::Result<Contents> {
        let inner = &*self.inner;
        let read = || async move {
            let mut single_try = options.clone();
            single_try.extensions.insert(SingleTry);
            inner.meter.request();
            let response = self.store().get_opts(path, single_try).await?;
            let version = ObjectVersion {
                length: response.meta.size,
                tag: response.meta.e_tag.clone(),
            };
            let range = response.range.clone();
            let bytes = if options.head {
                Bytes::new()
            } else if range.end - range.start <= inner.read_limits.request_bytes_max {
                transfer::read_body(response, &inner.meter).await?
            } else {
                drop(response);
                let tag = version.tag.clone();
                transfer::read_range(self.store(), path, range, tag, &inner.read_limits, &inner.meter).await?
            };
            Ok((bytes, version))
        };
        let Some(remote) = &inner.remote else {
            return self.wait(read);
        };
        let limits = Limits {
            retries_max,
            backoff_first: inner.limits.backoff_first / QUICK_FACTOR,
            retries_total_max: inner.limits.retries_total_max.min(inner.limits.silence_max),
            ..inner.limits.clone()
        };
        remote
            .runtime
            .block_on(again::persist(&limits, &*remote.credentials, read))
    }
}

fn unreadable(reason: &Reason) -> ObjectError {
    let mut text = format!("the store does not serve it: {}", reason.text);
    // The advice for a transient error is about the whole store.
    if !reason.is_transient() && !reason.advice.is_empty() {
        text += &format!("; {}", reason.advice);
    }
    ObjectError::Unreadable(text)
}
