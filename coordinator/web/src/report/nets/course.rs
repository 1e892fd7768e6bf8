//! The progress of a search over nets: accuracy in training order, expected and actual results, learning curves.

use super::{accuracies, in_words};
use crate::report::overlay::{self, Curve};
use crate::report::plot::{Area, Axis, Mark, Plot, figure};
use crate::report::scale::Scale;
use crate::report::text::{number, percent};
use imgcalc_planning::explore::{NetCandidate, NetSearchFacts};
use imgcalc_planning::methods::nets::settings::{NetScore, Reason};

const HEIGHT: f64 = 320.0;
const AREA: Area = Area {
    left: 56.0,
    right: 744.0,
    top: 28.0,
    bottom: 270.0,
};

/// At most this many curves are drawn: those of the best nets. More would be unreadable.
const LINES_MAX: usize = 400;

/// The accuracies in the order in which the nets were chosen, and the best so far.
pub(super) fn in_turn(facts: &NetSearchFacts) -> String {
    let chosen = facts.chosen();
    let y = Scale::share(
        chosen.iter().filter_map(|(_, one)| one.accuracy),
        AREA.bottom,
        AREA.top,
    );
    let x = Scale::from_zero([chosen.len() as f64], AREA.left, AREA.right);
    let mut plot = Plot::new(HEIGHT, "accuracy of nets in the order in which they were chosen");
    let turns = Axis {
        scale: &x,
        title: "trainings",
        text: number,
        ticks: chosen.len().clamp(1, 8),
    };
    plot.axes(AREA, turns, accuracies(&y));
    let (mut best, mut steps) = (f64::NEG_INFINITY, Vec::new());
    for (turn, (at, candidate)) in (1..).zip(chosen) {
        let accuracy = candidate.accuracy.unwrap_or(f64::NAN);
        let Some((left, up)) = x.at(f64::from(turn)).zip(y.at(accuracy)) else {
            continue;
        };
        if accuracy > best {
            steps.push((left, up));
            best = accuracy;
        }
        let is_random = candidate.reason.as_ref().and_then(promise).is_none();
        let (class, radius) = if is_random { ("m", 3.0) } else { ("fm", 3.6) };
        plot.dot(class, (left, up), radius, &in_words(facts, at, candidate));
    }
    plot.steps(&steps, AREA.right);
    let legend = [
        ("fm", Mark::Dot, "chosen by its score"),
        ("m", Mark::Dot, "chosen without a score"),
        ("best", Mark::Line, "best so far"),
    ];
    let caption = "The marks are the trained nets, in the order in which the search chose them.";
    figure("Nets in order of training", &legend, &plot.finish(), caption)
}

/// What the search expected of the nets, compared with their results; empty if it made no predictions.
pub(super) fn promised(facts: &NetSearchFacts) -> String {
    let both: Vec<(usize, &NetCandidate, (f64, bool), f64)> = facts
        .ranked()
        .into_iter()
        .filter_map(|(at, one, accuracy)| Some((at, one, one.reason.as_ref().and_then(promise)?, accuracy)))
        .filter(|(.., promise, accuracy)| promise.0.is_finite() && accuracy.is_finite())
        .collect();
    let Some(&(.., (_, is_accuracy), _)) = both.first() else {
        return String::new();
    };
    let by = both.iter().find_map(|(_, one, ..)| match one.reason {
        Some(Reason::Promises { by, .. }) => Some(by),
        _ => None,
    });
    let y = Scale::share(both.iter().map(|(.., accuracy)| *accuracy), AREA.bottom, AREA.top);
    let promises = both.iter().map(|(.., promise, _)| promise.0);
    let x = match by {
        Some(NetScore::Parameters | NetScore::Flops) => {
            Scale::log(promises, AREA.left + 8.0, AREA.right - 8.0)
        }
        _ => Scale::linear(promises, AREA.left, AREA.right),
    };
    let mut plot = Plot::new(HEIGHT, "accuracy of nets plotted against their scores");
    let title = match by {
        Some(NetScore::Ranks) => "minus the mean rank over all proxies".to_string(),
        Some(by) => format!("{by} of the untrained net"),
        None if both
            .iter()
            .any(|(_, one, ..)| matches!(one.reason, Some(Reason::Shares { .. }))) =>
        {
            "accuracy with its share of the supernet's weights".to_string()
        }
        None => "expected accuracy".to_string(),
    };
    let promises = Axis {
        scale: &x,
        title: &title,
        text: if is_accuracy { percent } else { signed },
        ticks: 8,
    };
    plot.axes(AREA, promises, accuracies(&y));
    for (at, candidate, (promise, _), accuracy) in &both {
        if let Some(place) = x.at(*promise).zip(y.at(*accuracy)) {
            plot.dot("fm", place, 3.6, &in_words(facts, *at, candidate));
        }
    }
    let legend = [("fm", Mark::Dot, "chosen by its score")];
    let caption = "The clearer the upward trend from left to right, the better the search predicted the results. Nets with \
                   lower scores are not shown, because they were not trained.";
    figure("Expected and actual results", &legend, &plot.finish(), caption)
}

/// The value that led to a net being chosen, and whether that value is an accuracy; `None` if there was no such value.
fn promise(reason: &Reason) -> Option<(f64, bool)> {
    match reason {
        Reason::Drawn | Reason::Shortlisted => None,
        Reason::Promises { score, .. } => Some((*score, false)),
        Reason::Shares { accuracy, .. } => Some((*accuracy, true)),
        Reason::Predicted { accuracy, .. } => Some(((*accuracy)?, true)),
    }
}

fn signed(value: f64) -> String {
    match value < 0.0 {
        true => format!("−{}", number(-value)),
        false => number(value),
    }
}

/// The learning curves of the trained nets in one plot; empty if none were recorded.
pub(super) fn curves(facts: &NetSearchFacts) -> String {
    let mut ranked = facts.ranked();
    ranked.truncate(LINES_MAX);
    if ranked.iter().all(|(_, candidate, _)| candidate.curve.is_empty()) {
        return String::new();
    }
    // The best net comes last, so that it appears on top.
    let curves = ranked.iter().rev().map(|&(at, candidate, _)| {
        Curve::new(
            Some(at) == facts.best,
            in_words(facts, at, candidate),
            &candidate.curve,
        )
    });
    let drawing = overlay::drawing(
        "learning curves of nets",
        &Vec::from_iter(curves),
        facts.epochs,
        &[],
    );
    let legend = [
        ("best", Mark::Line, "the best net"),
        ("o", Mark::Line, "other nets"),
    ];
    let caption = "Validation accuracy of each trained net after every epoch; hover over the end of a curve to see its net.";
    figure("Net learning curves", &legend, &drawing, caption)
}
