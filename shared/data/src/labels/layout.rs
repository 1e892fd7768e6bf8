//! What the folders of a source mean: splits, classes, or nothing.
//!
//! ```text
//! pets/{cat,dog}                classes
//! pets/{train,val}/{cat,dog}    splits, then classes
//! pets/{cat,dog}/{train,val}    classes, then splits
//! pets/images/{cat,dog}         a folder above the classes
//! places/{a/airfield,b/barn}    initials above the classes
//! ```

use super::doubts::are_parts;
use crate::sources::names::{
    components, folder_of, is_number, last, split_in, split_of, split_word, without_extension, words,
};
use crate::sources::scan::Entry;
use crate::sources::source::Part;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub(super) struct Layout {
    /// One for each folder or image, in the order in which they were given.
    pub(super) roles: Vec<Role>,
    /// Names of the folders at the level of the splits, and what they stand for.
    pub(super) splits: BTreeMap<String, Option<Part>>,
    /// Whether folders or containers stand for splits.
    pub(super) is_divided: bool,
    /// Names of the folders that merely contain all the others.
    pub(super) above: Vec<String>,
    /// Number of folders above the class folders.
    pub(super) level: usize,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Role {
    /// `None` if its split is unknown although others have one.
    pub(super) part: Option<Part>,
    pub(super) class: Option<Arc<str>>,
    /// The folder inside the class folder.
    inside: Option<Arc<str>>,
}

impl Layout {
    /// The classes of the training images, or of all images if there are none, each with its subfolders.
    pub(super) fn classes(&self) -> BTreeMap<&str, BTreeSet<&str>> {
        let has_main = self.roles.iter().any(|role| role.part == Some(Part::Main));
        let mut classes: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
        for role in self
            .roles
            .iter()
            .filter(|role| !has_main || role.part == Some(Part::Main))
        {
            if let Some(class) = &role.class {
                classes.entry(class).or_default().extend(role.inside.as_deref());
            }
        }
        classes
    }
}

/// Interprets the folders and containers of images. `class_level` counts from 1.
pub(super) fn of_images(images: &[Entry], class_level: Option<u8>) -> Layout {
    let mut folders: BTreeMap<&str, usize> = BTreeMap::new();
    images
        .iter()
        .for_each(|image| *folders.entry(folder_of(image.path())).or_default() += 1);
    let names = Vec::from_iter(folders.keys().map(|folder| components(folder)));
    let mut layout = of(
        &names,
        class_level.map(|level| usize::from(level.saturating_sub(1))),
    );
    if class_level.is_none()
        && let Some(deeper) = without_strays(&layout, &names, &Vec::from_iter(folders.values().copied()))
    {
        layout = deeper;
    }
    let roles = BTreeMap::from_iter(folders.into_keys().zip(&layout.roles));
    let by_container = images.iter().any(|image| image.part.is_some());
    // `images.zip` beside `test.zip` holds the training images.
    let has_rest = layout.is_divided || !images.iter().any(|image| image.part == Some(Part::Main));
    let role = |image: &Entry| {
        let role = roles[folder_of(image.path())];
        Role {
            part: image.part.or(role.part.filter(|_| has_rest)),
            ..role.clone()
        }
    };
    Layout {
        roles: images.iter().map(role).collect(),
        is_divided: layout.is_divided || by_container,
        ..layout
    }
}

/// The layout if nearly all images lie in the subfolders of one seeming class, and the rest are strays such as an overview.
fn without_strays(layout: &Layout, folders: &[Vec<&str>], counts: &[usize]) -> Option<Layout> {
    /// More images in other folders could be a rare class.
    const BESIDE_MAX: usize = 3;
    let images = |is: &dyn Fn(&Role) -> bool| -> usize {
        let folders = layout.roles.iter().zip(counts);
        folders.filter(|(role, _)| is(role)).map(|(_, count)| count).sum()
    };
    let classes = layout.classes();
    let mut with_subfolders = classes.iter().filter(|(_, inside)| inside.len() > 1);
    let (&main, _) = with_subfolders
        .next()
        .filter(|_| with_subfolders.next().is_none())?;
    let is_kept = |role: &Role| role.class.as_deref() == Some(main) && role.inside.is_some();
    let (all, beside) = (
        images(&|_| true),
        images(&|role| role.class.as_deref().is_some_and(|class| class != main)),
    );
    if beside > BESIDE_MAX.min(all / 20)
        || 4 * images(&is_kept) <= 3 * all
        || layout.roles.iter().all(is_kept)
    {
        return None;
    }
    let kept = folders
        .iter()
        .zip(&layout.roles)
        .filter(|(_, role)| is_kept(role));
    let mut deeper = of(&Vec::from_iter(kept.map(|(names, _)| names.clone())), None);
    let stray = Role {
        part: (!deeper.is_divided).then_some(Part::Main),
        class: None,
        inside: None,
    };
    let mut roles = std::mem::take(&mut deeper.roles).into_iter();
    deeper.roles = layout
        .roles
        .iter()
        .map(|role| {
            if is_kept(role) {
                roles.next()
            } else {
                Some(stray.clone())
            }
        })
        .collect::<Option<_>>()?;
    Some(deeper)
}

/// Whether the folders at a level are only the first letters of those in them.
fn are_initials(folders: &[Vec<&str>], level: usize) -> bool {
    let mut below = folders
        .iter()
        .filter_map(|names| names.get(level..))
        .filter(|names| !names.is_empty())
        .peekable();
    below.peek().is_some() && below.all(|names| matches!(names, [letter, word, ..] if letter.len() == 1 && word.len() > 2 && word.starts_with(letter) && !is_number(letter)))
}

/// The class in a name such as `cat.12.jpg` or `great_dane_7.jpg`.
pub(super) fn class_in_name(path: &str) -> Option<&str> {
    let stem = without_extension(last(path));
    let class = stem.trim_end_matches(|letter: char| letter.is_ascii_digit() || " ._-()".contains(letter));
    (!class.is_empty() && class != stem).then_some(class)
}

/// Interprets folders. Each is given as a list of path components.
fn of(folders: &[Vec<&str>], class_level: Option<usize>) -> Layout {
    let mut parts = vec![Some(Part::Main); folders.len()];
    let (mut splits, mut above) = (BTreeMap::new(), Vec::new());
    let mut level = 0;
    while class_level != Some(level) {
        let names = BTreeSet::from_iter(folders.iter().filter_map(|names| names.get(level).copied()));
        if let Some(found) = splits_at(folders, level).filter(|_| splits.is_empty()) {
            splits = assign(folders, level, found, &mut parts);
        } else if let Some(name) = only_name(folders, level, &parts) {
            above.push(name.to_string());
        } else if are_parts(&names) && folders.iter().all(|names| names.len() >= level + 2) {
            above.push(format!("{} and the like", names.first().unwrap_or(&"")));
        } else if class_level.is_some() {
            above.push("*".into());
        } else {
            break;
        }
        level += 1;
    }
    let inside = folders.iter().all(|names| names.len() >= level + 2);
    if let Some(found) = splits_at(folders, level + 1).filter(|_| splits.is_empty() && inside) {
        splits = assign(folders, level + 1, found, &mut parts);
    }
    let has_initials = class_level.is_none() && are_initials(folders, level);
    if has_initials {
        above.push("folders of one letter".into());
        level += 1;
    }
    let role = |(names, part): (&Vec<&str>, Option<Part>)| {
        // Places365 has the classes `arena/hockey` and `arena/rodeo`.
        if has_initials && names.len() > level {
            return Role {
                part,
                class: Some(names[level..].join("/").into()),
                inside: None,
            };
        }
        let [class, inside] = [level, level + 1].map(|level| names.get(level).map(|&name| name.into()));
        Role { part, class, inside }
    };
    Layout {
        roles: folders.iter().zip(parts).map(role).collect(),
        is_divided: !splits.is_empty(),
        splits,
        above,
        level,
    }
}

/// What the folders at a level stand for, if they are splits. If only one is named like a split, it may well be a class: `car`,
/// `plane`, `train`. Names with more words must be the same but for the split, unlike `train-station` and `test-tube`.
fn splits_at<'n>(folders: &[Vec<&'n str>], level: usize) -> Option<BTreeMap<&'n str, Option<Part>>> {
    let names = BTreeSet::from_iter(folders.iter().filter_map(|names| names.get(level).copied()));
    let rests = names
        .iter()
        .filter(|name| split_in(name).is_some())
        .map(|name| Vec::from_iter(words(name).into_iter().filter(|word| split_word(word).is_none())));
    let are_alike = BTreeSet::from_iter(rests).len() == 1;
    let part = |name: &str| split_of(name).or(split_in(name).filter(|_| are_alike));
    let splits = BTreeMap::from_iter(names.into_iter().map(|name| (name, part(name))));
    let found = BTreeSet::from_iter(splits.values().copied());
    let known = found.iter().flatten().count();
    (known >= 2 && (found.contains(&Some(Part::Main)) || known == found.len())).then_some(splits)
}

fn assign(
    folders: &[Vec<&str>],
    level: usize,
    splits: BTreeMap<&str, Option<Part>>,
    parts: &mut [Option<Part>],
) -> BTreeMap<String, Option<Part>> {
    for (names, part) in folders.iter().zip(parts) {
        *part = names.get(level).and_then(|name| splits[name]);
    }
    splits
        .into_iter()
        .map(|(name, part)| (name.into(), part))
        .collect()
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
        let layout = of(&folders, None);
        let role = |role: &Role| {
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
            (
                "seg_train/a/cat seg_train/a/dog seg_test/b/cat seg_pred/c",
                "cat dog t:cat ?:-",
                "a",
            ),
            (
                "FinalTraining/cat FinalTraining/dog FinalTest/cat",
                "cat dog t:cat",
                "",
            ),
            (
                "part_1/cat part_1/dog part_2/cat",
                "cat dog cat",
                "part_1 and the like",
            ),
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
