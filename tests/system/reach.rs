//! A worker reaches only what its operator allows, and a conversion that it cannot do harms nothing else.

use image::ImageFormat;
use imgcalc_tests::group::Group;
use imgcalc_tests::images::class_folders;
use imgcalc_tests::processes::within;
use imgcalc_tests::programs::{PATIENCE, Running};
use imgcalc_tests::sandbox::{Sandbox, files};
use imgcalc_tests::spec::Spec;
use rustix::process::Signal;
use serde_json::json;
use std::fs;
use std::os::unix::fs::symlink;

const FILES: &str = "--as jpeg-75";
const COLUMNS: &str = "--as 1x1-b8-k5-q20";

/// A group that has finished a build. Its worker may reach the folders `base` and `shared`.
fn limited(sandbox: &Sandbox) -> Group<'_> {
    class_folders(&sandbox.path("shared/photos"), 60, ImageFormat::Png);
    let import = "data import shared/photos --base base --name photos --size 32";
    sandbox.imgcalc(&Vec::from_iter(import.split(' '))).ok();
    let spec = sandbox.spec(
        "spec.toml",
        &Spec::smallest().with("name", "small").with("dataset", "photos"),
    );
    let mut group = Group::new(sandbox, 1, &["--lease-seconds", "2"]);
    group.start();
    group.start_worker("limited", &["--base", "base", "--allow", "shared"]);
    group.wait_for_worker("limited");
    group.ask(&["submit", &spec, "--wait"]).ok();
    group
}

fn convert(group: &Group, storage: &str, rest: &str) -> Running {
    group.asking(&Vec::from_iter(
        format!("convert {rest} {storage} --like small --json").split(' '),
    ))
}

#[test]
fn a_client_can_neither_read_nor_replace_a_workers_files() {
    let sandbox = Sandbox::new();
    let group = limited(&sandbox);
    let path = |name: &str| sandbox.path(name);
    let refuses = |storage: &str, rest: &str, place: &str| {
        let why = convert(&group, storage, rest).finish(PATIENCE).refused();
        assert!(
            why.contains(&format!("{place} is outside")) && why.contains("--allow"),
            "{why}"
        );
    };
    fs::create_dir(path("private")).unwrap();
    fs::write(path("private/000.jpg"), "secret").unwrap();

    class_folders(&path("shared/linked"), 2, ImageFormat::Png);
    symlink(path("private/000.jpg"), path("shared/linked/notes.md")).unwrap();
    refuses(FILES, "shared/linked --out shared/copy", "notes.md");
    assert!(!path("shared/copy/notes.md").exists());

    // This part has no work, and only claims the folder.
    convert(&group, FILES, "shared/photos --out shared/claimed --part 1/2")
        .finish(PATIENCE)
        .ok();
    symlink(path("private"), path("shared/claimed/checks")).unwrap();
    let running = convert(&group, FILES, "shared/photos --out shared/claimed");
    let why = running.finish(PATIENCE).refused();
    assert!(why.contains("claimed/checks is a link"), "{why}");
    assert_eq!(files(&path("private")).len(), 1);
    assert_eq!(fs::read(path("private/000.jpg")).unwrap(), b"secret");

    class_folders(&path("shared-not"), 2, ImageFormat::Png);
    refuses(FILES, "shared/../shared-not --out shared/other", "shared-not");

    let row = |number: usize| {
        format!(
            "{}/{number:03}.png,{}\n",
            ["checks", "stripes"][number % 2],
            ["stripes", "checks"][number % 2]
        )
    };
    fs::write(
        path("private/labels.csv"),
        format!("file,label\n{}", String::from_iter((0..60).map(row))),
    )
    .unwrap();
    refuses(
        COLUMNS,
        "shared/photos --labels private/labels.csv --out shared/labelled",
        "labels.csv",
    );

    fs::create_dir(path("shared/idx")).unwrap();
    let images = [
        &[0, 0, 8, 3, 0, 0, 0, 20, 0, 0, 0, 8, 0, 0, 0, 8][..],
        &[9; 20 * 64],
    ]
    .concat();
    let labels = [vec![0, 0, 8, 1, 0, 0, 0, 20], [0, 1].repeat(10)].concat();
    fs::write(path("private/images"), images).unwrap();
    fs::write(path("shared/idx/train-labels-idx1-ubyte"), labels).unwrap();
    symlink(path("private/images"), path("shared/idx/train-images-idx3-ubyte")).unwrap();
    refuses(
        COLUMNS,
        "shared/idx --classes checks,stripes --out shared/digits",
        "idx3-ubyte",
    );
    assert_find_uses_the_workers_base(&group);
}

fn assert_find_uses_the_workers_base(group: &Group) {
    let sandbox = group.sandbox;
    let find = |option: &str| {
        group.asking(&[
            "find",
            "shared/photos",
            r#"--net={"name":"plain","width":4}"#,
            "--name=found",
            option,
        ])
    };
    let why = find("--base=private").finish(PATIENCE).refused();
    assert!(why.contains("accept only"), "{why}");

    let spec = find("--spec-only").finish(PATIENCE).ok().stdout;
    let spec = fs::read_to_string(spec.trim()).unwrap();
    assert!(
        spec.contains(&sandbox.url("base")) && spec.contains("threads = 1\n"),
        "{spec}"
    );

    let running = find("--json");
    assert!(
        within(PATIENCE, || running.stderr().contains("started build")),
        "{}",
        running.stderr()
    );
    group.ask(&["cancel", "found"]).ok();
    assert!(running.finish(PATIENCE).stderr.contains("was cancelled"));
    assert!(!sandbox.path("default/base").exists());
}

#[test]
fn a_wrong_out_pauses_no_worker_and_can_be_withdrawn_or_mended() {
    let sandbox = Sandbox::new();
    let mut group = limited(&sandbox);
    let wrong = "shared/photos --out elsewhere";
    let assert_unharmed = |group: &Group| {
        let tasks = group.ask(&["status", "small", "--tasks"]).ok().stdout;
        assert!(!tasks.contains("abandoned"), "{tasks}");
        assert!(within(PATIENCE, || !group
            .ask(&["ls"])
            .ok()
            .stdout
            .contains("running")));
    };
    let why = convert(&group, FILES, wrong).finish(PATIENCE).refused();
    assert!(
        why.contains("has failed") && why.contains("elsewhere is outside"),
        "{why}"
    );
    assert_eq!(group.workers()[0]["troubles"], json!([]));
    assert_unharmed(&group);

    let right = convert(&group, COLUMNS, "shared/photos --out base/converted/small")
        .finish(PATIENCE)
        .ok();
    assert!(
        right.stderr.contains("submitted build convert-"),
        "{}",
        right.stderr
    );
    assert_eq!(right.json()["new"]["images"], 60);
    assert!(
        !group
            .end_worker("limited", Signal::TERM)
            .stderr
            .contains("no --base")
    );

    let waiting = convert(&group, FILES, wrong);
    assert!(within(PATIENCE, || waiting
        .stderr()
        .contains("waiting for a worker")));
    let withdraw =
        |out: &str| convert(&group, FILES, &format!("gone --out {out} --withdraw")).finish(PATIENCE);
    assert!(withdraw("misspelt").refused().contains("elsewhere"));
    withdraw("elsewhere").ok();
    assert!(waiting.finish(PATIENCE).refused().contains("was cancelled"));
    assert_unharmed(&group);

    group.start_worker("free", &[]);
    assert_eq!(
        convert(&group, FILES, wrong).finish(PATIENCE).json()["new"]["images"],
        60
    );
    assert!(group.worker("free").stderr().contains("no --base"));
}

#[test]
fn only_those_who_can_read_its_credentials_reach_a_local_search() {
    let sandbox = Sandbox::new();
    sandbox.import_fashion("base", 1000);
    let build = sandbox.build("data", &sandbox.spec("spec.toml", &Spec::long().slow()), &[]);
    let holder =
        || serde_json::from_slice::<serde_json::Value>(&fs::read(sandbox.path("data/lock")).ok()?).ok();
    assert!(within(PATIENCE, || holder()
        .is_some_and(|holder| holder["address"].is_string())));
    let holder = holder().unwrap();
    let credentials = sandbox.path(holder["credentials"].as_str().unwrap());
    assert_eq!(
        std::os::unix::fs::MetadataExt::mode(&credentials.metadata().unwrap()) & 0o077,
        0
    );
    let frozen = sandbox.freeze_runners();
    sandbox.ask("data", &["ls"]).ok();
    let refusal = sandbox
        .ask("other", &["ls", "--to", holder["address"].as_str().unwrap()])
        .refused();
    assert!(refusal.contains("credentials"), "{refusal}");
    drop(frozen);
    build.interrupt();
    build.finish(PATIENCE);
    assert!(!credentials.exists());
}

#[test]
fn results_are_as_private_as_their_source() {
    let sandbox = Sandbox::new();
    class_folders(&sandbox.path("home/photos"), 12, ImageFormat::Png);
    for (home, photos, base, closed) in [
        (0o711, 0o755, "open", 0),
        (0o755, 0o750, "team", 0o007),
        (0o755, 0o700, "own", 0o077),
        (0o700, 0o755, "at-home", 0o077),
    ] {
        for (folder, mode) in [("", 0o755), ("home", home), ("home/photos", photos)] {
            let mode = std::os::unix::fs::PermissionsExt::from_mode(mode);
            fs::set_permissions(sandbox.path(folder), mode).unwrap();
        }
        sandbox
            .imgcalc(&[
                "data",
                "import",
                "home/photos",
                "--name=photos",
                "--size=8",
                "--base",
                base,
            ])
            .ok();
        let mode_of =
            |base: &str| std::os::unix::fs::MetadataExt::mode(&sandbox.path(base).metadata().unwrap());
        let out = format!("{base}-files");
        sandbox
            .imgcalc(&["data", "export", "photos", "--base", base, "--out", &out])
            .ok();
        let (encoded, format) = (format!("{base}-encoded"), "--format=1x1-b8-square-k2-q20");
        sandbox
            .imgcalc(&["encode", "home/photos", format, "--out", &encoded])
            .ok();
        let modes = [base, &out, &encoded].map(mode_of);
        assert_eq!(modes, [mode_of("open") & !closed; 3]);
    }
}
