//! Log lines of builds. They are appended to one file per build and sent to readers; they never enter the ledger.

use imgcalc_planning::build::BuildId;
use imgcalc_program::printable;
use std::collections::HashMap;
use std::fs::File;
use std::io::{self, ErrorKind, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::time::SystemTime;
use tokio::sync::mpsc;

/// Maximum size in bytes of the past lines sent to a reader. The file contains all of them. Reading this much does
/// not delay the leader noticeably.
const BYTES_MAX: u64 = 8 << 20;

#[derive(Debug)]
pub(crate) struct Logbook {
    folder: Option<PathBuf>,
    readers: HashMap<BuildId, Vec<mpsc::UnboundedSender<String>>>,
}

pub(crate) fn file(folder: &Path, build: &BuildId) -> PathBuf {
    // Clients send ids as text, and an id must not be able to escape the folder.
    folder.join(format!("{}.log", build.0.replace('/', "_")))
}

/// The last lines of a build's log file, at most [`BYTES_MAX`] in all. A missing file has none.
pub fn read(folder: &Path, build: &BuildId) -> io::Result<Vec<String>> {
    read_last(&file(folder, build), BYTES_MAX)
}

fn read_last(path: &Path, bytes_max: u64) -> io::Result<Vec<String>> {
    let mut file = match File::open(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        file => file?,
    };
    let start = file.metadata()?.len().saturating_sub(bytes_max);
    file.seek(SeekFrom::Start(start))?;
    let mut text = Vec::new();
    file.read_to_end(&mut text)?;
    let text = String::from_utf8_lossy(&text);
    // The first line is probably incomplete.
    let cut = usize::from(start > 0);
    Ok(text.lines().skip(cut).map(str::to_string).collect())
}

impl Logbook {
    /// Without a folder, no lines are kept.
    pub(crate) fn new(folder: Option<PathBuf>) -> Logbook {
        Logbook {
            folder,
            readers: HashMap::new(),
        }
    }

    /// Writes lines, each with the time and the name of its source. Control characters are escaped.
    pub(super) fn write(&mut self, build: &BuildId, who: &str, text: &str) {
        if self.folder.is_none() {
            return;
        }
        tracing::info!(%build, source = who, "{text}");
        let now = humantime::format_rfc3339_seconds(SystemTime::now());
        let lines: Vec<String> = text
            .lines()
            .map(|line| printable(format!("{now} {who}: {line}")))
            .collect();
        if let Err(error) = self.append(build, &lines) {
            // A lost log line must not stop a build.
            tracing::warn!("the log file of {build} cannot be written: {error}");
        }
        if let Some(readers) = self.readers.get_mut(build) {
            readers.retain(|reader| lines.iter().all(|line| reader.send(line.clone()).is_ok()));
        }
    }

    /// The lines so far, and a channel for new ones. The channel closes when the build ends or is cancelled, or
    /// immediately unless the build `is_open`: running or paused.
    pub(super) fn follow(
        &mut self,
        build: &BuildId,
        is_open: bool,
    ) -> (Vec<String>, mpsc::UnboundedReceiver<String>) {
        let (sender, receiver) = mpsc::unbounded_channel();
        if is_open {
            self.readers.entry(build.clone()).or_default().push(sender);
        }
        let past = self.folder.as_ref().and_then(|folder| read(folder, build).ok());
        (past.unwrap_or_default(), receiver)
    }

    /// Closes the channels of all readers.
    pub(super) fn end(&mut self, build: &BuildId) {
        self.readers.remove(build);
    }

    /// Deletes the log of a build that is being removed.
    pub(super) fn remove(&mut self, build: &BuildId) {
        self.end(build);
        let removed = self
            .folder
            .as_ref()
            .map(|folder| std::fs::remove_file(file(folder, build)));
        if let Some(Err(error)) = removed
            && error.kind() != std::io::ErrorKind::NotFound
        {
            tracing::warn!("the log file of {build} cannot be deleted: {error}");
        }
    }

    fn append(&self, build: &BuildId, lines: &[String]) -> std::io::Result<()> {
        let Some(folder) = &self.folder else {
            return Ok(());
        };
        std::fs::create_dir_all(folder)?;
        let mut file = std::fs::OpenOptions::new()
            .create(true)
            .append(true)
            .open(file(folder, build))?;
        let text: String = lines.iter().map(|line| format!("{line}\n")).collect();
        file.write_all(text.as_bytes())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::leader::{Core, LeaseTerms, Request};
    use crate::ledger::{State, Wanted};
    use imgcalc_planning::testing::build;
    use tokio::sync::mpsc::error::TryRecvError;
    use tokio::sync::oneshot;

    #[test]
    fn the_log_of_a_paused_build_can_be_followed() {
        for (wanted, expected) in [
            (Wanted::Pause, TryRecvError::Empty),
            (Wanted::Cancel, TryRecvError::Disconnected),
        ] {
            let mut core = Core::new(State::default(), Logbook::new(None), 1, LeaseTerms::default());
            let id = build().id();
            let (reply, _) = oneshot::channel();
            let submit = Request::Submit {
                build: Box::new(build()),
                priority: 0,
                tokens_after: 0,
                reply,
            };
            core.handle(submit, 0);
            let (reply, _) = oneshot::channel();
            let direct = Request::Direct {
                build: id.clone(),
                wanted: Some(wanted),
                priority: None,
                reply,
            };
            core.handle(direct, 0);
            let (reply, mut lines) = oneshot::channel();
            core.handle(Request::Logs { build: id, reply }, 0);
            core.take().answers.into_iter().for_each(|answer| answer(Ok(())));
            let (_, mut live) = lines.try_recv().unwrap().unwrap();
            assert_eq!(live.try_recv(), Err(expected));
        }
    }

    #[test]
    fn a_worker_cannot_forge_a_line() {
        let folder = tempfile::tempdir().unwrap();
        let build = BuildId("b".into());
        Logbook::new(Some(folder.path().into())).write(&build, "w\ncoordinator", "one\x1b\rx\ntwo");
        let lines = read(folder.path(), &build).unwrap();
        let lines: Vec<&str> = lines.iter().map(|line| line.split_once(' ').unwrap().1).collect();
        assert_eq!(lines, [r"w\ncoordinator: one\u{1b}\rx", r"w\ncoordinator: two"]);
    }

    #[test]
    fn no_build_has_its_log_outside_the_folder() {
        let path = file(Path::new("/l"), &BuildId("../x".into()));
        assert_eq!(path, Path::new("/l/.._x.log"));
    }

    #[test]
    fn only_the_last_lines_of_a_long_log_are_read() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("log");
        assert_eq!(read_last(&path, 9).unwrap(), [""; 0]);
        std::fs::write(&path, "one\ntwo\nthree\n").unwrap();
        assert_eq!(read_last(&path, 99).unwrap(), ["one", "two", "three"]);
        assert_eq!(read_last(&path, 9).unwrap(), ["three"]);
    }
}
