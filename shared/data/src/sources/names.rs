//! What the names of files, folders and columns say.

use super::source::Part;
use imgcalc_shared::model::composed;
use std::collections::BTreeSet;

/// Words that do not help to identify a split, such as `set` in `training_set`.
const FILLERS: [&str; 10] = [
    "set", "data", "dataset", "image", "images", "img", "photos", "split", "label", "labels",
];

/// The folder part of a path; empty for a file at the top.
pub fn folder_of(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(folder, _)| folder)
}

pub fn last(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or_default()
}

/// What an image is recognised by in a dataset. The name of a row of Parquet ends at its number, because not every dataset has
/// recorded the file name that follows.
pub fn identity(path: &str) -> &str {
    match last(path)
        .strip_prefix("row ")
        .and_then(|rest| rest.split_once(' '))
    {
        Some((number, file)) if is_number(number) => &path[..path.len() - file.len() - 1],
        _ => path,
    }
}

pub(crate) fn components(path: &str) -> Vec<&str> {
    path.split('/')
        .filter(|name| !matches!(*name, "" | "."))
        .collect()
}

pub fn joined<'a>(parts: impl IntoIterator<Item = &'a str>) -> String {
    Vec::from_iter(parts.into_iter().flat_map(components)).join("/")
}

pub fn without_extension(path: &str) -> &str {
    match path.rsplit_once('.') {
        Some((stem, extension)) if !last(stem).is_empty() && !extension.contains('/') => stem,
        _ => path,
    }
}

/// Whether a name ends in a dot and one of these lower-case extensions, ignoring case.
pub fn ends_in(name: &str, extensions: &[&str]) -> bool {
    extensions.iter().any(|extension| {
        let start = name.len().checked_sub(extension.len() + 1);
        let end = start.and_then(|start| name.get(start..)?.strip_prefix('.'));
        end.is_some_and(|end| end.eq_ignore_ascii_case(extension))
    })
}

/// The words and numbers of a name, in lower case: `trainLabels_2` has `train`, `labels` and `2`.
pub fn words(name: &str) -> Vec<String> {
    let (mut words, mut before) = (Vec::<String>::new(), ' ');
    for letter in name.chars() {
        if letter.is_alphanumeric() {
            let goes_on = before.is_alphanumeric()
                && before.is_numeric() == letter.is_numeric()
                && !(before.is_lowercase() && letter.is_uppercase());
            match words.last_mut().filter(|_| goes_on) {
                Some(word) => word.extend(letter.to_lowercase()),
                None => words.push(letter.to_lowercase().collect()),
            }
        }
        before = letter;
    }
    words
}

/// A heading or a name without case and punctuation: `File name` and `file_name` are both `filename`.
pub fn plain(name: &str) -> String {
    words(&composed(name)).concat()
}

/// Whether a file is a README or a licence.
pub fn is_prose(path: &str) -> bool {
    let name = plain(last(path));
    ["readme", "license", "licence"]
        .iter()
        .any(|word| name.starts_with(word))
}

pub fn is_number(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// A whole number without the `.0` that pandas writes in a column with empty cells. Other text is unchanged.
pub(crate) fn without_zero_fraction(text: &str) -> &str {
    match text.split_once('.') {
        Some((whole, "0" | "00")) if is_number(whole.trim_start_matches('-')) => whole,
        _ => text,
    }
}

/// The split that a name stands for, if it says nothing else.
pub(crate) fn split_of(name: &str) -> Option<Part> {
    let name = name.to_lowercase();
    let words = name.split(|c: char| !c.is_alphanumeric());
    let mut words = words.filter(|word| !word.is_empty() && !FILLERS.contains(word));
    let (word, None) = (words.next()?, words.next()) else {
        return None;
    };
    split_word(word.trim_end_matches(|c: char| c.is_ascii_digit()))
}

/// The one split that a name mentions among other words, as `seg_train` does.
pub(crate) fn split_in(name: &str) -> Option<Part> {
    let parts = BTreeSet::from_iter(words(name).iter().filter_map(|word| split_word(word)));
    parts.first().copied().filter(|_| parts.len() == 1)
}

pub(crate) fn split_word(word: &str) -> Option<Part> {
    let stem = FILLERS.iter().filter_map(|filler| word.strip_suffix(filler));
    match stem.min_by_key(|stem| stem.len()).unwrap_or(word) {
        "train" | "training" | "trn" => Some(Part::Main),
        "val" | "valid" | "validation" | "validate" | "dev" | "eval" => Some(Part::Validation),
        "test" | "testing" | "tst" => Some(Part::Test),
        _ => None,
    }
}

/// The names that differ from another one only in case or in Unicode normalisation.
pub(crate) fn look_alikes(names: &[String]) -> Vec<&String> {
    let folded: Vec<String> = names.iter().map(|name| folded(name)).collect();
    let (mut seen, mut twice) = (BTreeSet::new(), BTreeSet::new());
    for name in &folded {
        if !seen.insert(name) {
            twice.insert(name);
        }
    }
    let pairs = names.iter().zip(&folded);
    pairs
        .filter(|(_, folded)| twice.contains(folded))
        .map(|(name, _)| name)
        .collect()
}

/// A form of a name for comparisons that ignore case and Unicode normalisation.
pub fn folded(name: &str) -> String {
    if name.is_ascii() {
        return name.to_ascii_lowercase();
    }
    icu_normalizer::ComposingNormalizerBorrowed::new_nfkc()
        .normalize(&name.to_lowercase())
        .into_owned()
}

/// Classes in the order of their labels: by name, or by number if all names are numbers. That way,
/// `10` comes after `9`, and folders named after labels keep those labels.
pub fn in_order(classes: BTreeSet<&str>) -> Vec<&str> {
    let mut classes = Vec::from_iter(classes);
    if classes.iter().all(|name| is_number(name)) {
        // Compared by length first, so that numbers of any size are in the right order.
        classes.sort_by_key(|name| {
            let digits = name.trim_start_matches('0');
            (digits.len(), digits)
        });
    }
    classes
}
