//! `make bench-loader`: `imgcalc.Loader` compared with ImageFolder, WebDataset, LitData and DALI on the CPU.
//!
//! - `folder`: from local files, which are in the kernel's cache.
//! - `store`: from an S3 server on the loopback interface that delays every response. It shares the machine's
//!   cores, but its CPU time is not counted. ImageFolder cannot read from it.
//!
//! Each loader delivers shuffled batches of 64 images in two forms. *Pictures* are normalised floats. *For a GPU*
//! means pixels as bytes for the rivals, and `Loader.compact` for ours. The rivals read JPEG files that already
//! have the size of the pictures; `python/loaders.py` has their settings.
//!
//! Each measurement has its own process, limited to one or two cores. Its clock starts shortly after the first
//! batch, so what a loader has downloaded by then is free. Later epochs download everything again.
//!
//! `PHOTOS='folder …'` names the datasets: folders of class folders, or folders with such a folder `train`. Without
//! it, crops of the usual photographs are used. `ROUNDS=n` makes measurements and epochs n times as long, so that
//! the delay at the start of an epoch matters less. `QUICK=1` uses fewer images, the first dataset, and one core.

use anyhow::Context;
use imgcalc_bench::{Bench, Cut, Figures, Peer, Section, Table, number, number_in, root, setting, short};
use imgcalc_tests::programs;
use serde_json::{Value, json};
use std::path::PathBuf;

const SECTIONS: [Section<Loaders>; 2] = [
    ("folder", |bench, loaders| loaders.compare(bench, false)),
    ("store", |bench, loaders| loaders.compare(bench, true)),
];

const LOADERS: [&str; 5] = ["ours", "ImageFolder", "WebDataset", "LitData", "DALI"];
const PEERS: [&str; 6] = [
    "torchvision",
    "webdataset",
    "litdata",
    "nvidia-dali-cuda120",
    "simplejpeg",
    "opencv-python-headless",
];
const SIZES: [u32; 2] = [112, 224];
/// Seconds that the S3 server waits before a response.
const DELAY: f64 = 0.1;
/// Seconds of one measurement. With two datasets there are over 700, which take about 25 minutes.
const FOLDER_SECONDS: f64 = 0.5;
const STORE_SECONDS: f64 = 0.8;
/// The figures for a folder on one core are the medians of this many measurements. A shared core can be a third slower for seconds.
const REPEATS: usize = 7;
/// Ours decodes thousands of images ahead, which would distort a short measurement.
const OURS_LONGER: f64 = 4.0;

/// What both sections share.
struct Loaders {
    peers: Peer,
    datasets: Vec<String>,
    /// Bytes per image.
    sizes: Table,
    rounds: u32,
}

/// A row's name, and the answer for each of [`LOADERS`]; null if it was not measured.
type Row = (String, Vec<Value>);

fn main() -> anyhow::Result<()> {
    imgcalc_bench::run(file!(), &SECTIONS, prepare)
}

fn prepare(bench: &mut Bench) -> anyhow::Result<Loaders> {
    let packages = ["python-release", "loaders", "pytorch"];
    let mut peers = Peer::start("tests/benches/loader/python/serve.py", &packages)?;
    let formats = peers.ask(&json!({"do": "start", "folder": bench.folder, "delay": DELAY}))?;
    let mut sources = sources(bench)?;
    sources.truncate(bench.quick_or(1, usize::MAX));
    let rounds: u32 = number("ROUNDS", 1)?;
    let images = rounds * bench.quick_or(4096, 8192);
    let mut sizes = Table::new("Bytes per image", ["ours", "JPEG 75", "distinct images"]);
    let mut datasets = Vec::new();
    for source in sources {
        let name = source.file_name().context("PHOTOS must name folders")?;
        let dataset = name.to_string_lossy().into_owned();
        bench.progress(&format!("storing {dataset}"));
        let program = programs::program("imgcalc");
        let stored = peers.ask(&json!({
            "do": "store", "source": source, "dataset": dataset, "images": images, "program": program,
        }))?;
        for size in SIZES {
            let format = formats[size.to_string()].as_str().unwrap_or("?");
            let fields = [format!("ours {size}"), format!("JPEG {size}"), "distinct".into()];
            let figures = fields.map(|field| figure(&stored, &field));
            sizes.figures(format!("{dataset} {size}, `{format}`"), &figures);
        }
        datasets.push(dataset);
    }
    let versions = peers.versions(&PEERS)?;
    bench.note(&format!(
        "Each dataset is repeated or cut to {images} images; shards and chunks hold them 2 or 4 times. \
         Peers: {versions}."
    ));
    Ok(Loaders {
        peers,
        datasets,
        sizes,
        rounds,
    })
}

/// The folders of the datasets.
fn sources(bench: &mut Bench) -> anyhow::Result<Vec<PathBuf>> {
    if let Some(folders) = setting("PHOTOS") {
        let found = |folder: &str| {
            let path = root().join(folder).canonicalize();
            path.with_context(|| format!("PHOTOS: cannot find {folder}"))
        };
        return folders.split_whitespace().map(found).collect();
    }
    let cut = Cut {
        side: 224,
        shorter: 1024,
        count: 1024,
        classes: 2,
        qualities: &[96],
    };
    // In another process, because measurements would inherit the state of its allocator.
    Peer::start("tests/benches/loader/python/cut.py", &["pytorch"])?.photos(bench, &cut)?;
    Ok(vec![bench.folder.join("jpeg96")])
}

impl Loaders {
    fn compare(&mut self, bench: &Bench, store: bool) -> anyhow::Result<Vec<Table>> {
        let mut tables = vec![self.sizes.clone()];
        let one = self.rows(bench, store, 1)?;
        tables.push(rates("Images per second on one core", &one, "wall"));
        tables.push(rates("Images per CPU second on one core", &one, "cpu"));
        let mut all = vec![("one core", one)];
        if !bench.quick {
            let two = self.rows(bench, store, 2)?;
            tables.push(rates("Images per second on two cores", &two, "wall"));
            all.push(("two cores", two));
        }
        let title = "Peak memory in MiB, the most in any case: the PSS that a loader's processes add to Python with \
                     all libraries imported, plus what each has freed since its highest RSS";
        let mut memory = Table::new(title, LOADERS);
        let mut details = Table::new("Details; medians of all cases", LOADERS);
        for (cores, rows) in &all {
            for size in SIZES {
                for form in [form(true), form(false)] {
                    let is_it = |row: &&Row| row.0.contains(&format!(" {size}, {form}"));
                    let figures = by_loader(rows.iter().filter(is_it), "memory");
                    let most = |name: &str| figures.get(name).iter().copied().fold(f64::NAN, f64::max);
                    memory.figures(format!("{size}, {form}, {cores}"), &LOADERS.map(most));
                }
            }
            let fields = [
                ("workers", "threads or worker processes"),
                ("first", "seconds to the first batch"),
                ("fetched", "bytes downloaded per delivered image"),
            ];
            for (field, what) in fields
                .into_iter()
                .filter(|(field, _)| store || *field != "fetched")
            {
                let figures = by_loader(rows.iter(), field);
                let medians = LOADERS.map(|name| figures.median(name));
                details.figures(format!("{what}, {cores}"), &medians);
            }
        }
        tables.extend([memory, details]);
        Ok(tables)
    }

    /// Measures every case. The loaders take turns, so that a slow minute of the machine affects them all.
    fn rows(&mut self, bench: &Bench, store: bool, cores: u32) -> anyhow::Result<Vec<Row>> {
        let seconds = f64::from(self.rounds) * if store { STORE_SECONDS } else { FOLDER_SECONDS };
        let repeats = if store || cores > 1 || bench.quick {
            1
        } else {
            REPEATS
        };
        let mut rows: Vec<Row> = Vec::new();
        for dataset in &self.datasets {
            for size in SIZES {
                bench.progress(&format!("{dataset} {size}, cores: {cores}"));
                for (pictures, augment) in [(true, false), (true, true), (false, false), (false, true)] {
                    let mut answers = LOADERS.map(|_| Vec::new());
                    for _ in 0..repeats {
                        for (loader, answers) in LOADERS.into_iter().zip(&mut answers) {
                            // DALI waits for each file of a store in turn, whatever the case, so once is enough.
                            let is_known = loader == "DALI" && !rows.is_empty();
                            if store && (loader == "ImageFolder" || is_known) {
                                continue;
                            }
                            let seconds = seconds * if loader == "ours" { OURS_LONGER } else { 1.0 };
                            answers.push(self.peers.ask(&json!({
                                "do": "measure", "loader": loader, "dataset": dataset, "size": size, "augment": augment,
                                "pictures": pictures, "store": store, "cores": cores, "seconds": seconds,
                            }))?);
                        }
                    }
                    let changes = if augment { ", crop and flip" } else { "" };
                    rows.push((
                        format!("{dataset} {size}, {}{changes}", form(pictures)),
                        answers.map(median).into(),
                    ));
                }
            }
        }
        Ok(rows)
    }
}

/// The answer with the median rate; null if there is none.
fn median(mut answers: Vec<Value>) -> Value {
    answers.sort_by(|a, b| figure(a, "wall").total_cmp(&figure(b, "wall")));
    answers.get(answers.len() / 2).cloned().unwrap_or_default()
}

fn form(pictures: bool) -> &'static str {
    if pictures { "pictures" } else { "for a GPU" }
}

/// The number in this field; NaN if there is none.
fn figure(answer: &Value, field: &str) -> f64 {
    number_in(answer, field).unwrap_or(f64::NAN)
}

/// One field of all answers in these rows.
fn by_loader<'a>(rows: impl Iterator<Item = &'a Row>, field: &str) -> Figures {
    let mut figures = Figures::default();
    for (_, answers) in rows {
        for (loader, answer) in LOADERS.iter().zip(answers) {
            if let Some(figure) = answer[field].as_f64() {
                figures.push(loader, figure);
            }
        }
    }
    figures
}

fn rates(title: &str, rows: &[Row], field: &str) -> Table {
    let mut table = Table::new(title, LOADERS.into_iter().chain(["ours ÷ best rival"]));
    for (name, answers) in rows {
        let rates = Vec::from_iter(answers.iter().map(|answer| figure(answer, field)));
        let best = rates[1..].iter().copied().fold(f64::NAN, f64::max);
        let lead = rates[0] / best;
        table.row(name, rates.into_iter().chain([lead]).map(short));
    }
    table
}
