//! Turns the files of a source into one list of samples. Their classes and splits come from folders, from tables, or from both.

use super::coco::PerImage;
use super::index::{Index, Match};
use super::layout::{self, Layout};
use super::masks::{self, Evidence};
use super::table::{Listing, Table, take_sidecars};
use super::unlabelled::{annotated_splits, learn_on_first_split, pool, unlabelled};
use super::weigh::{Meaning, weigh};
use super::{coco, doubts, numbering};
use crate::sources::containers::Rows;
use crate::sources::names::{components, ends_in, folder_of, is_number, is_prose, look_alikes};
use crate::sources::note::{Findings, listed};
use crate::sources::options::{Labels, Options};
use crate::sources::scan::{Entry, Scan};
use crate::sources::source::{Candidate, Files, Part, Source};
use crate::sources::spellings::{Spellings, given_classes};
use crate::sources::unread;
use anyhow::{bail, ensure};
use imgcalc_shared::dataset::Skipped;
use imgcalc_shared::digest::Digest;
use std::collections::{BTreeMap, BTreeSet, HashSet};

/// Maximum number of files that are tried as tables. Tiny ImageNet has one in each class folder.
const TABLES_MAX: usize = 10_000;

/// `rows` are those of the Parquet files whose images are in the scan.
pub(super) fn open(
    mut scan: Scan,
    rows: Vec<(Entry, usize, Rows)>,
    options: &Options,
    findings: &mut Findings,
) -> anyhow::Result<Source> {
    let choice = &options.labels;
    let may_have_boxes =
        options.reads_boxes() && !choice.none && choice.class_level.is_none() && !choice.names_a_table();
    let per_image = may_have_boxes.then(|| PerImage::recognise(&scan)).flatten();
    if !per_image.as_ref().is_some_and(PerImage::is_voc) {
        unread::note(&scan.others, &mut findings.notes);
    }
    let positions = leave_out_masks(&mut scan, choice, findings);
    let (rows, plain): (Vec<_>, Vec<_>) = rows.into_iter().partition(|(.., rows)| rows.has_images);
    scan.texts.extend(plain.into_iter().map(|(file, ..)| file));
    let (parquet, unopened) = std::mem::take(&mut scan.containers)
        .into_iter()
        .partition(|file| ends_in(&file.name, &["parquet", "pq"]));
    scan.containers = unopened;
    scan.texts.extend::<Vec<Entry>>(parquet);
    let names = scan.containers.iter().map(|file| &file.name);
    findings.warnings.add_all(unread::ARCHIVES, names);
    findings.notes.add_all(unread::HIDDEN, &scan.overlooked);
    ensure!(
        !scan.images.is_empty(),
        "it holds no images: neither image files, nor zip, tar or Parquet files with images, nor IDX files"
    );
    let mut layout = layout::of_images(&scan.images, choice.class_level);
    if options.ignores_training_folders && layout.is_divided {
        for role in layout
            .roles
            .iter_mut()
            .filter(|role| role.part == Some(Part::Main))
        {
            role.part = None;
            role.class = None;
        }
    }
    if choice.classes_in_names {
        for (role, image) in layout.roles.iter_mut().zip(&scan.images) {
            role.class = layout::class_in_name(image.path()).map(Into::into);
        }
    }
    if coco::rows::are_meant(&rows, options) {
        return coco::rows::open(&scan, &rows, &positions, &layout, options, findings);
    }
    let mut spellings = Spellings::of(options);
    if !choice.none {
        spellings.declare(layout.classes().into_keys());
        for class in layout.roles.iter_mut().filter_map(|role| role.class.as_mut()) {
            spellings.unify(class);
        }
    }
    let has_class_folders = || {
        let known = layout.classes();
        known.len() > 1 && doubts::about_folders(&known).is_none()
    };
    let per_image =
        per_image.filter(|labels| choice.boxes || labels.are_meant(&scan, has_class_folders(), findings));
    ensure!(
        per_image.is_some() || !choice.boxes || options.originals,
        "--boxes: no image has a label file of YOLO or Pascal VOC with its own name, or a row in Parquet with boxes and their classes"
    );
    let mut tables = Table::of_rows(rows, |image| positions[image]);
    let seeks_splits = options.wants_only_splits()
        && choice.split_column.is_none()
        && (!layout.is_divided || !choice.files.is_empty());
    if choice.none && choice.columns().next().is_none() && !seeks_splits {
        tables.clear();
        scan.texts.clear();
    } else if !choice.files.is_empty() {
        tables.clear();
        choose_texts(&mut scan, choice)?;
    }
    let annotated = (seeks_splits && choice.columns().next().is_none())
        .then(|| annotated_splits(&scan, options, findings))
        .flatten();
    if choice.files.is_empty() && per_image.is_none() && annotated.is_none() {
        tables.extend(take_sidecars(&mut scan, choice, findings)?);
    }
    let parts = Vec::from_iter(
        layout
            .roles
            .iter()
            .map(|role| role.part.filter(|_| layout.is_divided)),
    );
    let index = std::cell::LazyCell::new(|| Index::new(&scan.images, &parts));
    if options.reads_boxes()
        && choice.class_level.is_none()
        && choice.columns().next().is_none()
        && let Some(source) = coco::open(&scan, &|| &*index, options, findings)?
    {
        return Ok(source);
    }
    if let Some(labels) = per_image {
        return labels.open(&scan, &index, options, findings);
    }
    let listing = if let Some(listing) = annotated {
        listing
    } else if tables.is_empty() && scan.texts.is_empty() && choice.columns().next().is_none() {
        Listing::empty(scan.images.len())
    } else {
        listing(&scan, tables, &index, &layout, options, &mut spellings, findings)?
    };
    spellings.report(findings);
    if !choice.none && layout.classes().len() < 2 && listing.of_classes.is_empty() {
        let in_names = BTreeSet::from_iter(
            scan.images
                .iter()
                .filter_map(|image| layout::class_in_name(image.path())),
        );
        if (2..=scan.images.len() / 2).contains(&in_names.len()) {
            findings.notes.add_all(
                "classes that the file names suggest; --classes-in-names takes them",
                in_names,
            );
        }
    }
    let mut meanings = if choice.none {
        unlabelled(&layout, &listing, options.keeps_splits)
    } else {
        weigh(&scan, &layout, &listing, options, findings)?
    };
    if options.keeps_splits {
        learn_on_first_split(&mut meanings);
    } else if options.originals {
        pool(&mut meanings, findings);
    } else if !options.holds_out() && options.continues.is_none() {
        // Nothing is tested on them, so the warning about training images does not apply.
        pool(&mut meanings, &mut Findings::default());
    }
    source(&scan, &layout, &listing, meanings, options, findings)
}

/// Returns the new position of each image.
fn leave_out_masks(scan: &mut Scan, choice: &Labels, findings: &mut Findings) -> Vec<Match> {
    let is_decided = choice.class_level.is_some() || choice.file_column.is_some();
    let evidence = if is_decided {
        vec![Evidence::None; scan.images.len()]
    } else {
        masks::find(&scan.images, choice, Evidence::Sure)
    };
    let folders = BTreeSet::from_iter(scan.images.iter().map(|image| folder_of(image.path())));
    let named = doubts::mask_folders(folders.into_iter().filter(|_| !is_decided));
    let named = BTreeSet::from_iter(named.iter().map(|folder| format!("{folder}/")));
    findings.warnings.add_all(masks::WARNINGS[0], &named);
    let mut positions = Vec::new();
    for (image, evidence) in std::mem::take(&mut scan.images).into_iter().zip(evidence) {
        if evidence == Evidence::Sure {
            positions.push(Match::Missing);
            let path = image.path();
            if path
                .match_indices('/')
                .any(|(end, _)| named.contains(&path[..=end]))
            {
                scan.skip(image.name, "it is in a folder of masks or annotations");
            } else {
                findings.warnings.add(masks::WARNINGS[1], &image.name);
                scan.skip(image.name, "it looks like a mask or a depth map");
            }
        } else {
            positions.push(Match::Image(scan.images.len() as u32));
            scan.images.push(image);
        }
    }
    positions
}

/// Keeps only the texts that `--labels` names: by their path in the source, or else by their path on this machine.
fn choose_texts(scan: &mut Scan, choice: &Labels) -> anyhow::Result<()> {
    let all = std::mem::take(&mut scan.texts);
    for path in &choice.files {
        let name = imgcalc_program::printable_path(path);
        let same = |text: &&Entry| {
            [&*text.name, text.path()]
                .map(components)
                .contains(&components(&name))
        };
        let ends_so = |text: &&Entry| components(text.path()).ends_with(&components(&name));
        let exact = all.iter().find(same).cloned().or_else(|| Scan::file(path, &all));
        let found = exact.map_or_else(
            || Vec::from_iter(all.iter().filter(ends_so).cloned()),
            |text| vec![text],
        );
        let known = if all.is_empty() {
            "none".into()
        } else {
            listed(all.iter().map(|text| &text.name))
        };
        ensure!(
            !found.is_empty(),
            "--labels: there is no {name}, in the source or on this machine; the tables in the source are {known}"
        );
        scan.texts.extend(found);
    }
    Ok(())
}

/// Reads the tables. If the folders give classes and no option asks for a table, what is wrong with one is only a warning.
fn listing(
    scan: &Scan,
    mut tables: Vec<Table>,
    index: &Index<'_>,
    layout: &Layout,
    options: &Options,
    spellings: &mut Spellings,
    findings: &mut Findings,
) -> anyhow::Result<Listing> {
    const UNUSED: &str = "files that may hold labels and are not used; --labels chooses one";
    let choice = &options.labels;
    let mut refused = Vec::new();
    for (number, file) in scan.texts.iter().enumerate() {
        // Competitions include a table that shows how to submit results. Its classes are made up.
        let is_sample = choice.files.is_empty() && file.name.to_lowercase().contains("submission");
        if is_prose(&file.name) && choice.files.is_empty() {
            continue;
        }
        let used = scan.budget.memory_used();
        let table = if is_sample || number >= TABLES_MAX {
            Ok(None)
        } else {
            Table::read(file, index, choice, &scan.budget)
        };
        scan.budget.check()?;
        if !matches!(table, Ok(Some(_))) {
            scan.budget.release_to(used);
        }
        match table {
            Ok(Some(table)) => tables.push(table),
            Ok(None) if options.wants_only_splits() && choice.files.is_empty() => {}
            Ok(None)
                if file.name.ends_with("train_test_split.txt") && tables.iter().any(Table::lists_ids) => {}
            Ok(None) if choice.files.is_empty() => findings.notes.add(UNUSED, &file.name),
            Ok(None) => bail!(
                "{} names none of the images, such as {}; if it should, choose its column with --file-column",
                file.name,
                index.name(0)
            ),
            Err(error) if choice.files.is_empty() => refused.push(format!("{error:#}")),
            Err(error) => return Err(error),
        }
    }
    for table in &mut tables {
        table.join_splits_by_id(&scan.texts, &scan.budget)?;
    }
    let known = layout.classes();
    let listing = Listing::of(
        tables,
        index,
        scan.images.len(),
        options,
        &BTreeSet::from_iter(known.keys().copied()),
        spellings,
        findings,
    );
    let mut listing = match listing {
        Err(error)
            if known.len() > 1
                && doubts::about_folders(&known).is_none()
                && !choice.names_a_table()
                && !options.wants_only_splits() =>
        {
            refused.push(format!("{error:#}"));
            Listing::empty(scan.images.len())
        }
        Err(error) => {
            findings.warnings.add_all("tables that are not used", refused);
            return Err(error);
        }
        Ok(listing) => listing,
    };
    if options.wants_only_splits() {
        findings
            .warnings
            .add_all("tables whose splits cannot be read", &refused);
    }
    refused.append(&mut listing.reasons);
    listing.reasons = refused;
    Ok(listing)
}

fn source(
    scan: &Scan,
    layout: &Layout,
    listing: &Listing,
    meanings: Vec<Meaning<'_>>,
    options: &Options,
    findings: &mut Findings,
) -> anyhow::Result<Source> {
    let used = BTreeSet::from_iter(meanings.iter().flatten().map(|(_, class)| *class));
    let (classes, are_numbered) = numbering::classes(used, &listing.order, options)?;
    if !are_numbered && options.continues.is_none() {
        numbering::note_changes(&classes, listing.of_classes.is_empty(), findings);
    }
    let labels = BTreeMap::from_iter(classes.iter().copied().zip(0_u16..));
    let classes = named(&classes, &given_classes(options))?;
    findings
        .notes
        .add_all("classes whose names look alike", look_alikes(&classes));

    let mut skipped = scan.skipped.clone();
    let class_folders = HashSet::<&str>::from_iter(
        scan.images
            .iter()
            .zip(&layout.roles)
            .filter(|(_, role)| role.class.is_some())
            .map(|(image, _)| folder_of(image.path())),
    );
    let is_table = |name: &String| {
        listing.of_classes.contains(name)
            || listing.of_splits.contains(name)
            || ends_in(name, &["csv", "tsv"])
    };
    let texts = scan
        .texts
        .iter()
        .map(|text| &text.name)
        .filter(|name| !is_table(name));
    for name in scan
        .others
        .iter()
        .chain(texts)
        .filter(|name| class_folders.contains(folder_of(name)))
    {
        skipped.push(Skipped {
            name: name.clone(),
            reason: "it is not an image".into(),
        });
    }
    let mut digest = Digest::of_value(&("folder", &classes));
    let (mut candidates, mut files) = <([Vec<Candidate>; 3], Files)>::default();
    let paths = scan
        .images
        .iter()
        .zip(&meanings)
        .map(|(image, meaning)| (image.path(), meaning.as_ref().ok().map(|(_, class)| *class)));
    let is_open = listing.groups.is_empty() && options.labels.group_column.is_none();
    let in_paths = is_open.then(|| super::groups::in_paths(paths)).flatten();
    if let Some((names, _)) = &in_paths {
        findings.notes.add_all(
            "groups in the paths, each kept in one split (--group-column none ignores them)",
            names,
        );
    }
    let (group_names, groups) = in_paths.unwrap_or_else(|| {
        (
            listing.groups.clone(),
            listing.images.iter().map(|listed| listed.group).collect(),
        )
    });
    for ((image, meaning), group) in scan.images.iter().zip(meanings).zip(groups) {
        let (name, bytes) = (image.name.clone(), image.blob.bytes);
        match meaning {
            Ok((part, class)) => {
                let label = labels[class];
                digest = Digest::of(
                    format!(
                        "{digest} {part:?} {label} {group:?} {bytes} {} {name}",
                        image.changed
                    )
                    .as_bytes(),
                );
                candidates[part as usize].push(Candidate {
                    name,
                    label,
                    bytes,
                    group,
                });
                files.0[part as usize].push(image.blob.clone());
            }
            Err(reason) => skipped.push(Skipped { name, reason }),
        }
    }
    ensure!(
        !candidates[Part::Main as usize].is_empty() || options.continues.is_some(),
        "it holds images to validate or test on, but none to train on"
    );
    Ok(Source {
        groups: group_names,
        are_numbered,
        ..Source::of_files(scan, classes, candidates, Box::new(files), skipped, digest)
    })
}

/// The names that `--classes` gives to classes that are numbers. These may start at 0 or at 1.
pub(super) fn named(classes: &[&str], given: &[String]) -> anyhow::Result<Vec<String>> {
    if given.is_empty() {
        return Ok(classes.iter().map(|class| class.to_string()).collect());
    }
    let numbers: Option<Vec<usize>> = classes
        .iter()
        .map(|class| class.parse().ok().filter(|_| is_number(class)))
        .collect();
    let Some(numbers) = numbers else {
        bail!(
            "--classes names classes that are numbers, but these have names: {}",
            listed(classes)
        );
    };
    let names = crate::sources::classes::class_names(given, numbers.iter().copied())?;
    Ok(numbers.into_iter().map(|number| names[number].clone()).collect())
}
