//! A file of a table while it is written. On a disk it is in the hidden folder; for a store it has no name, so a kill leaves nothing.

use imgcalc_data::Base;
use imgcalc_data::files::local_files::sync_folder;
use imgcalc_shared::task::Failure;
use imgcalc_store::base::reach;
use std::fs::{self, File};
use std::io::{self, BufWriter, Seek, Write};
use std::os::unix::fs::PermissionsExt;
use std::time::{Duration, SystemTime};
use tempfile::TempPath;

/// The start of a draft's name, in every release.
const PREFIX: &str = ".tmp";
/// A draft that has not grown for this long was left by a killed process.
const ABANDONED_AFTER: Duration = Duration::from_secs(3600);
const BUFFER_BYTES: usize = 1 << 18;

/// The length and the CRC-32 of a file.
pub(super) type Checksum = (u64, u32);

pub(in crate::predict) struct Draft {
    file: File,
    /// The path leads through the open folder, so it is dropped first.
    path: Option<(TempPath, reach::Folder)>,
    bytes: u64,
    crc: flate2::Crc,
    /// Tells a full disk from an error of the rows, whatever a format's library has made of it.
    failure: Option<Failure>,
}

impl Draft {
    /// A draft with all that `fill` writes. `base` is the hidden folder.
    pub(in crate::predict) fn filled<T>(
        base: &Base,
        fill: impl FnOnce(&mut BufWriter<&mut Draft>) -> anyhow::Result<T>,
    ) -> anyhow::Result<(Draft, T)> {
        delete_drafts(base, ABANDONED_AFTER);
        let mut draft = Draft::create(base).map_err(|error| unwritable(&error))?;
        let mut out = BufWriter::with_capacity(BUFFER_BYTES, &mut draft);
        let filled = fill(&mut out);
        let flushed = out.flush();
        drop(out);
        draft.failure.take().map_or(Ok(()), Err)?;
        flushed?;
        Ok((draft, filled?))
    }

    fn create(base: &Base) -> io::Result<Draft> {
        let (file, path) = match base.folder() {
            Some(folder) => {
                let folder = reach::folder(&folder)?;
                let (file, path) = tempfile::Builder::new()
                    .prefix(PREFIX)
                    .permissions(PermissionsExt::from_mode(0o666))
                    .tempfile_in(&folder.path)?
                    .into_parts();
                (file, Some((path, folder)))
            }
            None => (tempfile::tempfile()?, None),
        };
        Ok(Draft {
            file,
            path,
            bytes: 0,
            crc: flate2::Crc::new(),
            failure: None,
        })
    }

    pub(super) fn checksum(&self) -> Checksum {
        (self.bytes, self.crc.sum())
    }

    /// Replaces a file in one step, unless `fence` fails.
    pub(super) fn publish(
        mut self,
        folder: &Base,
        name: &str,
        fence: &dyn Fn() -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let (Some(target), Some((path, _))) = (folder.folder(), &mut self.path) else {
            self.file.rewind()?;
            fence()?;
            return folder.put_stream(name, &mut self.file, self.bytes);
        };
        let failed = |error: io::Error| {
            Failure::storage(format!("{name} in {} cannot be written: {error}", folder.url()))
        };
        let target = reach::folder(&target).map_err(failed)?;
        if let Ok(old) = target.path.join(name).symlink_metadata()
            && old.is_file()
        {
            self.file.set_permissions(old.permissions()).map_err(failed)?;
        }
        // The kernel's coarser time could also be that of an edit just afterwards. Some network drives refuse this.
        let _ = self.file.set_modified(SystemTime::now());
        self.file.sync_all().map_err(failed)?;
        fence()?;
        fs::rename(&*path, target.path.join(name)).map_err(failed)?;
        path.disable_cleanup(true);
        Ok(sync_folder(&target.path).map_err(failed)?)
    }
}

impl Write for Draft {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file
            .write_all(bytes)
            .inspect_err(|error| self.failure = Some(unwritable(error)))?;
        self.bytes += bytes.len() as u64;
        self.crc.update(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn unwritable(error: &io::Error) -> Failure {
    Failure::storage(format!(
        "a temporary file for the table cannot be written: {error}"
    ))
}

/// Deletes the drafts that have not changed for at least `age`. Those that stay only take space.
pub(super) fn delete_drafts(base: &Base, age: Duration) {
    let Some(Ok(folder)) = base.folder().map(|path| reach::folder(&path)) else {
        return;
    };
    for entry in fs::read_dir(&folder.path).into_iter().flatten().flatten() {
        if entry.file_name().to_string_lossy().starts_with(PREFIX)
            && let Ok(modified) = entry.metadata().and_then(|file| file.modified())
            && modified.elapsed().unwrap_or_default() >= age
        {
            let _ = fs::remove_file(entry.path());
        }
    }
}
