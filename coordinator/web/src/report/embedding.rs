//! The map of formats, with the walk through the recommended ones.

use super::plot::{Area, Mark, Plot, Side, figure};
use super::scale::Scale;
use super::tables::status;
use super::text::{percent, time};
use imgcalc_planning::explore::{Answer, Candidate};
use imgcalc_planning::methods::embedding::Step;
use imgcalc_shared::format::Format;
use std::collections::BTreeMap;

const HEIGHT: f64 = 520.0;
const AREA: Area = Area {
    left: 20.0,
    right: 740.0,
    top: 20.0,
    bottom: 500.0,
};

/// The figure; empty if formats were not embedded.
pub(super) fn map(answer: &Answer) -> String {
    let Some(facts) = &answer.embedding else {
        return String::new();
    };
    let x = Scale::linear(facts.map.iter().map(|(_, [x, _])| *x), AREA.left, AREA.right);
    let y = Scale::linear(facts.map.iter().map(|(_, [_, y])| *y), AREA.bottom, AREA.top);
    let candidates: BTreeMap<Format, &Candidate> = answer
        .candidates
        .iter()
        .map(|candidate| (candidate.format, candidate))
        .collect();
    let words = |format: Format| match candidates.get(&format) {
        Some(candidate) => {
            let accuracy = candidate.accuracy.map_or(String::new(), |accuracy| {
                format!(", accuracy {} ({})", percent(accuracy), status(candidate))
            });
            format!("{format}: {}{accuracy}", time(candidate.time_us))
        }
        None => format.to_string(),
    };
    let place = |at: [f64; 2]| x.at(at[0]).zip(y.at(at[1]));
    let mut plot = Plot::new(HEIGHT, "map of format embeddings");
    for (format, at) in &facts.map {
        let Some(at) = place(*at) else { continue };
        let trained = candidates.get(format).is_some_and(|candidate| candidate.measured);
        plot.dot(if trained { "m" } else { "o" }, at, 3.0, &words(*format));
    }
    let on_map: BTreeMap<Format, [f64; 2]> = facts.map.iter().copied().collect();
    let at = |step: &Step| place(*on_map.get(&step.format)?);
    let walk = facts.steps.iter().filter_map(|step| Some((step, at(step)?)));
    let walk: Vec<(&Step, (f64, f64))> = walk.collect();
    let places: Vec<(f64, f64)> = walk.iter().map(|(_, place)| *place).collect();
    plot.lines("best", &places);
    for (step, at) in &walk {
        plot.dot(
            "fm",
            *at,
            4.5,
            &format!("{}, agreement {:.3}", words(step.format), step.agreement),
        );
        plot.keep_clear(*at, *at, 6.0);
    }
    let ends = [walk.first(), walk.last()];
    let label_count = walk.len().min(2);
    for (step, at) in ends.into_iter().flatten().take(label_count) {
        plot.label(
            "front",
            &[Side::Right, Side::Left],
            AREA,
            *at,
            &step.format.to_string(),
        );
    }
    let legend = [
        ("fm", Mark::Dot, "recommended, one per bucket"),
        ("best", Mark::Line, "the walk from the densest to the fastest"),
        ("m", Mark::Dot, "other formats that were trained"),
        ("o", Mark::Dot, "other formats"),
    ];
    let caption = format!(
        "Two formats are close together if a net trained without labels represents the same images similarly in both. The \
         plot shows the two directions in which their vectors differ most. Embedding {} formats cost as much as {:.1} epochs of training on pixels.",
        facts.map.len(),
        facts.cost_epochs
    );
    figure("Map of formats", &legend, &plot.finish(), &caption)
}
