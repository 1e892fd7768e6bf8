//! Whole builds for made-up models, and the power of their tests.

use crate::build::Build;
use crate::confirm::result::{Confirmation, Decision, Winner, compare};
use crate::methods::model::ModelSetup;
use crate::plan::{Ended, Readiness, plan};
use crate::spec::{DatasetFacts, FasterFacts, SourceFacts, Spec, Surroundings};
use imgcalc_shared::dataset::{ObjectRef, Splits, Truth};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::format::Size;
use imgcalc_shared::model::{Kind, Model, ModelFacts};
use imgcalc_shared::random::Random;
use imgcalc_shared::task::{Answers, Bits, Codec, Guess, ModelStep, Outcome, Storage, Task};
use std::collections::BTreeMap;

pub(crate) fn resolved(more: &str, images: u32, classes: &[&str]) -> Result<Build, String> {
    resolved_with(more, images, classes, |_| {})
}

pub(super) fn resolved_with(
    more: &str,
    images: u32,
    classes: &[&str],
    change: impl Fn(&mut Model),
) -> Result<Build, String> {
    resolved_in(more, images, classes, change, FasterFacts::default())
}

pub(super) fn resolved_in(
    more: &str,
    images: u32,
    classes: &[&str],
    change: impl Fn(&mut Model),
    faster: FasterFacts,
) -> Result<Build, String> {
    let size = Size::square(32);
    let digest = Digest::of(b"");
    let mut model = Model {
        digest,
        kind: Kind::Classifier,
        outputs: Vec::new(),
        size,
        channels: 3,
        resize: "stretch:bilinear".parse().unwrap(),
        bgr: false,
        mean: [0.0; 3],
        std: [1.0; 3],
        threshold: 0.5,
        white: None,
        whole: None,
        via_input: false,
        detected: Vec::new(),
        whole_files: false,
        padded: None,
        rules: Default::default(),
    };
    change(&mut model);
    let source = SourceFacts {
        class_names: classes.iter().map(|class| class.to_string()).collect(),
        has_originals: true,
        ..SourceFacts::default()
    };
    let splits = Splits {
        train: images / 4,
        validation: images,
        test: 0,
    };
    let surroundings = Surroundings {
        base: "file:///base".into(),
        shelf: Vec::new(),
        sources: Default::default(),
        dataset: DatasetFacts {
            digest,
            size,
            channels: 3,
            classes: classes.len() as u32,
            splits,
            has_jpeg_files: true,
            truth: Truth::Classes,
            labels: Vec::new(),
            source,
            has_avif: true,
        },
        hardware: "any".into(),
        faster,
        script: None,
        weights: None,
        model: Some(ModelFacts {
            model,
            names: vec!["a".into(), "b".into()],
            width: 2,
            assumed: Vec::new(),
            origin: digest,
            seconds: 1.0,
            unread: Vec::new(),
            is_corrected: false,
        }),
    };
    let spec = Spec::parse(&format!(
        "name = 'n'\nbase = 'b'\ndataset = 'd'\nmodel = 'm'\n{more}"
    ))
    .map_err(|error| error.to_string())?;
    spec.resolve(&surroundings).map_err(|error| error.to_string())
}

fn build(images: u32, is_labelled: bool) -> Build {
    resolved(
        "",
        images,
        if is_labelled { &["a", "b"] } else { &["unlabelled"] },
    )
    .unwrap()
}

fn happens(chance: f64, random: &mut Random) -> bool {
    (random.below(1_000_000) as f64) < chance * 1e6
}

/// The decision and the worst loss, if so many images turn wrong and right.
fn decided(build: &Build, worse: usize, better: usize) -> (Decision, f64) {
    let request = build.confirm.as_ref().unwrap();
    let images = request.images.total();
    let [own, reference] = [0..worse, worse..worse + better].map(|wrong| Answers::Classes {
        sizes: vec![images],
        right: Bits::of(&Vec::from_iter(
            (0..images as usize).map(|at| !wrong.contains(&at)),
        )),
    });
    let found = compare(&[vec![&own]], &[&reference], &[], &[], request).remove(0);
    (found.decision, -found.difference_low)
}

/// The exact probability in percent that one point holds, if each image turns wrong or right with these chances.
fn power(images: u32, worse: f64, better: f64) -> f64 {
    let build = build(images, better > 0.0);
    let chances = |all: f64, share: f64| {
        (0..200_usize).scan((1.0 - share).powf(all), move |next, count| {
            Some(std::mem::replace(
                next,
                *next * (all - count as f64) / (count + 1) as f64 * share / (1.0 - share),
            ))
        })
    };
    let mut holding = 0;
    let mut sum = 0.0;
    for (gains, chance) in chances(images.into(), better)
        .enumerate()
        .filter(|(_, chance)| *chance > 1e-9)
    {
        while decided(&build, holding, gains).0 == Decision::Holds {
            holding += 1;
        }
        sum += chance
            * chances(f64::from(images) - gains as f64, worse / (1.0 - better))
                .take(holding)
                .sum::<f64>();
    }
    100.0 * sum
}

#[test]
fn the_bound_on_changed_answers_is_exact() {
    assert_eq!(decided(&build(299, false), 0, 0).0, Decision::Holds);
    assert_eq!(decided(&build(298, false), 0, 0).0, Decision::Undecided);
    assert!((0.024..0.025).contains(&decided(&build(3040, false), 61, 0).1));
    assert_eq!(decided(&build(20, false), 20, 0), (Decision::Fails, 1.0));
}

#[test]
fn both_tests_have_their_power_and_are_wrong_in_at_most_five_percent() {
    for (images, worse, better, least) in [
        (3040, 0.005, 0.0, 94.0),
        (800, 0.0025, 0.0, 85.0),
        (3040, 0.01, 0.01, 97.0),
        (3040, 0.02, 0.02, 83.0),
    ] {
        let found = power(images, worse, better);
        assert!(found.round() >= least, "{images} images, {worse}: {found}");
    }
    for images in [299, 400, 800, 3040] {
        for better in [0.0, 1e-9, 0.005, 0.015] {
            let found = power(images, 0.01 + better, better);
            assert!(found <= 5.0, "{images} images, {better}: {found}");
        }
    }
}

fn bytes(storage: Storage) -> f64 {
    let quality = storage.input().codec().and_then(Codec::quality).unwrap_or(109);
    let whole = storage
        .format()
        .map_or(30_000.0 / f64::from(110 - quality), |format| {
            10_000.0 / f64::from(format.quant().factor())
        });
    whole * storage.input().area_share(Size::square(32))
}

/// Runs a build in which a storage turns this share of the answers wrong.
fn confirmed(build: &Build, loss: fn(Storage) -> f64, seed: u64) -> Confirmation {
    confirmed_with(build, |storage, _| [bytes(storage), loss(storage)], seed)
}

/// `effect` gives the bytes and that share. It is told whether these are files of whole images.
fn confirmed_with(build: &Build, effect: impl Fn(Storage, bool) -> [f64; 2], seed: u64) -> Confirmation {
    let object = ObjectRef {
        key: String::new(),
        bytes: 0,
        digest: build.dataset,
    };
    let guess = Guess {
        accuracy: 1.0,
        time_us: &|_| 1.0,
        bytes: &|_| 1.0,
        object,
    };
    let mut results = BTreeMap::new();
    for _ in 0..40 {
        let now = plan(build, &results);
        if now.complete {
            return now.findings.confirmation.unwrap();
        }
        for planned in now
            .tasks
            .iter()
            .filter(|planned| planned.status == Readiness::Ready)
        {
            let mut outcome = planned.task.guess(&guess);
            if let (Task::Model(task), Outcome::Compared(found)) = (&planned.task, &mut outcome)
                && let ModelStep::Compare { storages, .. } = &task.step
            {
                let mut random = Random::new(seed, &planned.id.to_string());
                let images = task.images.len() as f64;
                found.bytes = 20_000 * images as u64;
                found.labels = task.images.clone().map(|image| image as u16 % 2).collect();
                found.answers = found.labels.iter().map(|&label| vec![label]).collect();
                for (row, &storage) in found.rows.iter_mut().zip(storages) {
                    let [own_bytes, loss] =
                        effect(storage, task.model.whole_files && storage.format().is_none());
                    row.bytes = (own_bytes * images) as u64;
                    row.distance = images / bytes(storage);
                    row.changed = task
                        .images
                        .clone()
                        .filter(|_| happens(loss, &mut random))
                        .map(|image| (image, vec![1 - image as u16 % 2]))
                        .collect();
                }
            }
            assert!(planned.task.accepts(&outcome));
            results.insert(
                planned.id,
                Ended {
                    order: results.len() as u64,
                    took: None,
                    outcome: Some(outcome),
                },
            );
        }
    }
    panic!("the build does not end");
}

#[test]
fn a_build_finds_the_edge_and_does_not_recommend_what_lies_beyond() {
    for is_labelled in [false, true] {
        let found = confirmed(
            &build(800, is_labelled),
            |storage| if bytes(storage) >= 500.0 { 0.0 } else { 0.2 },
            0,
        );
        for one in [&found.format, found.rival.as_ref().unwrap()] {
            assert!(one.is_usable() && (499.0..660.0).contains(&one.bytes), "{one:?}");
        }
        let build = build(480, is_labelled);
        let wrong = (0..20)
            .filter(|&seed| confirmed(&build, |_| 0.0101, seed).winner != Winner::Reference)
            .count();
        assert!(wrong <= 3, "{wrong} of 20");
    }
}

#[test]
fn a_spec_with_a_model_refuses_what_only_a_training_has() {
    for (more, cause) in [
        ("training.epochs = 3", "leave `training` out"),
        ("confirm.seeds = 3", "no seeds"),
        ("confirm.measure = 'balanced_accuracy'", "needs labels"),
    ] {
        assert!(
            resolved(more, 100, &["a", "c"]).unwrap_err().contains(cause),
            "{more}"
        );
    }
    assert_eq!(
        resolved("", 100, &["b", "a"]).unwrap().model().unwrap().outputs,
        [1, 0]
    );
}

#[test]
fn a_format_does_not_win_by_what_it_cuts_off() {
    for (files_factor, winner) in [(0.5, Winner::Rival), (2.0, Winner::Format)] {
        let effect = |storage: Storage, is_whole: bool| {
            let factor = storage.format().map_or(files_factor, |_| 1.0);
            let own = bytes(storage);
            [
                own * factor * if is_whole { 4.0 } else { 1.0 },
                f64::from(own < 500.0),
            ]
        };
        let found = confirmed_with(&build(800, false), effect, 0);
        let rival = found.rival.unwrap();
        assert!(found.format.is_usable() && found.format.bytes < rival.bytes);
        assert!((rival.bytes / rival.input_bytes.unwrap() - 4.0).abs() < 0.01);
        assert_eq!(found.winner, winner);
        let [formats, files] = found.model.unwrap().equal_distance.unwrap();
        assert!((files / formats / files_factor - 1.0).abs() < 0.1);
    }
}

#[test]
fn files_are_chosen_as_they_will_be_stored() {
    let effect = |storage: Storage, is_whole: bool| {
        let own = bytes(storage);
        [own, f64::from(own < if is_whole { 1000.0 } else { 500.0 })]
    };
    for (more, expected) in [("", 999.0..1320.0), ("store = 'input'", 499.0..660.0)] {
        let build = resolved(more, 800, &["unlabelled"]).unwrap();
        let rival = confirmed_with(&build, effect, 0).rival.unwrap();
        assert!(rival.is_usable() && expected.contains(&rival.bytes), "{rival:?}");
    }
}

#[test]
fn a_spec_continues_its_build_of_stored_inputs_unless_it_says_what_to_store() {
    let [mut earlier, usual, whole, input] =
        ["", "", "store = 'whole'", "store = 'input'"].map(|more| resolved(more, 100, &["a", "b"]).unwrap());
    earlier
        .settings
        .get_mut::<ModelSetup>()
        .unwrap()
        .model
        .whole_files = false;
    assert!(usual != earlier && usual.id() == earlier.id());
    assert!(whole.id() != usual.id() && input.id() != usual.id() && input.id() != whole.id());
}

#[test]
fn luck_on_the_images_for_choosing_leaves_no_gap_among_the_finalists() {
    let build = resolved("confirm.lose = '2%'", 800, &["unlabelled"]).unwrap();
    for seed in 0..8 {
        // About 800 bytes can be proved.
        let found = confirmed(&build, |storage| 8.0 / bytes(storage), seed);
        let formats = found.finalists.iter().filter(|one| one.name.format().is_some());
        let sizes: Vec<f64> = formats.map(|one| one.bytes).collect();
        assert!(
            sizes.iter().any(|bytes| (620.0..1030.0).contains(bytes)),
            "{seed}: {sizes:?}"
        );
    }
}
