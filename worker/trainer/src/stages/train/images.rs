//! The images of a training: kept on the device if they fit, otherwise read window by window.
//!
//! ```text
//! base ─▶ prefix range of a row group ─▶ checksum, decode ─▶ main memory ─▶ device ─▶ batches
//!           a few row groups ahead          all cores         one window ahead       resident, or the current window
//! ```

use super::stream::{Reader, RowGroups, Shared};
use crate::stages::stored::{self, PIXEL_SHIFT};
use imgcalc_data::{Base, columns, dataset};
use imgcalc_engine::{Blocks, Feed, Feeds, Planes, Window};
use imgcalc_shared::dataset::{Manifest, Subset};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::task::{Failure, Input};
use imgcalc_shared::training::InputShape;
use imgcalc_worker::stages::ahead::ahead;
use std::ops::Range;
use std::sync::Arc;

/// Default size of a window in bytes. If all images fit into one window, they stay in memory. Otherwise the
/// order of an epoch is random only within each window, even if a GPU has room for them all. So changing this changes
/// the results of larger trainings: bump the code version for trainings.
pub const WINDOW_BYTES: u64 = 1 << 30;

/// Maximum size in bytes of the images that are kept between trainings on a CPU.
const KEPT_BYTES_MAX: u64 = 2 << 30;

/// Images may fill a GPU until half of its memory is in use, by whichever workers share it.
const KEPT_SHARE: u64 = 2;

/// Images that stay on a GPU travel there in pieces of about this many bytes, which limits the pinned memory.
const PIECE_BYTES: usize = 256 << 20;

/// Recently used images, on the device. The next link of a chain needs a subset of them.
#[derive(Debug, Default)]
pub(crate) struct ImageCache {
    /// Most recently used last.
    held: Vec<Held>,
    /// Whether the latest training has more than a window of images on the GPU.
    is_large: bool,
    /// Whether that is no longer tried.
    only_windows: bool,
}

/// Images of one dataset in one format, or as pixels.
#[derive(Debug)]
struct Held {
    dataset: Digest,
    input: Input,
    images: Subset,
    /// Training, validation and test. `None` if a split is empty.
    parts: [Option<Planes>; 3],
}

impl Held {
    fn bytes(&self) -> u64 {
        self.parts.iter().flatten().map(Planes::bytes).sum()
    }

    /// Whether these images are, or contain, the requested ones.
    fn serves(&self, dataset: Digest, images: Subset, input: Input) -> bool {
        let of_input = match (self.input, input) {
            (Input::Format(held), Input::Format(format)) => held.serves(format),
            (held, input) => held == input,
        };
        (self.dataset, self.images) == (dataset, images) && of_input
    }
}

impl ImageCache {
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
        let all: u64 = splits.iter().flatten().map(|run| run.len() as u64).sum();
        let is_held = self
            .held
            .iter()
            .any(|held| held.serves(manifest.digest, images, input));
        let has_room = |room: u64| is_held || all * image_bytes <= room;
        self.is_large = !fits(all) && !self.only_windows && self.room_on_gpu().is_some_and(has_room);
        let parts = if joined == 0 && (fits(all) || self.is_large) {
            self.resident(base, manifest, images, input, shape, &shared)?
        } else {
            if joined > 0 {
                self.clear();
            }
            [None, None, None]
        };
        let is_large = self.is_large;
        let images = Subset {
            validation: images.validation.max(joined),
            ..images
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

    /// All splits on the device: taken from held images if possible, otherwise read.
    fn resident(
        &mut self,
        base: &Base,
        manifest: &Manifest,
        images: Subset,
        input: Input,
        shape: InputShape,
        shared: &Shared,
    ) -> Result<[Option<Planes>; 3], Failure> {
        let serves = |held: &Held| held.serves(manifest.digest, images, input);
        let held = match self.held.iter().position(serves) {
            Some(at) => self.held.remove(at),
            None => {
                let ranges = manifest.subset(images);
                let count: u64 = ranges.iter().map(|range| range.len() as u64).sum();
                // Memory is freed before the new images are read, because there may not be enough for both old and new.
                self.make_room(count * 2 * shape.values() as u64);
                Held {
                    dataset: manifest.digest,
                    input,
                    images,
                    parts: shared.counted(base, || read(base, manifest, images, input, self.is_large))?,
                }
            }
        };
        let seen = held
            .parts
            .each_ref()
            .map(|planes| planes.as_ref().map(|planes| planes.seen_as(blocks(input))));
        self.held.push(held);
        let [train, validation, test] = seen.map(Option::transpose);
        Ok([train?, validation?, test?])
    }

    /// Forgets all images. Those that a running training is using stay in memory. Returns whether any images were cached.
    pub(in crate::stages) fn clear(&mut self) -> bool {
        !std::mem::take(&mut self.held).is_empty()
    }

    /// Whether the latest training has more than a window of images on the GPU.
    pub(in crate::stages) fn is_large(&self) -> bool {
        self.is_large
    }

    /// From now on, reads images window by window if they exceed one.
    pub(in crate::stages) fn use_windows(&mut self) {
        *self = ImageCache {
            only_windows: true,
            ..ImageCache::default()
        };
    }

    /// The bytes that images may occupy on the GPU, including those that are held. `None` on a CPU.
    fn room_on_gpu(&self) -> Option<u64> {
        imgcalc_engine::free_unused_memory();
        let memory = imgcalc_engine::device_memory()?;
        let held: u64 = self.held.iter().map(Held::bytes).sum();
        Some((memory.free_bytes + held).saturating_sub(memory.all_bytes / KEPT_SHARE))
    }

    /// Drops the least recently used images until this many bytes fit alongside the rest.
    fn make_room(&mut self, bytes: u64) {
        let most = self.room_on_gpu().unwrap_or(KEPT_BYTES_MAX);
        let mut kept = bytes;
        let fitting = self.held.iter().rev().take_while(|held| {
            kept = kept.saturating_add(held.bytes());
            kept <= most
        });
        let fitting = fitting.count();
        self.held.drain(..self.held.len() - fitting);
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

/// All splits on the device. Unless they are large, they are read together, because they may share row groups.
fn read(
    base: &Base,
    manifest: &Manifest,
    images: Subset,
    input: Input,
    is_large: bool,
) -> Result<[Option<Planes>; 3], Failure> {
    let (shape, ranges) = (shape(manifest, input)?, manifest.subset(images));
    let [train, validation, test] = match input {
        Input::Format(format) if !is_large => {
            let columns = columns::stored_or_made(base, manifest, format, images)?;
            let planes = |values: &[i16]| Planes::new(values, shape, blocks(input)).map_err(Failure::from);
            columns::load_parts(base, manifest, &columns, format, ranges)?
                .map(|values| (!values.is_empty()).then(|| planes(&values)))
        }
        _ => {
            let reader = reader(base, manifest, images, input)?;
            let planes =
                |range: &Range<u32>| in_pieces(&reader, &Vec::from_iter(manifest.cut(range)), shape, input);
            ranges.map(|range| (!range.is_empty()).then(|| planes(&range)))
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
