//! Measures what it costs to get images from the base to the input of a net.
//!
//! For every format, a sample is actually encoded and written to the base. Reading and decoding use one
//! thread; transfer uses the profile's threads. Files in an on-disk base come from the operating system's
//! cache once they have been read, and are measured that way.

pub(super) mod measure;
pub(super) mod scratch;
pub(super) mod stored_batch;

use super::steady::Steady;
use super::{Observer, stop_if_asked};
use imgcalc_codec::column::Footer;
use imgcalc_codec::encoded;
use imgcalc_codec::place;
use imgcalc_data::{Base, dataset};
use imgcalc_shared::format::Format;
use imgcalc_shared::profile::{Access, AccessProfile, FormatAccess};
use imgcalc_shared::task::{AccessTask, Failure, Outcome};
use imgcalc_shared::training::{InputShape, Representation};
use imgcalc_worker::stages::sample::{SINGLES, Transformed, sample};
use measure::Spent;
use scratch::Scratch;
use std::time::{Duration, Instant};

pub fn run(
    base: &Base,
    task: &AccessTask,
    threads: u16,
    steady: &mut Steady,
    observer: &mut dyn Observer,
) -> Result<Outcome, Failure> {
    let AccessTask {
        dataset,
        formats,
        representation,
        batch,
        hardware: _,
    } = task;
    imgcalc_engine::set_threads(threads.into());
    let Some(family) = formats.first().map(|format| format.family()) else {
        return Ok(Outcome::ProfileAccess { rows: Vec::new() });
    };
    if formats.iter().any(|format| format.family() != family) {
        return Err(Failure::application(
            "the formats of one profile must belong to the same family",
        ));
    }
    let manifest = dataset::load_manifest(base, dataset)?;
    let keep = formats.iter().map(|format| format.keep()).max().unwrap_or(1);
    let sample = FormatSample {
        images: Transformed::new(sample(base, &manifest, *batch)?, family, keep)?,
        representation: *representation,
    };
    let mut rows = Vec::with_capacity(formats.len());
    for &format in formats {
        stop_if_asked(observer)?;
        rows.push(FormatAccess {
            format,
            access: sample.profile(steady, base, format)?,
        });
    }
    Ok(Outcome::ProfileAccess { rows })
}

/// The shape in which a net sees one image.
pub(super) fn input_shape(channels: u16, height: u32, width: u32) -> Result<InputShape, Failure> {
    match (u16::try_from(height), u16::try_from(width)) {
        (Ok(height), Ok(width)) => Ok(InputShape {
            channels,
            height,
            width,
        }),
        _ => Err(Failure::application(format!(
            "an input of {height}x{width} is too large for a net"
        ))),
    }
}

/// A sample, and how a net gets it.
pub(super) struct FormatSample {
    pub(super) images: Transformed,
    pub(super) representation: Representation,
}

impl FormatSample {
    fn profile(&self, steady: &mut Steady, base: &Base, format: Format) -> Result<AccessProfile, Failure> {
        let mut scratch = Scratch::new(base);
        Ok(AccessProfile {
            batch: self.batch(steady, &mut scratch, format)?,
            single: self.single(steady, &mut scratch, format)?,
        })
    }

    /// Measures all images from one column object.
    pub(super) fn batch(
        &self,
        steady: &mut Steady,
        scratch: &mut Scratch,
        format: Format,
    ) -> Result<Access, Failure> {
        let failed = |error| Failure::application(format!("columns {format} cannot be measured: {error}"));
        let (keep, quant) = (format.keep(), format.quant());
        let images = self.images.pictures.len() as u32;
        let object = self.images.columns(format)?;
        let stored = object.len() as f64 / f64::from(images);
        let key = scratch.put("columns", object)?;
        measure::access(
            steady,
            images,
            stored,
            |_| {
                let start = Instant::now();
                let object = scratch.base.get(&key)?;
                let read = start.elapsed();
                let start = Instant::now();
                let footer = Footer::read(object.len() as u64, &object).map_err(failed)?;
                let planes = footer.planes(&object, keep, quant).map_err(failed)?;
                Ok((
                    Spent {
                        read,
                        decode: start.elapsed(),
                        ..Spent::default()
                    },
                    planes,
                ))
            },
            |planes, warmup, repeats| self.transfer_times(planes, format, images, warmup, repeats),
        )
    }

    /// Measures one image at a time, each from its own file.
    fn single(&self, steady: &mut Steady, scratch: &mut Scratch, format: Format) -> Result<Access, Failure> {
        let failed = |error: String| Failure::application(format!("{format} cannot be measured: {error}"));
        let mut keys = Vec::new();
        let mut bytes = 0;
        for (image, picture) in self.images.pictures.iter().take(SINGLES).enumerate() {
            let file = encoded::encode(picture, format).map_err(|error| failed(error.to_string()))?;
            bytes += file.len();
            keys.push(scratch.put(&format!("{image}.ic"), file)?);
        }
        let (layout, keep) = (self.images.layout, format.keep());
        measure::access(
            steady,
            1,
            bytes as f64 / keys.len() as f64,
            |repeat| {
                let start = Instant::now();
                let file = scratch.base.get(&keys[repeat % keys.len()])?;
                let read = start.elapsed();
                let start = Instant::now();
                let image = encoded::decode_values(&file).map_err(|error| failed(error.to_string()))?;
                let mut planes = vec![0; layout.plane_values(keep)];
                place(
                    &image.values,
                    layout.family(),
                    layout.size(),
                    layout.channels(),
                    keep,
                    &mut planes,
                )
                .map_err(|error| failed(error.to_string()))?;
                Ok((
                    Spent {
                        read,
                        decode: start.elapsed(),
                        ..Spent::default()
                    },
                    planes,
                ))
            },
            |planes, warmup, repeats| self.transfer_times(planes, format, 1, warmup, repeats),
        )
    }

    fn transfer_times(
        &self,
        planes: &[i16],
        format: Format,
        images: u32,
        warmup: usize,
        repeats: usize,
    ) -> Result<Vec<Duration>, Failure> {
        let plane = self.images.layout.plane(format.keep());
        let shape = input_shape(self.images.layout.channels(), plane.height, plane.width)?;
        Ok(imgcalc_engine::transfer_times(
            planes,
            shape,
            format.into(),
            &self.representation,
            images,
            warmup,
            repeats,
        )?)
    }
}
