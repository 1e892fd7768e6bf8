//! Writes a detector's rows as COCO results (<https://cocodataset.org/#format-results>).

use super::cells::{Cells, FULL_MASKS, cell};
use super::source::{Listed, NameRange, Source};
use super::write::{RowSource, TableWriter};
use crate::pass;
use imgcalc_data::Base;
use imgcalc_data::files::image_file::EXTENSIONS;
use imgcalc_data::labels::coco_ids::{Annotations, Image, RelevantFiles};
use imgcalc_data::labels::run_lengths::stretched_mask;
use imgcalc_data::sources::names::{ends_in, last, without_extension};
use imgcalc_shared::dataset::ObjectRef;
use imgcalc_shared::detection::{Edges, MASK_SIDE, Mask};
use imgcalc_shared::format::Size;
use imgcalc_shared::model::Parts;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::{BTreeMap, HashMap};
use std::io::Write;
use std::path::Path;

const UNKNOWN_IMAGES: &str = "images that are not in --labels, and are left out of the COCO results";
const UNKNOWN_CLASSES: &str =
    "objects whose class has no category of its own in --labels, and that are left out of the COCO results";
const OTHER_FOLDERS: &str =
    "images that --labels has in another folder, and that got its id because the files have the same name";
const OTHER_SIZES: &str =
    "images whose upright size is not that in --labels, so that their boxes do not fit the annotations";

/// A source of up to so many loose files is compared with the annotations before any model runs.
const CHECKED_FILES_MAX: usize = 200_000;

/// The user's annotations, as workers get them.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CocoLabels {
    /// The annotated images and the ids of the model's classes, in the table's base.
    ids: ObjectRef,
    /// The folder of their file within the source; empty if it is outside.
    folder: String,
}

/// The ids that the user's annotations have for the files of a source, and for the classes of a model.
struct CocoIds {
    images: HashMap<String, Image>,
    classes: Vec<Option<Value>>,
    /// The number of annotated images that the source lacks.
    missing: usize,
}

/// For each way in which rows do not fit the annotations, a count and the first example.
#[derive(Default)]
struct Mismatches(BTreeMap<&'static str, (u64, String)>);

impl CocoLabels {
    /// Fails if no class is in the annotations. For a small source without shards, it also fails if no image is, or if a name
    /// could mean several files. Otherwise that shows when the results are written.
    pub fn store(
        path: &Path,
        source: &Source,
        classes: &[String],
        base: &Base,
    ) -> anyhow::Result<CocoLabels> {
        let annotations = Annotations::read(path)?;
        let path = path.canonicalize().unwrap_or_default();
        let root = source.root.place();
        let folder = path
            .parent()
            .and_then(|folder| folder.strip_prefix(&root).ok()?.to_str())
            .unwrap_or_default();
        let mut files = RelevantFiles::new(&annotations);
        let mut count = 0;
        let mut knows_all = true;
        source.list(&NameRange::default(), &mut |listed| {
            if let Listed::Image(item) = &listed {
                files.offer(&item.name);
            }
            count += 1;
            knows_all &= count <= CHECKED_FILES_MAX && !matches!(listed, Listed::Shard(_));
            Ok(knows_all)
        })?;
        let files = files.into_entries();
        if knows_all && !files.is_empty() {
            annotations.images_of(&files, &root, folder)?;
        }
        let ids = pass::pack(&(&annotations.images, annotations.ids_of(classes)?))?;
        Ok(CocoLabels {
            ids: base.put_content("labels", ids)?,
            folder: folder.into(),
        })
    }

    fn ids(&self, base: &Base, root: &str, rows: RowSource<'_, '_>) -> anyhow::Result<CocoIds> {
        let (images, classes) = pass::open(base, &self.ids.key, &base.get_verified(&self.ids)?)?;
        let annotations = Annotations::without_classes(images);
        let mut files = RelevantFiles::new(&annotations);
        for cells in rows() {
            if let Some(name) = image_name(&cells?.into_cells()) {
                files.offer(name);
            }
        }
        let images = annotations
            .images_of(&files.into_entries(), root, &self.folder)
            .map_err(|why| why.context("--labels"))?;
        Ok(CocoIds {
            missing: annotations.images.len() - images.len(),
            images,
            classes,
        })
    }
}

impl CocoIds {
    fn of_image(&self, name: &str, cells: &Value, mismatches: &mut Mismatches) -> Option<Value> {
        let Some(image) = self.images.get(name) else {
            mismatches.add(UNKNOWN_IMAGES, name);
            return None;
        };
        if image.has_other_folder(name) {
            mismatches.add(OTHER_FOLDERS, name);
        }
        let differs = |stated: &Value, side: &str| {
            stated
                .as_f64()
                .zip(cells[side].as_f64())
                .is_some_and(|(stated, found)| stated != found)
        };
        if differs(&image.width, "width") || differs(&image.height, "height") {
            mismatches.add(OTHER_SIZES, name);
        }
        Some(image.id.clone())
    }

    fn of_class(&self, object: &Value, mismatches: &mut Mismatches) -> Option<Value> {
        let id = self
            .classes
            .get(object["class_id"].as_u64()? as usize)
            .cloned()
            .flatten();
        if id.is_none() {
            mismatches.add(UNKNOWN_CLASSES, object["class"].as_str().unwrap_or_default());
        }
        id
    }
}

impl Mismatches {
    fn add(&mut self, what: &'static str, example: &str) {
        self.0.entry(what).or_insert_with(|| (0, example.into())).0 += 1;
    }
}

impl TableWriter<'_> {
    /// Returns the warnings. Without labels, an image's id is the number that its file is named with, if each has its own, and otherwise its name.
    pub(super) fn write_coco(
        &self,
        out: &mut impl Write,
        rows: RowSource<'_, '_>,
    ) -> anyhow::Result<Vec<String>> {
        let ids = self
            .labels
            .map(|labels| labels.ids(self.base, &self.root.place(), rows))
            .transpose()?;
        let ids = ids.as_ref();
        let unnumbered = if ids.is_none() {
            first_without_number(rows)?
        } else {
            None
        };
        let are_turned = self
            .package
            .model
            .as_ref()
            .is_some_and(|model| model.rules.parts == Some(Parts::Angle));
        let mut mismatches = Mismatches::default();
        let mut separator = "";
        write!(out, "[")?;
        for cells in rows() {
            let cells = Value::Object(cells?.into_cells());
            let name = cells["file"].as_str().unwrap_or_default();
            let Some(objects) = cells["objects"].as_array() else {
                continue;
            };
            let image = match ids {
                Some(ids) => ids.of_image(name, &cells, &mut mismatches),
                None => Some(
                    number(name)
                        .filter(|_| unnumbered.is_none())
                        .map_or(name.into(), Value::from),
                ),
            };
            let Some(image) = image else { continue };
            let [width, height] = ["width", "height"].map(|side| cells[side].as_u64().unwrap_or(0) as u32);
            for (at, object) in objects.iter().enumerate() {
                let category = match ids {
                    Some(ids) => ids.of_class(object, &mut mismatches),
                    None => Some(object["class_id"].clone()),
                };
                let Some(category) = category else { continue };
                let mut result = json!({ "image_id": image, "file_name": name, "category_id": category });
                describe(
                    &mut result,
                    object,
                    cells[FULL_MASKS][at].as_str(),
                    Size { height, width },
                    are_turned,
                );
                writeln!(out, "{}", std::mem::replace(&mut separator, ","))?;
                serde_json::to_writer(&mut *out, &result)?;
            }
        }
        writeln!(out, "\n]")?;
        let Some(ids) = ids else {
            let image = unnumbered.map_or("the number in each file's name".into(), |name| {
                format!("each file's name, because {name} is not named with a number of its own")
            });
            return Ok(vec![format!(
                "category_id is the model's own number of each class, and image_id is {image}. An evaluation needs the ids of your annotations; --labels FILE takes them from there"
            )]);
        };
        let mut warnings: Vec<String> = mismatches
            .0
            .into_iter()
            .map(|(what, (count, example))| format!("{what}: {count}, such as {example:?}"))
            .collect();
        if ids.missing > 0 {
            warnings.push(format!("images in --labels that the source lacks, and whose objects an evaluation counts as missed: {}", ids.missing));
        }
        Ok(warnings)
    }
}

/// The name of a row, unless it stands for an empty file, a shard or a folder. An image with an error counts, so that the ids of
/// the others stay when it is answered.
fn image_name(cells: &Cells) -> Option<&str> {
    let name = cell(cells, "file")?.as_str()?;
    let is_image =
        cell(cells, "error").is_none_or(|error| ends_in(name, &EXTENSIONS) && error != "it is empty");
    is_image.then_some(name)
}

/// The first image that is not named with a number of its own.
fn first_without_number(rows: RowSource<'_, '_>) -> anyhow::Result<Option<String>> {
    // One bit for each number, in words of 64.
    let mut seen: HashMap<u64, u64> = HashMap::new();
    let mut is_new = |id: u64| {
        let word = seen.entry(id / 64).or_default();
        let before = *word;
        *word |= 1 << (id % 64);
        *word != before
    };
    let mut previous = String::new();
    for cells in rows() {
        if let Some(name) = image_name(&cells?.into_cells()).filter(|name| *name != previous) {
            if !number(name).is_some_and(&mut is_new) {
                return Ok(Some(name.into()));
            }
            name.clone_into(&mut previous);
        }
    }
    Ok(None)
}

/// Adds an object's score, and its box, mask and key points in pixels. The corners of a turned box become a polygon.
fn describe(result: &mut Value, object: &Value, full_mask: Option<&str>, size: Size, is_turned: bool) {
    let across = |share: f64| (100.0 * (share * f64::from(size.width))).round() / 100.0;
    let down = |share: f64| (100.0 * (share * f64::from(size.height))).round() / 100.0;
    let edges = ["left", "top", "right", "bottom"].map(|edge| object[edge].as_f64().unwrap_or(0.0));
    let [left, top, right, bottom] = edges;
    result["bbox"] = json!([across(left), down(top), across(right - left), down(bottom - top)]);
    result["score"] = object["confidence"].clone();
    let coarse_mask = || {
        let mask = Mask::deserialize(object.get("mask")?).ok()?;
        let extent = Edges(edges.map(|edge| edge as f32));
        Some(stretched_mask(
            size,
            extent,
            Size::square(MASK_SIDE as u32),
            |row, column| mask.has(row, column),
        ))
    };
    if let Some(counts) = full_mask.map(String::from).or_else(coarse_mask) {
        result["segmentation"] = json!({ "size": [size.height, size.width], "counts": counts });
    }
    if let Some(Ok(points)) = object.get("points").map(Vec::<[f64; 3]>::deserialize) {
        let points = points.into_iter();
        if is_turned {
            let polygon: Value = points.flat_map(|[x, y, _]| [across(x), down(y)]).collect();
            result["segmentation"] = json!([polygon]);
        } else {
            result["keypoints"] = points
                .flat_map(|[x, y, score]| [across(x), down(y), score])
                .collect();
        }
    }
}

fn number(name: &str) -> Option<u64> {
    without_extension(last(name)).parse().ok()
}
