//! Rewrites label files for images that are scaled, cropped or padded. All that is no position stays as it is.

mod json;
mod lines;
mod xml;

use super::{others, per_image, yolo};
use crate::files::mapping::{Mapping, have_same_proportions, sides};
use crate::labels::masks;
use crate::sources::budget::Budget;
use crate::sources::names::{ends_in, folded, is_prose, last, without_extension};
use crate::sources::scan::{Entry, Scan};
use crate::sources::{containers, text};
use anyhow::{Context, bail, ensure};
use imgcalc_shared::format::Size;
use std::collections::HashMap;
use std::sync::OnceLock;

/// Files that are searched for positions, beside those that an import reads.
const TEXTS: [&str; 10] = [
    "xml", "pts", "odgt", "geojson", "manifest", "yaml", "yml", "cat", "tfw", "jgw",
];
/// Files that may have a value for each pixel, and cannot be read.
const ARRAYS: [&str; 10] = [
    "npy", "npz", "mat", "h5", "hdf5", "pt", "pfm", "flo", "dpt", "nii.gz",
];

/// Maximum number of images that count as those of one file.
const NAMESAKES_MAX: usize = 64;

/// What happens to the images of a source, by their numbers in its scan.
pub trait Geometry: Sync {
    /// `None` if the image cannot be read.
    fn of_image(&self, image: usize) -> Option<Mapping>;
    fn of_size(&self, size: Size) -> Mapping;
}

/// The images of a source, as its other files refer to them.
#[derive(Default)]
pub struct Links {
    pub images: Vec<Entry>,
    /// The number of values in a key point of YOLO.
    point_values: Option<usize>,
    /// For each of [`KEYS`].
    by_key: [OnceLock<HashMap<String, Vec<usize>>>; 4],
}

/// What a file has in common with its image, from the strictest down.
const KEYS: [fn(&Entry) -> String; 4] = [
    |file| without_extension(file.path()).into(),
    per_image::key,
    |file| masks::key(file.path()),
    |file| folded(without_extension(last(file.path()))),
];

/// A label file for the moved images.
#[derive(Debug, Default)]
pub struct Moved {
    pub text: String,
    /// Objects and key points that are cropped away.
    pub lost: u64,
}

/// The image of a label file cannot be read, so its size is not known.
#[derive(Debug, thiserror::Error)]
#[error("its image cannot be read")]
pub struct NoImage;

fn is_text(file: &Entry) -> bool {
    let name = &file.name;
    !is_prose(name)
        && (ends_in(name, &crate::sources::scan::TEXTS) || ends_in(name, &TEXTS) || !last(name).contains('.'))
}

impl Links {
    pub fn new(images: Vec<Entry>, scan: &Scan) -> anyhow::Result<Links> {
        Ok(Links {
            images,
            point_values: yolo::point_values(scan)?,
            by_key: Default::default(),
        })
    }

    /// The images with the name of a label file, as `images/1.jpg` has for `labels/1.txt` and for `images/1.jpg.json`.
    pub fn images_of(&self, file: &Entry) -> &[usize] {
        let shorter = || Entry {
            unpacked: Some(without_extension(file.path()).into()),
            ..file.clone()
        };
        let strict = self
            .by_keys(file, 0..2)
            .or_else(|| self.by_keys(&shorter(), 0..2));
        strict.or_else(|| self.by_keys(file, 2..4)).unwrap_or_default()
    }

    fn by_keys(&self, file: &Entry, mut kinds: std::ops::Range<usize>) -> Option<&[usize]> {
        kinds.find_map(|kind| {
            let images = self.by_key[kind].get_or_init(|| {
                let mut all: HashMap<String, Vec<usize>> = HashMap::new();
                for (at, image) in self.images.iter().enumerate() {
                    all.entry(KEYS[kind](image)).or_default().push(at);
                }
                all
            });
            images
                .get(&KEYS[kind](file))
                .map(|all| &all[..all.len().min(NAMESAKES_MAX)])
        })
    }

    /// What happens to the image of a file; `None` if it has none that can be read.
    pub fn mapping(&self, file: &Entry, geometry: &dyn Geometry) -> anyhow::Result<Option<Mapping>> {
        let mut all = self
            .images_of(file)
            .iter()
            .filter_map(|&image| geometry.of_image(image));
        let first = all.next();
        ensure!(
            all.all(|other| Some(other) == first),
            "its name fits several images of different sizes"
        );
        Ok(first)
    }

    /// Whether something holds for the images of a file, which are all images if it has none of its own.
    pub fn all_are(&self, file: &Entry, geometry: &dyn Geometry, holds: fn(&Mapping) -> bool) -> bool {
        if self.images.is_empty() {
            // They are in other shards, and may have any size.
            return holds(&geometry.of_size(Size {
                height: 4001,
                width: 6007,
            }));
        }
        let holds = |image: usize| geometry.of_image(image).as_ref().is_none_or(holds);
        match self.images_of(file) {
            [] => (0..self.images.len()).all(holds),
            own => own.iter().copied().all(holds),
        }
    }

    pub fn is_array_of_an_image(&self, file: &Entry) -> bool {
        let is_hinted = || ends_in(&file.name, &["pfm", "flo", "dpt"]) || masks::hints(file.path()) > 0;
        ends_in(&file.name, &ARRAYS) && is_hinted() && !self.images_of(file).is_empty()
    }

    /// `None` if the file is right as it is. Fails if it has positions that cannot be moved. `start` is that of its text.
    pub fn moved(
        &self,
        file: &Entry,
        start: &str,
        corner_boxes: Option<bool>,
        geometry: &dyn Geometry,
    ) -> anyhow::Result<Option<Moved>> {
        let whole =
            |bytes_max: u64| text::read(file, bytes_max, &Budget::new(file.blob.bytes)).map(|(text, _)| text);
        let is_voc = start.contains("<annotation")
            && (start.contains("<bndbox") || start.contains("<size") && !start.contains("<annotations"));
        let is_yolo = ends_in(&file.name, &["txt"]) && yolo::has_boxes(start);
        let has_image = !self.images_of(file).is_empty();
        let may_be_coco = ends_in(&file.name, &["json"]) && json::may_be_coco(start);
        let form = || others::positions(file, start, has_image);
        if !(is_voc || is_yolo || may_be_coco || form().is_some())
            || self.all_are(file, geometry, Mapping::changes_nothing) && !self.is_orphaned(file, geometry)
        {
            return Ok(None);
        }
        if is_voc {
            let known = self.mapping(file, geometry).unwrap_or_default();
            return xml::moved(&whole(per_image::FILE_BYTES_MAX)?, known, geometry).map(Some);
        }
        if is_yolo && lines::are_shares(start) {
            if !has_image && !self.images.is_empty() {
                return Ok(None);
            }
            ensure!(!self.is_orphaned(file, geometry), NoImage);
            if self.all_are(file, geometry, Mapping::is_whole) {
                return Ok(None);
            }
            let mapping = self
                .mapping(file, geometry)?
                .context("its image is not in the same shard")?;
            return lines::moved(&whole(per_image::FILE_BYTES_MAX)?, &mapping, self.point_values).map(Some);
        }
        if may_be_coco
            && let Some(moved) = json::moved(
                file,
                &whole(super::files::FILE_BYTES_MAX)?,
                &self.images,
                corner_boxes,
                geometry,
            )?
        {
            return Ok(Some(moved));
        }
        form().map_or(Ok(None), |form| bail!("it has positions in the form of {form}"))
    }

    /// Whether the file has images, but none that can be read.
    fn is_orphaned(&self, file: &Entry, geometry: &dyn Geometry) -> bool {
        let own = self.images_of(file);
        !own.is_empty() && own.iter().all(|&image| geometry.of_image(image).is_none())
    }
}

/// Whether a file seems to hold positions in any form.
pub fn has_positions(file: &Entry) -> bool {
    let start = start_of(file).unwrap_or_default();
    yolo::has_boxes(&start) || json::may_be_coco(&start) || others::positions(file, &start, false).is_some()
}

/// The start of a text, or the headings of a Parquet file. Empty for other files.
pub fn start_of(file: &Entry) -> std::io::Result<String> {
    if containers::shards::is_parquet(file) {
        Ok(containers::headings(file).join(","))
    } else if is_text(file) {
        text::start(file, others::START_BYTES)
    } else {
        Ok(String::new())
    }
}

/// The mapping of an image, and the width and height that its labels refer to. Those may be stated for another resolution.
fn frame(
    known: Option<Mapping>,
    stated: [Option<f64>; 2],
    geometry: &dyn Geometry,
) -> anyhow::Result<(Mapping, [f64; 2])> {
    let [Some(width), Some(height)] = stated.map(|side| side.filter(|side| (1.0..1e6).contains(side))) else {
        return Ok(known
            .map(|mapping| (mapping, sides(mapping.from)))
            .ok_or(NoImage)?);
    };
    let mapping = known.unwrap_or_else(|| {
        geometry.of_size(Size {
            height: height as u32,
            width: width as u32,
        })
    });
    ensure!(
        have_same_proportions([width, height], sides(mapping.from)),
        "it is for {width} x {height} pixels, but the image is {} x {} after its EXIF rotation",
        mapping.from.width,
        mapping.from.height
    );
    Ok((mapping, [width, height]))
}

/// Adding 0 turns −0 into 0.
fn rounded(number: f64, decimals: i32) -> f64 {
    (number * 10_f64.powi(decimals)).round() / 10_f64.powi(decimals) + 0.0
}
