//! Chooses the net and the hyper-parameters of confirmations and final trainings; see [`crate::confirm::recipe`].
//!
//! The searches' own accuracies cannot decide this: their trainings may have other epochs than the spec's, and a link of the
//! chain has inherited its weights.

use crate::confirm::recipe::{Recipe, Recipes};
use crate::methods::trials::findings::with_best_trial;
use crate::plan::draft::Draft;
use crate::plan::pending::{Pending, wait_until};
use crate::plan::recipe::on_input;
use crate::plan::{Stage, profile};
use imgcalc_shared::format::Format;
use imgcalc_shared::task::{Input, Outcome, Start, Task, TrainTask};
use imgcalc_shared::training::Net;

/// Plans the comparison. The searches must have ended.
pub(crate) fn plan(draft: &mut Draft) -> Result<(), Pending> {
    let build = draft.build;
    let findings = &draft.findings;
    let nets = findings.nets().filter(|nets| nets.best.is_some());
    let trials = findings.hyper().map(|found| &found.facts);
    let trials = trials.filter(|trials| trials.best.is_some());
    let searched = nets.map(|nets| (nets.format, nets.time_us));
    let Some((format, time_us_max)) = searched.or(trials.map(|trials| (trials.format, trials.time_us)))
    else {
        return Ok(());
    };
    let times = findings.time_us(build, format).zip(nets.and(time_us_max));
    let is_own_too_slow = times.is_some_and(|(own, most)| own > most);

    let mut task = TrainTask {
        dataset: build.dataset,
        images: build.images,
        input: Input::Format(format),
        net: build.net.clone(),
        hyper: build.hyper(false, findings.batch),
        start: build.start,
        threads: build.threads,
        range: None,
        mix: Vec::new(),
        lessons: None,
        teaching: None,
    };
    let mut entries = vec![(task.clone(), None, None)];
    let best_net = nets.and_then(|nets| nets.best());
    if let Some(best) = best_net {
        task.net = best.net.clone();
        task.start = Start::Scratch;
        entries.push((task.clone(), Some(best.words()), None));
    }
    if let Some(trials) = trials {
        task.hyper = with_best_trial(build, task.hyper, trials);
        let point = trials.best.as_ref().map(|best| best.point.clone());
        let task = on_input(build, &task, task.input);
        entries.push((task, best_net.map(|best| best.words()), point));
    }

    if draft.columns_of(format).is_abandoned() {
        lack(draft, format);
        return Ok(());
    }
    let mut have_ended = true;
    let mut recipes = Vec::new();
    for (task, found_net, found_hyper) in entries {
        let net = task.net.clone();
        let wanted = draft.want(Task::Train(task), Stage::Confirm);
        have_ended &= wanted.has_ended();
        if wanted.is_abandoned() {
            lack(draft, format);
        }
        recipes.extend(wanted.outcome.and_then(Outcome::trained).map(|trained| Recipe {
            too_slow: found_net.is_none() && is_own_too_slow,
            net,
            found_net,
            found_hyper,
            task: wanted.id,
            accuracy: trained.accuracy,
        }));
    }
    // The sort is stable, so what was found wins a tie.
    recipes.sort_by(|a, b| {
        b.too_slow
            .cmp(&a.too_slow)
            .then(a.accuracy.total_cmp(&b.accuracy))
    });
    if have_ended && let Some(used) = recipes.pop() {
        if used.found_net.is_some() {
            measure(draft, &used.net);
        }
        draft.findings.recipes = Some(Recipes {
            format,
            time_us_max,
            used,
            rejected: recipes,
        });
    }
    wait_until(have_ended)
}

fn lack(draft: &mut Draft, format: Format) {
    let missing = format!("a training on {format} that compares what was found with the spec");
    draft.findings.missing.push(missing);
}

/// Times a found net on all shapes, so that a deployment can meet any budget with it.
fn measure(draft: &mut Draft, net: &Net) {
    let build = draft.build;
    let shapes = profile::format_shapes(build, draft.feasible);
    let tasks = |class: &str| {
        shapes
            .iter()
            .map(|&shape| profile::execute(build, net, shape, class))
            .collect()
    };
    let Ok(class) = profile::class_with(draft, tasks) else {
        return;
    };
    for (&shape, task) in shapes.iter().zip(tasks(class)) {
        let wanted = draft.want(task.clone(), Stage::Confirm);
        if let Some(Outcome::ProfileExecute(profile)) = wanted.outcome {
            draft.findings.execute_found.insert(shape, *profile);
        } else if wanted.is_abandoned() {
            draft.findings.missing.push(task.to_string());
        }
    }
}
