//! Recognises groups of related images, such as those of one patient, that nobody has named.

use crate::sources::names::{is_number, words};
use std::collections::{HashMap, HashSet};
use std::hash::Hash;

/// The words for such a group, in a heading or a path.
pub(super) const WORDS: [&str; 10] = [
    "group", "patient", "subject", "lesion", "case", "study", "person", "video", "slide", "scene",
];
/// The groups that a class needs to have one in each split.
const OF_CLASS_MIN: usize = 3;

/// Whether these groups, each given with the class of one of its images, can be kept whole. Otherwise they are the classes themselves,
/// as the persons are in a dataset of faces, or a mere property such as `treated`.
pub(super) fn can_fill_splits<G: Eq + Hash, C: Eq + Hash>(images: impl Iterator<Item = (G, C)>) -> bool {
    let mut of_class: HashMap<C, HashSet<G>> = HashMap::new();
    for (group, class) in images {
        of_class.entry(class).or_default().insert(group);
    }
    2 * of_class
        .values()
        .filter(|groups| groups.len() >= OF_CLASS_MIN)
        .count()
        > of_class.len()
}

/// The group that a path shows: `patient 12` for `scans/Patient12/3.png`, or the original of a copy that Roboflow has augmented.
fn in_path(path: &str) -> Option<String> {
    let words = words(path);
    let named = words
        .array_windows()
        .find(|[word, number]| WORDS.contains(&word.as_str()) && is_number(number));
    let original = || Some(path.rsplit('/').next()?.split_once(".rf.")?.0.to_string());
    named.map(|pair| pair.join(" ")).or_else(original)
}

/// The names of the groups in these paths, and the group of each image. An image without a class is left out of the dataset.
pub(super) fn in_paths<'a>(
    images: impl Iterator<Item = (&'a str, Option<&'a str>)>,
) -> Option<(Vec<String>, Vec<Option<u32>>)> {
    let (mut names, mut numbers) = (Vec::new(), HashMap::new());
    let grouped = Vec::from_iter(images.map(|(path, class)| {
        let (class, name) = (class?, in_path(path)?);
        let number = numbers.entry(name).or_insert_with_key(|name| {
            names.push(name.clone());
            names.len() as u32 - 1
        });
        Some((*number, class))
    }));
    let members = || grouped.iter().flatten().copied();
    let are_groups = names.len() < members().count() && can_fill_splits(members());
    are_groups.then(|| (names, grouped.iter().map(|image| Some((*image)?.0)).collect()))
}
