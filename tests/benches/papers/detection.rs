//! `imgcalc find` on a dataset with boxes. Its nets are then served, and pycocotools scores the served boxes against the label files.

use crate::served::Served;
use imgcalc_bench::{Bench, Figures, Table, short, wall};
use imgcalc_tests::answers::{list, number, text};
use imgcalc_tests::builds::Builds;
use imgcalc_tests::sandbox::files;
use serde_json::Value;

const ROUNDS: usize = 3;

pub fn run(bench: &Bench) -> anyhow::Result<Vec<Table>> {
    let source = crate::folder("BOXES")?;
    let builds = Builds::without_import(&bench.folder, "boxes");
    let found: Value = builds.json(&[
        "find",
        &source.to_string_lossy(),
        "--name=boxes",
        "--for=time",
        "--lose=2%",
        "--json",
    ])?;
    let mut tested = Table::new(
        format!("The confirmation, on {} test images", found["images"]),
        ["mAP@50, %", "difference", "at worst", "bytes", "µs in the engine"],
    );
    for one in [&found["reference"]]
        .into_iter()
        .chain(&list(&found["finalists"]))
    {
        let points = ["accuracy", "difference", "difference_low"]
            .map(|field| 100.0 * one[field].as_f64().unwrap_or(f64::NAN));
        let costs = ["bytes", "time_us"].map(|field| number(one, field));
        tested.figures(
            format!("`{}`", text(one, "name")),
            &[&points[..], &costs].concat(),
        );
    }

    let names = ["reference", "format"].map(|role| text(&found[role], "name"));
    let mut hosts = Vec::new();
    for (option, name) in ["files", "format"].into_iter().zip(names) {
        hosts.push(Served::new(
            bench,
            &builds,
            option,
            &[text(&found, "build"), &format!("--{option}={name}")],
        )?);
    }
    let images = files(&source.join("images/test"));
    let mut times = Figures::default();
    for (host, name) in hosts.iter().zip(names).cycle().take(2 * ROUNDS) {
        let (answers, seconds) = wall(|| host.classify(None, &images));
        times.push(name, 1e6 * seconds / answers?.len() as f64);
    }
    let head = [
        "our mAP@50, %",
        "pycocotools",
        "its mAP@75",
        "µs an image",
        "× faster",
    ];
    let mut served = Table::new("The source's test files through a host", head);
    for (host, name) in hosts.iter().zip(names) {
        let package = &host.deployed["package"];
        let file = bench.folder.join("objects.json").display().to_string();
        std::fs::write(&file, serde_json::to_vec(&host.classify(None, &images)?)?)?;
        let classes = list(&package["classes"]);
        let arguments: Vec<&str> = [&*file]
            .into_iter()
            .chain(classes.iter().filter_map(Value::as_str))
            .collect();
        let [at_50, at_75]: [f64; 2] = crate::python("coco_map.py", &arguments)?;
        let precisions =
            [number(package, "accuracy"), at_50, at_75].map(|share| format!("{:.3}", 100.0 * share));
        served.row(
            format!("`{name}`"),
            precisions
                .into_iter()
                .chain([times.median(name), times.ratio(names[0], name)].map(short)),
        );
    }
    Ok(vec![tested, served])
}
