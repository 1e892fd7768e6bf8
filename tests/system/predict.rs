//! `imgcalc predict` on a group: its table is that of one process, whatever is killed. `models/test_table.py` has the rest.

use imgcalc_data::Base;
use imgcalc_tests::group::Group;
use imgcalc_tests::images::{jpeg, shard};
use imgcalc_tests::processes::within;
use imgcalc_tests::programs::{self, PATIENCE};
use imgcalc_tests::root;
use imgcalc_tests::sandbox::Sandbox;
use imgcalc_tests::store::S3Server;
use rustix::process::Signal;
use std::process::Command;

/// Unpacks `quick.onnx`, which has a student.
fn with_package() -> Sandbox {
    let sandbox = Sandbox::new();
    let archive = root()
        .join("tests/releases/2a150bc2/faster.tar.gz")
        .display()
        .to_string();
    programs::run(&mut sandbox.marked(
        Command::new("tar"),
        &["-xf", &archive, "--wildcards", "*quick.onnx"],
    ))
    .ok();
    sandbox
}

#[test]
fn killed_workers_and_a_killed_leader_leave_the_table_of_an_undisturbed_run() {
    let sandbox = with_package();
    let server = S3Server::start();
    let url = server.url("all");
    let store = Base::open_with(&url, &server.env(), Default::default()).unwrap();
    let files: Vec<Vec<u8>> = (0..50).map(jpeg).collect();
    for (nth, file) in files.iter().enumerate() {
        store
            .put(
                &format!("photos/{nth}.jpg"),
                file[..file.len() >> (nth / 49)].to_vec(),
            )
            .unwrap();
    }
    shard(
        &sandbox.path("shard.tar"),
        (0..1000).map(|key| (key, 0, files[key as usize % 50].clone())),
    );
    let packed = zstd::encode_all(std::fs::File::open(sandbox.path("shard.tar")).unwrap(), 1).unwrap();
    for nth in 0..3 {
        store
            .put(&format!("photos/{nth}.tar.zst"), packed.clone())
            .unwrap();
    }
    let source = format!("{url}/photos");
    let [calm, stormy] = ["calm", "stormy"].map(|name| format!("--out={url}/{name}.csv"));
    let predict = ["predict", &source, "--model=quick.onnx", "--json"];
    let summary = programs::run(sandbox.command(&predict).arg(calm).envs(server.env())).json();
    assert!(
        summary["rows"] == 3050 && summary["errors"] == 1 && summary["audit"]["images"].as_u64() > Some(10),
        "{summary}"
    );

    let one = [
        "predict",
        &format!("{source}/7.jpg"),
        "--model=quick.onnx",
        "--out=one.csv",
    ];
    programs::run(sandbox.command(&one).envs(server.env())).ok();
    let table = std::fs::read_to_string(sandbox.path("one.csv")).unwrap();
    assert!(
        table.lines().count() == 2 && table.contains("\n7.jpg,") && table.ends_with(",\n"),
        "{table}"
    );

    let mut group = Group::new(&sandbox, 3, &["--lease-seconds", "2"]);
    group.set_env(server.env());
    group.start();
    group.start_worker("w1", &[]);
    let running = group.asking(&[&predict[..], &[&stormy]].concat());
    let notes = || store.list(".stormy.csv.imgcalc/round.0/predict").unwrap().len();
    for least in [1, 5] {
        assert!(within(PATIENCE, || notes() >= least), "{}", running.stderr());
        group.end_worker("w1", Signal::KILL);
        if least == 1 {
            group.kill_coordinator(group.leader());
        }
        group.start_worker("w1", &[]);
    }
    assert_eq!(running.finish(PATIENCE).json()["steps"], summary["steps"]);
    assert!(store.get("stormy.csv").unwrap() == store.get("calm.csv").unwrap());
    assert!(group.ask(&["ls"]).ok().stdout.contains("predict-"));
    assert!(
        group
            .ask(&["deploy", "predict"])
            .refused()
            .contains("only runs the tasks")
    );
    group.end();
}

#[test]
fn workers_answer_only_within_their_places_and_pools_get_those() {
    let sandbox = with_package();
    for folder in ["base", "shared", "private"] {
        std::fs::create_dir(sandbox.path(folder)).unwrap();
        std::fs::write(sandbox.path(&format!("{folder}/a.jpg")), jpeg(0)).unwrap();
    }
    std::os::unix::fs::symlink(sandbox.path("private/a.jpg"), sandbox.path("shared/link.jpg")).unwrap();
    let mut group = Group::new(&sandbox, 1, &[]);
    group.start();
    group.start_worker("limited", &["--base", "base", "--allow", "shared"]);
    let predict = |source: &str, out: &str| {
        group.ask(&["predict", source, "--model=quick.onnx", "--json", "--out", out])
    };
    for (source, out) in [("private", "shared/one.csv"), ("shared", "private/two.csv")] {
        let why = predict(source, out).refused();
        assert!(why.contains("is outside") && why.contains("--allow"), "{why}");
    }
    let summary = predict("shared", "shared/three.csv").json();
    assert!(
        summary["errors"] == 1
            && summary["first_errors"][0]["reason"]
                .as_str()
                .unwrap()
                .contains("is outside"),
        "{summary}"
    );
    group.end();

    std::fs::write(
        sandbox.path("pools.toml"),
        "[[pool]]\nname = 'here'\nmax = 1\nthreads = 1\n",
    )
    .unwrap();
    let summary = sandbox
        .imgcalc(&[
            "predict",
            "private",
            "--model=quick.onnx",
            "--json",
            "--out=four.csv",
            "--pools=pools.toml",
        ])
        .json();
    assert!(summary["rows"] == 1 && summary["errors"] == 0, "{summary}");
    sandbox.assert_nothing_runs("a table with pools");
}
