//! Columns of datasets: one object for each family, row group and quantisation factor. If a build uses only some images of
//! a row group, the object holds only those images.
//!
//! Values are stored after division by the factor. Undivided values would serve every factor, but they
//! take more bytes than the combined columns for all factors in use (`shared/data/DECISIONS.md`). One set of
//! columns serves every keep up to the stored one.

mod ahead;
mod coefficients;
mod load;
mod many;
mod object;
mod stored;
mod whole;

use crate::base::Base;
use crate::base::object_version::ObjectVersion;
use crate::base::unreadable::{self, Refusal};
use bytes::Bytes;
use imgcalc_codec::column::{self, Choice, Footer, Header};
use imgcalc_codec::{CodecError, Layout};
use imgcalc_shared::dataset::{Manifest, Subset};
use imgcalc_shared::format::{Format, Size};
use imgcalc_shared::task::{Failure, FailureClass};
use std::collections::HashMap;
use std::ops::Range;

pub use ahead::Gates;
pub use coefficients::coefficients;
pub use load::read;
pub use load::{load_parts, load_planes, load_runs};
pub use many::make_all;
pub use stored::{Stored, read_footer, stored};
pub(crate) use whole::copy_objects;
pub use whole::{by_detail, load_values, missing_keys};
pub use whole::{copy, listed, make_whole, sizes_of, whole_formats};

/// Makes the missing columns of these formats for the images of the subset. Returns the number of objects that
/// now exist for them, and their total size. Calls `stop` before each row group and fails as pre-empted if it
/// returns true; finished columns are kept for the next attempt.
pub fn make(
    base: &Base,
    manifest: &Manifest,
    formats: &[Format],
    images: Subset,
    stop: impl Fn() -> bool,
) -> Result<(u32, u64), Failure> {
    let (mut objects, mut bytes) = (0, 0);
    make_all(
        base,
        manifest,
        formats,
        &objects_of(manifest, images),
        &stop,
        |made| {
            objects += 1;
            bytes += made.bytes;
        },
    )?;
    Ok((objects, bytes))
}

/// The columns that serve `format` for this subset, with the fewest bytes to read.
pub fn stored_for(
    base: &Base,
    manifest: &Manifest,
    format: Format,
    images: Subset,
) -> Result<Choice, Failure> {
    let folder = column::folder(&manifest.digest);
    let existing: HashMap<String, ObjectVersion> = base.list_versions(&folder)?.into_iter().collect();
    let ranges = manifest.subset(images);
    let wanted: u64 = ranges.iter().map(|range| range.len() as u64).sum();
    let choice = Choice::new(manifest, existing.keys().map(String::as_str), format, &ranges);
    let choice = choice.filter(|choice| choice.images == wanted);
    let choice = choice.ok_or_else(|| {
        Failure::bad_data(format!(
            "there are no columns of {} with keep {} or more, divided by {} or undivided, for these images in {folder} \
             in {}",
            format.family(),
            format.keeps_text(),
            format.quant(),
            base.url()
        ))
    })?;
    for object in choice.objects.values().flatten() {
        // These columns are about to be read. Recording them here saves looking them up again if they were read
        // before or are cached.
        let key = column::key_of(manifest, choice.stored, object);
        base.seen().see(&key, existing[&key].clone());
    }
    Ok(choice)
}

/// Like [`stored_for`], but makes the columns if they are missing. They may be missing even if a ledger lists them: they
/// were made in another base with the same dataset, or this base has since been emptied.
pub fn stored_or_made(
    base: &Base,
    manifest: &Manifest,
    format: Format,
    images: Subset,
) -> Result<Choice, Failure> {
    match stored_for(base, manifest, format, images) {
        Err(missing) if missing.class == FailureClass::BadData => {
            tracing::warn!("remaking columns: {}", missing.message);
            make(base, manifest, &[format], images, || false)?;
            stored_for(base, manifest, format, images)
        }
        found => found,
    }
}

/// The range of images in each column object for a subset.
pub fn objects_of(manifest: &Manifest, images: Subset) -> Vec<Range<u32>> {
    let mut objects: Vec<Range<u32>> = Vec::new();
    let group = |image: u32| image / manifest.row_group;
    for part in manifest
        .subset(images)
        .iter()
        .flat_map(|range| manifest.cut(range))
    {
        match objects.last_mut() {
            // The next split continues in the same row group.
            Some(last) if last.end == part.start && group(last.start) == group(part.start) => {
                last.end = part.end
            }
            _ => objects.push(part),
        }
    }
    objects
}

/// The length of an object in bytes. `None` if it is missing, has a different header or is damaged, in which
/// case it is remade. Fails if a newer release wrote it.
fn intact(base: &Base, key: &str, expected: &Header) -> Result<Option<u64>, Failure> {
    if !base.exists(key)? {
        return Ok(None);
    }
    let object = base.get(key)?;
    let fault = match Footer::read(object.len() as u64, &object) {
        Ok(footer) if footer.header() != expected => return Ok(None),
        // Damage in one chunk does not make the rest of a newer object replaceable.
        Ok(footer) => footer
            .faults(&object)
            .into_iter()
            .min_by_key(|fault| !fault.is_newer()),
        Err(error) => Some(error),
    };
    match fault {
        None => Ok(Some(object.len() as u64)),
        Some(error) if error.is_newer() => Err(unreadable(base, key, &error)),
        Some(error) => {
            tracing::warn!(key, base = base.url(), %error, "remaking damaged columns");
            Ok(None)
        }
    }
}

/// Reads a whole object, which must have this header. Its chunks are not checked.
pub fn read_whole(base: &Base, key: &str, expected: &Header) -> Result<(Footer, Bytes), Failure> {
    let object = base.get(key)?;
    let footer = Footer::read(object.len() as u64, &object).map_err(|error| unreadable(base, key, &error))?;
    check_header(base, key, &footer, expected)?;
    Ok((footer, object))
}

fn check_header(base: &Base, key: &str, footer: &Footer, expected: &Header) -> Result<(), Failure> {
    match footer.header() == expected {
        true => Ok(()),
        false => Err(unreadable(
            base,
            key,
            &"they are not those of this dataset, format and row group",
        )),
    }
}

pub fn unreadable(base: &Base, key: &str, why: &dyn Refusal) -> Failure {
    unreadable::failure(format!("the columns {key} in {}", base.url()), "are", why)
}

/// Refuses formats that do not fit images of this shape.
pub fn check(wanted: &[Format], size: Size, channels: u16) -> anyhow::Result<()> {
    for &format in wanted {
        let fits = || Layout::new(format.family(), size, channels)?.format(format.keep(), format.quant());
        anyhow::Context::with_context(fits(), || format!("columns {format} cannot be made"))?;
    }
    Ok(())
}

/// The layout of a format's family. Fails if the format does not fit this dataset's images.
fn layout(manifest: &Manifest, format: Format) -> Result<Layout, Failure> {
    let fitting = || -> Result<Layout, CodecError> {
        let layout = Layout::new(format.family(), manifest.size, manifest.channels)?;
        layout.format(format.keep(), format.quant())?;
        Ok(layout)
    };
    fitting().map_err(|error| Failure::application(format!("columns {format} cannot be made: {error}")))
}
