//! `make bench-jpeg PHOTOS=folder`: the decoder whose time counts for JPEG files, compared with libjpeg-turbo.
//!
//! Both decode the same files on one core, in turn. The files are photographs from the folder, scaled to several sizes.

use imgcalc_bench::anyhow::{self, Context};
use imgcalc_bench::{Bench, Figures, Peer, Table, root, setting, timed};
use imgcalc_codec::image_file;
use serde_json::json;
use std::hint::black_box;

/// Pixels along each side.
const SIDES: [u32; 5] = [16, 32, 64, 128, 256];

fn main() -> anyhow::Result<()> {
    imgcalc_bench::run(file!(), &[("decode", decode)], |bench| {
        let mut peer = Peer::start("shared/codec/benches/peers/turbo.py", &["turbo"])?;
        bench.note(&format!(
            "libjpeg-turbo is that of {}.",
            peer.versions(&["simplejpeg"])?
        ));
        Ok(peer)
    })
}

fn decode(bench: &Bench, peer: &mut Peer) -> anyhow::Result<Vec<Table>> {
    let photos =
        root().join(setting("PHOTOS").context("name a folder with JPEG photographs: PHOTOS=folder")?);
    let rounds = bench.quick_or(5, 51);
    let title = format!("JPEG 75, µs per image; ratios are medians of {rounds} rounds");
    let mut table = Table::new(
        title,
        [
            "ours",
            "libjpeg-turbo",
            "ours ÷ that",
            "ours ÷ its fast, less exact mode",
        ],
    );
    for side in SIDES {
        let made = peer.ask(&json!({"do": "make", "photos": photos, "side": side, "out": bench.folder}))?;
        let paths: Vec<String> = serde_json::from_value(made["files"].clone())?;
        let files: Vec<Vec<u8>> = paths.iter().map(std::fs::read).collect::<Result<_, _>>()?;
        let mut seconds = Figures::default();
        for _ in 0..rounds {
            let one =
                |file: &Vec<u8>| image_file::decode(file, None, None).map(|image| drop(black_box(image)));
            let (done, spent) = timed(|| files.iter().try_for_each(one));
            done.map_err(anyhow::Error::msg)?;
            seconds.push("ours", spent);
            for (name, fast) in [("exact", false), ("fast", true)] {
                seconds.push(
                    name,
                    peer.number(&json!({"do": "decode", "files": paths, "fast": fast}), "cpu_s")?,
                );
            }
        }
        let [ours, theirs] = ["ours", "exact"].map(|name| 1e6 * seconds.median(name) / files.len() as f64);
        let [exact, fast] = ["exact", "fast"].map(|name| seconds.ratio("ours", name));
        table.figures(format!("{side}×{side}"), &[ours, theirs, exact, fast]);
    }
    Ok(vec![table])
}
