//! A build as the page shows it. For long lists, only the best rows are sent, because a search can have thousands of trials.

use super::gateway::{Found, Seen};
use super::reply::Answer;
use axum::Json;
use imgcalc_client::{progress, status};
use imgcalc_planning::explore::{ChainLink, NetSearchFacts, Scored, SearchFacts};
use serde::Serialize;
use serde_json::{Value, json};

/// Maximum number of trainings, of trials and of nets.
const ROWS_MAX: usize = 200;
/// Maximum number of trials listed for each rung.
const RUNG_ROWS_MAX: usize = 50;
/// Fields of rows that the page does not show. They are hashes, which do not compress.
const UNUSED: [&str; 4] = ["task", "tasks", "weights", "weights_digest"];

pub(super) async fn get(Found(seen): Found) -> Answer {
    Ok(Json(seen.brief.get_or_init(|| value(&seen)).clone()))
}

fn value(seen: &Seen) -> Value {
    let Seen {
        view, plan, answer, ..
    } = seen;
    let (done, expected) = plan.counts();
    json!({
        "build": view.id,
        "state": view.phase.to_string(),
        "refused": status::refusal(&view.phase),
        "dataset": view.build.dataset_name,
        "tasks_done": done,
        "tasks_expected": expected,
        "seconds_left": progress::time_left(view, plan),
        "device_seconds": status::device_seconds(view),
        "bytes_read": progress::bytes_read(view),
        "pause_seconds": seen.pause().as_secs(),
        "stages": stages(seen),
        "running": view.running,
        "waits_for": seen.waits,
        "missing": answer.missing,
        "quarantined": view.quarantined().count(),
        "start": progress::start_words(view.build.start),
        "trainings": answer.chain.len(),
        "chain": best(&answer.chain, |link: &ChainLink| Some(link.accuracy)),
        "nets": answer.nets.as_ref().map(nets),
        "search": answer.hyper.as_ref().map(search),
        "budget": view.build.search_budget(),
        "budget_is_for": if view.build.search_hyper.is_some() { "hyper-parameters" } else { "nets" },
    })
}

/// Number of ended tasks and of known tasks in each stage, in the order in which the stages begin.
fn stages(seen: &Seen) -> Value {
    let mut stages: Vec<_> = seen.plan.tasks.iter().map(|planned| planned.stage).collect();
    stages.sort();
    stages.dedup();
    let one = |stage| {
        let (done, all) = seen.plan.progress(stage);
        json!({ "stage": stage, "done": done, "all": all })
    };
    stages.into_iter().map(one).collect()
}

fn nets(nets: &NetSearchFacts) -> Value {
    json!({
        "format": nets.format,
        "is_over": nets.is_over,
        "measured": nets.measured,
        "fit": nets.fit,
        "count": nets.candidates.len(),
        "rows": best(&nets.candidates, |net| net.accuracy),
    })
}

fn search(search: &SearchFacts) -> Value {
    json!({
        "format": search.format,
        "is_over": search.is_over,
        "epochs_spent": search.epochs_spent,
        "count": search.trials.len(),
        "rows": best(&search.trials, |trial| trial.accuracy),
        "rungs": search.levels().into_iter().flatten().map(|epoch| rung(search, epoch)).collect::<Value>(),
    })
}

/// The trials that were compared at this epoch, the most accurate first, and which of them continued.
fn rung(search: &SearchFacts, epoch: u32) -> Value {
    let trial = |scored: &Scored| &search.trials[scored.trial.0 as usize];
    let continued = |scored: &Scored| trial(scored).until > epoch;
    let mut reached: Vec<&Scored> = search.scored.iter().filter(|one| one.epoch == epoch).collect();
    reached.sort_by(|a, b| b.accuracy.total_cmp(&a.accuracy));
    let row = |scored: &&Scored| {
        json!({
            "trial": scored.trial,
            "accuracy": scored.accuracy,
            "continued": continued(scored),
            "status": trial(scored).status,
        })
    };
    json!({
        "epoch": epoch,
        "reached": reached.len(),
        "continued": reached.iter().filter(|scored| continued(scored)).count(),
        "rows": reached.iter().take(RUNG_ROWS_MAX).map(row).collect::<Value>(),
    })
}

/// The most accurate rows first, each with its `number` in the full list, starting at 0.
fn best<T: Serialize>(all: &[T], accuracy: impl Fn(&T) -> Option<f64>) -> Value {
    let accuracy = |at: &usize| accuracy(&all[*at]).unwrap_or(-1.0);
    let mut order: Vec<usize> = (0..all.len()).collect();
    order.sort_by(|a, b| accuracy(b).total_cmp(&accuracy(a)));
    order.truncate(ROWS_MAX);
    let row = |at: usize| {
        let mut row = json!(all[at]);
        row["number"] = at.into();
        if let Value::Object(fields) = &mut row {
            fields.retain(|name, _| !UNUSED.contains(&name.as_str()));
        }
        row
    };
    order.into_iter().map(row).collect()
}
