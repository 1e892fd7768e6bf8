//! Imports images with annotations in COCO format (<https://cocodataset.org/#format-data>): boxes, and masks as
//! polygons or run lengths. YOLO's and Pascal VOC's labels are first translated to that format.

mod boxes;
mod fields;
mod files;
pub mod moved;
mod others;
mod per_image;
pub(super) mod rows;
mod segmentation;
mod voc;
pub(super) mod yaml;
mod yolo;

pub(super) use others::{other_form, suspects};
pub(super) use per_image::PerImage;

use super::index::{Index, Match, Scope};
use crate::files::mapping::{have_same_proportions, sides};
use crate::sources::classes::ordered;
use crate::sources::loaded::Loaded;
use crate::sources::names::{folder_of, in_order, joined, last, split_in, without_extension};
use crate::sources::note::{Findings, shown};
use crate::sources::options::Options;
use crate::sources::scan::{Entry, Scan};
use crate::sources::source::{Candidate, Files, Part, Pixels, Shape, Source};
use crate::sources::spellings::Spellings;
use anyhow::{bail, ensure};
use boxes::{Object, Rules};
use fields::{Annotated, Annotation, Category, Image};
use imgcalc_program::printable;
use imgcalc_shared::dataset::{CLASSES_MAX, Skipped};
use imgcalc_shared::detection::Instance;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::fit::Fit;
use imgcalc_shared::format::Size;
use rayon::prelude::*;
use std::collections::{BTreeSet, HashMap};

/// The candidates of an import with their annotations.
#[derive(Default)]
struct Scenes {
    files: Files,
    /// Width and height that the annotations refer to, and the objects.
    annotated: [Vec<([f32; 2], Vec<Object>)>; 3],
}

/// The annotations of one split, or of all images.
struct Sheet {
    /// What messages call it.
    name: String,
    part: Option<Part>,
    file: Annotated,
    /// The file of each of its images.
    images: Vec<Match>,
}

/// Opens a source with annotation files; `None` if none of them has a box or a mask.
pub(super) fn open<'a>(
    scan: &'a Scan,
    index: &dyn Fn() -> &'a Index<'a>,
    options: &Options,
    findings: &mut Findings,
) -> anyhow::Result<Option<Source>> {
    let files = files::read(scan, !options.labels.files.is_empty(), findings)?;
    if files.is_empty() {
        return Ok(None);
    }
    ensure!(
        options.classes.is_empty(),
        "--classes does not apply to COCO files, which name their categories"
    );
    let paths = HashMap::from_iter(scan.images.iter().map(Entry::path).zip(0..));
    let (mut found, mut missing) = (Vec::new(), None);
    for (entry, file) in files {
        let images = Vec::from_iter(file.images.iter().map(|image| find(entry, image, &paths, index)));
        if images.iter().any(|image| *image != Match::Missing) {
            found.push((entry, file, images));
            continue;
        }
        findings
            .notes
            .add("annotation files whose images are missing", &entry.name);
        missing = missing.or(Some((
            &entry.name,
            file.images.first().map_or("".into(), |image| shown(image.name())),
        )));
    }
    if let (Some((name, image)), []) = (missing, &found[..]) {
        ensure!(
            !image.is_empty(),
            "the images in {name} lack the field `file_name`; add it, or rename the field that has their paths"
        );
        bail!(
            "none of the images listed in {name} was found: there is no {image:?}, but there is {}, for example",
            scan.images[0].name
        );
    }
    // A file with all images often lies beside those of the splits, which must win.
    let divided = BTreeSet::from_iter(
        found
            .iter()
            .filter(|(entry, ..)| part_of(entry).is_some())
            .flat_map(|(.., images)| images)
            .filter_map(|found| found.image()),
    );
    let is_divided = |image: u32| divided.contains(&image);
    let whole = found.extract_if(.., |(entry, _, images)| {
        part_of(entry).is_none()
            && !divided.is_empty()
            && images.iter().filter_map(|found| found.image()).all(is_divided)
    });
    findings.notes.add_all(
        "annotation files that are not read, because those of the splits have their images",
        whole.map(|(entry, ..)| &entry.name),
    );
    found.sort_by_key(|(entry, ..)| part_of(entry).is_none());
    findings
        .notes
        .add_all("boxes are read from", found.iter().map(|(entry, ..)| &entry.name));
    let mut spellings = Spellings::of(options);
    for (_, file, _) in &mut found {
        spellings.declare(file.categories.iter().map(class_name));
        for category in &mut file.categories {
            if let fields::Id::Text(name) = &mut category.name {
                spellings.unify(name);
            }
        }
    }
    spellings.report(findings);
    let names = BTreeSet::from_iter(
        found
            .iter()
            .flat_map(|(_, file, _)| &file.categories)
            .map(class_name),
    );
    let classes = ordered(
        in_order(names.iter().map(String::as_str).collect()),
        &options.labels.order,
    )?;
    let are_numbered = !options.labels.order.is_empty();
    let moved = found
        .iter()
        .take(1)
        .flat_map(|(_, file, _)| &file.categories)
        .map(class_name)
        .zip(&classes)
        .filter(|(stated, own)| !are_numbered && stated != *own);
    findings.notes.add_all(
        "categories that change places, because labels go by name (--class-order sets them)",
        moved.map(|(stated, _)| stated),
    );
    let sheets = found.into_iter().map(|(entry, file, images)| Sheet {
        name: entry.name.clone(),
        part: part_of(entry),
        file,
        images,
    });
    let source = source(
        scan,
        sheets.collect(),
        classes,
        options.labels.corner_boxes,
        false,
        options,
        findings,
    )?;
    Ok(Some(Source {
        are_numbered,
        ..source
    }))
}

/// A shard keeps its split even if it has only one, and needs no training images.
fn source(
    scan: &Scan,
    found: Vec<Sheet>,
    classes: Vec<&str>,
    corner_boxes: Option<bool>,
    is_shard: bool,
    options: &Options,
    findings: &mut Findings,
) -> anyhow::Result<Source> {
    ensure!(
        classes.len() <= CLASSES_MAX,
        "it has {} categories, but at most {CLASSES_MAX} are allowed",
        classes.len()
    );
    let rules = Rules {
        labels: classes.iter().copied().zip(0..).collect(),
        has_masks: found
            .iter()
            .flat_map(|sheet| &sheet.file.annotations)
            .any(Annotation::has_mask),
        corner_boxes,
    };

    let training = found.iter().find(|sheet| sheet.part == Some(Part::Main));
    if let Some(sheet) = training.filter(|_| options.pools_splits() && found.len() > 1) {
        findings.warnings.add(super::unlabelled::POOLED, &sheet.name);
    }
    let first = found.iter().map(|sheet| sheet.part.unwrap_or(Part::Main)).min();
    let for_learning = first.filter(|_| options.keeps_splits);
    let mut listing = Digest::of_value(&("coco", &classes));
    let (mut candidates, mut scenes) = <([Vec<Candidate>; 3], Scenes)>::default();
    let (mut skipped, mut used, is_alone) = (
        scan.skipped.clone(),
        vec![false; scan.images.len()],
        found.len() == 1 && !is_shard,
    );
    for Sheet {
        name,
        part,
        mut file,
        images,
    } in found
    {
        let part = part
            .filter(|_| !is_alone && !options.pools_splits() && part != for_learning)
            .unwrap_or(Part::Main);
        let size = |(image, found): (&Image, &Match)| {
            size_of(image, found.image().map(|found| &scan.images[found as usize]))
        };
        let sizes: Vec<[f32; 2]> = file.images.par_iter().zip(&images).map(size).collect();
        let objects = boxes::objects(&name, &mut file, &sizes, &rules, findings)?;
        let mut frequencies = vec![0_usize; classes.len()];
        objects
            .iter()
            .flatten()
            .for_each(|object| frequencies[usize::from(object.class)] += 1);
        for (((image, found), size), objects) in file.images.iter().zip(images).zip(sizes).zip(objects) {
            let found = match found {
                Match::Image(at) if !std::mem::replace(&mut used[at as usize], true) => {
                    Ok(&scan.images[at as usize])
                }
                Match::Image(_) => Err(format!(
                    "it is listed more than once; this entry in {name} is ignored"
                )),
                Match::Ambiguous(_) => Err(format!(
                    "its name in {name} fits several images; write its folder too"
                )),
                Match::Missing => Err(format!("it is listed in {name}, but was not found")),
            };
            let found = match found {
                Ok(found) => found,
                Err(reason) => {
                    skipped.push(Skipped {
                        name: shown(image.name()),
                        reason,
                    });
                    continue;
                }
            };
            if objects.is_empty() {
                findings
                    .notes
                    .add("images without boxes, kept as background", &found.name);
            }
            // Dividing the images by their rarest class gives every split a share of each class.
            let present = objects.iter().map(|object| object.class);
            let label = present
                .min_by_key(|&class| frequencies[usize::from(class)])
                .unwrap_or(0);
            let (name, bytes) = (found.name.clone(), found.blob.bytes);
            listing = Digest::of(
                format!(
                    "{listing} {part:?} {label} {:?} {name}",
                    (bytes, found.changed, size, Digest::of_value(&objects))
                )
                .as_bytes(),
            );
            candidates[part as usize].push(Candidate {
                name,
                label,
                bytes,
                group: None,
            });
            scenes.files.0[part as usize].push(found.blob.clone());
            scenes.annotated[part as usize].push((size, objects));
        }
    }
    if candidates[Part::Main as usize].is_empty() && !is_shard {
        let first = skipped
            .last()
            .map_or(String::new(), |one| format!(" ({}: {})", one.name, one.reason));
        bail!("it has no annotated images to train on{first}");
    }
    let unnamed = scan.images.iter().zip(used).filter(|(_, used)| !used);
    skipped.extend(unnamed.map(|(file, _)| Skipped {
        name: file.name.clone(),
        reason: "it is not listed in any annotation file".into(),
    }));
    let tables = scan
        .texts
        .iter()
        .map(|text| &text.name)
        .filter(|name| crate::sources::names::ends_in(name, &["csv", "tsv", "jsonl"]));
    findings.notes.add_all(
        "tables that are not read, because there are boxes; --labels chooses one",
        tables,
    );
    let classes = classes.into_iter().map(String::from).collect();
    Ok(Source::of_files(
        scan,
        classes,
        candidates,
        Box::new(scenes),
        skipped,
        listing,
    ))
}

fn class_name(category: &Category) -> String {
    let name = Some(category.name.to_string()).filter(|name| !name.is_empty());
    printable(name.unwrap_or_else(|| category.id.to_string()))
}

/// The split that the last fitting part of the path of an annotation file stands for.
fn part_of(file: &Entry) -> Option<Part> {
    file.path()
        .rsplit(|c: char| !c.is_alphanumeric())
        .find_map(split_in)
        .or(file.part)
}

/// Looks for an image next to its annotation file, in a folder named after it, such as `train2017` for
/// `annotations/instances_train2017.json`, and then by the end of its path.
fn find<'a>(
    file: &Entry,
    image: &Image,
    paths: &HashMap<&str, u32>,
    index: &dyn Fn() -> &'a Index<'a>,
) -> Match {
    let folder = folder_of(file.path());
    let (above, split) = (
        folder_of(folder),
        without_extension(last(file.path())).trim_start_matches("instances_"),
    );
    let name = printable(image.name().replace('\\', "/"));
    let folders = [
        [folder, "", ""],
        [above, split, ""],
        [above, "images", split],
        [folder, "images", ""],
        [above, "images", ""],
        [above, "", ""],
    ];
    let usual = folders
        .into_iter()
        .find_map(|folders| paths.get(&*joined(folders.into_iter().chain([&*name]))));
    usual.map_or_else(
        || {
            index().find(
                &name,
                Scope {
                    folder,
                    part: part_of(file),
                },
            )
        },
        |&image| Match::Image(image),
    )
}

/// The width and height that the annotations of an image refer to. If they do not say, its file does.
fn size_of(image: &Image, file: Option<&Entry>) -> [f32; 2] {
    let stated = [image.width, image.height].map(|side| side.map_or(0.0, |side| side.0));

    if stated.iter().all(|side| (1.0..1e6).contains(side)) {
        return stated;
    }
    file.and_then(Entry::image_size)
        .map_or([1e6; 2], |own| [own.width, own.height].map(|side| side as f32))
}

impl Pixels for Scenes {
    fn load(&self, part: Part, index: u32, shape: Shape) -> Result<Loaded, String> {
        let loaded = self.files.load(part, index, shape)?;
        self.check_size(part, index, loaded.source_size).map(|()| loaded)
    }

    fn check_size(&self, part: Part, index: u32, size: Size) -> Result<(), String> {
        let (stated @ [stated_width, stated_height], _) = self.annotated[part as usize][index as usize];
        let Size { height, width } = size;
        if !have_same_proportions(sides(size), stated.map(f64::from)) {
            return Err(format!(
                "its annotations are for {stated_width} x {stated_height} pixels, but the image is {width} x {height} after its EXIF \
                 rotation"
            ));
        }
        Ok(())
    }

    fn is_readable(&self, part: Part, index: u32) -> bool {
        self.files.is_readable(part, index)
    }

    fn file(&self, part: Part, index: u32) -> Option<Vec<u8>> {
        self.files.file(part, index)
    }

    fn content(&self, part: Part, index: u32) -> Option<Digest> {
        self.files.content(part, index)
    }

    fn sample(&self, part: Part, index: u32) -> Option<Digest> {
        self.files.sample(part, index)
    }

    fn instances(&self, part: Part, index: u32, size: Size, fit: Fit) -> Option<(Vec<Instance>, usize)> {
        let (stated, objects) = &self.annotated[part as usize][index as usize];
        let [width, height] = stated.map(|side| side.round() as u32);
        let from = Size { height, width };
        let mut instances = Vec::with_capacity(objects.len());
        instances.extend(
            objects
                .iter()
                .filter_map(|object| object.placed(fit.placement(from, size), from, size)),
        );
        let lost = objects.len() - instances.len();
        Some((instances, lost))
    }
}

#[cfg(test)]
mod tests;
