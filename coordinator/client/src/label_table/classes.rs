//! Answers as a person writes them: `cat`, `cat + dog`, `#17` for an output by its number, `none` and `other`.

use anyhow::{Context, ensure};
use imgcalc_program::printable;
use imgcalc_shared::model::{Answer, Model, composed, outputs_of, short_name};
use imgcalc_shared::task::ModelAnswer;
use std::collections::BTreeSet;

const SEPARATORS: [char; 4] = ['+', '|', ';', ','];

pub(super) struct Classes<'a> {
    /// Empty if the model has none.
    pub(super) names: &'a [String],
    pub(super) count: usize,
    pub(super) allows_several: bool,
    pub(super) abstains: bool,
}

impl<'a> Classes<'a> {
    pub(super) fn of(model: &Model, names: &'a [String], width: u32) -> Classes<'a> {
        Classes {
            names,
            count: names.len().max(width as usize),
            allows_several: model.answer() == Answer::Labels,
            abstains: model.rules.abstains,
        }
    }

    /// A class that is called `none` or `other` wins over these words, unless they are in brackets.
    pub(super) fn parse(&self, text: &str) -> anyhow::Result<ModelAnswer> {
        // With a single output, 0 means no, and is not that output's number.
        if self.count == 1 && self.only(|name| name == text).is_none() {
            match text.to_lowercase().trim_end_matches(".0") {
                "0" | "no" | "false" => return Ok(Vec::new()),
                "1" | "yes" | "true" => return Ok(vec![0]),
                _ => {}
            }
        }
        if let Some(class) = self.find(text) {
            return Ok(vec![class]);
        }
        let word = text.trim_matches(['(', ')']).to_lowercase();
        if word == "none" || word == "other" {
            let is_empty = self.allows_several || self.abstains && word == "none";
            return Ok(if is_empty { Vec::new() } else { vec![u16::MAX] });
        }
        let mut classes = BTreeSet::new();
        // A name may have separators of its own.
        let parts = text.split('+').flat_map(|part| {
            let is_name = self.find(part.trim()).is_some();
            part.split(move |letter| !is_name && SEPARATORS.contains(&letter))
        });
        for part in parts.map(str::trim) {
            classes.insert(self.find(part).with_context(|| {
                format!(
                    "{part:?} does not name one class of the model; write a class such as {:?} or `#0`, `{}` if none fits, or nothing",
                    self.word(0),
                    if self.allows_several { "none" } else { "other" }
                )
            })?);
        }
        ensure!(
            self.allows_several || classes.len() == 1,
            "{text:?} names several classes, but the model gives one; choose one"
        );
        Ok(classes.into_iter().collect())
    }

    /// What [`Classes::parse`] reads as this answer.
    pub(super) fn words(&self, answer: &[u16]) -> String {
        if answer.is_empty() {
            return "(none)".into();
        }
        Vec::from_iter(answer.iter().map(|&class| self.word(class))).join(" + ")
    }

    fn word(&self, class: u16) -> String {
        let Some(name) = self.names.get(usize::from(class)) else {
            return if self.count == 1 {
                "yes".into()
            } else {
                class.to_string()
            };
        };
        let is_readable = name.starts_with(char::is_alphanumeric)
            && printable(name.trim()) == *name
            && !(self.allows_several && name.contains('+'));
        if is_readable && self.only(|own| own == name) == Some(class) {
            name.clone()
        } else {
            let name = printable(name.trim().replace(SEPARATORS, " "));
            format!("#{class} {name}").trim_end().into()
        }
    }

    fn find(&self, text: &str) -> Option<u16> {
        let output = |digits: &str| number(digits).filter(|&class| usize::from(class) < self.count);
        self.only(|name| name == text)
            .or_else(|| self.only(|name| composed(name) == composed(text)))
            .or_else(|| self.only(|name| composed(short_name(name)) == composed(text)))
            .or_else(|| outputs_of(self.names, &[text.to_string()]).ok()?.pop())
            .or_else(|| match text.strip_prefix('#') {
                Some(rest) => output(rest.split(' ').next()?).filter(|_| !rest.contains(SEPARATORS)),
                None if self.names.is_empty() => output(text).filter(|_| self.count > 1),
                // Spreadsheets turn 007 into 7.
                None => number(text).and_then(|own| self.only(|name| number(name) == Some(own))),
            })
    }

    /// The class whose name fits, unless several do.
    fn only(&self, fits: impl Fn(&str) -> bool) -> Option<u16> {
        let mut fitting = (0..=u16::MAX).zip(self.names).filter(|(_, name)| fits(name));
        let (class, _) = fitting.next()?;
        fitting.next().is_none().then_some(class)
    }
}

/// pandas writes 7.0 in a column with empty cells.
fn number(text: &str) -> Option<u16> {
    text.strip_suffix(".0").unwrap_or(text).parse().ok()
}
