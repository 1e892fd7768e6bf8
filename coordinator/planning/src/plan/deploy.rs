//! Final trainings: full-length trainings on the formats that are to be deployed.

use super::draft::Draft;
use super::method::Purpose;
use super::pending::{Pending, wait_until};
use super::recipe::{as_whole, on_input};
use super::{Readiness, Stage};
use crate::build::Amendment;
use crate::findings::Deployed;
use imgcalc_shared::format::Format;
use imgcalc_shared::task::{ColumnsTask, Input, Outcome, Start, Task, TaskId, TrainTask};
use imgcalc_shared::training::{Hyper, Net};

/// Plans the final trainings that were requested, once the method has `searched` to its end.
///
/// A final training has as many epochs as one from scratch. Its test images have played no part in any choice.
pub(crate) fn plan(draft: &mut Draft, searched: Result<(), Pending>) -> Result<(), Pending> {
    let mut have_ended = true;
    for (format, images) in draft.build.deployments() {
        searched.clone()?;
        let build = draft.build;
        let Recipe { net, hyper, start } = recipe(draft, format, images.train);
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
            teaching: None,
        });
        let wanted = draft.want_after(Some(columns), task, Stage::Final);
        have_ended &= wanted.has_ended();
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
    wait_until(have_ended)
}

/// Plans the repeats of trainings. They have the images and the steps of their original, and start
/// from weights that have had as many. An original that a later confirmation has replaced is not repeated.
pub(crate) fn repeat(draft: &mut Draft) -> Result<(), Pending> {
    let build = draft.build;
    let mut have_ended = true;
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
            as_whole(&mut task, *training);
            task.images.test = 0;
            task.hyper.seed = task.hyper.seed.wrapping_add(seed.into());
            if task.start.parent().is_some() && task.start.parent() == parent(draft, original.input) {
                task.start = parent(draft, task.input).map_or(task.start, Start::Weights);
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
            have_ended &= wanted.has_ended();
            if wanted.is_abandoned() {
                draft.findings.missing.push(format!("the training on {storage}"));
            }
            draft
                .findings
                .equal_nets
                .insert((*training, storage, seed), wanted.id);
        }
    }
    wait_until(have_ended)
}

/// The method's net from which a training on this input starts.
fn parent(draft: &mut Draft, input: Input) -> Option<TaskId> {
    let candidates = draft.build.method().candidates();
    candidates.parent(draft, input, Purpose::Deployment).ok()?
}

/// What a final training starts with.
pub(crate) struct Recipe {
    pub(crate) net: Net,
    pub(crate) hyper: Hyper,
    pub(crate) start: Start,
}

/// Changes the recipe of a final training.
pub(crate) struct OtherRecipe(pub(crate) fn(&Draft, Format, &mut Recipe));

/// Uses the recipe that has won. The weights come from its training on this format or, if it is the spec's own, from the search as it
/// was when this training was requested.
fn recipe(draft: &mut Draft, format: Format, train_images: u32) -> Recipe {
    let of_method = parent(draft, Input::Format(format));
    let (build, findings) = (draft.build, &draft.findings);
    let earlier = draft.trained_before.get(&format).copied().flatten();
    let mut recipe = Recipe {
        net: build.net.clone(),
        hyper: build.hyper(false, findings.batch),
        start: earlier.or(of_method).map_or(build.start, Start::Weights),
    };
    if let Some((found, recipes)) = draft.found_training().zip(findings.recipes.as_ref()) {
        let mut task = on_input(build, found, Input::Format(format));
        task.images.train = train_images;
        as_whole(&mut task, recipes.used.task);
        let trained = (recipes.format == format).then_some(recipes.used.task);
        return Recipe {
            net: task.net,
            hyper: task.hyper,
            start: trained.map_or(task.start, Start::Weights),
        };
    }
    if let Some(OtherRecipe(adapt)) = build.detours.replacement() {
        adapt(draft, format, &mut recipe);
    }
    recipe
}
