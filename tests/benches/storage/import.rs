//! Section `import`: from JPEG files to a dataset.

use crate::Storage;
use anyhow::Context;
use imgcalc_bench::{Bench, Figures, Table, fresh, number_in, repeated, wall};
use imgcalc_tests::programs;
use serde_json::json;
use std::path::Path;
use std::process::Command;

/// Number of copies of each file, so that the program's startup time hardly matters.
const TIMES: u32 = 16;
/// Maximum number of rounds, because each takes seconds.
const ROUNDS_MAX: usize = 3;

/// Compares `imgcalc data import` with merely decoding the files.
pub fn run(bench: &Bench, storage: &mut Storage) -> anyhow::Result<Vec<Table>> {
    let title =
        format!("From 256×256 JPEG files, all cores, wall time, images/s, medians of {ROUNDS_MAX} rounds");
    let head = ["libjpeg-turbo decodes", "imgcalc data import", "÷ libjpeg-turbo"];
    let mut table = Table::new(title, head);
    for quality in [96, 75] {
        bench.progress(&format!("import: JPEG {quality}"));
        let files = bench.folder.join(format!("jpeg{quality}"));
        let files = repeated(&files, bench.folder.join("import"), TIMES)?;
        let mut speeds = Figures::default();
        for _ in 0..storage.rounds.min(ROUNDS_MAX) {
            let answer = storage.peers.ask(&json!({"do": "decode_all", "folder": files}))?;
            let images = number_in(&answer, "files")?;
            speeds.push("decodes", images / number_in(&answer, "wall_s")?);
            let base = fresh(bench.folder.join("import-base"))?;
            let (done, seconds) = wall(|| import(&files, &format!("file://{}", base.display()), &[]));
            done?;
            speeds.push("imports", images / seconds);
        }
        let cells = [
            speeds.median("decodes"),
            speeds.median("imports"),
            speeds.ratio("imports", "decodes"),
        ];
        table.figures(format!("JPEG {quality}"), &cells);
    }
    Ok(vec![table])
}

/// Imports a folder of images into a base.
pub fn import(files: &Path, base: &str, env: &[(String, String)]) -> anyhow::Result<()> {
    let files = files.to_str().context("the repository's path is not UTF-8")?;
    let arguments = [
        "data",
        "import",
        files,
        "--base",
        base,
        "--name=crops",
        "--size=256",
    ];
    programs::run(imgcalc().args(arguments).envs(env.iter().cloned())).ok();
    Ok(())
}

/// The program with its usual allocator, without the settings of `make bench-storage`.
pub fn imgcalc() -> Command {
    let mut command = programs::imgcalc();
    command
        .env_remove("MALLOC_MMAP_MAX_")
        .env_remove("MALLOC_TRIM_THRESHOLD_");
    command
}
