//! What a user reads after `imgcalc find --time`, and takes away: the answer, the errors, the report, the page and the net.

use crate::leaving::python;
use image::{Rgb, RgbImage};
use imgcalc_tests::answers::{list, number, text};
use imgcalc_tests::browser::Browser;
use imgcalc_tests::dice::Dice;
use imgcalc_tests::processes::within;
use imgcalc_tests::programs::{self, PATIENCE};
use imgcalc_tests::root;
use imgcalc_tests::sandbox::Sandbox;
use serde_json::{Value, json};
use std::collections::BTreeSet;

const CLASSES: [&str; 3] = [
    "<img src=x onerror=alert(1)>",
    "green `&amp;\"'",
    "blue\u{202e}\u{1b}[31m",
];
const TEST_IMAGES: usize = 60;
/// The epochs end the trainings long before the budget does.
const FIND: [&str; 9] = [
    "find",
    "photos",
    "--time=0.9x jpeg",
    "--budget=50h",
    r#"--net={"name": "plain", "width": 8}"#,
    "--size=16",
    "--epochs=4",
    "--workers=1",
    "--shelf=none",
];

/// Four test images of the first class have the colour of the second, and one of the third has that of the first.
fn write_images(sandbox: &Sandbox) {
    let mut dice = Dice::new(0);
    for (split, count) in [("train", 72), ("val", 24), ("test", TEST_IMAGES)] {
        for number in 0..count {
            let class = number % 3;
            let is_mislabelled = split == "test" && [0, 3, 6, 9, 2].contains(&number);
            let mut colour = [40; 3];
            colour[(class + usize::from(is_mislabelled)) % 3] = 170;
            let folder = sandbox.path(&format!("photos/{split}/{}", CLASSES[class]));
            std::fs::create_dir_all(&folder).unwrap();
            let name = format!(
                "<script>{number}{}.png",
                "&".repeat(if number == 3 { 200 } else { 1 })
            );
            RgbImage::from_fn(24, 20, |_, _| {
                Rgb(colour.map(|level| level + dice.below(60) as u8))
            })
            .save(folder.join(name))
            .unwrap();
        }
    }
}

/// The rows of a package's answers to the test images.
fn predicted(sandbox: &Sandbox, package: &str) -> Vec<Value> {
    let out = format!("{package}.jsonl");
    sandbox
        .imgcalc(&["predict", "photos/test", "--model", package, "--out", &out])
        .ok();
    let table = std::fs::read_to_string(sandbox.path(&out)).unwrap();
    table
        .lines()
        .map(|row| serde_json::from_str(row).unwrap())
        .collect()
}

fn is_wrong(row: &&Value) -> bool {
    !text(row, "file").starts_with(text(row, "class"))
}

fn the_errors_are_those_of_the_package(sandbox: &Sandbox, rows: &[Value]) {
    let errors = sandbox
        .imgcalc(&["explore", "photos", "--errors", "--json"])
        .json();
    let wrong = list(&errors["wrong_images"]);
    let listed = wrong.iter().map(|own| {
        (
            text(own, "name").trim_start_matches("test/"),
            text(own, "taken_for"),
        )
    });
    let expected = rows
        .iter()
        .filter(is_wrong)
        .map(|row| (text(row, "file"), text(row, "class")));
    assert_eq!(BTreeSet::from_iter(listed), BTreeSet::from_iter(expected));
    assert_eq!(
        errors["classes"][0],
        json!({"class": CLASSES[0], "images": 20, "accuracy": 0.8})
    );
    assert_eq!(
        errors["confusions"],
        json!([
            {"class": CLASSES[0], "taken_for": CLASSES[1], "images": 4},
            {"class": r"blue\u{202e}\u{1b}[31m", "taken_for": CLASSES[0], "images": 1},
        ])
    );
    let printed = sandbox.imgcalc(&["explore", "photos"]).ok().stdout;
    assert!(
        printed.contains("gets 5 of 60 unseen images wrong") && printed.contains("<script>9&.png"),
        "{printed}"
    );
    assert!(!printed.contains(['\u{202e}', '\u{1b}']), "{printed}");
}

/// Runs the lines of the guide on every test image.
fn the_net_leaves_with_the_answers_of_the_package(sandbox: &Sandbox, rows: &[Value]) {
    sandbox
        .imgcalc(&[
            "deploy",
            "photos",
            "--drop-in=plain.onnx",
            "--weights=photos.safetensors",
        ])
        .ok();
    let refusal = sandbox
        .imgcalc(&["predict", "photos/test", "--model=plain.onnx", "--out=plain.csv"])
        .refused();
    assert!(refusal.contains("without --drop-in"), "{refusal}");
    let guide = std::fs::read_to_string(root().join("docs/guide/deploy.md")).unwrap();
    let blocks = Vec::from_iter(
        guide
            .split("```python\n")
            .skip(1)
            .filter_map(|rest| rest.split("```").next()),
    );
    std::fs::write(sandbox.path("cases.json"), json!([blocks, rows]).to_string()).unwrap();
    python(
        sandbox,
        "
import json, pathlib, shutil
(plain, pytorch), rows = json.load(open('cases.json'))
for row in rows:
    shutil.copy(next(pathlib.Path('photos/test').glob('*/' + row['file'].split('/')[1])), 'photo.jpg')
    exec(plain)
    assert answer == row['class'] and abs(probabilities.max() - row['confidence']) < 0.01, (row, probabilities)
    exec(pytorch)
    assert answer == row['class'], (row, logits)
",
    );
}

fn another_net_is_tested_as_it_is_deployed(sandbox: &Sandbox, found: &Value) {
    let deployed = sandbox
        .imgcalc(&["deploy", "photos", "--net=2", "--out=second.onnx", "--json"])
        .json();
    let package = &deployed["package"];
    assert_eq!(
        package["task"],
        found["joint"]["tournament"]["entrants"][1]["deployable"]["task"]
    );
    let wrong = predicted(sandbox, "second.onnx").iter().filter(is_wrong).count();
    assert_eq!(
        number(package, "accuracy"),
        (TEST_IMAGES - wrong) as f64 / TEST_IMAGES as f64
    );
    assert_eq!(
        (&package["images"], &deployed["unseen"]),
        (&json!(TEST_IMAGES), &json!(true))
    );
    for number in ["--net=0", "--net=99"] {
        let refusal = sandbox.imgcalc(&["deploy", "photos", number]).refused();
        assert!(refusal.contains("has no trained net"), "{refusal}");
    }
    let named = sandbox.imgcalc(&["deploy", "photos", "--net=resnet18"]).stderr;
    assert!(named.contains("give the number"), "{named}");
}

async fn the_questions_are_answered_in_order(browser: &Browser) -> anyhow::Result<()> {
    browser.shows("The commonest confusions").await?;
    let headings = browser
        .run("return [...document.querySelectorAll('h2')].slice(0, 4).map(one => one.innerText)")
        .await?;
    assert_eq!(
        headings,
        json!([
            "What won, and what did it cost?",
            "What would a faster or a slower net give?",
            "Where does it err?",
            "What does the format look like?",
        ])
    );
    for words in [CLASSES[0], CLASSES[1], "<script>9&.png", "of worker time"] {
        browser.shows(words).await?;
    }
    browser
        .until(
            "[...document.querySelectorAll('.wrong img')].filter(one => one.naturalWidth > 0).length === 5",
        )
        .await?;
    browser
        .until("!document.querySelector('img[src=x]') && !document.body.innerText.includes('\\u202e')")
        .await?;
    browser
        .run("document.querySelectorAll('details').forEach(one => { one.open = true; })")
        .await?;
    for (width, theme) in [(1280, "light"), (375, "dark")] {
        browser.set_look(width, theme).await?;
        browser.is_usable().await?;
    }
    Ok(())
}

mod extended {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn the_answer_can_be_read_and_the_net_can_leave() -> anyhow::Result<()> {
        let sandbox = Sandbox::without_avif().with_recorded_times(&[]);
        write_images(&sandbox);
        let answer = sandbox.imgcalc(&FIND).ok().stdout;
        assert!(
            answer.starts_with("net ") && answer.lines().count() <= 20,
            "{answer}"
        );
        // Wilson's interval for 55 of 60.
        for words in [
            "91.7 % (95 % interval: 81.9–96.4 %)",
            "80.0 % of 20 images",
            "of worker time",
            "imgcalc deploy photos-",
        ] {
            assert!(answer.contains(words), "{answer}");
        }
        let found = sandbox.imgcalc(&[&FIND[..], &["--json"]].concat()).json();
        let explained = sandbox.imgcalc(&["explain", "photos"]).ok().stdout;
        for warning in list(&found["lead"]["warnings"]) {
            assert!(
                explained.contains(warning.as_str().unwrap()),
                "{warning}: {explained}"
            );
        }

        sandbox.imgcalc(&["deploy", "photos"]).ok();
        let rows = predicted(&sandbox, "photos.onnx");
        the_errors_are_those_of_the_package(&sandbox, &rows);
        the_net_leaves_with_the_answers_of_the_package(&sandbox, &rows);
        another_net_is_tested_as_it_is_deployed(&sandbox, &found);

        let own_page = format!(
            "<!DOCTYPE html>\n<html lang=\"en\">\n{}",
            "<p>mine</p>".repeat(20)
        );
        std::fs::write(sandbox.path("report.html"), &own_page)?;
        for _ in 0..2 {
            sandbox.imgcalc(&["report", "photos", "--out=report.html"]).ok();
        }
        let mut kept = std::fs::read_dir(sandbox.path("replaced"))?;
        assert_eq!(std::fs::read_to_string(kept.next().unwrap()?.path())?, own_page);
        assert!(kept.next().is_none());
        let browser = Browser::start(&sandbox).await?;
        browser
            .goto(format!("file://{}", sandbox.path("report.html").display()))
            .await?;
        the_questions_are_answered_in_order(&browser).await?;
        let page = programs::start(&mut sandbox.command(&["web", "--listen=127.0.0.1:0"]));
        within(PATIENCE, || page.stdout().ends_with('\n'));
        browser.goto(page.stdout().trim()).await?;
        browser.shows("latest first").await?;
        browser
            .run(&format!("location.hash = '#/build/{}'", text(&found, "build")))
            .await?;
        the_questions_are_answered_in_order(&browser).await?;
        let console = browser.get_log("browser").await?;
        assert!(console.is_empty(), "{console:?}");
        Ok(())
    }

    #[test]
    fn a_missed_limit_and_a_net_that_cannot_be_loaded_are_failures() {
        let instant = [
            ("inference_flops", 1e15),
            ("decoding_us", 0.01),
            ("scaled_decoding_us", 0.01),
        ];
        let sandbox = Sandbox::without_avif().with_recorded_times(&instant);
        write_images(&sandbox);
        let find = FIND.map(|word| {
            if word.starts_with("--time") {
                "--time=0.2us"
            } else {
                word
            }
        });
        sandbox.imgcalc(&find).ok();
        let deployed = programs::run(
            sandbox
                .command(&["deploy", "photos", "--json"])
                .env_remove("IMGCALC_TEST_ANY_TIME"),
        );
        let shown: Value = serde_json::from_str(&deployed.stdout).unwrap();
        assert_eq!(
            (deployed.code, &shown["meets_time"], number(&shown, "time_us_max")),
            (Some(3), &json!(false), 0.2)
        );
        assert!(sandbox.path("photos.onnx").exists());

        for file in imgcalc_tests::sandbox::files(&sandbox.path("default/base")) {
            if file
                .file_name()
                .is_some_and(|name| name.to_string_lossy().starts_with("weights-"))
            {
                imgcalc_tests::sandbox::flip(&file, 100);
            }
        }
        let refusal = sandbox.imgcalc(&find).refused();
        assert!(
            refusal.contains("cannot be loaded") && refusal.contains("imgcalc repair"),
            "{refusal}"
        );
    }

    #[test]
    fn the_answer_names_classes_that_look_alike_or_lack_training_or_test_images() {
        let sandbox = Sandbox::without_avif().with_recorded_times(&[]);
        write_images(&sandbox);
        let [tested, renamed] =
            [CLASSES[1], "unknown"].map(|class| sandbox.path(&format!("photos/test/{class}")));
        std::fs::rename(tested, renamed).unwrap();
        let twin = sandbox.path("photos/test/Unknown");
        std::fs::create_dir(&twin).unwrap();
        let moved = sandbox.path("photos/test/unknown/<script>1&.png");
        std::fs::rename(moved, twin.join("1.png")).unwrap();
        let found = sandbox.imgcalc(&FIND).ok();
        let printed = [found.stdout, found.stderr].concat();
        for words in [
            "classes without training images: Unknown, unknown. The net cannot have learned them.",
            "look alike: Unknown, unknown. They count as different classes",
            "The accuracy says nothing about them.",
        ] {
            let unwrapped = Vec::from_iter(printed.split_whitespace()).join(" ");
            assert!(unwrapped.contains(words), "{printed}");
        }
    }
}
