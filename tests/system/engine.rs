//! The features of the training engine, used in builds: nets, scripts, strategies, precision, batch size,
//! initial weights, and every augmentation, even when processes die.

use image::ImageFormat;
use imgcalc_planning::methods::chain::Strategy;
use imgcalc_tests::answers::{Outcome, list, number, text};
use imgcalc_tests::dice::{Dice, SEED_VARIABLE};
use imgcalc_tests::images;
use imgcalc_tests::processes::{self, Role, within};
use imgcalc_tests::profile;
use imgcalc_tests::programs::{self, PATIENCE, Running};
use imgcalc_tests::sandbox::Sandbox;
use imgcalc_tests::spec::Spec;
use imgcalc_tests::trainings::{self, Epochs};
use imgcalc_tests::twice;
use serde_json::{Value, json};
use std::time::Duration;
use toml::Table;

/// TorchScript files of nets for three classes and one channel.
const SCRIPTS: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../worker/engine/tests/golden/scripts"
);

fn table(text: &str) -> Table {
    text.parse().expect("a spec table")
}

/// Imports class folders of synthetic images as `photos`.
fn import_photos(sandbox: &Sandbox, base: &str, classes: &[&str], count: u32, more: &[&str]) {
    images::in_classes(
        &sandbox.path(base).with_extension("photos"),
        classes,
        count,
        ImageFormat::Png,
    );
    let (photos, url) = (format!("{base}.photos"), sandbox.url(base));
    let import = ["data", "import", &photos, "--base", &url, "--name", "photos"];
    sandbox.imgcalc(&[&import[..], more].concat()).ok();
}

/// The trainings of a build. The build must have finished.
fn chain(sandbox: &Sandbox, data_dir: &str) -> Vec<Value> {
    list(&twice::done(sandbox, data_dir)["chain"])
}

/// The engine's own tests train each of them.
#[test]
fn every_listed_net_is_valid_in_a_spec() {
    let sandbox = Sandbox::new();
    let nets = list(&sandbox.imgcalc(&["nets", "--json"]).json()["nets"]);
    assert!(nets.len() >= 6, "{nets:?}");
    for listed in &nets {
        let net: Table = serde_json::from_value(listed["net"].clone()).expect("a table");
        let spec = sandbox.spec("net.toml", &Spec::smallest().with("net", net));
        let written = std::fs::read_to_string(sandbox.path(&spec)).unwrap();
        let parsed = imgcalc_planning::spec::Spec::parse(&written).unwrap();
        assert_eq!(parsed.net.name(), text(&listed["net"], "name"));
    }
}

#[test]
fn a_script_is_added_and_listed_and_its_weights_fit_other_sizes() {
    let sandbox = Sandbox::new();
    import_photos(
        &sandbox,
        "base",
        &["a", "b", "c"],
        45,
        &["--grey", "--size", "16"],
    );
    let url = sandbox.url("base");
    for name in ["swin", "flat"] {
        let file = format!("{SCRIPTS}/{name}.pt");
        let add = [
            "nets",
            "add",
            &file,
            "--base",
            &url,
            "--name",
            name,
            "--side-max",
            "16",
            "--json",
        ];
        let added = sandbox.imgcalc(&add).json();
        assert_eq!(
            (&added["channels"], &added["classes"]),
            (&json!(1), &json!(3)),
            "{added}"
        );
    }
    let listed = sandbox.imgcalc(&["nets", "--base", &url]).ok().stdout;
    for name in ["swin", "flat"] {
        assert!(listed.lines().any(|line| line.starts_with(name)), "{listed}");
    }
    let with_script = |script: &str| {
        let net = table(&format!("name = \"torchscript\"\nscript = \"{script}\""));
        Spec::smallest()
            .with("dataset", "photos")
            .with("net", net)
            .keeping(&[4, 2])
    };

    // With such a low learning rate, the weights hardly change, so a link ends with the weights it started
    // from.
    let still = with_script("swin")
        .with("training.learning_rate_transfer", 1e-30)
        .with("training.weight_decay", 0.0);
    let spec = sandbox.spec("spec.toml", &still.with("training.compare", vec!["scratch"]));
    let answer = sandbox.built("data", &spec, &["--json"]).json();
    assert_eq!(answer["missing"], json!([]));
    let chain = chain(&sandbox, "data");
    assert_eq!(chain.len(), 2, "{chain:?}");
    assert_eq!(
        (&chain[0]["format"], &chain[1]["format"]),
        (&json!("1x1-b8-k4-q50"), &json!("1x1-b8-k2-q50"))
    );
    assert_eq!(chain[1]["parent"], chain[0]["format"]);
    let [first, second] = [0, 1].map(|link| {
        let path = sandbox.path("base").join(text(&chain[link], "weights"));
        let mut arrays = trainings::arrays(&path);
        // Each format scales its inputs in its own way.
        arrays.retain(|name, _| !name.starts_with("input."));
        arrays
    });
    assert!(
        first.len() > 40 && first.keys().eq(second.keys()),
        "{:?}",
        second.keys()
    );
    for (name, given) in &first {
        let mut both = given.iter().zip(&second[name]);
        assert!(
            both.all(|(a, b)| (a - b).abs() < 1e-20),
            "{name} differs from the parent's"
        );
    }

    // This script accepts only planes of 8×8.
    let refused = |spec: &Spec| {
        sandbox.spec("bad.toml", spec);
        sandbox.ask("none", &["build", "bad.toml"]).refused()
    };
    let refusal = refused(&with_script("flat").keeping(&[2]));
    for part in [
        "space.keeps = 2",
        "1x4x4",
        "sides of 8",
        "4 with blocks of 8",
        "list = [4]",
    ] {
        assert!(refusal.contains(part), "no {part:?} in\n{refusal}");
    }
    sandbox.spec("flat.toml", &with_script("flat"));
    let plan = sandbox.ask("none", &["plan", "flat.toml"]).ok().stdout;
    assert!(plan.contains("does not take an input of 4x4"), "{plan}");
    let refusal = refused(&with_script("vgg"));
    for part in [
        "net.script = \"vgg\"",
        "added so far: flat, swin",
        "imgcalc nets add FILE --base",
        "--name vgg",
    ] {
        assert!(refusal.contains(part), "no {part:?} in\n{refusal}");
    }
    sandbox.import_fashion("base", 40);
    let refusal = refused(&with_script("swin").with("dataset", "fashion"));
    assert!(
        refusal.contains("3 classes") && refusal.contains("again with --classes 10"),
        "{refusal}"
    );
    import_photos(&sandbox, "base", &["a", "b", "c"], 45, &["--size", "16"]);
    let refusal = refused(&with_script("swin"));
    assert!(
        refusal.contains("export the net again with --channels 3"),
        "{refusal}"
    );
    assert!(!sandbox.path("none").exists(), "no build should have started");
}

#[test]
fn strategies_are_trained_and_compared() {
    let sandbox = Sandbox::new();
    sandbox.import_fashion("base", 40);
    let own = Strategy::DenseToSparse;
    let others: Vec<&str> = Strategy::ALL
        .map(Strategy::name)
        .into_iter()
        .filter(|&name| name != own.name())
        .collect();
    let spec = Spec::smallest()
        .keeping(&[3, 2, 1])
        .with("training.strategy", own.name())
        .with("training.compare", others);
    let spec = sandbox.spec("spec.toml", &spec);
    let answer = sandbox
        .built("data", &spec, &["--json", "--report", "report.html"])
        .json();
    assert_eq!(answer["missing"], json!([]));

    let status = sandbox.ask("data", &["status", "--json"]).json();
    assert_eq!(status["strategies"], answer["strategies"]);
    let table = sandbox.ask("data", &["status"]).ok().stdout;
    let html = std::fs::read_to_string(sandbox.path("report.html")).expect("a report");
    assert!(html.contains("Transfer strategies") && html.contains("Strategies compared"));
    let strategies = list(&answer["strategies"]);
    assert_eq!(strategies.len(), Strategy::ALL.len(), "{answer}");
    let format = |keep: u16| json!(format!("1x1-b8-k{keep}-q50"));
    // The keep that each of the keeps 3, 2 and 1 starts from; 0 means from scratch.
    let parents = [[0, 3, 2], [2, 1, 0], [0, 3, 3], [1, 1, 0], [0, 0, 0]];
    for ((facts, strategy), parents) in strategies.iter().zip(Strategy::ALL).zip(parents) {
        assert_eq!(text(facts, "strategy"), strategy.name());
        let trainings = list(&facts["trainings"]);
        assert_eq!(trainings.len(), 3, "{facts}");
        for (keep, parent) in [3, 2, 1].into_iter().zip(parents) {
            let training = trainings
                .iter()
                .find(|training| training["format"] == format(keep));
            let training = training.unwrap_or_else(|| panic!("no keep of {keep} in {facts}"));
            let expected = if parent == 0 { Value::Null } else { format(parent) };
            assert_eq!(training["parent"], expected, "{} of keep {keep}", strategy.name());
        }
        assert!(number(facts, "cost_epochs") > 0.0, "{facts}");
        assert!(table.contains(strategy.words()), "{table}");
        assert!(
            html.contains(&format!("<td class=\"l\">{}</td>", strategy.words())),
            "{}",
            strategy.name()
        );
    }
}

#[test]
fn a_batch_size_is_measured_in_bf16_and_another_build_starts_from_the_weights() {
    let sandbox = Sandbox::new();
    sandbox.import_fashion("base", 40);
    let spec = Spec::smallest()
        .with("training.batch_size", "auto")
        .with("training.precision", "bf16");
    let file = sandbox.spec("spec.toml", &spec);
    let answer = sandbox.built("data", &file, &["--json"]).json();
    assert_eq!(answer["missing"], json!([]));
    let status = sandbox.ask("data", &["status"]).ok().stdout;
    assert!(status.contains("images per step, as measured"), "{status}");
    let first = chain(&sandbox, "data");

    let url = sandbox.url("base");
    let weights = sandbox
        .path("base")
        .join(text(&first[0], "weights"))
        .display()
        .to_string();
    let net = r#"{"name": "small_resnet", "width": 2, "blocks": [1]}"#;
    let add = [
        "weights", "add", &weights, "--base", &url, "--name", "mine", "--net", net, "--json",
    ];
    let added = sandbox.imgcalc(&add).json();
    assert_eq!(added["digest"], first[0]["weights_digest"]);
    let listed = sandbox.imgcalc(&["weights", "--base", &url]).ok().stdout;
    assert!(
        listed.contains("mine") && listed.contains("small_resnet (width = 2, blocks = [1])"),
        "{listed}"
    );

    // Only the initial weights differ; links still start from the weights of their parents.
    let started = Spec::smallest().with("training.start", table("weights = \"mine\""));
    for (data_dir, spec) in [("scratch", Spec::smallest()), ("started", started)] {
        let file = sandbox.spec("next.toml", &spec);
        assert_eq!(
            sandbox.built(data_dir, &file, &["--json"]).json()["missing"],
            json!([])
        );
    }
    let (scratch, started) = (chain(&sandbox, "scratch"), chain(&sandbox, "started"));
    assert_eq!(scratch.len(), started.len());
    for (one, other) in scratch.iter().zip(&started) {
        assert_eq!(
            (&one["format"], &one["parent"]),
            (&other["format"], &other["parent"])
        );
        assert_ne!(one["weights_digest"], other["weights_digest"], "{one}");
    }
    let digest = text(&added, "digest");
    let status = sandbox.ask("started", &["status"]).ok().stdout;
    assert!(status.contains(&format!("weights {}", &digest[..8])), "{status}");

    let wide = table("name = \"small_resnet\"\nwidth = 3\nblocks = [1]");
    let other = Spec::smallest()
        .with("net", wide)
        .with("training.start", table("weights = \"mine\""));
    sandbox.spec("bad.toml", &other);
    let refusal = sandbox.ask("none", &["build", "bad.toml"]).refused();
    assert!(refusal.contains("training.start.weights = \"mine\""), "{refusal}");
}

/// All augmentations. Translation and cutout affect one of the four blocks along each side; the others are weak enough
/// that a small net still learns something.
const AUGMENT: &str = "horizontal_flip = 0.5\nvertical_flip = 0.5\nrotation = 0.25\ncrop = 0.45\ntranslation = 0.25\n\
                       cutout = 0.25\nbrightness = 0.1\ncontrast = 0.2\nchroma = 0.2";

/// Epochs per training.
const EPOCHS: u64 = 40;
/// Total epochs for two links and the pixel baseline.
const EPOCHS_ALL: u64 = 3 * EPOCHS;

fn augmented() -> Spec {
    Spec::smallest()
        .with("dataset", "photos")
        .keeping(&[3, 2])
        .with("net.width", 4)
        .with("training.batch_size", 4)
        .with("training.epochs", EPOCHS as i64)
        .with("training.epochs_transfer", EPOCHS as i64)
        .with("training.train_images", 48)
        .with("training.validation_images", 12)
        .with("training.augment", table(AUGMENT))
        .with("training.learning_rate", 0.03)
        .with("training.schedule", table("step = { every = 15, factor = 0.3 }"))
}

/// Starts the build. It writes a checkpoint after every step instead of every epoch.
fn start(sandbox: &Sandbox) -> Running {
    let words = ["--data-dir", "data", "build", "spec.toml", "--profile", "profile"];
    let mut command = sandbox.command(&words);
    command.env("IMGCALC_CHECKPOINT_SECONDS_MAX", "0");
    programs::start(&mut command)
}

/// Runs a build undisturbed, and again with processes killed at random. The results must be bit-identical.
#[test]
fn kills_between_steps_do_not_change_the_result_of_sgd_with_every_augmentation() {
    let spec = augmented();
    let sandbox = Sandbox::new();
    for base in ["base", "base-again"] {
        import_photos(&sandbox, base, &["checks", "stripes"], 60, &["--size", "32"]);
    }
    profile::made_up(&sandbox, &spec, "profile");
    let calm = sandbox.spec("calm.toml", &spec);
    sandbox.built("calm", &calm, &["--profile", "profile"]);
    let expected = Outcome::of(&sandbox, "calm");
    let weights = trainings::weights(&sandbox, "base");
    // Two links, their control and the training on pixels.
    assert_eq!((expected.chain.len(), weights.len()), (2, 4), "{weights:?}");
    assert_eq!(list(&expected.chain[1]["curve"]).len() as u64, EPOCHS);

    let mut dice = Dice::thrown();
    let replay = format!("; replay with {SEED_VARIABLE}={}", dice.seed);
    let mut victims = [Role::Runner, Role::Worker, Role::Coordinator];
    dice.shuffle(&mut victims);
    sandbox.spec("spec.toml", &spec.with("base", "base-again"));
    let mut epochs = Epochs::of(&sandbox.path("base-again"), EPOCHS);
    let mut build = start(&sandbox);
    for (number, role) in (0..).zip(victims) {
        let share = (f64::from(number) + 0.05 + 0.9 * dice.share()) / (victims.len() as f64 + 1.0);
        let moment = (share * EPOCHS_ALL as f64) as u64;
        let is_reached = within(PATIENCE, || epochs.done() >= moment || build.is_over());
        assert!(
            is_reached && !build.is_over(),
            "the build ended or hung before kill {number}{replay}\n{}",
            build.stderr()
        );
        // A random moment within an epoch.
        std::thread::sleep(Duration::from_millis(dice.below(40)));
        eprintln!(
            "kill {number}: {role:?} after {} of {EPOCHS_ALL} epochs{replay}",
            epochs.done()
        );
        if role == Role::Coordinator {
            let printed = build.kill();
            assert_eq!(
                printed.code, None,
                "it should have been killed by a signal{replay}"
            );
            sandbox.assert_nothing_runs("killing the build");
            build = start(&sandbox);
        } else {
            let victim = sandbox.a_process(role, &mut dice);
            processes::kill(victim.unwrap_or_else(|| panic!("no {role:?} to kill{replay}")));
        }
    }
    build.finish(PATIENCE).ok();
    sandbox.assert_nothing_runs("the end");
    let outcome = Outcome::of(&sandbox, "data");
    assert_eq!(outcome.chain, expected.chain, "the trainings differ{replay}");
    assert_eq!(outcome.formats, expected.formats, "the answers differ{replay}");
    assert_eq!(
        trainings::weights(&sandbox, "base-again"),
        weights,
        "the weights differ{replay}"
    );
    let logs = sandbox.ask("data", &["logs"]).ok().stdout;
    assert!(
        logs.contains("continuing from a checkpoint"),
        "no training continued from a checkpoint{replay}\n{logs}"
    );
}
