//! The answer of a joint search, by a user's questions. The report and the page show the same sections.

mod entrants;
mod errors;

use super::lead::{self, with_code};
use super::text::escape;
use super::{plot, seen, tables};
use imgcalc_client::lead::key_facts::KeyFacts;
use imgcalc_client::names::unnamed;
use imgcalc_client::table::{Table, tournament};
use imgcalc_coordinator::view::BuildView;
use imgcalc_planning::confirm::standings::Standings;
use imgcalc_planning::explore::Answer;
use imgcalc_planning::plan::Plan;
use imgcalc_program::printable;
use tokio::task::block_in_place;

/// `None` unless it is a search within a time that has an answer. It blocks while it reads images.
pub(crate) fn sections(view: &BuildView, plan: &Plan, answer: &Answer) -> Option<String> {
    let key = answer
        .is_joint()
        .then(|| block_in_place(|| KeyFacts::with_source(view, plan, answer)))??;
    let standings = plan.findings.standings();
    let format = answer.confirmation.as_ref().map(|found| {
        let pictures = seen::pictures(&view.build, found);
        plot::section(
            "What does the format look like?",
            &(pictures + &standings.map_or(String::new(), chain)),
        )
    });
    let parts = [
        plot::section("What won, and what did it cost?", &what_won(&key, answer)),
        standings.map_or(String::new(), |standings| entrants::section(standings, answer)),
        errors::section(view, plan),
        format.unwrap_or_default(),
        lead::method(answer),
    ];
    Some(parts.concat())
}

fn what_won(key: &KeyFacts, answer: &Answer) -> String {
    let warnings = |texts: &[String]| -> String {
        texts
            .iter()
            .map(|text| format!("<p class=\"warning\">{}</p>\n", with_code(text)))
            .collect()
    };
    let fact = |(label, value): &(String, String)| {
        let label = if label.is_empty() {
            String::new()
        } else {
            format!("<dt>{}</dt>", escape(label))
        };
        format!("{label}<dd>{}</dd>\n", escape(value))
    };
    format!(
        "{}<dl class=\"facts\">{}<dt>package it</dt><dd><code>imgcalc deploy {}</code></dd></dl>\n{}",
        warnings(&key.alerts),
        String::from_iter(key.facts.iter().map(fact)),
        escape(&answer.build.0),
        warnings(&key.warnings)
    )
}

fn chain(standings: &Standings) -> String {
    if standings.chain.is_empty() {
        return String::new();
    }
    let mut table = tournament::chain(standings);
    for cell in table.rows.iter_mut().flatten() {
        *cell = unnamed(cell);
    }
    format!(
        "<details><summary>All formats and files that were tried</summary>\n{}<p class=\"quiet\">{}</p></details>\n",
        grid(&table),
        escape(&tournament::about_chain(standings))
    )
}

/// Its text wraps. Characters that would turn a name around are written as their codes.
fn grid(table: &Table) -> String {
    let rows = table
        .rows
        .iter()
        .map(|row| row.iter().map(|cell| escape(&printable(cell))).collect());
    let is_text = |column: usize| !table.heads[column].starts_with('>');
    format!(
        "<div class=\"wrap\">{}</div>",
        tables::aligned(&Vec::from_iter(table.titles()), is_text, rows)
    )
}
