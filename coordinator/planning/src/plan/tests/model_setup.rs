//! What a model's kind and size mean for its build.

use super::model::resolved_with;
use crate::plan::testing::{outcome, run_with};
use imgcalc_shared::model::Kind;
use imgcalc_shared::task::{Outcome, Task};

const FASTER: &str = "[faster]\nint8 = false\nplain = [[4, 8]]";

#[test]
fn a_model_that_labels_no_image_is_stopped_but_one_label_is_enough() {
    for spec in ["", FASTER] {
        let mut build = resolved_with(spec, 400, &["x"], |model| model.kind = Kind::Labels).unwrap();
        let id = build.id();
        for (must_answer, labelled, stops) in
            [(true, None, true), (true, Some(499), false), (false, None, false)]
        {
            build.model.as_mut().unwrap().must_answer &= must_answer;
            let (plan, _) = run_with(
                &build,
                |_| 0,
                |task| {
                    let mut found = outcome(task);
                    if let (Task::Model(task), Outcome::Compared(compared)) = (task, &mut found) {
                        for (image, answer) in task.images.clone().zip(&mut compared.answers) {
                            answer.retain(|_| Some(image) == labelled);
                        }
                    }
                    Some(found)
                },
            );
            assert!(plan.complete && build.id() == id);
            assert_eq!(
                plan.refused.is_some_and(|why| why.contains("--kind classifier")),
                stops
            );
            assert_eq!(
                plan.tasks
                    .iter()
                    .all(|one| one.task.to_string().starts_with("try 1 ")),
                stops
            );
        }
    }
}
