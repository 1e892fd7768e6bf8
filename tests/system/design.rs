//! `imgcalc find`, from a folder of images to small files that a host classifies.

use image::{Rgb, RgbImage};
use imgcalc_tests::answers::{assert_never_repeated, attempts, list, number, text};
use imgcalc_tests::dice::{Dice, SEED_VARIABLE};
use imgcalc_tests::processes::within;
use imgcalc_tests::programs::{self, PATIENCE};
use imgcalc_tests::sandbox::Sandbox;
use imgcalc_tests::serving::host;
use serde_json::{Value, json};

/// The data directory of the run without kills. It is the default one if the sandbox is the home folder.
const CALM: &str = ".local/share/imgcalc";
const NET: &str = r#"--net={"name": "small_resnet", "width": 4, "blocks": [1]}"#;

/// Grey noise takes nearly all the bytes. The class is a faint tint, which a flat factor keeps only if it keeps the noise too.
fn write_tinted(sandbox: &Sandbox) {
    let mut dice = Dice::new(0);
    for number in 0..300 {
        let (class, sign) = [("green", -1.0), ("red", 1.0)][number % 2];
        let tint = sign * (1.5 + 2.0 * dice.share());
        let pixel = |_, _| {
            let grey = 68.0 + 120.0 * dice.share();
            Rgb([grey + tint, grey - tint / 2.0, grey].map(|level| level.round() as u8))
        };
        let folder = sandbox.path(&format!("my photos/{class}"));
        std::fs::create_dir_all(&folder).unwrap();
        RgbImage::from_fn(16, 16, pixel)
            .save(folder.join(format!("{number}.png")))
            .unwrap();
    }
}

fn find<'a>(data_dir: &'a str, more: &[&'a str]) -> Vec<&'a str> {
    let usual = [
        "--data-dir",
        data_dir,
        "find",
        "my photos",
        NET,
        "--size=16",
        "--fit=crop",
        "--epochs=24",
        "--lose=10%",
        "--workers=2",
    ];
    [&usual, more].concat()
}

#[test]
fn find_designs_a_table_that_survives_kills_and_is_served_as_small_files() {
    let sandbox = Sandbox::new();
    write_tinted(&sandbox);
    let calm = sandbox.imgcalc(&find(CALM, &["--json"])).ok();
    assert!(calm.stderr.contains("a first run takes about"), "{}", calm.stderr);
    assert!(calm.stderr.contains("formats and files: loss"), "{}", calm.stderr);
    let expected = calm.json();
    let format = text(&expected["format"], "name");
    assert!(
        format.contains("-z30-t")
            && expected["use"] == "format"
            && expected["images"] == 60
            && expected["avif"] == "compared",
        "{expected:#}"
    );
    assert!(
        number(&expected["format"], "small_file_bytes") < number(&expected["rival"], "bytes"),
        "{expected:#}"
    );

    let (mut dice, mut snapshots) = (Dice::thrown(), Vec::new());
    let replay = format!("replay with {SEED_VARIABLE}={}", dice.seed);
    // In the shared net, among the tables and the scores, and near the confirmation.
    for moment in [6, 8 + dice.below(60), 100 + dice.below(20)] {
        let mut running = programs::start(&mut sandbox.command(&find("data", &[])));
        let done = || {
            sandbox
                .logs("data")
                .lines()
                .filter(|line| line.contains(": done"))
                .count() as u64
        };
        assert!(
            within(PATIENCE, || done() >= moment || running.is_over()),
            "{replay}"
        );
        let killed = running.kill();
        assert!(moment > 6 || killed.code.is_none(), "{}", killed.stderr);
        sandbox.assert_nothing_runs("killing find");
        snapshots.push(attempts(&sandbox, "data"));
    }
    let printed = sandbox.imgcalc(&find("data", &[])).ok().stdout;
    let headline = text(&expected["lead"], "headline").replace(format, "the learned format `my-photos`");
    assert!(
        printed.starts_with("Your images can be ")
            && printed.replace('\n', " ").contains(&headline)
            && printed.matches(format).count() == 1,
        "{replay}\n{printed}"
    );
    // The lines for the user's code depend on what wins.
    let is_code = |paragraph: &&str| {
        ["Loader(", "Resize(", "timm."]
            .iter()
            .any(|call| paragraph.contains(call))
    };
    let code = printed
        .split("\n\n")
        .find(is_code)
        .map_or(0, |code| code.lines().count() + 1);
    assert!(
        printed.lines().count() <= 20 + code.min(12)
            && printed.lines().all(|line| line.chars().count() <= 100)
            && printed.contains("× smaller"),
        "{printed}"
    );
    let last = attempts(&sandbox, "data");
    snapshots
        .iter()
        .for_each(|before| assert_never_repeated(before, &last));
    let [calm, killed] =
        [CALM, "data"].map(|data_dir| sandbox.ask(data_dir, &["status", "my-photos", "--json"]).json());
    assert_eq!(calm["design"], killed["design"], "{replay}");
    assert_eq!(list(&killed["design"]["tables"]).len(), 18);

    let mut at_home = sandbox.command(&find(CALM, &[]));
    at_home
        .env("HOME", sandbox.path("").canonicalize().unwrap())
        .env_remove("IMGCALC_DATA_DIR")
        .env_remove("XDG_DATA_HOME");
    let deploy = format!("  imgcalc deploy {}\n", text(&calm, "build"));
    let shorter = programs::run(&mut at_home).ok().stdout;
    assert!(shorter.contains(&deploy), "{shorter}");

    // The next three commands work as they are printed, and the spec gives the same build.
    for line in printed.replace("\\\n", "").lines().rev().take(3) {
        let mut shell = sandbox.marked(std::process::Command::new("sh"), &["-c"]);
        let (_, arguments) = line.split_once("  imgcalc ").unwrap();
        let line = format!("{} {arguments}", programs::program("imgcalc").display());
        programs::run(shell.arg(line)).ok();
    }
    assert_eq!(
        sandbox
            .built("data", "data/specs/my-photos.toml", &["--json"])
            .json()["build"],
        killed["build"]
    );
    let plan = sandbox
        .imgcalc(&["plan", "data/specs/my-photos.toml"])
        .ok()
        .stdout;
    assert!(plan.contains("then 3 tables and 97 scores in parallel"), "{plan}");
    let report = sandbox.ask("data", &["report", "--out=/dev/stdout"]).ok().stdout;
    assert_eq!(report.matches("<img ").count(), 9);
    assert!(report.contains("the choice: learned format “my-photos”"));
    assert!(report.contains("What the task needs") && report.contains("Cr, red against green, frequency 0"));
    assert!(
        sandbox
            .ask("data", &["refine", "my-photos"])
            .refused()
            .contains("is a design")
    );

    let encode = |how: &str, out: &str| {
        sandbox
            .imgcalc(&["encode", "my photos/red/1.png", how, "--out", out])
            .ok()
    };
    encode("--codebook=my-photos.codebook", "small.ic");
    let by_name = |command: &[&str]| sandbox.ask("data", &[command, &["--format=my-photos"]].concat());
    assert!(
        by_name(&["encode", "my photos/red/1.png", "--out=whole.ic"])
            .ok()
            .stderr
            .contains(&format!("stands for {format}"))
    );
    assert_eq!(
        by_name(&["deploy", "my-photos", "--out=named.onnx", "--json"]).json()["package"]["format"],
        format
    );
    let convert = [
        "convert",
        "my photos",
        "--like=my-photos",
        "--as=my-photos",
        "--out=named",
        "--json",
    ];
    assert_eq!(sandbox.ask("data", &convert).json()["storage"], format);
    let export = ["data", "export", "my-photos", "--base=copy", "--out=exported"];
    assert!(
        by_name(&["data", "columns", "my-photos", "--copy-to=copy"])
            .ok()
            .stderr
            .contains("format=\"my-photos\"")
    );
    sandbox.ask("data", &["gc", "--base=copy", "--yes"]).ok();
    by_name(&export).ok();
    assert!(
        sandbox
            .imgcalc(&[&export[..], &["--format=other"]].concat())
            .refused()
            .contains("first run `imgcalc data columns")
    );
    let (_host, address) = host(&sandbox, &["my-photos.onnx"]);
    let url = format!("--host={address}");
    let answers = list(
        &sandbox
            .imgcalc(&["classify", &url, "--json", "small.ic", "whole.ic"])
            .json(),
    );
    let answer = |one: &Value| (one["class"].clone(), one["confidence"].clone());
    assert!(
        answers[0]["class"] == json!("red") && answer(&answers[0]) == answer(&answers[1]),
        "{answers:?}"
    );
    // With the name of a build, an image is cropped, scaled and given its channels as at the import.
    image::GrayImage::from_fn(60, 24, |x, y| image::Luma([(3 * x + 2 * y) as u8]))
        .save(sandbox.path("wide.png"))
        .unwrap();
    by_name(&["encode", "wide.png", "--out=wide.ic"]).ok();
    let answers = sandbox
        .imgcalc(&["classify", &url, "--json", "wide.png", "wide.ic"])
        .json();
    assert_eq!(answer(&answers[0]), answer(&answers[1]));
    for (fit, is_same) in [("--fit=crop", true), ("--fit=stretch", false)] {
        by_name(&["encode", "wide.png", "--size=16", fit, "--out=fitted.ic"]).ok();
        let [default, fitted] =
            ["wide.ic", "fitted.ic"].map(|file| std::fs::read(sandbox.path(file)).unwrap());
        assert_eq!(default == fitted, is_same, "{fit}");
    }
    image::RgbImage::new(60, 24)
        .save(sandbox.path("colour.png"))
        .unwrap();
    let larger = by_name(&["encode", "colour.png", "--size=24", "--out=fitted.ic"]).ok();
    assert!(
        larger.stderr.contains("takes only files of 16x16"),
        "{}",
        larger.stderr
    );
    let decode =
        |more: &[&str]| sandbox.imgcalc(&[&["decode", "small.ic", "--out=small.png"], more].concat());
    assert!(decode(&[]).refused().contains("only with the codebook"));
    decode(&["--codebook=my-photos.onnx"]).ok();

    // A prefix of a table is tried as the first format, although the design has not scored it. Whether it pays depends on times.
    let levers = [
        "deploy",
        "my-photos",
        "--incremental",
        "--first-keep=1",
        "--lose=30%",
        "--out=both.onnx",
        "--format",
    ];
    let table = killed["design"]["tables"][0].as_str().unwrap();
    let notes = sandbox.ask("data", &[&levers[..], &[table]].concat()).ok().stderr;
    assert!(
        notes
            .lines()
            .any(|line| line.starts_with("running the net for") && line.contains("-k1-")),
        "{notes}"
    );
    sandbox.ask("data", &["report", "--out=/dev/stdout"]).ok();
    assert_eq!(
        by_name(&["confirm", "my-photos", "--trainings=0", "--json"]).json()["format"]["name"],
        format
    );
}

/// Two in five are dark, two are light, and one is light with stripes of one pixel. Each patient has five images.
fn write_striped(sandbox: &Sandbox) {
    let mut dice = Dice::new(0);
    let mut table = "file,label,patient\n".to_string();
    std::fs::create_dir(sandbox.path("cloth")).unwrap();
    for number in 0..400 {
        let (class, grey, stripe) =
            [("dark", 60, 0), ("light", 170, 0), ("striped", 170, 50)][number % 5 / 2];
        let grey = grey + dice.below(20);
        let pixel =
            |x: u32, _| Rgb([(grey + dice.below(5) + 2 * stripe * u64::from(x % 2) - stripe) as u8; 3]);
        RgbImage::from_fn(32, 32, pixel)
            .save(sandbox.path(&format!("cloth/{number}.jpg")))
            .unwrap();
        table += &format!("{number}.jpg,{class},p{}\n", number / 5);
    }
    std::fs::write(sandbox.path("cloth/labels.csv"), table).unwrap();
}

/// The budgets are far above what is needed, so no time decides anything that is asserted.
#[test]
fn two_budgets_give_a_package_with_the_printed_accuracy() {
    let sandbox = Sandbox::without_avif();
    write_striped(&sandbox);
    let ask = |arguments: &[&str]| sandbox.ask("data", arguments);
    let find = [
        "find",
        "cloth",
        NET,
        "--epochs=4",
        "--label-column=label",
        "--workers=1",
        "--time=1s",
    ];
    assert!(ask(&find).stderr.contains("--budget"));
    let path = ask(&[&find[..], &["--budget=10h", "--spec-only"]].concat())
        .ok()
        .stdout;
    let path = sandbox.path(path.trim());
    let mut spec: toml::Table = std::fs::read_to_string(&path).unwrap().parse().unwrap();
    spec["workers"]["threads"] = 1.into();
    spec["space"]["keeps"]["list"] = vec![8].into();
    let search = &mut spec["search"];
    search["joint"]["epochs"] = 4.into();
    search["nets"]["space"]["names"] = vec!["plain"].into();
    search["nets"]["space"]["widths"] = vec![4, 8].into();
    search["hyper"]["epochs"] = toml::toml! { max = 3 }.into();
    search["hyper"]["budget"]["epochs"] = 5.into();
    std::fs::write(&path, spec.to_string()).unwrap();

    let planned = ask(&["plan", path.to_str().unwrap(), "--size=32x32"]).ok();
    assert!(planned.stdout.contains("shortlisted"), "{}", planned.stdout);

    let built = ask(&["build", path.to_str().unwrap(), "--json"]);
    for misleading in ["and its weights", "other budgets"] {
        assert!(!built.stderr.contains(misleading), "{}", built.stderr);
    }
    let answer = built.json();
    let found = &answer["confirmation"];
    for stage in ["formats", "nets", "trials"] {
        assert!(number(&found["joint"], stage) >= 2.0, "{found:#}");
    }
    assert_eq!(found["rival"]["name"], "jpeg444-95");
    assert!(text(&answer["lead"], "headline").contains("2 pairs of a net and a format"));
    assert!(
        ask(&["explain", "cloth"])
            .ok()
            .stdout
            .contains("were trained equally")
    );
    let used = &found[text(found, "use")];
    let package = &ask(&["deploy", "cloth", "--json"]).json()["package"];
    assert_eq!(
        [&package["task"], &package["accuracy"]],
        [&used["task"], &used["accuracy"]]
    );
    assert!(
        ask(&["confirm", "cloth", "--seeds=3"])
            .refused()
            .contains("joint search")
    );
}

#[test]
fn find_keeps_stripes_that_shrinking_would_erase_and_counts_patients_and_looks() {
    let sandbox = Sandbox::without_avif();
    write_striped(&sandbox);
    let find = |more: &[&str]| {
        let usual = [
            "--data-dir=data",
            "find",
            "cloth",
            NET,
            "--epochs=8",
            "--group-column=patient",
            "--label-column=label",
            "--workers=2",
        ];
        sandbox.imgcalc(&[&usual, more].concat()).ok()
    };
    let found = find(&["--lose=8%", "--json"]).json();
    let used = &found[text(&found, "use")];
    assert!(
        used["decision"] == "holds" && number(used, "accuracy") > 0.95,
        "{found:#}"
    );
    for (field, expected) in [
        ("/reference/name", json!("jpeg-source")),
        ("/reference/size", json!({"height": 32, "width": 32})),
        ("/scaled", json!(false)),
        ("/order/0", json!("jpeg444-98")),
        ("/groups", json!(16)),
        ("/looks", json!(1)),
    ] {
        assert_eq!(found.pointer(field), Some(&expected), "{field} in {found:#}");
    }

    // Eighty images cannot prove one point.
    find(&[]);
    let printed = sandbox.ask("data", &["explore"]).ok().stdout;
    for words in [
        "Keep your files. Nothing cheaper is proved",
        "It is proved to lose at most",
        "in 16 groups",
        "more likely confirm than refute",
        "used in 2 tests",
        "AVIF was not compared",
    ] {
        assert!(printed.contains(words), "{words}: {printed}");
    }
    let sampled = find(&["--limit=100", "--name=sample", "--spec-only"]).stderr;
    assert!(sampled.contains("sample of 100 of the 400 images"), "{sampled}");
}

#[test]
fn find_refuses_bad_options_before_it_imports_anything() {
    let sandbox = Sandbox::new();
    write_tinted(&sandbox);
    for (arguments, reason) in [
        (&["nowhere"][..], "cannot import nowhere"),
        (&["my photos", "--net=vgg"], "resnet18, resnet50"),
        (&["my photos", "--lose=0%"], "confirm.lose"),
        (&["my photos", "--time=5", "--budget=1h"], "5 has no unit"),
        (&["my photos", "--name=a/b"], "--name"),
        (&["my photos", NET, "--size=37"], "design.block"),
        (
            &["my photos", "--weights=absent.safetensors"],
            "absent.safetensors",
        ),
    ] {
        let printed = sandbox.ask("data", &[&["find"], arguments].concat());
        assert!(
            printed.code != Some(0) && printed.stderr.contains(reason),
            "{arguments:?}: {}",
            printed.stderr
        );
    }
    assert!(!sandbox.path("data/base/datasets").exists());
}
