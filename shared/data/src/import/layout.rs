//! What the folders of a source mean: splits, classes, or nothing.
//!
//! ```text
//! pets/{cat,dog}                classes
//! pets/{train,val}/{cat,dog}    splits, then classes
//! pets/{cat,dog}/{train,val}    classes, then splits
//! pets/images/{cat,dog}         a folder above the classes
//! ```

use super::source::Part;
use std::collections::BTreeSet;

/// Words that do not help to identify a split, such as `set` in `training_set`.
const FILLERS: [&str; 10] = [
    "set", "data", "dataset", "image", "images", "img", "photos", "split", "label", "labels",
];

/// The meaning of the folders that directly contain images, in the order in which they were given.
pub(super) struct Layout {
    pub(super) roles: Vec<FolderRole>,
    /// Names of the folders that stand for splits.
    pub(super) splits: BTreeSet<String>,
    /// Names of the folders that merely contain all the others.
    pub(super) above: Vec<String>,
    /// Number of folders above the class folders.
    pub(super) level: usize,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct FolderRole {
    /// `None` if its split is unknown although others have one.
    pub(super) part: Option<Part>,
    pub(super) class: Option<String>,
}

/// Interprets folders. Each is given as a list of path components.
pub(super) fn of(folders: &[Vec<&str>]) -> Layout {
    let mut parts = vec![Some(Part::Main); folders.len()];
    let (mut splits, mut above) = (BTreeSet::new(), Vec::new());
    let mut level = 0;
    loop {
        if splits.is_empty() && are_splits(folders, level) {
            splits = assign(folders, level, &mut parts);
        } else if let Some(name) = only_name(folders, level, &parts) {
            above.push(name.to_string());
        } else {
            break;
        }
        level += 1;
    }
    let inside = folders.iter().all(|names| names.len() >= level + 2);
    if splits.is_empty() && inside && are_splits(folders, level + 1) {
        splits = assign(folders, level + 1, &mut parts);
    }
    let class = |names: &Vec<&str>| names.get(level).map(|name| name.to_string());
    let roles = folders.iter().map(class).zip(parts);
    Layout {
        roles: roles.map(|(class, part)| FolderRole { part, class }).collect(),
        splits,
        above,
        level,
    }
}

/// The split that a name stands for.
pub(super) fn split_of(name: &str) -> Option<Part> {
    let name = name.to_lowercase();
    let words = name.split(|c: char| !c.is_alphanumeric());
    let mut words = words.filter(|word| !word.is_empty() && !FILLERS.contains(word));
    let (word, None) = (words.next()?, words.next()) else {
        return None;
    };
    match word
        .trim_end_matches(|c: char| c.is_ascii_digit())
        .trim_end_matches("set")
    {
        "train" | "training" | "trn" => Some(Part::Main),
        "val" | "valid" | "validation" | "validate" | "dev" | "eval" => Some(Part::Validation),
        "test" | "testing" | "tst" => Some(Part::Test),
        _ => None,
    }
}

/// Whether the folders at a level are splits. If only one is named like a split, it may well be a class:
/// `car`, `plane`, `train`.
fn are_splits(folders: &[Vec<&str>], level: usize) -> bool {
    let names = folders.iter().filter_map(|names| names.get(level));
    let found: BTreeSet<Option<Part>> = names.map(|name| split_of(name)).collect();
    let known = found.iter().flatten().count();
    known >= 2 && (found.contains(&Some(Part::Main)) || known == found.len())
}

/// Assigns the splits that the folders at a level stand for, and returns their names.
fn assign(folders: &[Vec<&str>], level: usize, parts: &mut [Option<Part>]) -> BTreeSet<String> {
    let mut splits = BTreeSet::new();
    for (names, part) in folders.iter().zip(parts) {
        *part = names.get(level).and_then(|name| split_of(name));
        splits.extend(part.and_then(|_| names.get(level)).map(|name| name.to_string()));
    }
    splits
}

/// The name of the folder that all training images share at a level, if there are folders below it. The
/// other splits must not have several folders at that level either.
fn only_name<'n>(folders: &[Vec<&'n str>], level: usize, parts: &[Option<Part>]) -> Option<&'n str> {
    let names_of = |part: Part| -> BTreeSet<Option<&&'n str>> {
        let folders = folders
            .iter()
            .zip(parts)
            .filter(|(_, assigned)| **assigned == Some(part));
        folders.map(|(names, _)| names.get(level)).collect()
    };
    let main = names_of(Part::Main);
    let mut ours = folders
        .iter()
        .zip(parts)
        .filter(|(_, part)| **part == Some(Part::Main));
    let single = main.len() == 1 && ours.all(|(names, _)| names.len() >= level + 2);
    let others = [Part::Validation, Part::Test].map(names_of);
    let name = main.into_iter().next().flatten().filter(|_| single)?;
    others.iter().all(|names| names.len() <= 1).then_some(*name)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The split and class of each folder, written like `cat` or `v:cat`, and the names above the classes.
    fn roles(folders: &str) -> (String, String) {
        let folders: Vec<Vec<&str>> = folders
            .split(' ')
            .map(|folder| folder.split('/').collect())
            .collect();
        let layout = of(&folders);
        let role = |role: &FolderRole| {
            let part = match role.part {
                Some(Part::Main) => "",
                Some(Part::Validation) => "v:",
                Some(Part::Test) => "t:",
                None => "?:",
            };
            format!("{part}{}", role.class.as_deref().unwrap_or("-"))
        };
        let roles: Vec<String> = layout.roles.iter().map(role).collect();
        (roles.join(" "), layout.above.join("/"))
    }

    #[test]
    fn folders_are_classes_or_splits_wherever_they_are() {
        for (folders, expected, above) in [
            ("cat dog", "cat dog", ""),
            ("cat/old cat/young dog", "cat cat dog", ""),
            ("pets/cat pets/dog", "cat dog", "pets"),
            ("pets/pets/cat pets/pets/dog/old", "cat dog", "pets/pets"),
            ("train/cat train/dog val/cat test/dog", "cat dog v:cat t:dog", ""),
            ("Training/cat TEST/cat Valid/cat", "cat t:cat v:cat", ""),
            ("training_set/cat test-images/cat", "cat t:cat", ""),
            (
                "images/train/cat images/train/dog images/dev/dog",
                "cat dog v:dog",
                "images",
            ),
            (
                "train/images/cat train/images/dog val/images/cat",
                "cat dog v:cat",
                "images",
            ),
            (
                "train/train/cat train/train/dog test/test",
                "cat dog t:-",
                "train",
            ),
            ("cat/train cat/val dog/train", "cat v:cat dog", ""),
            ("train/cat train/dog", "cat dog", "train"),
            ("train/cat train/dog val/cat extra", "cat dog v:cat ?:-", ""),
            ("val/cat test/cat", "v:cat t:cat", ""),
            // Classes whose names look like split names.
            ("car plane train", "car plane train", ""),
            ("train-station test-tube", "train-station test-tube", ""),
            // One class, with and without subfolders.
            ("cat", "cat", ""),
            ("cat cat/old", "cat cat", ""),
        ] {
            assert_eq!(roles(folders), (expected.into(), above.into()), "{folders}");
        }
    }
}
