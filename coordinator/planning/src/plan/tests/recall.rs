//! Whole builds in which a class is rare.

use crate::methods::model::ModelSetup;
use crate::migration::{Release, as_of};
use imgcalc_shared::model::{DetectorLoss, Kind};
use imgcalc_shared::task::{CascadeStep, Changes, FasterStep, ModelStep, Outcome, Task};
use std::ops::Range;

use super::model::resolved;
use crate::build::Build;
use crate::confirm::recall::{Scope, images_needed};
use crate::confirm::result::Decision;
use crate::findings::Findings;
use crate::methods::students::Speedup;
use crate::testing::{outcome, run_with};

const STUDENT: &str = "faster = { int8 = false, plain = [[4, 4]] }";

/// The classes are a, b and c. Images 750 to 3,749 are tested.
fn build(spec: &str) -> Build {
    let mut build = resolved(spec, 3000, &["x"]).unwrap();
    let setup = build.settings.get_mut::<ModelSetup>().unwrap();
    setup.names.push("c".into());
    setup.width = 3;
    build
}

/// As version 0.4 stored it.
fn released(build: Build) -> Build {
    as_of(Release::V0_4, build)
}

/// As version 0.3 stored it. The sums of its steps' times stand in the answer.
fn unmeasured(mut build: Build) -> Build {
    let setup = build.settings.get_mut::<ModelSetup>().unwrap();
    setup.faster.as_mut().unwrap().is_measured = false;
    setup.title = None;
    released(build)
}

/// Students, int8 and formats give the second of an image's answers in place of the first. Ordinary files change nothing.
fn findings(build: &Build, answers: impl Fn(u32) -> [Vec<u16>; 2]) -> Findings {
    findings_with(build, answers, |_, _| {})
}

/// `doubt` changes the students' rows for some images.
fn findings_with(
    build: &Build,
    answers: impl Fn(u32) -> [Vec<u16>; 2],
    doubt: impl Fn(&mut Changes, Range<u32>),
) -> Findings {
    let made_up = |task: &Task| {
        let mut result = outcome(task);
        if let (Task::Model(task), Outcome::Compared(found)) = (task, &mut result) {
            let are_blind: Vec<bool> = match &task.step {
                ModelStep::Faster(FasterStep::Compare { steps, .. }) => steps
                    .iter()
                    .map(|step| !matches!(step, CascadeStep::Last(last, _) if last.int8.is_none()))
                    .collect(),
                ModelStep::Compare { storages, .. } => {
                    storages.iter().map(|one| one.format().is_some()).collect()
                }
                _ => unreachable!(),
            };
            found.answers = task
                .images
                .clone()
                .map(|image| answers(image)[0].clone())
                .collect();
            if task.is_by_class() {
                found.classes.clone_from(&found.answers);
            }
            for (row, _) in found
                .rows
                .iter_mut()
                .zip(are_blind)
                .filter(|(_, is_blind)| *is_blind)
            {
                row.distance = 0.5;
                if !row.confidences.is_empty() {
                    doubt(row, task.images.clone());
                }
                for image in task.images.clone() {
                    let [before, after] = answers(image);
                    if before != after {
                        let percents = before.iter().map(|class| 60 * u8::from(!after.contains(class)));
                        row.class_losses
                            .extend(task.is_by_class().then(|| percents.collect()));
                        row.losses.extend(task.is_by_class().then_some(0.3));
                        row.changed.push((image, after));
                    }
                }
            }
        }
        assert!(task.accepts(&result));
        Some(result)
    };
    run_with(build, |_| 0, made_up).0.findings
}

/// Each image of `is_rare` has b, which looks like a. A tenth of the others have a, and the rest c.
fn hidden(is_rare: impl Fn(u32) -> bool) -> impl Fn(u32) -> [Vec<u16>; 2] {
    move |image| {
        let common = if image % 10 == 1 { 0 } else { 2 };
        (if is_rare(image) { [1, 0] } else { [common; 2] }).map(|class| vec![class])
    }
}

fn speedup(spec: &str, answers: impl Fn(u32) -> [Vec<u16>; 2]) -> Speedup {
    findings(&build(spec), answers).faster().cloned().unwrap()
}

#[test]
fn a_repair_needs_images_that_did_not_suggest_it() {
    let spec = format!("{STUDENT}\nconfirm.lose = '2%'");
    // From 750 on, the images for choosing have none.
    for (first, images) in [(0, 32), (750, 30)] {
        let found = speedup(&spec, hidden(|image| image >= first && image % 100 == 0));
        assert_eq!(found.best.unwrap().deferred, [["a"]]);
        let protection = found.protection.unwrap();
        let suspect = &protection.suspects()[0];
        assert_eq!(
            (suspect.name.as_str(), suspect.images, suspect.missed),
            ("b", images, images.into())
        );
        assert!((21..30).contains(&suspect.repair.as_ref().unwrap().images));
        assert!(protection.protected.contains(&(1, 0.8)));

        let short = speedup(&spec, hidden(|image| image >= first && image % 200 == 0));
        let protection = short.protection.unwrap();
        assert_eq!(
            (short.best, protection.suspects()[0].shortage),
            (None, Some([15, 21]))
        );
        assert_eq!(protection.protected, []);
    }
}

#[test]
fn a_weak_finalist_does_not_block_a_smaller_one() {
    let [weak, smaller] = ["q40", "q80"].map(|factor| format!("1x1-b16-square-k16-{factor}-z20"));
    let fresh = build(&format!(
        "confirm = {{ trainings = 0, formats = ['{weak}', '{smaller}'] }}"
    ));
    // From 750 on, only the test shows the weakness.
    for first in [0, 750] {
        let made_up = |task: &Task| {
            let mut result = outcome(task);
            if let (Task::Model(task), Outcome::Compared(found)) = (task, &mut result)
                && let ModelStep::Compare { storages, .. } = &task.step
            {
                for (row, storage) in found.rows.iter_mut().zip(storages) {
                    let is_weak = storage.to_string() == weak;
                    let changed = task
                        .images
                        .clone()
                        .filter(|image| is_weak && *image >= first && image % 50 == 0);
                    row.changed = changed.map(|image| (image, vec![1])).collect();
                    row.distance = if is_weak { 0.1 } else { 0.2 };
                }
            }
            Some(result)
        };
        let decided = |build: &Build| run_with(build, |_| 0, made_up).0.findings.confirmation.unwrap();
        let found = decided(&fresh);
        assert_eq!(
            (&found.format.name.to_string(), found.comparison.decision),
            (&smaller, Decision::Holds)
        );
        assert_eq!(found.order[0].to_string() == weak, first > 0);
        assert_eq!(
            decided(&released(fresh.clone())).comparison.decision,
            Decision::Fails
        );
    }
}

#[test]
fn a_stored_build_s_students_leave_the_look_alikes_of_a_rare_class_to_the_model() {
    // From 750 on, the images for choosing have none.
    for first in [0, 750] {
        let rare = || hidden(|image| image >= first && image % 200 == 0);
        let found = findings(&released(build(STUDENT)), rare())
            .faster()
            .cloned()
            .unwrap();
        let best = found.best.unwrap();
        assert_eq!(best.deferred, [["a"]]);
        assert_eq!((best.steps[1].answers, best.on_source.changed), (0.105, 0.0));
        assert_eq!(found.obstacle.unwrap().lost, 15.0);
        let summed = findings(&unmeasured(build(STUDENT)), rare())
            .faster()
            .cloned()
            .unwrap();
        assert!((8.0..8.1).contains(&summed.best.unwrap().on_source.speedup));

        let former = speedup(&format!("{STUDENT}\nconfirm.protect = 'none'"), rare());
        assert_eq!(
            (former.best.unwrap().on_source.changed, former.protection),
            (0.005, None)
        );
    }
}

#[test]
fn in_a_stored_build_a_class_that_students_mostly_see_is_watched_and_one_that_they_overlook_is_not() {
    // They take b for a in one test image of 200, and are as sure of as many images of a. They are less sure of a tenth of all.
    let is_lost = |image: u32| image >= 750 && image.is_multiple_of(200);
    let doubt = |row: &mut Changes, images: Range<u32>| {
        let confidence = |image: u32| match image % 10 {
            _ if is_lost(image) || image % 200 == 1 => 0.6,
            2 => 0.5,
            _ => 0.9,
        };
        row.confidences = images.clone().map(confidence).collect();
        row.second_guesses = images
            .map(|image| u16::from(is_lost(image) || image % 10 == 1))
            .collect();
    };
    let best = |seen: u32| {
        let answers = |image: u32| {
            if (3..3 + seen).contains(&(image % 200)) {
                [vec![1], vec![1]]
            } else {
                hidden(is_lost)(image)
            }
        };
        findings_with(&released(build(STUDENT)), answers, doubt)
            .faster()
            .cloned()
            .unwrap()
            .best
            .unwrap()
    };
    let watching = best(3);
    assert_eq!(watching.watched, ["b"]);
    assert_eq!(
        (watching.cascade.watched, watching.deferred.len()),
        (vec![(1, 0.6)], 0)
    );
    assert_eq!(
        (watching.steps[1].answers, watching.on_source.changed),
        (0.01, 0.0)
    );

    let deferring = best(0);
    assert_eq!(
        (deferring.deferred, deferring.watched.len()),
        (vec![vec!["a".to_owned()]], 0)
    );
}

#[test]
fn int8_and_formats_that_lose_a_class_are_rejected_for_every_kind_that_has_classes() {
    for kind in [
        Kind::Classifier,
        Kind::Labels,
        Kind::Yolo,
        Kind::Segmenter,
        Kind::Text,
    ] {
        for (protect, holds) in [("", false), ("confirm.recall = 0", true)] {
            let of = |spec: &str| {
                let mut build = build(&format!("{spec}\n{protect}"));
                let model = &mut build.settings.get_mut::<ModelSetup>().unwrap().model;
                if !holds {
                    model.kind = kind;
                }
                if model.kind.detects() {
                    model.rules.loss = DetectorLoss::Objects;
                }
                findings(&build, hidden(|image| image >= 750 && image % 200 == 0))
            };
            assert_eq!(
                of("faster.plain = []").faster().cloned().unwrap().best.is_some(),
                holds,
                "{kind:?}"
            );
            let found = of("confirm.trainings = 0\nconfirm.formats = ['1x1-b16-square-k16-q40-z20']")
                .confirmation
                .unwrap();
            let expected = if holds { Decision::Holds } else { Decision::Fails };
            assert_eq!(
                (found.comparison.decision, found.best_guess),
                (expected, None),
                "{kind:?}"
            );
        }
    }
}

#[test]
fn either_side_of_a_single_label_can_be_the_rare_one() {
    for (rare, common, name) in [(vec![0], vec![], "a"), (vec![], vec![0], "not a")] {
        let mut build = build(STUDENT);
        let setup = build.settings.get_mut::<ModelSetup>().unwrap();
        setup.model.kind = Kind::Labels;
        setup.names.truncate(1);
        setup.width = 1;
        let answers = |image| [if image % 200 == 0 { &rare } else { &common }, &common].map(Vec::clone);
        let found = findings(&build, answers).faster().cloned().unwrap();
        assert_eq!(
            (found.best, found.obstacle.unwrap().of),
            (None, Scope::Class(name.into()))
        );
    }
}

#[test]
fn a_named_class_needs_its_images_and_others_with_few_are_unprotected() {
    assert_eq!([0.8, 0.9, 0.95, 0.99].map(images_needed), [14, 29, 59, 299]);
    let seen = |count: u32| {
        move |image: u32| {
            [0; 2].map(|_| {
                vec![if (1000..1000 + count).contains(&image) {
                    1
                } else {
                    2 * (image % 2) as u16
                }]
            })
        }
    };
    let named = format!("{STUDENT}\nconfirm = {{ protect = 'B', recall = '95%' }}");
    let short = speedup(&named, seen(62));
    let lacking = &short.protection.unwrap().lacking[0];
    assert_eq!(
        (short.best, lacking.images, lacking.images_needed),
        (None, 62, 63)
    );
    let enough = speedup(&named, seen(63));
    assert!(enough.best.is_some());
    assert_eq!(
        enough.protection.unwrap().protected,
        [(0, 0.8), (1, 0.95), (2, 0.8)]
    );

    let unnamed = speedup(STUDENT, seen(13));
    assert!(unnamed.best.is_some());
    assert_eq!(unnamed.protection.unwrap().unprotected, ["b"]);
    assert!(
        speedup(STUDENT, seen(0))
            .protection
            .unwrap()
            .unprotected
            .is_empty()
    );
}

#[test]
fn a_stored_build_keeps_its_id_and_gains_the_rule_when_it_is_asked_for_again() {
    let fresh = build(STUDENT);
    let mut stored = unmeasured(fresh.clone());
    stored
        .confirm
        .as_mut()
        .unwrap()
        .terms
        .as_mut()
        .unwrap()
        .protects_classes = false;
    assert!(stored.id() == fresh.id());
    assert_eq!(stored.confirmation_again(&fresh), released(fresh.clone()).confirm);
    assert_eq!(released(fresh.clone()).confirmation_again(&fresh), None);
    assert_eq!(fresh.confirmation_again(&fresh), None);
}

#[test]
fn what_cannot_be_protected_is_refused() {
    for (fields, cause) in [
        ("protect = ['a', 'z']", r#"["a", "b"]"#),
        ("recall = '100%'", "no sample can prove"),
        ("recall = 95", "95% or 0.95"),
        ("protect = 'a', recall = 0", "would not protect"),
        ("protect = 'none', recall = 0.9", "contradicts"),
    ] {
        let error = resolved(&format!("confirm = {{ {fields} }}"), 100, &["x"]).unwrap_err();
        assert!(error.contains(cause), "{error}");
    }
}
