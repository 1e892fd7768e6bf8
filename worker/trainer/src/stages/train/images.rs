//! The images of a training: kept on the device if they fit, otherwise read window by window.
//!
//! ```text
//! base ─▶ prefix range of a row group ─▶ checksum, decode ─▶ main memory ─▶ device ─▶ batches
//!           a few row groups ahead          all cores         one window ahead       resident, or the current window
//! ```

use super::held::{HeldImages, Parts, Wanted, is_on_gpu};
use super::stream::{Reader, RowGroups, Shared};
use crate::stages::stored::{self, PIXEL_SHIFT};
use imgcalc_data::{Base, columns, dataset};
use imgcalc_engine::{Blocks, Feed, Feeds, Planes, Window};
use imgcalc_shared::dataset::{Manifest, Subset};
use imgcalc_shared::task::{Failure, Input};
use imgcalc_shared::training::InputShape;
use imgcalc_worker::stages::ahead::ahead;
use std::ops::Range;
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError};

/// Default size of a window in bytes. If all images fit into one window, they stay in memory. Otherwise the
/// order of an epoch is random only within each window, even if a GPU has room for them all. So changing this changes
/// the results of larger trainings: bump the code version for trainings.
pub const WINDOW_BYTES: u64 = 1 << 30;

/// Images that stay on a GPU travel there in pieces of about this many bytes, which limits the pinned memory.
const PIECE_BYTES: usize = 256 << 20;

/// Decides which images of a training stay on the device.
#[derive(Debug, Default)]
pub(crate) struct ImageCache {
    held: Arc<Mutex<HeldImages>>,
    /// Whether the latest training has more than a window of images on the GPU.
    is_large: bool,
    /// Whether that is no longer tried.
    only_windows: bool,
    /// Whether other trainings may be using the GPU's memory.
    pub(in crate::stages) is_contended: bool,
}

impl ImageCache {
    /// One that shares its images with all other threads.
    pub(in crate::stages) fn of_process() -> ImageCache {
        static HELD: LazyLock<Arc<Mutex<HeldImages>>> = LazyLock::new(Arc::default);
        ImageCache {
            held: HELD.clone(),
            ..ImageCache::default()
        }
    }

    fn held(&self) -> MutexGuard<'_, HeldImages> {
        self.held.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The splits for a training, given a dataset and its labels, and what their readers report. For `joined`, see [`runs`].
    pub(in crate::stages) fn feeds(
        &mut self,
        base: &Base,
        (manifest, labels): &(Manifest, Vec<u16>),
        (images, joined): (Subset, u32),
        input: Input,
        window_bytes: u64,
    ) -> Result<(Feeds, Arc<Shared>), Failure> {
        let shared = Arc::new(Shared::default());
        let shape = shape(manifest, input)?;
        let splits = runs(manifest, images, joined);
        let image_bytes = 2 * shape.values() as u64;
        let fits = |images: u64| images.saturating_mul(image_bytes) <= window_bytes;
        let wanted = Wanted {
            dataset: manifest.digest,
            unlabelled: None,
            input,
            splits: splits.clone(),
            image_bytes,
        };
        let fit_together = wanted.bytes() <= window_bytes;
        self.is_large = !fit_together && !self.only_windows && self.held().fit_on_gpu(&wanted);
        let is_large = self.is_large;
        let images = Subset {
            validation: images.validation.max(joined),
            ..images
        };
        let parts = if (joined == 0 || is_on_gpu()) && (fit_together || is_large) {
            let read = || read(base, manifest, (images, &splits), input, is_large || joined > 0);
            self.held().get(&wanted, || shared.counted(base, read))?
        } else {
            if joined > 0 {
                self.clear();
            }
            [None, None, None]
        };
        // Created when first needed, once for all splits, because it looks up the existing columns.
        let mut made: Option<Reader> = None;
        let mut reader = || match &made {
            Some(reader) => Ok(reader.clone()),
            None => reader(base, manifest, images, input).map(|new| made.insert(new).clone()),
        };
        let mut feeds = parts.into_iter().zip(splits).map(|(planes, runs)| {
            let groups: Vec<Range<u32>> = runs.iter().flat_map(|run| manifest.cut(run)).collect();
            let counts = groups.iter().map(|group| group.len() as u32).collect();
            let labels = picked(labels, &runs);
            let planes = match planes {
                None if !labels.is_empty() && (is_large || fits(labels.len() as u64)) => {
                    let reader = reader()?;
                    Some(shared.counted(base, || in_pieces(&reader, &groups, shape, input))?)
                }
                planes => planes,
            };
            if let Some(planes) = planes {
                return Ok(Some(Feed::resident(planes, labels, counts)));
            }
            if groups.is_empty() {
                return Ok(None);
            }
            let stream = RowGroups::new(base.clone(), reader()?, groups, shared.clone());
            Ok::<_, Failure>(Some(Feed::streamed(
                Box::new(stream),
                shape,
                blocks(input),
                labels,
                counts,
            )))
        });
        let mut next = || feeds.next().transpose().map(Option::flatten);
        let empty = || Failure::bad_data("a training needs training and validation images");
        let feeds = Feeds {
            train: next()?.ok_or_else(empty)?,
            validation: next()?.ok_or_else(empty)?,
            test: next()?,
            classes: manifest.classes.len() as u16,
            window_bytes,
        };
        Ok((feeds, shared))
    }

    /// Training images that `read` gives, if they fit into a window or onto the GPU. There they are kept for the next training.
    pub(super) fn kept_if_fitting(
        &mut self,
        wanted: &Wanted,
        window_bytes: u64,
        read: impl FnOnce() -> Result<Planes, Failure>,
    ) -> Result<Option<Planes>, Failure> {
        let fits = wanted.bytes() <= window_bytes;
        let is_large = !fits && !self.only_windows && self.held().fit_on_gpu(wanted);
        self.is_large |= is_large;
        if !is_on_gpu() || !(fits || is_large) {
            return fits.then(read).transpose();
        }
        let [train, ..] = self.held().get(wanted, || Ok([Some(read()?), None, None]))?;
        Ok(train)
    }

    /// See [`HeldImages::clear`].
    pub(in crate::stages) fn clear(&mut self) -> bool {
        self.held().clear()
    }

    /// Makes room in main memory for images that are not kept.
    pub(in crate::stages) fn clear_on_cpu(&mut self) {
        if !is_on_gpu() {
            self.clear();
        }
    }

    /// Whether the latest training has more than a window of images on the GPU.
    pub(in crate::stages) fn is_large(&self) -> bool {
        self.is_large
    }

    /// From now on, reads images window by window if they exceed one.
    pub(in crate::stages) fn use_windows(&mut self) {
        self.clear();
        (self.is_large, self.only_windows) = (false, true);
    }
}

/// The images of each split of a training. The `joined` validation images from the subset's first one on are also training images.
pub(in crate::stages) fn runs(manifest: &Manifest, images: Subset, joined: u32) -> [Vec<Range<u32>>; 3] {
    let [train, validation, test] = manifest.subset(images);
    let [_, more, _] = manifest.subset(Subset {
        validation: joined,
        ..images
    });
    let train = std::iter::once(train).chain(Some(more).filter(|more| !more.is_empty()));
    [train.collect(), Vec::from([validation]), Vec::from([test])]
}

/// The values of these runs of images.
pub(in crate::stages) fn picked<T: Clone>(values: &[T], runs: &[Range<u32>]) -> Vec<T> {
    let each = runs
        .iter()
        .flat_map(|run| &values[run.start as usize..run.end as usize]);
    each.cloned().collect()
}

/// Gives `take` the images of a subset on the device, one row group at a time.
pub(in crate::stages) fn row_groups(
    base: &Base,
    manifest: &Manifest,
    images: Subset,
    input: Input,
    mut take: impl FnMut(Planes) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let (shape, reader) = (shape(manifest, input)?, reader(base, manifest, images, input)?);
    let runs = manifest
        .subset(images)
        .into_iter()
        .flat_map(|range| manifest.cut(&range));
    ahead(runs.map(|run| (run.len(), reader(&[run]))), |windows| {
        for (count, window) in windows {
            take(Planes::of_windows(
                count,
                std::iter::once(window),
                shape,
                blocks(input),
            )?)?;
        }
        Ok(())
    })
}

pub(in crate::stages) fn shape(manifest: &Manifest, input: Input) -> Result<InputShape, Failure> {
    let size = match input {
        Input::Format(format) => format.plane(manifest.size),
        Input::Pixels => manifest.size,
        Input::Encoded(encoding) => {
            let scaled = encoding.scaled(manifest.size);
            scaled.ok_or_else(|| {
                Failure::application(format!(
                    "the sides of the images are not multiples of the divisor in {encoding}"
                ))
            })?
        }
    };
    let side = |pixels: u32| {
        u16::try_from(pixels)
            .map_err(|_| Failure::bad_data(format!("an image side of {pixels} pixels is too large")))
    };
    Ok(InputShape {
        channels: manifest.channels,
        height: side(size.height)?,
        width: side(size.width)?,
    })
}

pub(crate) fn blocks(input: Input) -> Blocks {
    match input {
        Input::Format(format) => Blocks::from(format),
        Input::Encoded(encoding) => encoding.coefficients().map_or(Blocks::PIXELS, Blocks::from),
        Input::Pixels => Blocks::PIXELS,
    }
}

/// The splits of a subset on the device. Unless they come in pieces, they are read together, because they may share row groups.
fn read(
    base: &Base,
    manifest: &Manifest,
    (images, splits): (Subset, &[Vec<Range<u32>>; 3]),
    input: Input,
    needs_pieces: bool,
) -> Result<Parts, Failure> {
    let shape = shape(manifest, input)?;
    let [train, validation, test] = match input {
        Input::Format(format) if !needs_pieces => {
            let columns = columns::stored_or_made(base, manifest, format, images)?;
            let planes = |values: &[i16]| Planes::new(values, shape, blocks(input)).map_err(Failure::from);
            columns::load_parts(base, manifest, &columns, format, manifest.subset(images))?
                .map(|values| (!values.is_empty()).then(|| planes(&values)))
        }
        _ => {
            let reader = reader(base, manifest, images, input)?;
            splits.each_ref().map(|runs| {
                let groups = Vec::from_iter(runs.iter().flat_map(|run| manifest.cut(run)));
                (!groups.is_empty()).then(|| in_pieces(&reader, &groups, shape, input))
            })
        }
    };
    Ok([train.transpose()?, validation.transpose()?, test.transpose()?])
}

/// The images of row groups on the device.
pub(super) fn in_pieces(
    reader: &Reader,
    groups: &[Range<u32>],
    shape: InputShape,
    input: Input,
) -> Result<Planes, Failure> {
    let largest = groups.iter().map(ExactSizeIterator::len).max().unwrap_or(0);
    let at_once = (PIECE_BYTES / (2 * largest * shape.values()).max(1)).max(1);
    let pieces = groups.chunks(at_once).map(|piece| {
        let adjacent = piece.chunk_by(|before, after| before.end == after.start);
        reader(&Vec::from_iter(
            adjacent.map(|run| run[0].start..run[run.len() - 1].end),
        ))
    });
    Planes::of_windows(
        groups.iter().map(ExactSizeIterator::len).sum(),
        pieces,
        shape,
        blocks(input),
    )
}

/// A reader for arbitrary runs of images.
pub(super) fn reader(
    base: &Base,
    manifest: &Manifest,
    images: Subset,
    input: Input,
) -> Result<Reader, Failure> {
    let (base, manifest, values) = (base.clone(), manifest.clone(), shape(manifest, input)?.values());
    let columns = match input {
        Input::Format(format) => Some((columns::stored_or_made(&base, &manifest, format, images)?, format)),
        Input::Pixels | Input::Encoded(_) => None,
    };
    Ok(Arc::new(move |runs| {
        let mut window = Window::zeros(runs.iter().map(ExactSizeIterator::len).sum::<usize>() * values)?;
        let mut rest = window.values();
        if let Some((columns, format)) = &columns {
            columns::load_runs(&base, &manifest, columns, *format, runs, rest)?;
            return Ok(window);
        }
        for run in runs {
            let (own, later) = rest.split_at_mut(run.len() * values);
            own.copy_from_slice(&pixels(&base, &manifest, input, run.clone())?);
            rest = later;
        }
        Ok(window)
    }))
}

/// The pixels of the dataset or, if the input is encoded, the result of encoding and decoding them.
fn pixels(base: &Base, manifest: &Manifest, input: Input, run: Range<u32>) -> Result<Vec<i16>, Failure> {
    if let Input::Encoded(_) = input {
        return stored::planes(&dataset::load_pictures(base, manifest, run)?, input);
    }
    let planes = dataset::load_pixel_planes(base, manifest, run)?;
    Ok(planes.into_iter().map(|value| value - PIXEL_SHIFT).collect())
}
