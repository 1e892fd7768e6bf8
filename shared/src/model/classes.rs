//! Matches a dataset's classes with a net's outputs by name.

use std::collections::BTreeMap;
#[cfg(feature = "class-names")]
use std::{borrow::Cow, collections::BTreeSet};

/// A name without its synonyms. Several classes may share it.
pub fn short_name(name: &str) -> &str {
    name.split(',').next().unwrap_or(name)
}

/// The names that answers have: those that were given. Only for timm's models, which name no classes, are they WordNet's synonyms
/// and its id. The first synonym then stands for a class, unless another class has it too.
pub fn served_names(names: &[String]) -> Vec<String> {
    let has_id = |name: &String| {
        name.rsplit_once(", n")
            .is_some_and(|(_, id)| id.len() == 8 && id.parse::<u32>().is_ok())
    };
    if !names.iter().all(has_id) {
        return names.into();
    }
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for name in names {
        *counts.entry(short_name(name)).or_default() += 1;
    }
    let served = |name: &String| {
        let short = short_name(name);
        if counts[short] == 1 {
            short.into()
        } else {
            name.clone()
        }
    };
    names.iter().map(served).collect()
}

/// A name in Unicode's composed form (NFC), for comparisons. macOS stores `ü` as `u` and an accent, and keyboards type one letter.
#[cfg(feature = "class-names")]
pub fn composed(name: &str) -> Cow<'_, str> {
    if name.is_ascii() {
        return name.into();
    }
    icu_normalizer::ComposingNormalizerBorrowed::new_nfc().normalize(name)
}

/// The output for each class, or else the first class that has none of its own. `T_Shirt` matches `jersey, T-shirt`, unless
/// another output has that synonym too.
#[cfg(feature = "class-names")]
pub fn outputs_of<'a>(names: &[String], classes: &'a [String]) -> Result<Vec<u16>, &'a str> {
    let plain = |name: &str| composed(name.trim()).to_lowercase().replace(['_', '-'], " ");
    // By how loosely they match.
    let mut outputs: BTreeMap<(u8, String), BTreeSet<u16>> = BTreeMap::new();
    for (name, output) in names.iter().zip(0..=u16::MAX) {
        let synonyms = name.split(',').map(|synonym| (3, plain(synonym)));
        for key in [(0, name.clone()), (1, composed(name).into()), (2, plain(name))]
            .into_iter()
            .chain(synonyms)
        {
            outputs.entry(key).or_default().insert(output);
        }
    }
    let mut taken = BTreeSet::new();
    let output = |class: &'a String| {
        let found = [
            (0, class.clone()),
            (1, composed(class).into()),
            (2, plain(class)),
            (3, plain(class)),
        ]
        .into_iter()
        .find_map(|key| outputs.get(&key));
        let only = found.filter(|found| found.len() == 1).and_then(BTreeSet::first);
        only.copied()
            .filter(|&output| taken.insert(output))
            .ok_or(class.as_str())
    };
    classes.iter().map(output).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn given_names_are_served_whole_and_no_two_become_one() {
        let given = ["Pepper,_bell___spot", "Pepper,_bell___healthy", "Corn, sweet"].map(String::from);
        assert_eq!(served_names(&given), given);
        let listed = [
            "tench, Tinca tinca, n01440764",
            "crane, n02012849",
            "crane, n03126707",
        ]
        .map(String::from);
        assert_eq!(
            served_names(&listed),
            ["tench", "crane, n02012849", "crane, n03126707"]
        );
    }

    #[test]
    #[cfg(feature = "class-names")]
    fn accents_match_whether_they_are_composed_or_not() {
        let whole = ["grün", "Grün", "grun", "が", "한"].map(String::from);
        let apart = [
            "gru\u{308}n",
            "Gru\u{308}n",
            "grun",
            "か\u{3099}",
            "\u{1112}\u{1161}\u{11ab}",
        ]
        .map(String::from);
        assert_eq!(outputs_of(&whole, &apart), Ok(vec![0, 1, 2, 3, 4]));
        assert_eq!(outputs_of(&apart, &whole), Ok(vec![0, 1, 2, 3, 4]));
        let names = ["grün", "gru\u{308}n", "Fett, Öl"].map(String::from);
        assert_eq!(outputs_of(&names, &names), Ok(vec![0, 1, 2]));
        assert_eq!(outputs_of(&names, &["o\u{308}l".into()]), Ok(vec![2]));
        assert_eq!(outputs_of(&names, &["grun".into()]), Err("grun"));
    }

    #[test]
    #[cfg(feature = "class-names")]
    fn classes_match_by_name_and_never_by_position_or_by_guess() {
        let list = |text: &str| Vec::from_iter(text.split('|').map(String::from));
        let names = list("jersey, T-shirt|crane, n01|crane, n02|A|a|Öl");
        assert_eq!(
            outputs_of(&names, &list("a|A|n02|t_shirt|öl")),
            Ok(vec![4, 3, 2, 0, 5])
        );
        for (classes, lacking) in [("a|crane", "crane"), ("0|1", "0"), ("jersey|t-shirt", "t-shirt")] {
            assert_eq!(outputs_of(&names, &list(classes)), Err(lacking));
        }
    }
}
