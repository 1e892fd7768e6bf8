//! Whole searches for a faster model, on made-up results.

use crate::methods::model::ModelSetup;
use crate::migration::as_released;
use imgcalc_shared::task::{FasterStep, ModelStep, ModelTask, Outcome, Start, Task};

use super::model::resolved;
use crate::testing::{outcome, run_with};

const SPEC: &str = "[faster]\nint8 = false\nplain = [[4, 4], [4, 6], [4, 8], [4, 10], [4, 12], [4, 14]]";

/// Students are unsure of every tenth image, and change the answer to every fortieth.
pub(crate) fn made_up(task: &Task) -> Option<Outcome> {
    let mut found = outcome(task);
    if let (
        Task::Model(ModelTask {
            images,
            step: ModelStep::Faster(FasterStep::Compare { steps, .. }),
            ..
        }),
        Outcome::Compared(compared),
    ) = (task, &mut found)
    {
        for (_, row) in steps
            .iter()
            .zip(&mut compared.rows)
            .filter(|(step, _)| step.student().is_some())
        {
            row.confidences = images
                .clone()
                .map(|image| if image % 10 == 0 { 0.1 } else { 0.9 })
                .collect();
            row.changed = images
                .clone()
                .filter(|image| image % 40 == 0)
                .map(|image| (image, vec![1]))
                .collect();
        }
    }
    Some(found)
}

#[test]
fn in_a_stored_build_students_see_no_tested_image_and_labels_repeat_no_work() {
    let mut build = resolved(SPEC, 1600, &["x"]).unwrap();
    // The sums of the steps' times then stand in the answer.
    crate::migration::unmeasure(&mut build);
    let mut build = as_released(build);
    let (plan, results) = run_with(&build, |_| 0, made_up);
    assert!(plan.complete && plan.tasks.iter().all(|one| one.task.accepts(&results[&one.id])));
    for planned in &plan.tasks {
        if let Task::Model(ModelTask {
            images,
            step: ModelStep::Faster(step),
            ..
        }) = &planned.task
        {
            assert!(images.end <= 400 || images.start >= 400 && matches!(step, FasterStep::Compare { .. }));
        }
    }
    assert!(
        plan.tasks
            .iter()
            .any(|one| matches!(one.task.start(), Start::Weights(_)))
    );
    let found = plan.findings.faster().cloned().unwrap();
    assert_eq!(
        found.students.iter().filter(|one| one.net_us.is_none()).count(),
        6
    );
    let best = found.best.unwrap();
    assert_eq!((best.steps[1].answers, best.on_source.changed), (0.1, 0.0));
    assert!((best.on_source.speedup - 100.0 / (1.0 + 10.0 + 0.9)).abs() < 1e-9);
    assert_eq!((found.with_labels, found.disputed.len()), (Some(50.0), 40));

    build
        .confirm
        .as_mut()
        .unwrap()
        .terms
        .as_mut()
        .unwrap()
        .counts_changes = false;
    for (labelled, speedup) in [(24, 50.0), (4, best.on_source.speedup)] {
        let labels = found.disputed[..labelled]
            .iter()
            .map(|(image, _)| (*image, vec![1]));
        build
            .settings
            .get_mut::<ModelSetup>()
            .unwrap()
            .faster
            .as_mut()
            .unwrap()
            .labels = labels.collect();
        let again = crate::plan::plan(&build, &crate::testing::ended(&results))
            .findings
            .faster()
            .cloned()
            .unwrap();
        assert_eq!(
            (again.best.unwrap().on_source.speedup, again.disputed.len()),
            (speedup, 40 - labelled)
        );
    }
}

#[test]
fn the_search_goes_on_without_students_that_fail() {
    let build = resolved("[faster]\nplain = [[4, 8]]", 400, &["x"]).unwrap();
    let (plan, _) = run_with(
        &build,
        |ready| ready - 1,
        |task| made_up(task).filter(|_| !matches!(task, Task::Train(_))),
    );
    let found = plan.findings.faster().cloned().unwrap();
    assert_eq!(found.left_out.len(), 1);
    assert_eq!(found.best.unwrap().steps[0].name, "your model in int8");
}

#[test]
fn too_few_images_prove_nothing() {
    let found = run_with(&resolved(SPEC, 200, &["x"]).unwrap(), |_| 0, made_up)
        .0
        .findings
        .faster()
        .cloned()
        .unwrap();
    assert!(found.best.is_none() && found.expected > 5.0);
}

#[test]
fn a_spec_refuses_what_contradicts_the_search() {
    for (more, cause) in [
        ("faster.seconds = 0", "faster.seconds"),
        ("faster.batch = 0", "faster.batch"),
        ("faster.plain = [[0, 8]]", "faster.plain"),
        ("faster = {}\nconfirm.for = 'bytes'", "searches for time"),
        ("faster = {}\nstore = 'input'", "leave `store` out"),
    ] {
        assert!(resolved(more, 100, &["x"]).unwrap_err().contains(cause), "{more}");
    }
}
