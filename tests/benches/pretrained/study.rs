//! What the sections share: the imported photographs, and the Python process that runs the nets.

use anyhow::Context;
use imgcalc_bench::{Bench, Peer, number, number_in, root, setting};
use imgcalc_tests::programs;
use serde_json::{Value, json};
use std::path::PathBuf;

/// Pixels along one side of a photograph.
pub const SIDE: u32 = 128;
/// The net for the sections that use only one.
pub const RESNET: &str = "resnet18.a1_in1k";
/// A nearly lossless format.
const WHOLE: &str = "1x1-b8-k15-q1";

pub struct Study {
    pub peer: Peer,
    pub photos: PathBuf,
    /// Trainings per cell.
    pub seeds: u32,
    base: PathBuf,
}

impl Study {
    pub fn prepare(bench: &mut Bench) -> anyhow::Result<Study> {
        let photos = setting("PHOTOS")
            .context("specify a folder with one subfolder of photographs per class: PHOTOS=folder")?;
        let mut peer = Peer::start(
            "tests/benches/pretrained/serve.py",
            &["pytorch", "pretrained", "python-package"],
        )?;
        peer.ask(&json!({"do": "start", "threads": number("THREADS", 2)?}))?;
        let versions = peer.versions(&["torch", "timm"])?;
        bench.note(&format!(
            "{versions}; JPEG and WebP by Pillow. ± is the standard deviation over seeds."
        ));
        Ok(Study {
            peer,
            photos: root().canonicalize()?.join(photos),
            seeds: number("SEEDS", bench.quick_or(1, 2))?,
            base: bench.folder.join("base"),
        })
    }

    /// Stores the photographs in these formats, and selects at most `train` of them to train on and the splits to test
    /// on. Returns a description of the selection.
    pub fn select(&mut self, formats: &[String], train: u32, held_out: &[&str]) -> anyhow::Result<String> {
        let mut import = programs::imgcalc();
        import.args(["data", "import"]).arg(&self.photos);
        import.arg("--base").arg(&self.base).arg("--name=photos");
        import.arg(format!("--size={SIDE}"));
        programs::run(import.arg(format!("--columns={WHOLE},{}", formats.join(",")))).ok();
        let request = json!({"do": "photographs", "base": self.base, "train": train, "held_out": held_out});
        let counts = self.peer.ask(&request)?;
        Ok(format!(
            "{} photographs to train on and {} to test on",
            counts["train"], counts["held_out"]
        ))
    }

    pub fn use_net(&mut self, name: &str) -> anyhow::Result<Value> {
        self.peer.ask(&json!({"do": "net", "name": name}))
    }

    /// Fine-tunes the net once per seed. `options` are the further arguments of `tuned` in serve.py.
    pub fn tuned(&mut self, stored: &str, epochs: u32, mut options: Value) -> anyhow::Result<Value> {
        (options["do"], options["stored"]) = ("tuned".into(), stored.into());
        (options["seeds"], options["epochs"]) = (self.seeds.into(), epochs.into());
        self.peer.ask(&options)
    }
}

/// The size of the net's input and the bytes per photograph in an answer.
pub fn sizes(found: &Value) -> anyhow::Result<Vec<String>> {
    let side = number_in(found, "input")?;
    Ok(vec![
        format!("{side}×{side}"),
        format!("{:.0}", number_in(found, "bytes")?),
    ])
}

/// Mean and standard deviation of a list of accuracies, in percent.
pub fn interval(shares: &Value) -> anyhow::Result<String> {
    let shares: Vec<f64> = serde_json::from_value(shares.clone())?;
    let count = shares.len() as f64;
    let mean = shares.iter().sum::<f64>() / count;
    let variance = shares.iter().map(|share| (share - mean).powi(2)).sum::<f64>() / (count - 1.0);
    Ok(match shares.len() {
        1 => format!("{:.1}", 100.0 * mean),
        _ => format!("{:.1} ± {:.1}", 100.0 * mean, 100.0 * variance.sqrt()),
    })
}
