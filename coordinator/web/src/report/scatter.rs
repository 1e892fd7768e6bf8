//! Accuracy versus the cost of a format: all formats, the front as a line, and JPEG for comparison.

use super::choice::Choice;
use super::files_name;
use super::plot::{self, Area, Axis, Mark, Plot, Side, WIDTH, section};
use super::scale::Scale;
use super::tables::in_words;
use super::text::{bytes, count, percent, time, trimmed};
use imgcalc_client::names::Names;
use imgcalc_planning::explore::{Answer, Baseline, Candidate, Recommendation};
use imgcalc_shared::format::Format;
use imgcalc_shared::task::Storage;
use serde::Deserialize;
use std::collections::BTreeSet;

/// The quantity on the x axis.
#[derive(Clone, Copy, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum CostAxis {
    /// Inference time per image.
    Time,
    /// Bytes per image.
    Bytes,
}

const HEIGHT: f64 = 460.0;
const AREA: Area = Area {
    left: 58.0,
    right: 748.0,
    top: 34.0,
    bottom: 412.0,
};

impl CostAxis {
    fn of(self, candidate: &Candidate) -> f64 {
        match self {
            CostAxis::Time => candidate.time_us,
            CostAxis::Bytes => candidate.bytes,
        }
    }

    fn of_baseline(self, baseline: &Baseline) -> f64 {
        match self {
            CostAxis::Time => baseline.time_us,
            CostAxis::Bytes => baseline.bytes,
        }
    }

    fn words(self) -> (&'static str, &'static str, &'static str) {
        match self {
            CostAxis::Time => (
                "Accuracy versus inference time",
                "inference time per image (log)",
                "time",
            ),
            CostAxis::Bytes => (
                "Accuracy versus bytes per image",
                "bytes per image in columns (log)",
                "size",
            ),
        }
    }

    fn text(self) -> fn(f64) -> String {
        match self {
            CostAxis::Time => |us| trimmed(&time(us)),
            CostAxis::Bytes => |size| trimmed(&bytes(size)),
        }
    }

    fn has_budget(self, recommendation: &Recommendation) -> bool {
        match self {
            CostAxis::Time => recommendation.query.time_us.is_some(),
            CostAxis::Bytes => recommendation.query.bytes.is_some(),
        }
    }
}

/// The [`chart`] below its heading.
pub(super) fn figure(
    answer: &Answer,
    front: &[&Candidate],
    recommendations: &[Recommendation],
    axis: CostAxis,
) -> String {
    section(axis.words().0, &chart(answer, front, recommendations, axis))
}

/// The chart, or a note if no format has an accuracy. Each format is a circle whose title starts with its name and a
/// colon; the page relies on that.
pub(crate) fn chart(
    answer: &Answer,
    front: &[&Candidate],
    recommendations: &[Recommendation],
    axis: CostAxis,
) -> String {
    let (heading, x_title, cost) = axis.words();
    let known: Vec<(&Candidate, f64)> = answer
        .candidates
        .iter()
        .filter_map(|candidate| Some((candidate, candidate.accuracy.filter(|a| a.is_finite())?)))
        .collect();
    if known.is_empty() {
        return "<p class=\"quiet\">No format has an accuracy yet.</p>".into();
    }
    let line = best_within(front, axis);
    let (x, y) = scales(answer, &known, &line, axis);
    let at = |candidate: &Candidate, accuracy: f64| Some((x.at(axis.of(candidate))?, y.at(accuracy)?));

    let mut plot = Plot::new(HEIGHT, heading);
    plot.axes(
        AREA,
        Axis {
            scale: &x,
            title: x_title,
            text: axis.text(),
            ticks: 8,
        },
        Axis {
            scale: &y,
            title: "validation accuracy",
            text: |share| trimmed(&format!("{:.2} %", share * 100.0)),
            ticks: 7,
        },
    );
    let on_front: BTreeSet<Format> = front.iter().map(|candidate| candidate.format).collect();
    // The most important marks are drawn last, so that they appear on top.
    let rank = |candidate: &Candidate| (on_front.contains(&candidate.format), candidate.measured);
    let mut drawn = known.clone();
    drawn.sort_by_key(|(candidate, _)| rank(candidate));
    let (under, over_line): (Vec<_>, Vec<_>) = drawn
        .into_iter()
        .partition(|(candidate, _)| !on_front.contains(&candidate.format));
    let dot = |plot: &mut Plot, candidate: &Candidate, accuracy: f64| {
        let Some(place) = at(candidate, accuracy) else {
            return;
        };
        let (class, radius) = match rank(candidate) {
            (false, false) => ("o", 2.6),
            (false, true) => ("m", 3.6),
            (true, false) => ("fo", 4.0),
            (true, true) => ("fm", 4.6),
        };
        plot.dot(class, place, radius, &in_words(candidate, accuracy));
    };
    under
        .iter()
        .for_each(|(candidate, accuracy)| dot(&mut plot, candidate, *accuracy));
    draw_line(&mut plot, &line, &x, &y, axis);
    over_line
        .iter()
        .for_each(|(candidate, accuracy)| dot(&mut plot, candidate, *accuracy));

    draw_baselines(&mut plot, answer, &x, &y, axis);
    for candidate in front {
        if let Some(place) = candidate.accuracy.and_then(|accuracy| at(candidate, accuracy)) {
            plot.keep_clear(place, place, 5.0);
        }
    }
    let mut named: BTreeSet<Format> = BTreeSet::new();
    let find = |name: Storage| known.iter().find(|(one, _)| Some(one.format) == name.format());
    if let Some(choice) = Choice::of(answer, |name| {
        find(name).map(|(one, accuracy)| (one.bytes, *accuracy))
    }) {
        let across = match axis {
            // The confirmation's own times may be those of another net or machine.
            CostAxis::Time => find(choice.name).and_then(|(one, _)| x.at(one.time_us)),
            CostAxis::Bytes => x.at(choice.bytes),
        };
        choice.mark(
            &mut plot,
            AREA,
            across,
            choice.share.and_then(|share| y.at(share)),
        );
        named.extend(choice.name.format());
    }
    let names = Names::of(answer).quoted();
    let recommended = recommendations
        .iter()
        .filter(|one| axis.has_budget(one))
        .filter_map(|one| one.best);
    for candidate in recommended.filter(|candidate| named.insert(candidate.format)) {
        if let Some(place) = candidate.accuracy.and_then(|accuracy| at(candidate, accuracy)) {
            plot.ring("pick", place, 7.5);
            plot.label(
                "front",
                &[Side::Left, Side::Right],
                AREA,
                place,
                &names.shorten(&candidate.format.to_string()),
            );
        }
    }

    let caption = format!(
        "{} formats with an accuracy, {} of them measured. The line is the best accuracy within a {cost} budget; \
         its bars are 95 % intervals. {} formats are on the front when accuracy, time and size are all considered.",
        count(known.len() as u64),
        count(known.iter().filter(|(candidate, _)| candidate.measured).count() as u64),
        count(front.len() as u64),
    );
    let legend = [
        ("fm", Mark::Dot, "front, measured"),
        (
            "fo",
            Mark::Dot,
            if answer.design.is_some() {
                "front, scored"
            } else {
                "front, predicted"
            },
        ),
        ("m", Mark::Dot, "other, measured"),
        (
            "o",
            Mark::Dot,
            if answer.design.is_some() {
                "other, scored"
            } else {
                "other, predicted"
            },
        ),
        ("best", Mark::Line, "best within budget"),
        ("whisker", Mark::Upright, "95 % interval"),
        ("pick", Mark::Dot, "recommended"),
        ("jpeg", Mark::Diamond, "baselines"),
    ];
    plot::chart(&legend, &plot.finish(), &caption)
}

/// The formats on the front that are more accurate than every cheaper one, cheapest first.
pub(super) fn best_within<'a>(front: &[&'a Candidate], axis: CostAxis) -> Vec<(&'a Candidate, f64)> {
    let mut sorted: Vec<(&Candidate, f64)> = front
        .iter()
        .filter_map(|&candidate| Some((candidate, candidate.accuracy.filter(|a| a.is_finite())?)))
        .collect();
    sorted.sort_by(|(a, a_accuracy), (b, b_accuracy)| {
        axis.of(a)
            .total_cmp(&axis.of(b))
            .then(b_accuracy.total_cmp(a_accuracy))
    });
    let mut best = f64::NEG_INFINITY;
    sorted.retain(|&(_, accuracy)| {
        let better = accuracy > best;
        best = best.max(accuracy);
        better
    });
    sorted
}

fn scales(
    answer: &Answer,
    known: &[(&Candidate, f64)],
    line: &[(&Candidate, f64)],
    axis: CostAxis,
) -> (Scale, Scale) {
    let costs = known.iter().map(|(candidate, _)| axis.of(candidate));
    let costs = costs.chain(answer.baselines.iter().map(|baseline| axis.of_baseline(baseline)));
    let ends = line
        .iter()
        .flat_map(|(candidate, _)| [candidate.accuracy_low, candidate.accuracy_high]);
    let shares = known.iter().map(|(_, accuracy)| *accuracy).chain(ends.flatten());
    let shares = shares.chain(answer.baselines.iter().filter_map(|baseline| baseline.accuracy));
    let chosen = answer.confirmation.as_ref().map(|found| found.featured().bytes);
    let (left, right) = (AREA.left + 8.0, AREA.right - 8.0);
    (
        match axis {
            CostAxis::Time => Scale::log(costs, left, right),
            CostAxis::Bytes => Scale::log_bytes(costs.chain(chosen), left, right),
        },
        Scale::share(shares, AREA.bottom - 4.0, AREA.top + 4.0),
    )
}

fn draw_line(plot: &mut Plot, line: &[(&Candidate, f64)], x: &Scale, y: &Scale, axis: CostAxis) {
    let mut points = Vec::new();
    for (candidate, accuracy) in line {
        let (Some(left), Some(up)) = (x.at(axis.of(candidate)), y.at(*accuracy)) else {
            continue;
        };
        points.push((left, up));
        let ends = (
            candidate.accuracy_low.and_then(|low| y.at(low)),
            candidate.accuracy_high.and_then(|high| y.at(high)),
        );
        if let (Some(low), Some(high)) = ends {
            plot.line("whisker", (left, low), (left, high));
        }
    }
    plot.steps(&points, AREA.right);
}

/// Draws a baseline with a known accuracy as a diamond, and one without as a vertical line at its cost.
fn draw_baselines(plot: &mut Plot, answer: &Answer, x: &Scale, y: &Scale, axis: CostAxis) {
    let mut labels = Vec::new();
    for baseline in &answer.baselines {
        let name = files_name(baseline.files);
        let Some(left) = x.at(axis.of_baseline(baseline)) else {
            continue;
        };
        let title = format!(
            "{name}: {} · {} · {}",
            baseline
                .accuracy
                .map_or("accuracy not measured".to_string(), percent),
            time(baseline.time_us),
            bytes(baseline.bytes)
        );
        let place = match baseline.accuracy.and_then(|accuracy| y.at(accuracy)) {
            Some(up) => {
                plot.diamond("jpeg", (left, up), 6.5, &title);
                (left, up)
            }
            None => {
                plot.line("jpegline", (left, AREA.top), (left, AREA.bottom));
                (left, AREA.top + 10.0)
            }
        };
        plot.keep_clear(place, place, 7.0);
        labels.push((place, name));
    }
    let within = Area {
        top: 0.0,
        right: WIDTH,
        ..AREA
    };
    for (place, name) in labels {
        let sides = [Side::Middle, Side::Right, Side::Left];
        plot.label("jpegname", &sides, within, place, &name);
    }
}
