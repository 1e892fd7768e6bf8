//! Small files. A camera and a host share a codebook: the format, the size, and the probabilities of the entropy coder.
//! A file then holds only its values and nine more bytes.
//!
//! ```text
//! codebook     "imgcalc-codes\0" u16 version │ layout │ u16 keep │ quantisation │ [u8 coder] │ its model │ [fit] │ checksum
//! small file   F1 C5 │ u8 version │ u16 tag of the codebook │ values │ u32 check
//! ```

mod binary;
mod coder;
mod model;

use crate::encoded::{self, EncodedError};
use crate::multipliers::Multipliers;
use crate::sealed::{BadBytes, Magic, checksum, seal};
use crate::{CodecError, Layout, Picture, PixelDecoder, Transform, quantiser};
use coder::Coder;
use imgcalc_shared::fit::Fit;
use imgcalc_shared::format::Format;
use imgcalc_shared::package::Package;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use twox_hash::XxHash3_64;

/// A codebook whose images are not stretched needs version 2. Contexts and positions need version 3.
const MAGIC: Magic = Magic {
    name: "imgcalc-codes\0",
    version: 3,
};
/// The start of a small file. No text in UTF-8 and no common image file starts like this.
const SMALL: [u8; 2] = [0xf1, 0xc5];
const SMALL_VERSION: u8 = 1;

/// What the writers and the readers of small files share.
#[derive(Clone, Debug)]
pub struct Codebook {
    layout: Layout,
    format: Format,
    fit: Fit,
    coder: Coder,
    multipliers: Multipliers,
    pixels: OnceLock<Result<PixelDecoder, CodecError>>,
    /// Its bytes without their checksum. A model could be coded differently a second time.
    unsealed: Vec<u8>,
    /// The checksum of its bytes.
    id: u64,
}

/// Whether these bytes start like a small file.
pub fn is_small(bytes: &[u8]) -> bool {
    bytes.starts_with(&SMALL)
}

/// Whether these bytes start like a codebook.
pub fn is_codebook(bytes: &[u8]) -> bool {
    MAGIC.names(bytes)
}

impl Codebook {
    /// The codebook that suits images like these, given as their values in storage order. A few hundred are enough.
    /// It can code any other image too.
    pub fn fit(layout: Layout, format: Format, images: &[Vec<i16>]) -> Result<Codebook, EncodedError> {
        let format = of_layout(layout, format)?;
        let multipliers = Multipliers::new(layout, format.quant());
        let mut images = images.to_vec();
        for image in &mut images {
            check_count(layout, format, image)?;
            multipliers.remove(0, image)?;
        }
        Ok(Codebook::new(layout, format, Coder::fit(layout, format, images)).with_image_fit(Fit::Stretch))
    }

    /// The codebook that suits pictures like these. They must have the size and channels of the layout.
    pub fn of_pictures(
        layout: Layout,
        format: Format,
        pictures: &[Picture],
    ) -> Result<Codebook, EncodedError> {
        let mut transform = Transform::new(layout.family(), layout.size(), layout.channels())?;
        let values = pictures.iter().map(|picture| transform.values(picture, format));
        Codebook::fit(layout, format, &values.collect::<Result<Vec<_>, _>>()?)
    }

    /// Reads and checks the result of [`Codebook::to_bytes`].
    pub fn from_bytes(bytes: &[u8]) -> Result<Codebook, EncodedError> {
        let mut fields = MAGIC.open(bytes)?;
        let layout = Layout::from_bytes(fields.array()?)?;
        let format = layout.format(fields.u16()?, fields.quantisation()?)?;
        let code = if bytes.starts_with(&MAGIC.to_bytes()) {
            fields.u8()?
        } else {
            0
        };
        let coder = Coder::take(code, &mut fields, layout, format)?;
        let fit = match fields.0 {
            [] => Some(Fit::Stretch),
            name => str::from_utf8(name).ok().and_then(|name| name.parse().ok()),
        };
        let unsealed = bytes[..bytes.len() - size_of::<u64>()].to_vec();
        Ok(Codebook {
            id: checksum(&unsealed),
            unsealed,
            fit: fit.ok_or(BadBytes::Length)?,
            ..Codebook::new(layout, format, coder)
        })
    }

    /// The codebook in a package.
    pub fn of_package(package: &Package) -> Result<Codebook, EncodedError> {
        let bytes = package.codebook.as_ref().ok_or(EncodedError::NoCodebook)?;
        let codebook = Codebook::from_bytes(&bytes.0)?;
        codebook
            .is_of(package)
            .then_some(codebook)
            .ok_or(EncodedError::NoCodebook)
    }

    /// Whether it is the codebook in this package, and fits the package's images.
    pub(crate) fn is_of(&self, package: &Package) -> bool {
        let unsealed = package
            .codebook
            .as_ref()
            .and_then(|bytes| bytes.0.strip_suffix(&self.id.to_le_bytes()));
        unsealed == Some(&self.unsealed)
            && (self.format, self.layout.size(), self.layout.channels(), self.fit)
                == (package.format, package.size, package.channels, package.fit)
    }

    fn new(layout: Layout, format: Format, coder: Coder) -> Codebook {
        Codebook {
            layout,
            format,
            fit: Fit::Stretch,
            coder,
            multipliers: Multipliers::new(layout, format.quant()),
            pixels: OnceLock::new(),
            unsealed: Vec::new(),
            id: 0,
        }
    }

    /// The same codebook for images that are brought to its size in this way.
    pub fn with_image_fit(mut self, fit: Fit) -> Codebook {
        self.fit = fit;
        self.unsealed = self.fields();
        self.id = checksum(&self.unsealed);
        self
    }

    /// How images are brought to its size.
    pub fn image_fit(&self) -> Fit {
        self.fit
    }

    /// The contents of a `.codebook` file.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = self.unsealed.clone();
        seal(&mut bytes);
        bytes
    }

    fn fields(&self) -> Vec<u8> {
        let names_coder = self.coder.code() > 0 || self.format.has_positions();
        let version = if names_coder {
            MAGIC.version
        } else {
            2 - u16::from(self.fit.is_stretch())
        };
        let mut bytes = Magic { version, ..MAGIC }.to_bytes();
        bytes.extend(self.layout.to_bytes());
        bytes.extend(self.format.keep().to_le_bytes());
        bytes.extend(quantiser::to_bytes(self.format.quant()));
        bytes.extend(names_coder.then_some(self.coder.code()));
        self.coder.put(&mut bytes);
        if !self.fit.is_stretch() {
            bytes.extend(self.fit.to_string().bytes());
        }
        bytes
    }

    /// The size and channels of its images, and the positions of their values.
    pub fn layout(&self) -> Layout {
        self.layout
    }

    /// The format of its images.
    pub fn format(&self) -> Format {
        self.format
    }

    /// Encodes a picture of any size as a small file. It is scaled and converted as an import would do it.
    pub fn encode(&self, picture: Picture) -> Result<Vec<u8>, EncodedError> {
        self.encode_fitted(picture.fitted(self.layout.size(), self.fit)?)
    }

    /// The same for a picture that has been fitted. A model's crop would take more of it a second time.
    pub fn encode_fitted(&self, picture: Picture) -> Result<Vec<u8>, EncodedError> {
        let picture = picture.with_channels(self.layout.channels())?;
        let mut transform = Transform::new(self.format.family(), self.layout.size(), self.layout.channels())?;
        self.write(transform.values(&picture, self.format)?)
    }

    /// The small file of an image with these values, in storage order.
    pub fn write(&self, mut values: Vec<i16>) -> Result<Vec<u8>, EncodedError> {
        check_count(self.layout, self.format, &values)?;
        let head = [&SMALL[..], &[SMALL_VERSION], &self.tag()].concat();
        self.multipliers.remove(0, &mut values)?;
        let mut file = self.coder.write(&mut values, head);
        file.extend(self.check(&file));
        Ok(file)
    }

    /// The values in a small file, in storage order. A file that was written with another codebook is refused.
    pub fn read(&self, file: &[u8]) -> Result<Vec<i16>, EncodedError> {
        let rest = file
            .strip_prefix(&SMALL)
            .ok_or(BadBytes::Magic("imgcalc small"))?;
        let (&[version, tag @ ..], rest) = rest.split_first_chunk::<3>().ok_or(BadBytes::Length)?;
        let (coded, &stated) = rest.split_last_chunk::<4>().ok_or(BadBytes::Length)?;
        // Each field is checked in a file whose other fields are as they should be, to tell damage from the other causes.
        let is_own = self.check(&[&SMALL[..], &[SMALL_VERSION], &self.tag(), coded].concat()) == stated;
        match (is_own, version, tag == self.tag()) {
            (true, SMALL_VERSION, true) => {}
            (false, 2.., _) => {
                let (found, known) = (version.into(), SMALL_VERSION.into());
                return Err(BadBytes::Newer { found, known }.into());
            }
            (false, _, false) => return Err(EncodedError::OtherCodebook),
            _ => return Err(BadBytes::Checksum.into()),
        }
        let mut values = vec![0; self.layout.values(self.format.keep())];
        self.coder.read(coded, &self.multipliers, &mut values)?;
        Ok(values)
    }

    /// Like [`Codebook::from_bytes`], for callers that bring the same bytes with every image. Making the tables takes long.
    pub fn cached(bytes: &[u8]) -> Result<Arc<Codebook>, EncodedError> {
        static LATEST: Mutex<Option<(Vec<u8>, Arc<Codebook>)>> = Mutex::new(None);
        let mut latest = LATEST.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((known, codebook)) = &*latest
            && known == bytes
        {
            return Ok(codebook.clone());
        }
        Ok(latest
            .insert((bytes.into(), Codebook::from_bytes(bytes)?.into()))
            .1
            .clone())
    }

    /// The picture in a small file.
    pub fn picture(&self, file: &[u8]) -> Result<Picture, EncodedError> {
        let pixels = self
            .pixels
            .get_or_init(|| PixelDecoder::new(self.layout, self.format));
        Ok(pixels
            .as_ref()
            .map_err(Clone::clone)?
            .picture(&self.read(file)?)?)
    }

    /// The self-contained file with the same values as a small one. Other files are returned as they are.
    pub fn expand(&self, file: Vec<u8>) -> Result<Vec<u8>, EncodedError> {
        if !is_small(&file) {
            return Ok(file);
        }
        encoded::write(self.layout, self.format, self.layout.size(), self.read(&file)?)
    }

    fn tag(&self) -> [u8; 2] {
        (self.id as u16).to_le_bytes()
    }

    /// It depends on the codebook, so a file whose tag agrees by chance is still refused.
    fn check(&self, bytes: &[u8]) -> [u8; 4] {
        (XxHash3_64::oneshot_with_seed(self.id, bytes) as u32).to_le_bytes()
    }
}

fn of_layout(layout: Layout, format: Format) -> Result<Format, CodecError> {
    let (expected, found) = (layout.family(), format.family());
    if expected != found {
        return Err(CodecError::Family { expected, found });
    }
    layout.format(format.keep(), format.quant())
}

fn check_count(layout: Layout, format: Format, values: &[i16]) -> Result<(), CodecError> {
    let (expected, found) = (layout.values(format.keep()), values.len());
    if expected != found {
        return Err(CodecError::Count { expected, found });
    }
    Ok(())
}
