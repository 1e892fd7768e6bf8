//! Writes a detector's rows as COCO results (<https://cocodataset.org/#format-results>).

use super::{Images, Table};
use crate::labels::coco_ids::{Annotations, Image};
use crate::labels::run_lengths::stretched_mask;
use crate::sources::names::{last, without_extension};
use imgcalc_shared::detection::{Edges, MASK_SIDE, Mask};
use imgcalc_shared::format::Size;
use imgcalc_shared::model::Parts;
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::{BTreeMap, HashMap, HashSet};
use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::Path;

/// The cell that holds the mask of each object at the image's size, from [`stretched_mask`]. It is not a column.
pub const FULL_MASKS: &str = "full_masks";

const UNKNOWN_IMAGES: &str = "images that are not in --labels, and are left out of the COCO results";
const UNKNOWN_CLASSES: &str =
    "objects whose class has no category of its own in --labels, and that are left out of the COCO results";
const OTHER_FOLDERS: &str =
    "images that --labels has in another folder, and that got its id because the files have the same name";
const OTHER_SIZES: &str =
    "images whose upright size is not that in --labels, so that their boxes do not fit the annotations";

/// The ids that the user's annotations have for the files of a source, and for the classes of a model.
pub struct CocoIds {
    images: HashMap<String, Image>,
    classes: Vec<Option<Value>>,
    /// The number of annotated images that the source lacks.
    missing: usize,
}

/// For each way in which rows do not fit the annotations, a count and the first example.
#[derive(Default)]
struct Mismatches(BTreeMap<&'static str, (u64, String)>);

impl CocoIds {
    /// Fails if no image or no class is in the annotations, or if a name could mean several files.
    pub fn read(path: &Path, images: &Images, classes: &[String]) -> anyhow::Result<CocoIds> {
        let annotations = Annotations::read(path)?;
        let files: Vec<_> = images.items.iter().map(|item| images.root.entry(item)).collect();
        let path = path.canonicalize().unwrap_or_default();
        let root = images.root.place();
        let folder = path
            .parent()
            .and_then(|folder| folder.strip_prefix(&root).ok()?.to_str());
        let found = annotations.images_of(&files, &root, folder.unwrap_or_default())?;
        Ok(CocoIds {
            missing: annotations.images.len() - found.len(),
            images: found,
            classes: annotations.ids_of(classes)?,
        })
    }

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

impl Table {
    /// Returns the warnings. Without `ids`, an image's id is the number that its file is named with, if each has its own, and otherwise its name.
    pub(super) fn write_coco(&self, file: &File, ids: Option<&CocoIds>) -> anyhow::Result<Vec<String>> {
        let unnumbered = self.without_number();
        let are_turned = self
            .package
            .model
            .as_ref()
            .is_some_and(|model| model.rules.parts == Some(Parts::Angle));
        let mut mismatches = Mismatches::default();
        let mut out = BufWriter::new(file);
        let mut separator = "";
        write!(out, "[")?;
        for cells in self.sorted() {
            let cells = Value::Object(cells?);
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
                write!(out, "{}\n{result}", std::mem::replace(&mut separator, ","))?;
            }
        }
        writeln!(out, "\n]")?;
        out.flush()?;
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

    /// The first file that is not named with a number of its own.
    fn without_number(&self) -> Option<&str> {
        let mut seen = HashSet::new();
        let mut names = self.images.items.iter().map(|item| &*item.name);
        names.find(|name| number(name).is_none_or(|id| !seen.insert(id)))
    }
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
