//! Final trainings: full-length trainings on the formats that are to be deployed.

use super::draft::Draft;
use super::recipe::{on_input, with_best_trial};
use super::{Readiness, Stage};
use crate::build::Amendment;
use crate::explore::Deployed;
use imgcalc_shared::dataset::Subset;
use imgcalc_shared::format::Format;
use imgcalc_shared::task::{ColumnsTask, Input, Outcome, Start, Task, TaskId, TrainTask};
use imgcalc_shared::training::{Hyper, Net};

/// Plans the final trainings that were requested, once everything else is known: `found` says whether the chain and
/// all searches have finished. Returns whether all final trainings have finished.
///
/// A final training has as many epochs as one from scratch. Its test images have played no part in any choice.
pub(super) fn plan(draft: &mut Draft, found: bool) -> bool {
    let requests: Vec<(Format, Subset)> = draft.build.deployments().collect();
    let mut complete = requests.is_empty() || found;
    for (format, images) in requests.into_iter().filter(|_| found) {
        let build = draft.build;
        let Recipe { net, hyper, start } = recipe(draft, format);
        // The build's columns might not include test images.
        let columns = Task::Columns(ColumnsTask {
            dataset: build.dataset,
            formats: vec![format],
            images,
            row_groups: None,
        });
        let columns = draft.want(columns, Stage::Columns);
        if columns.status == Readiness::Quarantined {
            let missing = format!("the final training of {format}: its columns cannot be made");
            draft.findings.missing.push(missing);
            continue;
        }
        let columns = columns.id;
        let task = Task::Train(TrainTask {
            dataset: build.dataset,
            images,
            input: Input::Format(format),
            net: net.clone(),
            hyper,
            start,
            threads: build.threads,
            range: None,
            mix: Vec::new(),
            lessons: None,
        });
        let wanted = draft.want_after(Some(columns), task, Stage::Final);
        complete &= wanted.status.has_ended();
        match wanted.outcome {
            Some(Outcome::Train(trained)) => draft.findings.deployed.push(Deployed {
                format,
                net,
                task: wanted.id,
                train_images: images.train,
                trained: trained.clone(),
            }),
            _ if wanted.status == Readiness::Quarantined => {
                let missing = format!("the final training of {format}");
                draft.findings.missing.push(missing);
            }
            _ => {}
        }
    }
    complete
}

/// Plans the repeats of trainings, and returns whether all have ended. They have the images and the steps of their original, and start
/// from weights that have had as many. An original that a later confirmation has replaced is not repeated.
pub(super) fn repeat(draft: &mut Draft) -> bool {
    let build = draft.build;
    let mut complete = true;
    for amendment in &build.amendments {
        let Amendment::Repeat { training, nets } = amendment else {
            continue;
        };
        let Some(original) = draft.training(training).cloned() else {
            continue;
        };
        for &(storage, seed) in nets {
            let mut task = TrainTask {
                input: storage.input(),
                ..original.clone()
            };
            if draft.found_training().is_some() {
                task = on_input(build, &task, task.input);
            }
            task.images.test = 0;
            task.hyper.seed = task.hyper.seed.wrapping_add(seed.into());
            if task.start.parent().is_some() && task.start.parent() == designed(draft, original.input) {
                task.start = designed(draft, task.input).map_or(task.start, Start::Weights);
            }
            let columns = storage.format().map(|format| {
                task.hyper.augment = task.hyper.augment.in_format(format, build.size);
                let columns = ColumnsTask {
                    dataset: build.dataset,
                    formats: vec![format],
                    images: task.images,
                    row_groups: None,
                };
                draft.want(Task::Columns(columns), Stage::Columns)
            });
            let wanted = match columns {
                Some(columns) if columns.is_abandoned() => columns,
                _ => draft.want_after(columns.map(|columns| columns.id), Task::Train(task), Stage::Final),
            };
            complete &= wanted.has_ended();
            if wanted.is_abandoned() {
                draft.findings.missing.push(format!("the training on {storage}"));
            }
            draft
                .findings
                .equal_nets
                .insert((*training, storage, seed), wanted.id);
        }
    }
    complete
}

/// The net of the build's design that suits an input.
fn designed(draft: &mut Draft, input: Input) -> Option<TaskId> {
    let has_net_on_pixels = draft.build.design.as_ref()?.has_net_on_pixels();
    crate::methods::design::scoring::parent(draft, input, has_net_on_pixels)
}

/// What a final training starts with.
struct Recipe {
    net: Net,
    hyper: Hyper,
    start: Start,
}

/// Uses the recipe that has won. The weights come from its training on this format or, if it is the spec's own, from the chain as it
/// was when this training was requested.
fn recipe(draft: &mut Draft, format: Format) -> Recipe {
    let designed = designed(draft, Input::Format(format));
    let (build, findings) = (draft.build, &draft.findings);
    let link = draft.links_before.get(&format).copied().flatten();
    let mut recipe = Recipe {
        net: build.net.clone(),
        hyper: build.hyper(false, findings.batch),
        start: link.or(designed).map_or(build.start, Start::Weights),
    };
    if let Some((found, recipes)) = draft.found_training().zip(findings.recipes.as_ref()) {
        let task = on_input(build, found, Input::Format(format));
        let trained = (recipes.format == format).then_some(recipes.used.task);
        return Recipe {
            net: task.net,
            hyper: task.hyper,
            start: trained.map_or(task.start, Start::Weights),
        };
    }
    if build.compares_recipes() {
        return recipe;
    }
    // Builds from before version 0.3.0 use whatever a search has found, but only on its format.
    let nets = findings.nets.as_ref().filter(|nets| nets.format == format);
    if let Some(best) = nets.and_then(|nets| nets.best()) {
        recipe.net = best.net.clone();
        recipe.start = best.task.map_or(build.start, Start::Weights);
    }
    let trials = findings.hyper.as_ref().map(|found| &found.facts);
    let trials = trials.filter(|trials| trials.format == format);
    let best = trials.and_then(|trials| trials.best.as_ref());
    // Trials train the best net, even if it was found on another format.
    if let (Some(_), Some(found)) = (best, findings.nets.as_ref().and_then(|nets| nets.best()))
        && recipe.net != found.net
    {
        (recipe.net, recipe.start) = (found.net.clone(), Start::Scratch);
    }
    if let Some(trials) = trials {
        recipe.hyper = with_best_trial(build, recipe.hyper, trials);
    }
    recipe
}
