//! Extracts whole images from chunks, each of which contains part of every image.
//!
//! If all values fit in the buffers, the chunks are decoded one after the other and the images are extracted
//! afterwards. Otherwise all chunks are decoded in lockstep, one batch of images at a time. This limits memory
//! use, but it is slower because it keeps switching between the chunks' tables.

use super::super::{ColumnError, Footer};
use super::{Decoding, VerifiedChunk};
use crate::coding::{PIECE_VALUES, RunDecoder, Workspace};
use crate::{Layout, Quantiser};
use imgcalc_shared::format::Quantisation;
use std::ops::Range;

/// Approximate number of values in a batch, chosen to fit in the CPU cache.
const BATCH_VALUES: usize = 1 << 19;
/// Total number of values in the images that are extracted together.
const GATHERED_VALUES: usize = 1 << 17;

impl Footer {
    /// Calls `visit` for each image in a range, passing the image's runs: one per chunk, in storage order.
    pub(super) fn each_image(
        &self,
        prefix: &[u8],
        keep: u16,
        quant: Quantisation,
        images: Range<u32>,
        buffers: &mut Decoding,
        mut visit: impl FnMut(&[&[i16]]),
    ) -> Result<(), ColumnError> {
        if let Some(coded) = self.coded_images(prefix, keep, quant)? {
            buffers.gathered.resize(self.layout.values(keep), 0);
            for image in images {
                coded.values(prefix, image as usize, &mut buffers.gathered, &mut buffers.image)?;
                visit(&self.layout.split(&buffers.gathered, keep));
            }
            return Ok(());
        }
        let quantiser = &self.quantiser(keep, quant)?;
        let chunks = self.verified(prefix, keep)?;
        let all = self.layout.values(keep) * images.end as usize;
        if all > buffers.values_max {
            return self.in_step(&chunks, quantiser, images, buffers, visit);
        }
        let Decoding {
            workspaces,
            batch,
            gathered,
            ..
        } = buffers;
        batch.resize(all.max(batch.len()), 0);
        let mut rest = &mut batch[..all];
        for chunk in &chunks {
            let (values, after) = rest.split_at_mut(images.end as usize * chunk.run_values);
            rest = after;
            chunk.decode(self.layout.shape(), values, quantiser, workspaces)?;
        }
        visit_each(
            &chunks,
            &batch[..all],
            images.end as usize,
            images,
            gathered,
            &mut visit,
        );
        Ok(())
    }

    /// Like [`Footer::each_image`], but decodes one batch of images at a time.
    fn in_step(
        &self,
        chunks: &[VerifiedChunk],
        quantiser: &Quantiser,
        images: Range<u32>,
        buffers: &mut Decoding,
        mut visit: impl FnMut(&[&[i16]]),
    ) -> Result<(), ColumnError> {
        let Decoding {
            workspaces,
            batch,
            gathered,
            values_max,
            ..
        } = buffers;
        workspaces.resize_with(chunks.len().max(workspaces.len()), Workspace::default);
        let mut decoders = Vec::with_capacity(chunks.len());
        for (chunk, workspace) in chunks.iter().zip(workspaces) {
            let decoder = RunDecoder::open(chunk.bytes, self.layout.shape(), chunk.values, workspace);
            decoders.push(decoder.map_err(|error| chunk.damaged(error))?);
        }
        let image_values: usize = chunks.iter().map(|chunk| chunk.run_values).sum();
        let at_once = batch_images(self.layout, image_values, BATCH_VALUES.min(*values_max)) as u32;
        let mut first = 0;
        while first < images.end {
            let count = at_once.min(self.header.images - first);
            let all = count as usize * image_values;
            batch.resize(all.max(batch.len()), 0);
            let mut rest = &mut batch[..all];
            for (chunk, decoder) in chunks.iter().zip(&mut decoders) {
                let (values, after) = rest.split_at_mut(count as usize * chunk.run_values);
                rest = after;
                let read = decoder.read(values);
                read.map_err(|error| chunk.damaged(error))?;
                chunk.finish(quantiser, values);
            }
            let wanted = images.start.max(first) - first..images.end.min(first + count) - first;
            visit_each(
                chunks,
                &batch[..all],
                count as usize,
                wanted,
                gathered,
                &mut visit,
            );
            first += count;
        }
        if first == self.header.images {
            for (chunk, decoder) in chunks.iter().zip(decoders) {
                decoder.finish().map_err(|error| chunk.damaged(error))?;
            }
        }
        Ok(())
    }
}

/// Calls `visit` for the requested images. `values` contains the values of all images, chunk after chunk.
///
/// The runs of an image are far apart in memory, so each one causes a cache miss. So if the runs are short, those of
/// a few neighbouring images are first gathered in one buffer.
fn visit_each(
    chunks: &[VerifiedChunk],
    values: &[i16],
    images: usize,
    wanted: Range<u32>,
    gathered: &mut Vec<i16>,
    visit: &mut impl FnMut(&[&[i16]]),
) {
    let image_values: usize = chunks.iter().map(|chunk| chunk.run_values).sum();
    let at_once = GATHERED_VALUES / image_values.max(1);
    let (start, end) = (wanted.start as usize, wanted.end as usize);
    if at_once < 2 {
        return visit_in_place(chunks, values, images, start..end, visit);
    }
    for first in (start..end).step_by(at_once) {
        let count = at_once.min(end - first);
        gathered.clear();
        let mut rest = values;
        for chunk in chunks {
            let (chunk_values, after) = rest.split_at(images * chunk.run_values);
            gathered.extend_from_slice(&chunk_values[first * chunk.run_values..][..count * chunk.run_values]);
            rest = after;
        }
        visit_in_place(chunks, gathered, count, 0..count, visit);
    }
}

/// Calls `visit` without copying values.
fn visit_in_place(
    chunks: &[VerifiedChunk],
    values: &[i16],
    images: usize,
    wanted: Range<usize>,
    visit: &mut impl FnMut(&[&[i16]]),
) {
    let mut runs = Vec::with_capacity(chunks.len());
    for image in wanted {
        let mut rest = values;
        runs.clear();
        runs.extend(chunks.iter().map(|chunk| {
            let (chunk_values, after) = rest.split_at(images * chunk.run_values);
            rest = after;
            &chunk_values[image * chunk.run_values..][..chunk.run_values]
        }));
        visit(&runs);
    }
}

/// Number of images to decode at a time, such that every chunk is read in valid pieces.
fn batch_images(layout: Layout, image_values: usize, values: usize) -> usize {
    // The length of a run is a multiple of the number of blocks, so it is enough to check the blocks.
    let least = (1..=PIECE_VALUES)
        .find(|images| (images * layout.blocks()).is_multiple_of(PIECE_VALUES))
        .unwrap_or(PIECE_VALUES);
    least * (values / (least * image_values)).max(1)
}
