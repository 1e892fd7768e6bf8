//! Counts the bytes that a sample takes in formats and as ordinary files, by really encoding it.

use super::sample::{Transformed, as_files};
use super::{Observer, stop_if_asked};
use imgcalc_codec::codebook::Codebook;
use imgcalc_codec::{Layout, Picture, encoded};
use imgcalc_data::{Base, baseline, dataset};
use imgcalc_shared::format::Format;
use imgcalc_shared::task::{Encoding, Failure, Files, ImageBytes, Outcome, SizesTask, Storage};
use rayon::prelude::*;
use std::slice;

pub(super) fn run(base: &Base, task: &SizesTask, observer: &dyn Observer) -> Result<Outcome, Failure> {
    let manifest = dataset::load_manifest(base, &task.dataset)?;
    let pictures = dataset::load_pictures(base, &manifest, 0..task.images.min(manifest.splits.train))?;
    let of_files = |bytes: f64| ImageBytes {
        in_dataset: bytes,
        as_file: bytes,
        as_small_file: bytes,
    };
    let row = |storage: &Storage| {
        stop_if_asked(observer)?;
        match *storage {
            Storage::Format(format) => of_format(&pictures, format),
            // Migrated datasets do not know the size of their source.
            Storage::Files(source @ (Files::Source | Files::SourceScaled)) if manifest.source_bytes == 0 => {
                let (kept, _) = as_files(base, &manifest, source, task.images)?;
                Ok(of_files(kept.concat().len() as f64 / kept.len() as f64))
            }
            Storage::Files(Files::Source | Files::SourceScaled) => Ok(of_files(
                manifest.source_bytes as f64 / f64::from(manifest.splits.total()),
            )),
            Storage::Files(Files::Encoded(encoding)) => in_files(&pictures, encoding).map(of_files),
        }
    };
    let rows = task.storages.iter().map(row).collect::<Result<_, _>>()?;
    Ok(Outcome::Sizes { rows })
}

fn of_format(pictures: &[Picture], format: Format) -> Result<ImageBytes, Failure> {
    let in_dataset = in_columns(pictures, format)?;
    let failed = |error| Failure::application(format!("{format} cannot be measured: {error}"));
    // Each half is coded with the codebook of the other, so that no image is coded with one that was fitted to it.
    let small = |fitted: &[Picture], coded: &[Picture]| {
        let layout = Layout::new(format.family(), pictures[0].size, pictures[0].channels);
        let codebook = layout
            .map_err(Into::into)
            .and_then(|layout| Codebook::of_pictures(layout, format, fitted));
        let codebook = codebook.map_err(failed)?;
        let mean = mean_bytes(coded, |picture| codebook.encode(picture.clone()).map_err(failed))?;
        Ok::<_, Failure>(mean * coded.len() as f64 / pictures.len() as f64)
    };
    let (first, second) = pictures.split_at(pictures.len() / 2);
    Ok(ImageBytes {
        in_dataset,
        as_file: mean_bytes(pictures, |picture| {
            encoded::encode(picture, format).map_err(failed)
        })?,
        as_small_file: small(first, second)? + small(second, first)?,
    })
}

/// Bytes per image in one object of columns. Fails if there are no pictures.
pub fn in_columns(pictures: &[Picture], format: Format) -> Result<f64, Failure> {
    let sample = Transformed::new(pictures.to_vec(), format.family(), format.keep())?;
    Ok(sample.columns(format)?.len() as f64 / pictures.len() as f64)
}

pub fn in_files(pictures: &[Picture], encoding: Encoding) -> Result<f64, Failure> {
    mean_bytes(pictures, |picture| {
        Ok(baseline::encode(slice::from_ref(picture), encoding)?.concat())
    })
}

fn mean_bytes(
    pictures: &[Picture],
    file: impl Fn(&Picture) -> Result<Vec<u8>, Failure> + Sync,
) -> Result<f64, Failure> {
    let lengths = pictures
        .par_iter()
        .map(|picture| file(picture).map(|file| file.len()));
    Ok(lengths.sum::<Result<usize, Failure>>()? as f64 / pictures.len().max(1) as f64)
}
