//! Turns errors from the store into failures that name the base and the key.

use super::Base;
use super::reason::{Kind, Reason, cause, innermost};
use imgcalc_shared::task::Failure;
use std::io;
use std::ops::Range;

const RETRIED: &str = "it was retried for up to";

impl Base {
    pub(super) fn missing(&self, key: &str) -> Failure {
        Failure::bad_data(format!("there is no {key} in {}", self.url()))
    }

    pub(super) fn failed(&self, verb: &str, key: &str, error: object_store::Error) -> Failure {
        let url = self.url();
        match cause(&error).map(io::Error::kind) {
            Some(io::ErrorKind::StorageFull) => Failure::storage(format!(
                "the base {url} is full: {key} cannot be written; free some space on its disk, then try again"
            )),
            Some(io::ErrorKind::QuotaExceeded) => Failure::storage(format!(
                "the base {url} is full: the disk quota does not allow {key} to be written; raise the quota, then try again"
            )),
            // A store's message is shortened, but that of a worker's reach ends with what to do.
            Some(io::ErrorKind::PermissionDenied) if !self.is_remote() => {
                Failure::storage(format!("cannot {verb} {key} in {url}: {}", innermost(&error)))
            }
            _ => self.explained(verb, key, &Reason::of(&error)),
        }
    }

    /// Whether [`Base::failed`] has blamed a full disk or quota.
    pub(super) fn says_full(&self, failure: &Failure) -> bool {
        failure
            .message
            .starts_with(&format!("the base {} is full", self.url()))
    }

    fn explained(&self, verb: &str, key: &str, reason: &Reason) -> Failure {
        if reason.kind == Kind::NoObject {
            return self.missing(key);
        }
        let mut message = format!("cannot {verb} {key} in {}: {}", self.url(), reason.text);
        if self.is_remote() && reason.is_transient() {
            let seconds = self.inner.limits.retries_total_max.as_secs();
            message += &format!("; {RETRIED} {seconds} s");
        }
        if !reason.advice.is_empty() {
            message += &format!("; {}", reason.advice);
        }
        Failure::storage(message)
    }

    pub(super) fn failed_range(&self, key: &str, range: Range<u64>, error: object_store::Error) -> Failure {
        // Stores report a range that starts beyond the end in different ways, so the length is looked up.
        if Reason::of(&error).is_transient() {
            return self.failed("read", key, error);
        }
        match self.head(key) {
            Ok(Some(bytes)) if bytes < range.end => self.truncated(key, bytes, range.end),
            _ => self.failed("read", key, error),
        }
    }

    pub(super) fn truncated(&self, key: &str, bytes: u64, needed: u64) -> Failure {
        Failure::bad_data(format!(
            "{key} in {} is truncated: it has {bytes} bytes, but {needed} are needed",
            self.url()
        ))
    }
}
