//! Objects whose images are coded with contexts. Any image can be decoded without the others.
//!
//! ```text
//! ring   the model, in ring 0 only │ the number of bits of each image │ the bits, image after image
//! ```
//!
//! A ring is cut into one chunk for each channel, in proportion to the channels' bits.

use super::{ColumnError, Footer, Header, SparseDecoding};
use crate::coding::{self, CodingError};
use crate::contexts::{BitWriter, Decoder, Encoder, Model};
use crate::sealed::Fields;
use crate::sparse::Packing;
use crate::{CodecError, Layout, Quantiser};
use imgcalc_shared::format::Quantisation;

/// The chunks of an object, and the number of bits of each image.
type Written = (Vec<Vec<u8>>, Vec<usize>);

/// `None` if contexts do not suit these images. `stored` gives the values of one, without their multipliers.
pub(super) fn write(
    header: &Header,
    layout: Layout,
    stored: impl Fn(usize) -> Result<Vec<i16>, CodecError>,
) -> Result<Option<Written>, CodecError> {
    let images = header.images as usize;
    // Nearly all undivided values are large, and runs decode those faster.
    if !Model::suits(layout, images) || header.quant.division() == Quantisation::NONE {
        return Ok(None);
    }
    let sample: Result<Vec<_>, _> = Model::sample(layout, images).map(&stored).collect();
    let model = Model::fit(layout, header.keep, header.quant, &sample?);
    let channels = usize::from(header.channels);
    let mut writers = vec![BitWriter::default(); header.keep.into()];
    let mut encoder = Encoder::default();
    let mut lengths = Vec::new();
    for image in 0..images {
        lengths.push(encoder.write(&model, &stored(image)?, &mut writers));
    }
    let mut chunks = Vec::new();
    for (ring, writer) in writers.into_iter().enumerate() {
        let lengths = lengths.iter().map(|image| &image[ring * channels..][..channels]);
        let mut bytes = Vec::new();
        if ring == 0 {
            model.put(&mut bytes);
        }
        for shift in [0, 16] {
            coding::put_field(
                &Vec::from_iter(
                    lengths
                        .clone()
                        .map(|own| (own.iter().sum::<usize>() >> shift) as i16),
                ),
                &mut bytes,
            );
        }
        bytes.extend(writer.finish());
        for channel in (1..channels).rev() {
            let own = lengths.clone().map(|own| own[channel]).sum::<usize>() / 8;
            chunks.insert(ring * channels, bytes.split_off(bytes.len() - own));
        }
        chunks.insert(ring * channels, bytes);
    }
    Ok(Some((
        chunks,
        lengths.iter().map(|image| image.iter().sum()).collect(),
    )))
}

/// What it takes to decode single images from a prefix whose checksums hold.
#[derive(Debug)]
pub struct CodedImages {
    model: Model,
    quantiser: Quantiser,
    packing: Packing,
    /// For each ring, the bit of the prefix at which each image starts, and then the end.
    starts: Vec<Vec<usize>>,
}

impl Footer {
    /// Verifies a prefix. `None` if the object holds runs, whose images can only be decoded together.
    pub fn coded_images(
        &self,
        prefix: &[u8],
        keep: u16,
        quant: Quantisation,
    ) -> Result<Option<CodedImages>, ColumnError> {
        self.has_contexts
            .then(|| CodedImages::open(self, prefix, keep, quant))
            .transpose()
    }
}

impl CodedImages {
    pub(super) fn open(
        footer: &Footer,
        prefix: &[u8],
        keep: u16,
        quant: Quantisation,
    ) -> Result<CodedImages, ColumnError> {
        let header = &footer.header;
        let quantiser = footer.quantiser(keep, quant)?;
        footer.verified(prefix, keep)?;
        let mut fields =
            Fields(&prefix[footer.chunks[0].bytes.start as usize..footer.prefix(1)?.end as usize]);
        let model = Model::take(&mut fields, footer.layout, header.keep, header.quant)
            .map_err(|fault| ColumnError::of_chunk(0, 0, fault))?;
        let mut start = footer.prefix(1)?.end as usize - fields.0.len();
        let mut starts = Vec::new();
        for ring in 0..keep {
            let end = footer.prefix(ring + 1)?.end as usize;
            starts.push(
                starts_in(Fields(&prefix[start..end]), end, header.images as usize)
                    .map_err(|fault| ColumnError::of_chunk(ring, 0, fault))?,
            );
            start = end;
        }
        Ok(CodedImages {
            model,
            quantiser,
            packing: Packing::new(footer.layout, keep),
            starts,
        })
    }

    /// Appends the [entries](crate::sparse) of one image. `prefix` is the one that this was made from.
    pub fn entries(
        &self,
        prefix: &[u8],
        image: usize,
        entries: &mut Vec<u32>,
        buffers: &mut SparseDecoding,
    ) -> Result<(), ColumnError> {
        if self.quantiser.is_idle() {
            self.read(prefix, image, &mut buffers.contexts)?;
            let (positions, values) = buffers.contexts.found();
            self.packing.extend(entries, positions, values);
        } else {
            buffers.piece.resize(self.packing.values(), 0);
            self.values(prefix, image, &mut buffers.piece, &mut buffers.contexts)?;
            for &position in buffers.contexts.found().0 {
                self.packing
                    .push(entries, position, buffers.piece[position as usize]);
            }
        }
        Ok(())
    }

    /// Writes the values of one image in storage order.
    pub(super) fn values(
        &self,
        prefix: &[u8],
        image: usize,
        out: &mut [i16],
        decoder: &mut Decoder,
    ) -> Result<(), ColumnError> {
        self.read(prefix, image, decoder)?;
        decoder.fill(out);
        self.quantiser.apply_to_image(out);
        Ok(())
    }

    /// Decodes every image.
    pub(super) fn check(&self, prefix: &[u8]) -> Result<(), ColumnError> {
        let mut decoder = Decoder::default();
        (0..self.starts[0].len() - 1).try_for_each(|image| self.read(prefix, image, &mut decoder))
    }

    fn read(&self, prefix: &[u8], image: usize, decoder: &mut Decoder) -> Result<(), ColumnError> {
        let images = self.starts[0].len() - 1;
        if image >= images {
            return Err(ColumnError::Range {
                end: (image as u32).saturating_add(1),
                images: images as u32,
            });
        }
        let rings = self.starts.iter().map(|starts| starts[image]..starts[image + 1]);
        decoder
            .read_rings(&self.model, prefix, rings)
            .map_err(|_| ColumnError::Image(image))
    }
}

/// `ring` ends at byte `end` of the prefix.
fn starts_in(mut ring: Fields, end: usize, images: usize) -> Result<Vec<usize>, CodingError> {
    let low = coding::take_field(&mut ring, images)?;
    let high = coding::take_field(&mut ring, images)?;
    let mut starts = vec![8 * (end - ring.0.len())];
    for (image, (low, high)) in low.into_iter().zip(high).enumerate() {
        starts.push(
            starts[image]
                .saturating_add(usize::from(high.cast_unsigned()) << 16 | usize::from(low.cast_unsigned())),
        );
    }
    (starts[images].div_ceil(8) == end)
        .then_some(starts)
        .ok_or(CodingError::Damaged)
}
