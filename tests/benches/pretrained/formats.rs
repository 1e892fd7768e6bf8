//! Twelve formats and small files, read by several pretrained nets.

use crate::study::{SIDE, Study, interval, sizes};
use imgcalc_bench::{Bench, Table, number_in, setting, short};
use serde_json::{Value, json};

const NETS: &str = "efficientnet_lite0 efficientnet_lite1 resnet18.a1_in1k";
/// Block size and keep. The pictures of these formats have sides of 32 or 64 pixels.
const SHAPES: [(u32, u32); 6] = [(8, 4), (16, 8), (32, 16), (8, 2), (16, 4), (32, 8)];
const QUANTS: [u32; 2] = [20, 50];
/// Number of random splits into halves for a probe.
const PROBES: u32 = 10;
const EPOCHS: u32 = 3;
/// Learning rate of SGD.
const RATE: f64 = 0.04;

/// A table for each net, with a row for each way of storing the photographs. `measure` gets a format or a kind of file,
/// and whether it is a format.
fn each_net(
    bench: &Bench,
    study: &mut Study,
    explanation: &str,
    head: &[&str],
    start: impl Fn(&mut Study) -> anyhow::Result<Value>,
    measure: impl Fn(&mut Study, &str, bool) -> anyhow::Result<Vec<String>>,
) -> anyhow::Result<Vec<Table>> {
    let of_shape = |(block, keep)| QUANTS.map(|quant| format!("1x1-b{block}-k{keep}-q{quant}"));
    let formats: Vec<String> = SHAPES.into_iter().flat_map(of_shape).collect();
    let small = |divisor| ["JPEG", "WebP"].map(|kind| format!("{kind} 75 at {}", SIDE / divisor));
    let files = [&[format!("JPEG 75 at {SIDE}")][..], &small(2), &small(4)].concat();
    let mut preface = study.select(&formats, bench.quick_or(128, 416), &["validation"])?;
    preface += &format!(". {explanation}\n\n");
    let mut tables = Vec::new();
    for name in setting("NETS").unwrap_or(NETS.into()).split_whitespace() {
        study.use_net(name)?;
        start(study)?;
        let mut table = Table::new(std::mem::take(&mut preface) + name, head);
        for stored in files.iter().chain(&formats) {
            bench.progress(&format!("{name}: {stored}"));
            table.row(stored, measure(study, stored, formats.contains(stored))?);
        }
        tables.push(table);
    }
    Ok(tables)
}

pub fn frozen(bench: &Bench, study: &mut Study) -> anyhow::Result<Vec<Table>> {
    let explanation = "*Same answer* is the share of photographs for which a net chooses the same class, out of its own \
        1,000, as it does for the uncompressed image. *Probe* is the accuracy of a linear classifier on the net's \
        features, over random halves of all these photographs.";
    let head = [
        "net's input",
        "bytes",
        "read and decode, µs",
        "same answer, %",
        "probe, %",
        "coefficients: same answer",
        "probe",
    ];
    let start = |study: &mut Study| {
        let request = json!({"do": "reference", "stored": format!("PNG 0 at {SIDE}")});
        study.peer.ask(&request)
    };
    each_net(
        bench,
        study,
        explanation,
        &head,
        start,
        |study, stored, is_format| {
            let mut cells = Vec::new();
            for representation in &["picture", "coefficients"][..1 + usize::from(is_format)] {
                let request = json!({"do": "frozen", "stored": stored, "representation": representation, "probes": PROBES});
                let found = study.peer.ask(&request)?;
                if cells.is_empty() {
                    cells = sizes(&found)?;
                    cells.push(short(number_in(&found, "us")?));
                }
                cells.push(format!("{:.1}", 100.0 * number_in(&found, "same")?));
                cells.push(interval(&found["probe"])?);
            }
            Ok(cells)
        },
    )
}

pub fn tuned(bench: &Bench, study: &mut Study) -> anyhow::Result<Vec<Table>> {
    let explanation =
        format!("The whole net is trained for {EPOCHS} epochs. Times are CPU time per photograph.");
    let head = [
        "net's input",
        "bytes",
        "read and decode, µs",
        "net, µs",
        "accuracy, %",
        "on coefficients, %",
    ];
    let start = |_: &mut Study| Ok(Value::Null);
    each_net(
        bench,
        study,
        &explanation,
        &head,
        start,
        |study, stored, is_format| {
            let found = study.tuned(stored, EPOCHS, json!({"sgd": RATE}))?;
            let mut cells = sizes(&found)?;
            cells.extend([number_in(&found, "us")?, number_in(&found, "net_us")?].map(short));
            cells.push(interval(&found["accuracy"])?);
            if is_format {
                let found = study.tuned(
                    stored,
                    EPOCHS,
                    json!({"sgd": RATE, "representation": "coefficients"}),
                )?;
                cells.push(interval(&found["accuracy"])?);
            }
            Ok(cells)
        },
    )
}
