//! An in-memory disk that loses or tears writes, or fails, as a real disk can. The same seed gives the same
//! faults.

use super::bytes::mixed;
use super::disk::{Disk, DiskFile};
use std::io::{self, ErrorKind};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard};

mod state;

use state::State;

/// A fault on a simulated disk. It starts at a chosen change and lasts until the disk is healed or loses power.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DiskFault {
    /// Every change fails. Part of a failed write may be visible. After a failed sync, some of the data never
    /// becomes durable, although it stays visible until the power fails.
    Io,
    /// The disk is full: files cannot be created or extended.
    Full,
    /// Nothing works any more, as after a power failure.
    Off,
}

/// An in-memory disk with one folder. Its clones share the same contents.
#[derive(Debug, Clone)]
pub struct SimulatedDisk {
    state: Arc<Mutex<State>>,
    segment_bytes: u64,
    /// The process that uses this clone. Clones belonging to a process that has exited can no longer access the disk.
    process: u64,
    ignores_syncs: bool,
}

/// Default length of a segment: short, so that a simulation goes through many.
const SEGMENT_BYTES: u64 = 64 << 10;

impl SimulatedDisk {
    pub fn new(seed: u64) -> SimulatedDisk {
        SimulatedDisk {
            state: Arc::new(Mutex::new(State::new(seed))),
            segment_bytes: SEGMENT_BYTES,
            process: 0,
            ignores_syncs: false,
        }
    }

    /// Sets the length of segments.
    pub fn with_segment_bytes(self, segment_bytes: u64) -> SimulatedDisk {
        SimulatedDisk {
            segment_bytes,
            ..self
        }
    }

    /// Sets whether the disk acknowledges file syncs without performing them.
    pub fn ignoring_syncs(self, ignores_syncs: bool) -> SimulatedDisk {
        SimulatedDisk {
            ignores_syncs,
            ..self
        }
    }

    /// Simulates a power failure. Each sector written since its last sync ends up with an arbitrary one of its
    /// versions, and any name change since the folder was last synced may be lost. Other clones lose access; make new
    /// clones from this one.
    pub fn crash(&mut self) {
        let process = self.locked().crash();
        self.process = process;
    }

    /// Kills the process while the machine keeps running, so nothing is lost. Other clones
    /// lose access; make new clones from this one.
    pub fn kill(&mut self) {
        let process = self.locked().kill();
        self.process = process;
    }

    /// Starts a fault after this many more changes. Creating, writing, syncing, renaming
    /// and removing files all count as changes.
    pub fn fail_after(&self, changes: u64, fault: DiskFault) {
        let mut state = self.locked();
        state.fault = Some((state.changes + changes, fault));
    }

    /// Clears the fault.
    pub fn heal(&self) {
        self.locked().fault = None;
    }

    /// Number of changes requested so far.
    pub fn changes(&self) -> u64 {
        self.locked().changes
    }

    fn locked(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("nothing panics under this lock")
    }

    /// The disk, if this process may still use it.
    fn reached(&self) -> io::Result<MutexGuard<'_, State>> {
        let state = self.locked();
        if state.process != self.process || state.current_fault() == Some(DiskFault::Off) {
            return Err(state::broken());
        }
        Ok(state)
    }

    /// Like `reached`, but for a change, which it also counts.
    fn changed(&self) -> io::Result<MutexGuard<'_, State>> {
        let mut state = self.reached()?;
        state.changes += 1;
        match state.current_fault() {
            Some(DiskFault::Off) => Err(state::broken()),
            _ => Ok(state),
        }
    }
}

#[derive(Debug)]
pub struct SimulatedFile {
    disk: SimulatedDisk,
    id: u64,
}

#[derive(Debug)]
pub struct SimulatedLock {
    disk: SimulatedDisk,
    exclusive: bool,
}

impl Disk for SimulatedDisk {
    type File = SimulatedFile;
    type Lock = SimulatedLock;

    fn path(&self, name: &str) -> PathBuf {
        PathBuf::from("simulated").join(name)
    }

    fn segment_bytes(&self) -> u64 {
        self.segment_bytes
    }

    fn lock(&self, exclusive: bool) -> io::Result<Option<SimulatedLock>> {
        let taken = self.reached()?.holders.take(exclusive);
        Ok(taken.then(|| SimulatedLock {
            disk: self.clone(),
            exclusive,
        }))
    }

    fn list(&self) -> io::Result<Vec<String>> {
        Ok(self.reached()?.names.keys().cloned().collect())
    }

    fn create(&self, name: &str, bytes: u64) -> io::Result<SimulatedFile> {
        let id = self.changed()?.create(name, bytes)?;
        Ok(SimulatedFile {
            disk: self.clone(),
            id,
        })
    }

    fn open(&self, name: &str, _write: bool) -> io::Result<SimulatedFile> {
        let id = *self.reached()?.names.get(name).ok_or(ErrorKind::NotFound)?;
        Ok(SimulatedFile {
            disk: self.clone(),
            id,
        })
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.changed()?.rename(from, to)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.changed()?.remove(name)
    }

    fn sync(&self) -> io::Result<()> {
        self.changed()?.sync_names()
    }
}

impl DiskFile for SimulatedFile {
    fn bytes(&self) -> io::Result<u64> {
        Ok(self.disk.reached()?.file(self.id)?.seen.len() as u64)
    }

    fn read_at(&self, at: u64, buffer: &mut [u8]) -> io::Result<()> {
        let mut state = self.disk.reached()?;
        let seen = state.file(self.id)?.seen.get(at as usize..);
        let seen = seen.and_then(|seen| seen.get(..buffer.len()));
        buffer.copy_from_slice(seen.ok_or(ErrorKind::UnexpectedEof)?);
        Ok(())
    }

    fn write_at(&mut self, at: u64, bytes: &[u8]) -> io::Result<()> {
        self.disk.changed()?.write(self.id, at as usize, bytes)
    }

    fn sync(&mut self) -> io::Result<()> {
        if self.disk.ignores_syncs {
            return Ok(());
        }
        self.disk.changed()?.sync(self.id)
    }
}

impl Drop for SimulatedLock {
    fn drop(&mut self) {
        let mut state = self.disk.locked();
        if state.process == self.disk.process {
            state.holders.release(self.exclusive);
        }
    }
}
