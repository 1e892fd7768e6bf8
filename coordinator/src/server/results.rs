//! Checks that the objects named in a result exist in the base before the result is committed. Their
//! contents are not read: the key must contain the digest and the length must match. Whoever reads an
//! object later verifies its contents.

use imgcalc_data::Base;
use imgcalc_shared::dataset::ObjectRef;
use imgcalc_shared::task::{Failure, Outcome};
use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::Semaphore;

/// Maximum time to wait for a base to respond. Accepting a valid result must not depend on the
/// coordinator's connection to the base.
const ANSWER_MAX: Duration = Duration::from_secs(5);

/// Maximum number of results checked concurrently. Any others are accepted unchecked, because an unresponsive base,
/// such as a folder on a disconnected network drive, would otherwise use up all threads.
const CHECKS_MAX: usize = 16;

pub(super) struct Results {
    /// Open bases by URL.
    bases: Arc<Mutex<HashMap<String, Base>>>,
    checks: Arc<Semaphore>,
}

impl Default for Results {
    fn default() -> Results {
        Results {
            bases: Arc::default(),
            checks: Arc::new(Semaphore::new(CHECKS_MAX)),
        }
    }
}

impl Results {
    /// What is wrong with the objects that an outcome names, as far as this machine can tell.
    pub(super) async fn missing(&self, url: &str, outcome: &Outcome) -> Option<String> {
        let named = outcome.objects().into_iter();
        let named: Vec<_> = named.map(|(what, object)| (what, object.clone())).collect();
        if named.is_empty() {
            return None;
        }
        let check = Arc::clone(&self.checks).try_acquire_owned().ok()?;
        let (bases, of) = (Arc::clone(&self.bases), url.to_string());
        let check = tokio::task::spawn_blocking(move || {
            let base = open(&bases, &of)?;
            let mut wrong = named.iter().map(|(what, object)| look(&base, what, object));
            let wrong = wrong.find_map(|wrong| wrong.unwrap_or(None));
            drop(check);
            wrong
        });
        match tokio::time::timeout(ANSWER_MAX, check).await {
            Ok(wrong) => wrong.ok().flatten(),
            Err(_) => {
                tracing::debug!(
                    base = url,
                    "the base did not respond in time; the result is accepted unchecked"
                );
                None
            }
        }
    }
}

/// A base, if this machine can open it now.
fn open(bases: &Mutex<HashMap<String, Base>>, url: &str) -> Option<Base> {
    let lock = || bases.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(base) = lock().get(url) {
        return Some(base.clone());
    }
    let base = Base::open_existing(url).ok()?;
    lock().insert(url.into(), base.clone());
    Some(base)
}

/// What is wrong with an object. An `Err` says nothing about the object.
fn look(base: &Base, what: &str, object: &ObjectRef) -> Result<Option<String>, Failure> {
    let ObjectRef { key, bytes, digest } = object;
    if !key.contains(&digest.to_string()) {
        return Ok(Some(format!(
            "the {what} object {key} does not carry the digest {digest}"
        )));
    }
    let url = base.url();
    Ok(match base.head(key)? {
        Some(found) if found == *bytes => None,
        Some(found) => Some(format!(
            "the {what} object {key} in {url} has {found} bytes, not {bytes}"
        )),
        // If this machine cannot see the base's contents at all, a missing object proves nothing.
        None if base.list("datasets")?.is_empty() => None,
        None => Some(format!("the {what} object {key} is not in {url}")),
    })
}
