//! The data directory of a coordinator: ledger, log files, reports, and the lock held by the process using it.

use anyhow::{Context, bail};
use imgcalc_data::local_files::create_folder;
use imgcalc_planning::build::BuildId;
use imgcalc_proto::client::LeaderClient;
use imgcalc_proto::security::Credentials;
use serde::{Deserialize, Serialize};
use std::fs::{File, OpenOptions, TryLockError};
use std::io::{ErrorKind, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

#[derive(Clone, Debug)]
pub struct DataDir(pub PathBuf);

/// The process that is using a data directory. Stored in the lock file by that process.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Holder {
    pub pid: u32,
    /// Address of its coordinator; `None` until the coordinator is listening.
    pub address: Option<String>,
    /// Whether its coordinator requires credentials.
    pub is_secure: bool,
    /// The folder with a client's credentials, if it has made its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credentials: Option<PathBuf>,
    /// The command that it is running, for use in messages.
    pub what: String,
}

impl Holder {
    /// A client of its coordinator, once that is listening. `given` are the user's credentials.
    pub fn client(self, given: Option<&Credentials>) -> anyhow::Result<Option<LeaderClient>> {
        let Some(address) = self.address else {
            return Ok(None);
        };
        let own = Credentials::load(self.credentials.as_deref())?;
        let credentials = own.or(given.filter(|_| self.is_secure).cloned());
        Ok(Some(LeaderClient::new(&[address], credentials)?))
    }
}

/// The lock on a data directory. Released when dropped, or when the process ends for any reason.
#[derive(Debug)]
pub struct Lock(File);

impl DataDir {
    /// The directory named by an option or the environment, otherwise the user's default directory.
    pub fn of(named: Option<&Path>) -> anyhow::Result<DataDir> {
        if let Some(named) = named {
            return Ok(DataDir(std::path::absolute(named)?));
        }
        let share = std::env::var_os("XDG_DATA_HOME")
            .map(PathBuf::from)
            .filter(|path| path.is_absolute());
        let home = || std::env::var_os("HOME").map(|home| PathBuf::from(home).join(".local/share"));
        let share = share
            .or_else(home)
            .context("no home directory; specify a data directory with --data-dir")?;
        Ok(DataDir(share.join("imgcalc")))
    }

    /// Where it is, in a form that is clear on any machine.
    pub fn place(&self) -> String {
        format!("{}:{}", host_name(), self.0.display())
    }

    pub fn ledger(&self) -> PathBuf {
        imgcalc_coordinator::peer::ledger_folder(&self.0)
    }

    /// The report that a build writes when it ends.
    pub fn report(&self, build: &BuildId) -> PathBuf {
        self.reports().join(format!("{build}.html"))
    }

    pub fn reports(&self) -> PathBuf {
        self.0.join("reports")
    }

    pub fn logs(&self) -> PathBuf {
        imgcalc_coordinator::peer::log_folder(&self.0)
    }

    /// Locks the directory for this process. If that fails, the error names the process that holds it.
    pub fn lock(&self, what: &str) -> anyhow::Result<Lock> {
        create_folder(&self.0)
            .with_context(|| format!("cannot create the data directory {}", self.0.display()))?;
        let path = self.0.join("lock");
        let file = OpenOptions::new()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(&path)
            .with_context(|| format!("cannot write {}; use another --data-dir", path.display()))?;
        let mut locked = file.try_lock();
        // A shared lock belongs to a process that is calling `holder()`, which releases it immediately.
        while matches!(locked, Err(TryLockError::WouldBlock)) && file.try_lock_shared().is_ok() {
            locked = file.try_lock();
        }
        match locked {
            Ok(()) => {
                let lock = Lock(file);
                lock.write(&Holder {
                    pid: std::process::id(),
                    address: None,
                    is_secure: false,
                    credentials: None,
                    what: what.into(),
                })?;
                Ok(lock)
            }
            Err(TryLockError::WouldBlock) => {
                let holder = read(&file).map_or("another process".to_string(), |holder| {
                    format!("process {} (`{}`)", holder.pid, holder.what)
                });
                bail!(
                    "the data directory {} is held by {holder}; wait for it, stop it, or use another --data-dir",
                    self.0.display()
                )
            }
            Err(TryLockError::Error(error)) => Err(error).context("cannot lock the data directory"),
        }
    }

    /// The process that holds the directory, if there is one.
    pub fn holder(&self) -> anyhow::Result<Option<Holder>> {
        let path = self.0.join("lock");
        // Opened read-only, so that anyone who can read the directory can look up the holder.
        let file = match File::open(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            Err(error) if error.kind() == ErrorKind::PermissionDenied => bail!(
                "you do not have permission to read {}; ask its owner for access, or use another --data-dir",
                path.display()
            ),
            opened => opened.with_context(|| format!("cannot read {}", path.display()))?,
        };
        match file.try_lock_shared() {
            Ok(()) => Ok(None),
            Err(TryLockError::WouldBlock) => Ok(Some(read(&file).unwrap_or(Holder {
                pid: 0,
                address: None,
                is_secure: false,
                credentials: None,
                what: "unknown".into(),
            }))),
            Err(TryLockError::Error(error)) => Err(error.into()),
        }
    }
}

impl Lock {
    /// Writes the address of this process's coordinator to the lock file.
    pub fn announce(&self, address: std::net::SocketAddr, what: &str, is_secure: bool) -> anyhow::Result<()> {
        self.write(&Holder {
            pid: std::process::id(),
            address: Some(address.to_string()),
            is_secure,
            credentials: None,
            what: what.into(),
        })
    }

    /// Like [`Lock::announce`], for a coordinator that accepts the client's credentials in this folder.
    pub fn announce_with(
        &self,
        address: std::net::SocketAddr,
        what: &str,
        credentials: PathBuf,
    ) -> anyhow::Result<()> {
        self.write(&Holder {
            pid: std::process::id(),
            address: Some(address.to_string()),
            is_secure: true,
            credentials: Some(credentials),
            what: what.into(),
        })
    }

    fn write(&self, holder: &Holder) -> anyhow::Result<()> {
        let text = serde_json::to_vec(holder)?;
        let mut file = &self.0;
        let written = file
            .set_len(0)
            .and_then(|()| file.seek(SeekFrom::Start(0)))
            .and_then(|_| file.write_all(&text));
        written.context("cannot write the data directory's lock file; is the disk full?")
    }
}

/// The name of this machine; empty if it is unknown.
pub fn host_name() -> String {
    let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    host.trim().into()
}

fn read(file: &File) -> Option<Holder> {
    let mut text = String::new();
    file.take(4096).read_to_string(&mut text).ok()?;
    serde_json::from_str(&text).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_can_be_locked_while_others_look_up_its_holder() {
        let folder = tempfile::tempdir().unwrap();
        let data_dir = DataDir(folder.path().into());
        std::thread::scope(|scope| {
            let others = scope.spawn(|| (0..10_000).all(|_| data_dir.holder().is_ok()));
            while !others.is_finished() {
                drop(data_dir.lock("test").unwrap());
            }
            assert!(others.join().unwrap());
        });
    }
}
