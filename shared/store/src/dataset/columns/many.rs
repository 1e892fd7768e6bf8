//! Makes the columns of several formats together: the pixels of a row group are read once for all formats, and
//! transformed once for all formats of a family.

use super::coefficients::{batches, coefficients};
use super::stored::{Stored, StoredGroup, stored};
use super::{intact, layout};
use crate::base::Base;
use crate::dataset;
use crossbeam_channel::{bounded, unbounded};
use imgcalc_codec::column::{self, Header};
use imgcalc_shared::dataset::Manifest;
use imgcalc_shared::format::Format;
use imgcalc_shared::task::{Failure, FailureClass};
use rayon::prelude::*;
use std::collections::HashMap;
use std::ops::Range;
use std::sync::{Arc, Mutex, PoisonError};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Made {
    pub bytes: u64,
    pub images: u32,
}

/// Makes the missing columns of these formats, one object per range of images. Calls `made` for each object, including
/// those that already exist. Calls `stop` before each row group and fails as pre-empted if it returns true;
/// finished columns are kept for the next attempt.
///
/// While some families are being transformed, the previous ones are encoded and written. Memory holds the pixels of
/// one row group and the coefficients of two batches of families.
pub fn make_all(
    base: &Base,
    manifest: &Manifest,
    wanted: &[Format],
    objects: &[Range<u32>],
    stop: &dyn Fn() -> bool,
    mut made: impl FnMut(Made),
) -> Result<(), Failure> {
    for &format in wanted {
        layout(manifest, format)?;
    }
    let existing = existing(base, manifest)?;
    let threads = rayon::current_num_threads();
    std::thread::scope(|scope| {
        let (jobs, received) = bounded::<Job>(0);
        let (done, finished) = unbounded();
        for _ in 0..threads {
            let (received, done) = (received.clone(), done.clone());
            scope.spawn(move || {
                for job in received {
                    let result = job.write(base, manifest);
                    // The receiver may be gone after an error.
                    let _ = done.send(result);
                }
            });
        }
        // Now only the threads hold these ends of the channels, so sending fails once all threads are gone.
        drop((received, done));
        for images in objects {
            if stop() {
                return Err(Failure::new(FailureClass::Preempted, "stopped on request"));
            }
            for result in finished.try_iter() {
                made(result?);
            }
            let missing = missing(base, manifest, &existing, wanted, images, &mut made)?;
            if !missing.is_empty() {
                transform(base, manifest, images, &missing, |job| {
                    jobs.send(job)
                        .map_err(|_| Failure::application("all threads that write columns have exited"))
                })?;
            }
        }
        drop(jobs);
        finished.iter().try_for_each(|result| result.map(&mut made))
    })
}

/// Makes one object again under its key, unless it is intact.
pub(super) fn repair(
    base: &Base,
    manifest: &Manifest,
    format: Format,
    images: &Range<u32>,
) -> Result<(), Failure> {
    // A repair holds the pixels of a whole row group, and many row groups are read at once.
    static ONE_AT_A_TIME: Mutex<()> = Mutex::new(());
    let _alone = ONE_AT_A_TIME.lock().unwrap_or_else(PoisonError::into_inner);
    let key = column::key_of(manifest, format, images);
    if intact(base, &key, &Header::of(manifest, format, images))?.is_some() {
        return Ok(());
    }
    transform(base, manifest, images, &[format], |job| {
        job.write(base, manifest).map(drop)
    })
}

struct Job {
    images: Range<u32>,
    format: Format,
    /// One vector per image, with coefficients up to the format's keep or beyond.
    coefficients: Arc<Vec<Vec<i16>>>,
}

impl Job {
    fn write(self, base: &Base, manifest: &Manifest) -> Result<Made, Failure> {
        let header = Header::of(manifest, self.format, &self.images);
        let object = column::write_coefficients(&header, &self.coefficients).map_err(|error| {
            Failure::application(format!("columns {} cannot be written: {error}", self.format))
        })?;
        let object = base.put(&column::key_of(manifest, self.format, &self.images), object)?;
        Ok(Made {
            bytes: object.bytes,
            images: header.images,
        })
    }
}

/// The existing objects for each format and row group.
type Existing = HashMap<(Format, u32), Vec<StoredGroup>>;

fn existing(base: &Base, manifest: &Manifest) -> Result<Existing, Failure> {
    let mut existing = Existing::new();
    for Stored { format, groups } in stored(base, manifest)?.0 {
        for group in groups {
            let number = group.images.start / manifest.row_group;
            existing.entry((format, number)).or_default().push(group);
        }
    }
    Ok(existing)
}

/// The formats whose columns for these images are missing or damaged. Calls `made` for the others.
fn missing(
    base: &Base,
    manifest: &Manifest,
    existing: &Existing,
    wanted: &[Format],
    images: &Range<u32>,
    made: &mut impl FnMut(Made),
) -> Result<Vec<Format>, Failure> {
    let existing = wanted.par_iter().map(|&format| {
        let objects = existing.get(&(format, images.start / manifest.row_group));
        // An object made for another build may hold more images.
        let holding = objects
            .into_iter()
            .flatten()
            .filter(|object| object.images.start <= images.start && images.end <= object.images.end);
        match holding.min_by_key(|object| object.images.len()) {
            Some(object) => intact(base, &object.key, &Header::of(manifest, format, &object.images)),
            None => Ok(None),
        }
    });
    let existing: Vec<Option<u64>> = existing.collect::<Result<_, _>>()?;
    let mut missing = Vec::new();
    for (&wanted, existing) in wanted.iter().zip(existing) {
        match existing {
            Some(bytes) => made(Made {
                bytes,
                images: images.len() as u32,
            }),
            None => missing.push(wanted),
        }
    }
    Ok(missing)
}

/// Transforms the images and passes the result for each format to `write`.
fn transform(
    base: &Base,
    manifest: &Manifest,
    images: &Range<u32>,
    formats: &[Format],
    write: impl Fn(Job) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let pictures = dataset::load_pictures(base, manifest, images.clone())?;
    for families in batches(formats, manifest) {
        let all = coefficients(&pictures, &families)
            .map_err(|error| Failure::application(format!("columns cannot be made: {error}")))?;
        for ((family, _), values) in families.into_iter().zip(all) {
            let coefficients = Arc::new(values);
            for &format in formats.iter().filter(|format| format.family() == family) {
                write(Job {
                    images: images.clone(),
                    format,
                    coefficients: Arc::clone(&coefficients),
                })?;
            }
        }
    }
    Ok(())
}
