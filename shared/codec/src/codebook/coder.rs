//! The two coders of small files. Both take values without their multipliers, and return them with those.

use super::binary::{Counter, Decoder, Encoder};
use super::model::{CONTEXTS, Model};
use crate::bits::BitWriter;
use crate::encoded::EncodedError;
use crate::multipliers::Multipliers;
use crate::sealed::{BadBytes, Fields};
use crate::{Layout, contexts};
use imgcalc_shared::format::Format;
use std::cell::RefCell;

#[derive(Clone, Debug)]
pub(super) enum Coder {
    /// With its probabilities. It needs few images to learn from, and suits images of few blocks.
    Binary(Model, Vec<u8>),
    Contexts(Box<contexts::Model>),
}

impl Coder {
    pub(super) fn fit(layout: Layout, format: Format, mut images: Vec<Vec<i16>>) -> Coder {
        if contexts::Model::suits(layout, images.len()) {
            return Coder::Contexts(
                contexts::Model::fit(layout, format.keep(), format.quant(), &images).into(),
            );
        }
        let mean = |channel: u16| {
            let firsts = images
                .iter()
                .map(|image| image[layout.run_start(0, channel % layout.channels())]);
            (firsts.map(i64::from).sum::<i64>() / images.len().max(1) as i64) as i16
        };
        let model = Model::new(layout, format.keep(), [0, 1, 2].map(mean));
        let mut counter = Counter::new(CONTEXTS);
        for image in &mut images {
            model.walk(&mut counter, image);
        }
        Coder::Binary(model, counter.probabilities())
    }

    /// Its number in a codebook.
    pub(super) fn code(&self) -> u8 {
        matches!(self, Coder::Contexts(_)).into()
    }

    pub(super) fn put(&self, out: &mut Vec<u8>) {
        match self {
            Coder::Binary(model, probabilities) => {
                out.extend(model.means.into_iter().flat_map(i16::to_le_bytes));
                out.extend(probabilities);
            }
            Coder::Contexts(model) => model.put(out),
        }
    }

    pub(super) fn take(
        code: u8,
        fields: &mut Fields,
        layout: Layout,
        format: Format,
    ) -> Result<Coder, EncodedError> {
        match code {
            0 => {
                let means = [fields.u16()?, fields.u16()?, fields.u16()?].map(u16::cast_signed);
                Ok(Coder::Binary(
                    Model::new(layout, format.keep(), means),
                    fields.bytes(CONTEXTS)?.to_vec(),
                ))
            }
            1 => Ok(Coder::Contexts(
                contexts::Model::take(fields, layout, format.keep(), format.quant())?.into(),
            )),
            _ => Err(EncodedError::NewerCoding(code)),
        }
    }

    /// Appends the code of an image to `head`.
    pub(super) fn write(&self, values: &mut [i16], head: Vec<u8>) -> Vec<u8> {
        match self {
            Coder::Binary(model, probabilities) => {
                let mut encoder = Encoder::new(probabilities, head);
                model.walk(&mut encoder, values);
                encoder.finish()
            }
            Coder::Contexts(model) => {
                let mut writer = BitWriter::default();
                contexts::Encoder::default().write(model, values, std::slice::from_mut(&mut writer));
                [head, writer.finish()].concat()
            }
        }
    }

    /// `values` must be zeros.
    pub(super) fn read(
        &self,
        code: &[u8],
        multipliers: &Multipliers,
        values: &mut [i16],
    ) -> Result<(), EncodedError> {
        thread_local! { static DECODER: RefCell<contexts::Decoder> = RefCell::default(); }
        match self {
            Coder::Binary(model, probabilities) => {
                let mut decoder = Decoder::new(probabilities, code);
                model.walk(&mut decoder, values);
                multipliers.restore(0, values);
                Ok(decoder.is_at_end().then_some(()).ok_or(BadBytes::Length)?)
            }
            Coder::Contexts(model) => DECODER.with_borrow_mut(|decoder| {
                decoder.read_whole(model, code)?;
                decoder.fill(values);
                Ok(())
            }),
        }
    }
}
