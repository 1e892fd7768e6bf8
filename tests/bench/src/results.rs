//! The results of a benchmark as data, and the page that is made from them. Its conclusion and its headings are written by hand.

use crate::Table;
use anyhow::Context;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;

/// The latest run of each section.
#[derive(Default, Serialize, Deserialize)]
pub struct Results(pub BTreeMap<String, Run>);

#[derive(Clone, Serialize, Deserialize)]
pub struct Run {
    pub command: String,
    /// Date, commit and machine.
    pub made: String,
    pub notes: String,
    pub tables: Vec<Table>,
}

impl Results {
    /// Empty if there is no such file.
    pub fn read(path: &Path) -> anyhow::Result<Results> {
        if !path.exists() {
            return Ok(Results::default());
        }
        serde_json::from_slice(&std::fs::read(path)?)
            .with_context(|| format!("cannot read {}; restore or delete it", path.display()))
    }

    /// The page with these tables below the headings of their sections. A chapter keeps its number of tables, so the last ones
    /// can be deleted from the page and stay in the data.
    pub fn on_page(&self, page: String) -> String {
        self.0.iter().fold(page, |page, (section, run)| {
            let is_only = run.command.starts_with("make ") && !run.command.contains("SECTIONS=");
            with_chapter(&page, (!is_only).then_some(section), run)
        })
    }
}

impl fmt::Display for Run {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "\n{}",
            format!("`{}`: {}. {}", self.command, self.made, self.notes).trim_end()
        )?;
        self.tables.iter().try_for_each(|table| write!(f, "\n{table}"))
    }
}

/// Replaces the text of the chapter whose heading or command names this section, or appends a chapter. A benchmark with a single
/// section has a single chapter.
fn with_chapter(file: &str, section: Option<&str>, run: &Run) -> String {
    const HEAD: &str = "\n## ";
    let mut chapters: Vec<String> = file.split(HEAD).map(String::from).collect();
    let is_it = |old: &&mut String| {
        section.is_none_or(|name| {
            old.lines()
                .next()
                .is_some_and(|heading| heading.eq_ignore_ascii_case(name))
                || old.contains(&format!("SECTIONS={name}`:"))
        })
    };
    match chapters.iter_mut().skip(1).find(is_it) {
        Some(old) => {
            let mut shown = run.clone();
            shown.tables.truncate(old.matches("\n|---").count().max(1));
            *old = format!("{}\n{shown}", old.lines().next().unwrap_or_default());
        }
        None => chapters.push(format!("{}\n{run}", section.unwrap_or("Results"))),
    }
    chapters.join(HEAD)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(section: &str, titles: &[&str]) -> Run {
        Run {
            command: format!("make SECTIONS={section}"),
            made: "today".into(),
            notes: String::new(),
            tables: titles.iter().map(|title| Table::new(*title, ["s"])).collect(),
        }
    }

    #[test]
    fn a_chapter_replaces_only_the_tables_that_its_section_shows() {
        let write = run("write", &["first", "second"]);
        let reading = |title: &str| format!("# Speed\n\n## Reading\n{}", run("read", &[title]));
        let page = |title: &str| format!("{}\n## write\n{write}", reading(title));
        let file = with_chapter(&reading("old"), Some("write"), &write);
        assert_eq!(file, page("old"));
        assert_eq!(with_chapter(&file, Some("write"), &write), file);
        let read = run("read", &["new", "detail"]);
        assert_eq!(with_chapter(&file, Some("read"), &read), page("new"));
        assert_eq!(with_chapter(&reading("old"), None, &read), reading("new"));
    }
}
