//! The pruning strategies of the first paper: which part of each block is worth keeping.

use crate::training;
use anyhow::Context;
use imgcalc_bench::{Bench, Table, short};
use imgcalc_shared::format::{BlockShape, Format};
use imgcalc_tests::builds::Builds;
use serde::Deserialize;

const KEEPS: [u16; 2] = [2, 4];

#[derive(Deserialize)]
struct Candidate {
    format: Format,
    time_us: f64,
    bytes: f64,
    accuracy: Option<f64>,
    measured: bool,
}

pub fn run(bench: &Bench, builds: &Builds) -> anyhow::Result<Vec<Table>> {
    let shapes = BlockShape::ALL.map(|shape| shape.to_string());
    // A single bucket, all of whose formats are trained.
    let text = format!(
        "[space]\nsamplings = [\"1x1\"]\nblocks = [8]\nkeeps = {{ list = {KEEPS:?} }}\nquants = [20]\nshapes = {shapes:?}\n\
         [buckets]\ncount = 1\nsampled = 1\nformats_per_bucket = {}\n[baselines]\nfiles = [\"jpeg-75\"]\n\
         {}\nstrategy = \"scratch\"\ninput = \"coefficients\"\n",
        shapes.len() * KEEPS.len(),
        training(bench),
    );
    let build = builds.run("pruning", &text)?;
    let candidates: Vec<Candidate> = builds.json(&["explore", &build, "--all", "--json"])?;
    let mut rows = Vec::new();
    for keep in KEEPS {
        for shape in BlockShape::ALL {
            let is_it = |other: &&Candidate| (other.format.shape(), other.format.keep()) == (shape, keep);
            let candidate = candidates
                .iter()
                .find(is_it)
                .filter(|candidate| candidate.measured);
            let (candidate, accuracy) = candidate
                .and_then(|candidate| Some((candidate, 100.0 * candidate.accuracy?)))
                .with_context(|| {
                    format!("{shape} with keep {keep} was not trained; see the build log for the reason")
                })?;
            let cells = [
                candidate.format.kept_in_block().to_string(),
                format!("{accuracy:.1}"),
                short(candidate.bytes),
                short(candidate.time_us),
            ];
            rows.push((format!("{shape}, keep {keep}"), cells));
        }
    }
    let title = "Each shape in blocks of 8 with factor 20, trained once from scratch on its coefficients";
    let mut table = Table::new(title, ["coefficients per block", "accuracy, %", "bytes", "µs"]);
    for (name, cells) in rows {
        table.row(name, cells);
    }
    Ok(vec![table])
}
