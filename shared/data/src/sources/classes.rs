//! The names of classes.

use super::note::listed;
use anyhow::ensure;
use std::collections::HashSet;

/// Maximum length of a class name, in bytes.
const CLASS_BYTES_MAX: usize = 1024;

/// Refuses a class name that is too long. Readers of a dataset accept any length.
pub fn check_class(name: &str) -> anyhow::Result<()> {
    ensure!(
        name.len() <= CLASS_BYTES_MAX,
        "the class name {:?}… has {} bytes, but at most {CLASS_BYTES_MAX} are allowed; use a shorter one",
        name.chars().take(40).collect::<String>(),
        name.len()
    );
    Ok(())
}

/// The classes as `--class-order` has them. It may name more.
pub(crate) fn ordered<'a>(mut classes: Vec<&'a str>, order: &'a [String]) -> anyhow::Result<Vec<&'a str>> {
    if order.is_empty() {
        return Ok(classes);
    }
    if order == ["alphabetical"] {
        classes.sort_unstable();
        return Ok(classes);
    }
    let order = Vec::from_iter(order.iter().map(|class| class.trim()));
    let named = HashSet::<&str>::from_iter(order.iter().copied());
    ensure!(
        named.len() == order.len() && !named.contains(""),
        "--class-order has an empty or a repeated name"
    );
    classes.retain(|class| !named.contains(class));
    ensure!(classes.is_empty(), "--class-order lacks {}", listed(classes));
    Ok(order)
}

/// The name of each label from 0 to the largest.
pub(crate) fn class_names(
    given: &[String],
    labels: impl Iterator<Item = usize> + Clone,
) -> anyhow::Result<Vec<String>> {
    let (smallest, largest) = (labels.clone().min().unwrap_or(0), labels.max().unwrap_or(0));
    if given.is_empty() {
        return Ok((0..=largest).map(|label| label.to_string()).collect());
    }
    for (place, name) in given.iter().enumerate() {
        ensure!(!name.is_empty(), "one of the class names is empty");
        ensure!(!given[..place].contains(name), "two classes are called {name:?}");
    }
    // The labels of EMNIST's letters begin at 1, and nobody names label 0.
    if smallest == 1 && largest == given.len() {
        return Ok([&["0".to_string()][..], given].concat());
    }
    ensure!(
        largest < given.len(),
        "there is a label {largest}, but the number of class names is {}; name all labels from {} to {largest}",
        given.len(),
        usize::from(smallest == 1)
    );
    Ok(given.to_vec())
}
