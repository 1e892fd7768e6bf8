//! The profile stage: access per family, execution per distinct input shape, the baselines, and the
//! training batch size if it is chosen automatically.

use super::draft::Draft;
use super::pending::{Pending, wait_until};
use super::{Planned, Stage};
use crate::build::Build;
use crate::findings::Findings;
use crate::time_budget::TimeBudget;
use imgcalc_shared::format::{Format, by_family};
use imgcalc_shared::task::{AccessTask, BatchTiming, ExecuteTask, FilesTask, Outcome, StepsTask, Task};
use imgcalc_shared::training::{InputShape, Net};
use std::collections::BTreeSet;

/// Batch sizes that are measured when the batch size is chosen automatically.
const BATCHES: [u32; 7] = [16, 32, 64, 128, 256, 512, 1024];

/// Maximum number of failed profiles listed in a message.
const MISSING_MAX: usize = 3;

/// Plans the stage and records the measurements so far in the findings. Refuses a build whose limits no format meets.
pub(crate) fn plan(draft: &mut Draft) -> Result<(), Pending> {
    wait_until(draft.refused.is_none())?;
    let (build, feasible) = (draft.build, draft.feasible);
    let class = draft.class_for(build.class(), |class| tasks(build, feasible, class));
    draft.findings.hardware = Some(class.into());
    for task in tasks(build, feasible, class) {
        want(draft, task);
    }
    wait_until(draft.tasks().iter().all(Planned::has_ended))?;
    draft.is_profiled = true;
    if let Some(why) = refusal(build, feasible, &draft.findings) {
        return Err(draft.refuse(why));
    }
    draft.findings.has_first_times = true;
    Ok(())
}

/// The class for later tasks whose times are compared with the profile's. If the build has moved before they have ended, the profile
/// is measured there too, and replaces the earlier one from this point of the plan on.
pub(crate) fn class_with<'a>(
    draft: &mut Draft<'a>,
    later: impl Fn(&str) -> Vec<Task>,
) -> Result<&'a str, Pending> {
    let class = draft.class_for(draft.build.class(), |class| {
        [inference_tasks(draft, class), later(class)].concat()
    });
    if draft.findings.hardware.as_deref() != Some(class) {
        let tasks = inference_tasks(draft, class);
        let open = tasks
            .iter()
            .filter(|&task| !draft.want(task.clone(), Stage::Profile).has_ended());
        wait_until(open.count() == 0)?;
        let findings = &mut draft.findings;
        findings.hardware = Some(class.into());
        findings.access.clear();
        findings.execute.clear();
        findings.files.clear();
        tasks.into_iter().for_each(|task| want(draft, task));
    }
    Ok(class)
}

/// The tasks that repeat the profile on a class, with the learned tables. The batch size of the trainings stays.
pub(crate) fn inference_tasks(draft: &Draft, class: &str) -> Vec<Task> {
    let mut all = tasks(draft.build, draft.feasible, class);
    all.retain(|task| !matches!(task, Task::ProfileTraining(_)));
    let learned = &draft.findings.learned_formats;
    if !learned.is_empty() {
        all.push(access(draft.build, learned.clone(), class));
    }
    all
}

pub(crate) fn access(build: &Build, formats: Vec<Format>, class: &str) -> Task {
    Task::ProfileAccess(AccessTask {
        dataset: build.dataset,
        formats,
        representation: build.scratch.representation,
        batch: build.profiled_batch(),
        hardware: class.into(),
    })
}

pub(crate) fn execute(build: &Build, net: &Net, shape: InputShape, class: &str) -> Task {
    Task::ProfileExecute(ExecuteTask {
        net: net.clone(),
        shape,
        classes: build.classes,
        batch: build.profiled_batch(),
        hardware: class.into(),
        cpu_time: false,
    })
}

fn tasks(build: &Build, feasible: &[Format], class: &str) -> Vec<Task> {
    let of_formats = by_family(feasible)
        .into_values()
        .map(|formats| access(build, formats, class));
    let of_shapes = shapes(build, feasible)
        .into_iter()
        .map(|shape| execute(build, &build.net, shape, class));
    let of_files = build.baselines.iter().map(|&files| {
        Task::ProfileFiles(FilesTask {
            dataset: build.dataset,
            files,
            batch: build.profiled_batch(),
            packed: build.packs_files(),
            hardware: class.into(),
        })
    });
    of_formats
        .chain(of_shapes)
        .chain(steps(build, feasible, class))
        .chain(of_files)
        .collect()
}

fn want(draft: &mut Draft, task: Task) {
    let wanted = draft.want(task.clone(), Stage::Profile);
    match wanted.outcome {
        Some(outcome) => record(outcome, &task, &mut draft.findings),
        None if wanted.has_ended() => draft.findings.missing.push(task.to_string()),
        None => {}
    }
}

/// If the batch size is chosen automatically: measures training steps on the largest input shape of the space.
fn steps(build: &Build, feasible: &[Format], class: &str) -> Option<Task> {
    let shapes = feasible.iter().map(|&format| build.shape(format));
    let shape = shapes.max_by_key(|shape| (shape.values(), *shape))?;
    let batches = BATCHES.into_iter();
    let mut batches: Vec<u32> = batches.filter(|batch| *batch <= build.images.train).collect();
    if batches.is_empty() {
        batches.push(build.images.train);
    }
    build.scratch.batch_auto.then(|| {
        Task::ProfileTraining(StepsTask {
            net: build.net.clone(),
            shape,
            classes: build.classes,
            precision: build.scratch.precision,
            batches,
            threads: build.threads,
            hardware: class.into(),
            cpu_time: false,
        })
    })
}

/// The distinct input shapes of the formats, including those that the method learns.
pub(crate) fn format_shapes(build: &Build, feasible: &[Format]) -> BTreeSet<InputShape> {
    let further = build.method().candidates().further_formats();
    let formats = feasible.iter().copied().chain(further);
    formats.map(|format| build.shape(format)).collect()
}

/// The distinct input shapes of the net: those of the formats, of the baselines and of the dataset's pixels.
fn shapes(build: &Build, feasible: &[Format]) -> BTreeSet<InputShape> {
    let most = if build.facts().times_nets { 1 } else { usize::MAX };
    let of_formats = format_shapes(build, feasible).into_iter().take(most);
    let of_baselines = build.baselines.iter().map(|&files| build.files_shape(files));
    of_formats
        .chain(of_baselines)
        .chain([build.pixel_shape()])
        .collect()
}

/// Why no training should run for this build: a budget that no format meets, or no successful profile.
fn refusal(build: &Build, feasible: &[Format], findings: &Findings) -> Option<String> {
    let timed = feasible.iter().filter_map(|&format| {
        let time = findings.time_us(build, format)?;
        Some((time, findings.access.get(&format)?.batch.bytes))
    });
    let (times, bytes): (Vec<f64>, Vec<f64>) = timed.unzip();
    let least = |costs: Vec<f64>| costs.into_iter().min_by(f64::total_cmp);
    let (Some(fastest), Some(smallest)) = (least(times), least(bytes)) else {
        // Only profiles have been planned so far.
        let missing = &findings.missing;
        let more = match missing.len().saturating_sub(MISSING_MAX) {
            0 => String::new(),
            more => format!(" and {more} more"),
        };
        return Some(format!(
            "no format has an inference time, because these tasks were abandoned: {}{more}; `imgcalc status --tasks` shows why, \
             and `imgcalc retry` runs them again",
            missing[..missing.len().min(MISSING_MAX)].join(", ")
        ));
    };
    let references = findings.references(build);
    let us = |budget: TimeBudget| budget.us(&references);
    if let Some((field, budget)) = build.time_budgets().find(|(_, budget)| us(*budget).is_none()) {
        return Some(format!(
            "{field} = {budget}: the JPEG baseline could not be measured; `imgcalc logs` shows why"
        ));
    }
    let mut budgets = build
        .format_time_budgets()
        .filter_map(|(field, budget)| Some((field, budget, us(budget)?)));
    if let Some((field, budget, us)) = budgets.find(|(.., us)| *us < fastest) {
        return Some(format!(
            "{field} = {}: no format is fast enough; the fastest takes {fastest:.1} µs",
            budget.with_us(us)
        ));
    }
    if let Some(budget) = build.spaces.iter().find(|&&budget| budget < smallest) {
        return Some(format!(
            "answer.spaces = {budget}: nothing fits; the smallest format takes {smallest:.1} bytes"
        ));
    }
    None
}

pub(crate) fn record(outcome: &Outcome, task: &Task, findings: &mut Findings) {
    match (outcome, task) {
        (Outcome::ProfileAccess { rows }, _) => {
            findings
                .access
                .extend(rows.iter().map(|row| (row.format, row.access)));
        }
        (Outcome::ProfileExecute(profile), _) => {
            findings.execute.insert(profile.shape, *profile);
        }
        (
            Outcome::ProfileFiles {
                access,
                unpacked_read_us,
            },
            Task::ProfileFiles(FilesTask { files, .. }),
        ) => {
            findings
                .unpacked_read_us
                .extend(unpacked_read_us.map(|us| (*files, us)));
            findings.files.push((*files, *access))
        }
        (Outcome::ProfileTraining { rows }, _) => findings.batch = best_batch(rows),
        // The others are not profiles.
        _ => {}
    }
}

/// The batch size for trainings: the largest one whose time per image is at most 2 % above the minimum. An
/// even larger one would mean fewer training steps per epoch without using the hardware better.
pub fn best_batch(rows: &[BatchTiming]) -> Option<u32> {
    let least = rows.iter().map(|row| row.step.median_us).min_by(f64::total_cmp)?;
    let good = rows.iter().filter(|row| row.step.median_us <= 1.02 * least);
    good.map(|row| row.batch).max()
}

#[cfg(test)]
mod tests {
    use super::*;
    use imgcalc_shared::profile::Timing;

    #[test]
    fn the_largest_batch_that_is_as_fast_as_any_is_chosen() {
        let rows = |times: &[(u32, f64)]| -> Vec<BatchTiming> {
            let row = |&(batch, us): &(u32, f64)| BatchTiming {
                batch,
                step: Timing {
                    median_us: us,
                    p95_us: us,
                    repeats: 3,
                    disturbance: 0.0,
                    watts: None,
                },
            };
            times.iter().map(row).collect()
        };
        let falling = rows(&[
            (16, 9.0),
            (32, 5.0),
            (64, 4.05),
            (128, 4.0),
            (256, 4.07),
            (512, 4.2),
        ]);
        assert_eq!(best_batch(&falling), Some(256));
        assert_eq!(best_batch(&rows(&[(16, 1.0), (32, 2.0)])), Some(16));
        assert_eq!(best_batch(&[]), None);
    }
}
