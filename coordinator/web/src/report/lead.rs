//! The answer in words, above everything else.

use super::tables;
use super::text::escape;
use imgcalc_client::lead::Summary;
use imgcalc_client::names::{Name, Names};
use imgcalc_planning::explore::Answer;

/// Empty until a format has an accuracy.
pub(super) fn section(answer: &Answer) -> String {
    Summary::short(answer).map_or(String::new(), |lead| {
        let heading = if lead.gain.is_empty() {
            "<h2>What to use</h2>".into()
        } else {
            format!("<h2 class=\"gain\">{}</h2>", escape(&lead.gain))
        };
        let [open, notes] = words(&lead, answer);
        format!("<section>{heading}\n{open}<details><summary>Notes</summary>\n{notes}</details></section>\n")
    })
}

/// The same, folded, for an answer that has begun with its key facts.
pub(super) fn method(answer: &Answer) -> String {
    Summary::short(answer).map_or(String::new(), |lead| {
        format!(
            "<section><h2>How was this measured?</h2>\n<details><summary>The final test, and all notes</summary>\n{}</details></section>\n",
            words(&lead, answer).concat()
        )
    })
}

/// The answer with its warnings and its table, and the notes.
fn words(lead: &Summary, answer: &Answer) -> [String; 2] {
    let paragraphs = |class: &str, texts: &[String]| -> String {
        texts
            .iter()
            .map(|text| format!("<p class=\"{class}\">{}</p>\n", with_code(text)))
            .collect()
    };
    let code = if lead.code.is_empty() {
        String::new()
    } else {
        format!("<pre><code>{}</code></pre>\n", by_line(&lead.code, escape))
    };
    let heads = Vec::from_iter(lead.heads.iter().map(|head| head.trim_start_matches('>')));
    let rows = lead
        .rows
        .iter()
        .map(|row| row.iter().map(|cell| with_code(cell)).collect());
    let names: String = lead.names.iter().map(full_name).collect();
    let all = Names::of(answer).0;
    let others: String = all
        .iter()
        .filter(|name| !lead.names.contains(name))
        .map(full_name)
        .collect();
    let open = format!(
        "<p class=\"lead\">{}</p>\n{}{}{names}{code}",
        by_line(&format!("{}\n{}", lead.headline, lead.breakdown), with_code),
        paragraphs("warning", &lead.warnings),
        if heads.is_empty() {
            String::new()
        } else {
            tables::grid(&heads, 1, rows)
        },
    );
    [open, paragraphs("quiet", &lead.notes) + &others]
}

fn full_name(name: &Name) -> String {
    format!(
        "<p class=\"quiet\">Full name of {}: <code class=\"whole\">{}</code></p>\n",
        with_code(&name.short),
        name.full
    )
}

/// Keeps the line breaks, which [`escape`] would turn into spaces.
fn by_line(text: &str, html: fn(&str) -> String) -> String {
    text.lines().map(html).collect::<Vec<_>>().join("\n")
}

/// Gives learned formats their short names in the sections below the answer. Tooltips keep the full ones.
pub(super) fn with_short_names(mut html: String, answer: &Answer) -> String {
    let names = Names::of(answer).quoted();
    for name in &names.0 {
        // Set as code, a short name would look like an argument.
        html = html.replace(&format!("<code>{}</code>", name.full), &name.full);
    }
    let shorten = |part: &str| match part.split_once('>') {
        Some((tag, text)) if !matches!(tag, "title" | "pre") => format!("{tag}>{}", names.shorten(text)),
        _ => part.to_string(),
    };
    html.split('<').map(shorten).collect::<Vec<_>>().join("<")
}

/// Escapes text, and marks what is between backticks as code.
pub(super) fn with_code(text: &str) -> String {
    let part = |(at, part): (usize, &str)| match at % 2 {
        0 => escape(part),
        _ => format!("<code>{}</code>", escape(part)),
    };
    text.split('`').enumerate().map(part).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::{html, sample};
    use imgcalc_planning::confirm::result::{Decision, Winner};
    use imgcalc_planning::testing;
    use imgcalc_shared::task::Storage;

    #[test]
    fn code_keeps_its_lines() {
        assert_eq!(by_line("if a < b:\n    pass\n", escape), "if a &lt; b:\n    pass");
    }

    #[test]
    fn the_gain_comes_first_and_the_full_name_appears_once() {
        let full = "1x1-b16-square-k16-q76-z20-tebca99ab.b9bb9cff.7689dedg";
        let mut build = testing::build();
        build.confirm = Some(testing::confirmation(&build));
        let mut answer = testing::run(&build, |_| 0, |_| false).0.answer(&build);
        answer.build.0 = "photos-01234567".into();
        let found = answer.confirmation.as_mut().unwrap();
        found.winner = Winner::Format;
        found.scaled = false;
        found.comparison.decision = Decision::Holds;
        found.format.name = Storage::Format(full.parse().unwrap());
        let page = html(&answer, &[], &sample::facts());
        assert_eq!(page.matches(full).count(), 1);
        let (open, _) = page.split_once("<details>").unwrap();
        for part in [
            "\"gain\">Your ",
            "Use the learned format <code>photos</code>.",
            "no unseen images",
            full,
        ] {
            assert!(open.contains(part), "{part}: {open}");
        }
        assert!(!open.contains("Times are per image"), "{open}");
        assert!(
            Summary::of(&answer)
                .unwrap()
                .rows
                .iter()
                .any(|row| row[0] == full)
        );
    }
}
