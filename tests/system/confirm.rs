//! Confirmations with real trainings.

use image::{GrayImage, Luma};
use imgcalc_tests::answers::{assert_never_repeated, attempts, list, number, text};
use imgcalc_tests::dice::{Dice, SEED_VARIABLE};
use imgcalc_tests::processes::{self, Role, within};
use imgcalc_tests::programs::PATIENCE;
use imgcalc_tests::sandbox::Sandbox;
use imgcalc_tests::spec::Spec;
use imgcalc_tests::{profile, scenes};
use serde_json::{Value, json};

/// Of 600 parts, 30 have a fine scratch that only high frequencies show.
fn write_parts(sandbox: &Sandbox) {
    let mut dice = Dice::new(0);
    for part in 0..600 {
        let class = if part % 20 == 0 { "scratched" } else { "good" };
        let (grey, [left, top]) = (90 + dice.below(70), [0; 2].map(|_| 8 * dice.below(3) as u32));
        let pixel = |x: u32, y: u32| {
            let is_scratch =
                class == "scratched" && (left..left + 16).contains(&x) && (top..top + 16).contains(&y);
            let level = grey + dice.below(9);
            Luma([if is_scratch {
                level + 100 * u64::from(x % 2) - 50
            } else {
                level
            } as u8])
        };
        let file = format!("parts/{class}/{part}.png");
        std::fs::create_dir_all(sandbox.path(&format!("parts/{class}"))).unwrap();
        GrayImage::from_fn(32, 32, pixel)
            .save(sandbox.path(&file))
            .unwrap();
    }
}

#[test]
fn with_few_scratched_parts_the_recommended_format_finds_the_scratches() {
    let sandbox = Sandbox::without_avif();
    write_parts(&sandbox);
    let base = format!("--base={}", sandbox.url("base"));
    let imported = sandbox.imgcalc(&[
        "data",
        "import",
        "parts",
        &base,
        "--name=parts",
        "--size=32",
        "--grey",
        "--split=60/20/20",
    ]);
    assert!(imported.ok().stderr.contains("balanced_accuracy"));
    let spec = Spec::smallest()
        .keeping(&[1, 2, 8])
        .with("dataset", "parts")
        .with("space.quants", vec![20]);
    let spec = spec
        .without("training.train_images")
        .without("training.validation_images");
    let spec = spec
        .with("net.width", 4)
        .with("training.epochs", 6)
        .with("training.batch_size", 16);
    let spec = sandbox.spec("spec.toml", &spec.with("workers.count", 2));
    let built = sandbox.built("data", &spec, &[]).stdout.replace('\n', " ");
    assert!(
        built.contains("Estimate: ") && built.contains("no better than guessing, which scores 94.2 %"),
        "{built}"
    );
    let deploy = |more: &[&str]| {
        sandbox
            .ask("data", &[&["deploy", "tiny", "--json"], more].concat())
            .ok()
    };
    let explored = sandbox
        .ask("data", &["explore", "--min-accuracy", "90%"])
        .ok()
        .stdout;
    assert!(
        explored.lines().next().unwrap().contains("is 1x1-b8-k8-q20 ("),
        "{explored}"
    );
    let blind = deploy(&["--format", "1x1-b8-k1-q20"]);
    assert!(
        blind
            .stderr
            .contains("warning: this net is no better than guessing"),
        "{}",
        blind.stderr
    );

    let confirm = |more: &[&str]| {
        sandbox
            .ask("data", &[&["confirm", "tiny", "--workers=2"], more].concat())
            .ok()
    };
    let printed = confirm(&["--trainings=3", "--json"]);
    assert!(
        printed.stderr.contains("will probably be undecided"),
        "{}",
        printed.stderr
    );
    let found = printed.json();
    // Whether the nets on files learn the scratches in so few steps is a matter of luck, so nothing here depends on it.
    assert!(
        number(&found["format"], "accuracy") > 0.97 && found["format"]["beats_guessing"] == true,
        "{found:#}"
    );
    for (field, expected) in [
        ("/format/name", json!("1x1-b8-k8-q20")),
        ("/reference/name", json!("png")),
        ("/images", json!(120)),
        ("/runtime", json!("onnx_runtime")),
        ("/guessing", json!(0.95)),
        ("/unequal_classes", json!(true)),
    ] {
        assert_eq!(found.pointer(field), Some(&expected), "{field} in {found:#}");
    }
    for one in ["format", "reference", "rival"].map(|name| &found[name]) {
        assert!(
            number(one, "time_us") > 0.0 && number(one, "bytes") <= number(one, "file_bytes"),
            "{one}"
        );
        assert!(number(one, "speedup_low") <= number(one, "speedup_high"), "{one}");
    }

    // The answer leads everywhere, costs nothing the second time, and is what gets deployed.
    let (headline, tried) = (text(&found["lead"], "headline"), attempts(&sandbox, "data"));
    assert!(
        headline.starts_with("Keep your files. Nothing cheaper is proved. The best guess is "),
        "{headline}"
    );
    for verb in [
        &["confirm", "tiny"][..],
        &["status"],
        &["explore"],
        &["build", &spec],
    ] {
        let printed = sandbox.ask("data", verb).ok().stdout;
        assert!(
            printed.replace('\n', " ").starts_with(headline),
            "{verb:?}: {printed}"
        );
    }
    assert!(
        sandbox
            .ask("data", &["report", "--out=/dev/stdout"])
            .ok()
            .stdout
            .contains(headline)
    );
    let deployed = deploy(&[]).json();
    assert_eq!(
        (&deployed["package"]["task"], &deployed["package"]["accuracy"]),
        (&found["format"]["task"], &found["format"]["accuracy"])
    );
    let (levers, named) = (&deployed["levers"], deploy(&["--format=1x1-b8-k8-q20"]).json());
    assert_eq!(
        (
            &levers[0]["accuracy"],
            &levers[1]["difference_low"],
            &named["package"]
        ),
        (
            &found["reference"]["accuracy"],
            &found["difference_low"],
            &deployed["package"]
        )
    );
    assert_eq!(attempts(&sandbox, "data"), tried);
    let alone = confirm(&["--formats=1x1-b8-k8-q20", "--trainings=0", "--json"]).json();
    assert!(
        alone["rival"].is_null() && alone["difference_low"] == found["difference_low"],
        "{alone:#}"
    );
    confirm(&["--trainings=3"]);

    let blind = confirm(&[
        "--measure=balanced",
        "--formats=1x1-b8-k1-q20",
        "--trainings=1",
        "--json",
    ])
    .json();
    assert_eq!(
        (&blind["format"]["accuracy"], &blind["guessing"]),
        (&json!(0.5), &json!(0.5))
    );
    assert!(
        blind["use"] != "format" && blind["format"]["beats_guessing"] == false,
        "{blind:#}"
    );
}

/// A confirmation without its times, and without what follows from them.
fn untimed(found: &Value) -> Value {
    let is_timed = |name: &str| {
        name.starts_with("speedup")
            || name.ends_with("read_us")
            || ["time_us", "images_per_second", "limited_by", "lead", "build"].contains(&name)
    };
    match found {
        Value::Object(fields) => {
            let kept = fields.iter().filter(|(name, _)| !is_timed(name));
            kept.map(|(name, value)| (name.clone(), untimed(value))).collect()
        }
        Value::Array(values) => values.iter().map(untimed).collect(),
        other => other.clone(),
    }
}

#[test]
fn a_confirmation_that_is_killed_at_random_moments_gives_the_same_result() {
    let sandbox = Sandbox::without_avif();
    sandbox.import_fashion("base", 400);
    let spec = Spec::smallest()
        .keeping(&[6, 4, 2])
        .with("training.epochs", 6)
        .with("training.train_images", 96);
    let spec = spec
        .with("training.validation_images", 40)
        .with("workers.count", 2);
    profile::made_up(&sandbox, &spec, "profile");
    let spec = spec
        .with("confirm.seeds", 2)
        .with("confirm.trainings", 2)
        .with("confirm.images", 200);
    let spec = sandbox.spec("spec.toml", &spec.with("confirm.lose", "5%"));
    let arguments = ["--profile", "profile", "--json"];
    let expected = sandbox.built("calm", &spec, &arguments).json();
    let tasks = attempts(&sandbox, "calm")
        .values()
        .filter(|task| !task.attempts.is_empty())
        .count();

    let mut dice = Dice::thrown();
    let replay = format!("replay with {SEED_VARIABLE}={}", dice.seed);
    let (mut build, mut snapshots) = (sandbox.build("data", &spec, &arguments), Vec::new());
    for (fifth, role) in (1..).zip([Role::Coordinator, Role::Worker, Role::Runner, Role::Coordinator]) {
        let moment = ((f64::from(fifth) - dice.share()) * tasks as f64 / 5.0) as usize;
        let done = || {
            sandbox
                .logs("data")
                .lines()
                .filter(|line| line.contains(": done"))
                .count()
        };
        assert!(
            within(PATIENCE, || done() > moment || build.is_over()),
            "{replay}\n{}",
            build.stderr()
        );
        if role == Role::Coordinator {
            let killed = build.kill();
            assert!(fifth > 1 || killed.code.is_none(), "it ended too soon; {replay}");
            sandbox.assert_nothing_runs("killing the build");
            snapshots.push(attempts(&sandbox, "data"));
            build = sandbox.build("data", &spec, &arguments);
        } else {
            let victims = sandbox.processes().into_iter();
            victims
                .filter(|process| process.role == role)
                .take(1)
                .for_each(processes::kill);
        }
    }
    let found = build.finish(PATIENCE).json();
    assert_eq!(
        untimed(&found["confirmation"]),
        untimed(&expected["confirmation"]),
        "{replay}"
    );
    assert!(
        found["confirmation"]["seeds"] == 2 && list(&found["confirmation"]["searched"]).len() > 2,
        "{found:#}"
    );
    let last = attempts(&sandbox, "data");
    snapshots
        .iter()
        .for_each(|before| assert_never_repeated(before, &last));

    let deploy = |more: &[&str]| {
        sandbox
            .ask("data", &[&["deploy", "tiny"], more].concat())
            .ok()
            .stdout
    };
    assert!(deploy(&[]).contains("96 of 320 training images; --all-images"));
    assert!(deploy(&["--all-images"]).contains("all 320 training images"));
}

#[test]
fn a_detector_is_confirmed_on_validation_images_that_were_held_back() {
    let sandbox = Sandbox::new();
    scenes::write(&sandbox.path("scenes"), 48, [16, 16]).unwrap();
    let base = format!("--base={}", sandbox.url("base"));
    sandbox
        .imgcalc(&["data", "import", "scenes", &base, "--name=scenes", "--size=32"])
        .ok();
    let backbone: toml::Table = "name = 'small_resnet'\nwidth = 4\nblocks = [1]".parse().unwrap();
    let spec = Spec::smallest()
        .keeping(&[6])
        .with("dataset", "scenes")
        .without("training.validation_images");
    let spec = spec
        .without("net.width")
        .without("net.blocks")
        .with("training.learning_rate", 0.01);
    let spec = spec
        .with("net.name", "faster_rcnn")
        .with("net.backbone", backbone);
    let spec = sandbox.spec("spec.toml", &spec.with("confirm.trainings", 1));
    let plan = sandbox.imgcalc(&["plan", &spec]).ok().stdout;
    assert!(
        plan.contains("decided on 8 unseen images") && plan.contains("about 3,092 images"),
        "{plan}"
    );
    let found = &sandbox.built("data", &spec, &["--json"]).json()["confirmation"];
    assert_eq!(
        (&found["measure"], &found["images"], &found["unseen"]),
        (&json!("box mAP@50"), &json!(8), &json!(true))
    );
    assert_eq!(found["runtime"], "onnx_runtime");
    let difference = number(&found["format"], "accuracy") - number(&found["reference"], "accuracy");
    assert!(
        (number(found, "difference") - difference).abs() < 1e-12,
        "{found:#}"
    );
    assert!(
        (number(found, "difference_low")..=number(found, "difference_high"))
            .contains(&number(found, "difference"))
    );
}
