//! A search over nets: accuracy versus inference time, accuracy in training order, expected and actual results, and a table.

mod course;

use super::plot::{Area, Axis, Mark, Plot, Side, figure};
use super::scale::Scale;
use super::tables::render;
use super::text::{count, escape, percent, time, trimmed};
use imgcalc_client::table::nets;
use imgcalc_planning::explore::{Answer, Candidate, NetCandidate, NetSearchFacts, NetStatus};
use imgcalc_planning::spec::net_table;
use std::collections::BTreeSet;

const HEIGHT: f64 = 400.0;
const AREA: Area = Area {
    left: 56.0,
    right: 744.0,
    top: 28.0,
    bottom: 352.0,
};

/// Vertical position of candidates without an accuracy, below all that have one.
const RUG: f64 = AREA.bottom - 14.0;

/// The figures and the table; empty if the build has no search over nets.
pub(super) fn figures(answer: &Answer) -> String {
    let Some(facts) = &answer.nets else {
        return String::new();
    };
    let mut out = summary(facts);
    if facts.ranked().is_empty() {
        return out;
    }
    out += &over_time(answer, facts);
    out += &course::in_turn(facts);
    out += &course::promised(facts);
    out += &course::curves(facts);
    out += &trained(facts);
    out
}

fn summary(facts: &NetSearchFacts) -> String {
    let within = facts.time_us.map_or(String::new(), |budget| {
        let written = facts.time.filter(|time| time.is_relative());
        let written = written.map_or(String::new(), |time| format!(" ({time})"));
        format!(
            " within {}{written} for format and net combined",
            trimmed(&time(budget))
        )
    });
    let statuses = [
        NetStatus::Trained,
        NetStatus::Training,
        NetStatus::NotChosen,
        NetStatus::Unmeasured,
        NetStatus::TooSlow,
        NetStatus::Failed,
    ];
    let statuses: Vec<String> = statuses
        .into_iter()
        .map(|status| (facts.count(status), status))
        .filter(|(count, _)| *count > 0)
        .map(|(count, status)| format!("{count} {status}"))
        .collect();
    let best = match (facts.best, facts.best()) {
        (Some(at), Some(best)) => format!(
            "<p>The best is net {at}, with {}: {}, {} parameters{}. In a spec:</p>\n<div class=\"scroll\"><pre>{}</pre></div>",
            best.accuracy.map_or("–".to_string(), percent),
            escape(&best.words()),
            count(best.parameters),
            best.weights.as_ref().map_or(String::new(), |key| format!(
                ", weights <code>{}</code>",
                escape(key)
            )),
            net_table(&best.net)
                .iter()
                .map(|line| escape(line) + "\n")
                .collect::<String>()
        ),
        _ if facts.ranked().is_empty() => "<p>No net has been trained yet.</p>".to_string(),
        _ => "<p>No net is better than guessing.</p>".to_string(),
    };
    format!(
        "<section><h2>Search over nets</h2>\n<p>Algorithm: {}, on <code>{}</code>{within}: {} candidates ({}), {} epochs each{}; budget: {}.</p>\n{best}</section>\n",
        escape(&facts.algorithm_words()),
        facts.input_words(),
        facts.candidates.len(),
        statuses.join(", "),
        facts.epochs,
        facts.pretrained_words(),
        escape(&facts.budget.to_string()),
    )
}

/// Plots all candidates against inference time: trained ones at their accuracy, the others in a row below.
fn over_time(answer: &Answer, facts: &NetSearchFacts) -> String {
    let (ranked, own) = (facts.ranked(), own(answer, facts));
    let times = facts.candidates.iter().filter_map(|candidate| candidate.time_us);
    let times = times.chain(facts.time_us).chain(own.map(|(own, _)| own.time_us));
    let shares = ranked.iter().map(|(.., accuracy)| *accuracy);
    let x = Scale::log(times, AREA.left + 8.0, AREA.right - 8.0);
    let y = Scale::share(
        shares.chain(own.map(|(_, accuracy)| accuracy)),
        RUG - 20.0,
        AREA.top + 4.0,
    );
    let mut plot = Plot::new(HEIGHT, "accuracy of nets versus inference time");
    let time_axis = Axis {
        scale: &x,
        title: "inference time per image, format plus net (log)",
        text: |us| trimmed(&time(us)),
        ticks: 8,
    };
    plot.axes(AREA, time_axis, accuracies(&y));
    plot.text("small end", (AREA.left - 7.0, RUG + 3.0), "untrained");
    if let Some(left) = facts.time_us.and_then(|budget| x.at(budget)) {
        plot.line("jpegline", (left, AREA.top), (left, AREA.bottom));
    }
    for (at, candidate) in facts.candidates.iter().enumerate() {
        let left = candidate.time_us.and_then(|us| x.at(us));
        if let (Some(left), None) = (left, candidate.accuracy) {
            plot.dot("o", (left, RUG), 3.0, &in_words(facts, at, candidate));
        }
    }
    let front: Vec<(usize, (f64, f64))> = facts
        .front()
        .into_iter()
        .filter_map(|(at, candidate, accuracy)| Some((at, x.at(candidate.time_us?).zip(y.at(accuracy))?)))
        .collect();
    let places: Vec<(f64, f64)> = front.iter().map(|(_, place)| *place).collect();
    plot.steps(&places, AREA.right);
    let on_front: BTreeSet<usize> = front.iter().map(|(at, _)| *at).collect();
    for &(at, candidate, accuracy) in ranked.iter().rev() {
        let place = candidate.time_us.and_then(|us| x.at(us)).zip(y.at(accuracy));
        let Some(place) = place else { continue };
        let (class, radius) = if on_front.contains(&at) {
            ("fm", 4.6)
        } else {
            ("m", 3.6)
        };
        plot.dot(class, place, radius, &in_words(facts, at, candidate));
        plot.keep_clear(place, place, 5.0);
    }
    let mut legend = vec![
        ("fm", Mark::Dot, "trained, on the front"),
        ("m", Mark::Dot, "trained"),
        ("o", Mark::Dot, "not trained"),
        ("best", Mark::Line, "best within budget"),
    ];
    let mut beside = String::new();
    if let Some((candidate, accuracy)) = own
        && let Some(place) = x.at(candidate.time_us).zip(y.at(accuracy))
    {
        let title = format!(
            "the spec's own net: {} · {}",
            percent(accuracy),
            time(candidate.time_us)
        );
        plot.diamond("jpeg", place, 6.5, &title);
        plot.keep_clear(place, place, 7.0);
        plot.label("jpegname", &[Side::Right, Side::Left], AREA, place, "[net]");
        legend.push(("jpeg", Mark::Diamond, "the spec's own net"));
        beside = " The spec's own net was trained on the same format, as part of the chain.".into();
    }
    if facts.time_us.is_some() {
        legend.push(("jpegline", Mark::Upright, "time limit"));
    }
    for (at, place) in front {
        plot.label(
            "front",
            &[Side::Left, Side::Right],
            AREA,
            place,
            &format!("net {at}"),
        );
    }
    let caption = format!(
        "{} of {} candidates were measured, {} of them trained on {}; the line is the best accuracy within a time budget. Nets \
         that were not trained are shown below; hover over one to see why.{beside}",
        facts.measured,
        facts.candidates.len(),
        ranked.len(),
        facts.input_words()
    );
    figure(
        "Accuracy of nets versus inference time",
        &legend,
        &plot.finish(),
        &caption,
    )
}

/// The chain's result for the spec's own net on the same format.
fn own<'a>(answer: &'a Answer, facts: &NetSearchFacts) -> Option<(&'a Candidate, f64)> {
    let mut of_format = answer
        .candidates
        .iter()
        .filter(|candidate| candidate.format == facts.format);
    let own = of_format.find(|candidate| candidate.measured)?;
    Some((own, own.accuracy.filter(|accuracy| accuracy.is_finite())?))
}

/// A table of all trained nets.
fn trained(facts: &NetSearchFacts) -> String {
    let ranked = facts.ranked().into_iter().map(|(at, ..)| at);
    let cells = nets::list(facts, ranked).without(&["state"]);
    let note = "Best first. Stages are written as width, depth, kernel and, for blocks that expand, the expansion factor. Operations are \
                counted per image in this format.";
    render("Trained nets", &cells, note)
}

/// A candidate in one line, for its tooltip.
fn in_words(facts: &NetSearchFacts, at: usize, candidate: &NetCandidate) -> String {
    let mut words = match candidate.accuracy {
        Some(accuracy) => format!("net {at}: {}", percent(accuracy)),
        None => format!("net {at} ({})", facts.status(candidate)),
    };
    if let Some(us) = candidate.time_us {
        words += &format!(" · {}", time(us));
    }
    words += &format!(
        " · {} · {} parameters",
        candidate.words(),
        count(candidate.parameters)
    );
    if let Some(reason) = &candidate.reason {
        words += &format!(" · {reason}");
    } else if let Some(proxies) = &candidate.proxies {
        words += &format!(" · synflow {:.3}, naswot {:.3}", proxies.synflow, proxies.naswot);
    }
    words
}

fn accuracies(scale: &Scale) -> Axis<'_> {
    Axis {
        scale,
        title: "validation accuracy",
        text: percent,
        ticks: 6,
    }
}
