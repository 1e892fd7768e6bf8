//! One build with all baselines: what formats and files cost, and how accurate a net is on them.

use crate::training;
use anyhow::Context;
use imgcalc_bench::{Bench, Table, short};
use imgcalc_tests::builds::Builds;
use serde::Deserialize;

/// The largest loss of accuracy, in points, that counts as small.
const LITTLE: f64 = 1.0;
/// Formats are compared with these files.
const JPEG: &str = "jpeg-75";
const BASELINES: [&str; 16] = [
    JPEG,
    "jpeg-96",
    "jpeg-25",
    "jpeg-75/2",
    "jpeg-scaled-75/2",
    "jpeg-scaled-75/4",
    "jpeg-dct-75",
    "webp-75",
    "webp-75/2",
    "tfrecord-75",
    "tfrecord-75/2",
    "png",
    "jxl",
    "npz",
    "raw",
    "gzip",
];

#[derive(Deserialize)]
struct Answer {
    recommendations: Vec<Recommendation>,
    baselines: Vec<Baseline>,
}

#[derive(Deserialize)]
struct Recommendation {
    recommended: Option<Recommended>,
}

#[derive(Deserialize)]
struct Recommended {
    format: String,
    bytes: f64,
    accuracy: Option<f64>,
    #[serde(flatten)]
    parts: Parts,
}

#[derive(Deserialize)]
struct Baseline {
    files: String,
    bytes: f64,
    accuracy: Option<f64>,
    parts: Parts,
}

/// Microseconds per image.
#[derive(Clone, Copy, Deserialize)]
struct Parts {
    read_us: f64,
    decode_us: f64,
    transfer_us: f64,
    execute_us: f64,
}

/// A way to store images.
struct Stored {
    name: String,
    is_format: bool,
    bytes: f64,
    /// In percent; NaN if the training failed.
    accuracy: f64,
    parts: Parts,
}

impl Parts {
    fn sum(self) -> f64 {
        self.read_us + self.decode_us + self.transfer_us + self.execute_us
    }
}

/// The baselines, then the formats that the build recommends for its budgets, without duplicates.
fn stored(bench: &Bench, builds: &Builds) -> anyhow::Result<Vec<Stored>> {
    let text = format!(
        "[space]\npreset = \"sigmod24\"\n{}\n[buckets]\ncount = 16\nsampled = {}\nformats_per_bucket = {}\n\
         [profile]\nbaselines = {BASELINES:?}\n",
        training(bench, bench.quick_or(4, 12)),
        bench.quick_or(3, 7),
        bench.quick_or(1, 3),
    );
    let answer: Answer = builds.answer("tradeoffs", &text)?;
    let percent = |accuracy: Option<f64>| 100.0 * accuracy.unwrap_or(f64::NAN);
    let baselines = answer.baselines.into_iter().map(|baseline| Stored {
        name: baseline.files,
        is_format: false,
        bytes: baseline.bytes,
        accuracy: percent(baseline.accuracy),
        parts: baseline.parts,
    });
    let formats = answer.recommendations.into_iter();
    let formats = formats.filter_map(|one| one.recommended).map(|found| Stored {
        name: found.format,
        is_format: true,
        bytes: found.bytes,
        accuracy: percent(found.accuracy),
        parts: found.parts,
    });
    let mut all: Vec<Stored> = Vec::new();
    for one in baselines.chain(formats) {
        if all.iter().all(|known| known.name != one.name) {
            all.push(one);
        }
    }
    Ok(all)
}

fn reference(all: &[Stored]) -> anyhow::Result<&Stored> {
    let jpeg = all.iter().find(|one| one.name == JPEG);
    jpeg.context("JPEG files could not be measured; see the build log for the reason")
}

pub fn run(bench: &Bench, builds: &mut Builds) -> anyhow::Result<Vec<Table>> {
    let all = stored(bench, builds)?;
    let jpeg = reference(&all)?;
    let as_good = all
        .iter()
        .filter(|one| one.is_format && one.accuracy >= jpeg.accuracy - LITTLE);
    let most = |ratio: &dyn Fn(&Stored) -> f64| as_good.clone().map(ratio).fold(f64::NAN, f64::max);
    let title = format!(
        "Compared with JPEG, the papers report up to 14.2 times less time and 8.2 times fewer bytes with little or no loss of \
         accuracy. Here the factors are {} and {}, with a loss of at most {LITTLE} point. The images are smaller than those \
         in the papers, so tables and headers are a large part of a JPEG file, and the net runs on processor cores \
         instead of a GPU, so it takes a larger share of the time.",
        short(most(&|one| jpeg.parts.sum() / one.parts.sum())),
        short(most(&|one| jpeg.bytes / one.bytes)),
    );
    let head = [
        "accuracy, %",
        "time, µs",
        "bytes",
        "JPEG's time ÷ this",
        "JPEG's bytes ÷ this",
    ];
    let mut table = Table::new(title, head);
    for one in &all {
        let time = one.parts.sum();
        let ratios = [jpeg.parts.sum() / time, jpeg.bytes / one.bytes];
        table.figures(&one.name, &[one.accuracy, time, one.bytes, ratios[0], ratios[1]]);
    }
    Ok(vec![table])
}

pub fn components(bench: &Bench, builds: &mut Builds) -> anyhow::Result<Vec<Table>> {
    let all = stored(bench, builds)?;
    let before = |parts: Parts| 100.0 * (1.0 - parts.execute_us / parts.sum());
    let title = format!(
        "Microseconds per image. In the papers, moving and decoding images dominates the time for JPEG files, because a GPU \
         runs the net. Here it takes {:.0} % of the time, on the cores that also run the net. Files are read from memory, \
         since the operating system caches them.",
        before(reference(&all)?.parts)
    );
    let head = ["read", "decode", "transfer", "execute", "before the net runs, %"];
    let mut table = Table::new(title, head);
    for Stored { name, parts, .. } in &all {
        let Parts {
            read_us,
            decode_us,
            transfer_us,
            execute_us,
        } = *parts;
        table.figures(
            name,
            &[read_us, decode_us, transfer_us, execute_us, before(*parts)],
        );
    }
    Ok(vec![table])
}
