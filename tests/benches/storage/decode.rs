//! Section `decode`: decoding speed. Each round measures all codings in turn.

use crate::jpeg::Jpegs;
use crate::ours::{self, Buffers, Images};
use crate::{Storage, zstd_peer};
use imgcalc_bench::{Bench, Figures, Table, timed_again};
use serde_json::json;

const QUANT: u16 = 50;
/// Maximum seconds that a peer may spend on a format; after that, it skips the remaining rounds.
const PEER_SECONDS_MAX: f64 = 6.0;
const CHUNKS: &str = "ours, coefficient by coefficient";
const PLANES: &str = "ours, into planes";

/// Three tables: speeds, ratios to JPEG decoders, and the JPEG decoders themselves.
pub fn run(bench: &Bench, storage: &mut Storage) -> anyhow::Result<Vec<Table>> {
    let shapes = ours::shapes(bench.quick);
    let jpegs = Jpegs::prepare(bench, storage)?;
    let (mut speeds, mut ratios, mut decoders) = <(Figures, Figures, Figures)>::default();
    for &(block, keep) in shapes {
        bench.progress(&format!("decode: {block}/{keep}"));
        let images = ours::coefficients(&storage.pictures, block, keep)?.at(keep, QUANT);
        let mut stored = store(bench, storage, &images)?;
        for _ in 0..storage.rounds {
            round(storage, &images, &mut stored)?;
            jpegs.round(&mut storage.peers, &mut stored.spent)?;
        }
        for (name, spent) in stored.spent.rows() {
            match Jpegs::has(name) {
                true => spent.iter().for_each(|&spent| decoders.push(name, spent)),
                false => speeds.push(name, 1e-3 / imgcalc_bench::median(spent)),
            }
        }
        for ours in [CHUNKS, PLANES] {
            for (what, jpeg) in Jpegs::references(block, keep) {
                ratios.push(format!("{ours} ÷ {what}"), stored.spent.ratio(&jpeg, ours));
            }
        }
    }
    let title = format!(
        "Decoded, thousand images/s per core, q = {QUANT}, medians of up to {} rounds (block/keep)",
        storage.rounds
    );
    let ratios_title = "The same, compared with libjpeg-turbo, medians of the rounds' ratios (block/keep)";
    let tables = [(title.as_str(), speeds), (ratios_title, ratios)].map(|(title, figures)| {
        let mut table = Table::new(title, ours::names(shapes));
        figures
            .rows()
            .for_each(|(name, figures)| table.figures(name, figures));
        table
    });
    Ok(tables.into_iter().chain([Jpegs::table(&decoders)]).collect())
}

/// The stored images of one format, and the seconds per image of each reader.
struct Stored {
    object: Vec<u8>,
    frames: Vec<Vec<u8>>,
    peers: Vec<String>,
    buffers: Buffers,
    spent: Figures,
}

/// Stores the images and checks that decoding returns the same values.
fn store(bench: &Bench, storage: &mut Storage, images: &Images) -> anyhow::Result<Stored> {
    let mut stored = Stored {
        object: images.object()?,
        frames: zstd_peer::encode(&images.values, 3)?,
        peers: storage
            .store(bench, images)?
            .into_iter()
            .map(|(name, _)| name)
            .collect(),
        buffers: Buffers::default(),
        spent: Figures::default(),
    };
    stored.buffers.decode(&stored.object, true)?;
    anyhow::ensure!(
        stored.buffers.values == images.planes()?,
        "our decoder returns different values"
    );
    zstd_peer::decode(&stored.frames, images.values[0].len(), &mut stored.buffers.values)?;
    anyhow::ensure!(
        stored.buffers.values == images.values.concat(),
        "zstd returns different values"
    );
    Ok(stored)
}

fn round(storage: &mut Storage, images: &Images, stored: &mut Stored) -> anyhow::Result<()> {
    let count = images.values.len() as f64;
    for (name, into_planes) in [(CHUNKS, false), (PLANES, true)] {
        let (done, spent) = timed_again(|| stored.buffers.decode(&stored.object, into_planes));
        done?;
        stored.spent.push(name, spent / count);
    }
    let values = images.values[0].len();
    let (done, spent) = timed_again(|| zstd_peer::decode(&stored.frames, values, &mut stored.buffers.values));
    done?;
    stored.spent.push(zstd_peer::name(3), spent / count);
    for name in &stored.peers {
        let before: f64 = stored.spent.get(name).iter().sum();
        if before * count < PEER_SECONDS_MAX {
            let spent = storage
                .peers
                .number(&json!({"do": "read", "name": name}), "cpu_s")?;
            stored.spent.push(name, spent / count);
        }
    }
    Ok(())
}
