//! Which students learn, and for how long. The model takes 100 µs, and every student 1 µs.

use std::collections::BTreeMap;

use crate::migration::{Release, as_of};
use imgcalc_shared::dataset::ObjectRef;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::model::{Kind, Model};
use imgcalc_shared::net::WeightsFacts;
use imgcalc_shared::task::{
    BatchTimes, CascadeStep, FasterStep, ModelStep, ModelTask, Outcome, Start, Task, TaskId, TrainTask,
};
use imgcalc_shared::training::{Net, Normalisation, Representation};

use super::model::resolved_in;
use crate::build::Build;
use crate::methods::students::Earlier;
use crate::plan::{Plan, Readiness, plan};
use crate::spec::FasterFacts;
use crate::testing::{ended, outcome, run_with};

const SPEC: &str = "[faster]\nint8 = false\nepochs = 10000\nseconds = 2\nplain = [[4, 4], [5, 8]]";

fn build(more: &str, change: impl Fn(&mut Model), earlier: Option<Earlier>) -> Build {
    let weights = WeightsFacts {
        digest: Digest::of(b"weights"),
        bytes: 1,
        net: Net::MobilenetV4ConvSmall {},
        channels: 3,
        classes: 1000,
        representation: Representation::Picture(Normalisation::default()),
    };
    let facts = FasterFacts {
        weights: vec![weights],
        earlier,
        ..FasterFacts::default()
    };
    resolved_in(&format!("{SPEC}\n{more}"), 4000, &["x"], change, facts).unwrap()
}

/// `sure` gives the percentage of the images on which a net is sure and right, after a leg. It is wrong on the others. The key of each
/// made-up object says that number.
fn search(build: &Build, sure: impl Fn(&Net, u64) -> u32) -> (Plan, BTreeMap<TaskId, Outcome>) {
    search_with(build, sure, |_, _| {})
}

/// `change` has the last word on each outcome.
fn search_with(
    build: &Build,
    sure: impl Fn(&Net, u64) -> u32,
    change: impl Fn(&Task, &mut Outcome),
) -> (Plan, BTreeMap<TaskId, Outcome>) {
    let named = |key: String| ObjectRef {
        digest: Digest::of(key.as_bytes()),
        key,
        bytes: 1,
    };
    let made_up = |task: &Task| {
        let mut found = outcome(task);
        match (task, step(task), &mut found) {
            (Task::Train(task), _, Outcome::Train(trained)) => {
                trained.weights = named(format!("{} {:?}", sure(&task.net, task.hyper.seed), task.net));
            }
            (_, Some(FasterStep::Export { weights, net, .. }), Outcome::Exported { file }) => {
                let is_earlier = weights.key.starts_with("weights/");
                *file = named(if is_earlier {
                    format!("{} {net:?}", sure(net, 0))
                } else {
                    weights.key.clone()
                });
            }
            (Task::Model(task), Some(FasterStep::Compare { steps, .. }), Outcome::Compared(compared)) => {
                for (file, row) in steps.iter().map(CascadeStep::student).zip(&mut compared.rows) {
                    let Some(file) = file else { continue };
                    let percent: u32 = file.key.split(' ').next().unwrap().parse().unwrap();
                    let is_sure = |image: &u32| image % 100 < percent;
                    row.confidences = task
                        .images
                        .clone()
                        .map(|image| if is_sure(&image) { 0.9 } else { 0.1 })
                        .collect();
                    let wrong = task.images.clone().filter(|image| !is_sure(image));
                    row.changed = wrong.map(|image| (image, vec![1 - (image % 2) as u16])).collect();
                }
            }
            _ => {}
        }
        change(task, &mut found);
        Some(found)
    };
    let (plan, results) = run_with(build, |_| 0, made_up);
    assert!(plan.complete && plan.tasks.iter().all(|one| one.task.accepts(&results[&one.id])));
    (plan, results)
}

/// As version 0.4.0 stored it.
fn released(build: Build) -> Build {
    as_of(Release::V0_4, build)
}

/// The number of images that such steps are run on.
fn images_seen(plan: &Plan, is_counted: impl Fn(&CascadeStep) -> bool) -> usize {
    let images = plan
        .tasks
        .iter()
        .map(|planned| match (&planned.task, step(&planned.task)) {
            (Task::Model(task), Some(FasterStep::Compare { steps, .. })) => {
                task.images.len() * steps.iter().filter(|step| is_counted(step)).count()
            }
            _ => 0,
        });
    images.sum()
}

fn step(task: &Task) -> Option<&FasterStep> {
    match task {
        Task::Model(ModelTask {
            step: ModelStep::Faster(step),
            ..
        }) => Some(step),
        _ => None,
    }
}

fn trainings(plan: &Plan) -> Vec<&TrainTask> {
    let all = plan.tasks.iter().map(|planned| &planned.task);
    all.filter_map(|task| {
        if let Task::Train(own) = task {
            Some(own)
        } else {
            None
        }
    })
    .collect()
}

fn legs(plan: &Plan) -> Vec<(String, u64)> {
    let later = trainings(plan).into_iter().filter(|task| task.hyper.seed > 0);
    later
        .map(|task| (task.net.as_student(), task.hyper.seed))
        .collect()
}

#[test]
fn a_good_head_learns_on_while_that_pays_and_small_nets_that_it_outdoes_stop() {
    let build = build("weights = ['w']\npretrained_sides = [32]", |_| {}, None);
    for (gains, expected) in [([70, 71, 90], vec![1]), ([70, 80, 90], vec![1, 2])] {
        let sure = |net: &Net, leg: u64| {
            if matches!(net, Net::Plain { .. }) {
                5
            } else {
                gains[leg as usize]
            }
        };
        let (plan, _) = search(&build, sure);
        let expected: Vec<_> = expected
            .into_iter()
            .map(|leg| ("MobileNetV4".into(), leg))
            .collect();
        assert_eq!(legs(&plan), expected);
        let all = trainings(&plan);
        let lessons = |nth: usize| all[nth].lessons.as_ref().unwrap();
        assert!(!lessons(0).features.is_empty() && matches!(all[0].start, Start::File(_)));
        assert!(lessons(2).keeps_statistics && matches!(all[2].start, Start::Weights(_)));
        let recipes = [0, 1, 2]
            .map(lessons)
            .map(|own| (own.balance.is_some(), own.frozen.is_some()));
        assert_eq!(recipes, [(true, false), (false, false), (true, true)]);
        let best = plan.findings.faster().cloned().unwrap().best.unwrap();
        assert_eq!(best.steps[0].name, "MobileNetV4, 32×32");
        assert_eq!(best.steps[0].answers, f64::from(gains[expected.len()]) / 100.0);
        assert_eq!(
            plan.findings.best_so_far().cloned().unwrap().students,
            [best.steps[0].name.clone()]
        );
    }
}

#[test]
fn each_leg_tunes_only_the_cheapest_of_the_hopeful_heads() {
    let build = build("weights = ['w']\npretrained_sides = [16, 24, 32]", |_| {}, None);
    let sure = |net: &Net, leg: u64| match net {
        Net::Plain { .. } => 5,
        _ => [70, 80, 90][leg as usize],
    };
    // Smaller pictures take less time.
    let price = |_: &Task, found: &mut Outcome| {
        if let Outcome::StepCosts { rows, .. } = found
            && let [heads @ .., _] = &mut rows[..]
        {
            for (nth, head) in heads.iter_mut().enumerate() {
                head.net = BatchTimes::each(1.0 + nth as f64);
            }
        }
    };
    let tuned = |build: &Build| {
        let (plan, _) = search_with(build, sure, price);
        let later = trainings(&plan).into_iter().filter(|task| task.hyper.seed > 0);
        let first = trainings(&plan)[0].input;
        Vec::from_iter(later.map(|task| (task.input == first, task.hyper.seed)))
    };
    // The next leg may go to another head, which has more epochs left to hope for.
    assert!(matches!(tuned(&build)[..], [(true, 1), (_, 2)]));
    assert!(tuned(&released(build)).len() > 2);
}

#[test]
fn further_small_nets_are_timed_and_trained_only_if_the_first_is_not_far_behind_the_heads() {
    let build = build("weights = ['w']\npretrained_sides = [32]", |_| {}, None);
    let search = |build: &Build, small: u32| {
        let (plan, _) = search(build, |net, _| match net {
            Net::Plain { width: 4 } => 95,
            Net::Plain { .. } => small,
            _ => 70,
        });
        let timed = plan
            .tasks
            .iter()
            .filter(|one| matches!(one.task, Task::ProfileTraining(_)));
        let begun = trainings(&plan).into_iter().filter(|task| task.hyper.seed == 0);
        let counts = [timed.count(), begun.count()];
        (
            counts,
            plan.findings.faster().cloned().unwrap().best.unwrap().steps[0]
                .name
                .clone(),
        )
    };
    assert_eq!(search(&build, 5), ([1, 2], "MobileNetV4, 32×32".into()));
    let with_all = ([2, 3], "small net of width 4, 4×4".into());
    assert_eq!(search(&build, 66), with_all);
    assert_eq!(search(&released(build), 5), with_all);
}

#[test]
fn a_head_is_chosen_if_its_tuned_net_is_faster_but_breaks_the_limit() {
    let build = build("weights = ['w']\npretrained_sides = [32]", |_| {}, None);
    // The tuned net is sure and wrong on 0.8 % of the images. The rounds allow that, but 1 % cannot be proved with it.
    let spoil = |task: &Task, found: &mut Outcome| {
        if let (Task::Model(own), Some(FasterStep::Compare { steps, .. }), Outcome::Compared(compared)) =
            (task, step(task), found)
        {
            for (step, row) in steps.iter().zip(&mut compared.rows) {
                if step.student().is_some_and(|file| file.key.starts_with("90 ")) {
                    let wrong = own.images.clone().filter(|image| image % 125 == 7);
                    row.changed
                        .extend(wrong.map(|image| (image, vec![1 - (image % 2) as u16])));
                    row.changed.sort();
                }
            }
        }
    };
    let sure = |net: &Net, leg: u64| match net {
        Net::Plain { .. } => 5,
        _ => [70, 90, 90][leg as usize],
    };
    let search = |build: &Build| {
        search_with(build, sure, spoil)
            .0
            .findings
            .faster()
            .cloned()
            .unwrap()
    };
    let found = search(&build);
    assert_eq!(found.best.unwrap().steps[0].answers, 0.7);
    // A later search goes on with the tuned net alone.
    assert_eq!(found.taught.unwrap().students.len(), 1);
    assert!(search(&released(build)).best.is_none());
}

#[test]
fn a_bad_variant_is_given_up_early_and_only_the_chosen_steps_are_tested() {
    let shrunk = |step: &CascadeStep| match step {
        CascadeStep::Last(last, _) => last.shrink,
        _ => None,
    };
    // At 50 %, the model changes every fourth answer, and at 70 % every fortieth. At 85 % it changes none.
    let shrink = |task: &Task, found: &mut Outcome| match (task, step(task), found) {
        (_, _, Outcome::Lightened(found)) => found.shrinks = vec![85, 70, 50],
        (_, Some(FasterStep::Price { steps, .. }), Outcome::StepCosts { rows, .. }) => {
            for (percent, row) in steps.iter().map(shrunk).zip(rows) {
                if let Some(percent) = percent {
                    row.net = BatchTimes::each(percent.into());
                }
            }
        }
        (Task::Model(own), Some(FasterStep::Compare { steps, .. }), Outcome::Compared(compared)) => {
            for (percent, row) in steps.iter().map(shrunk).zip(&mut compared.rows) {
                let period = match percent {
                    Some(50) => 4,
                    Some(70) => 40,
                    _ => continue,
                };
                let wrong = own.images.clone().filter(|image| image % period == 0);
                row.changed = wrong.map(|image| (image, vec![1])).collect();
                row.distance = row.changed.len() as f64;
            }
        }
        _ => {}
    };
    let search = |build: &Build| {
        let (plan, _) = search_with(build, |_, _| 80, shrink);
        let seen = [85, 70, 50].map(|percent| images_seen(&plan, |step| shrunk(step) == Some(percent)));
        let found = plan.findings.faster().cloned().unwrap();
        assert_eq!(found.variants.len(), 3);
        assert_eq!(
            found.best.unwrap().steps[1].name,
            "your model at 85 % of its sides"
        );
        seen
    };
    // There are 250 images for choosing, and 4,000 for the test.
    let build = build("", |_| {}, None);
    assert_eq!(search(&build), [4250, 250, 32]);
    assert_eq!(search(&released(build)), [4250, 4250, 250]);
}

#[test]
fn the_model_runs_once_on_each_image_and_other_limits_or_models_repeat_little() {
    let of = |more: &str, change: fn(&mut Model)| build(&format!("weights = ['w']\n{more}"), change, None);
    let (first, results) = search(&of("", |_| {}), |_, leg| 70 + 10 * leg as u32);
    let mut runs = [0; 5000];
    for planned in &first.tasks {
        if let Task::Model(task) = &planned.task
            && task.recorded.is_empty()
            && matches!(
                step(&planned.task),
                Some(FasterStep::TeachScaled(_) | FasterStep::Record | FasterStep::Compare { .. })
            )
        {
            task.images.clone().for_each(|image| runs[image as usize] += 1);
        }
    }
    assert_eq!(runs, [1; 5000]);

    let other = plan(&of("batch = 1\n[confirm]\nlose = 0.05", |_| {}), &ended(&results));
    assert_eq!(trainings(&other), trainings(&first));
    let other = plan(
        &of("", |model| {
            (model.digest, model.mean) = (Digest::of(b"other"), [9.0; 3])
        }),
        &ended(&results),
    );
    let seen = other
        .tasks
        .iter()
        .filter(|one| matches!(step(&one.task), Some(FasterStep::See(_))));
    assert_eq!(
        seen.map(|one| one.status).collect::<Vec<_>>(),
        [Readiness::Done; 3]
    );
}

#[test]
fn earlier_students_learn_on_only_if_they_have_become_clearly_slower() {
    let (first, _) = search(&build("", |_| {}, None), |net, _| {
        if *net == (Net::Plain { width: 5 }) { 80 } else { 5 }
    });
    let later = build("", |_| {}, first.findings.faster().cloned().unwrap().taught);

    let (kept, _) = search(&later, |_, _| 78);
    assert!(trainings(&kept).is_empty());
    assert!(
        !kept
            .tasks
            .iter()
            .any(|one| matches!(step(&one.task), Some(FasterStep::TeachScaled(_))))
    );
    let found = kept.findings.faster().cloned().unwrap();
    assert_eq!(
        (found.learning_images, found.best.unwrap().steps[0].answers),
        (0, 0.78)
    );

    let (taught, _) = search(&later, |_, leg| [50, 80, 80][leg as usize]);
    assert_eq!(
        legs(&taught),
        [1, 2].map(|leg| ("small net of width 5".into(), leg))
    );
    assert!(matches!(trainings(&taught)[0].start, Start::File(_)));
    assert_eq!(
        taught.findings.faster().cloned().unwrap().best.unwrap().steps[0].answers,
        0.8
    );
}

#[test]
fn a_detector_gets_no_student_unless_enough_images_are_empty() {
    let detector = |model: &mut Model| model.kind = Kind::Yolo;
    let (plan, _) = run_with(
        &build("skip_empty = true", detector, None),
        |_| 0,
        |task| Some(outcome(task)),
    );
    assert!(trainings(&plan).is_empty());
    assert!(
        plan.findings.faster().cloned().unwrap().left_out[0].contains("only 0 % of the images are empty")
    );
    assert!(build("", detector, None).faster().unwrap().students.is_empty());
}
