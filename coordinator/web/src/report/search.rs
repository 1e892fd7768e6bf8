//! A search over hyper-parameters: results versus cost, learning curves, and the parameters of the good trials.

use super::overlay::{self, Curve};
use super::plot::{Area, Axis, Mark, Plot, figure};
use super::scale::Scale;
use super::text::{escape, number, percent};
use imgcalc_planning::explore::{Answer, SearchFacts, TrialFacts, TrialStatus};
use imgcalc_planning::search::TrialId;

const HEIGHT: f64 = 320.0;
const AREA: Area = Area {
    left: 56.0,
    right: 744.0,
    top: 28.0,
    bottom: 270.0,
};

/// Maximum number of trials drawn as lines. More would be unreadable.
const LINES_MAX: usize = 400;

/// The figures; empty if the build has no search over hyper-parameters.
pub(super) fn figures(answer: &Answer) -> String {
    let Some(facts) = &answer.hyper else {
        return String::new();
    };
    let mut out = summary(facts);
    if facts.scored.is_empty() {
        return out;
    }
    out += &over_epochs(facts);
    out += &curves(facts);
    out += &coordinates(facts);
    out
}

fn summary(facts: &SearchFacts) -> String {
    let best = match &facts.best {
        None if facts.scored.is_empty() => "No trial has a result yet.".to_string(),
        None => "No trial is better than guessing.".to_string(),
        Some(best) => format!(
            "The best is {}, with {} after {} epochs: {}.",
            best.trial,
            percent(best.accuracy),
            best.epochs,
            escape(&best.point.to_string())
        ),
    };
    let count = |status: TrialStatus| facts.trials.iter().filter(|trial| trial.status == status).count();
    let statuses = [
        TrialStatus::Done,
        TrialStatus::Running,
        TrialStatus::Paused,
        TrialStatus::Stopped,
        TrialStatus::Failed,
    ];
    let statuses: Vec<String> = statuses
        .into_iter()
        .filter(|status| count(*status) > 0)
        .map(|status| format!("{} {status}", count(status)))
        .collect();
    format!(
        "<section><h2>Search over hyper-parameters</h2>\n<p>{} on <code>{}</code>: {} trials ({}), {} epochs; budget: {}.</p>\n\
         <p>{best}</p></section>\n",
        facts.algorithm,
        facts.format,
        facts.trials.len(),
        statuses.join(", "),
        facts.epochs_spent,
        escape(&facts.budget.to_string()),
    )
}

/// Plots each result against the epochs spent when it arrived, along with the best so far.
fn over_epochs(facts: &SearchFacts) -> String {
    let y = accuracies(facts);
    let spent = facts.scored.iter().map(|scored| scored.epochs_spent as f64);
    let x = Scale::from_zero(spent, AREA.left, AREA.right);
    let mut plot = Plot::new(HEIGHT, "accuracy of trials versus epochs spent");
    axes(&mut plot, &x, "epochs of training spent", &y);
    // A trial that fails later does not count as the best.
    let failed = |trial: TrialId| {
        let facts = facts.trials.get(trial.0 as usize);
        facts.is_some_and(|facts| facts.status == TrialStatus::Failed)
    };
    let (mut best, mut steps) = (f64::NEG_INFINITY, Vec::new());
    for scored in &facts.scored {
        let place = x.at(scored.epochs_spent as f64).zip(y.at(scored.accuracy));
        let Some((left, up)) = place else { continue };
        if scored.accuracy > best && facts.best.is_some() && !failed(scored.trial) {
            steps.push((left, up));
            best = scored.accuracy;
        }
        let whole = scored.epoch >= facts.epochs.max;
        let title = format!(
            "{}, epoch {}: {}",
            scored.trial,
            scored.epoch,
            percent(scored.accuracy)
        );
        plot.dot(
            if whole { "fm" } else { "o" },
            (left, up),
            if whole { 3.6 } else { 3.0 },
            &title,
        );
    }
    plot.steps(&steps, AREA.right);
    let legend = [
        ("fm", Mark::Dot, "trained to the end"),
        ("o", Mark::Dot, "when paused"),
        ("best", Mark::Line, "best so far"),
    ];
    let caption = "Each mark is the accuracy of a trial when it paused or finished, against the total epochs spent up to that point.";
    figure("Trials by epochs spent", &legend, &plot.finish(), caption)
}

/// The learning curves of the trials in one plot.
fn curves(facts: &SearchFacts) -> String {
    let levels = facts.levels().unwrap_or_default();
    let best = facts.best.as_ref().map(|best| best.trial);
    let mut trials: Vec<&TrialFacts> = facts.trials.iter().collect();
    // The best trial comes last, so that it is on top and never left out.
    trials.sort_by_key(|trial| Some(trial.trial) == best);
    let curve = |trial: &&TrialFacts| {
        let title = format!("{} ({}): {}", trial.trial, trial.status, trial.point);
        Curve::new(Some(trial.trial) == best, title, &trial.curve)
    };
    let drawn = &trials[trials.len().saturating_sub(LINES_MAX)..];
    let curves: Vec<Curve> = drawn.iter().map(curve).collect();
    let drawing = overlay::drawing("learning curves of trials", &curves, facts.epochs.max, &levels);
    let mut legend = vec![
        ("best", Mark::Line, "the best trial"),
        ("o", Mark::Line, "other trials"),
    ];
    if !levels.is_empty() {
        legend.push(("jpegline", Mark::Upright, "rungs"));
    }
    let caption = "Validation accuracy by epoch. A curve ends where its trial paused, finished or was stopped; \
                   hover over the end to see its hyper-parameters.";
    figure("Trial learning curves", &legend, &drawing, caption)
}

/// Parallel coordinates: one axis per parameter and one for the accuracy, one line per trial.
fn coordinates(facts: &SearchFacts) -> String {
    let names: Vec<&String> = facts.parameters.0.keys().collect();
    let y = accuracies(facts);
    let gap = (AREA.right - AREA.left - 60.0) / names.len() as f64;
    let left = |at: usize| AREA.left + gap * at as f64;
    let mut plot = Plot::new(HEIGHT + 16.0, "trial parameters and their accuracy");
    for (at, (name, domain)) in facts.parameters.0.iter().enumerate() {
        plot.line("axis", (left(at), AREA.top), (left(at), AREA.bottom));
        let short: String = name
            .chars()
            .rev()
            .take(18)
            .collect::<Vec<_>>()
            .into_iter()
            .rev()
            .collect();
        plot.text("title mid", (left(at), AREA.bottom + 37.0), &short);
        plot.text(
            "small mid",
            (left(at), AREA.bottom + 14.0),
            &domain.decode(0.0).to_string(),
        );
        plot.text(
            "small mid",
            (left(at), AREA.top - 8.0),
            &domain.decode(1.0).to_string(),
        );
    }
    let last = left(names.len());
    plot.line("axis", (last, AREA.top), (last, AREA.bottom));
    plot.text("title mid", (last, AREA.bottom + 37.0), "accuracy");
    for tick in y.ticks(6) {
        if let Some(up) = y.at(tick) {
            plot.text("tick", (last + 8.0, up + 4.0), &percent(tick));
        }
    }
    let mut scored: Vec<(&TrialFacts, f64)> = facts
        .trials
        .iter()
        .filter_map(|trial| Some((trial, trial.accuracy?)))
        .collect();
    scored.sort_by(|(_, a), (_, b)| a.total_cmp(b));
    let good = scored.len() - scored.len().div_ceil(5);
    for (rank, (trial, accuracy)) in scored
        .iter()
        .enumerate()
        .skip(scored.len().saturating_sub(LINES_MAX))
    {
        let Some(places) = facts.parameters.encode(&trial.point) else {
            continue;
        };
        let up = |place: f64| AREA.bottom - place * (AREA.bottom - AREA.top);
        let mut line: Vec<(f64, f64)> = places
            .iter()
            .enumerate()
            .map(|(at, &place)| (left(at), up(place)))
            .collect();
        let Some(end) = y.at(*accuracy) else { continue };
        line.push((last, end));
        let is_good = rank >= good;
        plot.lines(if is_good { "best" } else { "o" }, &line);
        let title = format!(
            "{}: {} after {} epochs with {}",
            trial.trial,
            percent(*accuracy),
            trial.epochs,
            trial.point
        );
        plot.dot(if is_good { "fm" } else { "m" }, (last, end), 2.8, &title);
    }
    let legend = [
        ("best", Mark::Line, "the best fifth"),
        ("o", Mark::Line, "other trials"),
    ];
    let caption = format!(
        "Each line is a trial and crosses each axis at the trial's value. The trials were trained for different \
         numbers of epochs, at most {}.",
        number(f64::from(facts.epochs.max))
    );
    figure("What the good trials share", &legend, &plot.finish(), &caption)
}

fn accuracies(facts: &SearchFacts) -> Scale {
    let ends = facts.scored.iter().map(|scored| scored.accuracy);
    let curves = facts.trials.iter().flat_map(|trial| &trial.curve);
    Scale::share(
        ends.chain(curves.map(|point| point.accuracy)),
        AREA.bottom,
        AREA.top,
    )
}

fn axes(plot: &mut Plot, x: &Scale, title: &str, y: &Scale) {
    let x = Axis {
        scale: x,
        title,
        text: number,
        ticks: 8,
    };
    let y = Axis {
        scale: y,
        title: "validation accuracy",
        text: percent,
        ticks: 6,
    };
    plot.axes(AREA, x, y);
}
