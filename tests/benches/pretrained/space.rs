//! The primitives of a format, one at a time, against small files that give a net the same input size.

use crate::study::{RESNET, SIDE, Study, interval};
use imgcalc_bench::{Bench, Table, number_in, short};
use serde_json::json;

/// Rising qualities of the files.
const QUALITIES: [u32; 5] = [10, 30, 50, 75, 90];
const FORMATS: [(&str, &str); 16] = [
    ("1x1-b16-k8-q30", "the published primitives"),
    ("1x1-b16-k8-q50", "a larger factor"),
    ("1x1-b16-k8-q100", "an even larger factor"),
    ("1x1-b8-k4-q30", "smaller blocks"),
    ("1x1-b32-k16-q30", "larger blocks"),
    ("1x1-b16-square-k8-q50", "a square"),
    ("1x1-b16-k8-q30-g200", "factors that grow with the frequency"),
    ("1x1-b16-k8-q30-z30", "a dead zone"),
    ("1x1-b16-k8-q30.60.60", "larger factors for colour"),
    ("1x1-b16-k8.4.4-q30", "half the keep for colour"),
    ("1x1-b16-k8.4.4-q50", "half the keep for colour"),
    ("1x1-b16-k8.4.4-q100", "half the keep for colour"),
    ("1x1-b16-k8.2.2-q50", "a quarter of the keep for colour"),
    ("1x1-b16-k8.4.4-q40-z20", "half the keep, and a dead zone"),
    ("1x1-b16-k8.4.4-q40.60.60-g150-z20", "all of these together"),
    ("1x1-b16-k8.4.4-q70.105.105-g150-z20", "all of these together"),
];

pub fn run(bench: &Bench, study: &mut Study) -> anyhow::Result<Vec<Table>> {
    let formats = FORMATS.map(|(format, _)| format.to_string());
    let selected = study.select(&formats, bench.quick_or(128, 768), &["validation"])?;
    study.use_net(RESNET)?;
    let side = SIDE / 2;
    let reference = json!({"do": "reference", "stored": format!("PNG 0 at {side}")});
    study.peer.ask(&reference)?;
    let title = format!(
        "{RESNET}, unchanged, on inputs of {side}×{side}; {selected}. Differences in accuracy are lost in noise here, so \
         storage is compared by *similarity*: the mean cosine between the net's centred features and those for the \
         uncompressed picture. *÷ WebP* divides by the bytes or time of WebP files with the same similarity. *Ideal coder* \
         is the size with an entropy coder that models five neighbours of each value."
    );
    let head = [
        "bytes",
        "read and decode, µs",
        "similarity",
        "probe, %",
        "bytes ÷ WebP",
        "time ÷ WebP",
        "ideal coder ÷ WebP",
    ];
    let mut table = Table::new(title, head);
    let files = ["WebP", "JPEG"].map(|kind| QUALITIES.map(|quality| format!("{kind} {quality} at {side}")));
    let files = files.iter().flatten().map(|files| (files.as_str(), None));
    let mut webp: Vec<[f64; 3]> = Vec::new();
    for (stored, words) in files.chain(FORMATS.map(|(format, words)| (format, Some(words)))) {
        bench.progress(stored);
        let request = json!({"do": "frozen", "stored": stored, "probes": 10});
        let found = study.peer.ask(&request)?;
        let [similarity, bytes, us] = ["similarity", "bytes", "us"].map(|field| number_in(&found, field));
        let (similarity, bytes, us) = (similarity?, bytes?, us?);
        let mut cells = vec![short(bytes), short(us), format!("{similarity:.3}")];
        cells.push(interval(&found["probe"])?);
        if stored.starts_with("WebP") {
            webp.push([similarity, bytes, us]);
        } else {
            let [webp_bytes, webp_us] = interpolated(&webp, similarity);
            cells.extend([bytes / webp_bytes, us / webp_us].map(short));
            if words.is_some() {
                let request = json!({"do": "ideal", "stored": stored});
                cells.push(short(study.peer.number(&request, "bytes")? / webp_bytes));
            }
        }
        let name = words.map_or(stored.into(), |words| format!("{stored}: {words}"));
        table.row(name, cells);
    }
    Ok(vec![table])
}

/// Bytes and time at this similarity, interpolated geometrically between `[similarity, bytes, time]` in rising order;
/// NaN outside of them.
fn interpolated(points: &[[f64; 3]], similarity: f64) -> [f64; 2] {
    let contains = |pair: &&[[f64; 3]]| (pair[0][0]..=pair[1][0]).contains(&similarity);
    let Some([low, high]) = points.windows(2).find(contains) else {
        return [f64::NAN; 2];
    };
    let share = (similarity - low[0]) / (high[0] - low[0]);
    [1, 2].map(|at| low[at] * (high[at] / low[at]).powf(share))
}
