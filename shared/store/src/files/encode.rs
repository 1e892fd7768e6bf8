//! Encodes images as `.ic` files.

use crate::files::for_model::{Original, whole};
use crate::files::image_file;
use crate::files::local_files::{self, Job};
use anyhow::Context;
use imgcalc_codec::codebook::{Codebook, is_codebook};
use imgcalc_codec::{encoded, psnr};
use imgcalc_program::printable_path;
use imgcalc_shared::fit::Fit;
use imgcalc_shared::format::{Format, Size};
use imgcalc_shared::model::Model;
use imgcalc_shared::package::Package;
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

/// Maximum size of a package that a codebook is taken from.
const PACKAGE_BYTES_MAX: u64 = 2 << 30;

/// The kind of file to write.
#[derive(Clone, Copy, Debug)]
pub enum Form<'a> {
    /// Files that need nothing else to be read. Images are scaled to the size, if there is one.
    SelfContained(Format, Option<Size>),
    /// The same, for images that are cropped or padded to the size.
    Fitted(Format, Size, Fit),
    /// The same, with the pixels that an import with this size, fit and number of channels gives.
    AsImported(Format, Size, Fit, u16),
    /// The same, with the very pixels that a model's build has tested.
    ForModel(Format, &'a Model),
    /// Files that can be read only with this codebook.
    Small(&'a Codebook),
}

/// Reads a codebook from its own file or from a package.
pub fn read_codebook(path: &Path) -> anyhow::Result<Codebook> {
    let bytes = local_files::read(path, PACKAGE_BYTES_MAX)?;
    let name = printable_path(path);
    if is_codebook(&bytes) {
        return Codebook::from_bytes(&bytes).with_context(|| format!("the codebook {name} cannot be read"));
    }
    let package =
        Package::open(&bytes).with_context(|| format!("{name} is neither a codebook nor a package"))?;
    anyhow::ensure!(
        package.codebook.is_some(),
        "the package {name} has no codebook; {}",
        if package.students.is_some() {
            "its students read self-contained files, which `--format BUILD` writes"
        } else {
            "deploy its build again"
        }
    );
    Codebook::of_package(&package).with_context(|| format!("the codebook in {name} cannot be read"))
}

/// Encodes an image file, or all image files below a folder, after scaling to `size` if given. Each
/// file has its own result, and an error names its file.
pub fn encode(input: &Path, out: &Path, form: Form) -> anyhow::Result<Vec<anyhow::Result<Encoded>>> {
    let jobs = local_files::jobs(input, out, &image_file::EXTENSIONS, "ic")?;
    let encode = |job: &Job| {
        encode_file(job, form).with_context(|| format!("{} cannot be encoded", printable_path(&job.input)))
    };
    Ok(jobs.par_iter().map(encode).collect())
}

/// Whether this is a folder that [`encode`] takes. Other sources, such as shards, have no image files to convert one by one.
pub fn takes_folder(input: &Path) -> bool {
    input.is_dir() && local_files::jobs(input, input, &image_file::EXTENSIONS, "ic").is_ok()
}

fn encode_file(job: &Job, form: Form) -> anyhow::Result<Encoded> {
    let source = image_file::read(&job.input).map_err(anyhow::Error::msg)?;
    let fitted = |size, fit, channels| {
        image_file::decode_fitted(&source, size, fit, channels).map_err(anyhow::Error::msg)
    };
    let picture = match form {
        Form::SelfContained(_, size) => fitted(size, Fit::Stretch, None)?.picture,
        Form::Fitted(_, size, fit) => fitted(Some(size), fit, None)?.picture,
        Form::AsImported(_, size, fit, channels) => fitted(Some(size), fit, Some(channels))?.picture,
        Form::ForModel(_, model) => Original::decode(whole(&source)?, model)?.in_format().clone(),
        Form::Small(codebook) => {
            fitted(
                Some(codebook.layout().size()),
                codebook.image_fit(),
                Some(codebook.layout().channels()),
            )?
            .picture
        }
    };
    let (bytes, whole) = match form {
        Form::SelfContained(format, _)
        | Form::Fitted(format, ..)
        | Form::AsImported(format, ..)
        | Form::ForModel(format, _) => {
            encoded::encode(&picture, format).map(|bytes| (bytes.clone(), bytes))?
        }
        Form::Small(codebook) => {
            let bytes = codebook.encode_fitted(picture.clone())?;
            (bytes.clone(), codebook.expand(bytes)?)
        }
    };
    let psnr_db = psnr(&picture, &encoded::decode_picture(&whole)?)?;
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

pub fn bits_per_pixel(bytes: usize, size: Size) -> f64 {
    bytes as f64 * 8.0 / (f64::from(size.height) * f64::from(size.width))
}
