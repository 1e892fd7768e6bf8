//! Keeps results as private as their source.

use imgcalc_shared::dataset::name_key;
use imgcalc_shared::location::Location;
use rustix::fs::Mode;
use rustix::process::umask;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// From now on, what this process and its children create is closed to the group, or to the others, unless those can read `source`.
pub(crate) fn keep_like(source: &Path) {
    let own = umask(Mode::RWXG | Mode::RWXO);
    umask(own | Mode::from_raw_mode(closed_to(source)));
}

/// The same for what is made of a dataset, whose files are as private as its source.
pub(crate) fn keep_like_dataset(base: &str, name: &str) {
    if let Ok(Location::Local(folder)) = Location::parse(base.as_ref(), Path::new(""), None) {
        keep_like(&folder);
        keep_like(&folder.join(name_key(name)));
    }
}

/// The bits of a mode for those who cannot read it. An object store has no modes.
fn closed_to(source: &Path) -> u32 {
    let Ok(source) = source.canonicalize() else {
        return 0;
    };
    let modes = Vec::from_iter(
        source
            .ancestors()
            .filter_map(|path| Some(path.metadata().ok()?.mode())),
    );
    // It takes the right to read the source, and to enter each folder above it.
    let is_open = |class: u32| {
        let rights = std::iter::once(0o444).chain(std::iter::repeat(0o111));
        modes
            .iter()
            .zip(rights)
            .all(|(mode, right)| mode & right & class != 0)
    };
    // A member of the group may read it as one of the others.
    match (is_open(0o077), is_open(0o007)) {
        (_, true) => 0,
        (true, false) => 0o007,
        (false, false) => 0o077,
    }
}
