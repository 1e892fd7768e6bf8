//! An image on its way to the nets of one package. It is read and decoded only as far as a step needs.
//!
//! ```text
//! path ─▶ file ─▶ pixels ─┬──────────────────────────────────────▶ a net on ordinary files, or a model after students
//!          │              └▶ stored picture ─┐
//!          ├▶ JPEG's lowest frequencies ─────┤    (or a model's input, if its package says so)
//!          └▶ .ic file ──────────────────────┼▶ values to a keep ─▶ a student, or a net behind a format
//! column values ─────────────────────────────┘
//! ```

use std::borrow::Cow;
use std::num::NonZeroU16;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use bytes::Bytes;
use imgcalc_codec::column::ColumnImage;
use imgcalc_codec::encoded::is_encoded;
use imgcalc_codec::image_file::{Decoded, Levels, ScaledReader};
use imgcalc_codec::{Picture, prepare};
use imgcalc_native::decode_fitted;
use imgcalc_native::jpeg::{decode_for_model, model_input};
use imgcalc_shared::fit::{Fit, Geometry, Resize};
use imgcalc_shared::format::Size;
use imgcalc_shared::model::Model;
use imgcalc_shared::package::Package;

use crate::InputError;
use crate::planes::{self, Prepared};

pub(crate) const FILE_BYTES_MAX: u64 = 256 << 20;

/// An image, in whichever form the caller has it.
#[derive(Clone, Debug)]
pub enum Input {
    /// An ordinary image file or an `.ic` file.
    Path(PathBuf),
    /// The contents of such a file.
    File(Bytes),
    /// An upright picture of any size.
    Pixels(Picture),
    /// All values of the package's format, in storage order, as its columns hold them.
    Values(Vec<i16>),
    /// The first of those values, and the file that is read only if a step needs more.
    Prefix(Vec<i16>, PathBuf),
    /// Like [`Input::Values`], but still coded. One of our own nets gets them without any copy.
    Column(ColumnImage),
}

/// What an [`Input`] turns out to hold.
#[derive(Clone, Copy, Debug)]
pub enum Contents<'a> {
    Original(&'a [u8]),
    /// An `.ic` file.
    Converted(&'a [u8]),
    Pixels(&'a Picture),
    Values(&'a [i16]),
}

#[derive(Debug)]
pub struct Image {
    package: Arc<Package>,
    input: Input,
    /// From [`Image::decode_ahead`].
    first: Vec<i16>,
    /// Those of an [`Input::Column`].
    values: OnceLock<Vec<i16>>,
    /// The contents of its path.
    file: OnceLock<Vec<u8>>,
    stored: OnceLock<Picture>,
    scaled: Mutex<ScaledReader>,
    size: OnceLock<Size>,
    /// See [`Image::with_white`].
    white: Option<NonZeroU16>,
    levels: OnceLock<Option<Levels>>,
}

impl Image {
    pub fn new(input: Input, package: &Arc<Package>) -> Image {
        Image {
            package: Arc::clone(package),
            input,
            first: Vec::new(),
            values: OnceLock::new(),
            file: OnceLock::new(),
            stored: OnceLock::new(),
            scaled: Mutex::default(),
            size: OnceLock::new(),
            white: None,
            levels: OnceLock::new(),
        }
    }

    /// Sets the level of a 16-bit file that becomes white, unless the package has its own.
    pub fn with_white(self, white: Option<NonZeroU16>) -> Image {
        Image { white, ..self }
    }

    /// How a 16-bit file was scaled, once it has been decoded.
    pub fn levels(&self) -> Option<Levels> {
        *self.levels.get()?
    }

    /// The size of its upright picture, once that has been decoded. An `.ic` file has the package's.
    pub fn size(&self) -> Option<Size> {
        self.size.get().copied()
    }

    /// Reads a path, but decodes nothing.
    pub fn contents(&self) -> Result<Contents<'_>, InputError> {
        let file: &[u8] = match &self.input {
            Input::Path(path) | Input::Prefix(_, path) => cached(&self.file, || read(path))?,
            Input::File(file) => file,
            Input::Pixels(picture) => return Ok(Contents::Pixels(picture)),
            Input::Values(values) => return Ok(Contents::Values(values)),
            Input::Column(image) => return Ok(Contents::Values(self.values_of(image)?)),
        };
        Ok(if is_encoded(file) {
            Contents::Converted(file)
        } else {
            Contents::Original(file)
        })
    }

    fn values_of(&self, image: &ColumnImage) -> Result<&Vec<i16>, InputError> {
        cached(&self.values, || Ok(image.values()?))
    }

    /// Refuses values that could not reach the last step. Otherwise, only the audit's coin would decide whether they fail.
    pub(crate) fn check_values(&self) -> Result<(), InputError> {
        let (values, is_prefix) = match &self.input {
            Input::Values(values) => (values, false),
            Input::Prefix(values, _) => (values, true),
            Input::Column(image) => (self.values_of(image)?, false),
            Input::Path(_) | Input::File(_) | Input::Pixels(_) => return Ok(()),
        };
        if !is_prefix || self.package.reads_pixels() {
            planes::check_converted(&self.package)?;
        }
        let layout = planes::layout(&self.package)?;
        let last = self.package.format.keep();
        let first = if is_prefix { 1 } else { last };
        if (first..=last).any(|keep| layout.values(keep) == values.len()) {
            return Ok(());
        }
        Err(InputError::Values {
            found: values.len(),
            needed: layout.values(last),
        })
    }

    /// Its values up to a keep of the package's format, in storage order.
    pub fn prefix(&self, keep: u16) -> Result<Cow<'_, [i16]>, InputError> {
        let package = &*self.package;
        let needed = planes::layout(package)?.values(keep);
        let known = match &self.input {
            Input::Values(values) | Input::Prefix(values, _) => values,
            Input::Column(image) => self.values_of(image)?,
            Input::Path(_) | Input::File(_) | Input::Pixels(_) => &self.first,
        };
        if let Some(values) = known.get(..needed) {
            return Ok(values.into());
        }
        let values = match self.contents()? {
            Contents::Values(values) => {
                return Err(InputError::Values {
                    found: values.len(),
                    needed,
                });
            }
            Contents::Converted(file) => {
                planes::check_converted(package)?;
                self.size.get_or_init(|| package.size);
                prepare::prefix_and_size(file, package, keep).map(|(values, _)| values)
            }
            Contents::Original(file) if let Some(values) = self.scaled_values(file, keep) => Ok(values),
            Contents::Original(_) | Contents::Pixels(_) => {
                prepare::prefix_of_picture(self.stored()?, package, keep)
            }
        };
        let mut values = values.map_err(InputError::Undecodable)?;
        // A file with a codebook is decoded whole.
        values.truncate(needed);
        Ok(values.into())
    }

    /// Keeps its values up to this keep, so that a client finds a bad file before it forms a batch.
    pub fn decode_ahead(&mut self, keep: u16) -> Result<(), InputError> {
        self.first = self.prefix(keep)?.into_owned();
        Ok(())
    }

    /// What a step gets of it. `step` describes an early net of its package, or is that package.
    pub fn prepare(&self, step: &Package) -> Result<Prepared, InputError> {
        if let Input::Column(image) = &self.input
            && step.model.is_none()
            && !step.reads_pixels()
            && image.keep() == step.format.keep()
        {
            return Ok(Prepared::Column(image.clone()));
        }
        let takes_pixels = step.reads_pixels()
            || step.students.is_some()
                && matches!(self.contents()?, Contents::Original(_) | Contents::Pixels(_));
        if !takes_pixels {
            return planes::of_values(&self.prefix(step.format.keep())?, step);
        }
        let Some(model) = &step.model else {
            return Ok(planes::of_pixels(self.stored()?));
        };
        if model.rules.scaled_jpeg
            && let Contents::Original(file) = self.contents()?
            && let Some((input, size)) =
                self.scaled()
                    .picture(file, model.reading_files(), model.size, model.channels)
        {
            self.size.get_or_init(|| size);
            return Ok(Prepared::Picture(input));
        }
        match self
            .stored
            .get()
            .filter(|_| step.students.is_some() && model.whole.is_none())
        {
            // The students' picture is the model's input.
            Some(input) => Ok(Prepared::Picture(input.clone())),
            None => match self.cropped(model.reading_files(), model.size, model.channels)? {
                Some(input) => Ok(Prepared::Picture(input)),
                None => planes::for_model(&self.upright(model)?, model),
            },
        }
    }

    /// `None` unless the package's students read this file's frequencies, up to this keep.
    fn scaled_values(&self, file: &[u8], keep: u16) -> Option<Vec<i16>> {
        let package = &*self.package;
        let students = package.students.as_ref()?;
        let Geometry::Model(resize) = package.fit.geometry() else {
            return None;
        };
        if !students.scaled_jpeg || keep > *students.keeps.last()? {
            return None;
        }
        let layout = planes::layout(package).ok()?;
        let (values, size) = self
            .scaled()
            .values(file, resize, layout, package.format.prefix(keep)?)?;
        self.size.get_or_init(|| size);
        Some(values)
    }

    fn scaled(&self) -> MutexGuard<'_, ScaledReader> {
        self.scaled.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Its picture at the package's size: as a proof makes it for a model, and as an import does for other nets.
    pub fn stored(&self) -> Result<&Picture, InputError> {
        let Package {
            size, fit, channels, ..
        } = *self.package;
        cached(&self.stored, || {
            if let Some(model) = &self.package.model {
                if let Geometry::Model(resize) = fit.geometry()
                    && let Some(picture) = self.cropped(resize, size, model.channels)?
                {
                    return Ok(picture);
                }
                return Ok(self.upright(model)?.fitted(size, fit)?);
            }
            let (picture, source_size) = match self.contents()? {
                Contents::Original(file) => {
                    let decoded =
                        self.decode(fit, |fit| decode_fitted(file, Some(size), fit, Some(channels)))?;
                    (decoded.picture, decoded.source_size)
                }
                Contents::Pixels(picture) => (
                    picture.clone().fitted(size, fit)?.with_channels(channels)?,
                    picture.size,
                ),
                Contents::Converted(_) | Contents::Values(_) => return Err(InputError::NeedsOrdinaryFile),
            };
            self.size.get_or_init(|| source_size);
            Ok(picture)
        })
    }

    /// Runs a decoder with the white that applies, and notes the levels.
    fn decode(
        &self,
        fit: Fit,
        decoder: impl FnOnce(Fit) -> Result<Decoded, String>,
    ) -> Result<Decoded, InputError> {
        let fit = fit.with_white(fit.white().or(self.white));
        let decoded = decoder(fit).map_err(InputError::Undecodable)?;
        self.levels.get_or_init(|| decoded.levels(fit));
        Ok(decoded)
    }

    /// [`Image::upright`] resized, if it is a JPEG file that need not be decoded whole for that.
    fn cropped(&self, resize: Resize, size: Size, channels: u16) -> Result<Option<Picture>, InputError> {
        let Contents::Original(file) = self.contents()? else {
            return Ok(None);
        };
        Ok(
            model_input(file, resize, size, channels).map(|(picture, source_size)| {
                self.size.get_or_init(|| source_size);
                picture
            }),
        )
    }

    /// Its whole picture, with the pixels that Pillow reads. It is too large to keep.
    fn upright(&self, model: &Model) -> Result<Picture, InputError> {
        let picture = match self.contents()? {
            Contents::Original(file) => {
                let fit = Fit::Stretch.with_white(model.white);
                self.decode(fit, |fit| decode_for_model(file, None, fit, Some(model.channels)))?
                    .picture
            }
            Contents::Pixels(picture) => picture.clone().with_channels(model.channels)?,
            Contents::Converted(_) | Contents::Values(_) => return Err(InputError::NeedsOrdinaryFile),
        };
        self.size.get_or_init(|| picture.size);
        Ok(picture)
    }
}

fn cached<T>(cell: &OnceLock<T>, make: impl FnOnce() -> Result<T, InputError>) -> Result<&T, InputError> {
    if let Some(known) = cell.get() {
        return Ok(known);
    }
    let made = make()?;
    Ok(cell.get_or_init(|| made))
}

fn read(path: &Path) -> Result<Vec<u8>, InputError> {
    let metadata = std::fs::metadata(path)?;
    // A pipe or a device might never end.
    if !metadata.is_file() {
        return Err(InputError::NotAFile);
    }
    if metadata.len() > FILE_BYTES_MAX {
        return Err(InputError::FileTooLarge(metadata.len()));
    }
    Ok(std::fs::read(path)?)
}
