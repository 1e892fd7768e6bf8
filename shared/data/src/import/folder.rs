//! Imports image files. Their classes and splits come from their folders or from a table.

use super::coco;
use super::layout::{self, FolderRole, Layout};
use super::loaded::Loaded;
use super::note::note;
use super::scan::{Found, Scan, look_alikes};
use super::source::{Candidate, Part, Pixels, Source};
use super::table::{self, Labels};
use crate::image_file;
use anyhow::{bail, ensure};
use imgcalc_shared::dataset::{CLASSES_MAX, Note, Skipped};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::format::Size;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

/// Maximum size of a sample, in bytes. Whole files are compared only if their samples are equal.
const SAMPLE_BYTES: u64 = 4096;

/// Split and class of an image, or why it is left out.
type Meaning = Result<(Part, String), String>;

/// Opens a folder. `written` is the folder of the base, which may be inside it.
pub(super) fn open(root: &Path, written: Option<&Path>) -> anyhow::Result<Source> {
    let scan = Scan::of(root, written)?;
    if scan.images.is_empty() {
        bail!("it holds neither images nor IDX files (train-images-idx3-ubyte and so on)");
    }
    ensure!(
        scan.images.len() <= u32::MAX as usize,
        "it holds more than {} files",
        u32::MAX
    );
    if let Some(source) = coco::open(root, &scan)? {
        return Ok(source);
    }
    let folders: BTreeSet<&str> = scan.images.iter().map(|file| folder_of(&file.name)).collect();
    let names: Vec<Vec<&str>> = folders.iter().map(|folder| names(folder)).collect();
    let layout = layout::of(&names);
    let roles: BTreeMap<&str, &FolderRole> = folders.into_iter().zip(&layout.roles).collect();

    let mut notes = Vec::new();
    let meanings = meanings(&scan, &roles, &mut notes)?;
    let classes: BTreeSet<&str> = meanings
        .iter()
        .flatten()
        .map(|(_, class)| class.as_str())
        .collect();
    let classes = in_order(classes);
    ensure!(
        classes.len() <= CLASSES_MAX,
        "it has {} classes, but at most {CLASSES_MAX} are allowed",
        classes.len()
    );
    notes.extend(note("classes whose names look alike", look_alikes(&classes)));
    notes.extend(assumptions(&scan, &layout, &meanings));

    let mut skipped = scan.skipped.clone();
    let in_class = |name: &&String| {
        roles
            .get(folder_of(name))
            .is_some_and(|role| role.class.is_some())
    };
    skipped.extend(scan.others.iter().filter(in_class).map(|name| Skipped {
        name: name.clone(),
        reason: "it is not an image".into(),
    }));
    let labels: BTreeMap<&str, u16> = classes.iter().copied().zip(0..).collect();
    let mut listing = Digest::of_value(&("folder", &classes));
    let (mut candidates, mut files) = <([Vec<Candidate>; 3], Files)>::default();
    for (file, meaning) in scan.images.iter().zip(&meanings) {
        let Found {
            name,
            path,
            bytes,
            changed,
        } = file;
        match meaning {
            Ok((part, class)) => {
                let label = labels[class.as_str()];
                let line = format!("{listing} {part:?} {label} {bytes} {changed} {name}");
                listing = Digest::of(line.as_bytes());
                candidates[*part as usize].push(Candidate {
                    name: name.clone(),
                    label,
                    bytes: *bytes,
                });
                files.0[*part as usize].push(path.clone());
            }
            Err(reason) => skipped.push(Skipped {
                name: name.clone(),
                reason: reason.clone(),
            }),
        }
    }
    ensure!(
        !candidates[Part::Main as usize].is_empty(),
        "it holds images to validate or test on, but none to train on"
    );
    Ok(Source {
        classes: classes.into_iter().map(String::from).collect(),
        skipped,
        notes,
        candidates,
        pixels: Box::new(files),
        size: Size {
            height: 256,
            width: 256,
        },
        grey: false,
        listing,
    })
}

/// Classes in the order of their labels: by name, or by number if all names are numbers. That way,
/// `10` comes after `9`, and folders named after labels keep those labels.
pub(super) fn in_order(classes: BTreeSet<&str>) -> Vec<&str> {
    let mut classes = Vec::from_iter(classes);
    let is_number = |name: &&str| name.bytes().all(|byte| byte.is_ascii_digit());
    if classes.iter().all(is_number) {
        // Compared by length first, so that numbers of any size are in the right order.
        classes.sort_by_key(|name| {
            let digits = name.trim_start_matches('0');
            (digits.len(), digits)
        });
    }
    classes
}

/// How the folders were interpreted, where a user may not expect it.
fn assumptions(scan: &Scan, layout: &Layout, meanings: &[Meaning]) -> Vec<Note> {
    let parts: BTreeSet<Part> = meanings.iter().flatten().map(|(part, _)| *part).collect();
    // A split folder may hold only unusable images, such as test images without classes.
    let used = |split: &&String| layout::split_of(split).is_some_and(|part| parts.contains(&part));
    let above = (!layout.above.is_empty()).then(|| layout.above.join("/"));
    // Folders inside a class folder are not classes, whether or not they hold images.
    let beside_classes = |folder: &&String| names(folder).len() <= layout.level + 1;
    let notes = [
        note("names with backslashes, read as folders", &scan.backslashes),
        note(
            "splits are taken from the folders",
            layout.splits.iter().filter(used),
        ),
        note("classes are the folders in", above),
        note("folders without images", scan.empty.iter().filter(beside_classes)),
    ];
    notes.into_iter().flatten().collect()
}

/// The split and class of each image: from its folder or, if there is at most one class folder, from a table.
fn meanings(
    scan: &Scan,
    roles: &BTreeMap<&str, &FolderRole>,
    notes: &mut Vec<Note>,
) -> anyhow::Result<Vec<Meaning>> {
    let role = |file: &Found| roles[folder_of(&file.name)];
    let in_split = |role: &FolderRole| {
        role.part
            .ok_or("its folder does not correspond to a split, but other folders do".to_string())
    };
    let by_folder = |file: &Found| -> Meaning {
        let role = role(file);
        let class = role.class.clone().ok_or("it is not in a class folder")?;
        Ok((in_split(role)?, class))
    };
    let meanings: Vec<Meaning> = scan.images.iter().map(by_folder).collect();
    let classes: BTreeSet<&str> = meanings
        .iter()
        .flatten()
        .map(|(_, class)| class.as_str())
        .collect();
    let tables = scan.tables.iter().map(|table| &table.name);
    if classes.len() > 1 {
        notes.extend(note(
            "tables that are not read, because the classes come from folders",
            tables,
        ));
        return Ok(meanings);
    }
    let images: Vec<_> = scan
        .images
        .iter()
        .map(|file| (file.name.as_str(), role(file).part))
        .collect();
    if let Some(labels) = table::labels(&scan.tables, &images)? {
        let Labels {
            classes,
            notes: found,
        } = labels;
        notes.extend(found);
        let by_table = |(file, label): (&Found, Result<table::Label, String>)| -> Meaning {
            let label = label?;
            Ok((label.part.map_or_else(|| in_split(role(file)), Ok)?, label.class))
        };
        return Ok(scan.images.iter().zip(classes).map(by_table).collect());
    }
    let unread = match tables.clone().next() {
        Some(table) => format!(" ({table} names none of them)"),
        None => String::new(),
    };
    let advice = "make a folder for each class, or write a table labels.csv with the columns file and class";
    match classes.first() {
        Some(class) => bail!(
            "all its images are in one class, {class:?}, so a net cannot learn anything{unread}; import the folder that \
             holds all class folders, {advice}"
        ),
        None => bail!("its images are not in class folders{unread}; {advice}"),
    }
}

/// Paths of the candidates, in order.
#[derive(Default)]
pub(super) struct Files(pub(super) [Vec<PathBuf>; 3]);

impl Files {
    fn read(&self, part: Part, index: u32) -> Result<Vec<u8>, String> {
        image_file::read(self.path(part, index))
    }

    pub(super) fn path(&self, part: Part, index: u32) -> &Path {
        &self.0[part as usize][index as usize]
    }
}

impl Pixels for Files {
    fn load(&self, part: Part, index: u32, size: Size, channels: u16) -> Result<Loaded, String> {
        Loaded::of_file(self.read(part, index)?, size, channels)
    }

    fn jpeg(&self, part: Part, index: u32) -> Option<Vec<u8>> {
        image_file::jpeg(self.read(part, index).ok()?)
    }

    fn content(&self, part: Part, index: u32) -> Option<Digest> {
        self.read(part, index).ok().map(|bytes| Digest::of(&bytes))
    }

    /// The middle of a file. Its start is often the same for all images from one camera.
    fn sample(&self, part: Part, index: u32) -> Option<Digest> {
        let file = File::open(self.path(part, index)).ok()?;
        let length = file.metadata().ok()?.len();
        let mut bytes = vec![0; SAMPLE_BYTES.min(length) as usize];
        let start = (length - bytes.len() as u64) / 2;
        file.read_exact_at(&mut bytes, start).ok()?;
        Some(Digest::of(&bytes))
    }
}

/// The folder part of a name; empty for a file in the root.
fn folder_of(name: &str) -> &str {
    name.rsplit_once('/').map_or("", |(folder, _)| folder)
}

/// The components of a folder's path.
fn names(folder: &str) -> Vec<&str> {
    folder.split('/').filter(|name| !name.is_empty()).collect()
}
