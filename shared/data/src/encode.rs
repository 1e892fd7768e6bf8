//! Encodes images as `.ic` files.

use crate::image_file;
use crate::local_files::{self, Job};
use anyhow::Context;
use imgcalc_codec::{encoded, psnr};
use imgcalc_program::printable_path;
use imgcalc_shared::format::{Format, Size};
use rayon::prelude::*;
use serde::Serialize;
use std::path::{Path, PathBuf};

#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Encoded {
    pub file: PathBuf,
    pub output: PathBuf,
    pub height: u32,
    pub width: u32,
    pub source_bytes: u64,
    pub bytes: u64,
    pub bits_per_pixel: f64,
    /// Peak signal-to-noise ratio of the decoded image against the source at this size. `None` if they are
    /// equal.
    pub psnr_db: Option<f64>,
}

/// Encodes an image file, or all image files below a folder, after scaling to `size` if given. Each
/// file has its own result, and an error names its file.
pub fn encode(
    input: &Path,
    out: &Path,
    format: Format,
    size: Option<Size>,
) -> anyhow::Result<Vec<anyhow::Result<Encoded>>> {
    let jobs = local_files::jobs(input, out, &image_file::EXTENSIONS, "ic")?;
    let encode = |job: &Job| {
        encode_file(job, format, size)
            .with_context(|| format!("{} cannot be encoded", printable_path(&job.input)))
    };
    Ok(jobs.par_iter().map(encode).collect())
}

fn encode_file(job: &Job, format: Format, size: Option<Size>) -> anyhow::Result<Encoded> {
    let source = image_file::read(&job.input).map_err(anyhow::Error::msg)?;
    let decoded = image_file::decode(&source, size, None).map_err(anyhow::Error::msg)?;
    let picture = decoded.picture;
    let bytes = encoded::encode(&picture, format)?;
    let psnr_db = psnr(&picture, &encoded::decode_picture(&bytes)?)?;
    local_files::write(&job.output, &bytes)?;
    Ok(Encoded {
        file: job.input.clone(),
        output: job.output.clone(),
        height: picture.size.height,
        width: picture.size.width,
        source_bytes: source.len() as u64,
        bytes: bytes.len() as u64,
        bits_per_pixel: bits_per_pixel(bytes.len(), picture.size),
        psnr_db: psnr_db.is_finite().then_some(psnr_db),
    })
}

pub(crate) fn bits_per_pixel(bytes: usize, size: Size) -> f64 {
    bytes as f64 * 8.0 / (f64::from(size.height) * f64::from(size.width))
}
