//! One build with all kinds of baselines: what formats and files cost, and how accurate a net is on them.

use crate::training;
use anyhow::Context;
use imgcalc_bench::{Bench, Table};
use imgcalc_planning::explore::Baseline;
use imgcalc_shared::profile::InferenceTime;
use imgcalc_tests::builds::Builds;
use serde::Deserialize;

/// Formats are compared with these files.
const JPEG: &str = "jpeg-75";
const GUEGUEN: &str = "jpeg-dct-75";
const XU: &str = "jpeg-dct-75-top24";
const QUALITIES: [u8; 6] = [0, 10, 25, 50, 75, 100];
const FILES: [&str; 13] = [
    "jpeg-scaled-75/2",
    "jpeg-scaled-75/4",
    GUEGUEN,
    XU,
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
/// A part of the published space with 42 formats, because every format is profiled.
const SPACE: &str = "[space]\npreset = \"sigmod24\"\nsamplings = [\"1x1\", \"4x4\"]\nblocks = [8, 16]\n\
                     keeps = { list = [2, 4, 8, 16] }";

/// A way to store images, with the fields that `imgcalc explore --json` prints for a format.
#[derive(Deserialize)]
struct Stored {
    #[serde(rename = "format")]
    name: String,
    measured: bool,
    bytes: f64,
    accuracy: Option<f64>,
    time_us: f64,
    time_us_p95: f64,
    latency_us: f64,
    energy_uj: Option<f64>,
    read_us: f64,
    decode_us: f64,
    transfer_us: f64,
    execute_us: f64,
}

struct Measured {
    baselines: Vec<Stored>,
    /// The formats that were trained, fastest first.
    formats: Vec<Stored>,
}

impl From<Baseline> for Stored {
    fn from(baseline: Baseline) -> Stored {
        let InferenceTime {
            read_us,
            decode_us,
            transfer_us,
            execute_us,
        } = baseline.parts;
        Stored {
            name: baseline.files.to_string(),
            measured: true,
            bytes: baseline.bytes,
            accuracy: baseline.accuracy,
            time_us: baseline.time_us,
            time_us_p95: baseline.time_us_p95,
            latency_us: baseline.latency_us,
            energy_uj: baseline.energy_uj,
            read_us,
            decode_us,
            transfer_us,
            execute_us,
        }
    }
}

impl Stored {
    /// Accuracy in percent; NaN if the training failed.
    fn points(&self) -> f64 {
        100.0 * self.accuracy.unwrap_or(f64::NAN)
    }

    /// Percentage of the time that passes before the net runs.
    fn before_net(&self) -> f64 {
        100.0 * (1.0 - self.execute_us / self.time_us)
    }
}

impl Measured {
    /// All baselines, and formats whose nets read coefficients, as in the papers.
    fn published(bench: &Bench, builds: &Builds) -> anyhow::Result<Measured> {
        let baselines = format!("files = {FILES:?}\njpeg_qualities = {QUALITIES:?}\njpeg_divisors = [1, 2]");
        Measured::of(bench, builds, "coefficients", &baselines)
    }

    fn of(bench: &Bench, builds: &Builds, input: &str, baselines: &str) -> anyhow::Result<Measured> {
        let text = format!(
            "{SPACE}\n{}strategy = \"scratch\"\ninput = \"{input}\"\n\
             [buckets]\ncount = 8\nsampled = {}\nformats_per_bucket = {}\n[baselines]\n{baselines}\n",
            training(bench),
            bench.quick_or(3, 6),
            bench.quick_or(1, 3),
        );
        let build = builds.run(input, &text)?;
        let baselines: Vec<Baseline> = builds.json(&["explore", &build, "--baselines", "--json"])?;
        let mut formats: Vec<Stored> = builds.json(&["explore", &build, "--all", "--json"])?;
        formats.retain(|format| format.measured);
        formats.sort_by(|a, b| a.time_us.total_cmp(&b.time_us));
        Ok(Measured {
            baselines: baselines.into_iter().map(Stored::from).collect(),
            formats,
        })
    }

    fn baseline(&self, name: &str) -> anyhow::Result<&Stored> {
        let found = self.baselines.iter().find(|one| one.name == name);
        found.with_context(|| format!("{name} could not be measured; see the build log for the reason"))
    }
}

fn table<'a>(title: &str, jpeg: &Stored, rows: impl IntoIterator<Item = &'a Stored>) -> Table {
    let head = [
        "accuracy, %",
        "time, µs",
        "bytes",
        "JPEG's time ÷ this",
        "JPEG's bytes ÷ this",
    ];
    let mut table = Table::new(title, head);
    for one in rows {
        let ratios = [jpeg.time_us / one.time_us, jpeg.bytes / one.bytes];
        table.figures(
            &one.name,
            &[one.points(), one.time_us, one.bytes, ratios[0], ratios[1]],
        );
    }
    table
}

pub fn run(bench: &Bench, builds: &Builds) -> anyhow::Result<Vec<Table>> {
    let all = Measured::published(bench, builds)?;
    let jpeg = all.baseline(JPEG)?;
    let pictures = Measured::of(bench, builds, "picture", &format!("files = [{JPEG:?}]"))?;
    let own_jpeg = pictures.baseline(JPEG)?;
    let (listed, swept): (Vec<&Stored>, Vec<&Stored>) = all
        .baselines
        .iter()
        .partition(|one| FILES.contains(&one.name.as_str()));
    Ok(vec![
        table(
            "Formats whose nets read coefficients, each trained for as long as the baselines",
            jpeg,
            &all.formats,
        ),
        table(
            "The same with `input = \"picture\"`",
            own_jpeg,
            std::iter::once(own_jpeg).chain(&pictures.formats),
        ),
        table(
            "JPEG from quality 0 to 100, at full and at half size",
            jpeg,
            swept,
        ),
        table("Other baselines", jpeg, listed),
    ])
}

pub fn components(bench: &Bench, builds: &Builds) -> anyhow::Result<Vec<Table>> {
    let all = Measured::published(bench, builds)?;
    let title = "Microseconds per image in batches, and for a single image";
    let head = [
        "read",
        "decode",
        "transfer",
        "execute",
        "before the net runs, %",
        "median",
        "p95",
        "single image",
        "energy, µJ",
    ];
    let mut table = Table::new(title, head);
    for one in all.baselines.iter().chain(&all.formats) {
        let figures = [
            one.read_us,
            one.decode_us,
            one.transfer_us,
            one.execute_us,
            one.before_net(),
            one.time_us,
            one.time_us_p95,
            one.latency_us,
            one.energy_uj.unwrap_or(f64::NAN),
        ];
        table.figures(&one.name, &figures);
    }
    Ok(vec![table])
}
