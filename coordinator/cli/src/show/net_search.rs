//! A search over nets, as `status`, `explain` and the answer of a build show it.

use crate::show::output;
use crate::show::trials::hours_words;
use anyhow::Context;
use imgcalc_client::table::nets;
use imgcalc_client::units::{self, percent};
use imgcalc_planning::build::Build;
use imgcalc_planning::explore::{NetCandidate, NetSearchFacts, NetStatus};
use imgcalc_planning::plan::{Plan, Planned, Stage};
use imgcalc_planning::spec::net_table;
use imgcalc_shared::task::{Task, TaskId};
use serde_json::{Value, json};

/// A summary of the search and a table of its candidates, best first.
pub(crate) fn text(build: &Build, plan: &Plan) -> String {
    if let Some(standings) = plan.findings.standings() {
        return super::tournament::text(standings);
    }
    let Some(facts) = plan.findings.nets() else {
        return match (build.search_nets(), plan.complete) {
            _ if build.joint().is_some() => String::new(),
            (Some(search), false) => {
                let what = match search.format {
                    Some(_) => "the profile",
                    None => "the chain to find the format to train on",
                };
                format!("nets  {}, waiting for {what}", search.algorithm)
            }
            _ => String::new(),
        };
    };
    let mut summary = vec![("nets", words(facts)), ("", progress(facts, plan))];
    if build.joint().is_some() {
        summary.push((
            "",
            "times and their limit are from the first timing; the spec's own net is not listed".into(),
        ));
    }
    summary.extend(best_words(facts).map(|words| ("best", words)));
    let mut rest: Vec<(usize, &NetCandidate)> = facts.candidates.iter().enumerate().collect();
    rest.retain(|(_, candidate)| candidate.accuracy.is_none());
    let time = |candidate: &NetCandidate| candidate.time_us.unwrap_or(f64::INFINITY);
    rest.sort_by(|(_, a), (_, b)| {
        let by_status = facts.status(a).cmp(&facts.status(b));
        by_status.then(time(a).total_cmp(&time(b)))
    });
    let ranked = facts.ranked().into_iter().map(|(at, ..)| at);
    let order = ranked.chain(rest.into_iter().map(|(at, _)| at));
    let table = output::first_rows(nets::list(facts, order).without(&["why it was trained"]));
    output::sections([output::facts(summary), table])
}

/// The best net in one line; `None` until a net has been trained.
pub(crate) fn best_words(facts: &NetSearchFacts) -> Option<String> {
    let (at, best) = (facts.best?, facts.best()?);
    Some(format!(
        "{} with net {at} in {}: {}",
        percent(best.accuracy),
        best.time_us.map_or("-".into(), units::time),
        best.words()
    ))
}

/// The best net as JSON. The field names are part of the public interface.
pub(crate) fn best_value(facts: &NetSearchFacts) -> Option<Value> {
    let (at, best) = (facts.best?, facts.best()?);
    Some(json!({
        "net": at,
        "is": best.net,
        "format": facts.format,
        "time_us": best.time_us,
        "parameters": best.parameters,
        "flops": best.flops,
        "accuracy": best.accuracy,
        "test_accuracy": best.test_accuracy,
        "task": best.task,
        "weights": best.weights,
    }))
}

/// The whole search, with one line for each net that was chosen for training.
pub(crate) fn stories(facts: &NetSearchFacts) -> Vec<String> {
    let line = |(turn, (at, candidate)): (usize, (usize, &NetCandidate))| {
        let why = candidate
            .reason
            .as_ref()
            .map_or(String::new(), |reason| reason.to_string());
        let result = match candidate.accuracy {
            Some(accuracy) => format!("reached {}", percent(Some(accuracy))),
            None => facts.status(candidate).to_string(),
        };
        format!("{turn}  net {at}, {}: {why}; {result}", candidate.words())
    };
    let mut lines = vec![words(facts)];
    lines.extend((1..).zip(facts.chosen()).map(line));
    for status in [
        NetStatus::NotChosen,
        NetStatus::Unmeasured,
        NetStatus::TooSlow,
        NetStatus::Failed,
    ] {
        let matching = facts.candidates.iter().enumerate();
        let matching = matching.filter(|(_, one)| one.reason.is_none() && facts.status(one) == status);
        let names: Vec<String> = matching.map(|(at, _)| at.to_string()).collect();
        if !names.is_empty() {
            lines.push(format!("{status}: {} ({})", names.len(), names.join(", ")));
        }
    }
    lines
}

/// Says why a candidate is or is not trained, and how to use it in a spec, line by line.
pub(crate) fn story(build: &Build, facts: &NetSearchFacts, at: usize) -> anyhow::Result<Vec<String>> {
    let count = facts.candidates.len();
    let candidate = facts.candidates.get(at).with_context(|| {
        format!(
            "there is no net {at}; nets are numbered from 0 to {}",
            count.saturating_sub(1)
        )
    })?;
    let status = facts.status(candidate);
    let mut lines = vec![
        format!("net {at}: {} ({status})", candidate.words()),
        format!(
            "{} parameters, {} operations per image",
            units::count(candidate.parameters),
            units::count(candidate.flops)
        ),
        time_words(facts, candidate),
    ];
    if let Some(proxies) = &candidate.proxies {
        lines.push(format!(
            "untrained: synflow {:.3}, gradient norm {:.4}, Jacobian covariance {:.3}, naswot {:.3}",
            proxies.synflow, proxies.grad_norm, proxies.jacobian_covariance, proxies.naswot
        ));
    }
    if let Some(accuracy) = candidate.supernet {
        lines.push(format!(
            "accuracy with its share of a supernet's weights: {}",
            percent(Some(accuracy))
        ));
    }
    lines.push(match (&candidate.reason, status) {
        (Some(reason), _) => format!("chosen for training: {reason}"),
        (None, NetStatus::NotChosen) => not_chosen(facts),
        (None, _) => "not trained".to_string(),
    });
    if let Some(accuracy) = candidate.accuracy {
        let tested = candidate.test_accuracy.map(|tested| percent(Some(tested)));
        let tested = tested.map_or(String::new(), |tested| format!(", {tested} on test images"));
        let rank = facts.ranked().iter().position(|(other, ..)| *other == at);
        lines.push(format!(
            "reached {}{tested}: rank {} of {} trained",
            percent(Some(accuracy)),
            rank.map_or(0, |rank| rank + 1),
            facts.count(NetStatus::Trained)
        ));
    }
    if let Some(weights) = &candidate.weights {
        lines.push(format!("weights  {weights}"));
    }
    if let Some(task) = candidate.task {
        lines.push(format!("task     {task}"));
    }
    lines.push(String::new());
    lines.extend(net_table(&candidate.net));
    if let (Some(task), Some(_)) = (candidate.task, candidate.accuracy) {
        lines.push(String::new());
        lines.push("[training] # continues from its weights".to_string());
        lines.push(format!("start = {{ task = \"{task}\" }}"));
        lines.push(format!("input = {:?}", build.scratch.representation.name()));
    }
    Ok(lines)
}

/// The candidate that a training task belongs to, with its number.
pub(crate) fn of_task(plan: &Plan, task: TaskId) -> Option<(usize, &NetCandidate)> {
    let mut candidates = plan
        .findings
        .nets()
        .into_iter()
        .flat_map(|nets| nets.candidates.iter().enumerate());
    candidates.find(|(_, candidate)| candidate.task == Some(task))
}

/// Progress of the search in a few words, for example `nets 3/8`; `None` if there is no search.
pub(crate) fn stage_words(plan: &Plan) -> Option<String> {
    if plan.findings.standings().is_some() {
        let best = plan.findings.best_so_far.as_ref();
        return Some(best.map_or("tournament".into(), |best| {
            format!("best so far {}", percent(Some(best.accuracy)))
        }));
    }
    let Some(facts) = plan.findings.nets() else {
        return (plan.unplanned(Stage::Nets) > 0).then(|| "nets to measure".into());
    };
    let (measured, candidates) = measurements(plan);
    if measured < candidates {
        return Some(format!("nets measured {measured}/{candidates}"));
    }
    let (scored, all) = proxy_scores(plan);
    if scored < all {
        return Some(format!("nets scored {scored}/{all}"));
    }
    if facts.is_over && facts.fit == 0 {
        return Some("no net is fast enough".into());
    }
    Some(format!(
        "nets {}/{}",
        facts.count(NetStatus::Trained),
        facts.chosen().len() + facts.trainings_unknown()
    ))
}

/// How many of the search's tasks of one kind have ended, and how many there are in total.
fn tasks(plan: &Plan, is_wanted: fn(&Task) -> bool) -> (usize, usize) {
    let of_nets = plan.tasks.iter().filter(|planned| planned.stage == Stage::Nets);
    let wanted: Vec<&Planned> = of_nets.filter(|planned| is_wanted(&planned.task)).collect();
    (
        wanted.iter().filter(|planned| planned.has_ended()).count(),
        wanted.len(),
    )
}

fn measurements(plan: &Plan) -> (usize, usize) {
    // A joint search has timed them with its profile.
    if let Some(facts) = plan
        .findings
        .nets()
        .filter(|_| plan.findings.division().is_some())
    {
        return (facts.measured, facts.measured);
    }
    tasks(plan, |task| matches!(task, Task::ProfileExecute(_)))
}

/// Progress of the tasks that score untrained nets.
fn proxy_scores(plan: &Plan) -> (usize, usize) {
    tasks(plan, |task| matches!(task, Task::Proxies(_)))
}

fn words(facts: &NetSearchFacts) -> String {
    let within = facts.time_us.map_or(String::new(), |budget| {
        format!(", at most {} per image", units::budget(budget, facts.time))
    });
    let state = if facts.is_over { ", finished" } else { "" };
    format!(
        "{} on {}{within}{state}",
        facts.algorithm_words(),
        facts.input_words()
    )
}

fn progress(facts: &NetSearchFacts, plan: &Plan) -> String {
    let (measured, candidates) = measurements(plan);
    let mut words = format!("{} of {candidates} candidates measured", facts.measured);
    if measured < candidates {
        return words;
    }
    if facts.time_us.is_some() {
        words += &format!(", {} fast enough", facts.fit);
    }
    let (scored, all) = proxy_scores(plan);
    if all > 0 {
        words += &format!(", {scored} of {all} scored untrained");
    }
    let trained = facts.count(NetStatus::Trained);
    let all = facts.chosen().len() + facts.trainings_unknown();
    words += &format!(", {trained} of {all} trained for {} epochs", facts.epochs);
    words += facts.pretrained_words();
    words + &hours_words(facts.budget, facts.wall_seconds, facts.device_seconds)
}

fn time_words(facts: &NetSearchFacts, candidate: &NetCandidate) -> String {
    let Some(time) = candidate.time_us else {
        return match facts.status(candidate) {
            NetStatus::Failed => "could not be measured".into(),
            _ => "waiting to be measured".into(),
        };
    };
    let took = format!(
        "takes {} per image on {}",
        units::time(time),
        candidate.format.unwrap_or(facts.format)
    );
    match facts.time_us {
        Some(budget) if time > budget => {
            format!(
                "{took}: more than the {} of search.nets.time",
                units::budget(budget, facts.time)
            )
        }
        Some(budget) => format!("{took}; the limit is {}", units::budget(budget, facts.time)),
        None => took,
    }
}

/// Says why a net that is fast enough is not trained.
fn not_chosen(facts: &NetSearchFacts) -> String {
    match (facts.is_over, facts.chosen().len()) {
        (true, trained) => format!(
            "was not trained: the budget went to {trained} others; algorithm: {}",
            facts.algorithm_words()
        ),
        (false, 0) => "it is not yet known whether it will be trained".to_string(),
        (false, _) => "has not been trained so far".to_string(),
    }
}
