//! Jobs on a group: their results are those of one process, whatever is killed. `models/test_table.py` has the rest of `imgcalc predict`.

mod extended;
mod site;

use image::ImageFormat;
use imgcalc_tests::group::Group;
use imgcalc_tests::images::{class_folders, jpeg, shard};
use imgcalc_tests::processes::within;
use imgcalc_tests::programs::{self, PATIENCE};
use imgcalc_tests::root;
use imgcalc_tests::sandbox::Sandbox;
use imgcalc_tests::spec::Spec;
use imgcalc_tests::store::{Fault, Plan};
use serde_json::json;
use site::{KillPoint, Site, words};
use std::path::Path;
use std::process::Command;

/// Most of these requests store a step's result, so its work is done and then lost. `extended` has the steps that list and train.
const PREDICTION_KILLS: [KillPoint; 10] = [
    ("open", "PUT /opened"),
    ("collect", "PUT /collected-0"),
    ("check", "PUT /checked-0/"),
    ("count", "PUT /counted-0"),
    ("draw", "PUT /drawn-0"),
    ("answer", "PUT /answers/"),
    ("answer", "GET /shards/2.tar.zst"),
    ("check", "PUT /checked-1/"),
    ("write", "PUT /stormy/table.csv"),
    ("publish", "PUT /catalog"),
];

const CONVERSION_KILLS: [KillPoint; 6] = [
    ("plan", "PUT /round.0/listing-"),
    ("read", "PUT /round.0/read/"),
    ("count", "GET list-type mix"),
    ("mix", "PUT /round.0/mix/"),
    ("end", "PUT /round.0.done"),
    ("close", "PUT /round.summary"),
];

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

fn compressed(file: &Path) -> Vec<u8> {
    zstd::encode_all(std::fs::File::open(file).unwrap(), 1).unwrap()
}

/// Each table has its own folder, because one beside another would take over its answers.
fn predict_line(source: &str, folder: &str) -> String {
    format!("predict s3://place/all/{source} --model quick.onnx --out s3://place/all/{folder}/table.csv")
}

#[test]
fn jobs_need_no_client_and_survive_a_killed_leader_and_worker_in_every_step() {
    let sandbox = with_package();
    let mut site = Site::start(&sandbox);
    for number in 0..9 {
        site.store
            .put(&format!("photos/loose/{number}.jpg"), jpeg(number))
            .unwrap();
    }
    site.store.put("photos/cut.jpg", jpeg(9)[..700].to_vec()).unwrap();
    let file = sandbox.path("shard.tar");
    for number in 0..3 {
        shard(
            &file,
            (300 * number..300 * (number + 1)).map(|key| (key, key % 2, jpeg(key))),
        );
        site.store
            .put(&format!("photos/shards/{number}.tar.zst"), compressed(&file))
            .unwrap();
    }
    kills_leave_the_table_of_an_undisturbed_run(&mut site);
    kills_leave_the_columns_of_an_undisturbed_run(&mut site);
    a_job_is_stopped_extended_paused_and_joined(&site);
    site.group.end();
}

fn kills_leave_the_table_of_an_undisturbed_run(site: &mut Site<'_>) {
    let calm = format!("{} --json", predict_line("photos", "calm"));
    let summary = site.group.tool(&words(&calm)).json();
    assert!(
        summary["rows"] == 910 && summary["errors"] == 1 && summary["audit"]["images"].as_u64() > Some(0),
        "{summary}"
    );
    let done = site.run_with_kills(&predict_line("photos", "stormy"), &PREDICTION_KILLS);
    assert_eq!(site.text("stormy/table.csv"), site.text("calm/table.csv"));
    assert!(!site.store.exists("stormy/table.partial.csv").unwrap());
    let expected = json!({
        "kind": "prediction", "source": "s3://place/all/photos", "out": "s3://place/all/stormy/table.csv",
        "images": 910, "images_total": 910, "errors": 1, "reason": null, "images_per_second": null, "seconds_left": null,
    });
    for (field, value) in expected.as_object().unwrap() {
        assert_eq!(done.get(field), Some(value), "{done}");
    }
    assert!(site.ask("status predict").ok().stdout.contains("910 of 910"));
    assert!(site.ask("deploy predict").refused().contains("not a search"));

    site.ask(&predict_line("photos/loose/7.jpg", "single")).ok();
    let table = site.text("single/table.csv");
    assert!(
        table.lines().count() == 2 && table.contains("\n7.jpg,") && table.ends_with(",\n"),
        "{table}"
    );
}

fn kills_leave_the_columns_of_an_undisturbed_run(site: &mut Site<'_>) {
    let sandbox = site.group.sandbox;
    class_folders(&sandbox.path("sample"), 60, ImageFormat::Png);
    sandbox
        .imgcalc(&words("data import sample --base base --name sample --size 32"))
        .ok();
    let spec = Spec::smallest().with("name", "small").with("dataset", "sample");
    // With --as, a conversion needs no result of the search.
    site.group
        .ask(&["submit", &sandbox.spec("spec.toml", &spec)])
        .ok();
    site.ask("cancel small").ok();
    let line = "convert s3://place/all/photos/shards --like small --as 1x1-b8-k5-q20 --out s3://place/all";
    site.ask(&format!("{line}/alone --part 0/1")).ok();
    let done = site.run_with_kills(&format!("{line}/converted"), &CONVERSION_KILLS);
    assert!(
        done["kind"] == "conversion" && done["images"] == 900 && done["errors"] == 0,
        "{done}"
    );
    let [alone, converted] = ["alone", "converted"].map(|out| {
        let objects = site.store.list(&format!("{out}/columns")).unwrap();
        Vec::from_iter(
            objects
                .iter()
                .map(|(key, _)| (key[out.len()..].to_string(), site.store.get(key).unwrap())),
        )
    });
    assert!(!alone.is_empty() && alone == converted);
    site.group
        .tool(&words("data verify small --base s3://place/all/converted"))
        .ok();
}

fn a_job_is_stopped_extended_paused_and_joined(site: &Site<'_>) {
    let line = predict_line("photos/loose", "steered");
    // The worker keeps retrying, so the job goes on as soon as the store does.
    site.proxy.set(Plan::Matching("PUT /drawn-0", Fault::Status(503)));
    site.proxy.take_seen();
    let id = site.detach(&format!("{line} --budget 1s --priority 5"));
    assert!(within(PATIENCE, || site.status(&id)["state"] != "running"));
    let stopped = site.status(&id);
    assert!(
        stopped["state"] == "stopped"
            && stopped["priority"] == 5
            && stopped["reason"].to_string().contains("--budget"),
        "{stopped}"
    );
    site.ask(&format!("extend {id} --budget 1h")).ok();
    assert_eq!(site.status(&id)["state"], "running");
    site.ask(&format!("pause {id}")).ok();
    site.proxy.set(Plan::Calm);

    // This job has a lower priority, so the worker takes it only because the other is paused.
    let failing = site.detach(&predict_line("photos/cut.jpg", "failing"));
    assert_eq!(
        site.settled(&failing, "failed")["reason"],
        "no image could be used"
    );
    assert_eq!(site.settled(&id, "paused")["images"], 0);
    let listed = site.ask("ls").ok().stdout;
    assert!(
        listed
            .lines()
            .any(|row| row.contains(&failing) && row.contains("failed")),
        "{listed}"
    );

    site.proxy
        .set(Plan::Matching("PUT /steered/table.csv", Fault::Status(503)));
    site.ask(&format!("resume {id}")).ok();
    assert_eq!(site.status(&id)["state"], "running");
    let mut second = site.group.asking(&words(&format!("{line} --json")));
    let joined = format!("continuing build {id}");
    within(PATIENCE, || second.stderr().contains(&joined) || second.is_over());
    assert!(second.stderr().contains(&joined), "{}", second.stderr());
    site.proxy.set(Plan::Calm);
    assert_eq!(second.finish(PATIENCE).json()["new"], 9);
    let requests = site.proxy.take_seen();
    let reads = requests
        .iter()
        .filter(|request| request.starts_with("GET /place/all/photos/loose/8.jpg"));
    assert_eq!(reads.count(), 1);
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
        assert!(group.status()["state"] == "failed" && !sandbox.path(out).exists());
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
