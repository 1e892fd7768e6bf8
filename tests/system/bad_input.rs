//! Errors say what is wrong, if possible before any work is done, and damaged data is never used.

use imgcalc_tests::answers::{Outcome, attempts};
use imgcalc_tests::dice::{Dice, SEED_VARIABLE};
use imgcalc_tests::profile;
use imgcalc_tests::programs::PATIENCE;
use imgcalc_tests::sandbox::{Sandbox, flip, truncate};
use imgcalc_tests::spec::Spec;
use imgcalc_tests::trainings;
use toml::Value;

const IMAGES: u32 = 1000;

#[test]
fn the_error_for_an_invalid_spec_names_the_field_its_value_and_what_is_allowed() {
    let sandbox = Sandbox::new();
    sandbox.import_fashion("base", 500);
    let list = |numbers: &[i64]| Value::from(numbers.to_vec());
    let table = |text: &str| Value::Table(text.parse().unwrap());
    let cases: Vec<(&str, Value, &[&str])> = vec![
        (
            "training.epoch",
            3.into(),
            &["line ", "epoch", "epochs_transfer", "learning_rate"],
        ),
        ("colour", true.into(), &["line ", "colour", "dataset", "training"]),
        ("training.epochs", "many".into(), &["line ", "epochs", "many"]),
        ("training.epochs", 0.into(), &["training.epochs = 0", "from 1 to"]),
        (
            "training.learning_rate",
            Value::from(-0.5),
            &["training.learning_rate = -0.5", "above 0"],
        ),
        (
            "training.train_images",
            401.into(),
            &["training.train_images = 401", "\"fashion\" has 400"],
        ),
        (
            "training.validation_images",
            101.into(),
            &["training.validation_images = 101", "has 100"],
        ),
        (
            "training.preset",
            "imagenet".into(),
            &["line ", "imagenet", "sigmod24", "small-images"],
        ),
        ("training.batch_size", "big".into(), &["line ", "or \"auto\""]),
        (
            "training.compare",
            Value::from(vec!["dense_to_sparse"]),
            &["training.compare = \"dense_to_sparse\"", "sparse_to_dense"],
        ),
        (
            "training.augment",
            table("horizontal_flip = 2.0"),
            &["training.augment.horizontal_flip = 2", "from 0 to 1"],
        ),
        (
            "training.augment",
            table("chroma = 0.2"),
            &[
                "training.augment.chroma = 0.2",
                "1-channel images have no colour",
                "set it to 0",
            ],
        ),
        (
            "training.augment",
            table("translation = 0.2"),
            &[
                "training.augment.translation = 0.2",
                "4 × 4 blocks",
                "use 0 or at least 0.25",
            ],
        ),
        (
            "training.start",
            table("weights = \"imagenet\""),
            &[
                "training.start.weights = \"imagenet\"",
                "added so far: none",
                "imgcalc weights add",
            ],
        ),
        (
            "net",
            table("name = \"torchscript\"\nscript = \"swin\""),
            &["net.script = \"swin\"", "added so far: none", "imgcalc nets add"],
        ),
        (
            "space.preset",
            "sigmod".into(),
            &["space.preset = \"sigmod\"", "sigmod24, sigmod24-whole, pictures"],
        ),
        ("space.blocks", list(&[1]), &["space.blocks = 1", "from 2 to 256"]),
        ("space.blocks", list(&[256]), &["space = ", "32x32", "256"]),
        ("space.samplings", Value::from(vec!["3x3"]), &["3x3", "2x2-r"]),
        ("space.quants", list(&[0]), &["space.quants = 0", "from 1 to"]),
        ("net.name", "vgg".into(), &["vgg", "small_resnet"]),
        ("net.width", 0.into(), &["net.width = 0", "from 1 to 512"]),
        (
            "buckets.sampled",
            5.into(),
            &["buckets.sampled = 5", "from 1 to 4"],
        ),
        (
            "baselines.files",
            Value::from(vec!["jpeg-101"]),
            &["jpeg-101", "webp-75/2"],
        ),
        (
            "baselines.files",
            Value::from(vec!["jpeg-source"]),
            &["baselines.files = \"jpeg-source\"", "not imported from JPEG"],
        ),
        (
            "profile.hardware",
            "abacus".into(),
            &["profile.hardware = \"abacus\"", "--profile"],
        ),
        ("workers.threads", 0.into(), &["workers.threads = 0", "from 1 to"]),
        (
            "dataset",
            "cifar".into(),
            &["dataset = \"cifar\"", "it holds fashion"],
        ),
        (
            "base",
            "nowhere".into(),
            &["base = ", "nowhere", "no such folder"],
        ),
        ("name", "../x".into(), &["name = ../x", "letters"]),
    ];
    for (field, value, printed) in cases {
        sandbox.spec("bad.toml", &Spec::tiny().with(field, value.clone()));
        let refusal = sandbox.ask("data", &["build", "bad.toml"]).refused();
        for part in printed {
            assert!(
                refusal.contains(part),
                "{field} = {value}: no {part:?} in\n{refusal}"
            );
        }
    }
    let refusal = sandbox.ask("data", &["build", "absent.toml"]).refused();
    assert!(refusal.contains("absent.toml cannot be read"), "{refusal}");
    assert!(!sandbox.path("data").exists(), "no build was started");
    assert!(
        !sandbox.path("base/tasks").exists() && !sandbox.path("base/columns").exists(),
        "nothing was written to the base"
    );
    assert!(
        !sandbox.path("nowhere").exists(),
        "reading from a base does not create it"
    );
}

#[test]
fn a_time_budget_that_nothing_fits_is_refused_before_anything_is_trained() {
    let sandbox = Sandbox::new();
    sandbox.import_fashion("base", 500);
    let spec = sandbox.spec("spec.toml", &Spec::tiny().with("answer.times", vec!["0.001us"]));
    let refusal = sandbox.build("data", &spec, &[]).finish(PATIENCE).refused();
    for part in [
        "the build cannot be done",
        "answer.times = 0.001us",
        "the fastest takes",
        "µs",
    ] {
        assert!(refusal.contains(part), "no {part:?} in\n{refusal}");
    }
    assert_eq!(
        sandbox.objects("base", "tasks/", ".safetensors"),
        Vec::<std::path::PathBuf>::new()
    );
    let all = attempts(&sandbox, "data");
    assert!(
        !all.is_empty() && all.values().all(|task| task.what.starts_with("profile")),
        "{all:?}"
    );
    let table = sandbox.ask("data", &["ls"]).ok().stdout;
    assert!(table.contains("refused"), "{table}");
}

#[test]
fn every_reader_of_a_damaged_manifest_names_it() {
    let sandbox = Sandbox::new();
    sandbox.import_fashion("base", 500);
    sandbox.spec("spec.toml", &Spec::tiny());
    let url = sandbox.url("base");
    let readers: [&[&str]; 3] = [
        &["--data-dir", "data", "build", "spec.toml"],
        &["plan", "spec.toml"],
        &["inspect", "fashion", "--base", &url],
    ];
    for (object, key) in [
        ("/manifest", "/manifest"),
        ("names/fashion", "datasets/names/fashion"),
    ] {
        let path = sandbox.object("base", "datasets/", object);
        let intact = std::fs::read(&path).unwrap();
        let length = intact.len();
        let mut damages: Vec<Box<dyn Fn()>> = vec![
            Box::new(|| truncate(&path, 0)),
            Box::new(|| truncate(&path, length as u64 / 2)),
            Box::new(|| truncate(&path, length as u64 - 1)),
        ];
        for at in [0, length / 3, length / 2, length - 2] {
            let path = &path;
            damages.push(Box::new(move || flip(path, at)));
        }
        for (number, damage) in damages.iter().enumerate() {
            damage();
            for reader in readers {
                let refusal = sandbox.imgcalc(reader).refused();
                assert!(
                    refusal.contains(key),
                    "damage {number}: {reader:?} does not name {key}:\n{refusal}"
                );
            }
            std::fs::write(&path, &intact).unwrap();
        }
    }
    assert!(
        !sandbox.path("data").exists() && !sandbox.path("base/tasks").exists(),
        "no build was started"
    );
    sandbox.imgcalc(&["plan", "spec.toml"]).ok();
}

#[test]
fn damaged_columns_are_made_again_or_fail_only_the_trainings_that_need_them() {
    let sandbox = Sandbox::new();
    sandbox.import_fashion("base", IMAGES);
    // With this profile, formats of both families are sampled in the first round.
    profile::made_up(&sandbox, &Spec::tiny(), "profile");
    let recorded = ["--profile", "profile"];
    // An earlier build creates all columns.
    sandbox.spec("earlier.toml", &Spec::tiny().with("name", "earlier"));
    sandbox.built("data", "earlier.toml", &recorded);
    sandbox.spec("spec.toml", &Spec::tiny().with("training.epochs", 3));
    let path = sandbox.columns("base", "4x4-b8-k8-q50");
    let inspect = || sandbox.imgcalc(&["inspect", &path.display().to_string(), "--json"]);
    let first_chunk = inspect().json()["anti-diagonals"][0]["bytes"].as_u64().unwrap();
    let intact = std::fs::read(&path).unwrap();
    flip(&path, first_chunk as usize / 2);
    let refusal = inspect().refused();
    assert!(
        refusal.contains("4x4-b8-k8-q50/rg-00000") && refusal.contains("damaged"),
        "{refusal}"
    );

    let verify = || sandbox.imgcalc(&["data", "verify", "fashion", "--base", "base", "--json"]);
    assert!(verify().stderr.contains("damaged columns are made again"));

    // Without the pixels, the columns cannot be made again.
    let mut pixels = sandbox.objects("base", "datasets/", "");
    pixels.retain(|file| std::fs::read(file).unwrap().starts_with(b"imgcalc-pixels"));
    pixels.iter().for_each(|file| flip(file, 1000));
    sandbox.spec(
        "short.toml",
        &Spec::tiny().with("name", "short").with("training.seed", 9),
    );
    let printed = sandbox.build("data", "short.toml", &["--profile", "profile", "--json"]);
    let printed = printed.finish(PATIENCE);
    let answer: serde_json::Value = serde_json::from_str(&printed.stdout).unwrap();
    assert!(printed.refused().contains("the answer is incomplete"));
    let missing = answer["missing"].as_array().unwrap();
    let sparse = |text: &serde_json::Value| text.as_str().unwrap().starts_with("the training of 4x4-b8-k");
    let others: Vec<_> = missing.iter().filter(|text| !sparse(text)).collect();
    assert!(
        missing.len() > 1 && others == ["the training on pixels"],
        "{missing:?}"
    );
    let all = attempts(&sandbox, "data");
    let quarantined: Vec<_> = all.values().filter(|task| task.status == "quarantined").collect();
    assert_eq!(quarantined.len(), missing.len(), "{quarantined:?}");
    for task in quarantined {
        let last = &task.attempts.last().unwrap()["failure"];
        assert_eq!(last["class"], "bad_data", "{task:?}");
    }
    // Other formats are trained, and the answer covers all formats.
    let status = sandbox.ask("data", &["status", "--json"]).json();
    assert!(status["seconds_left"].is_null(), "{status}");
    let chain = status["chain"].as_array().unwrap();
    let dense = |link: &serde_json::Value| link["format"].as_str().unwrap().starts_with("1x1-b8");
    assert!(!chain.is_empty() && chain.iter().all(dense), "{status}");
    let formats = sandbox.ask("data", &["explore", "--all", "--json"]).json();
    assert_eq!(formats.as_array().unwrap().len(), 16, "the others are predicted");

    pixels.iter().for_each(|file| flip(file, 1000));
    sandbox.built("data", "spec.toml", &recorded);
    for task in attempts(&sandbox, "data").values() {
        assert!(task.attempts.len() <= 1, "{task:?}");
    }
    assert!(std::fs::read(&path).unwrap() == intact);
    verify().ok();
}

#[test]
fn a_damaged_ledger_is_refused_and_not_changed() {
    let sandbox = Sandbox::new();
    sandbox.import_fashion("base", 500);
    sandbox.spec("spec.toml", &Spec::tiny());
    sandbox.built("data", "spec.toml", &[]);
    let whole = sandbox.ask("data", &["status", "--json"]).json();
    let folder = sandbox.path("data/ledger");
    let mut segments: Vec<_> = std::fs::read_dir(&folder)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.to_str().unwrap().contains("segment-"))
        .collect();
    segments.sort();
    let ledger = segments.pop().expect("a ledger has a segment");
    let intact = std::fs::read(&ledger).unwrap();
    let length = intact.len() as u64;
    // Segments are allocated in full, so any other length is a sign of damage.
    for cut in [0, 1, 4096, length / 2, length - 1] {
        truncate(&ledger, cut);
        let damaged = std::fs::read(&ledger).unwrap();
        let commands: [&[&str]; 3] = [&["build", "spec.toml"], &["status"], &["explore", "tiny"]];
        for command in commands {
            let refusal = sandbox.ask("data", command).refused();
            assert!(
                refusal.contains("segment-") && refusal.contains("damaged"),
                "{cut}: {refusal}"
            );
        }
        assert!(std::fs::read(&ledger).unwrap() == damaged, "cut off at {cut}");
        std::fs::write(&ledger, &intact).unwrap();
    }
    // A flipped bit in the written part is refused or makes no difference.
    let written = intact.iter().rposition(|byte| *byte != 0).unwrap() as u64 + 1;
    let mut dice = Dice::thrown();
    for _ in 0..40 {
        std::fs::write(&ledger, &intact).unwrap();
        let at = dice.below(written) as usize;
        flip(&ledger, at);
        let printed = sandbox.ask("data", &["status", "--json"]);
        let replay = format!("byte {at} of {written}, {SEED_VARIABLE}={}", dice.seed);
        match printed.code {
            Some(0) => assert_eq!(printed.json(), whole, "{replay}"),
            _ => assert!(printed.refused().contains("segment-"), "{replay}"),
        }
    }
    std::fs::write(&ledger, &intact).unwrap();
    let printed = sandbox.built("data", "spec.toml", &[]);
    assert!(printed.stderr.contains("continuing"), "{}", printed.stderr);
}

#[test]
fn a_damaged_checkpoint_is_reported_and_costs_only_time() {
    let sandbox = Sandbox::new();
    sandbox.import_fashion("calm-base", IMAGES);
    // The build is stopped at its first checkpoint.
    let spec = Spec::few()
        .with("training.epochs", 30)
        .with("training.epochs_transfer", 20);
    let calm = spec.clone().with("base", "calm-base");
    profile::made_up(&sandbox, &calm, "profile");
    let recorded = ["--profile", "profile"];
    sandbox.spec("calm.toml", &calm);
    sandbox.built("calm", "calm.toml", &recorded);

    sandbox.import_fashion("base", IMAGES);
    sandbox.spec("spec.toml", &spec);
    let (_, checkpoints) = trainings::stopped(&sandbox, "data", "spec.toml", "base", &recorded);
    for (number, checkpoint) in checkpoints.iter().enumerate() {
        let length = std::fs::metadata(checkpoint).unwrap().len();
        if number % 2 == 0 {
            flip(checkpoint, length as usize * 2 / 3);
        } else {
            truncate(checkpoint, length / 2);
        }
    }
    sandbox.built("data", "spec.toml", &recorded);
    let logs = sandbox.logs("data");
    let warned = logs
        .lines()
        .filter(|line| line.contains("cannot continue from a checkpoint"));
    let warned: Vec<&str> = warned.collect();
    for checkpoint in &checkpoints {
        let name = checkpoint
            .strip_prefix(sandbox.path("base"))
            .unwrap()
            .display()
            .to_string();
        assert!(
            warned.iter().any(|line| line.contains(&name)),
            "no warning names {name}:\n{logs}"
        );
    }
    assert_eq!(Outcome::of(&sandbox, "data"), Outcome::of(&sandbox, "calm"));
}
