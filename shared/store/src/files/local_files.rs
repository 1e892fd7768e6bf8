//! Files specified by the user: reads them with a size limit, writes them atomically, and finds them below a
//! folder.

use crate::files::image_file::EXTENSIONS;
use anyhow::{Context, bail, ensure};
use imgcalc_program::printable_path;
use imgcalc_shared::digest::Digest;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{DirEntry, File, Metadata, Permissions};
use std::io::{self, ErrorKind, Read, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

/// A file to read, and the file to write for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Job {
    pub input: PathBuf,
    pub output: PathBuf,
}

/// Creates a folder and any missing parents in such a way that all of them survive a power failure.
pub fn create_folder(folder: &Path) -> io::Result<()> {
    if folder.as_os_str().is_empty() || folder.exists() {
        return Ok(());
    }
    let parent = folder.parent().unwrap_or(Path::new(""));
    create_folder(parent)?;
    match std::fs::create_dir(folder) {
        // Another process created it first.
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
        made => made?,
    }
    sync_folder(parent)
}

/// Makes changes to the entries of a folder durable.
pub fn sync_folder(folder: &Path) -> io::Result<()> {
    // The parent of a relative path with one component is empty and means the current folder.
    let folder = if folder.as_os_str().is_empty() {
        Path::new(".")
    } else {
        folder
    };
    File::open(folder)?.sync_all()
}

/// Reads a whole file of at most `bytes_max` bytes.
pub fn read(path: &Path, bytes_max: u64) -> anyhow::Result<Vec<u8>> {
    let context = || format!("{} cannot be read", printable_path(path));
    let file = File::open(path).with_context(context)?;
    let length = file.metadata().with_context(context)?.len();
    let mut bytes = Vec::new();
    if length <= bytes_max {
        // Special files, such as pipes, have no known length.
        file.take(bytes_max + 1)
            .read_to_end(&mut bytes)
            .with_context(context)?;
    }
    ensure!(
        length.max(bytes.len() as u64) <= bytes_max,
        "{} is longer than the {bytes_max} bytes allowed for such a file",
        printable_path(path)
    );
    Ok(bytes)
}

/// The files of `input` and the files to write for them. `input` is one file, or a folder that is searched
/// for files with one of these extensions.
///
/// For a folder, `out` gets the same structure. For a file, `out` is the new file, or the folder for it if
/// `out` is an existing folder or ends in `/`. Hidden files are ignored, and links are followed.
pub fn jobs(input: &Path, out: &Path, extensions: &[&str], new_extension: &str) -> anyhow::Result<Vec<Job>> {
    let metadata =
        std::fs::metadata(input).with_context(|| format!("{} cannot be read", printable_path(input)))?;
    if !metadata.is_dir() {
        let name = input
            .file_stem()
            .with_context(|| format!("{} has no name", printable_path(input)))?;
        let output = if out.is_dir() || out.as_os_str().as_encoded_bytes().ends_with(b"/") {
            out.join(name).with_added_extension(new_extension)
        } else {
            out.into()
        };
        ensure!(
            output != input,
            "{} would overwrite itself",
            printable_path(input)
        );
        let is_other = has_extension(&output, &EXTENSIONS) && !has_extension(&output, &[new_extension]);
        ensure!(
            !is_other,
            "{} would have the wrong extension, because its contents are .{new_extension}",
            printable_path(&output)
        );
        return Ok(vec![Job {
            input: input.into(),
            output,
        }]);
    }
    ensure!(
        !out.exists() || out.is_dir(),
        "{} is not a folder, but {} is",
        printable_path(out),
        printable_path(input)
    );
    let mut found = Vec::new();
    enter(
        input,
        extensions,
        &mut vec![(metadata.dev(), metadata.ino())],
        &mut found,
    )?;
    if found.is_empty() {
        bail!(
            "{} holds no files with a supported extension ({})",
            printable_path(input),
            extensions.join(", ")
        );
    }
    let mut taken: BTreeMap<PathBuf, PathBuf> = BTreeMap::new();
    for file in found {
        let below = file.strip_prefix(input).unwrap_or(&file);
        let output = out.join(below).with_extension(new_extension);
        if let Some(other) = taken.insert(output.clone(), file.clone()) {
            let (one, two) = (printable_path(&other), printable_path(&file));
            bail!(
                "both {one} and {two} would become {}; rename one",
                printable_path(&output)
            );
        }
    }
    Ok(taken
        .into_iter()
        .map(|(output, input)| Job { input, output })
        .collect())
}

/// Writes a file specified by the user. Creates its folder if it is missing.
///
/// A regular file is replaced atomically if possible. Links are followed. Anything other than a regular file,
/// such as a pipe or a device, is written to in place.
pub fn write(path: &Path, bytes: &[u8]) -> anyhow::Result<()> {
    let write = || match File::options().write(true).open(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => replace(path, bytes, None),
        Err(error) => Err(error),
        Ok(_) if is_stdout(path) => {
            let mut stdout = io::stdout().lock();
            ignore_closed_pipe(stdout.write_all(bytes).and_then(|()| stdout.flush()))
        }
        Ok(mut old) => {
            let metadata = old.metadata()?;
            if !metadata.is_file() {
                return old.write_all(bytes);
            }
            match replace(path, bytes, Some(&metadata)) {
                // The folder is not writable, or the file is a mount point, as in containers.
                Err(error) if is_fixed(&error) => old.set_len(0).and_then(|()| old.write_all(bytes)),
                replaced => replaced,
            }
        }
    };
    write().with_context(|| format!("{} cannot be written", printable_path(path)))
}

/// Like [`write()`], but first copies a file with other contents into the folder `replaced` beside it, and says so.
pub fn write_keeping(path: &Path, bytes: &[u8]) -> anyhow::Result<()> {
    if path.is_file() && !is_stdout(path) {
        let old = std::fs::read(path).with_context(|| format!("{} cannot be read", printable_path(path)))?;
        if old != bytes && !old.is_empty() {
            let mut name = OsString::from(format!("{}-", Digest::of(&old).short()));
            name.push(path.file_name().unwrap_or_default());
            let folder = path.with_file_name("replaced");
            let kept = folder.join(name);
            let keep = || {
                create_folder(&folder)?;
                replace(&kept, &old, Some(&path.metadata()?))?;
                sync_folder(&folder)
            };
            let [path, kept] = [path, &kept].map(printable_path);
            keep().with_context(|| {
                format!("{path} is not replaced, because it cannot be kept as {kept}; move or empty it first")
            })?;
            imgcalc_program::note!("the former {path} is kept as {kept}");
        }
    }
    write(path, bytes)
}

/// The result of writing to stdout. It is not an error if the reader has closed the pipe, as `| head -1` does.
pub fn ignore_closed_pipe(written: io::Result<()>) -> io::Result<()> {
    match written {
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(()),
        written => written,
    }
}

/// Whether a path refers to this program's stdout, as `/dev/stdout` does. If so, nothing but the bytes
/// of the file may be printed.
pub fn is_stdout(path: &Path) -> bool {
    let stdout = io::stdout().as_fd().try_clone_to_owned().map(File::from);
    let stdout = stdout.and_then(|stdout| stdout.metadata());
    let same = |file: Metadata, stdout: Metadata| (file.dev(), file.ino()) == (stdout.dev(), stdout.ino());
    std::fs::metadata(path).is_ok_and(|file| stdout.is_ok_and(|stdout| same(file, stdout)))
}

/// Atomically writes the file that the path resolves to, keeping the old file's permissions and owner.
fn replace(path: &Path, bytes: &[u8], old: Option<&Metadata>) -> io::Result<()> {
    let mut path = path.to_path_buf();
    while let Ok(target) = std::fs::read_link(&path) {
        path = path.parent().unwrap_or(Path::new("")).join(target);
    }
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty());
    let folder = folder.unwrap_or(Path::new("."));
    std::fs::create_dir_all(folder)?;
    let mut file = tempfile::Builder::new()
        .permissions(Permissions::from_mode(0o666))
        .tempfile_in(folder)?;
    file.write_all(bytes)?;
    if let Some(old) = old {
        // Only root can change a file's owner. For other users, the new file simply has a new owner.
        let _ = std::os::unix::fs::fchown(file.as_file(), Some(old.uid()), Some(old.gid()));
        file.as_file().set_permissions(old.permissions())?;
    }
    // Some file systems report only at this point that they are full.
    file.as_file().sync_all()?;
    file.persist(path)?;
    Ok(())
}

fn is_fixed(error: &io::Error) -> bool {
    use ErrorKind::{CrossesDevices, PermissionDenied, ReadOnlyFilesystem, ResourceBusy};
    [CrossesDevices, PermissionDenied, ReadOnlyFilesystem, ResourceBusy].contains(&error.kind())
}

/// The entries of a folder that are not hidden, sorted by name.
pub fn entries(folder: &Path) -> anyhow::Result<Vec<DirEntry>> {
    let mut visible = all_entries(folder)?;
    visible.retain(|entry| !entry.file_name().as_encoded_bytes().starts_with(b"."));
    Ok(visible)
}

/// Like [`entries`], with the hidden ones.
pub fn all_entries(folder: &Path) -> anyhow::Result<Vec<DirEntry>> {
    let list = || -> std::io::Result<Vec<DirEntry>> { std::fs::read_dir(folder)?.collect() };
    let mut entries = list().with_context(|| format!("{} cannot be read", printable_path(folder)))?;
    entries.sort_by_cached_key(DirEntry::file_name);
    Ok(entries)
}

/// Whether a path ends in one of these lower-case extensions, ignoring case.
pub fn has_extension(path: &Path, extensions: &[&str]) -> bool {
    let extension = path.extension().map(|text| text.to_ascii_lowercase());
    extension.is_some_and(|extension| extensions.iter().any(|known| extension == *known))
}

fn starts_like_image(path: &Path) -> bool {
    let mut start = Vec::new();
    let read = File::open(path).and_then(|file| file.take(32).read_to_end(&mut start));
    read.is_ok() && image::guess_format(&start).is_ok()
}

/// `above` has the device and inode of each folder from the input down to this one.
fn enter(
    folder: &Path,
    extensions: &[&str],
    above: &mut Vec<(u64, u64)>,
    found: &mut Vec<PathBuf>,
) -> anyhow::Result<()> {
    for entry in entries(folder)? {
        let path = entry.path();
        let metadata = match path.metadata() {
            Err(error) if path.is_symlink() => {
                imgcalc_program::note!("the link {} is skipped: {error}", printable_path(&path));
                continue;
            }
            metadata => metadata.with_context(|| format!("{} cannot be read", printable_path(&path)))?,
        };
        let id = (metadata.dev(), metadata.ino());
        if metadata.is_dir() && !above.contains(&id) {
            above.push(id);
            enter(&path, extensions, above, found)?;
            above.pop();
        } else if metadata.is_file()
            && (has_extension(&path, extensions) || extensions == EXTENSIONS && starts_like_image(&path))
        {
            found.push(path);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::{FileTypeExt, symlink};

    #[test]
    fn a_file_is_written_where_its_name_leads() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        let holds = |name: &str, text: &str| assert_eq!(std::fs::read(path(name)).unwrap(), text.as_bytes());
        write(&path("new/file"), b"one").unwrap();
        std::fs::set_permissions(path("new/file"), Permissions::from_mode(0o640)).unwrap();
        symlink("new/file", path("link")).unwrap();
        symlink("link", path("second")).unwrap();
        symlink("new/missing", path("dangling")).unwrap();
        write(&path("second"), b"two").unwrap();
        write(&path("dangling"), b"three").unwrap();
        holds("new/file", "two");
        holds("new/missing", "three");
        assert_eq!(path("new/file").metadata().unwrap().mode() & 0o777, 0o640);
        for link in ["link", "second", "dangling"] {
            assert!(path(link).is_symlink());
        }
        assert_eq!(std::fs::read_dir(path("new")).unwrap().count(), 2);
        assert!(write(&path("new"), b"").is_err());
    }

    #[test]
    fn links_below_a_folder_are_followed_but_not_in_circles() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        write(&path("in/a.png"), b"a").unwrap();
        write(&path("far/b.png"), b"b").unwrap();
        for (link, target) in [
            ("c.png", "../far/b.png"),
            ("d", "../far"),
            ("e", "."),
            ("f.png", "gone"),
        ] {
            symlink(target, path("in").join(link)).unwrap();
        }
        let jobs = jobs(&path("in"), &path("out"), &["png"], "ic").unwrap();
        let outputs = Vec::from_iter(jobs.into_iter().map(|job| job.output));
        assert_eq!(outputs, ["out/a.ic", "out/c.ic", "out/d/b.ic"].map(path));
    }

    #[test]
    fn a_pipe_is_written_to_and_stays() {
        let folder = tempfile::tempdir().unwrap();
        let pipe = folder.path().join("pipe");
        let made = std::process::Command::new("mkfifo").arg(&pipe).status().unwrap();
        assert!(made.success());
        let reader = std::thread::spawn({
            let pipe = pipe.clone();
            move || std::fs::read(pipe).unwrap()
        });
        write(&pipe, b"through the pipe").unwrap();
        assert_eq!(reader.join().unwrap(), b"through the pipe");
        assert!(pipe.metadata().unwrap().file_type().is_fifo());
    }

    #[test]
    fn every_other_content_of_a_file_is_kept_once() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("net.codebook");
        for bytes in [b"1", b"1", b"2", b"1", b"3", b"3"] {
            write_keeping(&path, bytes).unwrap();
            assert_eq!(std::fs::read(&path).unwrap(), bytes);
        }
        let kept = entries(&folder.path().join("replaced")).unwrap();
        let mut kept: Vec<Vec<u8>> = kept
            .iter()
            .map(|file| std::fs::read(file.path()).unwrap())
            .collect();
        kept.sort();
        assert_eq!(kept, [b"1", b"2"]);
    }
}
