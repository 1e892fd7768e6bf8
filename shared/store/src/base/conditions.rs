//! Checks whether a store supports conditional puts before any work that depends on them starts.

use super::reason::{Kind, Reason, cause};
use super::{Base, path};
use bytes::Bytes;
use imgcalc_shared::task::Failure;
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::sync::atomic::Ordering::Relaxed;

impl Base {
    /// Fails if the store or file system refuses or ignores the condition that an object must not exist yet.
    /// Without that condition,
    /// if two imports used the same name concurrently, the later one would silently replace the earlier one. The check
    /// uses a probe object and runs once per handle.
    pub fn check_conditions(&self) -> Result<(), Failure> {
        if self.inner.conditions_seen.load(Relaxed) {
            return Ok(());
        }
        // Nobody else writes this key.
        let key = format!("probes/{:016x}", RandomState::new().hash_one(std::process::id()));
        let tried = self.try_conditions(&key);
        let deleted = self.delete(&key);
        tried?;
        deleted?;
        self.inner.conditions_seen.store(true, Relaxed);
        Ok(())
    }

    fn try_conditions(&self, key: &str) -> Result<(), Failure> {
        let path = path(key)?;
        let create = |text: &'static str| {
            self.wait(async || self.create(&path, &Bytes::from_static(text.as_bytes())).await)
        };
        let why = match create("first").and_then(|_| create("second")) {
            Ok(false) => return Ok(()),
            Ok(true) => "it replaces the object".to_string(),
            Err(error) => {
                let reason = Reason::of(&error);
                let is_unsupported = cause::<io::Error>(&error)
                    .is_some_and(|error| error.kind() == io::ErrorKind::Unsupported);
                // Otherwise, the condition is to blame only if the store accepts the same object without one.
                if !is_unsupported
                    && (reason.kind != Kind::Permanent || self.put_temporary(key, "plain").is_err())
                {
                    return Err(self.failed("write", key, error));
                }
                reason.text
            }
        };
        if !self.is_remote() {
            return Err(Failure::storage(format!(
                "the folder {} cannot hold a base: its file system cannot make hard links ({why}), which keep two writers \
                 from taking the same name; if it is a mounted bucket, use the bucket's own URL, with s3://, gs:// or az://",
                self.url()
            )));
        }
        Err(Failure::storage(format!(
            "the store at {} cannot hold a base: when asked to write an object only if it does not exist yet \
             (a conditional put, If-None-Match), {why}; use a store that supports this, such as Amazon S3, \
             Cloudflare R2 or a recent version of MinIO; for Google Cloud Storage, write gs:// instead of s3://",
            self.url()
        )))
    }
}
