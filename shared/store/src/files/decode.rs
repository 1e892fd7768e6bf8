//! Decodes `.ic` files to PNG, for viewing.

use crate::files::encode::bits_per_pixel;
use crate::files::image_file;
use crate::files::local_files::{self, Job};
use anyhow::Context;
use image::codecs::png::PngEncoder;
use image::{ExtendedColorType, ImageEncoder};
use imgcalc_codec::codebook::Codebook;
use imgcalc_codec::{Picture, encoded};
use imgcalc_program::printable_path;
use imgcalc_shared::format::Format;
use rayon::prelude::*;
use serde::Serialize;
use std::path::{Path, PathBuf};

#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Decoded {
    pub file: PathBuf,
    pub output: PathBuf,
    pub format: Format,
    pub height: u32,
    pub width: u32,
    pub bytes: u64,
    pub bits_per_pixel: f64,
    pub png_bytes: u64,
}

/// Decodes an `.ic` file, or all such files below a folder. Each file has its own result, and an error names
/// its file.
pub fn decode(
    input: &Path,
    out: &Path,
    codebook: Option<&Codebook>,
) -> anyhow::Result<Vec<anyhow::Result<Decoded>>> {
    let jobs = local_files::jobs(input, out, &["ic"], "png")?;
    let decode = |job: &Job| {
        decode_file(job, codebook)
            .with_context(|| format!("{} cannot be decoded", printable_path(&job.input)))
    };
    Ok(jobs.par_iter().map(decode).collect())
}

fn decode_file(job: &Job, codebook: Option<&Codebook>) -> anyhow::Result<Decoded> {
    let bytes = image_file::read(&job.input).map_err(anyhow::Error::msg)?;
    let whole = codebook
        .map(|codebook| codebook.expand(bytes.clone()))
        .transpose()?;
    let whole = whole.as_ref().unwrap_or(&bytes);
    let format = encoded::decode_values(whole)?.format;
    let picture = encoded::decode_picture(whole)?;
    let png = png(&picture)?;
    local_files::write(&job.output, &png)?;
    Ok(Decoded {
        file: job.input.clone(),
        output: job.output.clone(),
        format,
        height: picture.size.height,
        width: picture.size.width,
        bytes: bytes.len() as u64,
        bits_per_pixel: bits_per_pixel(bytes.len(), picture.size),
        png_bytes: png.len() as u64,
    })
}

pub fn png(picture: &Picture) -> image::ImageResult<Vec<u8>> {
    let mut bytes = Vec::new();
    let colour = if picture.channels == 1 {
        ExtendedColorType::L8
    } else {
        ExtendedColorType::Rgb8
    };
    PngEncoder::new(&mut bytes).write_image(
        &picture.samples,
        picture.size.width,
        picture.size.height,
        colour,
    )?;
    Ok(bytes)
}
