//! What a model's kind and size mean for its build.

use super::model::resolved_with;
use crate::methods::model::ModelSetup;
use crate::testing::{outcome, run_with};
use imgcalc_shared::fit::Fit;
use imgcalc_shared::format::Size;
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
            build.settings.get_mut::<ModelSetup>().unwrap().must_answer &= must_answer;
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
                    .map(|one| one.task.to_string())
                    .all(|what| what.starts_with("try 1 ") || what.starts_with("try a step")),
                stops
            );
        }
    }
}

#[test]
fn students_read_an_input_of_any_size_and_earlier_builds_keep_their_ids() {
    for (side, resize) in [
        (331, "crop-342:bicubic"),
        (227, "stretch:bilinear"),
        (224, "none:bilinear"),
    ] {
        let mut build = resolved_with(FASTER, 400, &["x"], |model| {
            model.size = Size::square(side);
            model.resize = resize.parse().unwrap();
        })
        .unwrap();
        let id = build.id();
        let model = &mut build.settings.get_mut::<ModelSetup>().unwrap().model;
        assert_eq!(model.drop_in_obstacle(), None);
        assert_eq!(
            format!("{resize}:{side}x{side}").parse(),
            Ok(Fit::Model(model.storing()))
        );
        model.via_input = false;
        assert!(model.drop_in_obstacle().is_some());
        assert_eq!(build.id(), id);
    }
}
