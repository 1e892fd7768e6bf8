//! Reports what a stored object or file holds, and whether it is intact.

mod columns;
mod kinds;
mod manifest;
mod report;

use crate::base::earlier;
use crate::files::local_files;
use crate::{Base, Observer, dataset};
use anyhow::bail;
use imgcalc_program::printable_path;
use imgcalc_shared::dataset::{is_name, manifest_key};
pub use report::{Parts, Report};
use std::path::Path;

/// Maximum size of an inspected file or object, in bytes. It is read into memory in full.
const BYTES_MAX: u64 = 8 << 30;

/// Inspects a file that holds columns, pixels, an `.ic` image, a dataset manifest, weights or a package. Damage is an
/// error.
pub fn inspect_file(path: &Path) -> anyhow::Result<Report> {
    let name = printable_path(path);
    if path.is_dir() {
        bail!("{name} is a folder; specify a file, or a base and a key in it");
    }
    let object = local_files::read(path, BYTES_MAX)?;
    earlier::check(&name, &object)?;
    kinds::report(&name, &object)
}

/// Inspects the object under a key, or the manifest of a named dataset. With `deep`, every object that a
/// manifest refers to is also read and checked.
pub fn inspect(base: &Base, what: &str, deep: bool, observer: &dyn Observer) -> anyhow::Result<Report> {
    // A key always contains a folder; a name never does.
    let key = match is_name(what) {
        true => manifest_key(&dataset::load_by_name(base, what)?.digest),
        false => what.to_string(),
    };
    let bytes = base.size(&key)?;
    if bytes > BYTES_MAX {
        bail!(
            "{key} in {} has {bytes} bytes, but at most {BYTES_MAX} are allowed",
            base.url()
        );
    }
    let object = base.get(&key)?;
    let name = format!("{key} in {}", base.url());
    earlier::check(&name, &object)?;
    let mut report = kinds::report(&name, &object)?;
    // Several names can refer to one manifest, which holds only the latest.
    for (_, name) in report
        .facts
        .iter_mut()
        .filter(|(fact, _)| *fact == "name" && is_name(what))
    {
        *name = what.into();
    }
    if deep {
        manifest::check_objects(base, &object, &mut report, observer)?;
    }
    Ok(report)
}
