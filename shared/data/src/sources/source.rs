//! The source of an import, as numbered candidates.

use super::blob::{Blob, Place, Store};
use super::loaded::Loaded;
use super::note::Findings;
use super::options::Options;
use super::scan::Scan;
use crate::files::image_file;
use imgcalc_shared::dataset::Skipped;
use imgcalc_shared::detection::Instance;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::fit::Fit;
use imgcalc_shared::format::Size;
use imgcalc_shared::task::Failure;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// Maximum size of a sample, in bytes. Whole files are compared only if their samples are equal.
const SAMPLE_BYTES: u64 = 4096;
/// Number of files that are read from an object store at a time.
const REQUESTS: usize = 32;

pub struct Source {
    pub classes: Vec<String>,
    /// Whether the source or the user has numbered the classes, so that those without images keep their places.
    pub are_numbered: bool,
    /// Images that were left out before anything was decoded.
    pub skipped: Vec<Skipped>,
    pub findings: Findings,
    /// The names of the groups.
    pub(crate) groups: Vec<String>,
    /// Indexed by [`Part`].
    pub candidates: [Vec<Candidate>; 3],
    pub pixels: Box<dyn Pixels>,
    /// Size of the dataset's images, unless another one is requested.
    pub(crate) size: Size,
    /// Whether only luma is stored unless colour is requested.
    pub(crate) grey: bool,
    /// Digest of the files as they are now: their names, lengths and modification times.
    pub(crate) listing: Digest,
    pub(crate) store: Option<Arc<Store>>,
}

/// What the images of a dataset are turned into.
#[derive(Clone, Copy)]
pub struct Shape {
    pub size: Size,
    pub fit: Fit,
    pub channels: u16,
}

pub struct Candidate {
    /// Determines the position of the image in the dataset, so it must not depend on the machine.
    pub name: String,
    pub label: u16,
    /// Length of the file. The images of an IDX file share its bytes equally.
    pub bytes: u64,
    /// The images of a group go to the same split.
    pub(crate) group: Option<u32>,
}

/// Candidates that are assigned to splits in the same way.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Part {
    /// Images to train on. The splits that the source does not have are taken from them.
    Main,
    /// The source's own validation images.
    Validation,
    /// The source's own test images.
    Test,
}

impl Part {
    pub const ALL: [Part; 3] = [Part::Main, Part::Validation, Part::Test];

    pub(crate) fn name(self) -> &'static str {
        ["train", "validation", "test"][self as usize]
    }

    pub(crate) fn purpose(self) -> &'static str {
        ["for training", "for validation", "for testing"][self as usize]
    }
}

pub trait Pixels: Send + Sync {
    /// A candidate as it is stored in a dataset of this shape, or why it cannot be used.
    fn load(&self, part: Part, index: u32, shape: Shape) -> Result<Loaded, String>;

    /// Fails if the labels of a candidate are not for an image of this size.
    fn check_size(&self, _part: Part, _index: u32, _size: Size) -> Result<(), String> {
        Ok(())
    }

    /// The size of all images, if they have one and get a border by default.
    fn own_size(&self) -> Option<Size> {
        None
    }

    /// Whether a candidate has a file that has been kept. A dry run keeps few.
    fn is_readable(&self, _part: Part, _index: u32) -> bool {
        false
    }

    /// The unchanged file of a candidate.
    fn file(&self, _part: Part, _index: u32) -> Option<Vec<u8>> {
        None
    }

    /// The objects that a candidate shows, if the source is for detection, and the number of those that are cropped away.
    fn instances(&self, _part: Part, _index: u32, _size: Size, _fit: Fit) -> Option<(Vec<Instance>, usize)> {
        None
    }

    /// A digest of the whole file or image. `None` if it cannot be read.
    fn content(&self, part: Part, index: u32) -> Option<Digest>;

    /// A digest of a few bytes, enough to distinguish most images of equal length.
    fn sample(&self, part: Part, index: u32) -> Option<Digest> {
        self.content(part, index)
    }
}

impl Source {
    pub(crate) fn of_files(
        scan: &Scan,
        classes: Vec<String>,
        candidates: [Vec<Candidate>; 3],
        pixels: Box<dyn Pixels>,
        skipped: Vec<Skipped>,
        listing: Digest,
    ) -> Source {
        Source {
            classes,
            are_numbered: false,
            skipped,
            findings: Findings::default(),
            groups: Vec::new(),
            candidates,
            pixels,
            size: Size::square(256),
            grey: false,
            listing,
            store: scan.store.clone(),
        }
    }

    /// The shape that the options ask for. Refuses columns that do not suit it.
    pub(crate) fn shape(&self, options: &Options) -> anyhow::Result<Shape> {
        let size = options.size.unwrap_or(self.size);
        let channels = if options.grey.unwrap_or(self.grey) { 1 } else { 3 };
        crate::dataset::columns::check(&options.columns, size, channels)?;
        let has_border = |own: &Size| *own != size && own.height <= size.height && own.width <= size.width;
        let border = self.pixels.own_size().filter(has_border).map(Fit::Inset);
        let fit = options.fit.or(border).unwrap_or_default();
        Ok(Shape {
            size,
            fit: fit.with_white(options.white.or(fit.white())),
            channels,
        })
    }

    /// Fails if the object store of the source has failed.
    pub(crate) fn check_store(&self) -> Result<(), Failure> {
        let outage = self.store.as_ref().and_then(|store| store.outage.get());
        outage.map_or(Ok(()), |failure| Err(failure.clone()))
    }

    pub fn candidate(&self, part: Part, index: u32) -> &Candidate {
        &self.candidates[part as usize][index as usize]
    }

    /// Its own test images, or else its own validation images.
    pub(crate) fn held_out(&self) -> Option<Part> {
        [Part::Test, Part::Validation]
            .into_iter()
            .find(|&part| self.has(part))
    }

    /// Whether the source has images of its own for a part.
    pub(crate) fn has(&self, part: Part) -> bool {
        !self.candidates[part as usize].is_empty()
    }
}

/// The threads that read a source: one for each core, or more if they wait for an object store.
pub fn readers(is_remote: bool) -> anyhow::Result<rayon::ThreadPool> {
    let threads = rayon::current_num_threads().max(if is_remote { REQUESTS } else { 1 });
    Ok(rayon::ThreadPoolBuilder::new().num_threads(threads).build()?)
}

/// The files of the candidates, in order.
#[derive(Default)]
pub(crate) struct Files(pub(crate) [Vec<Blob>; 3]);

impl Files {
    fn blob(&self, part: Part, index: u32) -> &Blob {
        &self.0[part as usize][index as usize]
    }
}

impl Pixels for Files {
    fn load(&self, part: Part, index: u32, shape: Shape) -> Result<Loaded, String> {
        let file = self.blob(part, index).read(image_file::FILE_BYTES_MAX)?;
        if file.is_empty() {
            return Err("it is empty".into());
        }
        Loaded::of_file(file, shape)
    }

    fn is_readable(&self, part: Part, index: u32) -> bool {
        !matches!(self.blob(part, index).place, Place::Unread)
    }

    fn file(&self, part: Part, index: u32) -> Option<Vec<u8>> {
        self.blob(part, index).read(image_file::FILE_BYTES_MAX).ok()
    }

    fn content(&self, part: Part, index: u32) -> Option<Digest> {
        self.file(part, index).map(|bytes| Digest::of(&bytes))
    }

    /// The middle of a file. Its start is often the same for all images from one camera.
    fn sample(&self, part: Part, index: u32) -> Option<Digest> {
        let blob = Some(self.blob(part, index)).filter(|blob| blob.bytes <= image_file::FILE_BYTES_MAX)?;
        let length = SAMPLE_BYTES.min(blob.bytes);
        let start = (blob.bytes - length) / 2;
        Some(Digest::of(&blob.part(start..start + length).ok()?))
    }
}
