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
use imgcalc_codec::{Picture, encoded};
use imgcalc_data::{Base, dataset};
use imgcalc_shared::format::{Format, Size};
use imgcalc_tests::builds::Builds;

const SIZE: Size = Size::square(32);
const BRUTE: &str = "epochs = 8\ntest_images = 3000\nstrategy = \"scratch\"\n[buckets]\ncount = 1\nsampled = 1\nformats_per_bucket = 1000";
const CHAIN: &str = "epochs = 8\ntest_images = 3000\nepochs_transfer = 4\n[buckets]\ncount = 12\nsampled = 4\nformats_per_bucket = 2";
const DESIGN: &str =
    "epochs = 40\n[design]\nblock = 8\nsizes = [100]\nfactors = []\nrivals = false\ncalibration = 256";
/// It trains no net with labels.
const EMBEDDING: &str = "epochs = 8\n[buckets]\ncount = 12\n[embedding]\nverify = false\n";
/// For the larger images, and for the rules for bytes. Its embedding shrinks with it.
const CHEAP_NET: &str = "[net]\nname = \"plain\"\nwidth = 8";
const CHEAP_EMBEDDING: &str = "steps = 100\nbatch_size = 64\nwidth = 8\nprobes = 128";
/// Number of images on which the squared error is measured.
const ERROR_IMAGES: u32 = 128;

/// What a method makes of each format of the [`Truth`]. It chooses the highest value.
type Values = Vec<Option<f64>>;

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
    let each =
        |name: &str, head: &str, rest: &str| with_seeds(builds, seeds, name, &format!("{head}\n{net}"), rest);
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
        let by_bytes = truth.mean_regret_for_bytes(runs, merit_for_bytes);
        table.row(name, truth.cells(values.collect(), by_bytes, cost));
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
    for (name, values) in truth.free_rules(builds)? {
        let by_bytes = truth.regret_for_bytes(&values);
        table.row(name, truth.cells(vec![values], by_bytes, 0.0));
    }
    Ok(table)
}

/// Compares the rules that answer a budget of bytes without labels.
pub fn run_bytes(bench: &Bench) -> anyhow::Result<Vec<Table>> {
    let seeds = bench.quick_or(&SEEDS[..1], &SEEDS[..2]);
    let photos = Builds::prepare(&bench.folder, &crate::folder("PHOTOS")?, SIZE.height)?;
    let on_fashion = regrets_for_bytes(&crate::prepare(bench)?, seeds)?;
    let on_photos = regrets_for_bytes(&photos, seeds)?;
    let title = format!(
        "A `plain` net of width 8 at 32 pixels: regret in points, over {} seeds and {BUDGETS} budgets of bytes",
        seeds.len()
    );
    let mut table = Table::new(title, ["Fashion-MNIST", "the images in `PHOTOS`"]);
    for ((rule, first), (_, second)) in on_fashion.into_iter().zip(on_photos) {
        table.row(rule, [format!("{first:.2}"), format!("{second:.2}")]);
    }
    Ok(vec![table])
}

fn regrets_for_bytes(builds: &Builds, seeds: &[u64]) -> anyhow::Result<Vec<(&'static str, f64)>> {
    let truth = Truth::of(&with_seeds(builds, seeds, "brute", CHEAP_NET, BRUTE)?);
    let head = format!("method = \"embedding\"\n{CHEAP_NET}");
    let rest = format!("{EMBEDDING}{CHEAP_EMBEDDING}");
    let runs = with_seeds(builds, seeds, "embedding", &head, &rest)?;
    let cosine = |found: &Found, format: Format| {
        let cosines = &found.embedding.as_ref()?.to_densest;
        Some(cosines.iter().find(|(other, _)| *other == format)?.1)
    };
    let mut rows = vec![
        (
            "the answer of an embedding",
            truth.mean_regret_for_bytes(&runs, merit_for_bytes),
        ),
        (
            "highest cosine to the densest",
            truth.mean_regret_for_bytes(&runs, cosine),
        ),
    ];
    rows.extend(
        truth
            .free_rules(builds)?
            .map(|(name, values)| (name, truth.regret_for_bytes(&values))),
    );
    Ok(rows)
}

/// Runs [`builds::small`] with each seed.
fn with_seeds(
    builds: &Builds,
    seeds: &[u64],
    name: &str,
    head: &str,
    rest: &str,
) -> anyhow::Result<Vec<Found>> {
    // With the seeds of the truth, a search would share its luck.
    let offset = if rest == BRUTE { 0 } else { 10 };
    seeds
        .iter()
        .map(|&seed| builds::small(builds, name, seed + offset, head, rest))
        .collect()
}

/// Higher for a format that the build prefers under a budget of bytes.
fn merit_for_bytes(found: &Found, format: Format) -> Option<f64> {
    let place = found
        .for_bytes
        .iter()
        .position(|candidate| candidate.format == format)?;
    Some(-(place as f64))
}

/// The sum of the squared differences between the pictures and what the format keeps of them.
fn squared_error(pictures: &[Picture], format: Format) -> anyhow::Result<f64> {
    let mut sum = 0.0;
    for picture in pictures {
        let decoded = encoded::decode_picture(&encoded::encode(picture, format)?)?;
        let pairs = picture.samples.iter().zip(decoded.samples);
        sum += pairs
            .map(|(before, after)| f64::from(before.abs_diff(after)).powi(2))
            .sum::<f64>();
    }
    Ok(sum)
}

fn mean(values: &[f64]) -> f64 {
    values.iter().sum::<f64>() / values.len() as f64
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

    /// The rules that need no training.
    fn free_rules(&self, builds: &Builds) -> anyhow::Result<[(&'static str, Values); 3]> {
        let (folder, name) = builds.dataset();
        let base = Base::open_existing(&folder.display().to_string())?;
        let manifest = dataset::load_by_name(&base, name)?;
        let pictures = dataset::load_pictures(&base, &manifest, 0..manifest.splits.train.min(ERROR_IMAGES))?;
        let mut least_error = Vec::new();
        let mut most_bytes = Vec::new();
        let mut densest = Vec::new();
        for (at, &format) in self.formats.iter().enumerate() {
            least_error.push(Some(-squared_error(&pictures, format)?));
            most_bytes.push(
                self.by_bytes
                    .iter()
                    .position(|&other| other == at)
                    .map(|place| place as f64),
            );
            let sparser = self
                .formats
                .iter()
                .filter(|other| format.density_order(**other).is_lt());
            densest.push(Some(sparser.count() as f64));
        }
        Ok([
            ("least squared error of the pixels", least_error),
            ("most bytes within the budget", most_bytes),
            ("densest within the budget", densest),
        ])
    }

    fn regret_for_bytes(&self, values: &Values) -> f64 {
        let pairs = self.by_bytes.iter().map(|&at| (self.accuracy[at], values[at]));
        let (truth, values): (Vec<_>, Vec<_>) = pairs.unzip();
        mean(&regrets(&truth, &values))
    }

    fn mean_regret_for_bytes(&self, runs: &[Found], value: fn(&Found, Format) -> Option<f64>) -> f64 {
        let regret =
            |found| self.regret_for_bytes(&self.formats.iter().map(|&format| value(found, format)).collect());
        mean(&Vec::from_iter(runs.iter().map(regret)))
    }

    /// The row of a method that gives the formats these values in each of its runs, and chooses the highest.
    fn cells(&self, runs: Vec<Values>, by_bytes: f64, cost: f64) -> [String; 6] {
        let lost = Vec::from_iter(runs.iter().map(|values| mean(&regrets(&self.accuracy, values))));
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
