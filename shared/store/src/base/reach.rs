//! The places that this process may read and write for others. Only a worker has a limit.
//!
//! A path counts as the place that its links lead to. Whoever shares a folder can swap a link at any moment, so bytes pass only
//! through a file or folder that was checked after it had been opened.

use imgcalc_program::printable_path;
use imgcalc_shared::location::Location;
use imgcalc_shared::task::Failure;
use rustix::fs::{Mode, OFlags};
use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::fd::{AsRawFd, OwnedFd};
use std::path::{Component, Path, PathBuf};
use std::sync::OnceLock;

/// Linux follows no more links than this in one path.
const LINKS_MAX: u32 = 40;

/// Opens a file without any effect on it, even if it is a device or a pipe.
#[cfg(target_os = "linux")]
const ONLY_NAME: OFlags = OFlags::PATH;
#[cfg(not(target_os = "linux"))]
const ONLY_NAME: OFlags = OFlags::NONBLOCK;

static OF_PROCESS: OnceLock<Reach> = OnceLock::new();

/// Folders, files and prefixes in stores, each with everything below it.
#[derive(Debug)]
pub struct Reach(Vec<Location>);

/// An open file or folder within reach.
#[derive(Debug)]
pub(super) struct Pinned(OwnedFd);

impl Reach {
    /// Takes paths and URLs as they are, so a path with a link in it allows nothing.
    pub fn of(places: &[String]) -> Result<Reach, Failure> {
        let places = places.iter().map(|place| super::open::location(place));
        places.collect::<Result<_, _>>().map(Reach)
    }

    /// The places that the paths lead to now.
    pub fn with_links_followed(mut self) -> Reach {
        for place in &mut self.0 {
            if let Location::Local(path) = place {
                *path = resolved(path, &mut 0);
            }
        }
        self
    }

    /// Limits this process for the rest of its life.
    ///
    /// # Panics
    /// If it has a limit already.
    pub fn enforce(self) {
        OF_PROCESS.set(self).expect("a process is limited only once");
    }

    /// The limit of this process, if it has one.
    pub fn enforced() -> Option<&'static Reach> {
        OF_PROCESS.get()
    }

    pub fn urls(&self) -> Vec<String> {
        self.0.iter().map(Location::to_string).collect()
    }

    pub(super) fn check_location(&self, location: &Location) -> io::Result<()> {
        match location {
            Location::Local(path) => self.check(path),
            Location::Memory => Ok(()),
            Location::Store { .. } => {
                let url = format!("{location}/");
                let is_inside = self.0.iter().any(|place| url.starts_with(&format!("{place}/")));
                is_inside
                    .then_some(())
                    .ok_or_else(|| self.refusal(&location.to_string()))
            }
        }
    }

    /// The path need not exist. A refusal tells nothing about what is outside, so it names no more than the link that leads there.
    pub(super) fn check(&self, path: &Path) -> io::Result<()> {
        let path = std::path::absolute(path)?;
        let is_inside = |path: &Path| self.holds(&resolved(path, &mut 0));
        if is_inside(&path) {
            return Ok(());
        }
        let link = path
            .ancestors()
            .find(|above| above.parent().is_some_and(is_inside));
        Err(self.refusal(&match link.filter(|link| link.is_symlink()) {
            Some(link) => format!("the target of the link {}", printable_path(link)),
            None => printable_path(&path),
        }))
    }

    pub(super) fn pin(&self, path: &Path) -> io::Result<Pinned> {
        let pinned = match rustix::fs::open(path, ONLY_NAME | OFlags::CLOEXEC, Mode::empty()) {
            Ok(file) => Pinned(file),
            Err(error) => return self.check(path).and(Err(error.into())),
        };
        let real = pinned.path().read_link();
        let real =
            real.map_err(|error| io::Error::other(format!("/proc does not tell where it is: {error}")))?;
        if self.holds(&real) {
            return Ok(pinned);
        }
        self.check(path).and(Err(self.refusal(&printable_path(path))))
    }

    fn holds(&self, real: &Path) -> bool {
        self.0
            .iter()
            .any(|place| matches!(place, Location::Local(allowed) if real.starts_with(allowed)))
    }

    fn refusal(&self, what: &str) -> io::Error {
        let why = format!(
            "{what} is outside the places that this worker may reach ({}); its operator can add one with --allow",
            self.urls().join(", ")
        );
        io::Error::new(ErrorKind::PermissionDenied, why)
    }
}

impl Pinned {
    /// Leads to it while it is open, whatever becomes of its name.
    pub(super) fn path(&self) -> PathBuf {
        format!("/proc/self/fd/{}", self.0.as_raw_fd()).into()
    }
}

/// Fails if a path, which need not exist, leads out of this process's reach.
pub fn check(path: &Path) -> io::Result<()> {
    Reach::enforced().map_or(Ok(()), |reach| reach.check(path))
}

/// Opens a file or folder within this process's reach for reading.
pub fn open(path: &Path) -> io::Result<File> {
    match Reach::enforced() {
        Some(reach) => File::open(reach.pin(path)?.path()),
        None => File::open(path),
    }
}

/// A path to a folder that stays within this process's reach while this value lives.
pub struct Folder {
    pub path: PathBuf,
    _open: Option<Pinned>,
}

/// Without a limit, this does not notice that the folder is missing.
pub fn folder(path: &Path) -> io::Result<Folder> {
    let open = Reach::enforced().map(|reach| reach.pin(path)).transpose()?;
    let path = open.as_ref().map_or(path.into(), Pinned::path);
    Ok(Folder { path, _open: open })
}

/// Like [`folder`], but creates it and those above it if they are missing.
pub fn make_folder(path: &Path) -> io::Result<Folder> {
    let existing = || folder(path).and_then(|folder| folder.path.metadata().map(|_| folder));
    match (existing(), path.parent().zip(path.file_name())) {
        (Err(error), Some((above, name))) if error.kind() == ErrorKind::NotFound => {
            let made = std::fs::create_dir(make_folder(above)?.path.join(name));
            // Another thread may have been faster.
            existing().map_err(|error| made.err().unwrap_or(error))
        }
        (found, _) => found,
    }
}

/// An absolute path without links and `..`. Unlike `canonicalize`, it also follows a link to something that does not exist.
fn resolved(path: &Path, links: &mut u32) -> PathBuf {
    let mut real = PathBuf::new();
    for part in path.components() {
        if part == Component::ParentDir {
            real.pop();
            continue;
        }
        real.push(part);
        if *links < LINKS_MAX
            && let Ok(target) = real.read_link()
        {
            *links += 1;
            real.pop();
            real = resolved(&real.join(target), links);
        }
    }
    real
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::symlink;

    #[test]
    fn a_url_is_inside_only_by_whole_names() {
        let reach = Reach::of(&["s3://images/base/".into(), "gs://all".into()]).unwrap();
        let allows =
            |url| crate::base::open::location(url).is_ok_and(|url| reach.check_location(&url).is_ok());
        for url in ["s3://images/base", "S3://images//b%61se/x", "gs://all/x"] {
            assert!(allows(url), "{url}");
        }
        for url in [
            "s3://images",
            "s3://images/base2",
            "s3://images/base/../x",
            "s3://images/base/%2E%2E%2Fx",
            "az://images/base",
            "gs://all-too/x",
            "/images/base",
        ] {
            assert!(!allows(url), "{url}");
        }
    }

    #[test]
    fn a_path_counts_as_the_place_that_it_leads_to() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        for name in ["in", "in/sub", "in2"] {
            std::fs::create_dir(path(name)).unwrap();
        }
        for (link, target) in [
            ("alias", "in"),
            ("in/near", "sub"),
            ("in/far", "../in2"),
            ("in/dangling", "../new"),
            ("in/loop", "loop"),
        ] {
            symlink(target, path(link)).unwrap();
        }
        let reach = Reach::of(&[path("alias").display().to_string()])
            .unwrap()
            .with_links_followed();
        for name in ["in", "alias/new/file", "in/near/x", "in/sub/..", "in/loop"] {
            reach.check(&path(name)).expect(name);
        }
        for name in [
            "in2",
            "in/..",
            "in/far",
            "in/far/..",
            "in/far/x",
            "in/dangling",
            "in/new/../far",
        ] {
            reach.check(&path(name)).expect_err(name);
            assert_eq!(
                reach.pin(&path(name)).unwrap_err().kind(),
                ErrorKind::PermissionDenied,
                "{name}"
            );
        }
    }
}
