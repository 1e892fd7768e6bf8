//! One PyTorch script on JPEG files and on columns, from the source folder to trained weights.

use crate::serving::{accuracy, build};
use imgcalc_bench::{Bench, Table, fresh, short, wall};
use serde::Deserialize;
use serde_json::Value;

const FORMAT: &str = "1x1-b14-square-k10-q8";

#[derive(Deserialize)]
struct Trained {
    seconds: f64,
    /// For each test image, in the order of their names.
    right: Vec<bool>,
}

pub fn run(bench: &Bench) -> anyhow::Result<Vec<Table>> {
    let (builds, build) = build(bench)?;
    let photos = crate::folder("PHOTOS")?.display().to_string();
    let out = fresh(bench.folder.join("converted"))?.display().to_string();
    let (converted, conversion) = wall(|| {
        builds.json::<Value>(&[
            "convert", &photos, "--like", &build, "--as", FORMAT, "--out", &out, "--json",
        ])
    });
    converted?;
    let train = |source: &str, input: &str| crate::python::<Trained>("train.py", &[source, input]);
    let rows = [
        ("the source files, 224 pixels".into(), 0.0, train(&photos, "224")?),
        (
            "the source files, resized to 160".into(),
            0.0,
            train(&photos, "160")?,
        ),
        (
            format!("`{FORMAT}`, 160 pixels"),
            conversion,
            train(&out, FORMAT)?,
        ),
    ];
    let reference = &rows[0].2;
    let head = [
        "converting all splits, s",
        "training, s",
        "× faster",
        "accuracy, %",
        "difference",
        "at worst",
    ];
    let mut table = Table::new("MobileNetV4 in PyTorch, three epochs, one run each", head);
    for (nth, (name, conversion, trained)) in rows.iter().enumerate() {
        let times = [
            *conversion,
            trained.seconds,
            reference.seconds / (conversion + trained.seconds),
        ];
        table.row(
            name,
            times
                .map(short)
                .into_iter()
                .chain(accuracy(&trained.right, (nth > 0).then(|| &reference.right[..]))),
        );
    }
    Ok(vec![table])
}
