//! What all tables together say about each image.

use super::Table;
use super::columns::{Columns, part_of};
use crate::labels::index::{Index, Match};
use crate::sources::classes::check_class;
use crate::sources::names::without_zero_fraction;
use crate::sources::note::{Findings, listed, shown};
use crate::sources::options::Options;
use crate::sources::source::Part;
use crate::sources::spellings::Spellings;
use anyhow::{Context, bail, ensure};
use imgcalc_program::printable;
use imgcalc_shared::model::composed;
use std::collections::{BTreeSet, HashMap};

#[derive(Clone, Default)]
pub(in crate::labels) struct Listed {
    /// Each is `None` if no table says, and an error if the image must be left out.
    pub(in crate::labels) class: Option<Result<String, String>>,
    pub(in crate::labels) part: Option<Result<Part, String>>,
    pub(in crate::labels) group: Option<u32>,
    /// The tables that gave the class and the split.
    origins: [u32; 2],
}

#[derive(Default)]
pub(in crate::labels) struct Listing {
    /// One for each image.
    pub(in crate::labels) images: Vec<Listed>,
    /// Names of the tables that give classes, and of those that give splits.
    pub(in crate::labels) of_classes: Vec<String>,
    pub(in crate::labels) of_splits: Vec<String>,
    /// Whether an option, a heading or metadata says that these are classes.
    pub(in crate::labels) is_stated: bool,
    /// The order of the classes, if the source has one.
    pub(in crate::labels) order: Vec<String>,
    /// The name of each group.
    pub(in crate::labels) groups: Vec<String>,
    /// Why tables that name images give no classes.
    pub(in crate::labels) reasons: Vec<String>,
}

impl Listing {
    pub(in crate::labels) fn empty(images: usize) -> Listing {
        Listing {
            images: vec![Listed::default(); images],
            ..Listing::default()
        }
    }

    /// `known` are the classes of the source's folders.
    pub(in crate::labels) fn of(
        mut tables: Vec<Table>,
        index: &Index<'_>,
        images: usize,
        options: &Options,
        known: &BTreeSet<&str>,
        spellings: &mut Spellings,
        findings: &mut Findings,
    ) -> anyhow::Result<Listing> {
        let choice = &options.labels;
        for name in choice.columns() {
            let all = || {
                listed(tables.iter().map(|table| {
                    format!(
                        "{} has {}",
                        table.name,
                        table.cells.titles(0..table.cells.width())
                    )
                }))
            };
            ensure!(
                !tables.is_empty(),
                "the column {name:?} was asked for, but no table names the images"
            );
            ensure!(
                tables.iter().any(|table| table.cells.named(name).is_some()),
                "no table has a column {name:?}: {}",
                all()
            );
        }
        tables
            .iter_mut()
            .flat_map(|table| table.cells.class_names.iter_mut().flatten())
            .for_each(|names| make_distinct(names));
        let columns = tables
            .iter()
            .map(|table| Columns::of(table, choice, known, findings));
        let mut tables = Vec::from_iter(tables.iter().zip(columns.collect::<anyhow::Result<Vec<_>>>()?));
        tables.sort_by_key(|(_, columns)| !columns.is_stated);
        let names = Vec::from_iter(tables.iter().map(|(table, _)| &*table.name));
        let (mut listing, mut groups) = (Listing::empty(images), HashMap::new());
        for (number, (table, mut columns)) in (0..).zip(tables) {
            let has_class = |image: u32| listing.images[image as usize].class.is_some();
            // A table of file sizes beside the labels has one more column too.
            if listing.is_stated
                && !columns.is_stated
                && table
                    .images
                    .iter()
                    .filter_map(|found| found.image())
                    .any(has_class)
            {
                columns.classes = Err(format!("{} has no heading that means classes", table.name));
            }
            if options.wants_only_splits() {
                columns.classes = Err("labels are not wanted".into());
            }
            let gives_splits = columns.splits.is_some() || table.part.is_some();
            if let Err(why) = &columns.classes
                && (!gives_splits || table.cells.width() > 2)
            {
                listing.reasons.push(why.clone());
            }
            if columns.classes.is_err() && !gives_splits && columns.groups.is_none() {
                continue;
            }
            listing.of_splits.extend(gives_splits.then(|| table.name.clone()));
            if let Ok(classes) = &columns.classes {
                listing.of_classes.push(table.name.clone());
                listing.is_stated |= columns.is_stated;
                let order = table.cells.class_names.get(classes[0]).cloned().flatten();
                listing.order.extend(order.into_iter().flatten().map(printable));
            }
            columns.describe(table, findings);
            listing.add(table, &columns, (number, &names), &mut groups, index, findings)?;
        }
        spellings.unify_list(&mut listing.order);
        for class in listing
            .images
            .iter_mut()
            .flat_map(|listed| &mut listed.class)
            .flatten()
        {
            spellings.unify(class);
        }
        Ok(listing)
    }

    fn add(
        &mut self,
        table: &Table,
        columns: &Columns,
        (number, names): (u32, &[&str]),
        groups: &mut HashMap<String, u32>,
        index: &Index<'_>,
        findings: &mut Findings,
    ) -> anyhow::Result<()> {
        let name = &table.name;
        for (row, found) in table.cells.rows.iter().zip(&table.images) {
            let file = table
                .cells
                .files
                .and_then(|column| row.get(column))
                .unwrap_or_default();
            let image = match *found {
                Match::Image(image) => image,
                Match::Missing if file.is_empty() => continue,
                Match::Missing => {
                    findings.notes.add("names in tables that match no image", file);
                    continue;
                }
                Match::Ambiguous(image) => {
                    let what = "names in tables that fit several images; write their folders too, or call the table after its split";
                    findings.warnings.add(
                        what,
                        format!("{} in {name} ({} and others)", shown(file), index.name(image)),
                    );
                    continue;
                }
            };
            let listed = &mut self.images[image as usize];
            let disagree = |origin: u32, one: &str, other: &str| -> anyhow::Result<()> {
                let (first, image) = (names[origin as usize], index.name(image));
                ensure!(
                    origin == number,
                    "{first} and {name} disagree: {image} is {one} in one and {other} in the other; choose with --labels"
                );
                Ok(())
            };
            match (columns.class(&table.cells, row), &listed.class) {
                (None, _) | (Some(Err(_)), Some(_)) => {}
                (Some(Err(why)), None) => listed.class = Some(Err(format!("{name} gives it {why}"))),
                (Some(Ok(class)), before) => {
                    if class.contains(['\n', '\r']) {
                        bail!(
                            "{name} has a class of several lines, {:?}; is a quotation mark not closed?",
                            shown(&class)
                        );
                    }
                    check_class(&class).with_context(|| format!("{name} cannot be used"))?;
                    let class = printable(class);
                    match before {
                        Some(Ok(before)) if composed(before) != composed(&class) => {
                            disagree(listed.origins[0], before, &class)?;
                            listed.class =
                                Some(Err(format!("{name} gives it two classes: {before} and {class}")));
                        }
                        Some(Err(why)) if !why.ends_with("no class") => {}
                        _ => (listed.class, listed.origins[0]) = (Some(Ok(class)), number),
                    }
                }
            }
            let own = columns.splits.as_ref().and_then(|splits| part_of(row, splits));
            if let (Some(Err(_)), Some((column, _))) = (&own, &columns.splits) {
                let what = "values that name no split, whose images are left out unless --split-values says what they mean";
                findings.warnings.add_once(what, &row[*column]);
            }
            match (own.or(table.part.map(Ok)), &listed.part) {
                (Some(Ok(part)), Some(Ok(before))) if part != *before => {
                    // `train.csv` often lists all labelled images, and `val.txt` some of them again.
                    if listed.origins[1] != number
                        && columns.splits.is_none()
                        && part.min(*before) == Part::Main
                    {
                        findings.notes.add(
                            "images that are listed for training and for another split, which they go to",
                            index.name(image),
                        );
                        listed.part = Some(Ok(part.max(*before)));
                        continue;
                    }
                    disagree(listed.origins[1], before.purpose(), part.purpose())?;
                    listed.part = Some(Err(format!("{name} puts it into two splits")));
                }
                (Some(part), None) => (listed.part, listed.origins[1]) = (Some(part), number),
                _ => {}
            }
            let group = columns
                .groups
                .and_then(|column| row.get(column))
                .map(without_zero_fraction);
            match group {
                Some("") => findings.notes.add("images without a group", index.name(image)),
                Some(group) => {
                    listed.group = Some(*groups.entry(group.into()).or_insert_with(|| {
                        self.groups.push(shown(group));
                        self.groups.len() as u32 - 1
                    }));
                }
                None => {}
            }
        }
        Ok(())
    }
}

/// ImageNet has two classes called `crane`.
fn make_distinct(names: &mut [String]) {
    let mut seen = BTreeSet::new();
    for (label, name) in names.iter_mut().enumerate() {
        if !seen.insert(name.clone()) {
            *name = format!("{name} ({label})");
        }
    }
}
