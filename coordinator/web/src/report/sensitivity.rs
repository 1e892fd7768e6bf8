//! A sensitivity analysis: how much each primitive affects accuracy, and the recommended design space.

use super::plot::{Area, Mark, Plot, figure as section, nothing};
use super::scale::Scale;
use super::tables;
use super::text::{escape, percent};
use imgcalc_client::table::sensitivity;
use imgcalc_planning::explore::Answer;
use imgcalc_planning::research::sensitivity::{Estimate, SensitivityFacts};

const HEADING: &str = "What matters in a format";
const ROW: f64 = 30.0;
const TOP: f64 = 48.0;
const NAME: f64 = 200.0;
const BARS: (f64, f64) = (210.0, 700.0);

/// The figures; empty if the build is not a sensitivity analysis.
pub(super) fn figures(answer: &Answer) -> String {
    let Some(facts) = &answer.sensitivity else {
        return String::new();
    };
    let certainty = escape(&facts.certainty());
    if facts.primitives.is_empty() {
        return nothing(HEADING, &format!("No result: {certainty}."));
    }
    let caption = format!(
        "Effect: accuracy of the best level of a primitive minus that of the worst, averaged over the levels of the others. \
         Interaction: the joint effect of two primitives beyond their separate effects. Lines: 95 % intervals. Design: {}; {certainty}.",
        facts.progress()
    );
    let legend = [
        ("read", Mark::Square, "effect"),
        ("range", Mark::Square, "interaction"),
        ("whisker", Mark::Line, "95 % interval"),
    ];
    let space = match &facts.recommended {
        None => String::new(),
        Some(recommended) => format!(
            "<section><h2>Recommended design space</h2>\n<div class=\"scroll\"><pre>{}</pre></div>\n\
             <p class=\"quiet\">Use this in the spec for the next build.</p></section>\n",
            recommended
                .toml()
                .lines()
                .map(escape)
                .collect::<Vec<_>>()
                .join("\n")
        ),
    };
    section(HEADING, &legend, &drawing(facts), &caption) + &numbers(facts) + &space
}

fn drawing(facts: &SensitivityFacts) -> String {
    let effects = facts.primitives.iter().map(|facts| {
        let words = facts.primitive.words().to_string();
        ("read", words, facts.accuracy.size)
    });
    let interactions = facts.interactions.iter().map(|facts| {
        let [a, b] = facts.between;
        (
            "range",
            format!("{} and {}", a.words(), b.words()),
            facts.accuracy,
        )
    });
    let rows: Vec<(&str, String, Estimate)> = effects.chain(interactions).collect();
    let ends = rows
        .iter()
        .flat_map(|(.., size)| [Some(0.0), Some(size.value), size.low, size.high]);
    let scale = Scale::linear(ends.flatten(), BARS.0, BARS.1);
    let bottom = TOP + ROW * rows.len() as f64;
    let mut plot = Plot::new(bottom + 12.0, HEADING);
    plot.text("title", (BARS.0, 14.0), "points of accuracy");
    for tick in scale.ticks(6) {
        let Some(place) = scale.at(tick) else { continue };
        plot.line("grid", (place, TOP - 4.0), (place, bottom));
        plot.text("tick mid", (place, TOP - 10.0), &format!("{:.0}", 100.0 * tick));
    }
    for (index, (class, name, size)) in rows.iter().enumerate() {
        let middle = TOP + ROW * (index as f64 + 0.5);
        plot.text("name end", (NAME, middle + 4.0), name);
        let (Some(zero), Some(end)) = (scale.at(0.0), scale.at(size.value)) else {
            continue;
        };
        let area = Area {
            left: zero.min(end),
            right: zero.max(end),
            top: middle - 9.0,
            bottom: middle + 9.0,
        };
        plot.bar(class, area, &format!("{name}: {}", percent(size.value)));
        if let (Some(low), Some(high)) = (
            size.low.and_then(|low| scale.at(low)),
            size.high.and_then(|high| scale.at(high)),
        ) {
            plot.line("whisker", (low, middle), (high, middle));
        }
    }
    plot.finish()
}

fn numbers(facts: &SensitivityFacts) -> String {
    let note = "On time and on bytes: the ratio of the costliest level to the cheapest.";
    let effects = tables::render("Effects of each primitive", &sensitivity::effects(facts), note);
    let note = "Means over all levels of the other primitives.";
    effects + &tables::render("Levels of each primitive", &sensitivity::levels(facts), note)
}
