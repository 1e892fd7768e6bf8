//! Compares the formats that the design, the chain and the embedding find with those that brute force finds.
//!
//! All 36 formats of a small space are trained from scratch; their mean accuracy over the seeds, on test
//! images, is the ground truth. For each of 12 time budgets, a search chooses a format. Its regret is how far its
//! accuracy falls short of the best format within the budget. The same is done for 12 budgets of bytes.
//! Costs are in epochs over full-size images, so an epoch on
//! a format counts in proportion to the size of its planes. Profiles, which every search needs, are not counted.
//! The design learns no tables here, because brute force does not know them.

use crate::SEEDS;
use crate::builds::{self, Candidate, Found};
use crate::measures::{BUDGETS, Run, ordered, regrets, tau};
use imgcalc_bench::{Bench, Table};
use imgcalc_shared::format::{Format, Size};
use imgcalc_tests::builds::Builds;

const SIZE: Size = Size::square(32);
const BRUTE: &str = "epochs = 8\ntest_images = 3000\nstrategy = \"scratch\"\n[buckets]\ncount = 1\nsampled = 1\nformats_per_bucket = 1000";
const CHAIN: &str = "epochs = 8\ntest_images = 3000\nepochs_transfer = 4\n[buckets]\ncount = 12\nsampled = 4\nformats_per_bucket = 2";
const DESIGN: &str =
    "epochs = 40\n[design]\nblock = 8\nsizes = [100]\nfactors = []\nrivals = false\ncalibration = 256";
/// It trains no net with labels.
const EMBEDDING: &str = "epochs = 8\n[buckets]\ncount = 12\n[embedding]\nverify = false\n";
/// For the larger images. Its embedding shrinks with it.
const CHEAP_NET: &str = "[net]\nname = \"plain\"\nwidth = 8";
const CHEAP_EMBEDDING: &str = "steps = 100\nbatch_size = 64\nwidth = 8\nprobes = 128";

/// The results of brute force.
struct Truth {
    /// In order of time.
    formats: Vec<Format>,
    /// Mean test accuracy over seeds, in points.
    accuracy: Vec<f64>,
    /// Positions of the formats, in order of bytes.
    by_bytes: Vec<usize>,
}

pub fn run(bench: &Bench) -> anyhow::Result<Vec<Table>> {
    let larger = Builds::prepare(&bench.folder, &crate::folder("PHOTOS")?, 96)?;
    Ok(vec![
        compare(
            bench,
            &crate::prepare(bench)?,
            "Fashion-MNIST at 32 pixels",
            "",
            "steps = 300",
        )?,
        compare(
            bench,
            &larger,
            "The images in `PHOTOS`, at 96 pixels",
            CHEAP_NET,
            CHEAP_EMBEDDING,
        )?,
    ])
}

/// A row for each method. `net` and `embedding` are parts of the specs.
fn compare(
    bench: &Bench,
    builds: &Builds,
    images: &str,
    net: &str,
    embedding: &str,
) -> anyhow::Result<Table> {
    let seeds = bench.quick_or(&SEEDS[..1], &SEEDS);
    let each = |name: &str, head: &str, rest: &str| -> anyhow::Result<Vec<Found>> {
        // With the seeds of the truth, a search would share its luck.
        let offset = if rest == BRUTE { 0 } else { 10 };
        seeds
            .iter()
            .map(|&seed| builds::small(builds, name, seed + offset, &format!("{head}\n{net}"), rest))
            .collect()
    };
    let brute = each("brute", "", BRUTE)?;
    let truth = Truth::of(&brute);
    let title = format!(
        "{images}: regret in points, over {} seeds and {BUDGETS} budgets",
        seeds.len()
    );
    let head = [
        "regret, budgets of time",
        "for each seed",
        "regret, budgets of bytes",
        "tau",
        "pairs > 2 points apart that are in order, %",
        "cost, epochs",
    ];
    let mut table = Table::new(title, head);
    let mut row = |name: &str, runs: &[Found], cost: fn(&Found) -> f64| {
        let estimate = |found: &Found, format: Format| {
            let is_ranked = found
                .embedding
                .iter()
                .all(|walk| walk.steps.iter().any(|step| step.format == format));
            let place = found.candidates.iter().position(|one| one.format == format)?;
            is_ranked.then_some(-(place as f64))
        };
        let values = runs.iter().map(|found| {
            truth
                .formats
                .iter()
                .map(|&format| estimate(found, format))
                .collect()
        });
        let cost = runs.iter().map(cost).sum::<f64>() / runs.len() as f64;
        table.row(name, truth.cells(values.collect(), cost));
    };
    if net.is_empty() {
        row(
            "design",
            &each("design", "method = \"design\"", DESIGN)?,
            |found| found.planned_cost,
        );
    }
    row(
        "embedding, without labels",
        &each(
            "embedding",
            "method = \"embedding\"",
            &format!("{EMBEDDING}{embedding}"),
        )?,
        |found| found.planned_cost,
    );
    row("chain", &each("chain", "", CHAIN)?, trained_cost);
    row(
        "brute force with one seed, by validation accuracy",
        &brute,
        trained_cost,
    );
    let denser = |format: &Format| {
        truth
            .formats
            .iter()
            .filter(|other| format.density_order(**other).is_lt())
            .count()
    };
    let densest = truth
        .formats
        .iter()
        .map(|format| Some(denser(format) as f64))
        .collect();
    table.row("densest within the budget", truth.cells(vec![densest], 0.0));
    Ok(table)
}

impl Truth {
    /// Leaves out formats whose training failed with any seed.
    fn of(brute: &[Found]) -> Truth {
        let mut candidates = brute[0].candidates.clone();
        candidates.sort_by(|a, b| a.time_us.total_cmp(&b.time_us).then(a.format.cmp(&b.format)));
        let tested = |found: &Found, format: Format| {
            let training = found.trained.iter().find(|training| training.format == format)?;
            Some(100.0 * training.test_accuracy)
        };
        let known = candidates.iter().filter_map(|candidate| {
            let format = candidate.format;
            let sum: Option<f64> = brute.iter().map(|found| tested(found, format)).sum();
            Some((candidate, sum? / brute.len() as f64))
        });
        let (known, accuracy): (Vec<&Candidate>, _) = known.unzip();
        let mut by_bytes = Vec::from_iter(0..known.len());
        by_bytes.sort_by(|&a, &b| known[a].bytes.total_cmp(&known[b].bytes));
        let formats = known.iter().map(|candidate| candidate.format).collect();
        Truth {
            formats,
            accuracy,
            by_bytes,
        }
    }

    /// The row of a method that gives the formats these values in each of its runs, and chooses the highest.
    fn cells(&self, runs: Vec<Vec<Option<f64>>>, cost: f64) -> [String; 6] {
        let mean = |all: &[f64]| all.iter().sum::<f64>() / all.len() as f64;
        let lost = Vec::from_iter(runs.iter().map(|values| mean(&regrets(&self.accuracy, values))));
        let lost_by_bytes = |values: &Vec<Option<f64>>| {
            let (truth, values): (Vec<_>, Vec<_>) = self
                .by_bytes
                .iter()
                .map(|&at| (self.accuracy[at], values[at]))
                .unzip();
            mean(&regrets(&truth, &values))
        };
        let by_bytes = mean(&Vec::from_iter(runs.iter().map(lost_by_bytes)));
        let pairs = |values: &Vec<Option<f64>>| {
            let both = self
                .accuracy
                .iter()
                .zip(values)
                .filter_map(|(truth, value)| Some((*truth, (*value)?)));
            100.0 * ordered(&Vec::from_iter(both))
        };
        let in_order = mean(&Vec::from_iter(runs.iter().map(pairs)));
        let runs = Vec::from_iter(runs.into_iter().map(|scores| Run {
            scores,
            truth: self.accuracy.clone(),
        }));
        [
            format!("{:.2}", mean(&lost)),
            Vec::from_iter(lost.iter().map(|lost| format!("{lost:.2}"))).join(", "),
            format!("{by_bytes:.2}"),
            format!("{:.2}", tau(&runs)),
            format!("{in_order:.1}"),
            format!("{cost:.2}"),
        ]
    }
}

/// The cost of the trainings that really ran. Which those are depends on measured times.
fn trained_cost(found: &Found) -> f64 {
    let costs = found
        .trained
        .iter()
        .map(|training| training.curve.len() as f64 * training.format.area_share(SIZE));
    let control = found
        .control
        .map(|control| found.trained[0].curve.len() as f64 * control.format.area_share(SIZE));
    costs.chain(control).sum()
}
