//! `make bench-storage`: the size of columns and the speed of reading them, compared with other ways to store
//! images.
//!
//! All sections use 1,024 distinct crops of 256×256 pixels from photographs, and sampling 1x1:
//!
//! - `bytes`: bytes per image for five formats, compared with other codings, image files and the order-0
//!   entropy.
//! - `decode`: images decoded per second on one core, compared with the same codings and JPEG decoders, all in
//!   turn.
//! - `import`: images per second for `imgcalc data import`, compared with merely decoding the JPEG files.
//! - `containers`: the rate and memory of imports from shards, Parquet and a zip file, compared with a folder.
//! - `reads`: bytes read by trainings on nested keeps, from one set of columns, from separate files per
//!   format, and from JPEG files.
//! - `cold`: requests and bytes for a build that reads a prefix of columns from an S3 server.
//!
//! `PHOTOS=folder` uses other photographs. Speeds refer to the CPU time of one core unless a table says
//! otherwise; threads that peers start count too. `make` configures the allocator to keep freed memory, here and in
//! the Python process. Otherwise, decoders that return hundreds of megabytes would spend as much time in the
//! kernel, which clears new pages, as in decoding.

mod bytes;
mod cold;
mod containers;
mod decode;
mod import;
mod jpeg;
mod ours;
mod reads;
mod zstd_peer;

use anyhow::Context;
use imgcalc_bench::{Bench, Cut, Peer, Section};
use imgcalc_codec::Picture;
use ours::{CHANNELS, Images, SIZE};
use serde_json::json;
use std::path::{Path, PathBuf};

const SECTIONS: [Section<Storage>; 6] = [
    ("bytes", bytes::run),
    ("decode", decode::run),
    ("import", import::run),
    ("containers", containers::run),
    ("reads", reads::run),
    ("cold", cold::run),
];

const PEERS: [&str; 7] = [
    "pcodec",
    "pyarrow",
    "pylance",
    "vortex-data",
    "zarr",
    "simplejpeg",
    "imagecodecs",
];

/// What all sections share.
struct Storage {
    pictures: Vec<Picture>,
    peers: Peer,
    /// Number of rounds. Each reader is measured once per round.
    rounds: usize,
}

fn main() -> anyhow::Result<()> {
    imgcalc_bench::run(file!(), &SECTIONS, prepare)
}

fn prepare(bench: &mut Bench) -> anyhow::Result<Storage> {
    let mut peers = Peer::start("tests/benches/storage/python/serve.py", &["peers"])?;
    let cut = Cut {
        side: SIZE.width,
        shorter: 1024,
        count: bench.quick_or(256, 1024),
        classes: 2,
        qualities: &[96, 75],
    };
    peers.photos(bench, &cut)?;
    let rounds = bench.quick_or(3, 5);
    bench.note(&format!("Peers: {}.", peers.versions(&PEERS)?));
    let crops = std::fs::read(bench.folder.join("crops.u8")).context("cannot read the crops")?;
    let length = crops.len() / cut.count as usize;
    let pictures = crops
        .chunks_exact(length)
        .map(|crop| Picture::new(SIZE, CHANNELS, crop.to_vec()));
    Ok(Storage {
        pictures: pictures.collect::<Result<_, _>>()?,
        peers,
        rounds,
    })
}

impl Storage {
    /// Stores images with every peer. Returns the peers' names and bytes per image.
    fn store(&mut self, bench: &Bench, images: &Images) -> anyhow::Result<Vec<(String, f64)>> {
        let (column, chunks) = images.columns(true);
        let count = images.values.len();
        let answer = self.peers.ask(&json!({
            "do": "store",
            "column": write(&bench.folder, "column.i16", column)?,
            "chunks": chunks,
            "triangles": write(&bench.folder, "triangles.i16", images.values.iter().flatten().copied())?,
            "images": count,
            "folder": bench.folder.join("peers"),
        }))?;
        let bytes: Vec<(String, f64)> = serde_json::from_value(answer["bytes"].clone())?;
        Ok(bytes
            .into_iter()
            .map(|(name, bytes)| (name, bytes / count as f64))
            .collect())
    }

    /// Encodes the first crops as image files of this kind. Returns their size, CPU time and PSNR.
    fn encode(&mut self, bench: &Bench, kind: &str, images: usize) -> anyhow::Result<serde_json::Value> {
        let crops = bench.folder.join("crops.u8");
        self.peers
            .ask(&json!({"do": "pictures", "name": kind, "crops": crops, "images": images}))
    }
}

/// Writes values to a file for the Python process.
fn write(folder: &Path, name: &str, values: impl IntoIterator<Item = i16>) -> anyhow::Result<PathBuf> {
    let path = folder.join(name);
    let bytes: Vec<u8> = values.into_iter().flat_map(i16::to_le_bytes).collect();
    std::fs::write(&path, bytes).with_context(|| format!("cannot write {}", path.display()))?;
    Ok(path)
}
