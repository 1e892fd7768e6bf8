//! The measured formats, and our own coding: from pixels to coefficients, to a column object, and back.

use imgcalc_codec::column::{self, Decoding, Footer, Header};
use imgcalc_codec::{Layout, Picture, Transform, place, quantise};
use imgcalc_shared::format::{Family, Sampling, Size};

pub const SIZE: Size = Size::square(256);
pub const CHANNELS: u16 = 3;

/// Block size and keep of five formats without sampling.
const SHAPES: [(u16, u16); 5] = [(8, 1), (8, 8), (16, 8), (32, 8), (256, 24)];
const SHAPES_QUICK: [(u16, u16); 3] = [(8, 4), (32, 16), (256, 24)];

/// From this block size upwards, peers get the values image by image.
const IMAGES_FIRST_FROM: u16 = 32;

/// All images in one format.
pub struct Images {
    pub layout: Layout,
    pub keep: u16,
    pub quant: u16,
    /// The values of each image in storage order.
    pub values: Vec<Vec<i16>>,
}

/// The formats of a run.
pub fn shapes(quick: bool) -> &'static [(u16, u16)] {
    if quick { &SHAPES_QUICK } else { &SHAPES }
}

/// The column headings for these formats.
pub fn names(shapes: &[(u16, u16)]) -> Vec<String> {
    shapes
        .iter()
        .map(|(block, keep)| format!("{block}/{keep}"))
        .collect()
}

/// The rounded coefficients of every picture, which are its values at q = 1.
pub fn coefficients(pictures: &[Picture], block: u16, keep: u16) -> anyhow::Result<Images> {
    let family = Family::new(Sampling::Full, block);
    let values = on_all_cores(pictures, |part| {
        let mut transform = Transform::new(family, SIZE, CHANNELS)?;
        let images = part.iter().map(|picture| transform.coefficients(picture, keep));
        Ok(images.collect::<Result<_, _>>()?)
    })?;
    Ok(Images {
        layout: Layout::new(family, SIZE, CHANNELS)?,
        keep,
        quant: 1,
        values,
    })
}

impl Images {
    /// The same images with this quantisation factor and an equal or smaller keep. The original factor must be 1.
    pub fn at(&self, keep: u16, quant: u16) -> Images {
        let count = self.layout.values(keep);
        let image = |image: &Vec<i16>| {
            image[..count]
                .iter()
                .map(|&value| quantise(value, quant))
                .collect()
        };
        Images {
            keep,
            quant,
            values: self.values.iter().map(image).collect(),
            ..*self
        }
    }

    /// The column object of the images.
    pub fn object(&self) -> anyhow::Result<Vec<u8>> {
        let header = Header {
            family: self.layout.family(),
            quant: self.quant.into(),
            size: SIZE,
            channels: CHANNELS,
            keep: self.keep,
            first_image: 0,
            images: u32::try_from(self.values.len())?,
        };
        Ok(column::write(&header, &self.values)?)
    }

    /// The square planes of all images in order.
    pub fn planes(&self) -> anyhow::Result<Vec<i16>> {
        let length = self.layout.plane_values(self.keep);
        let mut planes = vec![0; length * self.values.len()];
        for (image, out) in self.values.iter().zip(planes.chunks_exact_mut(length)) {
            place(image, self.layout.family(), SIZE, CHANNELS, self.keep, out)?;
        }
        Ok(planes)
    }

    /// All values, chunk by chunk, and the number of values in each chunk (an anti-diagonal of a channel).
    /// Within a chunk, they are ordered by column. For large blocks, peers get them ordered by image instead, because
    /// the best peers then need fewer bytes.
    pub fn columns(&self, for_peers: bool) -> (Vec<i16>, Vec<usize>) {
        let layout = self.layout;
        let images_first = for_peers && layout.family().block >= IMAGES_FIRST_FROM;
        let (mut values, mut chunks) = (Vec::new(), Vec::new());
        for (diagonal, channel) in layout.runs(self.keep) {
            let (start, length) = (layout.run_start(diagonal, channel), layout.run_values(diagonal));
            let step = if images_first { length } else { layout.blocks() };
            for at in (start..start + length).step_by(step) {
                for image in &self.values {
                    values.extend_from_slice(&image[at..at + step]);
                }
            }
            chunks.push(length * self.values.len());
        }
        (values, chunks)
    }

    /// Bytes at the order-0 entropy of each column. No coder that codes values one by one, with one fixed
    /// table per column, needs fewer. The size of the tables is not included.
    pub fn entropy_bytes(&self) -> f64 {
        let (values, _) = self.columns(false);
        let mut counts = vec![0_u32; 1 << 16];
        let mut bits = 0.0;
        for column in values.chunks(self.layout.blocks() * self.values.len()) {
            column
                .iter()
                .for_each(|&value| counts[usize::from(value as u16)] += 1);
            for &value in column {
                let count = f64::from(std::mem::take(&mut counts[usize::from(value as u16)]));
                if count > 0.0 {
                    bits += count * (column.len() as f64 / count).log2();
                }
            }
        }
        bits / 8.0
    }
}

/// Buffers for decoding, reused between rounds as a reader would reuse them.
#[derive(Default)]
pub struct Buffers {
    pub values: Vec<i16>,
    decoding: Decoding,
}

impl Buffers {
    /// Decodes a whole object, either coefficient by coefficient or into square planes.
    pub fn decode(&mut self, object: &[u8], into_planes: bool) -> anyhow::Result<()> {
        let footer = Footer::read(object.len() as u64, object)?;
        let &Header {
            keep, quant, images, ..
        } = footer.header();
        let (layout, out) = (footer.layout(), &mut self.values);
        if into_planes {
            out.resize(layout.plane_values(keep) * images as usize, 0);
            footer.planes_into(object, keep, quant, 0..images, out, &mut self.decoding)?;
        } else {
            out.resize(layout.values(keep) * images as usize, 0);
            footer.chunks_into(object, keep, quant, out, &mut self.decoding)?;
        }
        Ok(())
    }
}

/// Divides the items among all cores.
pub fn on_all_cores<T: Sync, U: Send>(
    items: &[T],
    work: impl Fn(&[T]) -> anyhow::Result<Vec<U>> + Sync,
) -> anyhow::Result<Vec<U>> {
    let cores = std::thread::available_parallelism()?.get();
    let work = &work;
    std::thread::scope(|scope| {
        let parts = items.chunks(items.len().div_ceil(cores).max(1));
        let threads: Vec<_> = parts.map(|part| scope.spawn(move || work(part))).collect();
        let mut all = Vec::with_capacity(items.len());
        for thread in threads {
            all.extend(thread.join().expect("work does not panic")?);
        }
        Ok(all)
    })
}
