//! Objects that exist only during a measurement.

use imgcalc_data::Base;
use imgcalc_data::space::SCRATCH;
use imgcalc_shared::task::Failure;
use std::sync::atomic::{AtomicU64, Ordering};

/// Writes objects under unique names and deletes them when it is dropped.
pub(in crate::stages) struct Scratch<'a> {
    pub(in crate::stages) base: &'a Base,
    prefix: String,
    keys: Vec<String>,
}

impl<'a> Scratch<'a> {
    pub(in crate::stages) fn new(base: &'a Base) -> Self {
        static COUNT: AtomicU64 = AtomicU64::new(0);
        let since = std::time::SystemTime::now()
            .duration_since(std::time::UNIX_EPOCH)
            .unwrap_or_default();
        let count = COUNT.fetch_add(1, Ordering::Relaxed);
        Scratch {
            base,
            // Several machines may share the base, so the process id and counter alone are not unique.
            prefix: format!(
                "{SCRATCH}/{:x}-{:x}-{count:x}",
                since.as_nanos(),
                std::process::id()
            ),
            keys: Vec::new(),
        }
    }

    /// Writes an object and returns its key.
    pub(in crate::stages) fn put(&mut self, name: &str, bytes: Vec<u8>) -> Result<String, Failure> {
        let key = format!("{}-{name}", self.prefix);
        self.keys.push(key.clone());
        self.base.put_temporary(&key, bytes)?;
        Ok(key)
    }
}

impl Drop for Scratch<'_> {
    fn drop(&mut self) {
        for key in &self.keys {
            if let Err(error) = self.base.delete(key) {
                tracing::warn!(key, %error, "a temporary object remains in the base");
            }
        }
    }
}
