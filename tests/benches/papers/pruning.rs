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
    let mut findings = Vec::new();
    for keep in KEEPS {
        let mut found = Vec::new();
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
            found.push((shape, accuracy));
            let cells = [
                candidate.format.kept_in_block().to_string(),
                format!("{accuracy:.1}"),
                short(candidate.bytes),
                short(candidate.time_us),
            ];
            rows.push((format!("{shape}, keep {keep}"), cells));
        }
        findings.push(finding(keep, &found));
    }
    let title = format!(
        "Each shape in blocks of 8 with factor 20, trained once from scratch on its coefficients. The paper compares the four \
         triangles and finds that keeping the upper-left one is best. {}",
        findings.join(" ")
    );
    let mut table = Table::new(title, ["coefficients per block", "accuracy, %", "bytes", "µs"]);
    for (name, cells) in rows {
        table.row(name, cells);
    }
    Ok(vec![table])
}

/// How the accuracies of the shapes at one keep, in percent, compare with the paper's result.
fn finding(keep: u16, found: &[(BlockShape, f64)]) -> String {
    let best = |among: fn(BlockShape) -> bool| {
        let shapes = found.iter().copied().filter(|(shape, _)| among(*shape));
        shapes
            .max_by(|a, b| a.1.total_cmp(&b.1))
            .expect("every shape was trained")
    };
    let (_, published) = best(|shape| shape == BlockShape::UpperLeft);
    let (triangle, of_triangle) = best(BlockShape::is_mirrored);
    let (rectangle, of_rectangle) = best(|shape| shape.strides().is_some());
    let verdict = match published >= of_triangle {
        true => "agrees with",
        false => "differs from",
    };
    format!(
        "At keep {keep} our result {verdict} the paper's: compared with the upper-left triangle, the best other triangle \
         ({triangle}) scores {:+.1} points, and the best rectangle ({rectangle}), which the paper does not try, {:+.1}.",
        of_triangle - published,
        of_rectangle - published
    )
}
