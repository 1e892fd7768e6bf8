//! Lets one command at a time work on a table. The lock only saves work: a run that has lost it is fenced off by the next one.
//!
//! On a disk, it is a lock on the file `lock`. Elsewhere it is a lease: whoever has created the highest `locks/NUMBER` holds it, and
//! renews it by writing that object again. The highest is never deleted, so no number is taken twice. No clocks are compared.

use crate::pass;
use bytes::Bytes;
use imgcalc_data::Base;
use imgcalc_shared::digest::Digest;
use serde::{Deserialize, Serialize};
use std::fs::{File, TryLockError};
use std::hash::{BuildHasher, RandomState};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

const FILE: &str = "lock";
const LEASES: &str = "locks";
/// Time without a renewal after which a lease is taken over.
const LEASE: Duration = Duration::from_secs(30);
const RENEW_EVERY: Duration = Duration::from_secs(5);
const POLL_EVERY: Duration = Duration::from_secs(1);

/// Held until it is dropped, or its process ends.
pub struct TableLock(Held);

enum Held {
    File(File),
    /// A message makes the thread give the lease back.
    Lease(mpsc::Sender<()>, Option<JoinHandle<()>>),
}

#[derive(Serialize, Deserialize)]
struct Lease {
    /// `None` where `/proc` does not tell.
    holder: Option<Process>,
    /// Tells two writers of the same key apart.
    token: u64,
    renewals: u64,
    is_released: bool,
}

#[derive(PartialEq, Serialize, Deserialize)]
struct Process {
    /// Stands for the boot and the namespace in which `id` is valid, and for the user, from whom others' processes may be hidden.
    machine: Digest,
    id: u32,
    start_ticks: u64,
}

/// Tries to get a lease.
struct Applicant<'a> {
    base: &'a Base,
    /// The lease of the holder, and when it was first seen like that.
    seen: Option<(Bytes, Instant)>,
}

impl TableLock {
    /// Takes the lock of the table with this base. If another command has it, calls `on_wait` and waits.
    pub fn acquire(base: &Base, on_wait: impl FnOnce()) -> anyhow::Result<TableLock> {
        let mut on_wait = Some(on_wait);
        let mut announce = || {
            if let Some(on_wait) = on_wait.take() {
                on_wait();
            }
        };
        // Some network file systems have no locks, and get a lease too.
        if let Some(file) = base
            .folder()
            .and_then(|folder| lock_file(&folder, &mut announce).ok())
        {
            return Ok(TableLock(Held::File(file)));
        }
        let mut applicant = Applicant { base, seen: None };
        loop {
            if let Some(lock) = applicant.apply(Instant::now())? {
                return Ok(lock);
            }
            announce();
            thread::sleep(POLL_EVERY);
        }
    }

    fn renewing(base: Base, key: String, mut lease: Lease) -> TableLock {
        let (release, released) = mpsc::channel();
        let renewer = thread::spawn(move || {
            while !lease.is_released {
                lease.is_released = released.recv_timeout(RENEW_EVERY) != Err(RecvTimeoutError::Timeout);
                lease.renewals += 1;
                // An outage fails the run itself, and the lease then expires.
                if Base::silent_stores().iter().all(|url| url != base.url()) {
                    let _ = base.put(&key, pass::seal(&lease));
                }
            }
        });
        TableLock(Held::Lease(release, Some(renewer)))
    }
}

impl Drop for TableLock {
    fn drop(&mut self) {
        match &mut self.0 {
            Held::File(file) => drop(file.unlock()),
            Held::Lease(release, renewer) => {
                let _ = release.send(());
                let _ = renewer.take().map(JoinHandle::join);
            }
        }
    }
}

fn lock_file(folder: &Path, on_wait: &mut dyn FnMut()) -> std::io::Result<File> {
    let path = folder.join(FILE);
    loop {
        std::fs::create_dir_all(folder)?;
        // NFS locks only files that are open for writing, but another user's file may be read-only.
        let file = File::options()
            .append(true)
            .create(true)
            .open(&path)
            .or_else(|_| File::open(&path))?;
        match file.try_lock() {
            Ok(()) => {}
            Err(TryLockError::Error(error)) => return Err(error),
            Err(TryLockError::WouldBlock) => {
                on_wait();
                file.lock()?;
                // A command that is refused deletes the folder that it has made.
                if path.metadata().ok().map(|present| present.ino()) != Some(file.metadata()?.ino()) {
                    continue;
                }
            }
        }
        return Ok(file);
    }
}

impl Applicant<'_> {
    fn apply(&mut self, now: Instant) -> anyhow::Result<Option<TableLock>> {
        let latest = self.numbers()?.pop();
        if let Some(latest) = latest
            && !self.is_free(&key_of(latest), now)?
        {
            return Ok(None);
        }
        let number = latest.map_or(0, |latest| latest.saturating_add(1));
        let lease = Lease {
            holder: Process::running(std::process::id()),
            token: RandomState::new().hash_one(number),
            renewals: 0,
            is_released: false,
        };
        if !self.base.put_if_absent(&key_of(number), pass::seal(&lease))? {
            return Ok(None);
        }
        // Others may have come and gone since the first listing.
        let mut numbers = self.numbers()?;
        if numbers.pop() > Some(number) {
            return Ok(None);
        }
        for older in numbers {
            // One that stays does no harm.
            let _ = self.base.delete(&key_of(older));
        }
        Ok(Some(TableLock::renewing(
            self.base.clone(),
            key_of(number),
            lease,
        )))
    }

    /// The numbers of the stored leases, ascending.
    fn numbers(&self) -> anyhow::Result<Vec<u64>> {
        let objects = self.base.list(LEASES)?;
        Ok(objects
            .iter()
            .filter_map(|(key, _)| key.rsplit('/').next()?.parse().ok())
            .collect())
    }

    fn is_free(&mut self, key: &str, now: Instant) -> anyhow::Result<bool> {
        let bytes = match self.base.get(key) {
            // A new holder has just deleted it.
            Err(_) if !self.base.exists(key)? => return Ok(false),
            bytes => bytes?,
        };
        // A lease that cannot be read expires like any other.
        let lease = pass::open::<Lease>(self.base, key, &bytes);
        if lease.is_ok_and(|lease| lease.is_released || lease.holder.is_some_and(|holder| holder.has_ended()))
        {
            return Ok(true);
        }
        self.seen.take_if(|(earlier, _)| *earlier != bytes);
        let (_, since) = self.seen.get_or_insert((bytes, now));
        Ok(now.duration_since(*since) >= LEASE)
    }
}

fn key_of(number: u64) -> String {
    format!("{LEASES}/{number:020}")
}

impl Process {
    /// The process of this machine with this id, unless it has ended.
    fn running(id: u32) -> Option<Process> {
        let stat = std::fs::read_to_string(format!("/proc/{id}/stat")).ok()?;
        // See proc_pid_stat(5): the state is field 3, and the start is field 22. The name before them may hold spaces.
        let mut fields = stat.rsplit(')').next()?.split_whitespace();
        fields.next().filter(|state| !["Z", "X"].contains(state))?;
        Some(Process {
            machine: this_machine()?,
            id,
            start_ticks: fields.nth(18)?.parse().ok()?,
        })
    }

    /// Only a process of this machine is known to have ended.
    fn has_ended(&self) -> bool {
        this_machine() == Some(self.machine) && Process::running(self.id).as_ref() != Some(self)
    }
}

fn this_machine() -> Option<Digest> {
    let boot = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?;
    let namespace = std::fs::read_link("/proc/self/ns/pid").ok()?;
    Some(Digest::of_value(&(
        boot,
        namespace.to_str()?,
        rustix::process::getuid().as_raw(),
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_command_waits_until_the_first_has_ended() {
        let folder = tempfile::tempdir().unwrap();
        for url in [folder.path().to_str().unwrap(), "memory://"] {
            let base = Base::open(url).unwrap();
            let mut holder = Some(TableLock::acquire(&base, || panic!("nobody has the lock")).unwrap());
            for is_tidied in [true, false] {
                let end_holder = || {
                    if let Some(folder) = base.folder().filter(|_| is_tidied) {
                        std::fs::remove_dir_all(folder).unwrap();
                    }
                    holder = None;
                };
                let next = TableLock::acquire(&base, end_holder).unwrap();
                assert!(holder.replace(next).is_none());
            }
            assert_eq!(base.list("").unwrap().len(), 1);
        }
    }

    #[test]
    fn a_lease_ends_with_its_process_on_this_machine_and_otherwise_without_renewals() {
        let base = Base::open("memory://").unwrap();
        let store = |number: u64, machine: Digest, renewals: u64| {
            let holder = Some(Process {
                machine,
                id: std::process::id(),
                start_ticks: u64::MAX,
            });
            base.put(
                &key_of(number),
                pass::seal(&Lease {
                    holder,
                    token: 0,
                    renewals,
                    is_released: false,
                }),
            )
            .unwrap();
        };
        let start = Instant::now();
        let mut applicant = Applicant {
            base: &base,
            seen: None,
        };
        let mut gets_it = |after: Duration| applicant.apply(start + after).unwrap().is_some();
        store(0, this_machine().unwrap(), 0);
        assert!(gets_it(Duration::ZERO));
        store(2, Digest::of(b"elsewhere"), 0);
        assert!(!gets_it(Duration::ZERO));
        store(2, Digest::of(b"elsewhere"), 1);
        assert!(!gets_it(LEASE));
        assert!(gets_it(2 * LEASE));
        base.put(&key_of(4), "damaged").unwrap();
        assert!(!gets_it(2 * LEASE));
        assert!(gets_it(3 * LEASE));
    }
}
