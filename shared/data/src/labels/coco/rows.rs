//! Boxes in the rows of Parquet files with images, as the Hugging Face Hub stores them.

use super::boxes::are_surely_sides;
use super::fields::{Annotated, Annotation, Category, Id, Image, Number};
use super::{Sheet, size_of, source};
use crate::labels::index::Match;
use crate::labels::layout::Layout;
use crate::labels::numbering;
use crate::labels::samples::named;
use crate::labels::table::is_class_heading;
use crate::sources::blob::Place;
use crate::sources::containers::{BoxColumns, Rows};
use crate::sources::names::split_in;
use crate::sources::note::{Findings, shown};
use crate::sources::options::Options;
use crate::sources::scan::{Entry, Scan};
use crate::sources::source::{Part, Source};
use crate::sources::spellings::{Spellings, given_classes};
use anyhow::{Context, ensure};
use csv::StringRecord;
use imgcalc_program::printable;
use imgcalc_shared::dataset::INSTANCES_MAX;
use std::collections::BTreeSet;

/// A column with one class for each image wins over boxes, unless an option asks for those.
pub(in crate::labels) fn are_meant(files: &[(Entry, usize, Rows)], options: &Options) -> bool {
    let choice = &options.labels;
    let has_classes = |Rows { cells, .. }: &Rows| {
        (0..cells.headings.len()).any(|column| {
            (is_class_heading(&cells.key(column)) || cells.class_names[column].is_some())
                && !cells.column(column).any(|cell| cell.contains('|'))
        })
    };
    let are_wanted = choice.boxes || choice.corner_boxes.is_some();
    options.reads_boxes()
        && !choice.none
        && choice.class_level.is_none()
        && choice.files.is_empty()
        && choice.columns().next().is_none()
        && files
            .iter()
            .any(|(.., rows)| rows.boxes.is_some() && (are_wanted || !has_classes(rows)))
}

/// `positions` has the place in the scan of each image that the files refer to.
pub(in crate::labels) fn open(
    scan: &Scan,
    files: &[(Entry, usize, Rows)],
    positions: &[Match],
    layout: &Layout,
    options: &Options,
    findings: &mut Findings,
) -> anyhow::Result<Source> {
    let mut sheets = Vec::from(Part::ALL.map(|part| Sheet {
        name: format!("the rows {}", part.purpose()),
        part: Some(part),
        file: Annotated::default(),
        images: Vec::new(),
    }));
    let corner_boxes = options.labels.corner_boxes;
    let mut last_size = [1.0; 2];
    let mut spellings = Spellings::of(options);
    let mut stated = Vec::new();
    let mut used = BTreeSet::new();
    let mut sized = Vec::new();
    for (file, first, Rows { cells, boxes, .. }) in files {
        let Some(columns) = boxes else {
            findings.warnings.add(
                "Parquet files that are left out, because they have no boxes",
                &file.name,
            );
            continue;
        };
        if stated.is_empty() {
            stated.extend(columns.names.iter().flatten().map(printable));
            spellings.unify_list(&mut stated);
        }
        let sides = ["width", "height"].map(|heading| cells.named(heading));
        let splits = cells
            .named("split")
            .filter(|_| options.labels.split_column.is_none());
        findings.notes.add_once(
            "boxes are read from",
            &cells.titles([columns.boxes, columns.classes]),
        );
        for column in 0..cells.headings.len() {
            if !columns.contains(column) && ![sides[0], sides[1], splits, cells.files].contains(&Some(column))
            {
                findings
                    .notes
                    .add_once("columns that are not used", &cells.title(column));
            }
        }
        for (row, position) in cells.rows.iter().zip(&positions[*first..]) {
            let Some(at) = position.image() else { continue };
            let entry = &scan.images[at as usize];
            let part = match splits.map(|column| &row[column]).filter(|cell| !cell.is_empty()) {
                Some(cell) => Some(split_in(cell).with_context(|| {
                    format!(
                        "{} has the unknown split {:?}; --split-column none ignores it",
                        entry.name,
                        shown(cell)
                    )
                })?),
                None if layout.is_divided => layout.roles[at as usize].part,
                None => Some(Part::Main),
            };
            let Some(part) = part else {
                findings
                    .notes
                    .add("images left out, because they belong to no split", &entry.name);
                continue;
            };
            let id = Id::Number(at.into());
            let mut objects =
                annotations(row, columns, &id).with_context(|| format!("repair {}", entry.name))?;
            for object in &mut objects {
                if let Some(Id::Text(class)) = &mut object.category_id {
                    spellings.unify(class);
                }
            }
            let image = |size| Image::of_file(id.clone(), &entry.name, size);
            let given = sides.map(|column| row[column?].parse::<f32>().ok());
            let size = if given.contains(&None) && matches!(entry.blob.place, Place::Unread) {
                estimated_size(last_size, &objects, corner_boxes == Some(true))
            } else {
                last_size = size_of(&image(given), Some(entry));
                last_size
            };
            used.extend(objects.iter().flat_map(|one| &one.category_id).map(Id::to_string));
            sized.extend(objects.iter().filter_map(|one| Some((one.numbers()?, size))));
            ensure!(
                sized.len() <= INSTANCES_MAX,
                "it has more than the {INSTANCES_MAX} boxes allowed; import a subset"
            );
            let sheet = &mut sheets[part as usize];
            sheet.images.push(*position);
            sheet.file.images.push(image(size.map(Some)));
            sheet.file.annotations.extend(objects);
        }
    }
    ensure!(
        corner_boxes.is_some() || are_surely_sides(&sized),
        "its Parquet files do not say what the four numbers of a box are; give --box-format xywh for left, top, width and height, or \
         --box-format xyxy for two corners. Boxes that are given by their centres must be converted"
    );
    spellings.report(findings);
    let (ids, are_numbered) =
        numbering::classes(used.iter().map(String::as_str).collect(), &stated, options)?;
    if !are_numbered && options.continues.is_none() {
        numbering::note_changes(&ids, false, findings);
    }
    let classes = Vec::from_iter(named(&ids, &given_classes(options))?.iter().map(printable));
    ensure!(
        !classes.is_empty() && !classes.contains(&String::new()),
        "its Parquet files have no boxes, or a class without a name; --no-labels imports only the images"
    );
    sheets.retain(|sheet| !sheet.images.is_empty());
    for sheet in &mut sheets {
        sheet
            .file
            .categories
            .extend(ids.iter().zip(&classes).map(|(&id, name)| Category {
                id: Id::Text(id.into()),
                name: Id::Text(name.as_str().into()),
            }));
    }
    let classes = classes.iter().map(String::as_str).collect();
    Ok(Source {
        are_numbered,
        ..source(
            scan,
            sheets,
            classes,
            corner_boxes.or(Some(false)),
            options.continues.is_some(),
            options,
            findings,
        )?
    })
}

/// For an image that a dry run has not kept: the size of another, enlarged to hold its boxes.
fn estimated_size(other: [f32; 2], objects: &[Annotation], are_corners: bool) -> [f32; 2] {
    [0, 1].map(|axis| {
        let end = |numbers: [f32; 4]| numbers[axis + 2] + if are_corners { 0.0 } else { numbers[axis] };
        objects
            .iter()
            .filter_map(Annotation::numbers)
            .map(end)
            .fold(other[axis], f32::max)
    })
}

/// The id of a category is its name, if the file gives one.
fn annotations(row: &StringRecord, columns: &BoxColumns, image: &Id) -> anyhow::Result<Vec<Annotation>> {
    let list = |column: usize| Vec::from_iter(row[column].split_terminator('|'));
    let numbers: Result<Vec<Number>, _> = list(columns.boxes)
        .iter()
        .map(|text| text.parse().map(Number))
        .collect();
    let numbers = numbers.context("its boxes are not lists of numbers")?;
    let classes = list(columns.classes);
    let crowds = columns.crowds.map(list).unwrap_or_default();
    ensure!(
        numbers.len() == 4 * classes.len(),
        "it has {} classes and {} numbers for boxes, but each box needs one class and four numbers",
        classes.len(),
        numbers.len()
    );
    ensure!(
        crowds.is_empty() || crowds.len() == classes.len(),
        "only some of its boxes have `iscrowd`"
    );
    let annotation = |(at, class): (usize, &str)| {
        let name = match &columns.names {
            Some(names) => class
                .parse()
                .ok()
                .and_then(|label: usize| names.get(label))
                .map(printable),
            None => Some(printable(class)),
        };
        Annotation {
            image_id: image.clone(),
            category_id: name.map(|name| Id::Text(name.into())),
            bbox: Some(numbers[4 * at..][..4].into()),
            segmentation: None,
            iscrowd: crowds
                .get(at)
                .map(|flag| Number(["1", "true"].contains(flag).into())),
        }
    };
    Ok(classes.into_iter().enumerate().map(annotation).collect())
}
