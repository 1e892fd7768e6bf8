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

#[derive(Serialize, Deserialize)]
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

    /// The page with these tables below the headings of their sections.
    pub fn on_page(&self, page: String) -> String {
        self.0.iter().fold(page, |page, (section, run)| {
            with_chapter(
                &page,
                run.command.contains("SECTIONS=").then_some(section),
                &run.to_string(),
            )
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

/// Replaces the text of the chapter whose command names this section, or appends a chapter. A benchmark with a single
/// section has a single chapter.
fn with_chapter(file: &str, section: Option<&str>, text: &str) -> String {
    const HEAD: &str = "\n## ";
    let mut chapters: Vec<String> = file.split(HEAD).map(String::from).collect();
    let is_it = |old: &&mut String| section.is_none_or(|name| old.contains(&format!("SECTIONS={name}`:")));
    match chapters.iter_mut().skip(1).find(is_it) {
        Some(old) => *old = format!("{}\n{text}", old.lines().next().unwrap_or_default()),
        None => chapters.push(format!("{}\n{text}", section.unwrap_or("Results"))),
    }
    chapters.join(HEAD)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chapter_replaces_only_the_text_of_its_section() {
        let text = |section: &str, figure: u8| format!("\n`make SECTIONS={section}`: {figure}\n");
        let page = |read: u8| {
            format!(
                "# Speed\n\n## Reading\n{}\n## write\n{}",
                text("read", read),
                text("write", 2)
            )
        };
        let file = format!("# Speed\n\n## Reading\n{}", text("read", 1));
        let file = with_chapter(&file, Some("write"), &text("write", 2));
        assert_eq!(file, page(1));
        assert_eq!(with_chapter(&file, Some("read"), &text("read", 3)), page(3));
        assert_eq!(
            with_chapter("# A\n\n## B\n\none\n", None, "\ntwo\n"),
            "# A\n\n## B\n\ntwo\n"
        );
    }
}
