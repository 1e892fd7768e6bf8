//! Writes a dataset back as ordinary files, which an import reads with the same classes and splits.
//!
//! ```text
//! train/cat/1.jpg   validation/…   test/…      the source's file if the base holds it, and otherwise a PNG file
//! metadata.jsonl                               the path, class, split and former name of each image
//! annotations/instances_train.json             for detection, instead of that table and the class folders
//! ```

mod coco;
mod paths;

use crate::dataset::pixels::Image;
use crate::dataset::{self, Snapshot, append, columns};
use crate::files::metadata::Metadata;
use crate::files::{decode, image_file, local_files};
use crate::observer::Step;
use crate::sources::source::Part;
use crate::{Base, Observer};
use anyhow::ensure;
use coco::Coco;
use imgcalc_codec::{Picture, Transform};
use imgcalc_program::printable_path;
use imgcalc_shared::dataset::Manifest;
use imgcalc_shared::format::{Format, Size};
use imgcalc_shared::task::Failure;
use paths::Paths;
use rayon::prelude::*;
use serde::Serialize;
use serde_json::json;
use std::collections::BTreeMap;
use std::io::Write;
use std::ops::Range;
use std::path::Path;

#[derive(Clone, Debug, Default, Serialize)]
pub struct Exported {
    pub name: String,
    pub version: u32,
    /// In the order of their labels.
    pub classes: Vec<String>,
    pub images: u64,
    pub bytes: u64,
    /// Images that are the source's own files.
    pub source_files: u64,
    /// Images with the pixels that the import made.
    pub from_pixels: u64,
    /// Images that were decoded from columns, by format.
    pub from_columns: BTreeMap<Format, u64>,
    /// Files whose name was taken, or is not allowed on every file system.
    pub renamed: u64,
    /// Damaged objects whose images were taken from others.
    pub damaged: Vec<String>,
}

struct File {
    bytes: Vec<u8>,
    size: Size,
}

/// Without a format, each image is as good as the base has it. No file in `out` is replaced, and a second run completes the first.
/// A source's file that says where it was taken is written as pixels, unless it `keeps_places`.
pub fn export(
    base: &Base,
    name: &str,
    format: Option<Format>,
    keeps_places: bool,
    out: &Path,
    observer: &dyn Observer,
) -> anyhow::Result<Exported> {
    let dataset = Snapshot::open(base, name)?;
    let parts = dataset.manifests(base)?;
    let mut done = Exported {
        name: name.into(),
        version: dataset.version,
        classes: parts[0].classes.clone(),
        images: dataset::count_images(&parts),
        ..Exported::default()
    };
    let mut step = Step::start(observer, "exporting images", done.images, 0);
    let mut paths = Paths::new(&parts[0].classes);
    let mut table = Vec::new();
    let mut annotations: BTreeMap<&str, Coco> = BTreeMap::new();
    for part in &parts {
        let names = dataset::load_image_names(base, part)?;
        let labels = dataset::load_labels(base, part)?;
        let instances = dataset::load_instances(base, part)?;
        let in_first = append::labels_in(&parts[0], part)?;
        let splits = part.subset(part.splits);
        let mut choices = vec![format];
        if format.is_none() {
            let kept = columns::by_detail(base, part, &dataset.record.formats)?;
            choices.retain(|_| dataset.needs_pixels(&part.digest));
            choices.extend(kept.into_iter().map(Some));
        }
        for images in part.cut(&(0..part.splits.total())) {
            step.check()?;
            let mut files = Vec::new();
            for (image, file) in images.clone().zip(best_files(
                base,
                part,
                &images,
                &choices,
                keeps_places,
                &mut done,
            )?) {
                let split = Part::ALL[splits.partition_point(|split| split.end <= image)].name();
                let image = image as usize;
                let source = names
                    .as_ref()
                    .map_or(image.to_string(), |names| names[image].clone());
                let label = usize::from(in_first[usize::from(labels[image])]);
                let path = paths.next(split, instances.is_none().then_some(label), &source, &file.bytes);
                if let Some(instances) = &instances {
                    annotations.entry(split).or_default().add(
                        &path,
                        &source,
                        file.size,
                        &instances[image],
                        &in_first,
                    );
                } else {
                    let row = json!({"file_name": path, "label": done.classes[label], "split": split, "source": source});
                    writeln!(table, "{row}")?;
                }
                done.bytes += file.bytes.len() as u64;
                files.push((out.join(path), file.bytes));
            }
            files
                .par_iter()
                .try_for_each(|(path, bytes)| write_new(path, bytes))?;
            step.add(images.len() as u64);
        }
    }
    if !table.is_empty() {
        write_new(&out.join("metadata.jsonl"), &table)?;
    }
    for (split, coco) in annotations {
        write_new(
            &out.join(format!("annotations/instances_{split}.json")),
            &coco.into_bytes(&done.classes),
        )?;
    }
    done.renamed = paths.renamed;
    Ok(done)
}

/// The images of a row group from the first choice that is intact. `None` stands for the pixels.
fn best_files(
    base: &Base,
    part: &Manifest,
    images: &Range<u32>,
    choices: &[Option<Format>],
    keeps_places: bool,
    done: &mut Exported,
) -> anyhow::Result<Vec<File>> {
    let files = match choices[0] {
        None => from_pixels(base, part, images, keeps_places, done),
        Some(format) => from_columns(base, part, images, format, done),
    };
    match files
        .as_ref()
        .err()
        .and_then(|error| error.downcast_ref::<Failure>())
    {
        Some(failure) if choices.len() > 1 && dataset::is_damage(failure) => {
            done.damaged.push(failure.message.clone());
            best_files(base, part, images, &choices[1..], keeps_places, done)
        }
        _ => files,
    }
}

fn from_pixels(
    base: &Base,
    part: &Manifest,
    images: &Range<u32>,
    keeps_places: bool,
    done: &mut Exported,
) -> anyhow::Result<Vec<File>> {
    let stored = dataset::load_stored(base, part, images.start / part.row_group)?;
    let can_stay = |bytes: &[u8]| keeps_places || !Metadata::of(bytes).capture.forget_place();
    let source_files = stored
        .iter()
        .filter(|image| matches!(image, Image::File(bytes) if can_stay(bytes)))
        .count();
    done.source_files += source_files as u64;
    done.from_pixels += (stored.len() - source_files) as u64;
    let file = |image: Image| match image {
        Image::File(bytes) if can_stay(&bytes) => {
            let size = image_file::decode_stored(&bytes, None, None)
                .map_err(anyhow::Error::msg)?
                .source_size;
            Ok(File { bytes, size })
        }
        pixels => png(&pixels
            .picture(part.size, part.channels)
            .map_err(anyhow::Error::msg)?),
    };
    stored.into_par_iter().map(file).collect()
}

fn from_columns(
    base: &Base,
    part: &Manifest,
    images: &Range<u32>,
    format: Format,
    done: &mut Exported,
) -> anyhow::Result<Vec<File>> {
    let values = columns::load_values(base, part, format, images)?;
    *done.from_columns.entry(format).or_default() += images.len() as u64;
    let file = |values: &[i16]| {
        let mut transform = Transform::new(format.family(), part.size, part.channels)?;
        png(&transform.picture(values, format.keep(), format.quant())?)
    };
    values.par_chunks(values.len() / images.len()).map(file).collect()
}

fn png(picture: &Picture) -> anyhow::Result<File> {
    Ok(File {
        bytes: decode::png(picture)?,
        size: picture.size,
    })
}

fn write_new(path: &Path, bytes: &[u8]) -> anyhow::Result<()> {
    if path.symlink_metadata().is_err() {
        return local_files::write(path, bytes);
    }
    ensure!(
        path.is_file() && local_files::read(path, bytes.len() as u64).is_ok_and(|there| there == bytes),
        "{} exists with other contents, and is not replaced; export to an empty folder",
        printable_path(path)
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::import::Options;

    #[test]
    fn a_file_that_says_where_it_was_taken_is_passed_on_only_on_request() {
        let folder = tempfile::tempdir().unwrap();
        let source = folder.path().join("source");
        std::fs::create_dir(&source).unwrap();
        for (level, field) in [(40, "GPSLatitude"), (200, "CreateDate")] {
            let path = source.join(format!("{field}.jpg"));
            let image = image::RgbImage::from_fn(96, 96, |x, y| [level, (x * y) as u8, x as u8].into());
            image.save(&path).unwrap();
            let plain = std::fs::read(&path).unwrap();
            let xmp = format!("http://ns.adobe.com/xap/1.0/\0<a {field}='1'/>");
            let marker = [0xff, 0xe1, 0, xmp.len() as u8 + 2];
            std::fs::write(path, [&plain[..2], &marker, xmp.as_bytes(), &plain[2..]].concat()).unwrap();
        }
        let mut options = Options {
            source,
            name: "d".into(),
            size: Some(Size::square(96)),
            ..Options::default()
        };
        options.labels.none = true;
        let base = Base::open("memory://").unwrap();
        crate::import::import(&base, &options, &()).unwrap();
        for (keeps_places, expected) in [(false, (1, 1)), (true, (2, 0))] {
            let out = folder.path().join(keeps_places.to_string());
            let done = export(&base, "d", None, keeps_places, &out, &()).unwrap();
            assert_eq!((done.source_files, done.from_pixels), expected);
            let table = std::fs::read_to_string(out.join("metadata.jsonl")).unwrap();
            assert_eq!(table.contains("GPSLatitude.png"), !keeps_places, "{table}");
        }
    }
}
