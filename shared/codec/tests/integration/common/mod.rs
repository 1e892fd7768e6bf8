//! Helpers shared by this crate's test programs.

use imgcalc_codec::Picture;
use imgcalc_shared::format::{Format, Size};
use std::io::Write;
use std::path::Path;
use std::process::{Command, Stdio};

/// Numbers that look random and are the same on every run (SplitMix64).
pub struct Numbers(pub u64);

impl Numbers {
    pub fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    pub fn bytes(&mut self, count: usize) -> Vec<u8> {
        (0..count).map(|_| self.next() as u8).collect()
    }
}

/// A picture with smooth areas and noise, so that small and large coefficients of both signs appear.
pub fn picture(height: u32, width: u32, channels: u16, seed: u64) -> Picture {
    let mut numbers = Numbers(seed);
    let mut samples = Vec::new();
    for row in 0..height {
        for column in 0..width {
            for channel in 0..u32::from(channels) {
                let smooth = (seed as u32 * 31 + row * 5 + column * 3 + channel * 40) % 256;
                let noise = numbers.next() % 48;
                samples.push((smooth as u64 + noise).min(255) as u8);
            }
        }
    }
    Picture::new(Size { height, width }, channels, samples).unwrap()
}

/// Places the values of an image in its planes one by one, as the format defines it. Does not use the arithmetic of
/// `Layout`.
pub fn placed_by_definition(values: &[i16], format: Format, size: Size, channels: u16) -> Vec<i16> {
    let sampled = format.sampling().sampled(size);
    let block = u32::from(format.block());
    let (rows, columns) = (
        (sampled.height / block) as usize,
        (sampled.width / block) as usize,
    );
    let side = usize::from(format.side());
    let mut planes = vec![0; usize::from(channels) * rows * side * columns * side];
    let mut values = values.iter();
    for diagonal in 0..format.keep() {
        for channel in 0..usize::from(channels) {
            for (i, j) in format.family().cells(diagonal) {
                for u in 0..rows {
                    for v in 0..columns {
                        let row = channel * rows * side + u * side + usize::from(i);
                        planes[row * columns * side + v * side + usize::from(j)] = *values.next().unwrap();
                    }
                }
            }
        }
    }
    assert!(values.next().is_none());
    planes
}

/// Runs a script from `tests/oracle` with the packages in `.deps/python`.
///
/// If they are not installed, the test fails. A skipped test would go unnoticed.
pub fn oracle(script: &str, arguments: &[usize], input: &[u8]) -> Vec<u8> {
    let crate_root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let packages = crate_root.join("../../.deps/python");
    assert!(
        packages.join("scipy").is_dir(),
        "the Python packages are not installed in {}; run `make setup-test-all`",
        packages.display()
    );
    let mut python = Command::new("python3")
        .arg(crate_root.join("tests/oracle").join(script))
        .args(arguments.iter().map(usize::to_string))
        .env("PYTHONPATH", &packages)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .expect("python3 must be installed; then run `make setup-test-all`");
    // This cannot deadlock, because the scripts read all their input before they write.
    python.stdin.take().unwrap().write_all(input).unwrap();
    let output = python.wait_with_output().unwrap();
    assert!(
        output.status.success(),
        "{script} failed; if its packages are damaged, run `make setup-test-all`"
    );
    output.stdout
}
