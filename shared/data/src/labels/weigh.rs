//! Weighs what the folders and the tables of a source say about the class and the split of each image.

use super::doubts;
use super::layout::Layout;
use super::table::{Listed, Listing};
use crate::sources::names::{components, is_number};
use crate::sources::note::{Findings, listed};
use crate::sources::options::Options;
use crate::sources::scan::Scan;
use crate::sources::source::Part;
use anyhow::bail;
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// The split and the class of an image, or why it is left out.
pub(super) type Meaning<'a> = Result<(Part, &'a str), String>;

/// Where the classes come from.
enum Origin<'a> {
    /// Images outside the class folders get their classes from tables, in the folders' words.
    Folders(HashMap<&'a str, &'a str>),
    Tables,
}

pub(super) fn weigh<'a>(
    scan: &Scan,
    layout: &'a Layout,
    listing: &'a Listing,
    options: &Options,
    findings: &mut Findings,
) -> anyhow::Result<Vec<Meaning<'a>>> {
    let (choice, is_whole) = (&options.labels, options.continues.is_none());
    let folders = layout.classes();
    let origin = origin(layout, &folders, listing, options, findings)?;
    let not_listed = |tables: &[String]| format!("it is not listed in {}", listed(tables));
    let (unlabelled, undivided) = (not_listed(&listing.of_classes), not_listed(&listing.of_splits));
    let lists_training = listing
        .images
        .iter()
        .any(|listed| listed.part == Some(Ok(Part::Main)));
    let mut meanings = Vec::with_capacity(scan.images.len());
    for (role, listed) in layout.roles.iter().zip(&listing.images) {
        let by_table = || {
            listed
                .class
                .as_ref()
                .map(|class| class.as_deref().map_err(String::clone))
        };
        let class = match (&origin, role.class.as_deref()) {
            (Origin::Tables, _) => by_table().unwrap_or_else(|| Err(unlabelled.clone())),
            (Origin::Folders(_), Some(class)) if folders.contains_key(class) => Ok(class),
            (Origin::Folders(words), own) => match by_table() {
                Some(class) => class.map(|class| words.get(class).copied().unwrap_or(class)),
                None => own.ok_or_else(|| "it is not in a class folder".into()),
            },
        };
        let part = match (&listed.part, role.part) {
            (Some(part), _) => part.clone(),
            (None, None) => Err("its folder or archive does not correspond to a split, but others do".into()),
            (None, Some(_)) if lists_training && !layout.is_divided => Err(undivided.clone()),
            (None, Some(part)) => Ok(part),
        };
        meanings.push(if role.part.is_some() {
            class.and_then(|class| Ok((part?, class)))
        } else {
            part.and_then(|part| Ok((part, class?)))
        });
    }
    let parts = BTreeSet::from_iter(meanings.iter().flatten().map(|(part, _)| *part));
    let has_others = listing
        .images
        .iter()
        .any(|listed| matches!(listed.part, Some(Err(_))));
    if parts.len() == 1 && !layout.is_divided && !has_others && is_whole {
        // The only table may be called `test_run.csv`.
        meanings
            .iter_mut()
            .flatten()
            .for_each(|(part, _)| *part = Part::Main);
    }
    if is_whole {
        leave_out_strange_splits(&mut meanings, findings);
    }
    let from_folders = matches!(origin, Origin::Folders(_));
    let classes = BTreeSet::from_iter(meanings.iter().flatten().map(|(_, class)| *class));
    let is_decided = choice.class_level.is_some() || !choice.label_columns.is_empty();
    let option = if from_folders {
        "--class-level"
    } else {
        "--label-column"
    };
    let has_several = |meaning: &Meaning<'_>| {
        meaning.as_ref().is_err_and(|why| {
            why.ends_with(" gives it several classes") || why.contains(" gives it two classes")
        })
    };
    let several = meanings.iter().filter(|meaning| has_several(meaning)).count();
    if 3 * several > meanings.iter().flatten().count() && !is_decided {
        bail!(
            "{several} images have several labels in {}, but an image can have only one class; --no-labels imports them without classes, and naming the column with --label-column leaves them out",
            listed(&listing.of_classes)
        );
    }
    let names = scan
        .images
        .iter()
        .zip(&meanings)
        .filter(|(_, meaning)| has_several(meaning));
    findings.warnings.add_all(
        "images with several labels, which are left out",
        names.map(|(image, _)| &image.name),
    );
    let count = doubts::about_count(classes.len(), meanings.iter().flatten().count())
        .filter(|_| is_whole)
        .map(|why| (why, !from_folders));
    match count.or_else(|| doubts::about_cells(&classes).filter(|_| !from_folders)) {
        Some((why, true)) if !is_decided => {
            bail!(
                "{why}; choose other classes with {option}, or confirm these with it; --no-labels imports images without classes"
            )
        }
        Some((why, _)) => findings
            .warnings
            .add(&format!("the classes are doubtful; {option} chooses others"), why),
        None if classes.is_empty() => bail!("no image has both a class and a split"),
        None => {}
    }
    describe(scan, layout, listing, from_folders, &meanings, findings);
    Ok(meanings)
}

fn origin<'a>(
    layout: &'a Layout,
    folders: &BTreeMap<&'a str, BTreeSet<&'a str>>,
    listing: &'a Listing,
    options: &Options,
    findings: &mut Findings,
) -> anyhow::Result<Origin<'a>> {
    let choice = &options.labels;
    let class = |listed: &'a Listed| listed.class.as_ref()?.as_deref().ok();
    let labelled = listing.images.iter().filter_map(class).count();
    let doubt = doubts::about_folders(folders).filter(|_| choice.class_level.is_none());
    // Appended images may all be of one class.
    let is_known = |class: &&str| {
        options
            .continues
            .iter()
            .any(|dataset| dataset.classes.iter().any(|known| known == class))
    };
    let are_classes =
        folders.len() > 1 && doubt.is_none() || !folders.is_empty() && folders.keys().all(is_known);
    if labelled == 0 && (!are_classes || !choice.label_columns.is_empty()) {
        let advice = "make a folder for each class, or write a table labels.csv with the columns file and class; --no-labels imports images without classes";
        let texts = findings
            .notes
            .0
            .iter()
            .find(|note| note.what.starts_with(super::table::UNREAD_TEXTS));
        let advice = texts.map_or(advice.to_string(), |note| {
            format!("{}. Otherwise {advice}", note.what)
        });
        findings
            .warnings
            .add_all("tables that are not used", listing.reasons.iter().skip(1));
        match (listing.reasons.first(), doubt, folders.keys().next()) {
            (Some(why), ..) => bail!("{why}; --no-labels imports images without classes"),
            _ if !listing.of_classes.is_empty() => {
                bail!("no image gets a class from {}", listed(&listing.of_classes))
            }
            (None, Some(why), _) => bail!(
                "{why}; name a table with --labels, or the level of the class folders with --class-level"
            ),
            (None, None, Some(class))
                if let others = BTreeSet::from_iter(
                    layout
                        .roles
                        .iter()
                        .filter_map(|role| role.class.as_deref())
                        .filter(|other| other != class),
                ) && !others.is_empty() =>
            {
                bail!(
                    "only the class {class:?} has training images, and a net cannot learn those that have none: {}. Move some of their images to the training folder",
                    listed(others)
                )
            }
            (None, None, Some(class)) => bail!(
                "all its images are in one class, {class:?}, so a net cannot learn anything; import the folder that holds all class \
                 folders, {advice}"
            ),
            (None, None, None) => bail!("its images are not in class folders; {advice}"),
        }
    }
    let unused = if are_classes && labelled == 0 {
        &mut findings.warnings
    } else {
        &mut findings.notes
    };
    unused.add_all("tables that are not used", &listing.reasons);
    if !are_classes || !choice.label_columns.is_empty() {
        return Ok(Origin::Tables);
    }
    let both = layout
        .roles
        .iter()
        .zip(&listing.images)
        .filter_map(|(role, listed)| {
            Some((
                class(listed)?,
                role.class
                    .as_deref()
                    .filter(|class| folders.contains_key(class))?,
            ))
        });
    let (covered, pairs) = (both.clone().count(), BTreeSet::from_iter(both));
    let words = HashMap::<&str, &str>::from_iter(pairs.iter().copied());
    let agree = words.len() == pairs.len() && BTreeSet::from_iter(words.values()).len() == pairs.len();
    let in_folders = layout.roles.iter().filter(|role| {
        role.class
            .as_deref()
            .is_some_and(|class| folders.contains_key(class))
    });
    let may_win = choice.class_level.is_none()
        && (!choice.files.is_empty() || listing.is_stated && 2 * covered >= in_folders.count());
    // Folders that are only numbered take the table's names.
    let has_names = pairs
        .iter()
        .any(|(listed, folder)| is_number(folder) && !is_number(listed));
    if may_win && (!agree || has_names) {
        if !agree && choice.files.is_empty() {
            let what = "the folders would give other classes than the tables, which are used; --class-level takes the folders";
            findings.warnings.add_all(what, folders.keys());
        }
        return Ok(Origin::Tables);
    }
    if !agree && choice.class_level.is_none() {
        let what = "tables would give other classes than the folders, which are used; --labels takes a table";
        findings.warnings.add_all(what, &listing.of_classes);
    } else if agree && covered > 0 {
        findings
            .notes
            .add_all("tables that agree with the class folders", &listing.of_classes);
    }
    if let Some(inside) =
        doubts::common_subfolders(folders).filter(|_| choice.class_level.is_none() && covered == 0)
    {
        let what = format!(
            "all classes have the same subfolders; if those are the classes, use --class-level {}",
            layout.level + 2
        );
        findings.warnings.add_all(&what, inside);
    }
    Ok(Origin::Folders(if agree { words } else { HashMap::new() }))
}

/// A split that shares no class with the training images has no labels: no net could get one of its images right.
fn leave_out_strange_splits(meanings: &mut [Meaning<'_>], findings: &mut Findings) {
    let [known, validation, test] = Part::ALL.map(|part| {
        let own = meanings.iter().flatten().filter(|(own, _)| *own == part);
        BTreeSet::from_iter(own.map(|(_, class)| *class))
    });
    for (part, classes) in [(Part::Validation, validation), (Part::Test, test)] {
        if known.is_empty() || classes.is_empty() || !classes.is_disjoint(&known) {
            continue;
        }
        let what = format!(
            "the images {} are left out, because none has a class of the training images; if a table has their classes, name it with \
             --labels. They would be",
            part.purpose()
        );
        findings.warnings.add_all(&what, classes);
        for meaning in meanings
            .iter_mut()
            .filter(|meaning| matches!(meaning, Ok((own, _)) if *own == part))
        {
            *meaning = Err("its split has none of the classes of the training images".into());
        }
    }
}

/// Notes how the folders and tables were understood.
fn describe(
    scan: &Scan,
    layout: &Layout,
    listing: &Listing,
    from_folders: bool,
    meanings: &[Meaning<'_>],
    findings: &mut Findings,
) {
    let notes = &mut findings.notes;
    let parts = BTreeSet::from_iter(meanings.iter().flatten().map(|(part, _)| *part));
    let is_outside = |((role, listed), meaning): ((&super::layout::Role, &Listed), &Meaning<'_>)| {
        listed.class.is_some() && matches!(meaning, Ok((_, class)) if role.class.as_deref() != Some(class))
    };
    if !from_folders
        || layout
            .roles
            .iter()
            .zip(&listing.images)
            .zip(meanings)
            .any(is_outside)
    {
        notes.add_all("classes are read from", &listing.of_classes);
    }
    notes.add_all(
        "splits are read from",
        listing.of_splits.iter().filter(|_| parts.len() > 1),
    );
    notes.add_all("names with backslashes, read as folders", &scan.backslashes);
    // A split folder may hold only unusable images, such as test images without classes.
    let used = layout
        .splits
        .iter()
        .filter(|(_, part)| part.is_some_and(|part| parts.contains(&part)));
    notes.add_all("splits are taken from the folders", used.map(|(name, _)| name));
    let strange = layout.splits.iter().filter(|(_, part)| part.is_none());
    notes.add_all(
        "folders beside the splits that are none themselves",
        strange.map(|(name, _)| name),
    );
    if scan.images.iter().any(|image| image.part.is_some()) {
        notes.add_all(
            "splits are taken from the names of the containers",
            parts.iter().map(|part| part.name()),
        );
    }
    if from_folders {
        notes.add_all(
            "classes are the folders in",
            (!layout.above.is_empty()).then(|| layout.above.join("/")),
        );
        // Folders inside a class folder are not classes, whether or not they hold images.
        let beside_classes = |folder: &&String| components(folder).len() <= layout.level + 1;
        notes.add_all("folders without images", scan.empty.iter().filter(beside_classes));
    }
}
