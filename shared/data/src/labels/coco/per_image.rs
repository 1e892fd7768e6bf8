//! Datasets with one label file for each image, which has the image's name: YOLO's and Pascal VOC's.

use super::fields::{Annotated, Annotation, Category, Id, Image, Number};
use super::segmentation::Segmentation;
use super::{Sheet, size_of, source, voc, yolo};
use crate::labels::index::{Index, Match, Scope};
use crate::sources::budget::Budget;
use crate::sources::classes::ordered;
use crate::sources::names::{ends_in, folded, folder_of, last, split_in, without_extension};
use crate::sources::note::Findings;
use crate::sources::options::Options;
use crate::sources::scan::{Entry, Scan};
use crate::sources::source::{Part, Source};
use crate::sources::text;
use anyhow::{Context, ensure};
use imgcalc_shared::dataset::INSTANCES_MAX;
use rayon::prelude::*;
use std::collections::HashMap;

/// Maximum size of a label file, and of a list of images, in bytes.
pub(super) const FILE_BYTES_MAX: u64 = 4 << 20;
const LIST_BYTES_MAX: u64 = 1 << 30;
/// Number of label files that are read to recognise their form.
const TRIED: usize = 32;
/// Folders that tell images from labels. The paths of both are otherwise the same.
const ROLES: [&str; 11] = [
    "images",
    "image",
    "imgs",
    "img",
    "jpegimages",
    "pngimages",
    "labels",
    "label",
    "annotations",
    "annotation",
    "xmls",
];

/// The context of every error about label files whose form is known.
#[derive(Debug, thiserror::Error)]
#[error("its boxes are in the form of {0}")]
pub(super) struct BadLabels(&'static str);

pub(in crate::labels) struct PerImage {
    is_voc: bool,
    /// By [`key`].
    files: HashMap<String, Entry>,
}

/// What the files of either form say. The lists follow the images of the scan.
pub(super) struct Labelling {
    pub(super) classes: Vec<String>,
    /// `None` for an image without a label file.
    pub(super) scenes: Vec<Option<Scene>>,
    /// `None` for an image that no list of a split names.
    pub(super) parts: Vec<Option<Part>>,
}

#[derive(Default)]
pub(super) struct Scene {
    /// Width and height, if they are stated.
    pub(super) size: [Option<f32>; 2],
    pub(super) objects: Vec<Outline>,
}

/// Positions are pixels in Pascal VOC, and shares of the image in YOLO.
pub(super) struct Outline {
    pub(super) class: usize,
    /// The x and y of two opposite corners of a box, or of all corners of a polygon.
    pub(super) corners: Vec<f32>,
    pub(super) is_ignored: bool,
}

impl PerImage {
    pub(in crate::labels) fn recognise(scan: &Scan) -> Option<PerImage> {
        let of_form = |is_voc: bool, files: &[Entry], extension: &str, has_boxes: fn(&str) -> bool| {
            let files = files.iter().filter(|file| ends_in(&file.name, &[extension]));
            let labels = PerImage {
                is_voc,
                files: files.map(|file| (key(file), file.clone())).collect(),
            };
            if labels.files.is_empty() {
                return None;
            }
            let used: Vec<&Entry> = labels
                .of_images(scan)
                .into_iter()
                .flatten()
                .filter(|file| file.blob.bytes > 0)
                .collect();
            let mut tried = used.iter().step_by(used.len().div_ceil(TRIED).max(1));
            tried
                .any(|file| read(file, &Budget::default()).is_ok_and(|text| has_boxes(&text)))
                .then_some(labels)
        };
        of_form(false, &scan.texts, "txt", yolo::has_boxes)
            .filter(|_| yolo::has_settings(scan))
            .or_else(|| of_form(true, &scan.other_files, "xml", |text| text.contains("<bndbox")))
            .or_else(|| of_form(false, &scan.texts, "txt", yolo::has_boxes))
    }

    pub(in crate::labels) fn is_voc(&self) -> bool {
        self.is_voc
    }

    /// Datasets for classification often come with boxes too. Their classes win, unless the layout is that of a detector's.
    pub(in crate::labels) fn are_meant(
        &self,
        scan: &Scan,
        has_class_folders: bool,
        findings: &mut Findings,
    ) -> bool {
        let is_usual = if self.is_voc {
            scan.images
                .iter()
                .any(|image| last(folder_of(image.path())) == "JPEGImages")
        } else {
            yolo::has_settings(scan)
        };
        let is_table =
            |file: &Entry| !ends_in(&file.name, &["txt", "json"]) || last(&file.name) == "list.txt";
        let are_meant = is_usual || !(has_class_folders || scan.texts.iter().any(is_table));
        if !are_meant {
            findings.warnings.add_all(
                "files with boxes that are not read, because folders or tables may give classes; --boxes reads them, for detection",
                self.of_images(scan).into_iter().flatten().map(|file| &file.name),
            );
        }
        are_meant
    }

    pub(in crate::labels) fn open(
        &self,
        scan: &Scan,
        index: &Index<'_>,
        options: &Options,
        findings: &mut Findings,
    ) -> anyhow::Result<Source> {
        let form = if self.is_voc { "Pascal VOC" } else { "YOLO" };
        findings
            .notes
            .add("boxes are read from", format!("label files of {form}"));
        self.source(scan, index, options, findings)
            .context(BadLabels(form))
    }

    fn of_images(&self, scan: &Scan) -> Vec<Option<&Entry>> {
        scan.images
            .iter()
            .map(|image| self.files.get(&key(image)))
            .collect()
    }

    fn source(
        &self,
        scan: &Scan,
        index: &Index<'_>,
        options: &Options,
        findings: &mut Findings,
    ) -> anyhow::Result<Source> {
        let files = self.of_images(scan);
        self.note_orphans(&files, findings);
        let labelling = if self.is_voc {
            voc::labelling
        } else {
            yolo::labelling
        };
        let Labelling {
            classes,
            mut scenes,
            parts,
        } = labelling(scan, &files, index, options, findings)?;
        let count: usize = scenes.iter().flatten().map(|scene| scene.objects.len()).sum();
        ensure!(
            count <= INSTANCES_MAX,
            "it has {count} boxes, but at most {INSTANCES_MAX} are allowed; import a subset"
        );

        let has_lists = parts.contains(&Some(Part::Main));
        let mut members = <[Vec<usize>; 3]>::default();
        for (at, image) in scan.images.iter().enumerate() {
            let of_folder = || {
                folder_of(image.path())
                    .rsplit('/')
                    .find_map(split_in)
                    .or(image.part)
                    .filter(|&part| !has_lists || part != Part::Main)
            };
            match parts[at].or_else(of_folder) {
                _ if scenes[at].is_none() => {}
                None if has_lists => findings
                    .notes
                    .add("images left out, because no split lists them", &image.name),
                part => members[part.unwrap_or(Part::Main) as usize].push(at),
            }
        }
        let mut sheets = Vec::new();
        for (part, members) in Part::ALL
            .into_iter()
            .zip(members)
            .filter(|(_, members)| !members.is_empty())
        {
            let own: Vec<Scene> = members.iter().filter_map(|&at| scenes[at].take()).collect();
            let translated = members
                .par_iter()
                .zip(own)
                .map(|(&at, scene)| self.translated(at, &scan.images[at], scene));
            let (images, annotations): (Vec<_>, Vec<_>) = translated.unzip();
            let categories = (0..).zip(&classes).map(|(id, name)| Category {
                id: Id::Number(id),
                name: Id::Text(name.as_str().into()),
            });
            sheets.push(Sheet {
                name: format!("the labels {}", part.purpose()),
                part: Some(part),
                file: Annotated {
                    images,
                    annotations: annotations.into_iter().flatten().collect(),
                    categories: categories.collect(),
                },
                images: members.into_iter().map(|at| Match::Image(at as u32)).collect(),
            });
        }
        let classes = ordered(
            classes.iter().map(String::as_str).collect(),
            &options.labels.order,
        )?;
        Ok(Source {
            are_numbered: !self.is_voc || !options.labels.order.is_empty(),
            ..source(scan, sheets, classes, Some(true), false, options, findings)?
        })
    }

    fn note_orphans(&self, used: &[Option<&Entry>], findings: &mut Findings) {
        let used: std::collections::HashSet<&str> = used
            .iter()
            .flatten()
            .flat_map(|file| [&*file.name, folder_of(&file.name)])
            .collect();
        let names = self.files.values().map(|file| &*file.name);
        let mut orphans: Vec<&str> = names
            .filter(|name| {
                !used.contains(name) && used.contains(folder_of(name)) && last(name) != "classes.txt"
            })
            .collect();
        orphans.sort_unstable();
        findings
            .notes
            .add_all("label files without an image of their name", orphans);
    }

    /// An image and its objects as a COCO file has them, with two corners for each box.
    fn translated(&self, at: usize, file: &Entry, scene: Scene) -> (Image, Vec<Annotation>) {
        let id = Id::Number(at as i64);
        let image = |size| Image::of_file(id.clone(), &file.name, size);
        let size = size_of(&image(scene.size), Some(file));
        let unit = if self.is_voc { [1.0; 2] } else { size };
        let annotation = |Outline {
                              class,
                              corners,
                              is_ignored,
                          }| {
            let corners: Vec<f32> = corners
                .iter()
                .zip(unit.iter().cycle())
                .map(|(position, unit)| position * unit)
                .collect();
            let is_box = corners.len() == 4;
            Annotation {
                image_id: id.clone(),
                category_id: Some(Id::Number(class as i64)),
                bbox: is_box.then(|| corners.iter().copied().map(Number).collect()),
                segmentation: (!is_box).then(|| Segmentation::Polygons(vec![corners])),
                iscrowd: Some(Number(is_ignored.into())),
            }
        };
        (
            image(size.map(Some)),
            scene.objects.into_iter().map(annotation).collect(),
        )
    }
}

/// What the paths of an image and of its labels have in common.
pub(super) fn key(file: &Entry) -> String {
    let path = folded(without_extension(file.path()));
    let folders = folder_of(&path)
        .split('/')
        .filter(|folder| !folder.is_empty() && !ROLES.contains(folder));
    folders.chain([last(&path)]).collect::<Vec<_>>().join("/")
}

pub(super) fn read(file: &Entry, budget: &Budget) -> anyhow::Result<String> {
    Ok(text::read(file, FILE_BYTES_MAX, budget)?.0)
}

/// Parses each file. Of several errors, the first file's is returned.
pub(super) fn parse_all<T: Send>(
    files: &[Option<&Entry>],
    budget: &Budget,
    parse: impl Fn(&str) -> anyhow::Result<T> + Sync,
) -> anyhow::Result<Vec<Option<T>>> {
    let one = |file: &Entry| parse(&read(file, budget)?).with_context(|| format!("repair {}", file.name));
    let all: Vec<_> = files.par_iter().map(|file| file.map(one).transpose()).collect();
    all.into_iter().collect()
}

/// The images that a file names, one in each line, as seen from `folder`.
pub(super) fn listed_images(
    list: &Entry,
    folder: &str,
    scan: &Scan,
    index: &Index<'_>,
    findings: &mut Findings,
) -> anyhow::Result<Vec<usize>> {
    let (text, _) = text::read(list, LIST_BYTES_MAX, &scan.budget)?;
    let mut images = Vec::new();
    for name in lines(&text).filter(|name| !name.is_empty()) {
        match index.find(name, Scope { folder, part: None }).image() {
            Some(image) => images.push(image as usize),
            None => findings
                .warnings
                .add("names in the lists of splits that fit no image, or several", name),
        }
    }
    Ok(images)
}

/// Trimmed lines, whichever system has ended them.
pub(super) fn lines(text: &str) -> impl Iterator<Item = &str> {
    text.lines()
        .flat_map(|line| line.trim().split('\r'))
        .map(str::trim)
}

/// A finite number. Some programs write it with the decimal comma of their user's language.
pub(super) fn number(text: &str) -> Option<f32> {
    text.trim()
        .replace(',', ".")
        .parse()
        .ok()
        .filter(|number: &f32| number.is_finite())
}
