//! Section `reads`: bytes read by trainings on nested keeps of one family, one training per keep.

use crate::{Storage, ours, zstd_peer};
use imgcalc_bench::{Bench, Table, number_in};

const QUANT: u16 = 50;
/// Files occupy a multiple of this many bytes.
const FILE_BLOCK: usize = 4096;
/// Block size, step from one keep to the next, and number of keeps.
const NESTED: [(u16, u16, u16); 6] = [
    (8, 1, 8),
    (32, 2, 8),
    (256, 16, 8),
    (16, 1, 16),
    (32, 1, 16),
    (256, 8, 16),
];

/// One row for each set of nested keeps.
pub fn run(bench: &Bench, storage: &mut Storage) -> anyhow::Result<Vec<Table>> {
    let title = format!(
        "Read by trainings on nested keeps, q = {QUANT}, bytes per image; in parentheses: relative to ours"
    );
    let head = [
        "ours, read once",
        "a column object for each format",
        "zstd files for each format",
        "the same in file blocks",
        "JPEG 96 for each training",
    ];
    let mut table = Table::new(title, head);
    let count = storage.pictures.len();
    let jpeg = number_in(&storage.encode(bench, "JPEG 96", count)?, "bytes")?;
    for &(block, step, keeps) in &NESTED[..if bench.quick { 2 } else { NESTED.len() }] {
        let densest = ours::coefficients(&storage.pictures, block, step * keeps)?;
        let mut bytes = [0.0, 0.0, 0.0, 0.0, jpeg * f64::from(keeps)];
        for keep in (1..=keeps).map(|nth| nth * step) {
            let images = densest.at(keep, QUANT);
            // The last one is the largest; its columns serve all keeps.
            bytes[0] = images.object()?.len() as f64;
            bytes[1] += bytes[0];
            for file in zstd_peer::encode(&images.values, 3)? {
                bytes[2] += file.len() as f64;
                bytes[3] += file.len().next_multiple_of(FILE_BLOCK) as f64;
            }
        }
        let cells = bytes.map(|all| format!("{:.0} ({:.1})", all / count as f64, all / bytes[0]));
        let last = step * keeps;
        table.row(
            format!("block {block}, {keeps} keeps: {step}, {} … {last}", 2 * step),
            cells,
        );
    }
    Ok(vec![table])
}
