//! Section `bytes`: bytes per image.

use crate::{Storage, ours, zstd_peer};
use imgcalc_bench::{Bench, Figures, Table, number_in, short};

const QUANT: u16 = 50;
const OURS: &str = "ours";
const ONE_SET: &str = "ours, one set of q = 1 that serves every factor";
const ENTROPY: &str = "order-0 entropy, a table for each column";
const PICTURES: [&str; 5] = ["JPEG 96", "JPEG 75", "WebP 80", "AVIF 60", "JPEG XL 1.0"];

/// A table of image files, then one of formats.
pub fn run(bench: &Bench, storage: &mut Storage) -> anyhow::Result<Vec<Table>> {
    let count = storage.pictures.len();
    let head = ["bytes/image", "PSNR, dB", "encoded, images/s"];
    let mut files = Table::new("Image files of the same crops", head);
    let mut sizes = Vec::new();
    for kind in PICTURES {
        let made = storage.encode(bench, kind, count)?;
        let images = count as f64;
        sizes.push(number_in(&made, "bytes")? / images);
        let speed = images / number_in(&made, "cpu_s")?;
        files.figures(
            kind,
            &[sizes[sizes.len() - 1], number_in(&made, "psnr_db")?, speed],
        );
    }
    let shapes = ours::shapes(bench.quick);
    let mut bytes = Figures::default();
    for &(block, keep) in shapes {
        bench.progress(&format!("bytes: {block}/{keep}"));
        let coefficients = ours::coefficients(&storage.pictures, block, keep)?;
        let images = coefficients.at(keep, QUANT);
        let per_image = |bytes: f64| bytes / count as f64;
        bytes.push(OURS, per_image(images.object()?.len() as f64));
        bytes.push(ONE_SET, per_image(coefficients.object()?.len() as f64));
        bytes.push(ENTROPY, per_image(images.entropy_bytes()));
        for level in [3, 19] {
            let frames = zstd_peer::encode(&images.values, level)?;
            let sum: usize = frames.iter().map(Vec::len).sum();
            bytes.push(zstd_peer::name(level), per_image(sum as f64));
        }
        for (name, bytes_per_image) in storage.store(bench, &images)? {
            bytes.push(name, bytes_per_image);
        }
    }
    Ok(vec![files, table(shapes, &bytes, &sizes)])
}

fn table(shapes: &[(u16, u16)], bytes: &Figures, jpeg: &[f64]) -> Table {
    let title = format!("Bytes per image, q = {QUANT} (block/keep)");
    let mut table = Table::new(title, ours::names(shapes));
    for (name, bytes) in bytes.rows() {
        table.row(name, bytes.iter().map(|bytes| format!("{bytes:.0}")));
    }
    let ours = bytes.get(OURS);
    let peers = || {
        bytes
            .rows()
            .filter(|(name, _)| ![OURS, ONE_SET, ENTROPY].contains(name))
    };
    let to_best = ours.iter().enumerate().map(|(at, ours)| {
        let best = peers().map(|(_, bytes)| bytes[at]).fold(f64::INFINITY, f64::min);
        short(ours / best)
    });
    table.row("ours ÷ the smallest peer", to_best);
    table.figures("ours ÷ order-0 entropy", &bytes.ratios(OURS, ENTROPY));
    for (kind, size) in PICTURES.iter().zip(jpeg).take(2) {
        table.row(
            format!("ours, % of {kind}"),
            ours.iter().map(|ours| short(100.0 * ours / size)),
        );
    }
    table
}
