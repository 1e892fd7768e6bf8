//! `confirm.protect`: the classes that a user names.

use imgcalc_shared::field::FieldError;
use imgcalc_shared::model::outputs_of;
use serde::{Deserialize, Serialize};

const NONE: &str = "none";
/// Maximum number of names that an error lists.
const LISTED_MAX: usize = 12;

/// Each text has one or more classes, separated by commas.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(
    untagged,
    expecting = "expected classes such as [\"defect\", \"crack\"], or \"none\""
)]
pub enum ClassList {
    One(String),
    Several(Vec<String>),
}

impl ClassList {
    /// Their numbers among these names, sorted; `None` for "none". Without any names, every number is a class.
    pub fn among(&self, names: &[String]) -> Result<Option<Vec<u16>>, FieldError> {
        let texts = match self {
            ClassList::One(text) => std::slice::from_ref(text),
            ClassList::Several(texts) => texts,
        };
        let refused = |text: &str, why: String| FieldError::new("protect", format!("{text:?}"), why);
        if texts == [NONE] {
            return number_of(NONE, names).map_or(Ok(None), |class| {
                let why = format!("the model has a class of that name; write '#{class}' for it, or set the recall to 0 to protect nothing");
                Err(refused(NONE, why))
            });
        }
        let commas = names
            .iter()
            .map(|name| name.matches(',').count())
            .max()
            .unwrap_or(0);
        let mut classes = Vec::new();
        for text in texts {
            let parts: Vec<&str> = text.split(',').collect();
            let mut rest = &parts[..];
            while let Some(first) = rest.first() {
                // A name may have commas of its own, so the longest match counts.
                let mut lengths = (1..=rest.len().min(commas + 1)).rev();
                let (length, class) = lengths
                    .find_map(|length| Some((length, number_of(&rest[..length].join(","), names)?)))
                    .ok_or_else(|| refused(first, allowed(names)))?;
                classes.push(class);
                rest = &rest[length..];
            }
        }
        classes.sort_unstable();
        classes.dedup();
        Ok(Some(classes))
    }
}

fn number_of(text: &str, names: &[String]) -> Option<u16> {
    if let Ok(found) = outputs_of(names, &[text.into()]) {
        return found.first().copied();
    }
    let number: u16 = text.trim().strip_prefix('#')?.parse().ok()?;
    (names.is_empty() || usize::from(number) < names.len()).then_some(number)
}

fn allowed(names: &[String]) -> String {
    let listed = &names[..names.len().min(LISTED_MAX)];
    let which = if listed.len() < names.len() {
        "start with"
    } else {
        "are"
    };
    format!(
        "must be exactly one of the model's classes, which {which} {listed:?}; --model-classes names them, and '#0' is the first"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn classes_are_found_in_any_spelling_and_never_guessed() {
        let names = [
            "Pepper,_bell___spot",
            "Pepper,_bell___healthy",
            "Hair crack",
            "none",
        ]
        .map(String::from);
        let among = |text: &str, count: usize| ClassList::One(text.into()).among(&names[..count]).ok();
        assert_eq!(
            among("hair-crack, Pepper,_bell___spot,#2", 4),
            Some(Some(vec![0, 2]))
        );
        assert_eq!(among("none", 3), Some(None));
        for unclear in ["Pepper", "crack", "", "#4", "1", "none", "hair crack,"] {
            assert_eq!(among(unclear, 4), None, "{unclear}");
        }
    }
}
