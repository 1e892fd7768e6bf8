//! JPEG decoders, measured in the same rounds as the codings that are compared with them.

use crate::Storage;
use image::ImageDecoder;
use image::codecs::jpeg::JpegDecoder;
use imgcalc_bench::{Bench, Figures, Peer, Table, timed};
use serde_json::json;
use std::io::Cursor;

const QUALITIES: [u16; 2] = [96, 75];
const SCALES: [&str; 4] = ["", " at 1/2", " at 1/4", " at 1/8"];
/// Images of each quality that are decoded in a round.
const IMAGES: usize = 256;

/// The files for zune-jpeg, the decoder that `imgcalc data import` uses. The Python process holds the files for
/// libjpeg-turbo.
pub struct Jpegs(Vec<(u16, Vec<Vec<u8>>)>);

impl Jpegs {
    pub fn prepare(bench: &Bench, storage: &mut Storage) -> anyhow::Result<Jpegs> {
        let mut all = Vec::new();
        for quality in QUALITIES {
            for scale in SCALES {
                storage.encode(bench, &format!("JPEG {quality}{scale}"), IMAGES)?;
            }
            let class = bench.folder.join(format!("jpeg{quality}/class-0"));
            let files = std::fs::read_dir(class)?
                .take(IMAGES)
                .map(|file| std::fs::read(file?.path()));
            all.push((quality, files.collect::<Result<_, _>>()?));
        }
        Ok(Jpegs(all))
    }

    /// Runs each decoder once and adds its seconds per image.
    pub fn round(&self, peers: &mut Peer, seconds: &mut Figures) -> anyhow::Result<()> {
        for (quality, files) in &self.0 {
            for scale in SCALES {
                let request = json!({"do": "read_pictures", "name": format!("JPEG {quality}{scale}")});
                seconds.push(
                    turbo(*quality, scale),
                    peers.number(&request, "cpu_s")? / IMAGES as f64,
                );
            }
            let mut pixels = Vec::new();
            let (done, spent) = timed(|| files.iter().try_for_each(|file| decode(file, &mut pixels)));
            done?;
            seconds.push(zune(*quality), spent / files.len() as f64);
        }
        Ok(())
    }

    /// Whether a figure's name is that of a JPEG decoder.
    pub fn has(name: &str) -> bool {
        name.contains(", JPEG ")
    }

    /// The JPEG decoders to compare a format with, and the names of their figures: full decoding, and
    /// decoding to about the size of the format's planes.
    pub fn references(block: u16, keep: u16) -> Vec<(String, String)> {
        let scale = match block / keep {
            8.. => SCALES[3],
            4..8 => SCALES[2],
            _ if block > keep => SCALES[1],
            _ => SCALES[0],
        };
        let both =
            |scale, what| QUALITIES.map(|quality| (format!("JPEG {quality}{what}"), turbo(quality, scale)));
        [both("", ""), both(scale, " scaled to the format's size")].concat()
    }

    /// The median speed of each decoder over all rounds.
    pub fn table(seconds: &Figures) -> Table {
        let mut table = Table::new(
            "JPEG files of the same crops decoded, images/s per core",
            ["full", "at 1/2", "at 1/4", "at 1/8"],
        );
        for quality in QUALITIES {
            let speeds = SCALES.map(|scale| 1.0 / seconds.median(&turbo(quality, scale)));
            table.figures(turbo(quality, ""), &speeds);
            table.figures(zune(quality), &[1.0 / seconds.median(&zune(quality))]);
        }
        table
    }
}

fn turbo(quality: u16, scale: &str) -> String {
    format!("libjpeg-turbo, JPEG {quality}{scale}")
}

fn zune(quality: u16) -> String {
    format!("zune-jpeg, JPEG {quality}")
}

fn decode(file: &[u8], pixels: &mut Vec<u8>) -> anyhow::Result<()> {
    let decoder = JpegDecoder::new(Cursor::new(file))?;
    pixels.resize(usize::try_from(decoder.total_bytes())?, 0);
    Ok(decoder.read_image(pixels)?)
}
