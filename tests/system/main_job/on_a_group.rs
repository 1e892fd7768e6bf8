//! `imgcalc find --time --budget` on three coordinators, with kills. It needs only libtorch and ONNX Runtime.

use image::{Rgb, RgbImage};
use imgcalc_tests::answers::{assert_never_repeated, attempts_in, list, number, text};
use imgcalc_tests::dice::Dice;
use imgcalc_tests::group::Group;
use imgcalc_tests::processes::{self, within};
use imgcalc_tests::programs::{PATIENCE, Running};
use imgcalc_tests::sandbox::Sandbox;
use imgcalc_tests::trainings::{checkpoints, weights};
use rustix::process::Signal;
use serde_json::Value;

const WORKER: &str = "worker";
const CLASSES: [&str; 2] = ["dark", "light"];
const TEST_IMAGES: usize = 40;
/// The epochs end the trainings long before, so real times decide nothing. The simulation has budgets that bind.
const BUDGET: &str = "--budget=50h";

/// Every fifth test image has the wrong label, so the accuracy on them differs from that on the other splits.
fn write_images(sandbox: &Sandbox) {
    let mut dice = Dice::new(0);
    for (split, count) in [("train", 48), ("val", 16), ("test", TEST_IMAGES)] {
        for number in 0..count {
            let grey = [50, 170][number % 2];
            let is_mislabelled = split == "test" && number % 5 == 0;
            let class = CLASSES[(number + usize::from(is_mislabelled)) % 2];
            let folder = sandbox.path(&format!("photos/{split}/{class}"));
            std::fs::create_dir_all(&folder).unwrap();
            RgbImage::from_fn(16, 16, |_, _| Rgb([grey + dice.below(40) as u8; 3]))
                .save(folder.join(format!("{number}.png")))
                .unwrap();
        }
    }
}

/// The id of a training that has written a checkpoint, but no weights yet, after the first answer.
fn unfinished_training(sandbox: &Sandbox) -> Option<String> {
    let tasks = sandbox.path("base/tasks");
    let begun = checkpoints(sandbox, "base");
    let finished = weights(sandbox, "base");
    if finished.is_empty() {
        return None;
    }
    begun
        .iter()
        .filter_map(|file| file.strip_prefix(&tasks).ok()?.iter().next()?.to_str())
        .find(|task| !finished.contains_key(*task))
        .map(String::from)
}

/// Returns the id of that training. It is looked for again after the freeze, because it may have ended just before.
fn freeze_in_a_training(group: &mut Group, find: &mut Running) -> String {
    let mut frozen = None;
    within(PATIENCE, || {
        if unfinished_training(group.sandbox).is_some() {
            let worker = group.worker_with_runner(WORKER);
            processes::signal(&worker, Signal::STOP);
            frozen = unfinished_training(group.sandbox);
            if frozen.is_none() {
                processes::signal(&worker, Signal::CONT);
            }
        }
        frozen.is_some() || find.is_over()
    });
    frozen.unwrap_or_else(|| panic!("no training was under way:\n{}", find.stderr()))
}

/// The share of the test images whose folder the package names.
fn accuracy_of(sandbox: &Sandbox, package: &str) -> f64 {
    sandbox
        .imgcalc(&["predict", "photos/test", "--model", package, "--out=table.jsonl"])
        .ok();
    let table = std::fs::read_to_string(sandbox.path("table.jsonl")).unwrap();
    let rows: Vec<Value> = table
        .lines()
        .map(|row| serde_json::from_str(row).unwrap())
        .collect();
    assert_eq!(rows.len(), TEST_IMAGES);
    let is_right = |row: &&Value| text(row, "file").starts_with(text(row, "class"));
    rows.iter().filter(is_right).count() as f64 / TEST_IMAGES as f64
}

#[test]
fn a_joint_search_survives_a_killed_leader_and_worker_and_its_package_scores_as_answered() {
    let sandbox = Sandbox::without_avif().with_recorded_times(&[]);
    write_images(&sandbox);
    let mut group = Group::running(&sandbox, &[WORKER]);
    let mut find = group.asking(&[
        "find",
        "photos",
        "--time=0.9x jpeg",
        BUDGET,
        r#"--net={"name": "plain", "width": 8}"#,
        "--size=16",
        "--epochs=4",
        "--base",
        &sandbox.url("base"),
        "--json",
    ]);

    let training = freeze_in_a_training(&mut group, &mut find);
    let before = attempts_in(&group.status());
    assert_eq!(before[&training].status, "leased", "{before:#?}");
    let leader = group.leader();
    assert_eq!(group.end_coordinator(leader, Signal::KILL).code, None);
    processes::signal(&group.worker_with_runner(WORKER), Signal::KILL);
    assert_eq!(group.reap_worker(WORKER).code, None);
    assert_ne!(group.leader(), leader);
    let early = group.ask(&["deploy", "photos", "--out=early.onnx"]).ok();
    assert!(
        early.stderr.contains("has not been tested")
            && early.stdout.contains("validation images")
            && sandbox.path("early.onnx").exists(),
        "{early:?}"
    );
    assert!(
        early.stderr.contains("running the net"),
        "its accuracy is not its own: {early:?}"
    );
    group.start_worker(WORKER, &[]);

    let found = find.finish(PATIENCE).json();
    let after = attempts_in(&group.status());
    assert_never_repeated(&before, &after);
    let interrupted = &after[&training];
    assert!(
        interrupted.status == "done"
            && interrupted.attempts.len() == 2
            && !interrupted.attempts[0]["failure"].is_null(),
        "{interrupted:#?}"
    );

    let joint = &found["joint"];
    assert!(number(joint, "nets") >= 2.0, "{found:#}");
    assert_eq!(
        list(&joint["tournament"]["missing_nets"]).len(),
        6,
        "the Hub is out of reach: {found:#}"
    );
    let used = &found[text(&found, "use")];
    assert!(
        number(used, "time_us") <= number(joint, "time_us_max"),
        "{found:#}"
    );
    assert_eq!(number(used, "accuracy"), 0.8, "{found:#}");

    let deployed = group
        .ask(&["deploy", "photos", "--out=best.onnx", "--json"])
        .json();
    let package = &deployed["package"];
    assert_eq!(
        [&package["task"], &package["accuracy"]],
        [&used["task"], &used["accuracy"]]
    );
    assert_eq!(accuracy_of(&sandbox, "best.onnx"), number(used, "accuracy"));
    let encoded = group
        .ask(&["encode", "photos/test", "--format=photos", "--out=encoded"])
        .ok();
    let format = text(&found["format"], "name");
    assert!(
        encoded.stderr.contains(&format!("photos stands for {format}")),
        "{encoded:?}"
    );
    let chain = list(&joint["tournament"]["chain"]);
    let bytes_of = |name: &Value| number(chain.iter().find(|link| link["name"] == *name).unwrap(), "bytes");
    assert!(
        bytes_of(&used["name"]) < bytes_of(&chain[0]["name"]),
        "{chain:#?}"
    );
    let curve = group.ask(&["explain", "photos"]).ok().stdout;
    assert!(
        curve.contains("estimated loss") && curve.contains(text(&found["rival"], "name")),
        "{curve}"
    );

    assert_columns_need_no_source(&mut group, format);
    group.end();
}

/// Either coder gives the table of the files.
fn assert_columns_need_no_source(group: &mut Group, format: &str) {
    let sandbox = group.sandbox;
    group
        .ask(&["deploy", "photos", "--format", format, "--out=format.onnx"])
        .ok();
    let predict = |arguments: &[&str], out: &str| {
        let summary = sandbox
            .imgcalc(
                &[
                    &["predict"],
                    arguments,
                    &["--model=format.onnx", "--json", "--out", out],
                ]
                .concat(),
            )
            .json();
        let table = std::fs::read_to_string(sandbox.path(out)).unwrap();
        let classes = table
            .lines()
            .map(|row| row.split(',').take(2).collect::<Vec<_>>().join(","));
        (number(&summary, "from_columns") as usize, Vec::from_iter(classes))
    };
    let (_, expected) = predict(&["photos/test"], "files.csv");
    for more in [&["--out=fast"][..], &["--out=small", "--smallest"]] {
        let convert = ["convert", "photos/test", "--like=photos", "--as", format];
        group.ask(&[&convert[..], more].concat()).ok();
    }
    let expected = (TEST_IMAGES, expected);
    assert_eq!(predict(&["fast", "--no-listing"], "unlisted.csv"), expected);

    // The build has had no images of 16 bits.
    std::fs::create_dir(sandbox.path("deep")).unwrap();
    for level in [1_000_u16, 4_000] {
        let image = image::ImageBuffer::from_pixel(32, 32, image::Luma([level]));
        image.save(sandbox.path(&format!("deep/{level}.png"))).unwrap();
    }
    let convert = ["convert", "deep", "--like=photos", "--no-labels", "--as"];
    group
        .ask(&[&convert[..], &["png", "--white=4095", "--out=flat"]].concat())
        .ok();
    let grey = |name: &str| image::open(sandbox.path(name)).unwrap().into_luma8()[(9, 9)].0[0];
    assert_eq!(["flat/1000.png", "flat/4000.png"].map(grey), [62, 249]);
    group
        .ask(&[&convert[..], &[format, "--out=deep-columns"]].concat())
        .ok();
    assert_eq!(predict(&["deep-columns", "--no-listing"], "deep.csv").0, 2);
    let white = [
        "predict",
        "deep-columns",
        "--no-listing",
        "--white=4095",
        "--model=format.onnx",
        "--out=white.csv",
    ];
    let refused = sandbox.imgcalc(&white);
    assert!(refused.stderr.contains("--white cannot change"), "{refused:?}");

    std::fs::remove_dir_all(sandbox.path("photos")).unwrap();
    assert_eq!(predict(&["small"], "gone.csv"), expected);
}
