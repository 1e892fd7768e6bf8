//! Keeps a process from deleting objects while another one begins to rely on them.
//!
//! ```text
//! writer    write objects ─▶ [ check that they exist ─▶ commit ]
//! deleter                    [ read what is needed ─▶ delete the rest ]
//! ```
//!
//! The steps in brackets need a lease, which is an empty object. A process writes its own and then lists all, so of two
//! processes at least one sees the other. Writers exclude only deleters. The lease of a killed process expires. Its age is
//! measured against the lister's own lease, so only the store's clock counts.

use super::{Base, Object};
use crate::files::shape::is_hex;
use imgcalc_program::now_ms;
use imgcalc_shared::task::Failure;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::JoinHandle;
use std::time::Duration;

pub const LEASES: &str = "datasets/leases";
/// Others disregard a lease that has not been renewed for this long.
const EXPIRES_MS: u64 = 60_000;
/// Its holder stops earlier, which leaves time for the requests that are under way.
const TRUSTED_MS: u64 = 30_000;
const RENEWAL: Duration = Duration::from_secs(5);
const POLL: Duration = Duration::from_millis(200);
/// The user is told of a wait after this many polls.
const QUIET_POLLS: u64 = 10;
/// The starts of the names. The lease with the later name gives way, so writers go first.
const COMMIT: &str = "commit";
const DELETE: &str = "delete";

pub fn is_key(key: &str) -> bool {
    let random = |purpose| {
        key.strip_prefix(LEASES)?
            .strip_prefix('/')?
            .strip_prefix(purpose)?
            .strip_prefix('-')
    };
    [COMMIT, DELETE]
        .into_iter()
        .filter_map(random)
        .any(|random| is_hex(random, 16..=16))
}

pub struct Lease {
    base: Base,
    key: String,
    trusted_until_ms: Arc<AtomicU64>,
    renewer: Option<(Sender<()>, JoinHandle<()>)>,
}

impl Lease {
    /// Waits until no process is deleting.
    pub fn for_commit(base: &Base) -> Result<Lease, Failure> {
        Lease::new(base, COMMIT).acquire()
    }

    /// Waits until no other process is committing or deleting.
    pub fn for_deletion(base: &Base) -> Result<Lease, Failure> {
        match Lease::new(base, DELETE).acquire() {
            // Deleting is the remedy for a full disk, on which nobody can commit either.
            Err(failure) if base.says_full(&failure) => {
                let lease = Lease::new(base, DELETE);
                lease.trusted_until_ms.store(u64::MAX, Relaxed);
                Ok(lease)
            }
            acquired => acquired,
        }
    }

    /// Fails if others may have stopped respecting this lease.
    pub fn check(&self) -> Result<(), Failure> {
        if now_ms() < self.trusted_until_ms.load(Relaxed) {
            return Ok(());
        }
        Err(Failure::storage(format!(
            "this process lost touch with {} for over {} s, so another one may have changed it; run the same command again",
            self.base.url(),
            TRUSTED_MS / 1000
        )))
    }

    fn new(base: &Base, purpose: &str) -> Lease {
        let random = RandomState::new().hash_one(std::process::id());
        Lease {
            base: base.clone(),
            key: format!("{LEASES}/{purpose}-{random:016x}"),
            trusted_until_ms: Arc::default(),
            renewer: None,
        }
    }

    fn acquire(mut self) -> Result<Lease, Failure> {
        for polls in 0.. {
            self.trusted_until_ms.store(now_ms() + TRUSTED_MS, Relaxed);
            self.base.put_temporary(&self.key, "")?;
            let Some(other) = self.first_conflict()? else {
                break;
            };
            if other.key < self.key {
                self.base.delete(&self.key)?;
            }
            if polls == QUIET_POLLS {
                imgcalc_program::note!(
                    "waiting for another process that is changing {}; if it was killed, this takes up to {} s",
                    self.base.url(),
                    EXPIRES_MS / 1000
                );
            }
            self.base.pause(POLL);
        }
        let (stop, stopped) = mpsc::channel();
        let base = self.base.clone();
        let key = self.key.clone();
        let until = self.trusted_until_ms.clone();
        let renew = move || {
            while stopped.recv_timeout(RENEWAL) == Err(RecvTimeoutError::Timeout) {
                let started = now_ms();
                // A lease that has lapsed stays lapsed.
                if base.put_temporary(&key, "").is_ok() && now_ms() < until.load(Relaxed) {
                    until.store(started + TRUSTED_MS, Relaxed);
                }
            }
        };
        self.renewer = Some((stop, std::thread::spawn(renew)));
        Ok(self)
    }

    /// Also deletes the leases that have expired.
    fn first_conflict(&self) -> Result<Option<Object>, Failure> {
        let mut others = self.base.objects_in(Some(LEASES))?;
        others.retain(|other| is_key(&other.key));
        let Some(own) = others.iter().position(|lease| lease.key == self.key) else {
            return Err(Failure::storage(format!(
                "{} does not list {}, which has just been written; a base needs a store with consistent listings",
                self.base.url(),
                self.key
            )));
        };
        let now_ms = others.remove(own).modified_ms;
        let (live, expired): (Vec<&Object>, Vec<&Object>) = others
            .iter()
            .partition(|lease| lease.modified_ms + EXPIRES_MS > now_ms);
        self.base.sweep(&expired)?;
        let conflicts = |other: &&Object| self.key.contains(DELETE) || other.key.contains(DELETE);
        Ok(live
            .into_iter()
            .filter(conflicts)
            .min_by_key(|other| &other.key)
            .cloned())
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        if let Some((stop, renewer)) = self.renewer.take() {
            drop(stop);
            let _ = renewer.join();
        }
        // If this fails, the lease expires.
        let _ = self.base.delete(&self.key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::SystemTime;

    #[test]
    fn writers_share_a_base_and_a_deleter_waits_until_their_leases_end_or_expire() {
        let folder = tempfile::tempdir().unwrap();
        let base = Base::open(folder.path().to_str().unwrap()).unwrap();
        let writers = [(); 2].map(|()| Lease::for_commit(&base).unwrap());
        let [killed, deleter] = [COMMIT, DELETE].map(|purpose| Lease::new(&base, purpose));
        base.put(&deleter.key, "").unwrap();
        assert!(deleter.first_conflict().unwrap().is_some());
        assert_eq!(writers[0].first_conflict().unwrap().unwrap().key, deleter.key);
        writers[0].check().unwrap();
        writers[0].trusted_until_ms.store(now_ms(), Relaxed);
        writers[0].check().unwrap_err();
        drop(writers);

        base.put(&killed.key, "").unwrap();
        assert_eq!(deleter.first_conflict().unwrap().unwrap().key, killed.key);
        let file = std::fs::File::open(folder.path().join(&killed.key)).unwrap();
        file.set_modified(SystemTime::UNIX_EPOCH).unwrap();
        assert_eq!(deleter.first_conflict().unwrap(), None);
        assert!(!base.exists(&killed.key).unwrap());
    }
}
