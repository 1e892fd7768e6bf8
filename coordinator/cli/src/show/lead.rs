//! The first lines of an answer, for a terminal.

use crate::show::output;
use imgcalc_client::lead::key_facts::KeyFacts;
use imgcalc_client::lead::{Summary, about_rows, about_savings};
use imgcalc_client::names::{Name, Names};
use imgcalc_client::table::Table;
use imgcalc_planning::explore::Answer;

/// The width of an answer, in characters.
const COLUMNS: usize = 100;
/// The columns of a confirmation that an answer leaves to `imgcalc explore`.
const DETAILS: [&str; 5] = ["difference", "faster", "images/s", "as a file", "small file"];
/// The width that labels leave for a fact or a command.
const FACT_COLUMNS: usize = COLUMNS - 16;

/// One fact a line, and then the commands.
pub(crate) fn key_facts(key: &KeyFacts, next: &[(&str, String)]) -> String {
    let facts = key
        .facts
        .iter()
        .map(|(label, value)| (label.as_str(), value.clone()));
    let warnings = key.warnings.iter().map(|warning| ("warning", warning.clone()));
    output::sections([
        wrapped(&key.alerts.join("\n")),
        labelled(facts.chain(warnings), next),
    ])
}

/// Long facts are wrapped, and commands are broken as a shell continues them.
pub(crate) fn labelled<'a>(
    facts: impl IntoIterator<Item = (&'a str, String)>,
    next: &[(&'a str, String)],
) -> String {
    let facts = facts
        .into_iter()
        .map(|(label, value)| (label, filled(value.split(' '), FACT_COLUMNS).join("\n")));
    output::facts(facts.chain(next.iter().map(|(label, command)| (*label, commands(command)))))
}

/// What it saves, what to use and what it may lose, for a build without key facts. Empty until a format has an accuracy.
pub(crate) fn brief(answer: &Answer) -> String {
    let Some(lead) = Summary::short(answer) else {
        return String::new();
    };
    let Some(found) = &answer.confirmation else {
        return wrapped(&text(&lead));
    };
    let top = text(&Summary {
        gain: lead.gain,
        headline: lead.headline,
        breakdown: lead.breakdown,
        warnings: lead.warnings,
        ..Summary::default()
    });
    let mut table = Table {
        heads: lead.heads,
        rows: lead.rows,
    }
    .without(&DETAILS);
    table.rows.retain(|row| row[0] != "guessing");
    output::sections([
        wrapped(&top),
        lines(
            &output::render(&table).trim_fmt(),
            about_rows(found).unwrap_or_default(),
        ),
        wrapped(&about_savings(found)),
        wrapped(&full_names(&lead.names)),
    ])
}

/// Breaks long commands before their options, as a shell continues them.
fn commands(text: &str) -> String {
    let broken = |line: &str| {
        let unquoted = line.rfind('\'').filter(|_| line.contains('\\')).unwrap_or(0);
        let is_outside = |&at: &usize| at > unquoted && line[at..].matches('\'').count().is_multiple_of(2);
        let mut start = 0;
        let ends = line
            .match_indices(" --")
            .map(|(at, _)| at)
            .filter(is_outside)
            .chain([line.len()]);
        filled(
            ends.map(|end| &line[std::mem::replace(&mut start, end + 1)..end]),
            FACT_COLUMNS - 6,
        )
        .join(" \\\n    ")
    };
    text.lines().map(broken).collect::<Vec<_>>().join("\n")
}

pub(crate) fn wrapped(text: &str) -> String {
    text.lines()
        .flat_map(|line| filled(line.split(' '), COLUMNS))
        .collect::<Vec<_>>()
        .join("\n")
}

/// Lines of at most this width. A longer word stays whole, so that it can be copied.
fn filled<'a>(words: impl Iterator<Item = &'a str>, width: usize) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in words {
        match lines.last_mut() {
            Some(line) if line.chars().count() + word.chars().count() < width => *line += &format!(" {word}"),
            _ => lines.push(word.into()),
        }
    }
    lines
}

fn text(lead: &Summary) -> String {
    let warnings = lead
        .warnings
        .iter()
        .map(|warning| format!("\nWarning: {warning}"));
    let top = lines(&lead.gain, &lines(&lead.headline, &lead.breakdown)) + &warnings.collect::<String>();
    let notes = lines(&lead.notes.join("\n"), &full_names(&lead.names));
    if lead.rows.is_empty() {
        return format!("{top}\n{notes}");
    }
    let table = output::table(&lead.heads.join(" | "), &lead.rows);
    output::sections([top, table.trim_fmt(), notes, lead.code.trim_end().into()])
}

/// Either may be empty.
fn lines(first: &str, second: &str) -> String {
    format!("{first}\n{second}").trim_matches('\n').into()
}

pub(super) fn full_names(names: &[Name]) -> String {
    let line = |name: &Name| format!("Full name of {}: {}", name.short, name.full);
    names.iter().map(line).collect::<Vec<_>>().join("\n")
}

/// The answer with all that qualifies it. Empty until a format has an accuracy.
pub(crate) fn of(answer: &Answer) -> String {
    let Some((full, short)) = Summary::of(answer).zip(Summary::short(answer)) else {
        return String::new();
    };
    let names = Names::of(answer).within(&text(&full));
    text(&Summary { names, ..short })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_is_broken_only_outside_its_quotes() {
        for name in ["my --photos", "Ada's --photos"] {
            let start = format!("  imgcalc convert {}", imgcalc_cluster::quoted(&name.repeat(9)));
            assert_eq!(
                commands(&format!("{start} --like a --out b")),
                format!("{start} \\\n    --like a --out b")
            );
        }
    }
}
