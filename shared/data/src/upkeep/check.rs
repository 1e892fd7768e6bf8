//! Reads whole objects of a dataset and compares them with what is recorded about them.

use crate::base::unreadable;
use crate::dataset::columns::{self, Stored};
use crate::in_order::in_order;
use crate::observer::{Observer, Step};
use crate::{Base, dataset, files};
use imgcalc_codec::column::{ColumnError, Header};
use imgcalc_shared::dataset::{Manifest, ObjectRef};
use imgcalc_shared::task::{Failure, FailureClass};

/// Maximum number of objects in memory at the same time.
const AT_ONCE_MAX: usize = 4;
/// Maximum number of damaged chunks that are listed for one object.
const FAULTS_SHOWN_MAX: usize = 20;

pub(super) enum Object<'a> {
    /// The pixels of a row group, with its number.
    Pixels(u32, &'a ObjectRef),
    Labels(&'a ObjectRef),
    Annotations(&'a ObjectRef),
    Names(&'a ObjectRef),
    Groups(&'a ObjectRef),
    /// The JPEG files of the baseline, or some originals.
    Files(&'a ObjectRef),
    /// Columns of a row group, with the header that the object must have.
    Columns {
        key: &'a str,
        bytes: u64,
        header: Header,
    },
}

#[derive(Debug, Default)]
pub(super) struct Found {
    pub(super) objects: u64,
    pub(super) bytes: u64,
    /// One sentence for each damaged or missing object, with its key.
    pub(super) damaged: Vec<String>,
    /// How many of those are columns.
    pub(super) damaged_columns: u64,
    /// One sentence for each object that a newer release wrote.
    pub(super) newer: Vec<String>,
}

/// The objects that a manifest refers to.
pub(super) fn named(manifest: &Manifest, with_pixels: bool) -> Vec<Object<'_>> {
    let pixels = (0u32..)
        .zip(&manifest.images)
        .map(|(group, object)| Object::Pixels(group, object));
    let files = manifest
        .jpeg_files
        .iter()
        .chain(&manifest.originals)
        .map(Object::Files);
    pixels
        .chain([Object::Labels(&manifest.labels)])
        .chain(
            manifest
                .annotations
                .iter()
                .map(|one| Object::Annotations(&one.object)),
        )
        .chain(manifest.names.iter().map(Object::Names))
        .chain(manifest.groups.iter().map(Object::Groups))
        .chain(files)
        .filter(|object| with_pixels || !matches!(object, Object::Pixels(..) | Object::Files(_)))
        .collect()
}

pub(super) fn of_columns<'a>(manifest: &Manifest, stored: &'a [Stored]) -> Vec<Object<'a>> {
    let objects = stored.iter().flat_map(|stored| {
        stored.groups.iter().map(|group| Object::Columns {
            key: &group.key,
            bytes: group.bytes,
            header: stored.header(manifest, group),
        })
    });
    objects.collect()
}

/// Checks all objects. An error means that the base cannot be read or that the check was stopped; damaged
/// objects are listed in [`Found`].
pub(super) fn objects(
    base: &Base,
    manifest: &Manifest,
    objects: &[Object<'_>],
    observer: &dyn Observer,
) -> Result<Found, Failure> {
    let mut found = Found::default();
    let mut step = Step::start(observer, "checking objects", objects.len() as u64, 0);
    let check = |number: usize| objects[number].check(base, manifest);
    in_order(objects.len(), AT_ONCE_MAX, usize::MAX, check, |number, result| {
        step.check()?;
        found.objects += 1;
        found.bytes += objects[number].bytes();
        step.add(1);
        match result {
            Ok(()) => {}
            Err(failure) if failure.class == FailureClass::BadData => {
                found.damaged_columns += u64::from(matches!(objects[number], Object::Columns { .. }));
                found.damaged.push(failure.message);
            }
            Err(failure) if unreadable::is_newer(&failure) => found.newer.push(failure.message),
            Err(failure) => return Err(failure),
        }
        Ok(usize::MAX)
    })?;
    Ok(found)
}

impl Object<'_> {
    fn bytes(&self) -> u64 {
        match self {
            Object::Pixels(_, object)
            | Object::Labels(object)
            | Object::Annotations(object)
            | Object::Names(object)
            | Object::Groups(object)
            | Object::Files(object) => object.bytes,
            Object::Columns { bytes, .. } => *bytes,
        }
    }

    fn check(&self, base: &Base, manifest: &Manifest) -> Result<(), Failure> {
        match self {
            Object::Pixels(group, _) => {
                dataset::load_part(base, manifest, &manifest.row_group_images(*group))?;
            }
            Object::Labels(_) => {
                dataset::load_labels(base, manifest)?;
            }
            Object::Annotations(_) => {
                dataset::load_instances(base, manifest)?;
            }
            Object::Groups(object) => {
                base.get_verified(object)?;
            }
            Object::Names(_) => {
                dataset::load_image_names(base, manifest)?;
            }
            Object::Files(object) => {
                let name = format!("{} in {}", object.key, base.url());
                files::read(&name, &base.get_verified(object)?)?;
            }
            Object::Columns { key, header, .. } => {
                let (footer, object) = columns::read_whole(base, key, header)?;
                let faults = footer.faults(&object);
                if let Some(newer) = faults.iter().find(|fault| fault.is_newer()) {
                    return Err(columns::unreadable(base, key, newer));
                }
                if !faults.is_empty() {
                    return Err(columns::unreadable(base, key, &listed(&faults)));
                }
            }
        }
        Ok(())
    }
}

/// All faults in one sentence, or the first [`FAULTS_SHOWN_MAX`] and a count of the rest.
fn listed(faults: &[ColumnError]) -> String {
    let shown: Vec<String> = faults
        .iter()
        .take(FAULTS_SHOWN_MAX)
        .map(ColumnError::to_string)
        .collect();
    let more = match faults.len() - shown.len() {
        0 => String::new(),
        more => format!("; and {more} more"),
    };
    shown.join("; ") + &more
}
