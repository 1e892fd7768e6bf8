//! Finds the answer of a build that was stored without one, by planning it again as its release did. The leader stores the result, so
//! this runs once for each build. Nothing else may use it, and nothing that it plans may change.
//!
//! Version 0.5.0 and later have no code here, because today's methods still plan their tasks. Before a change to the tasks of a method,
//! move what it replaces into this folder.

mod classes;
mod confirmation;
mod final_training;
mod proof;
mod students;
mod verdicts;

use crate::build::{Amendment, Build};
use crate::confirm::Confirm;
use crate::detours::{Detours, PlanStep};
use crate::methods::model::plan::OtherTest;
use crate::methods::students::method::OtherSearch;
use crate::plan::confirm::OtherSearches;
use crate::plan::deploy::OtherRecipe;
use crate::plan::{Plan, Planned, Results, Stage};
use crate::versions::Rules;
use imgcalc_shared::task::{ConvertTask, Portion, Task};

/// The plan of a build by the rules of its release.
pub fn plan(build: &Build, results: &dyn Results) -> Plan {
    let build = &as_released(build.clone());
    let mut plan = if build.table.is_some() {
        Plan::empty()
    } else {
        crate::plan::plan(build, results)
    };
    if !build.detours.keeps(PlanStep::Trend) {
        plan.findings.predicted = Some(plan.findings.predictions(build, &plan.feasible));
    }
    // No worker runs the others any more.
    let ended = conversions(build).filter_map(|task| {
        let id = results.id_of(&task, &build.versions);
        results
            .ended(&id)
            .map(|_| Planned::of(id, task, Stage::Columns, None, results))
    });
    plan.tasks.extend(ended);
    plan.tasks.sort_by_key(|planned| planned.stage);
    plan
}

/// The build with the detours that give the planner of its release.
pub(crate) fn as_released(mut build: Build) -> Build {
    let mut detours = Detours::default();
    if build.width.is_none() {
        detours.skip(&[PlanStep::Recipes, PlanStep::Trend, PlanStep::EmbeddingChooses]);
        detours.replace(&OtherRecipe(final_training::use_findings));
    }
    if build.faster().is_some_and(|faster| !faster.is_measured) {
        detours.skip(&[PlanStep::MeasuredStudents]);
        detours.replace(&OtherSearch(students::plan));
    }
    if build.width.and_then(|width| width.rules) < Some(Rules::V0_5) {
        detours.skip(&[PlanStep::Control, PlanStep::EmbeddingRanksBytes]);
        detours.replace(&OtherSearch(students::plan_in_rounds));
    }
    build.detours = detours;
    build.confirm.iter_mut().for_each(restore);
    for amendment in &mut build.amendments {
        if let Amendment::Confirm(request) = amendment {
            restore(request);
        }
    }
    build
}

/// A confirmation has the rules of the release that asked for it, which may be later than the build's.
fn restore(request: &mut Confirm) {
    let mut detours = Detours::default();
    if request.terms.is_none() {
        detours.skip(&[PlanStep::StrongRivals]);
        detours.replace(&OtherSearches {
            formats: |confirming| confirming.released_formats(),
            files: |confirming| confirming.released_rivals(),
        });
    }
    if request.terms.is_none_or(|terms| !terms.has_details) {
        detours.skip(&[PlanStep::Details]);
    }
    if request.terms.and_then(|terms| terms.rules) < Some(Rules::V0_5) {
        detours.skip(&[PlanStep::OwnReference, PlanStep::Guard]);
        detours.replace(&OtherTest(verdicts::verdicts));
        detours.replace(&proof::PROOF);
    }
    request.detours = detours;
}

/// The tasks of the conversions and predictions that clients up to version 0.4.0 have added to a build, and not withdrawn.
fn conversions(build: &Build) -> impl Iterator<Item = Task> {
    let amendments = build.amendments.iter().enumerate();
    amendments.flat_map(|(position, amendment)| match amendment {
        Amendment::Convert {
            out,
            request,
            step,
            tasks,
            run,
        } if build.withdrawal(position).is_none() => {
            let task = |index| {
                Task::Convert(ConvertTask {
                    out: out.clone(),
                    request: request.clone(),
                    step: *step,
                    portion: Portion {
                        index,
                        count: (*tasks).into(),
                    },
                    run: *run,
                })
            };
            (0..tasks.get().into()).map(task).collect()
        }
        _ => Vec::new(),
    })
}

/// The versions whose builds tests imitate.
#[cfg(test)]
#[derive(Clone, Copy, PartialEq, PartialOrd)]
pub(crate) enum Release {
    Af1066c7,
    E82cca72,
    V0_3,
    V0_4,
}

/// The build as an earlier release would have stored and planned it.
#[cfg(test)]
pub(crate) fn as_of(release: Release, mut build: Build) -> Build {
    if let Some(request) = &mut build.confirm {
        request.terms.take_if(|_| release < Release::V0_3);
        request.terms.iter_mut().for_each(|terms| terms.rules = None);
    }
    if let Some(width) = &mut build.width {
        (width.rules, width.has_portable_id) = (None, false);
    }
    if release < Release::V0_3 {
        build.width = None;
        build.confirm.take_if(|request| request.is_implied);
    }
    as_released(build)
}

/// Gives a build the students of version 0.3.0, whose cascade was not timed.
#[cfg(test)]
pub(crate) fn unmeasure(build: &mut Build) {
    let setup = build.settings.get_mut::<crate::methods::model::ModelSetup>();
    setup.unwrap().faster.as_mut().unwrap().is_measured = false;
}
