//! Experiments behind the defaults of a training.

use crate::study::{RESNET, SIDE, Study, interval, sizes};
use imgcalc_bench::{Bench, Table};
use serde_json::json;

const HELD_OUT: [&str; 2] = ["validation", "test"];
/// Epochs of a first training from pretrained weights.
const EPOCHS: u32 = 4;

pub fn scratch(bench: &Bench, study: &mut Study) -> anyhow::Result<Vec<Table>> {
    const FORMAT: &str = "1x1-b32-k4-q20";
    // The format, channels, width of the net and epochs. Each row differs from the first in one of them.
    let rows = [
        ("colour, pictures of 16×16, width 16, 4 epochs", FORMAT, 3, 16, 4),
        ("grey", FORMAT, 1, 16, 4),
        ("blocks of 16 instead of 32", "1x1-b16-k2-q20", 3, 16, 4),
        ("pictures of 32×32", "1x1-b32-k8-q20", 3, 16, 4),
        ("width 32", FORMAT, 3, 32, 4),
        ("16 epochs", FORMAT, 3, 16, 16),
    ];
    let maps = [
        "coefficients",
        "picture",
        "whitened",
        "learned coefficients",
        "learned picture",
    ];
    let formats = rows.map(|row| row.1.to_string());
    let selected = study.select(&formats, bench.quick_or(256, 2048), &HELD_OUT)?;
    let title = format!(
        "Accuracy in % of a small ResNet without pretraining, by its input; {selected}. *Whitened* is the inverse transform \
         of the standardised coefficients: it has the geometry of the picture and the conditioning of the coefficients. \
         *Learned* is a linear map on each block that starts as the named input and is trained with the net."
    );
    let mut table = Table::new(title, maps);
    for (name, stored, channels, width, epochs) in rows {
        bench.progress(name);
        let cell = |map| {
            let request = json!({
                "do": "from_scratch", "stored": stored, "channels": channels, "width": width, "epochs": epochs, "map": map,
                "seeds": study.seeds,
            });
            interval(&study.peer.ask(&request)?["accuracy"])
        };
        table.row(name, maps.map(cell).into_iter().collect::<Result<Vec<_>, _>>()?);
    }
    Ok(vec![table])
}

pub fn links(bench: &Bench, study: &mut Study) -> anyhow::Result<Vec<Table>> {
    let formats = ["1x1-b16-k8-q50", "1x1-b16-k6-q50", "1x1-b16-k4-q75"].map(String::from);
    let selected = study.select(&formats, bench.quick_or(128, 512), &HELD_OUT)?;
    study.use_net(RESNET)?;
    let [parent, children @ ..] = &formats;
    let first = study.tuned(parent, EPOCHS, json!({"keep": "parent"}))?;
    let title = format!(
        "Accuracy in % of {RESNET}, by its initial weights and its epochs; {selected}. The denser format is {parent}, \
         which reaches {} % in {EPOCHS} epochs. *Recalibrated*: the statistics of batch normalisation are measured again, \
         without training.",
        interval(&first["accuracy"])?
    );
    let mut table = Table::new(title, ["0 epochs", "recalibrated", "1", "2", "4"]);
    for child in children {
        for (start, parent) in [("pretrained weights", None), ("denser format", Some("parent"))] {
            bench.progress(&format!("{child} from the {start}"));
            let mut cells = Vec::new();
            for (epochs, recalibrate) in [(0, false), (0, true), (1, false), (2, false), (4, false)] {
                let options = json!({"parent": parent, "recalibrate": recalibrate});
                // Pretrained weights have no output layer for these classes yet.
                cells.push(match epochs > 0 || parent.is_some() {
                    true => interval(&study.tuned(child, epochs, options)?["accuracy"])?,
                    false => "–".into(),
                });
            }
            table.row(format!("{child} from the {start}"), cells);
        }
    }
    Ok(vec![table])
}

pub fn levers(bench: &Bench, study: &mut Study) -> anyhow::Result<Vec<Table>> {
    // The largest pictures that have less than a fifth of the photographs' area.
    const FORMAT: &str = "1x1-b16-k7-q50";
    const LARGER: &str = "1x1-b16-k12-q50";
    let selected = study.select(
        &[FORMAT, LARGER].map(String::from),
        bench.quick_or(128, 768),
        &HELD_OUT,
    )?;
    study.use_net(RESNET)?;
    let (jpeg, lossless) = (
        format!("JPEG 75 at {SIDE}"),
        format!("PNG 0 at {}", SIDE / 16 * 7),
    );
    let all = json!({"parent": "jpeg", "teacher": "jpeg", "augment": true});
    let rows = [
        ("JPEG 75", jpeg.as_str(), EPOCHS, json!({"keep": "jpeg"})),
        (FORMAT, FORMAT, EPOCHS, json!({})),
        (
            "no loss from pruning or quantisation",
            &lossless,
            EPOCHS,
            json!({}),
        ),
        ("SGD instead of AdamW", FORMAT, EPOCHS, json!({"sgd": 0.04})),
        ("twice the epochs", FORMAT, 2 * EPOCHS, json!({})),
        ("flips and shifts", FORMAT, EPOCHS, json!({"augment": true})),
        (
            "starting from JPEG's net",
            FORMAT,
            EPOCHS,
            json!({"parent": "jpeg"}),
        ),
        (
            "distillation from JPEG's net",
            FORMAT,
            EPOCHS,
            json!({"teacher": "jpeg"}),
        ),
        ("the last four together", FORMAT, 2 * EPOCHS, all),
        ("resolution: keep 12", LARGER, EPOCHS, json!({})),
    ];
    let title = format!(
        "{RESNET}, trained for {EPOCHS} epochs; {selected}. Each row below the second differs from it as its name says."
    );
    let mut table = Table::new(title, ["net's input", "bytes", "accuracy, %"]);
    for (name, stored, epochs, options) in rows {
        bench.progress(name);
        let found = study.tuned(stored, epochs, options)?;
        let mut cells = sizes(&found)?;
        cells.push(interval(&found["accuracy"])?);
        table.row(name, cells);
    }
    Ok(vec![table])
}
