//! A disk that is too small: a tmpfs of a given size, mounted for one test.

use std::path::{Path, PathBuf};
use std::process::Command;

const INSIDE_VARIABLE: &str = "IMGCALC_TEST_INSIDE_NAMESPACE";

/// A mounted disk, unmounted when dropped.
#[derive(Debug)]
pub struct SmallDisk(PathBuf);

/// Runs a test that mounts a disk. Without permission to mount, the test runs again in a user namespace,
/// where mounting is allowed.
///
/// # Panics
/// If neither works on this machine: the test would prove nothing, so it must not pass.
pub fn where_mounting_works<F: FnOnce()>(prove: F) {
    let this = std::env::current_exe().expect("the test knows its own path");
    // The type of a closure is named after its function: `program::test::{{closure}}`.
    let closure = std::any::type_name::<F>();
    let path = closure.trim_end_matches("::{{closure}}");
    let (_, test) = path.split_once("::").expect("the closure is part of a test");
    // With a wrong name, the second run would match no test and would pass.
    let listed = Command::new(&this).args(["--exact", test, "--list"]).output();
    let listed = listed.expect("the test can be started again").stdout;
    assert!(
        listed.starts_with(format!("{test}: test").as_bytes()),
        "{closure} is not part of a test"
    );
    let probe = tempfile::tempdir().expect("a temporary folder");
    match mount(probe.path(), 64 << 10) {
        Ok(()) => {
            drop(SmallDisk(probe.path().into()));
            prove();
        }
        Err(why) if std::env::var_os(INSIDE_VARIABLE).is_some() => {
            panic!("no tmpfs can be mounted, not even in a user namespace: {why}; run this test as root")
        }
        Err(why) => {
            let status = Command::new("unshare")
                .args(["--user", "--map-root-user", "--mount"])
                .arg(this)
                .args(["--exact", test, "--nocapture"])
                .env(INSIDE_VARIABLE, "1")
                .status();
            let proven = status.as_ref().is_ok_and(std::process::ExitStatus::success);
            assert!(
                proven,
                "no tmpfs can be mounted ({why}), and in a user namespace the test exited with {status:?}; \
                 run it as root"
            );
        }
    }
}

impl SmallDisk {
    /// Mounts a disk of this many bytes.
    ///
    /// # Panics
    /// If that is not possible; see [`where_mounting_works`].
    pub fn mount(at: &Path, bytes: u64) -> SmallDisk {
        std::fs::create_dir_all(at).expect("a folder to mount on");
        mount(at, bytes).unwrap_or_else(|why| panic!("cannot mount on {}: {why}", at.display()));
        SmallDisk(at.into())
    }

    /// Deletes the file that [`SmallDisk::leave_room`] wrote.
    ///
    /// # Panics
    /// If there is no such file.
    pub fn make_room(&self) {
        std::fs::remove_file(self.0.join("filler")).expect("there is a filler");
    }

    /// Leaves only this many bytes free, by writing a file that fills the rest.
    ///
    /// # Panics
    /// If that is not possible.
    pub fn leave_room(&self, bytes: u64) {
        let free = rustix::fs::statvfs(&self.0).expect("the disk reports its free space");
        let free = free.f_bavail * free.f_frsize;
        let filler = vec![0; free.saturating_sub(bytes) as usize];
        std::fs::write(self.0.join("filler"), filler).expect("there is room for the filler");
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        // Unmounts lazily, because a process from a failed test may still have a file open.
        if let Err(why) = execute(Command::new("umount").arg("--lazy").arg(&self.0)) {
            eprintln!("{} is still mounted: {why}", self.0.display());
        }
    }
}

fn mount(at: &Path, bytes: u64) -> Result<(), String> {
    let options = format!("size={bytes}");
    execute(
        Command::new("mount")
            .args(["-t", "tmpfs", "-o", &options, "imgcalc-test"])
            .arg(at),
    )
}

fn execute(command: &mut Command) -> Result<(), String> {
    let output = command.output().map_err(|error| error.to_string())?;
    if output.status.success() {
        return Ok(());
    }
    Err(String::from_utf8_lossy(&output.stderr).trim().to_string())
}
