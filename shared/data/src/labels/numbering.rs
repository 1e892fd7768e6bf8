//! Decides which label each class gets, and says where a model that was trained elsewhere may know another.

use crate::sources::classes::ordered;
use crate::sources::names::in_order;
use crate::sources::note::Findings;
use crate::sources::options::Options;
use anyhow::ensure;
use imgcalc_shared::dataset::CLASSES_MAX;
use std::collections::{BTreeSet, HashSet};

/// The classes in the order of their labels, and whether that order is stated. `stated` are the class names of Parquet files.
pub(super) fn classes<'a>(
    used: BTreeSet<&'a str>,
    stated: &'a [String],
    options: &'a Options,
) -> anyhow::Result<(Vec<&'a str>, bool)> {
    let order = &options.labels.order;
    let is_whole = options.continues.is_none();
    let keeps_all = is_whole && order.is_empty() && stated.iter().any(|class| used.contains(&**class));
    let mut classes = Vec::from_iter(
        stated
            .iter()
            .map(String::as_str)
            .filter(|class| keeps_all || used.contains(class)),
    );
    classes.extend(in_order(used));
    let mut seen = HashSet::new();
    classes.retain(|&class| seen.insert(class));
    let classes = ordered(classes, order)?;
    ensure!(
        classes.len() <= CLASSES_MAX,
        "it has {} classes, but at most {CLASSES_MAX} are allowed",
        classes.len()
    );
    Ok((classes, keeps_all || is_whole && !order.is_empty()))
}

pub(super) fn note_changes(classes: &[&str], are_folders: bool, findings: &mut Findings) {
    let numbers: Option<Vec<usize>> = classes.iter().map(|class| class.parse().ok()).collect();
    let changed = numbers
        .into_iter()
        .flatten()
        .enumerate()
        .filter(|(label, number)| label != number);
    findings.notes.add_all(
        "numbers that get another label (--class-order 0,1,2,… keeps them)",
        changed.map(|(label, number)| format!("{number} is {label}")),
    );
    let sorted = BTreeSet::from_iter(classes);
    let moved = classes
        .iter()
        .zip(sorted)
        .filter(|(own, other)| are_folders && own != other);
    findings.notes.add_all("classes with other labels than in torchvision's ImageFolder (--class-order alphabetical gives those)", moved.map(|(own, _)| own));
}
