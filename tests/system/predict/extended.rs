//! Kills in the steps that only a large source or a slow model needs, and a report in a browser.

mod report;

use super::site::Site;
use super::with_package;
use image::{ImageFormat, Rgb, RgbImage};
use imgcalc_tests::images::{jpeg, picture, shard};
use imgcalc_tests::programs::{self, python_with_nets};
use imgcalc_tests::root;
use imgcalc_tests::sandbox::Sandbox;
use serde_json::Value;
use std::process::Command;

#[test]
fn kills_in_a_divided_listing_lose_no_file_and_repeat_none() {
    let sandbox = with_package();
    // The first step lists over 131,072 files itself. Empty ones get their rows without being read.
    let mut names = Vec::new();
    for folder in 0..18 {
        std::fs::create_dir_all(sandbox.path(&format!("photos/{folder:02}"))).unwrap();
        let empty = sandbox.path(&format!("empty-{folder}"));
        std::fs::write(&empty, "").unwrap();
        for number in 0..10_000 {
            let name = format!("{folder:02}/{number:04}.jpg");
            let path = sandbox.path("photos").join(&name);
            if number == 0 {
                std::fs::write(path, jpeg(folder)).unwrap();
            } else {
                std::fs::hard_link(&empty, path).unwrap();
            }
            names.push(name);
        }
    }
    let mut site = Site::start(&sandbox);
    let line = "predict photos --model quick.onnx --out s3://place/all/table.csv";
    let done = site.run_with_kills(line, &[("list", "PUT /listed-1")]);
    assert_eq!(done["errors"], names.len() - 18);
    let table = site.text("table.csv");
    let files = table.lines().skip(1).map(|row| row.split_once(',').unwrap().0);
    assert!(files.eq(&names));
    site.group.end();
}

/// Channel `number % 3` is the brightest.
fn tinted(number: u32) -> Vec<u8> {
    let pattern = picture(number);
    let image = RgbImage::from_fn(32, 32, |x, y| {
        let mut levels = [pattern[(x, y)][0] / 2; 3];
        levels[number as usize % 3] += 40 + (number % 83) as u8;
        Rgb(levels)
    });
    let mut file = std::io::Cursor::new(Vec::new());
    image.write_to(&mut file, ImageFormat::Jpeg).unwrap();
    file.into_inner()
}

#[test]
fn faster_gets_its_student_and_its_proof_without_a_client_and_despite_kills() {
    let sandbox = Sandbox::new().with_recorded_times(&[("student_us", 100.0)]);
    let mut python = sandbox.marked(Command::new(&python_with_nets()[0].1), &[]);
    python.arg(root().join("tests/system/predict/brightest.py"));
    programs::run(python.envs(python_with_nets())).ok();
    let mut site = Site::start(&sandbox);
    for number in 0..4 {
        let keys = 1000 * number..1000 * (number + 1);
        shard(&sandbox.path("shard.tar"), keys.map(|key| (key, 0, tinted(key))));
        let packed = super::compressed(&sandbox.path("shard.tar"));
        site.store
            .put(&format!("shards/{number}.tar.zst"), packed)
            .unwrap();
    }
    let line = "predict s3://place/all/shards --model model.onnx --resize stretch --filter bilinear --mean 0 --std 1 \
                --out s3://place/all/table.jsonl --faster --lose 15% --protect none";
    let points = [
        ("answer", "PUT /answers/"),
        ("answer", "PUT /lessons/"),
        ("train student", "GET /lessons/"),
        ("answer", "PUT /runs/ /attempt-"),
    ];
    site.run_with_kills(line, &points);
    let table = site.text("table.jsonl");
    let rows: Vec<Value> = table
        .lines()
        .map(|row| serde_json::from_str(row).unwrap())
        .collect();
    let mut changed = 0;
    for (row, class) in rows.iter().zip(["0", "1", "2"].into_iter().cycle()) {
        assert!(
            row["error"].is_null() && (row["class"] == class || row["step"] != "model"),
            "{row}"
        );
        changed += usize::from(row["class"] != class);
    }
    let summary = site.ask(&format!("{line} --json")).json();
    let by_student = rows.iter().filter(|row| row["step"] != "model").count();
    assert!(
        rows.len() == 4000 && by_student > 1000 && changed <= 600,
        "{changed}: {summary}"
    );
    assert!(
        summary["new"] == 0 && summary["faster"]["proofs"][0].is_object(),
        "{summary}"
    );
    site.group.end();
}
