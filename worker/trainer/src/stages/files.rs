//! Measures a baseline: what it costs to get images from common file formats, such as JPEG, to the input of a net.

use super::access::input_shape;
use super::access::measure::{self, Spent};
use super::access::stored_batch::StoredBatch;
use super::steady::Steady;
use super::{Observer, stop_if_asked};
use imgcalc_codec::Picture;
use imgcalc_data::baseline::dct;
use imgcalc_data::dataset::append_planes;
use imgcalc_data::{Base, baseline, dataset};
use imgcalc_engine::Blocks;
use imgcalc_shared::dataset::Manifest;
use imgcalc_shared::format::Size;
use imgcalc_shared::profile::{Access, AccessProfile};
use imgcalc_shared::task::{Failure, Files, FilesTask, Outcome};
use imgcalc_shared::training::{InputShape, Representation};
use imgcalc_worker::stages::sample::{as_files, few_of};
use std::time::Instant;

/// Runs a [`FilesTask`]. Decoding happens on one thread.
pub(super) fn run(
    base: &Base,
    task: &FilesTask,
    threads: u16,
    steady: &mut Steady,
    observer: &mut dyn Observer,
) -> Result<Outcome, Failure> {
    let FilesTask {
        dataset,
        files: measured,
        batch,
        hardware: _,
        packed,
    } = task;
    imgcalc_engine::set_threads(threads.into());
    let manifest = dataset::load_manifest(base, dataset)?;
    let sample = FilesSample::new(&manifest, *measured, *packed);
    let (all, singly) = as_files(base, &manifest, *measured, *batch)?;
    let (few, images) = few_of(&all, *measured, *batch);
    stop_if_asked(observer)?;
    let unpacked_read_us = packed
        .then(|| StoredBatch::unpacked(base, few)?.read_us(steady, images))
        .transpose()?;
    let batch = sample.measure(steady, base, images, few)?;
    stop_if_asked(observer)?;
    let single = sample.measure(steady, base, 1, &singly)?;
    Ok(Outcome::ProfileFiles {
        access: AccessProfile { batch, single },
        unpacked_read_us,
    })
}

/// The images that the files contain.
pub(super) struct FilesSample {
    files: Files,
    size: Size,
    channels: u16,
    /// See [`FilesTask::packed`].
    packed: bool,
}

impl FilesSample {
    pub(super) fn new(manifest: &Manifest, files: Files, packed: bool) -> FilesSample {
        FilesSample {
            packed,
            files,
            size: match files {
                Files::Source | Files::SourceScaled => manifest.size,
                Files::Encoded(encoding) => encoding.scaled(manifest.size).unwrap_or(manifest.size),
            },
            channels: manifest.channels,
        }
    }

    /// Measures access to this many images per repeat. A single image comes from the next file each time, a batch from all
    /// files.
    pub(super) fn measure(
        &self,
        steady: &mut Steady,
        base: &Base,
        images: u32,
        files: &[Vec<u8>],
    ) -> Result<Access, Failure> {
        let shape = input_shape(self.channels, self.size.height, self.size.width)?;
        let (coefficients, selected) = match self.files {
            Files::Encoded(encoding) => (encoding.coefficients(), encoding.selected()),
            Files::Source | Files::SourceScaled => (None, None),
        };
        // What is sent to the device. Selected channels are picked out beforehand, and then treated like colours.
        let (sent, blocks, representation) = match (coefficients, selected) {
            (Some(_), Some(selected)) => (
                input_shape(selected, self.size.height / 8, self.size.width / 8)?,
                Blocks::PIXELS,
                Representation::Coefficients,
            ),
            (Some(format), None) => (shape, Blocks::from(format), Representation::Channels),
            (None, _) => (shape, Blocks::PIXELS, Representation::Coefficients),
        };
        // As in other pipelines, a GPU gets the decoder's bytes, and widens them itself.
        let as_bytes = coefficients.is_none() && imgcalc_engine::device_name() == "cuda";
        let (at_once, stored) = match images {
            1 => (1, files.len()),
            images => (files.len(), images as usize),
        };
        let bytes = files.iter().map(Vec::len).sum::<usize>() as f64 / stored as f64;
        let store = if self.packed {
            StoredBatch::packed
        } else {
            StoredBatch::unpacked
        };
        let batches = files.chunks(at_once).map(|files| store(base, files));
        let batches: Vec<StoredBatch> = batches.collect::<Result<_, _>>()?;
        measure::access(
            steady,
            images,
            bytes,
            |repeat| {
                let start = Instant::now();
                let files = batches[repeat % batches.len()].read()?;
                let read = start.elapsed();
                let start = Instant::now();
                let (mut pictures, mut planes) = (Vec::<Picture>::new(), Vec::<i16>::new());
                for file in &files {
                    match coefficients {
                        Some(_) => planes.extend(dct::read(file, self.size, self.channels)?),
                        None => {
                            pictures.extend(baseline::decode(file, self.files, self.size, self.channels)?)
                        }
                    }
                }
                let decode = start.elapsed();
                let start = Instant::now();
                let mut pixels = Vec::<u8>::new();
                if as_bytes {
                    pixels = Vec::from_iter(pictures.iter().map(|picture| &picture.samples[..])).concat();
                } else {
                    planes.reserve(pictures.len() * shape.values());
                    for picture in &pictures {
                        append_planes(&picture.samples, picture.channels, &mut planes);
                    }
                }
                if let Some(selected) = selected {
                    planes = first_channels(&planes, shape, selected);
                }
                let convert = start.elapsed();
                Ok((
                    Spent {
                        read,
                        decode,
                        convert,
                    },
                    (planes, pixels),
                ))
            },
            |(planes, pixels), warmup, repeats| {
                if as_bytes {
                    return Ok(imgcalc_engine::pixel_transfer_times(
                        pixels, sent, images, warmup, repeats,
                    )?);
                }
                Ok(imgcalc_engine::transfer_times(
                    planes,
                    sent,
                    blocks,
                    &representation,
                    images,
                    warmup,
                    repeats,
                )?)
            },
        )
    }
}

/// The first `selected` channels of each image, where a channel is one frequency of one colour over all 8×8 blocks. A gate
/// would select others, which takes the same time.
fn first_channels(planes: &[i16], shape: InputShape, selected: u16) -> Vec<i16> {
    let [height, width, selected] = [shape.height, shape.width, selected].map(usize::from);
    let mut channels = Vec::with_capacity(planes.len());
    for image in planes.chunks_exact(shape.values()) {
        for channel in 0..selected {
            let (colour, i, j) = (channel / 64, channel / 8 % 8, channel % 8);
            for row in image
                .chunks_exact(width)
                .skip(colour * height)
                .take(height)
                .skip(i)
                .step_by(8)
            {
                channels.extend(row[j..].iter().step_by(8));
            }
        }
    }
    channels
}
