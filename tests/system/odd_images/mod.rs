//! Unusual images, and the integers that a net would be trained on: the images are imported and read from columns.

use anyhow::ensure;
use image::codecs::jpeg::JpegEncoder;
use image::{DynamicImage, ImageEncoder, ImageFormat, Rgba, RgbaImage};
use imgcalc_codec::codebook::Codebook;
use imgcalc_codec::{encoded, place};
use imgcalc_data::import::Options;
use imgcalc_data::{Base, columns};
use imgcalc_shared::fit::Fit;
use imgcalc_shared::format::{BlockShape, Family, Format, Quantisation, Sampling, Size, Table};
use imgcalc_tests::dice::Dice;
use std::collections::BTreeSet;
use std::io::Cursor;

/// Together, the datasets have 1,000 images.
pub const DATASETS: usize = 25;
pub const IMAGES: usize = 40;
/// EXIF data that marks the picture as rotated by 90°.
const ON_ITS_SIDE: &[u8] = b"II*\0\x08\0\0\0\x01\0\x12\x01\x03\0\x01\0\0\0\x06\0\0\0\0\0\0\0";

/// How a dataset is stored.
#[derive(Clone, Copy, Debug)]
pub struct Stored {
    pub format: Format,
    pub size: Size,
    pub channels: u16,
    pub fit: Fit,
}

impl Stored {
    pub fn random(dice: &mut Dice, has_positions: bool) -> Stored {
        let sampling = Sampling::ALL[dice.below(4) as usize];
        let block = [8, 12, 16, 32, 64, 128][dice.below(6) as usize];
        let mut family = Family::new(sampling, block as u16);
        let mut quant = Quantisation::by(1 + dice.below(100) as u16);
        let channels = [1, 3][dice.below(2) as usize];
        let is_custom = dice.below(2) == 0;
        if is_custom {
            family.shape = BlockShape::ALL[dice.below(7) as usize];
            (quant.growth, quant.dead_zone) = (dice.below(300) as u16, dice.below(50) as u16);
        }
        let keep = 1 + dice.below(family.rings().into()) as u16;
        if is_custom && channels == 3 {
            (quant.factors[1], quant.limits[2]) = (2 * quant.factor(), keep / 2);
        }
        if dice.below(2) == 0 {
            let curve = |_| std::array::from_fn(|_| 4.0 * dice.share() - 2.5);
            quant.table = Table::nearest(&Vec::from_iter((0..channels).map(curve)));
        }
        if has_positions {
            return Stored::with_positions(dice, quant, channels);
        }
        let mut side = |step: u32| step * block as u32 * (1 + dice.below((64 / block).max(1)) as u32);
        let size = Size {
            height: side(sampling.row_step()),
            width: side(sampling.column_step()),
        };
        Stored {
            format: family.format(keep, quant).expect("it is in range"),
            size,
            channels,
            fit: [
                Fit::Stretch,
                Fit::Crop,
                Fit::Pad,
                Fit::Inset(Size { height: 6, width: 7 }),
            ][dice.below(4) as usize],
        }
    }

    /// With enough blocks for contexts.
    fn with_positions(dice: &mut Dice, quant: Quantisation, channels: u16) -> Stored {
        let table = quant
            .table
            .with_positions(imgcalc_shared::format::Positions::following(std::array::from_fn(
                |_| dice.share(),
            )));
        let quant = Quantisation {
            table,
            factors: [3; 3],
            ..quant
        };
        Stored {
            format: Family::new(Sampling::Full, 4).format(5, quant).unwrap(),
            size: Size {
                height: 48,
                width: 64,
            },
            channels,
            fit: Fit::Stretch,
        }
    }

    /// A codebook that is fitted to no images; with positions, to enough blank ones that it uses contexts.
    pub fn codebook(self) -> Codebook {
        let layout = imgcalc_codec::Layout::new(self.format.family(), self.size, self.channels).unwrap();
        let images =
            vec![vec![0; layout.values(self.format.keep())]; 64 * usize::from(self.format.has_positions())];
        Codebook::fit(layout, self.format, &images)
            .unwrap()
            .with_image_fit(self.fit)
    }

    /// Checks that a client's `.ic` files contain exactly the integers that importing these image files gives.
    pub fn check(self, by_client: &[Vec<u8>], files: &[Vec<u8>]) -> anyhow::Result<()> {
        let Stored {
            format,
            size,
            channels,
            ..
        } = self;
        let plane = format.plane(size);
        let values = usize::from(channels) * (plane.height * plane.width) as usize;
        ensure!(by_client.len() == files.len(), "{} files", by_client.len());
        // An import shuffles the images, so they are compared as sets.
        let imported = self.import(files)?;
        let imported: BTreeSet<&[i16]> = imported.chunks(values).collect();
        let mut found = BTreeSet::new();
        for (at, file) in by_client.iter().enumerate() {
            let file = encoded::decode_values(file)?;
            ensure!((file.format, file.size, file.channels) == (format, size, channels));
            let mut planes = vec![0; values];
            place(
                &file.values,
                format.family(),
                size,
                channels,
                format.keep(),
                &mut planes,
            )?;
            ensure!(
                imported.contains(&planes[..]),
                "image {at} differs from its columns in {self:?}"
            );
            found.insert(planes);
        }
        ensure!(
            found.len() == imported.len(),
            "the client missed images in {self:?}"
        );
        Ok(())
    }

    /// The planes of all images.
    fn import(self, files: &[Vec<u8>]) -> anyhow::Result<Vec<i16>> {
        let folder = tempfile::tempdir()?;
        for (at, file) in files.iter().enumerate() {
            let class = folder.path().join(["even", "odd"][at % 2]);
            std::fs::create_dir_all(&class)?;
            let kind = image::guess_format(file)?.extensions_str()[0];
            std::fs::write(class.join(format!("{at}.{kind}")), file)?;
        }
        let options = Options {
            source: folder.path().into(),
            name: "odd".into(),
            size: Some(self.size),
            fit: Some(self.fit),
            grey: Some(self.channels == 1),
            columns: vec![self.format],
            refuse_bad: true,
            ..Options::default()
        };
        let base = Base::open("memory://")?;
        let manifest = imgcalc_data::import(&base, &options, &())?.manifest;
        let stored = columns::stored_for(&base, &manifest, self.format, manifest.splits.into())?;
        let all = 0..manifest.splits.total();
        Ok(columns::load_planes(&base, &manifest, &stored, self.format, all)?)
    }
}

/// A size with sides of 1 to 300 pixels; short sides are more likely.
pub fn size(dice: &mut Dice) -> Size {
    let mut side = || {
        let longest = 1 + dice.below(300);
        1 + dice.below(longest) as u32
    };
    Size {
        height: side(),
        width: side(),
    }
}

/// Gradients with steps and noise, in grey or colour, with or without transparency, and with 8 or 16 bits.
pub fn picture(dice: &mut Dice, size: Size) -> DynamicImage {
    let slope = dice.below(16);
    let mut level = |at: u32| (u64::from(at) * slope / 32 + dice.below(64)) as u8;
    let colour = RgbaImage::from_fn(size.width, size.height, |x, y| {
        Rgba([level(x), level(y), level(x + y), level(x * y)])
    });
    let colour = DynamicImage::from(colour);
    match dice.below(6) {
        0 => colour.into_luma8().into(),
        1 => colour.into_luma_alpha8().into(),
        2 => colour.into_luma16().into(),
        3 => colour.into_rgb16().into(),
        4 => colour.into_rgb8().into(),
        _ => colour,
    }
}

/// Encodes the picture as PNG, or as a rotated JPEG if `lossy` is set and that is possible.
pub fn file(picture: &DynamicImage, lossy: bool) -> Vec<u8> {
    let mut file = Cursor::new(Vec::new());
    if lossy && let DynamicImage::ImageLuma8(_) | DynamicImage::ImageRgb8(_) = picture {
        let mut encoder = JpegEncoder::new(&mut file);
        encoder
            .set_exif_metadata(ON_ITS_SIDE.to_vec())
            .expect("JPEG files can contain EXIF data");
        picture.write_with_encoder(encoder).expect("a JPEG file");
    } else {
        picture.write_to(&mut file, ImageFormat::Png).expect("a PNG file");
    }
    file.into_inner()
}
