//! Collects what a report shows besides the answer.

use super::{ReportFacts, document, examples, html, joint, model, seen};
use imgcalc_client::{candidate, progress};
use imgcalc_coordinator::view::BuildView;
use imgcalc_planning::explore::Answer;
use imgcalc_planning::plan::Plan;
use imgcalc_shared::task::Task;
use std::time::SystemTime;

/// The report of a build.
pub fn report(view: &BuildView, plan: &Plan, answer: &Answer) -> String {
    if let Some(setup) = view.build.model() {
        return document(
            &view.id.0,
            &model::body(&view.build, &setup.model, &plan.findings, answer),
        );
    }
    let recommendations = answer.recommendations(&view.build.times, &view.build.spaces);
    let (spent, brute_force) = progress::costs(&view.build, plan);
    let ended = plan.tasks.iter().filter(|planned| planned.has_ended());
    let trained = ended
        .filter(|planned| matches!(planned.task, Task::Train(_)))
        .count();
    let joint = joint::sections(view, plan, answer);
    let facts = ReportFacts {
        name: view.id.to_string(),
        generated_at: humantime::format_rfc3339_seconds(SystemTime::now()).to_string(),
        feasible: plan.feasible.len() as u64,
        infeasible: view.build.space.split(view.build.size).1.len() as u64,
        trainings: trained as u64,
        epochs: spent,
        epochs_brute_force: brute_force,
        column_bytes: progress::bytes_read(view),
        bytes: progress::bytes_beside(view, plan),
        start: progress::start_words(view.build.start),
        has_top5: candidate::shows_top5(&view.build),
        seen: answer
            .confirmation
            .as_ref()
            .filter(|_| joint.is_none())
            .map_or(String::new(), |found| seen::section(&view.build, found)),
        joint,
        examples: examples::of(&view.build, &plan.findings, answer, &recommendations),
    };
    html(answer, &recommendations, &facts)
}
