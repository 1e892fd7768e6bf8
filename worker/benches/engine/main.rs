//! `make bench-engine`: how fast the worker trains compared with PyTorch, how much it reads, and how much
//! memory it needs.
//!
//! All trainings use 2,000 JPEG files of 64×64 pixels, cropped from photographs and imported as usual. The sections are:
//!
//! - `epochs`: training images per second for each net on formats and on pixels, compared with PyTorch on
//!   tensors in memory and on JPEG files. `worker/benches/peers/train.py` describes how PyTorch is set up.
//! - `shared`: four trainings in one family on a single worker, compared with the same four on separate workers.
//! - `augment`: images per second for each augmentation, compared with torchvision on pixels followed by a block DCT.
//! - `input`: the time that it takes to make the small picture, compared with standardising and with a small net.
//! - `memory`: peak memory of trainings on several copies of the files, each in a separate process.
//!
//! `NETS='resnet18 …'` or `NETS=all` selects nets, and `THREADS=n` sets the number of threads for both sides.
//! All times are wall-clock times.

mod augment;
mod epochs;
mod images;
mod input;
mod memory;
mod ours;
mod shared;

use anyhow::Context;
use imgcalc_bench::{Bench, Cut, Peer, Section, number, setting};
use imgcalc_shared::training::Net;
use imgcalc_worker::hardware::Device;
use serde_json::json;
use std::path::PathBuf;

const SECTIONS: [Section<Engine>; 5] = [
    ("epochs", epochs::run),
    ("shared", shared::run),
    ("augment", augment::run),
    ("input", input::run),
    ("memory", memory::run),
];

/// Pixels along one side of a picture.
const SIDE: u16 = 64;
/// Images per step.
const BATCH: u32 = 64;

/// Shared by all sections.
struct Engine {
    peer: Peer,
    /// Holds a folder of pictures for each class.
    pictures: PathBuf,
    nets: Vec<Net>,
    /// Number of threads on both sides.
    threads: u16,
}

fn main() -> anyhow::Result<()> {
    let words: Vec<String> = std::env::args().skip(1).collect();
    if let [first, ask] = &words[..]
        && first == memory::CHILD
    {
        return memory::child(ask);
    }
    imgcalc_bench::run(file!(), &SECTIONS, prepare)
}

fn prepare(bench: &mut Bench) -> anyhow::Result<Engine> {
    // Must be called before anything else uses a device.
    let gpu = imgcalc_trainer::device::load(Device::Auto)?.is_some();
    let threads = number("THREADS", 2)?;
    imgcalc_engine::set_threads(threads.into());
    let mut peer = Peer::start("worker/benches/peers/serve.py", &["pytorch"])?;
    // Compiling takes longer than a quick run.
    peer.ask(&json!({"do": "start", "threads": threads, "compile": !bench.quick}))?;
    let cut = Cut {
        side: SIDE.into(),
        shorter: 512,
        count: 2000,
        classes: 10,
        qualities: &[90],
    };
    peer.photos(bench, &cut)?;
    let versions = peer.versions(&["torch", "torchvision"])?;
    bench.note(&format!(
        "Ours: {}; peers: {versions}.",
        imgcalc_engine::fingerprint()
    ));
    if !gpu {
        bench.note("There is no GPU: all of this was measured on the CPU.");
    }
    Ok(Engine {
        peer,
        pictures: bench.folder.join("jpeg90"),
        nets: nets(bench.quick)?,
        threads,
    })
}

fn nets(quick: bool) -> anyhow::Result<Vec<Net>> {
    let small = Net::SmallResnet {
        width: 16,
        blocks: vec![1, 1, 1],
    };
    let all: Vec<Net> = std::iter::once(small).chain(Net::PUBLISHED).collect();
    // Omits the two nets that take longer than all the others combined.
    let usual = "small_resnet resnet18 mobilenet_v3_small shufflenet_v2_x1_0";
    let chosen = setting("NETS").unwrap_or(if quick { "small_resnet" } else { usual }.into());
    if chosen == "all" {
        return Ok(all);
    }
    let net = |name: &str| {
        let names = || all.iter().map(Net::name).collect::<Vec<_>>().join(", ");
        let net = all.iter().find(|net| net.name() == name).cloned();
        net.with_context(|| {
            format!(
                "there is no net {name}; NETS must be `all` or one or more of {}",
                names()
            )
        })
    };
    chosen.split_whitespace().map(net).collect()
}
