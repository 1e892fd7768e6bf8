//! A search over hyper-parameters, as shown by `status` and `explain`.

use crate::show::output;
use imgcalc_client::table::trials::{list, sparkline};
use imgcalc_client::units::{self, percent};
use imgcalc_planning::explore::{SearchFacts, TrialFacts, TrialStatus};
use imgcalc_planning::plan::Plan;
use imgcalc_planning::search::{Budget, Hours};

/// The search and its trials: first those that are running, then those with the most epochs.
pub(crate) fn text(plan: &Plan) -> String {
    let Some(found) = plan.findings.hyper() else {
        return String::new();
    };
    let facts = &found.facts;
    let mut summary = vec![("search", search_words(facts))];
    let best = match &facts.best {
        Some(best) => {
            let accuracy = percent(Some(best.accuracy));
            format!(
                "{accuracy} in {} after {} epochs: {}",
                best.trial, best.epochs, best.point
            )
        }
        None => "no trial is better than guessing".into(),
    };
    if !facts.scored.is_empty() {
        summary.push(("best", best));
    }
    summary.extend(rung_words(facts).map(|words| ("", words)));
    let order = |trial: &TrialFacts| {
        (
            trial.status != TrialStatus::Running,
            std::cmp::Reverse(trial.epochs),
        )
    };
    let mut trials: Vec<&TrialFacts> = facts.trials.iter().collect();
    let accuracy = |trial: &TrialFacts| trial.accuracy.unwrap_or(-1.0);
    trials.sort_by(|a, b| order(a).cmp(&order(b)).then(accuracy(b).total_cmp(&accuracy(a))));
    let table = output::first_rows(list(trials.into_iter()));
    output::sections([output::facts(summary), table])
}

/// The search in one line.
pub(crate) fn search_words(facts: &SearchFacts) -> String {
    let Budget {
        trainings, epochs, ..
    } = facts.budget;
    let of = |most: Option<String>| most.map_or(String::new(), |most| format!("/{most}"));
    let state = if facts.is_over { ", finished" } else { "" };
    let within = facts.time_us.map_or(String::new(), |budget| {
        format!(", the best within {}", units::budget(budget, facts.time))
    });
    let hours = hours_words(facts.budget, facts.wall_seconds, facts.device_seconds);
    format!(
        "{} on {}{within}: {}{} trials, {}{} epochs, {} of training{hours}{state}",
        facts.algorithm,
        facts.format,
        facts.trials.len(),
        of(trainings.map(|most| most.to_string())),
        facts.epochs_spent,
        of(epochs.map(|most| most.to_string())),
        units::duration(facts.seconds),
    )
}

/// How much of a budget in hours has been used; empty if the budget has no limit in hours.
pub(crate) fn hours_words(budget: Budget, wall_seconds: f64, device_seconds: f64) -> String {
    let used = |seconds: f64, most: Option<Hours>, what: &str| {
        most.map_or(String::new(), |most| {
            let most = units::duration(most.seconds() as f64);
            format!(", {} of {most} {what}", units::duration(seconds))
        })
    };
    let wall = used(wall_seconds, budget.wall_hours, "wall time");
    wall + &used(device_seconds, budget.gpu_hours, "device time")
}

/// How many trials have reached each rung; `None` if the search has no rungs.
fn rung_words(facts: &SearchFacts) -> Option<String> {
    let levels = facts.levels()?;
    let rung = |level: &u32| {
        let reached = facts.trials.iter().filter(|trial| trial.epochs >= *level).count();
        format!("{reached} at epoch {level}")
    };
    let rungs: Vec<String> = levels.iter().map(rung).collect();
    Some(format!("rungs: {}", rungs.join(", ")))
}

/// State, epochs, accuracy and learning curve of a trial.
pub(crate) fn standing_words(facts: &TrialFacts) -> String {
    let accuracy = match facts.accuracy {
        Some(accuracy) => format!(", accuracy {}", percent(Some(accuracy))),
        None => String::new(),
    };
    format!(
        "{}, {} of {} epochs{accuracy}  {}",
        facts.status,
        facts.epochs,
        facts.until,
        sparkline(facts)
    )
}
