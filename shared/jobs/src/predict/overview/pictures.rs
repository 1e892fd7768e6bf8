//! Reads the images of a report, and makes small JPEG files of them. Masks and regions are painted in, so that they take no further bytes.

use super::{Example, Overview};
use crate::pass::listing::{Item, Origin};
use crate::predict::row::{Content, Row};
use crate::predict::source::{Listed, NameRange};
use crate::predict::{Cells, Run};
use bytes::Bytes;
use image::ExtendedColorType;
use image::codecs::jpeg::JpegEncoder;
use imgcalc_codec::Picture;
use imgcalc_codec::image_file::ScaledReader;
use imgcalc_codec::sealed::checksum;
use imgcalc_data::files::for_model::Original;
use imgcalc_data::files::image_file;
use imgcalc_data::sources::names::ends_in;
use imgcalc_data::sources::scan::CONTAINERS;
use imgcalc_shared::detection::{MASK_SIDE, Mask};
use imgcalc_shared::fit::{Filter, Fit, Frame, Resize};
use imgcalc_shared::format::Size;
use imgcalc_shared::model::Model;
use imgcalc_shared::package::Package;
use rayon::prelude::*;
use serde::Deserialize;
use serde_json::Value;
use std::collections::{BTreeMap, HashMap};
use std::num::NonZeroU16;

/// The longer side of a picture, unless it would take too many bytes.
const SIDE: u16 = 400;
const QUALITY: u8 = 75;
/// The share of its class's colour in a painted pixel, in 256ths.
const PAINT: u16 = 120;

#[derive(Clone)]
pub struct Thumbnail {
    pub jpeg: Vec<u8>,
    pub size: Size,
}

/// The examples of one file, each with whether it shows the model's input.
type Uses<'a> = Vec<(&'a mut Example, bool)>;

struct Painter<'a> {
    package: &'a Package,
    white: Option<NonZeroU16>,
    bytes_max: usize,
}

pub(super) fn fill(overview: &mut Overview, run: &Run, white: Option<NonZeroU16>, bytes: usize) {
    let in_groups = overview
        .groups
        .iter_mut()
        .flat_map(|group| group.highest.iter_mut().chain(&mut group.lowest));
    let disagreements = overview.disagreements.iter_mut().map(|(example, _)| example);
    let plain = in_groups
        .chain(disagreements)
        .chain(&mut overview.sample)
        .map(|example| (example, false));
    let mut files = BTreeMap::<String, Uses>::new();
    let mut count = 0;
    for (example, is_input) in plain.chain(overview.inputs.iter_mut().map(|example| (example, true))) {
        files
            .entry(example.row.name.clone())
            .or_default()
            .push((example, is_input));
        count += 1;
    }
    let painter = Painter {
        package: &overview.package,
        white,
        bytes_max: bytes / count.max(1),
    };
    let mut reason = "it has left the source".to_string();
    if let Err(error) = read(run, &mut files, &|uses, file| painter.paint_all(uses, file)) {
        reason = format!("{error:#}");
    }
    for (example, _) in files.into_values().flatten() {
        if example.picture.as_ref().is_err_and(String::is_empty) {
            example.picture = Err(reason.clone());
        }
    }
}

/// Hands over each file that is still in the source.
fn read(
    run: &Run,
    wanted: &mut BTreeMap<String, Uses>,
    each: &(dyn Fn(&mut Uses, Result<Bytes, String>) + Sync),
) -> anyhow::Result<()> {
    let source = run.source()?;
    let files = run.files(&[])?;
    // The names of other files are their paths, so a large source need not be listed.
    let needs_listing = |name: &String| {
        source.is_file || name.contains('\\') || name.split('/').any(|part| ends_in(part, &CONTAINERS))
    };
    let mut listed = HashMap::new();
    if wanted.keys().any(needs_listing) {
        source.list(&NameRange::default(), &mut |entry| {
            let key = if source.is_file && matches!(entry, Listed::Shard(_)) {
                String::new()
            } else {
                entry.key().into_owned()
            };
            if wanted
                .range(key.clone()..)
                .next()
                .is_some_and(|(name, _)| name.starts_with(&key))
            {
                listed.insert(key, entry);
            }
            Ok(true)
        })?;
    }
    let mut single = Vec::new();
    let mut streamed = HashMap::<&String, (&Item, HashMap<&str, &mut Uses>)>::new();
    for (name, uses) in wanted {
        let Row { bytes, offset, .. } = uses[0].0.row;
        let item = |origin: Option<Origin>| Item {
            name: name.clone(),
            bytes,
            changed: 0,
            inode: None,
            origin: origin.map(Box::new),
        };
        let folders = name.match_indices('/').map(|(slash, _)| &name[..=slash]);
        match [name.as_str(), ""]
            .into_iter()
            .chain(folders)
            .find_map(|key| listed.get(key))
        {
            Some(Listed::Image(item)) => single.push((item.clone(), None, uses)),
            Some(Listed::Shard(shard)) if offset.is_some() => {
                single.push((item(Some(Origin::Member(shard.clone()))), offset, uses))
            }
            Some(Listed::Shard(shard)) => drop(
                streamed
                    .entry(&shard.name)
                    .or_insert((shard, HashMap::new()))
                    .1
                    .insert(name, uses),
            ),
            Some(Listed::Unusable(_) | Listed::Other(_) | Listed::Bin(_)) | None => {
                single.push((item(None), None, uses))
            }
        }
    }
    run.threads.install(|| {
        single
            .into_par_iter()
            .try_for_each(|(item, offset, uses)| files.read(&item, offset).map(|file| each(uses, file)))?;
        streamed
            .into_par_iter()
            .try_for_each(|(_, (shard, mut members))| {
                let names = std::collections::HashSet::<&str>::from_iter(members.keys().copied());
                let end = files.stream(shard, &|name| names.contains(name), &mut |member| {
                    if let Some((uses, file)) = members.get_mut(&*member.item.name).zip(member.file) {
                        each(uses, file);
                    }
                    Ok(())
                });
                end.map(drop)
            })
    })
}

fn within(side: u16) -> Resize {
    Resize {
        frame: Frame::Within {
            height: side,
            width: side,
        },
        filter: Filter::Bilinear,
        via: None,
    }
}

impl Painter<'_> {
    fn paint_all(&self, uses: &mut Uses, file: Result<Bytes, String>) {
        for (example, is_input) in uses {
            example.picture = file.clone().and_then(|file| {
                if example
                    .row
                    .content
                    .is_some_and(|content| !content.matches(Content::of(&file)))
                {
                    return Err("it has changed since it was answered".into());
                }
                let mut picture = if *is_input {
                    self.input(&file)
                } else {
                    self.upright(&file)
                }?;
                if !*is_input {
                    paint(&mut picture, &example.cells);
                }
                self.encode(&picture)
            });
        }
    }

    fn upright(&self, file: &[u8]) -> Result<Picture, String> {
        let size = Size::square(SIDE.into());
        if let Some((picture, _)) = ScaledReader::default().picture(file, within(SIDE), size, 3) {
            return Ok(picture);
        }
        let decoded = image_file::decode_fitted(file, None, Fit::Stretch.with_white(self.white), Some(3))?;
        Ok(decoded.picture.resized(within(SIDE), size))
    }

    fn input(&self, file: &[u8]) -> Result<Picture, String> {
        let package = self.package;
        let picture = match &package.model {
            Some(model) => {
                let model = Model {
                    white: self.white,
                    ..model.clone()
                };
                Original::decode(file, &model)
                    .map_err(|why| format!("{why:#}"))?
                    .input
            }
            None => {
                image_file::decode_fitted(
                    file,
                    Some(package.size),
                    package.fit.with_white(self.white),
                    Some(package.channels),
                )?
                .picture
            }
        };
        picture.with_channels(3).map_err(|why| why.to_string())
    }

    /// Shrinks it until it fits.
    fn encode(&self, picture: &Picture) -> Result<Thumbnail, String> {
        let mut side = picture.size.height.max(picture.size.width).min(SIDE.into()) as u16;
        while side > 0 {
            let Picture { size, samples, .. } = picture.resized(within(side), picture.size);
            let mut jpeg = Vec::new();
            JpegEncoder::new_with_quality(&mut jpeg, QUALITY)
                .encode(&samples, size.width, size.height, ExtendedColorType::Rgb8)
                .map_err(|why| why.to_string())?;
            if jpeg.len() <= self.bytes_max {
                return Ok(Thumbnail { jpeg, size });
            }
            side = (f64::from(side) * 0.9 * (self.bytes_max as f64 / jpeg.len() as f64).sqrt()) as u16;
        }
        Err("the report has no room for it".into())
    }
}

impl Thumbnail {
    /// The colour in which a class is painted.
    pub fn colour(class: &str) -> [u8; 3] {
        let hue = checksum(class.as_bytes()) as f64 / u64::MAX as f64;
        [0.0, 1.0, 2.0]
            .map(|third| (127.5 + 127.5 * ((hue - third / 3.0) * std::f64::consts::TAU).cos()) as u8)
    }
}

fn paint(picture: &mut Picture, cells: &Cells) {
    let list = |name: &str| cells.get(name).and_then(Value::as_array).into_iter().flatten();
    let colour = |record: &Value| Thumbnail::colour(record["class"].as_str().unwrap_or_default());
    for object in list("objects") {
        if let Ok(mask) = Mask::deserialize(&object["mask"]) {
            let edges = ["left", "top", "right", "bottom"].map(|edge| object[edge].as_f64().unwrap_or(0.0));
            tint(picture, edges, [MASK_SIDE; 2], colour(object), |row, column| {
                mask.has(row, column)
            });
        }
    }
    let sides = ["width", "height"].map(|side| cells.get(side).and_then(Value::as_u64).unwrap_or(0) as usize);
    let Some(extent) = cells
        .get("extent")
        .and_then(|extent| <[f64; 4]>::deserialize(extent).ok())
    else {
        return;
    };
    for region in list("regions") {
        let runs = Vec::<usize>::deserialize(&region["runs"]).unwrap_or_default();
        let runs = runs.as_chunks::<2>().0;
        tint(picture, extent, sides, colour(region), |row, column| {
            let pixel = row * sides[0] + column;
            let started = &runs[..runs.partition_point(|[start, _]| *start <= pixel)];
            started
                .last()
                .is_some_and(|[start, length]| pixel < start + length)
        });
    }
}

/// Paints the cells of a grid with these sides, which is stretched over a box, for whose row and column `has` holds.
fn tint(
    picture: &mut Picture,
    edges: [f64; 4],
    grid: [usize; 2],
    colour: [u8; 3],
    has: impl Fn(usize, usize) -> bool,
) {
    let sides = [picture.size.width, picture.size.height].map(|side| side as usize);
    let cell = |pixel: usize, axis: usize| {
        let share =
            ((pixel as f64 + 0.5) / sides[axis] as f64 - edges[axis]) / (edges[axis + 2] - edges[axis]);
        (0.0..1.0)
            .contains(&share)
            .then_some((share * grid[axis] as f64) as usize)
    };
    for (y, pixels) in picture.samples.chunks_exact_mut(3 * sides[0]).enumerate() {
        let Some(row) = cell(y, 1) else { continue };
        for (x, pixel) in pixels.as_chunks_mut::<3>().0.iter_mut().enumerate() {
            if cell(x, 0).is_some_and(|column| has(row, column)) {
                *pixel = [0, 1, 2].map(|at| {
                    ((u16::from(pixel[at]) * (256 - PAINT) + u16::from(colour[at]) * PAINT) >> 8) as u8
                });
            }
        }
    }
}
