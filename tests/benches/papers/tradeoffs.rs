//! One build with all kinds of baselines: what formats and files cost, and how accurate a net is on them.

use crate::training;
use anyhow::Context;
use imgcalc_bench::{Bench, Table, short};
use imgcalc_planning::explore::Baseline;
use imgcalc_shared::profile::InferenceTime;
use imgcalc_tests::builds::Builds;
use serde::Deserialize;

/// The largest loss of accuracy, in points, that counts as small.
const LITTLE: f64 = 1.0;
/// The largest savings in time and in bytes that the papers report, as factors.
const PUBLISHED: [f64; 2] = [14.2, 8.2];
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

    /// By what factors the fastest and the smallest format beat a baseline, among those that lose little accuracy. `None`
    /// if all lose more.
    fn savings(&self, baseline: &Stored) -> Option<[f64; 2]> {
        let as_good = self
            .formats
            .iter()
            .filter(|one| one.points() >= baseline.points() - LITTLE);
        let factors = as_good.map(|one| [baseline.time_us / one.time_us, baseline.bytes / one.bytes]);
        factors.reduce(|a, b| [a[0].max(b[0]), a[1].max(b[1])])
    }

    /// How the formats compare with a baseline, as a sentence.
    fn compared_with(&self, baseline: &Stored) -> String {
        let name = &baseline.name;
        let best = self.formats.iter().map(Stored::points).fold(f64::NAN, f64::max);
        match self.savings(baseline) {
            Some([time, bytes]) => format!(
                "Among the formats within {LITTLE} point of {name}, the fastest is {}× as fast, and the smallest takes 1/{} \
                 of the space.",
                short(time),
                short(bytes)
            ),
            None => format!(
                "No format is within {LITTLE} point of {name}: the best is {} points below it.",
                short(baseline.points() - best)
            ),
        }
    }
}

fn table<'a>(title: String, jpeg: &Stored, rows: impl IntoIterator<Item = &'a Stored>) -> Table {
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
    let (jpeg, worst) = (all.baseline(JPEG)?, all.baseline("jpeg-0")?);
    let pictures = Measured::of(bench, builds, "picture", &format!("files = [{JPEG:?}]"))?;
    let [time, bytes] = all.savings(jpeg).unwrap_or_default();
    let verdict = |ours: f64, theirs: f64| {
        if ours < theirs {
            "smaller"
        } else {
            "at least as large"
        }
    };
    let formats = format!(
        "The formats that were trained, each on its coefficients and for as long as the baselines. With little or no loss of accuracy, the papers report up to {} times less time and {} \
         times fewer bytes than with JPEG. {} Compared with theirs, our saving in time is {}, and our saving in space is {}. Here the net takes {:.0} % of \
         JPEG's time, and only a smaller input shortens that part. The papers' images have 256×256 pixels, so a net can do \
         without far more of their detail. On the other hand, headers count for more in small files: even at quality 0, a \
         file has {:.0} % of the bytes of {JPEG}.",
        PUBLISHED[0],
        PUBLISHED[1],
        all.compared_with(jpeg),
        verdict(time, PUBLISHED[0]),
        verdict(bytes, PUBLISHED[1]),
        100.0 - jpeg.before_net(),
        100.0 * worst.bytes / jpeg.bytes,
    );
    let own_jpeg = pictures.baseline(JPEG)?;
    let of_pictures = format!(
        "The same build with `input = \"picture\"`, which the papers do not have. With few images and no augmentation, \
         nets overfit more on the coefficients of dense formats than on their pictures. {}",
        pictures.compared_with(own_jpeg)
    );
    let sweep = format!(
        "JPEG from quality 0 to 100, at full and at half size, each with its own training. From quality 75 to 0, the accuracy \
         changes by {:+.1} points, the bytes by {:+.0} % and the time by {:+.0} %: the quality does not change the size of \
         the net's input. {}",
        worst.points() - jpeg.points(),
        100.0 * (worst.bytes / jpeg.bytes - 1.0),
        100.0 * (worst.time_us / jpeg.time_us - 1.0),
        all.compared_with(all.baseline("jpeg-75/2")?),
    );
    let (gueguen, xu) = (all.baseline(GUEGUEN)?, all.baseline(XU)?);
    let others = format!(
        "The other baselines. Gueguen et al. ({GUEGUEN}) and Xu et al. ({XU}) report about the accuracy of a net on pixels; here \
         they differ from {JPEG} by {:+.1} and {:+.1} points. Their nets overfit like ours on dense coefficients, and have one \
         position for each block of 8×8 pixels, which leaves few positions in small images. {} {}",
        gueguen.points() - jpeg.points(),
        xu.points() - jpeg.points(),
        all.compared_with(gueguen),
        all.compared_with(xu),
    );
    let (listed, swept): (Vec<&Stored>, Vec<&Stored>) = all
        .baselines
        .iter()
        .partition(|one| FILES.contains(&one.name.as_str()));
    Ok(vec![
        table(formats, jpeg, &all.formats),
        table(
            of_pictures,
            own_jpeg,
            std::iter::once(own_jpeg).chain(&pictures.formats),
        ),
        table(sweep, jpeg, swept),
        table(others, jpeg, listed),
    ])
}

pub fn components(bench: &Bench, builds: &Builds) -> anyhow::Result<Vec<Table>> {
    let all = Measured::published(bench, builds)?;
    let jpeg = all.baseline(JPEG)?;
    let title = format!(
        "Microseconds per image in batches, and for a single image. In the papers, reading, decoding and moving JPEG files take \
         most of the time. Here they take {:.0} %, {}. {}",
        jpeg.before_net(),
        match jpeg.before_net() < 50.0 {
            true =>
                "because the net runs on a CPU instead of a GPU, and the files come from the system's cache",
            false => "which agrees with them",
        },
        match jpeg.energy_uj {
            Some(_) => "Energy is per image, from the machine's own counters.",
            None => "Energy was not measured, because this machine's energy counters cannot be read.",
        },
    );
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
