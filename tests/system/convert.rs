//! `imgcalc convert` gives the same result in one process, in parts, and on workers that are killed.

use image::ImageFormat;
use imgcalc_data::dataset::append::with_appended;
use imgcalc_data::{Base, baseline, dataset};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::task::Files;
use imgcalc_tests::group::Group;
use imgcalc_tests::images::{class_folders, jpeg, shard};
use imgcalc_tests::processes::within;
use imgcalc_tests::programs::{self, PATIENCE, ProgramOutput};
use imgcalc_tests::sandbox::{Sandbox, files, truncate};
use imgcalc_tests::spec::Spec;
use imgcalc_tests::store::{FaultProxy, S3Server, env};
use rustix::process::Signal;
use std::collections::BTreeMap;
use std::process::Command;

const COLUMNS: &str = "convert shards --like small --as 1x1-b8-k5-q20 --json --out";

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

fn run(sandbox: &Sandbox, line: &str) -> ProgramOutput {
    sandbox.ask("data", &words(line))
}

/// The JSON of a conversion whose source has an unusable file. It fails as soon as it is complete.
fn with_gap(output: ProgramOutput) -> serde_json::Value {
    let answer: serde_json::Value = serde_json::from_str(&output.stdout).expect(&output.stderr);
    if answer["complete"] == true {
        assert!(
            output.code == Some(1) && output.stderr.contains("keep the source"),
            "{output:?}"
        );
    } else {
        output.ok();
    }
    answer
}

/// The shards are sorted by class.
fn write_shard(sandbox: &Sandbox, nth: u32) {
    shard(
        &sandbox.path(&format!("shards/train-{nth:04}.tar")),
        (100 * nth..100 * nth + 100).map(|key| {
            (
                key,
                u32::from(nth > 5),
                if key == 7 { b"no image".into() } else { jpeg(key) },
            )
        }),
    );
}

fn prepared() -> (Sandbox, String) {
    let sandbox = Sandbox::new();
    class_folders(&sandbox.path("photos"), 60, ImageFormat::Png);
    (0..12).for_each(|nth| write_shard(&sandbox, nth));
    run(
        &sandbox,
        "data import photos --base base --name photos --size 32 --fit crop",
    )
    .ok();
    let spec = sandbox.spec(
        "spec.toml",
        &Spec::smallest().with("name", "small").with("dataset", "photos"),
    );
    (sandbox, spec)
}

fn contents(sandbox: &Sandbox, folder: &str) -> BTreeMap<String, Digest> {
    let folder = sandbox.path(folder);
    files(&folder)
        .iter()
        .map(|file| {
            (
                file.strip_prefix(&folder).unwrap().display().to_string(),
                Digest::of(&std::fs::read(file).unwrap()),
            )
        })
        .collect()
}

#[test]
fn ordinary_files_keep_their_names_and_are_those_that_a_build_measures() {
    let (sandbox, spec) = prepared();
    sandbox.built("data", &spec, &[]);
    std::fs::write(sandbox.path("photos/checks/bad.png"), "no image").unwrap();
    let source = contents(&sandbox, "photos");
    let line = "convert photos --like small --as webp-75 --out files --json";
    assert_eq!(
        with_gap(run(&sandbox, line))["new"]["skipped"][0]["name"],
        "checks/bad.png"
    );
    let written = contents(&sandbox, "files");
    let base = Base::open(&sandbox.url("base")).unwrap();
    let manifest = dataset::load_by_name(&base, "photos").unwrap();
    let Ok(Files::Encoded(encoding)) = "webp-75".parse() else {
        panic!()
    };
    let measured = baseline::encode(
        &dataset::load_pictures(&base, &manifest, 0..60).unwrap(),
        encoding,
    )
    .unwrap();
    for (name, file) in dataset::load_image_names(&base, &manifest)
        .unwrap()
        .unwrap()
        .iter()
        .zip(measured)
    {
        assert_eq!(written[&name.replace("png", "webp")], Digest::of(&file));
    }
    for (rest, said) in [
        ("--as webp-75 --out photos/small", "never changed"),
        ("--as webp-75 --out shards", "not empty"),
        ("--as jpeg-75 --out files", "choose another --out"),
        ("--out other", "confirmed nothing"),
    ] {
        let why = run(&sandbox, &format!("convert photos --like small {rest}")).refused();
        assert!(why.contains(said), "{why}");
    }
    assert_eq!(contents(&sandbox, "photos"), source);
    let verify = || run(&sandbox, &format!("{line} --verify"));
    assert!(verify().refused().contains("at least 1 of its files"));
    std::fs::write(sandbox.path("photos/checks/bad.png"), jpeg(0)).unwrap();
    assert_eq!(
        [(); 2].map(|()| run(&sandbox, line).json()["new"]["images"].clone()),
        [1, 0]
    );
    assert_eq!(verify().json()["account"]["converted"], 61);

    with_gap(run(
        &sandbox,
        "convert shards --like small --as webp-75 --out tars --json",
    ));
    let mut tar = tar::Archive::new(std::fs::File::open(sandbox.path("tars/train-0000.tar")).unwrap());
    let names = tar
        .entries()
        .unwrap()
        .map(|entry| entry.unwrap().path().unwrap().display().to_string());
    let expected = (0..100)
        .filter(|&key| key != 7)
        .flat_map(|key| ["webp", "cls"].map(|end| format!("{key:07}.{end}")));
    assert_eq!(Vec::from_iter(names), Vec::from_iter(expected));
    std::fs::copy(
        sandbox.path("shards/train-0001.tar"),
        sandbox.path("shards/train-0000.tar.gz"),
    )
    .unwrap();
    assert!(
        run(&sandbox, "convert shards --like small --as webp-75 --out tars")
            .refused()
            .contains("the same tar file")
    );
}

#[test]
fn columns_are_mixed_and_do_not_depend_on_who_made_them() {
    let (sandbox, spec) = prepared();
    let mut group = Group::running(&sandbox, &["w1"]);
    group.ask(&["submit", &spec, "--wait"]).ok();
    let part = |rest: &str| with_gap(group.ask(&words(&format!("{COLUMNS} {rest}"))));
    assert_eq!(part("alone --part 0/1")["new"]["images"], 1199);
    assert_eq!(
        [0, 2, 1, 0].map(|nth| part(&format!("parts --part {nth}/3"))["complete"] == true),
        [false, false, false, true]
    );

    let submitted = part("workers --detach --priority 3");
    let id = submitted["build"].as_str().unwrap();
    assert!(within(PATIENCE, || ["round.0/read/0", "round.0.done"]
        .iter()
        .any(|end| sandbox
            .path("workers/datasets/conversions/small")
            .join(end)
            .exists())));
    group.end_worker("w1", Signal::KILL);
    // Under the same name, it frees its task without a wait for the lease.
    group.start_worker("w1", &[]);
    let is_done = |line: &str| line.contains(id) && line.contains(" done ");
    assert!(within(PATIENCE, || group
        .ask(&["ls"])
        .ok()
        .stdout
        .lines()
        .any(is_done)));
    let base = Base::open(&sandbox.url("workers")).unwrap();
    let format = dataset::format_for(&base, &dataset::load_by_name(&base, "small").unwrap(), "small");
    assert_eq!(format.unwrap().to_string(), "1x1-b8-k5-q20");
    let [alone, parts, workers] =
        ["alone", "parts", "workers"].map(|out| contents(&sandbox, &format!("{out}/columns")));
    assert!(alone.len() == 2 && alone == parts && alone == workers);

    write_shard(&sandbox, 12);
    let summary = with_gap(group.ask(&words(&format!("{COLUMNS} workers"))));
    assert!(
        summary["new"]["images"] == 100 && summary["earlier"]["images"] == 1199,
        "{summary}"
    );
    shard(
        &sandbox.path("bad/train-0000.tar"),
        (0..2).map(|key| (key, key, b"no image".to_vec())),
    );
    let why = group
        .ask(&words("convert bad --like small --as webp-75 --out nothing"))
        .refused();
    assert!(why.contains("failed") && why.contains("no usable image"), "{why}");
    group.end();
    run(&sandbox, "data verify small --base workers").ok();
    let parts = with_appended(&base, &dataset::load_by_name(&base, "small").unwrap()).unwrap();
    assert_eq!(parts.len(), 2);
    let labels = dataset::load_labels(&base, &parts[0]).unwrap();
    assert!(
        labels
            .chunks(100)
            .all(|run| (30..70).contains(&run.iter().sum::<u16>()))
    );
    for (name, label) in dataset::load_image_names(&base, &parts[0])
        .unwrap()
        .unwrap()
        .iter()
        .zip(labels)
    {
        assert_eq!(label, u16::from(name.as_str() > "train-0006"), "{name}");
    }
}

#[test]
fn the_status_of_a_conversion_has_the_fields_of_a_search() {
    let (sandbox, spec) = prepared();
    let mut group = Group::new(&sandbox, 1, &[]);
    group.start();
    group.start_worker("w1", &[]);
    group.wait_for_worker("w1");
    group.ask(&["submit", &spec, "--wait"]).ok();
    let search = group.ask(&words("status --json")).json();
    group
        .ask(&words("convert photos --like small --as jpeg-75 --out files"))
        .ok();

    let latest = group.ask(&words("status --json")).json();
    assert_eq!(latest["kind"], "conversion");
    assert_eq!(latest["latest_search"], search["build"]);
    assert_eq!(latest["chain"], search["chain"]);
    let named = group
        .ask(&["status", latest["build"].as_str().unwrap(), "--json"])
        .json();
    for field in search.as_object().unwrap().keys() {
        assert!(latest.get(field).and(named.get(field)).is_some(), "{field}");
    }
    for field in ["missing", "quarantined", "chain"] {
        assert_eq!(named[field], serde_json::json!([]), "{field}");
    }
    group.end();
}

#[test]
fn archives_in_a_store_are_read_only_as_far_as_needed() {
    let sandbox = Sandbox::new();
    class_folders(&sandbox.path("photos"), 300, ImageFormat::Bmp);
    for file in files(&sandbox.path("photos")) {
        truncate(&file, 50_000);
    }
    let pack = "import glob, zipfile\nwith zipfile.ZipFile('a.zip', 'w') as z: list(map(z.write, glob.glob('photos/*/*')))";
    programs::run(&mut sandbox.marked(Command::new("python3"), &["-c", pack])).ok();
    shard(
        &sandbox.path("b.tar"),
        (0..20).map(|key| (key, key % 2, jpeg(key))),
    );
    let server = S3Server::start();
    let store = Base::open_with(&server.url("in"), &server.env(), Default::default()).unwrap();
    store
        .put("a.zip", std::fs::read(sandbox.path("a.zip")).unwrap())
        .unwrap();
    // As `pzstd` writes it, with a first frame that is to be skipped.
    let packed = zstd::encode_all(std::fs::File::open(sandbox.path("b.tar")).unwrap(), 1).unwrap();
    store
        .put("b.tar.zst", [&b"\x50\x2a\x4d\x18\0\0\0\0"[..], &packed].concat())
        .unwrap();
    let proxy = FaultProxy::start(&server.address());
    for name in ["in/a.zip", "in/b.tar.zst"] {
        programs::run(
            sandbox
                .command(&["data", "import", &server.url(name), "--dry-run"])
                .envs(env(&proxy.address())),
        )
        .ok();
        let requests = proxy.take_answered();
        assert!(
            requests.iter().all(|request| !request.path.contains("list-type")),
            "{requests:?}"
        );
        assert!(
            requests.iter().map(|request| request.bytes).sum::<usize>() < 3_000_000,
            "{requests:?}"
        );
    }
}

mod extended {
    use super::*;
    use imgcalc_tests::programs::program;
    use imgcalc_tests::slurm::Slurm;

    #[test]
    fn two_slurm_arrays_give_the_columns_of_one_process() {
        let (sandbox, spec) = prepared();
        sandbox.built("data", &spec, &[]);
        // Its unusable image would fail the last job.
        std::fs::remove_file(sandbox.path("shards/train-0000.tar")).unwrap();
        run(&sandbox, &format!("{COLUMNS} alone")).ok();
        let slurm = Slurm::start();
        let job = format!(
            "--wrap={} --data-dir data {COLUMNS} parts --part $SLURM_ARRAY_TASK_ID/3",
            program("imgcalc").display()
        );
        for _ in 0..2 {
            slurm.ask(
                "sbatch",
                &[
                    "--wait",
                    "--array=0-2",
                    "--partition=main",
                    &format!("--chdir={}", sandbox.path("").display()),
                    &job,
                ],
            );
        }
        run(&sandbox, "data verify small --base parts").ok();
        assert_eq!(
            contents(&sandbox, "parts/columns"),
            contents(&sandbox, "alone/columns")
        );
    }
}
