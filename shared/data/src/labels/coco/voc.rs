//! Pascal VOC's annotations (Everingham et al., 2010): an XML file for each image, and the lists of the splits in `ImageSets/Main`.

use super::per_image::{Labelling, Outline, Scene, listed_images, number, parse_all};
use crate::labels::index::Index;
use crate::sources::names::{folder_of, in_order, joined, last};
use crate::sources::note::{Findings, shown};
use crate::sources::options::Options;
use crate::sources::scan::{Entry, Scan};
use crate::sources::source::Part;
use crate::sources::spellings::Spellings;
use anyhow::ensure;
use imgcalc_program::printable;
use serde::Deserialize;
use std::collections::HashMap;

/// An image belongs to the first of these lists that names it.
const LISTS: [(&str, Part); 5] = [
    ("train.txt", Part::Main),
    ("val.txt", Part::Validation),
    ("valid.txt", Part::Validation),
    ("trainval.txt", Part::Main),
    ("test.txt", Part::Test),
];

/// Its `filename` and `path` are often out of date, and are not read.
#[derive(Deserialize)]
struct Document {
    #[serde(default)]
    size: Sides,
    #[serde(default)]
    object: Vec<Object>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Sides {
    width: String,
    height: String,
}

#[derive(Deserialize)]
struct Object {
    name: String,
    #[serde(default)]
    difficult: String,
    bndbox: Corners,
}

#[derive(Deserialize)]
struct Corners {
    xmin: Position,
    ymin: Position,
    xmax: Position,
    ymax: Position,
}

#[derive(Deserialize)]
#[serde(try_from = "String")]
struct Position(f32);

impl TryFrom<String> for Position {
    type Error = String;

    fn try_from(text: String) -> Result<Position, String> {
        number(&text)
            .map(Position)
            .ok_or_else(|| format!("the position {:?} is not a number", shown(&text)))
    }
}

pub(super) fn labelling(
    scan: &Scan,
    files: &[Option<&Entry>],
    index: &Index<'_>,
    options: &Options,
    findings: &mut Findings,
) -> anyhow::Result<Labelling> {
    ensure!(
        options.classes.is_empty(),
        "--classes does not apply, because its files name their classes"
    );
    let mut documents = parse_all(files, &scan.budget, document)?;
    let mut spellings = Spellings::of(options);
    for object in documents
        .iter_mut()
        .flatten()
        .flat_map(|document| &mut document.object)
    {
        spellings.unify(&mut object.name);
    }
    spellings.report(findings);
    let objects = || documents.iter().flatten().flat_map(|document| &document.object);
    let classes = in_order(objects().map(|object| &*object.name).collect());
    let labels: HashMap<&str, usize> = classes.iter().copied().zip(0..).collect();
    // VOC counts pixels from 1, but many programs that write its files count from 0.
    let first_pixel =
        f32::from(objects().all(|object| object.bndbox.xmin.0.min(object.bndbox.ymin.0) >= 1.0));
    let outline = |object: &Object| {
        let Corners {
            xmin,
            ymin,
            xmax,
            ymax,
        } = &object.bndbox;
        // A box around one point is a stray click, and stays empty.
        let shift = if xmin.0 < xmax.0 && ymin.0 < ymax.0 {
            first_pixel
        } else {
            0.0
        };
        Outline {
            class: labels[&*object.name],
            corners: vec![xmin.0 - shift, ymin.0 - shift, xmax.0, ymax.0],
            is_ignored: matches!(object.difficult.trim(), "1" | "true" | "True"),
        }
    };
    let scene = |document: &Document| Scene {
        size: [number(&document.size.width), number(&document.size.height)],
        objects: document.object.iter().map(outline).collect(),
    };
    let scenes: Vec<Option<Scene>> = documents
        .iter()
        .map(|document| document.as_ref().map(scene))
        .collect();
    for (image, scene) in scan.images.iter().zip(&scenes) {
        let difficult = scene
            .iter()
            .flat_map(|scene| &scene.objects)
            .filter(|object| object.is_ignored);
        findings.notes.add_all(
            "difficult objects, on which a detection is neither right nor wrong",
            difficult.map(|_| &image.name),
        );
    }
    Ok(Labelling {
        classes: classes.into_iter().map(String::from).collect(),
        scenes,
        parts: parts(scan, index, findings)?,
    })
}

fn document(text: &str) -> anyhow::Result<Document> {
    let mut document: Document =
        quick_xml::de::from_str(text).map_err(|error| anyhow::anyhow!(shown(&error.to_string())))?;
    for object in &mut document.object {
        object.name = printable(object.name.trim());
        ensure!(!object.name.is_empty(), "an object has no name");
    }
    Ok(document)
}

fn parts(scan: &Scan, index: &Index<'_>, findings: &mut Findings) -> anyhow::Result<Vec<Option<Part>>> {
    let mut parts = vec![None; scan.images.len()];
    for (name, part) in LISTS {
        for list in scan.texts.iter().filter(|file| last(&file.name) == name) {
            let folder = folder_of(list.path());
            // The other folders in `ImageSets` are for other tasks.
            let (root, "" | "/Main") = folder.split_once("ImageSets").unwrap_or((folder, "")) else {
                continue;
            };
            findings.notes.add("splits are read from", &list.name);
            for image in listed_images(list, &joined([root, "JPEGImages"]), scan, index, findings)? {
                parts[image].get_or_insert(part);
            }
        }
    }
    Ok(parts)
}
