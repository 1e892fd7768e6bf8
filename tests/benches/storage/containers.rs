//! Section `containers`: importing the same files from a folder, from shards, from Parquet and from a zip file.

use crate::Storage;
use imgcalc_bench::{Bench, Figures, Table, fresh, number_in};
use imgcalc_tests::programs;
use serde_json::json;

const FORMS: [&str; 4] = ["folder", "WebDataset shards", "Parquet", "zip"];
const IMAGES: [u32; 2] = [3072, 30_720];
const ROUNDS: usize = 3;

pub fn run(bench: &Bench, storage: &mut Storage) -> anyhow::Result<Vec<Table>> {
    let mut figures = Figures::default();
    for images in IMAGES {
        bench.progress(&format!("containers: {images} images"));
        let (files, folder) = (
            bench.folder.join("jpeg75"),
            fresh(bench.folder.join("containers"))?,
        );
        let paths = storage
            .peers
            .ask(&json!({"do": "pack", "files": files, "folder": folder, "images": images}))?;
        for form in FORMS.iter().cycle().take(ROUNDS * FORMS.len()) {
            let base = fresh(bench.folder.join("import-base"))?;
            let command = json!([
                programs::program("imgcalc"),
                "data",
                "import",
                paths[form],
                "--name=x",
                "--base",
                base
            ]);
            let answer = storage.peers.ask(&json!({"do": "timed", "command": command}))?;
            figures.push(
                format!("{form} {images}"),
                f64::from(images) / number_in(&answer, "seconds")?,
            );
            figures.push(
                format!("{form} {images} memory"),
                number_in(&answer, "mebibytes")?,
            );
        }
        std::fs::remove_dir_all(folder)?;
    }
    let [few, many] = IMAGES;
    let title =
        format!("{few} and {many} JPEG files of 256×256, all cores, wall time, medians of {ROUNDS} rounds");
    let head = [
        "images/s, few",
        "÷ folder",
        "images/s, many",
        "÷ folder",
        "time, many ÷ few",
        "peak MiB, few",
        "peak MiB, many",
    ];
    let mut table = Table::new(title, head);
    for form in FORMS {
        let rate = |images: u32| figures.median(&format!("{form} {images}"));
        let ratio = |images: u32| figures.ratio(&format!("{form} {images}"), &format!("folder {images}"));
        let memory = |images: u32| figures.median(&format!("{form} {images} memory"));
        let growth = f64::from(many / few) * rate(few) / rate(many);
        table.figures(
            form,
            &[
                rate(few),
                ratio(few),
                rate(many),
                ratio(many),
                growth,
                memory(few),
                memory(many),
            ],
        );
    }
    Ok(vec![table])
}
