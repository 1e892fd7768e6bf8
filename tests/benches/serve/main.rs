//! `make bench-serve`: how fast does `imgcalc-host` answer, compared with LitServe, mosec and Triton?
//!
//! All servers run the same untrained net with ONNX Runtime in one thread. The processes of a server share one processor, and the
//! clients have another one. Each round measures every server, and ratios are medians over the rounds, so other work on
//! the machine affects all servers alike.

mod load;
mod net;
mod sent;
mod server;

use anyhow::{Context, ensure};
use image::ExtendedColorType;
use image::codecs::jpeg::JpegEncoder;
use imgcalc_bench::{Bench, Figures, Section, Table, root, short};
use imgcalc_codec::{Picture, Transform, encoded, place};
use imgcalc_shared::format::{Format, Size};
use load::Requests;
use server::{Kind, Server};
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;
use tokio::runtime::{Builder, Runtime};

const SECTIONS: [Section<Shared>; 4] = [
    ("latency", latency),
    ("rate", rate),
    ("files", files),
    ("sent", sent::sent),
];

/// Side length of the images in pixels: Fashion-MNIST is scaled as in the demo.
const SIDE: u32 = 32;
const PICTURES: usize = 256;
/// A very small format and a larger one. Their nets read 8×8 and 14×14 values.
const FORMATS: [&str; 2] = ["1x1-b32-k8-q50", "1x1-b32-k14-q20"];
/// A format whose planes are as large as the image, so its net takes as long as one on pixels.
const PIXELS: &str = "1x1-b8-k8-q1";
const QUALITY: u8 = 75;
/// The maximum batch size of `imgcalc-host`.
const BATCH: usize = 32;
/// Lowest and highest rates to try, in requests per second.
const RATES: [f64; 2] = [50.0, 50_000.0];
/// Number of rates to try. The result is accurate to 5 %.
const STEPS: usize = 7;
/// Share of the answers that must arrive in time.
const IN_TIME_MIN: f64 = 0.99;
const BEST: &str = "best peer";
/// Two parts of an answer's time that no work on the host's own code can remove.
const HEALTH: &str = "limit: a health check of imgcalc-host";
const NET: &str = "limit: ONNX Runtime alone";

struct Shared {
    runtime: Runtime,
    pictures: Vec<Picture>,
    /// The processor that the servers run on.
    processor: usize,
}

/// What is sent to a server.
#[derive(Clone, Copy)]
enum Sent {
    /// `.ic` files.
    Encoded,
    /// The integers that an `.ic` file contains, as the net reads them.
    Tensor,
    Jpeg,
}

fn main() -> anyhow::Result<()> {
    imgcalc_bench::run(file!(), &SECTIONS, |bench| {
        bench.note(
            "All servers run the net with ONNX Runtime in one thread. LitServe and Triton batch waiting requests. mosec waits \
             at least 1 ms for a batch, so its batching is off for a single client. Triton runs the net in Python, because no \
             other backend can be installed without a container.",
        );
        // The servers share the last processor. Once this process is pinned to the first one, it sees no others.
        let processor = std::thread::available_parallelism()?.get() - 1;
        let this = std::process::id().to_string();
        let pinned = Command::new("taskset")
            .args(["--cpu-list", "--pid", "0", &this])
            .output();
        let pinned = pinned.context("cannot start taskset; install util-linux")?;
        ensure!(pinned.status.success(), "taskset cannot set the CPU affinity");
        Ok(Shared {
            // This thread also handles the clients' connections.
            runtime: Builder::new_current_thread().enable_all().build()?,
            pictures: pictures()?,
            processor,
        })
    })
}

/// The first test images of Fashion-MNIST, at the size used in the demo.
fn pictures() -> anyhow::Result<Vec<Picture>> {
    const HEAD: usize = 16;
    let file = root().join(".deps/fashion-mnist/t10k-images-idx3-ubyte.gz");
    let unpacked = Command::new("gzip").arg("-dc").arg(&file).output()?.stdout;
    let small = Size {
        height: 28,
        width: 28,
    };
    let samples = unpacked
        .get(HEAD..)
        .context("Fashion-MNIST is missing; start this with `make`")?;
    let all = samples.chunks_exact(28 * 28).take(PICTURES).map(|samples| {
        let picture = Picture::new(small, 1, samples.to_vec())?;
        Ok(picture.scaled(Size {
            height: SIDE,
            width: SIDE,
        })?)
    });
    all.collect()
}

impl Sent {
    fn bytes(self, picture: &Picture, format: Format) -> anyhow::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        match self {
            Sent::Encoded => bytes = encoded::encode(picture, format)?,
            Sent::Tensor => {
                let (family, size, channels) = (format.family(), picture.size, picture.channels);
                let values = Transform::new(family, size, channels)?.values(picture, format)?;
                let plane = format.plane(size);
                let mut planes = vec![0; (plane.height * plane.width) as usize];
                place(&values, family, size, channels, format.keep(), &mut planes)?;
                bytes.extend(planes.iter().flat_map(|value| value.to_le_bytes()));
            }
            Sent::Jpeg => JpegEncoder::new_with_quality(&mut bytes, QUALITY).encode(
                &picture.samples,
                picture.size.width,
                picture.size.height,
                ExtendedColorType::L8,
            )?,
        }
        Ok(bytes)
    }
}

impl Shared {
    /// Starts a server with a net for this format. `batch` is the maximum batch size for a peer.
    fn start(
        &self,
        bench: &Bench,
        kind: Kind,
        sent: Sent,
        format: &str,
        batch: usize,
    ) -> anyhow::Result<Server> {
        let name = match kind {
            Kind::Ours => format!("{}, {format}", kind.name()),
            _ => kind.name().to_string(),
        };
        let format: Format = format.parse()?;
        let net: PathBuf = bench.folder.join(format!("{format}.onnx"));
        std::fs::write(&net, net::package(&self.pictures[0], format)?)?;
        let images = self.pictures.iter().map(|picture| sent.bytes(picture, format));
        let images: Vec<Vec<u8>> = images.collect::<anyhow::Result<_>>()?;
        Server::start(bench, kind, &name, &[&net], batch, &images, self.processor)
    }

    /// Starts all servers with the same net. `imgcalc-host` gets `.ic` files, the peers get tensors.
    fn same(&self, bench: &Bench, batch: usize) -> anyhow::Result<Vec<Server>> {
        let mut servers = vec![self.start(bench, Kind::Ours, Sent::Encoded, FORMATS[0], batch)?];
        for kind in Kind::PEERS {
            servers.push(self.start(bench, kind, Sent::Tensor, FORMATS[0], batch)?);
        }
        self.ready(servers)
    }

    fn ready(&self, mut servers: Vec<Server>) -> anyhow::Result<Vec<Server>> {
        for server in &mut servers {
            self.runtime.block_on(server.ready())?;
        }
        Ok(servers)
    }
}

fn latency(bench: &Bench, shared: &mut Shared) -> anyhow::Result<Vec<Table>> {
    let servers = shared.same(bench, 1)?;
    let span = Duration::from_secs(1);
    let mut times = Figures::default();
    let [health, metrics] =
        ["/v2/health/live", "/metrics"].map(|path| Requests::page(servers[0].requests.to, path));
    for _ in 0..bench.quick_or(5, 10) {
        let mut best = f64::INFINITY;
        for server in &servers {
            let time = shared.runtime.block_on(server.requests.alone(span))?;
            times.push(&server.name, time);
            if !server.is_ours {
                best = best.min(time);
            }
        }
        times.push(BEST, best);
        times.push(HEALTH, shared.runtime.block_on(health.alone(span))?);
        times.push(NET, net_us(&shared.runtime.block_on(metrics.response())?)?);
    }
    let mut table = Table::new("One client: median response time", ["µs", "÷ best peer"]);
    for server in &servers {
        let cells = [
            short(times.median(&server.name)),
            short(times.ratio(&server.name, BEST)),
        ];
        table.row(&server.name, cells);
    }
    for limit in [HEALTH, NET] {
        table.figures(limit, &[times.median(limit), times.ratio(limit, BEST)]);
    }
    Ok(vec![table])
}

/// The mean time that the net has taken per image, in µs, according to the host's metrics.
fn net_us(metrics: &str) -> anyhow::Result<f64> {
    let value = |name: &str| {
        let line = metrics
            .lines()
            .find(|line| !line.starts_with('#') && line.contains(name));
        let value = line.and_then(|line| line.rsplit(' ').next()?.parse::<f64>().ok());
        value.with_context(|| format!("the host has no metric {name}"))
    };
    Ok(1e6 * value("busy_seconds_total")? / value("images_total")?)
}

fn rate(bench: &Bench, shared: &mut Shared) -> anyhow::Result<Vec<Table>> {
    let servers = shared.same(bench, BATCH)?;
    rates(bench, shared, &servers, "the same input", "≥ 2")
}

fn files(bench: &Bench, shared: &mut Shared) -> anyhow::Result<Vec<Table>> {
    let mut servers = Vec::new();
    for format in FORMATS {
        servers.push(shared.start(bench, Kind::Ours, Sent::Encoded, format, BATCH)?);
    }
    for kind in Kind::PEERS {
        servers.push(shared.start(bench, kind, Sent::Jpeg, PIXELS, BATCH)?);
    }
    let servers = shared.ready(servers)?;
    let title = format!("`.ic` files compared with JPEG files of quality {QUALITY} and a net on pixels");
    rates(bench, shared, &servers, &title, "≥ 8")
}

/// Finds the highest rate that each server sustains. Then doubles the load and compares the rate of timely answers with
/// that highest rate.
fn rates(
    bench: &Bench,
    shared: &Shared,
    servers: &[Server],
    title: &str,
    budget: &str,
) -> anyhow::Result<Vec<Table>> {
    let span = Duration::from_secs(bench.quick_or(1, 2));
    let (mut rates, mut kept) = (Figures::default(), Figures::default());
    for _ in 0..bench.quick_or(1, 3) {
        let mut best: f64 = 0.0;
        for server in servers {
            let requests = &server.requests;
            let [mut low, mut high] = RATES;
            for _ in 0..STEPS {
                let rate = (low * high).sqrt();
                let is_met = || -> anyhow::Result<bool> {
                    Ok(shared.runtime.block_on(requests.in_time(rate, span))? >= IN_TIME_MIN)
                };
                // Other work on the machine may spoil one attempt.
                match is_met()? || is_met()? {
                    true => low = rate,
                    false => high = rate,
                }
            }
            let left = shared.runtime.block_on(requests.in_time(2.0 * low, span))?;
            rates.push(&server.name, low);
            kept.push(&server.name, 2.0 * left);
            if !server.is_ours {
                best = best.max(low);
            }
        }
        rates.push(BEST, best);
    }
    let title = format!("Highest rate at which 99 % of the answers arrive within 10 ms: {title}");
    let head = [
        "requests per second",
        "÷ best peer, median of the rounds",
        "budget",
        "at twice the rate: timely answers ÷ highest rate",
        "budget",
    ];
    let mut table = Table::new(title, head);
    for server in servers {
        let [rate, ratio] = [rates.median(&server.name), rates.ratio(&server.name, BEST)].map(short);
        let [budget, budget_kept] = if server.is_ours {
            [budget, "≥ 0.9"]
        } else {
            ["–"; 2]
        };
        let kept = short(kept.median(&server.name));
        table.row(&server.name, [&rate, &ratio, budget, &kept, budget_kept]);
    }
    Ok(vec![table])
}
