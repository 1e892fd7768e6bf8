//! `make bench-loader`: `imgcalc.Loader` against JPEG, WebP and AVIF files that are as accurate.
//!
//! - `folder`: from local files, which are in the kernel's cache.
//! - `store`: from an S3 server on the loopback interface that delays every response.
//!
//! `SEARCHES='folder …'` names folders of `two_budgets.py run`, after `equal_files.py`. They give the images, the format and the qualities.
//! A kind of file that no quality makes as accurate gets the rate 0.
//!
//! Each measurement has its own process on one core, and takes shuffled batches of 64 pictures. Every loader is tried once on
//! both kinds of JPEG, and the fastest then competes. `ROUNDS=n` sets the number of measurements, and `QUICK=1` uses fewer images.

use anyhow::Context;
use imgcalc_bench::{Bench, Figures, Peer, Section, Table, number, number_in, root, setting, short};
use imgcalc_tests::programs;
use serde_json::{Value, json};

const SECTIONS: [Section<Loaders>; 2] = [
    ("folder", |bench, loaders| loaders.compare(bench, false)),
    ("store", |bench, loaders| loaders.compare(bench, true)),
];
/// The first two are those that read shards, as a store needs.
const LOADERS: [&str; 4] = ["LitData", "WebDataset", "ImageFolder", "DALI"];
const PEERS: [&str; 7] = [
    "torchvision",
    "webdataset",
    "litdata",
    "nvidia-dali-cuda120",
    "simplejpeg",
    "opencv-python-headless",
    "pillow",
];
/// Whether the pictures are floats, and whether they are augmented.
const CASES: [(&str, bool, bool); 4] = [
    ("floats", true, false),
    ("floats, crop and flip", true, true),
    ("8 bits", false, false),
    ("8 bits, crop and flip", false, true),
];
/// Seconds that the S3 server waits before a response, and of one measurement.
const DELAY: f64 = 0.1;
const SECONDS: f64 = 0.7;

struct Loaders {
    peers: Peer,
    datasets: Vec<String>,
    rounds: u32,
}

fn main() -> anyhow::Result<()> {
    imgcalc_bench::run(file!(), &SECTIONS, prepare)
}

fn prepare(bench: &mut Bench) -> anyhow::Result<Loaders> {
    let folders = setting("SEARCHES").context("give the folders of the searches as SEARCHES='folder …'")?;
    let mut peers = Peer::start(
        "tests/benches/loader/python/serve.py",
        &["python-release", "loaders", "pytorch"],
    )?;
    peers.ask(&json!({"do": "start", "folder": bench.folder, "delay": DELAY}))?;
    let images = bench.quick_or(4096, 8192);
    let mut datasets = Vec::new();
    for folder in folders.split_whitespace() {
        let file = root().join(folder).join("equal.json");
        let text = std::fs::read(&file)
            .with_context(|| format!("first write {} with tests/benches/equal_files.py", file.display()))?;
        let answer: Value = serde_json::from_slice(&text)?;
        let source = answer["source"]
            .as_str()
            .and_then(|source| source.rsplit('/').next());
        let dataset = source.context("a search lacks its source")?.to_owned();
        bench.progress(&format!("storing {dataset}"));
        peers.ask(&json!({"do": "store", "dataset": dataset, "answer": answer, "images": images, "program": programs::program("imgcalc")}))?;
        datasets.push(dataset);
    }
    bench.note(&format!(
        "Each dataset is repeated to {images} images. Peers: {}.",
        peers.versions(&PEERS)?
    ));
    Ok(Loaders {
        peers,
        datasets,
        rounds: number("ROUNDS", bench.quick_or(1, 5))?,
    })
}

impl Loaders {
    fn compare(&mut self, bench: &Bench, store: bool) -> anyhow::Result<Vec<Table>> {
        let heads = [
            "ours",
            "JPEG",
            "WebP",
            "AVIF",
            "ours ÷ JPEG",
            "ours ÷ AVIF",
            "MiB, ours",
            "MiB, JPEG",
            "fastest for JPEG",
        ];
        let mut table = Table::new("Pictures per second on one core, and peak memory", heads);
        for dataset in self.datasets.clone() {
            for (case, floats, augment) in CASES
                .into_iter()
                .filter(|&(_, floats, augment)| !store || floats && augment)
            {
                let name = format!("{dataset}, {case}");
                bench.progress(&name);
                let request = json!({"do": "measure", "dataset": dataset, "floats": floats, "augment": augment, "store": store, "seconds": SECONDS});
                table.row(
                    name,
                    self.row(request, &LOADERS[..if store { 2 } else { LOADERS.len() }])?,
                );
            }
        }
        Ok(vec![table])
    }

    /// The loaders take turns, so that a slow minute of the machine affects them all.
    fn row(&mut self, mut request: Value, loaders: &[&'static str]) -> anyhow::Result<Vec<String>> {
        let mut measure = |(loader, kind): (&str, &str)| {
            request["loader"] = loader.into();
            request["kind"] = kind.into();
            let answer = self.peers.ask(&request)?;
            anyhow::Ok([number_in(&answer, "wall")?, number_in(&answer, "memory")?])
        };
        let mut fastest = |loaders: &[&'static str], kinds: [&'static str; 2]| {
            let mut tried = Vec::new();
            for way in loaders
                .iter()
                .flat_map(|&loader| kinds.map(|kind| (loader, kind)))
            {
                tried.push((measure(way)?[0], way));
            }
            tried
                .into_iter()
                .max_by(|a, b| a.0.total_cmp(&b.0))
                .map(|(_, way)| way)
                .context("no loader was tried")
        };
        let jpeg = fastest(loaders, ["jpeg", "jpeg444"])?;
        let ways = [
            ("ours", "format"),
            jpeg,
            (LOADERS[0], "webp"),
            fastest(&LOADERS[..1], ["avif", "avif444"])?,
        ];
        let mut rates = Figures::default();
        let mut memory = Figures::default();
        for way in (0..self.rounds).flat_map(|_| ways) {
            let [rate, mebibytes] = measure(way)?;
            rates.push(way.1, rate);
            memory.push(way.1, mebibytes);
        }
        let rates = ways.map(|(_, kind)| rates.median(kind));
        let more = [
            rates[0] / rates[1],
            rates[0] / rates[3],
            memory.median("format"),
            memory.median(jpeg.1),
        ];
        Ok(rates
            .into_iter()
            .chain(more)
            .map(short)
            .chain([format!("{}, `{}`", jpeg.0, jpeg.1)])
            .collect())
    }
}
