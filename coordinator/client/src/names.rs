//! Short names for learned formats, whose full names spell out a whole table.
//!
//! Text is written with full names, as JSON needs them, and is shortened when it is shown.

use imgcalc_data::dataset::NamedFormat;
use imgcalc_planning::confirm::result::Decision;
use imgcalc_planning::explore::Answer;
use imgcalc_shared::format::Format;
use serde::Serialize;

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Name {
    /// Such as "the learned format `photos`" or "learned format 2". It needs no escaping in a page or a terminal.
    pub short: String,
    pub full: String,
}

/// The learned formats of an answer. Each has the same number in the terminal, the report and the page.
#[derive(Debug, Serialize)]
pub struct Names(pub Vec<Name>);

impl Names {
    pub fn of(answer: &Answer) -> Names {
        let mut formats: Vec<Format> = Vec::new();
        let mut holding: Option<Format> = None;
        if let Some(found) = &answer.confirmation {
            let best = found.format.name.format();
            holding = best.filter(|_| found.comparison.decision == Decision::Holds);
            formats.extend(best);
            formats.extend(found.finalists.iter().filter_map(|one| one.name.format()));
            let margins = found.model.iter().flat_map(|model| &model.other_margins);
            formats.extend(margins.filter_map(|one| one.choice.name.format()));
        }
        formats.extend(answer.candidates.iter().map(|one| one.format));
        let build = answer.build.0.rsplit_once('-').map_or("", |(name, _)| name);
        Names::new(&formats, holding, build)
    }

    fn new(formats: &[Format], holding: Option<Format>, build: &str) -> Names {
        let is_argument = matches!(build.parse::<NamedFormat>(), Ok(NamedFormat::Build(_)));
        let mut names: Vec<Name> = Vec::new();
        // Positions are a part of the table.
        for format in formats.iter().filter(|format| format.has_table()) {
            let full = format.to_string();
            let short = if is_argument && holding == Some(*format) {
                format!("the learned format `{build}`")
            } else {
                format!("learned format {}", names.len() + 1)
            };
            if names.iter().all(|name| name.full != full) {
                names.push(Name { short, full });
            }
        }
        Names(names)
    }

    /// With quotation marks instead of backticks, for charts and captions.
    pub fn quoted(mut self) -> Names {
        for name in &mut self.0 {
            name.short = name.short.replacen('`', "“", 1).replace('`', "”");
        }
        self
    }

    /// Replaces full names, except in commands. A name on its own, as in a table, has no article.
    pub fn shorten(&self, text: &str) -> String {
        if let Some(name) = self.find(text) {
            return name.short.trim_start_matches("the ").into();
        }
        let mut shortened = String::new();
        for (word, rest) in words(text) {
            let name = self.find(word).filter(|_| !shortened.ends_with("--format "));
            shortened.push_str(name.map_or(word, |name| name.short.as_str()));
            shortened.push_str(rest);
        }
        shortened
    }

    /// Those whose full name is in this text.
    pub fn within(&self, text: &str) -> Vec<Name> {
        let occurs = |name: &&Name| words(text).any(|(word, _)| word == name.full);
        self.0.iter().filter(occurs).cloned().collect()
    }

    fn find(&self, full: &str) -> Option<&Name> {
        self.0.iter().find(|name| name.full == full)
    }
}

/// For progress, which is shown before there is an answer to number the formats.
pub fn unnamed(text: &str) -> String {
    let is_learned = |word: &str| word.parse::<Format>().is_ok_and(|format| format.has_table());
    words(text)
        .flat_map(|(word, rest)| {
            [
                if is_learned(word) {
                    "a learned format"
                } else {
                    word
                },
                rest,
            ]
        })
        .collect()
}

/// Each word with the punctuation after it. Whole words are compared, because one name can be the start of another.
fn words(text: &str) -> impl Iterator<Item = (&str, &str)> {
    let is_mark = |letter: char| !letter.is_ascii_alphanumeric();
    text.split_inclusive(move |letter: char| is_mark(letter) && !matches!(letter, '-' | '.'))
        .map(move |part| part.split_at(part.trim_end_matches(is_mark).len()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_format_that_holds_is_named_after_the_build() {
        let flat = "1x1-b8-k4-q20";
        let table = "1x1-b16-square-k16-q76-z20-tebca99ab.b9bb9cff.7689dedg";
        let placed = format!("{table}-p8bacc.a646c.a545b.9555b.9899b");
        let formats: [Format; 4] = [table, flat, table, placed.as_str()].map(|name| name.parse().unwrap());
        let names = Names::new(&formats, Some(formats[0]), "photos");
        assert_eq!(
            names.shorten(&format!(
                "Use {table}. Not {flat} ({placed}), or `--format {table}`…"
            )),
            format!("Use the learned format `photos`. Not {flat} (learned format 2), or `--format {table}`…")
        );
        assert_eq!(
            unnamed(&format!("try {placed}, {flat} and 2 more")),
            format!("try a learned format, {flat} and 2 more")
        );
        assert_eq!(names.within(&placed).len(), 1);
        assert_eq!(names.quoted().shorten(table), "learned format “photos”");
        for (holding, build) in [(None, "photos"), (Some(formats[0]), "<b>")] {
            assert_eq!(
                Names::new(&formats, holding, build).shorten(table),
                "learned format 1"
            );
        }
    }
}
