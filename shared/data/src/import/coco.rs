//! Imports images with annotations in COCO format (<https://cocodataset.org/#format-data>): boxes, and masks as
//! polygons or run lengths.

mod files;
mod segmentation;

use super::folder::{Files, in_order};
use super::layout;
use super::loaded::Loaded;
use super::note::{EXAMPLES_MAX, note};
use super::scan::{Found, Scan};
use super::source::{Candidate, Part, Pixels, Source};
use anyhow::ensure;
use image::metadata::Orientation;
use image::{ImageDecoder, ImageReader};
use imgcalc_program::printable;
use imgcalc_shared::dataset::{CLASSES_MAX, Note, Skipped};
use imgcalc_shared::detection::{Edges, Instance};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::format::Size;
use segmentation::Segmentation;
use serde::Deserialize;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::path::Path;

/// Maximum number of boxes in one image. The time that a training takes to match them grows with their square.
const IMAGE_BOXES_MAX: usize = 1000;
/// Names and ids from annotation files are cut to this many characters in messages.
const SHOWN_CHARS_MAX: usize = 200;
/// Maximum relative difference between the aspect ratio of an image and the one in its annotations.
const RATIO_ERROR_MAX: f32 = 0.02;
/// A box may exceed its image by this many pixels, due to rounding, before it counts as clipped.
const ROUNDING_PIXELS: f32 = 0.5;

/// An annotation file. Ids are numbers or strings.
#[derive(Deserialize)]
struct Annotated {
    images: Vec<Image>,
    annotations: Vec<Annotation>,
    categories: Vec<Category>,
}

#[derive(Deserialize)]
struct Image {
    id: Value,
    file_name: String,
    width: f32,
    height: f32,
}

#[derive(Deserialize)]
struct Annotation {
    image_id: Value,
    category_id: Value,
    /// Left, top, width and height, in pixels.
    bbox: Option<Vec<f32>>,
    segmentation: Option<Segmentation>,
    #[serde(default)]
    iscrowd: Value,
}

impl Annotation {
    fn has_mask(&self) -> bool {
        self.segmentation.as_ref().is_some_and(Segmentation::is_given)
    }
}

#[derive(Deserialize)]
struct Category {
    id: Value,
    name: String,
}

/// The candidates of an import with their annotations.
#[derive(Default)]
struct Scenes {
    files: Files,
    /// Width and height that the annotations refer to, and the instances.
    annotated: [Vec<([f32; 2], Vec<Instance>)>; 3],
}

/// The notes so far, by what they say.
type Cases = BTreeMap<&'static str, Note>;

/// Opens a folder with annotation files; `None` if none of them has a box or a mask.
pub(super) fn open(root: &Path, scan: &Scan) -> anyhow::Result<Option<Source>> {
    let mut cases = Cases::new();
    let mut files = files::read(root, scan, &mut cases)?;
    let Some(&(first, _)) = files.first() else {
        return Ok(None);
    };
    let mut unused: HashMap<&str, &Found> = scan.images.iter().map(|file| (&*file.name, file)).collect();
    files.retain(|(name, file)| {
        let is_there = |image: &Image| places(name, image).any(|place| unused.contains_key(&*place));
        let has_images = file.images.iter().any(is_there);
        if !has_images {
            add(&mut cases, "annotation files whose images are missing", name);
        }
        has_images
    });
    ensure!(
        !files.is_empty(),
        "none of the images listed in {first} was found; put them next to that file, or in a folder `images`"
    );
    let categories = files.iter().flat_map(|(_, file)| &file.categories);
    let names: BTreeSet<String> = categories.map(|one| printable(one.name.as_bytes())).collect();
    let classes = in_order(names.iter().map(String::as_str).collect());
    let count = classes.len();
    ensure!(
        count <= CLASSES_MAX,
        "it has {count} categories, but at most {CLASSES_MAX} are allowed"
    );
    let mut annotations = files.iter().flat_map(|(_, file)| &file.annotations);
    let has_masks = annotations.any(Annotation::has_mask);

    let labels: HashMap<&str, u16> = classes.iter().copied().zip(0..).collect();
    let mut listing = Digest::of_value(&("coco", &classes));
    let (mut candidates, mut scenes) = <([Vec<Candidate>; 3], Scenes)>::default();
    let mut skipped = scan.skipped.clone();
    let mut used: HashSet<&str> = HashSet::new();
    for (name, file) in &files {
        let part = if files.len() == 1 {
            Part::Main
        } else {
            part_of(name)
        };
        let instances = instances(name, file, &labels, has_masks, &mut cases)?;
        let mut frequencies = vec![0_usize; classes.len()];
        for instance in instances.iter().flatten() {
            frequencies[usize::from(instance.class)] += 1;
        }
        for (image, instances) in file.images.iter().zip(instances) {
            let Some(found) = places(name, image).find_map(|place| unused.remove(&*place)) else {
                let reason = match places(name, image).any(|place| used.contains(&*place)) {
                    true => format!("it is listed more than once; this entry in {name} is ignored"),
                    false => format!("it is listed in {name}, but was not found"),
                };
                let name = shown(&image.file_name);
                skipped.push(Skipped { name, reason });
                continue;
            };
            used.insert(&found.name);
            if instances.is_empty() {
                add(
                    &mut cases,
                    "images without boxes, kept as background",
                    &found.name,
                );
            }
            // Dividing the images by their rarest class gives every split a share of each class.
            let present = instances.iter().map(|instance| instance.class);
            let label = present
                .min_by_key(|&class| frequencies[usize::from(class)])
                .unwrap_or(0);
            let facts = (found.bytes, found.changed, image.width, image.height);
            listing = Digest::of(format!("{listing} {part:?} {label} {facts:?} {}", found.name).as_bytes());
            candidates[part as usize].push(Candidate {
                name: found.name.clone(),
                label,
                bytes: found.bytes,
            });
            scenes.files.0[part as usize].push(found.path.clone());
            scenes.annotated[part as usize].push(([image.width, image.height], instances));
        }
    }
    ensure!(
        !candidates[Part::Main as usize].is_empty(),
        "it has annotations to validate or test on, but none to train on"
    );
    let unnamed = scan.images.iter().filter(|file| unused.contains_key(&*file.name));
    skipped.extend(unnamed.map(|file| Skipped {
        name: file.name.clone(),
        reason: "it is not listed in any annotation file".into(),
    }));
    let read = note("boxes are read from", files.iter().map(|(name, _)| name));
    Ok(Some(Source {
        classes: classes.into_iter().map(String::from).collect(),
        skipped,
        notes: read.into_iter().chain(cases.into_values()).collect(),
        candidates,
        pixels: Box::new(scenes),
        size: Size {
            height: 256,
            width: 256,
        },
        grey: false,
        listing,
    }))
}

/// Counts a case. Only the first few are kept, because a file may cause millions.
fn add(cases: &mut Cases, what: &'static str, case: &str) {
    let note = cases.entry(what).or_insert_with(|| Note {
        what: what.into(),
        count: 0,
        examples: Vec::new(),
    });
    note.count += 1;
    if note.examples.len() < EXAMPLES_MAX {
        note.examples.push(shown(case));
    }
}

/// Text from an annotation file, made short and safe enough for a message.
fn shown(text: &str) -> String {
    let start: String = text.chars().take(SHOWN_CHARS_MAX).collect();
    let rest = if start.len() < text.len() { "…" } else { "" };
    printable(start.as_bytes()) + rest
}

/// The folder and the last component of a name.
fn halves(name: &str) -> (&str, &str) {
    name.rsplit_once('/').unwrap_or(("", name))
}

/// The split that the last fitting word in the name of an annotation file stands for.
fn part_of(name: &str) -> Part {
    let mut words = name.rsplit(|c: char| !c.is_alphanumeric());
    words.find_map(layout::split_of).unwrap_or(Part::Main)
}

/// The names that an image may have below the source: next to its annotation file, or in a folder named after it,
/// such as `train2017` for `annotations/instances_train2017.json`.
fn places(annotations: &str, image: &Image) -> impl Iterator<Item = String> + use<> {
    let (folder, last) = halves(annotations);
    let (above, _) = halves(folder);
    let split = last.trim_end_matches(".json").trim_start_matches("instances_");
    let file = printable(image.file_name.replace('\\', "/").as_bytes());
    let folders = [
        [folder, "", ""],
        [above, split, ""],
        [above, "images", split],
        [folder, "images", ""],
        [above, "images", ""],
        [above, "", ""],
    ];
    let names = folders.map(|folders| {
        let parts = folders.into_iter().chain(file.split('/'));
        parts
            .filter(|part| !matches!(*part, "" | "."))
            .collect::<Vec<_>>()
            .join("/")
    });
    names.into_iter()
}

/// The instances in each image of an annotation file. `has_masks` says whether any file has a mask.
fn instances(
    name: &str,
    file: &Annotated,
    labels: &HashMap<&str, u16>,
    has_masks: bool,
    cases: &mut Cases,
) -> anyhow::Result<Vec<Vec<Instance>>> {
    let mut images: HashMap<String, usize> = HashMap::new();
    for (at, image) in file.images.iter().enumerate() {
        ensure!(
            images.insert(image.id.to_string(), at).is_none(),
            "{name} has several images with id {}, so their boxes cannot be told apart; give each image its own id",
            shown(&image.id.to_string())
        );
    }
    let mut classes: HashMap<String, u16> = HashMap::new();
    for category in &file.categories {
        let class = labels[&*printable(category.name.as_bytes())];
        ensure!(
            *classes.entry(category.id.to_string()).or_insert(class) == class,
            "{name} has several categories with id {}, so their boxes cannot be told apart; give each category its own id",
            shown(&category.id.to_string())
        );
    }
    let mut all = vec![Vec::new(); file.images.len()];
    for annotation in &file.annotations {
        let id = annotation.image_id.to_string();
        let (Some(&at), Some(&class)) = (images.get(&id), classes.get(&annotation.category_id.to_string()))
        else {
            let what = "annotations left out, because their image or category is not listed";
            add(cases, what, &format!("image {id} in {name}"));
            continue;
        };
        let image = &file.images[at];
        let size = [image.width, image.height];
        let pixels = match annotation.bbox.as_deref() {
            Some(&[left, top, width, height]) => [left, top, left + width, top + height],
            _ => [0.0; 4],
        };
        let whole = Edges(std::array::from_fn(|edge| pixels[edge] / size[edge % 2]));
        let edges = whole.clipped();
        if !edges.is_valid() {
            let what = "boxes left out, because they are empty or outside their image";
            add(cases, what, &image.file_name);
            continue;
        }
        if (0..4).any(|edge| (whole.0[edge] - edges.0[edge]).abs() * size[edge % 2] > ROUNDING_PIXELS) {
            add(cases, "boxes clipped to their image", &image.file_name);
        }
        let mask = annotation
            .segmentation
            .as_ref()
            .and_then(|one| one.mask(edges, size));
        if has_masks && mask.is_none() {
            add(cases, "boxes without a usable mask", &image.file_name);
        }
        ensure!(
            all[at].len() < IMAGE_BOXES_MAX,
            "{} in {name} has more than the {IMAGE_BOXES_MAX} boxes allowed per image; cut it into tiles or leave it out",
            shown(&image.file_name)
        );
        let crowd = annotation.iscrowd == 1 || annotation.iscrowd == true;
        all[at].push(Instance {
            class,
            edges,
            crowd,
            mask,
        });
    }
    Ok(all)
}

/// Width and height of an image after it has been turned upright; `None` if its header cannot be read.
fn upright_size(path: &Path) -> Option<(u32, u32)> {
    let reader = ImageReader::open(path).ok()?.with_guessed_format().ok()?;
    let mut decoder = reader.into_decoder().ok()?;
    let (width, height) = decoder.dimensions();
    use Orientation::{Rotate90, Rotate90FlipH, Rotate270, Rotate270FlipH};
    Some(match decoder.orientation() {
        Ok(Rotate90 | Rotate270 | Rotate90FlipH | Rotate270FlipH) => (height, width),
        _ => (width, height),
    })
}

impl Pixels for Scenes {
    /// Images are scaled without cropping, so boxes need no change, provided that they refer to the upright image.
    fn load(&self, part: Part, index: u32, size: Size, channels: u16) -> Result<Loaded, String> {
        let loaded = self.files.load(part, index, size, channels)?;
        let ([stated_width, stated_height], _) = self.annotated[part as usize][index as usize];
        let differs = |&(width, height): &(u32, u32)| {
            (width as f32 / height as f32 * stated_height / stated_width - 1.0).abs() > RATIO_ERROR_MAX
        };
        match upright_size(self.files.path(part, index)).filter(differs) {
            None => Ok(loaded),
            Some((width, height)) => Err(format!(
                "its annotations are for {stated_width} x {stated_height} pixels, but the image is {width} x {height} \
                 after its EXIF rotation"
            )),
        }
    }

    fn jpeg(&self, part: Part, index: u32) -> Option<Vec<u8>> {
        self.files.jpeg(part, index)
    }

    fn content(&self, part: Part, index: u32) -> Option<Digest> {
        self.files.content(part, index)
    }

    fn sample(&self, part: Part, index: u32) -> Option<Digest> {
        self.files.sample(part, index)
    }

    fn instances(&self, part: Part, index: u32) -> Option<&[Instance]> {
        Some(&self.annotated[part as usize][index as usize].1)
    }
}

#[cfg(test)]
mod tests;
