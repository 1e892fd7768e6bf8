//! Plans of designs.

use crate::build::{Amendment, Build};
use crate::confirm::result::Avif;
use crate::methods::design::Design;
use crate::methods::design::Series;
use crate::migration::as_released;
use crate::plan::{Plan, Stage};
use crate::spec::Spec;
use crate::spec::testing::surroundings;
use crate::testing::{outcome, run, run_with};
use imgcalc_shared::task::{Input, Outcome, Start, Storage, Task, TrainTask};

fn resolved(rest: &str, side: u32) -> Result<Build, String> {
    let text = format!("name = 't'\nbase = 'b'\ndataset = 'd'\nmethod = 'design'\n{rest}");
    let spec = Spec::parse(&text).map_err(|error| error.to_string())?;
    spec.resolve(&surroundings(side))
        .map_err(|error| error.to_string())
}

pub(crate) fn confirmed() -> Build {
    resolved(
        "[training]\npreset = 'small-images'\n[design]\nsizes = [100, 50]\nfactors = [40]\ntuning_images = 300\n[confirm]",
        32,
    )
    .unwrap()
}

fn trainings(plan: &Plan) -> impl Iterator<Item = &TrainTask> {
    plan.tasks.iter().filter_map(|planned| match &planned.task {
        Task::Train(task) => Some(task),
        _ => None,
    })
}

#[test]
fn the_reference_sees_only_pixels_and_takes_as_many_steps_as_any_finalist() {
    let build = confirmed();
    let (plan, _) = run(&build, |_| 0, |_| false);
    let (answer, facts) = (plan.answer(&build), plan.findings.design().unwrap());
    assert!(
        plan.complete && answer.missing.is_empty() && answer.confirmation.is_some(),
        "{:?}",
        answer.missing
    );
    // Four sizes of files lie between the whole image and half of it.
    assert_eq!(
        Series::ALL.map(|series| facts.series(series).len()),
        [2 * 4, 2 * 6, 4 * 4, 4 * 5, 4 * 5]
    );
    assert!(
        answer.candidates.len() == 20
            && answer
                .candidates
                .iter()
                .all(|one| one.scored && !one.measured && one.accuracy == Some(facts.scores()[&one.format]))
    );

    let all = Vec::from_iter(trainings(&plan));
    let [shared, whole, others @ ..] = &all[..] else {
        panic!("{all:?}")
    };
    assert_eq!(
        **whole,
        TrainTask {
            mix: Vec::new(),
            lessons: None,
            teaching: None,
            ..(*shared).clone()
        }
    );
    assert_eq!((whole.input, whole.start), (Input::Pixels, build.start));
    assert_eq!(
        answer.confirmation.as_ref().unwrap().reference.name.input(),
        Input::Pixels
    );
    let areas = |is_format: bool| {
        let of_side = shared
            .mix
            .iter()
            .filter(|input| **input != Input::Pixels && input.family().is_some() == is_format);
        of_side.map(|input| input.area_share(build.size)).sum::<f64>()
    };
    assert_eq!((areas(true), areas(false), shared.hyper.epochs), (0.75, 0.75, 20));
    assert!(others.len() > 4);
    for task in others {
        let parent = if task.input.area_share(build.size) < 1.0 {
            facts.shared_net
        } else {
            Task::Train((*whole).clone()).id()
        };
        assert_eq!(task.images.train, 300);
        assert_eq!(
            (task.start, task.hyper.epochs, task.hyper.learning_rate),
            (Start::Weights(parent), 3, 0.025)
        );
    }
    assert_eq!(run(&build, |ready| ready - 1, |_| false).0, plan);
}

#[test]
fn a_table_that_the_net_prefers_is_confirmed_and_can_be_deployed() {
    let mut build = confirmed();
    let prefers_tables = |task: &Task| {
        let mut made = outcome(task);
        if let (Task::Score(task), Outcome::Score(scores)) = (task, &mut made) {
            let has_table = matches!(task.input, Input::Format(format) if format.has_table());
            (scores.confidence, scores.bytes) = if has_table { (0.9, 100.0) } else { (0.5, 50.0) };
        }
        Some(made)
    };
    let (plan, _) = run_with(&build, |_| 0, prefers_tables);
    let format = plan.findings.confirmation.unwrap().format.name.format().unwrap();
    let deploy = Amendment::Deploy {
        format,
        test: 0,
        train: None,
    };
    assert!(
        format.has_table() && build.unfit(&deploy).is_none() && build.amend(&deploy),
        "{format}"
    );
    assert_eq!(
        run_with(&build, |_| 0, prefers_tables).0.findings.deployed.len(),
        1
    );
    assert!(
        build
            .unfit(&Amendment::Refine {
                bucket: 0,
                formats: None
            })
            .is_some()
    );
}

#[test]
fn a_design_ends_and_says_what_it_lacks_if_tasks_are_abandoned() {
    let build = confirmed();
    let (plan, _) = run(&build, |_| 0, |task| matches!(task, Task::Table(_)));
    assert!(plan.complete && plan.findings.confirmation.is_some() && plan.findings.missing.len() == 2);
    let (plan, _) = run(
        &build,
        |_| 0,
        |task| matches!(task, Task::Train(task) if !task.mix.is_empty()),
    );
    assert!(
        plan.complete && plan.findings.missing[0].contains("shared net"),
        "{:?}",
        plan.findings.missing
    );
    assert_eq!(
        (plan.progress(Stage::Design), trainings(&plan).count()),
        ((2, 2), 2)
    );
}

#[test]
fn blocks_and_sizes_suit_the_images_and_errors_name_their_field() {
    for (side, block, keeps) in [
        (32, 8, &[8, 6, 4][..]),
        (28, 14, &[14, 11, 7]),
        (64, 16, &[16, 12, 8]),
        (224, 16, &[16, 12, 8, 6, 4]),
    ] {
        let design = resolved("", side).unwrap().design().cloned().unwrap();
        assert_eq!((design.block, &design.keeps[..]), (block, keeps));
    }
    for (rest, side, field) in [
        ("", 37, "design.block = 16"),
        ("[design]\nsizes = []", 32, "design.sizes = []"),
        ("[design]\nsizes = [101]", 32, "design.sizes = 101"),
        ("[design]\nfactors = [0]", 32, "design.factors = 0"),
        ("[design]\nrivals = false\n[confirm]", 32, "design.rivals = true"),
        ("[training]\ninput = 'coefficients'", 32, "training.input"),
        ("[space]\npreset = 'sigmod24'", 32, "at most 256"),
    ] {
        let error = resolved(rest, side).unwrap_err();
        assert!(error.contains(field), "{rest}: {error}");
    }
}

#[test]
fn a_stored_design_keeps_its_id_and_gets_avif_only_from_another_confirmation() {
    let mut stored = confirmed();
    stored.width = None;
    let design = stored.settings.get_mut::<Design>().unwrap();
    design.has_strong_rivals = false;
    design.has_avif = false;
    stored.confirm.as_mut().unwrap().terms = None;
    assert!(stored.id() == confirmed().id());
    for (fields, is_new) in [("", false), ("lose = '2%'", true)] {
        let asked: crate::spec::ConfirmSpec = toml::from_str(fields).unwrap();
        let request = asked.resolve(&stored, &surroundings(32).dataset).unwrap();
        assert_eq!(stored.amend(&Amendment::Confirm(request)), is_new);
        let (plan, _) = run(&as_released(stored.clone()), |_| 0, |_| false);
        let found = plan.findings.confirmation.unwrap();
        assert_eq!(
            (found.avif == Avif::Compared, found.looks, found.scaled),
            (is_new, 1 + usize::from(is_new), true)
        );
    }
}

#[test]
fn workers_without_libavif_leave_avif_out_of_the_answer() {
    let needs_it = |task: &Task| matches!(task, Task::Score(task) if task.input.codec().is_some_and(|codec| codec.is_avif()));
    let (plan, _) = run(&confirmed(), |_| 0, needs_it);
    assert_eq!(plan.findings.confirmation.unwrap().avif, Avif::NotCompared);
}

#[test]
fn early_nets_have_as_many_training_steps_as_the_reference() {
    let mut build = confirmed();
    let training = run(&build, |_| 0, |_| false)
        .0
        .findings
        .confirmation
        .unwrap()
        .reference
        .task;
    let small = Storage::Format("1x1-b8-square-k2-q20-z30".parse().unwrap());
    let repeat = Amendment::Repeat {
        training,
        nets: vec![(small, 0), (small, 1)],
    };
    assert!(build.unfit(&repeat).is_none() && build.amend(&repeat));
    let (plan, _) = run(&build, |_| 0, |_| false);
    let task = |id| match &plan.tasks.iter().find(|planned| planned.id == id).unwrap().task {
        Task::Train(task) => task,
        other => panic!("{other}"),
    };
    let history = |id| {
        [id, task(id).start.parent().unwrap()]
            .map(task)
            .map(|one| (one.hyper.epochs, one.images.train, one.hyper.learning_rate))
    };
    let members = [0, 1].map(|seed| plan.findings.equal_nets[&(training, small, seed)]);
    assert!(plan.complete && members[0] != members[1]);
    assert_eq!(members.map(history), [history(training); 2]);
    assert_eq!(
        task(members[0]).start.parent(),
        plan.findings.design().map(|design| design.shared_net)
    );
}

#[test]
fn the_choices_of_the_example_do_not_depend_on_measured_times() {
    let spec = Spec::parse(include_str!("../../../../../docs/examples/fashion-mnist.toml")).unwrap();
    let mut around = surroundings(32);
    around.dataset.splits.train = 50_000;
    around.dataset.splits.validation = 10_000;
    around.dataset.splits.test = 10_000;
    let build = spec.resolve(&around).unwrap();
    let answer = |seed: u32| {
        let state = std::cell::Cell::new(seed);
        let disturbed = |task: &Task| {
            let mut made = serde_json::to_value(outcome(task)).unwrap();
            slow_down(&mut made, &|| f64::from(state.replace(state.get() * 75 % 257)));
            serde_json::from_value(made).ok()
        };
        let found = run_with(&build, |_| 0, disturbed)
            .0
            .findings
            .confirmation
            .unwrap();
        (found.reference.speed.time_us, (found.used().name, found.order))
    };
    let [one, other] = [1, 100].map(answer);
    assert_ne!(one.0, other.0);
    assert_eq!(one.1, other.1);
}

fn slow_down(value: &mut serde_json::Value, factor: &dyn Fn() -> f64) {
    value
        .as_array_mut()
        .into_iter()
        .flatten()
        .for_each(|item| slow_down(item, factor));
    for (name, field) in value.as_object_mut().into_iter().flatten() {
        match field.as_f64() {
            Some(time) if name.ends_with("_us") => *field = (time * factor()).into(),
            _ => slow_down(field, factor),
        }
    }
}
