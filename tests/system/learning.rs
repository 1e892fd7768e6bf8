//! What a joint search learns from beside its labels: a teacher, unlabelled images, and the winner of an earlier search.

use image::{Rgb, RgbImage};
use imgcalc_shared::net::{Role, fetched_name, variables};
use imgcalc_shared::random::Random;
use imgcalc_shared::training::WholeNet;
use imgcalc_tests::answers::{assert_never_repeated, attempts_in, list, number, text};
use imgcalc_tests::group::Group;
use imgcalc_tests::processes::{self, within};
use imgcalc_tests::programs::{PATIENCE, Running};
use imgcalc_tests::sandbox::{Sandbox, files};
use imgcalc_tests::store::{self, S3Server};
use rustix::process::Signal;
use serde_json::{Map, Value, json};
use std::ops::Range;

const WORKER: &str = "worker";
const CLASSES: [&str; 3] = ["dark", "light", "red"];
const TEACHER: WholeNet = WholeNet::Mobilenetv3Large100;
/// The budget is never used up, so real times decide nothing.
const SEARCH: [&str; 6] = [
    "--time=0.9x jpeg",
    "--budget=50h",
    r#"--net={"name": "plain", "width": 8}"#,
    "--size=16",
    "--epochs=2",
    "--json",
];

/// The images with these numbers take turns among so many classes. `label` gives the folder of an image of a class.
fn write_images(sandbox: &Sandbox, numbers: Range<u64>, classes: u64, label: impl Fn(u64, usize) -> String) {
    for number in numbers {
        let class = (number % classes) as usize;
        let folder = sandbox.path(&label(number, class));
        let mut random = Random::new(number, "image");
        let colour = [[20; 3], [160; 3], [160, 20, 20]][class];
        std::fs::create_dir_all(&folder).unwrap();
        let image = RgbImage::from_fn(16, 16, |_, _| {
            let noise = random.below(80) as u8;
            Rgb(colour.map(|level| level + noise))
        });
        image.save(folder.join(format!("{number}.png"))).unwrap();
    }
}

/// Writes random weights for the teacher as a safetensors file.
fn write_teacher(sandbox: &Sandbox) {
    let mut header = Map::new();
    let mut data = Vec::new();
    for variable in variables(&TEACHER.net(), 3, 2).unwrap() {
        let count = variable.count() as usize;
        let inputs = count as f64 / variable.shape[0] as f64;
        let values = match variable.role {
            Role::Constant(value) | Role::Buffer(value) => vec![value; count],
            Role::Uniform(_) | Role::Normal(_) => {
                Random::new(0, &variable.name).normals(count, (2.0 / inputs).sqrt())
            }
        };
        let start = data.len();
        data.extend(values.into_iter().flat_map(f32::to_le_bytes));
        let array = json!({"dtype": "F32", "shape": variable.shape, "data_offsets": [start, data.len()]});
        header.insert(variable.name, array);
    }
    let header = serde_json::to_vec(&header).unwrap();
    let file = [&(header.len() as u64).to_le_bytes()[..], &header, &data].concat();
    std::fs::write(sandbox.path("teacher.safetensors"), file).unwrap();
}

/// Kills the leader and the worker while a task runs that `is_wanted` picks by its description. Returns the id of that task.
fn kill_during(group: &mut Group, find: &mut Running, is_wanted: impl Fn(&str) -> bool) -> String {
    let running = |group: &Group| {
        let status = serde_json::from_str(&group.ask(&["status", "--json"]).stdout).ok()?;
        let mut tasks = attempts_in(&status).into_iter();
        tasks
            .find(|(_, task)| task.status == "leased" && is_wanted(&task.what))
            .map(|(id, _)| id)
    };
    let mut frozen = None;
    within(PATIENCE, || {
        if running(group).is_some() {
            let worker = group.worker_with_runner(WORKER);
            processes::signal(&worker, Signal::STOP);
            frozen = running(group);
            if frozen.is_none() {
                processes::signal(&worker, Signal::CONT);
            }
        }
        frozen.is_some() || find.is_over()
    });
    let task = frozen.unwrap_or_else(|| panic!("no such task was under way:\n{}", find.stderr()));
    let leader = group.leader();
    group.end_coordinator(leader, Signal::KILL);
    processes::signal(&group.worker_with_runner(WORKER), Signal::KILL);
    group.reap_worker(WORKER);
    group.start_coordinator(leader);
    group.start_worker(WORKER, &[]);
    task
}

#[test]
fn a_search_with_a_teacher_branches_and_the_chain_survives_kills_on_an_object_store() {
    let sandbox = Sandbox::without_avif().with_recorded_times(&[]);
    write_images(&sandbox, 0..40, 2, |_, class| {
        format!("photos/train/{}", CLASSES[class])
    });
    // Branches need errors to compete on, so every third validation image has the wrong label.
    write_images(&sandbox, 40..88, 2, |number, class| {
        format!(
            "photos/val/{}",
            CLASSES[(class + usize::from(number % 3 == 0)) % 2]
        )
    });
    write_images(&sandbox, 88..108, 2, |_, class| {
        format!("photos/test/{}", CLASSES[class])
    });
    // They include copies of half of the test images.
    write_images(&sandbox, 98..168, 2, |_, _| "more".into());
    write_teacher(&sandbox);
    let server = S3Server::start();
    let base = server.url("base");
    let mut group = Group::new(&sandbox, 3, &[]);
    group.set_env(store::env(&server.address()));
    group.start();
    group.start_worker(WORKER, &[]);
    group.wait_for_worker(WORKER);
    let net = TEACHER.net().name();
    let name = fetched_name(net, TEACHER.hub_model().unwrap());
    group
        .tool(&[
            "weights",
            "add",
            "teacher.safetensors",
            "--net",
            net,
            "--name",
            &name,
            "--base",
            &base,
        ])
        .ok();

    let start = [
        "find",
        "photos",
        "--unlabelled=more",
        "--shelf",
        net,
        "--base",
        &base,
    ];
    let mut find = group.asking(&[&start[..], &SEARCH].concat());
    let mut killed = vec![kill_during(&mut group, &mut find, |what| what.contains("frozen"))];
    let before = attempts_in(&group.status());
    killed.push(kill_during(&mut group, &mut find, |what| {
        what.starts_with("train") && !before.values().any(|task| task.what == what)
    }));
    killed.push(kill_during(&mut group, &mut find, |what| {
        what.starts_with("score")
    }));
    let found = find.finish(PATIENCE).json();
    let after = attempts_in(&group.status());
    assert_never_repeated(&before, &after);
    assert!(after.values().all(|task| task.status == "done"), "{after:#?}");
    assert!(
        killed.iter().any(|task| after[task].attempts.len() > 1),
        "{after:#?}"
    );

    let standings = &found["joint"]["tournament"];
    assert_eq!(standings["teacher"]["net"], "MobileNetV3-Large", "{standings:#}");
    assert_eq!(standings["teacher"]["test_images"], 20);
    assert_eq!(
        standings["unlabelled"],
        json!({"available": 60, "used": 60, "labelled": 60, "are_labels_rejected": false})
    );
    assert!(
        list(&standings["entrants"])
            .iter()
            .any(|entrant| entrant["branch"].is_object()),
        "{standings:#}"
    );
    assert!(list(&standings["chain"]).len() > 2);
    assert_eq!(standings["unspent"]["reason"], "no_gain");
    assert_eq!(number(&found[text(&found, "use")], "accuracy"), 1.0, "{found:#}");
    let answer = group
        .ask(&["explain", "photos"])
        .ok()
        .stdout
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ");
    for words in [
        "the teacher scores",
        "60 of the 60 unlabelled images",
        "of its budget unspent",
    ] {
        assert!(answer.contains(words), "{answer}");
    }
    let status = group.ask(&["status", "photos"]).ok().stdout;
    for words in [
        "MobileNetV3-Large, frozen",
        "60 of 60 images were used",
        "it ended early, because",
    ] {
        assert!(status.contains(words), "{status}");
    }
    group.ask(&["deploy", "photos", "--out=best.onnx"]).ok();
    group.end();
}

#[test]
fn a_new_class_starts_from_the_last_winner_whose_images_stay_out_of_the_test() {
    let sandbox = Sandbox::without_avif().with_recorded_times(&[]);
    let find = |more: &[&str]| {
        sandbox.ask(
            "data",
            &[
                &["find", "photos", "--shelf=none", "--workers=1"],
                &SEARCH[..],
                more,
            ]
            .concat(),
        )
    };
    let images = |split: &str| {
        sandbox
            .imgcalc(&["data", "export", "photos", "--base=data/base", "--out", split])
            .ok();
        let files = files(&sandbox.path(split).join(split));
        Vec::from_iter(files.iter().map(|file| image::open(file).unwrap().into_rgb8()))
    };
    write_images(&sandbox, 0..60, 2, |_, class| {
        format!("photos/{}", CLASSES[class])
    });
    find(&[]).json();
    let first = sandbox.ask("data", &["status", "--json"]).json();
    let learned = images("train");

    // Other names would give other splits.
    std::fs::remove_dir_all(sandbox.path("photos")).unwrap();
    write_images(&sandbox, 0..60, 2, |_, class| {
        format!("photos/{}/2026", CLASSES[class])
    });
    write_images(&sandbox, 60..150, 3, |_, class| {
        format!("photos/{}/2027", CLASSES[class])
    });
    let second = find(&["--weights=photos", "--class-level=1"]);
    let found = second.json();
    let previous = &found["joint"]["tournament"]["previous"];
    assert_eq!(
        (&previous["build"], &previous["has_entered"]),
        (&first["build"], &Value::Bool(true)),
        "{first:#}"
    );
    assert_eq!(number(&found[text(&found, "use")], "accuracy"), 1.0, "{found:#}");
    let tested = images("test");
    assert!(tested.len() > 15 && tested.iter().all(|image| !learned.contains(image)));

    // The name now stands for the second search, which the same command continues.
    let again = find(&["--weights=photos", "--class-level=1"]);
    assert!(again.stderr.contains("continuing build"), "{}", again.stderr);
    assert_eq!(again.json()["joint"], found["joint"]);

    write_images(&sandbox, 150..200, 3, |_, _| "more".into());
    let start = ["find", "photos", "--shelf=none", "--name=few", "--class-level=1"];
    let few = ["--unlabelled=more", "--limit=30", "--spec-only"];
    let sampled = sandbox.ask("data", &[&start[..], &SEARCH[..5], &few].concat());
    assert!(
        sampled.stderr.contains("at most 30 of the unlabelled images"),
        "{sampled:?}"
    );

    let refused = sandbox.ask("data", &["find", "photos", "--weights=photos", "--class-level=1"]);
    assert!(
        refused.stderr.contains("give it --time and --budget"),
        "{refused:?}"
    );

    // Nothing says any more which images the first search has learned from.
    sandbox
        .ask("data", &["rm", "build", text(&first, "build"), "--yes"])
        .ok();
    let orphan = find(&["--weights=photos", "--class-level=1", "--name=third"]).refused();
    assert!(orphan.contains("has been removed"), "{orphan}");
}
