//! Imports IDX files, the file format of the MNIST family: big-endian numbers followed by raw bytes, plain or
//! gzipped.
//!
//! ```text
//! 0    00 00 08 n        unsigned bytes in n dimensions (3: images, 1: labels)
//!      00 00 0B 01       or, for labels, 16-bit numbers
//! 4    n × u32           length of each dimension
//! …    bytes             the last dimension fastest
//! ```

mod files;
mod read;

use super::budget::{Budget, ROW_BYTES};
use super::loaded::Loaded;
use super::note::Findings;
use super::options::Options;
use super::scan::changed;
use super::source::{Candidate, Part, Pixels, Shape, Source};
use crate::base::reach;
use crate::files::local_files::entries;
use anyhow::{Context, bail, ensure};
use files::Files;
use imgcalc_codec::Picture;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::format::Size;
use read::{Array, Values, read};
use std::borrow::Cow;
use std::path::{Path, PathBuf};

/// Pixels of an IDX folder.
struct Idx {
    size: Size,
    /// Indexed by [`Part`].
    pixels: [Values; 3],
}

/// The images of one file, with their labels.
struct Images {
    size: Size,
    pixels: Values,
    candidates: Vec<Candidate>,
}

/// The files that [`open`] reads.
pub fn paths(options: &Options) -> anyhow::Result<Vec<PathBuf>> {
    let folder = find_folder(&options.source)?.context("it holds no IDX files")?;
    let files = Files::of(&folder, options.prefix.as_deref())?;
    Ok(files
        .train
        .into_iter()
        .chain(files.test.into_iter().flatten())
        .collect())
}

/// Opens the IDX files of a folder. `None` if it holds no IDX training images.
pub(crate) fn open(source: &Path, options: &Options) -> anyhow::Result<Option<Source>> {
    reach::check(source)?;
    let Some(folder) = find_folder(source)? else {
        return Ok(None);
    };
    let files = Files::of(&folder, options.prefix.as_deref())?;
    let paths = files.train.iter().chain(files.test.iter().flatten());
    let budget = &Budget::new(paths.filter_map(|path| Some(path.metadata().ok()?.len())).sum());
    let main = Images::read("train", &files.train, budget)?;
    let size = main.size;
    let test = match &files.test {
        Some(test) => Images::read("test", test, budget)?,
        None => Images {
            size,
            pixels: Values::Held(Vec::new()),
            candidates: Vec::new(),
        },
    };
    ensure!(test.size == size, "training and test images differ in size");
    let candidates = [main.candidates, Vec::new(), test.candidates];
    let inside = folder
        .strip_prefix(source)
        .ok()
        .filter(|inside| !inside.as_os_str().is_empty());
    let mut findings = Findings::default();
    findings
        .notes
        .add_all("files are read from", inside.map(Path::display));
    let labels = candidates
        .iter()
        .flatten()
        .map(|candidate| usize::from(candidate.label));
    Ok(Some(Source {
        classes: super::classes::class_names(&super::spellings::given_classes(options), labels)?,
        skipped: Vec::new(),
        findings,
        groups: Vec::new(),
        are_numbered: false,
        store: None,
        candidates,
        // The smallest block has a side of 8 pixels.
        size: Size {
            height: size.height.next_multiple_of(8),
            width: size.width.next_multiple_of(8),
        },
        grey: true,
        listing: listing(&files)?,
        pixels: Box::new(Idx {
            size,
            pixels: [main.pixels, Values::Held(Vec::new()), test.pixels],
        }),
    }))
}

/// The folder with the IDX files: the source itself, or the folder `raw` that torchvision makes in it or one
/// level below.
pub fn find_folder(source: &Path) -> anyhow::Result<Option<PathBuf>> {
    let holds = |folder: &PathBuf| {
        folder.is_dir() && reach::check(folder).is_ok() && files::has_training_images(folder).unwrap_or(false)
    };
    if files::has_training_images(source)? {
        return Ok(Some(source.into()));
    }
    let below = entries(source)?.into_iter().map(|entry| entry.path());
    let raw = std::iter::once(source.join("raw")).chain(below.map(|folder| folder.join("raw")));
    let mut found: Vec<PathBuf> = raw.filter(holds).collect();
    if let [one, other, ..] = &found[..] {
        bail!(
            "both {} and {} hold IDX files; import one of these folders",
            one.display(),
            other.display()
        );
    }
    Ok(found.pop())
}

impl Pixels for Idx {
    fn load(&self, part: Part, index: u32, shape: Shape) -> Result<Loaded, String> {
        let picture = Picture {
            size: self.size,
            channels: 1,
            samples: self.image(part, index)?.into_owned(),
        };
        let picture = picture
            .fitted(shape.size, shape.fit)
            .and_then(|grey| grey.with_channels(shape.channels));
        Ok(Loaded::of_pixels(
            picture.map_err(|error| error.to_string())?.samples,
            self.size,
            shape,
        ))
    }

    fn own_size(&self) -> Option<Size> {
        Some(self.size)
    }

    fn content(&self, part: Part, index: u32) -> Option<Digest> {
        Some(Digest::of(&self.image(part, index).ok()?))
    }
}

impl Idx {
    fn image(&self, part: Part, index: u32) -> Result<Cow<'_, [u8]>, String> {
        let area = self.size.height as usize * self.size.width as usize;
        let image = self.pixels[part as usize].part(index, area);
        image.map_err(|error| format!("it cannot be read: {error}"))
    }
}

impl Images {
    fn read(part: &str, [images, labels]: &[PathBuf; 2], budget: &Budget) -> anyhow::Result<Images> {
        let Array {
            lengths: shape,
            values: pixels,
            ..
        } = read(images, 3, budget)?;
        budget.take_memory(&images.to_string_lossy(), ROW_BYTES * u64::from(shape[0]))?;
        let Array {
            lengths: count,
            width,
            values,
        } = read(labels, 1, budget)?;
        ensure!(
            shape[0] == count[0],
            "{} holds {} images, but {} holds {} labels",
            images.display(),
            shape[0],
            labels.display(),
            count[0]
        );
        let bytes = std::fs::metadata(images)?.len() / u64::from(shape[0]);
        let values = values.part(0, count[0] as usize * width)?;
        ensure!(
            width == 1 || values.iter().step_by(2).all(|&high| high < 0x80),
            "{} holds a negative label; labels must be from 0 to 32767",
            labels.display()
        );
        let candidate = |(index, label): (usize, &[u8])| Candidate {
            name: format!("{part} image {index}"),
            label: label.iter().fold(0, |high, &low| high << 8 | u16::from(low)),
            bytes,
            group: None,
        };
        Ok(Images {
            size: Size {
                height: shape[1],
                width: shape[2],
            },
            pixels,
            candidates: values.chunks(width).enumerate().map(candidate).collect(),
        })
    }
}

/// A digest of the names, lengths and modification times of these files.
fn listing(files: &Files) -> anyhow::Result<Digest> {
    let paths = files.train.iter().chain(files.test.iter().flatten());
    paths.into_iter().try_fold(Digest::of(b"idx"), |before, path| {
        let metadata = std::fs::metadata(path).context("it cannot be read")?;
        let (bytes, changed) = (metadata.len(), changed(&metadata));
        let name = path.file_name().unwrap_or_default().display();
        Ok(Digest::of(
            format!("{before} {bytes} {changed} {name}").as_bytes(),
        ))
    })
}
