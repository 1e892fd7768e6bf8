//! Tells a data directory from its copies.
//!
//! The file `stamp` records its own inode, and when it and its folder were created. A copy cannot preserve these, but a
//! rename does. Every start replaces the file, so an older one is also recognised if it is copied back in place. A
//! snapshot of a whole volume preserves everything, and is not recognised.

use super::log::LogError;
use imgcalc_data::local_files::sync_folder;
use imgcalc_shared::envelope;
use serde::{Deserialize, Serialize};
use std::fs::{File, Metadata};
use std::io::{self, ErrorKind, Read, Write};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::SystemTime;

const KIND: &str = "imgcalc-stamp";
const VERSION: u32 = 1;
/// The name of the file.
pub const FILE: &str = "stamp";
/// Maximum length of the file, in bytes.
const BYTES_MAX: u64 = 4096;

/// What the stamp says about a data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// A coordinator last ran in this very directory.
    Original,
    /// It was copied or restored since.
    Copy,
    /// It has no stamp.
    Unknown,
}

/// The times are `None` on file systems that do not record them.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Stamp {
    inode: u64,
    created: Option<SystemTime>,
    folder_created: Option<SystemTime>,
}

impl Stamp {
    fn of(file: &Metadata, folder: &Path) -> io::Result<Stamp> {
        Ok(Stamp {
            inode: file.ino(),
            created: file.created().ok(),
            folder_created: folder.metadata()?.created().ok(),
        })
    }
}

/// Reads the stamp of a data directory.
pub fn origin(folder: &Path) -> Result<Origin, LogError> {
    let path = folder.join(FILE);
    let read = || -> io::Result<(Stamp, Vec<u8>)> {
        let (file, mut bytes) = (File::open(&path)?, Vec::new());
        let actual = Stamp::of(&file.metadata()?, folder)?;
        file.take(BYTES_MAX).read_to_end(&mut bytes)?;
        Ok((actual, bytes))
    };
    let (actual, bytes) = match read() {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Origin::Unknown),
        read => read.map_err(|error| LogError::of(path.clone(), error))?,
    };
    match envelope::open::<Stamp>(KIND, VERSION, &bytes) {
        Ok(recorded) if recorded == actual => Ok(Origin::Original),
        Err(error) if error.is_newer() => Err(LogError::unopened(path, error)),
        // Treating a directory as a copy loses nothing, so that is also the answer if the stamp is damaged.
        Ok(_) | Err(_) => Ok(Origin::Copy),
    }
}

/// Makes this directory the original, and all earlier copies of it copies.
pub fn renew(folder: &Path) -> Result<(), LogError> {
    replace(folder, |file| Stamp::of(&file.metadata()?, folder))
}

/// Makes this directory count as a copy.
pub fn revoke(folder: &Path) -> Result<(), LogError> {
    replace(folder, |_| Ok(Stamp::default()))
}

fn replace(folder: &Path, stamp: impl FnOnce(&File) -> io::Result<Stamp>) -> Result<(), LogError> {
    let (path, part) = (folder.join(FILE), folder.join("stamp.part"));
    let write = || {
        let mut file = File::create(&part)?;
        let bytes = envelope::seal(KIND, VERSION, &stamp(&file)?);
        file.write_all(&bytes)?;
        file.sync_all()?;
        std::fs::rename(&part, &path)?;
        sync_folder(folder)
    };
    write().map_err(|error| LogError::of(path.clone(), error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_renamed_directory_is_the_original_and_a_copied_or_restored_one_is_not() {
        let root = tempfile::tempdir().unwrap();
        let [first, moved, copy] = ["first", "moved", "copy"].map(|name| root.path().join(name));
        std::fs::create_dir(&first).unwrap();
        assert_eq!(origin(&first).unwrap(), Origin::Unknown);
        renew(&first).unwrap();
        std::fs::rename(&first, &moved).unwrap();
        assert_eq!(origin(&moved).unwrap(), Origin::Original);

        std::fs::create_dir(&copy).unwrap();
        std::fs::copy(moved.join(FILE), copy.join(FILE)).unwrap();
        assert_eq!(origin(&copy).unwrap(), Origin::Copy);

        renew(&moved).unwrap();
        std::fs::copy(copy.join(FILE), moved.join(FILE)).unwrap();
        assert_eq!(
            origin(&moved).unwrap(),
            Origin::Copy,
            "an older stamp was copied back"
        );

        renew(&copy).unwrap();
        assert_eq!(origin(&copy).unwrap(), Origin::Original);
        revoke(&copy).unwrap();
        assert_eq!(origin(&copy).unwrap(), Origin::Copy);
    }
}
