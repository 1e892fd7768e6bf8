//! Peak memory of a training, measured in a separate process, because earlier work would otherwise count too.

use crate::images::Imported;
use crate::ours::{self, Training, VALIDATION_IMAGES};
use crate::{Engine, SIDE};
use anyhow::Context;
use imgcalc_bench::{Bench, Table, mebibytes, ratio, repeated, short};
use imgcalc_shared::task::Input;
use imgcalc_shared::training::Net;
use imgcalc_worker::hardware::Device;
use serde::{Deserialize, Serialize};
use std::process::{Command, Stdio};

/// The argument that turns this program into the measured process.
pub const CHILD: &str = "--train-and-tell-memory";

const FORMAT: &str = "1x1-b8-k8-q20";
/// So few images that their planes take negligible memory compared with libtorch.
const FEW_IMAGES: u32 = 64;

#[derive(Debug, Serialize, Deserialize)]
struct Ask {
    base: String,
    training: Training,
    /// Whether images are read window by window.
    windows: bool,
}

/// Bytes in main memory and on the device, and images per second.
type Answer = (f64, Option<f64>, f64);

pub fn run(bench: &Bench, engine: &mut Engine) -> anyhow::Result<Vec<Table>> {
    let title = format!("Peak memory of a training on {FORMAT} in a separate process (VmHWM)");
    let head = [
        "planes",
        "main memory",
        "(main memory − first row's) ÷ planes",
        "device memory",
        "images/s",
    ];
    let mut table = Table::new(title, head);
    let pictures = repeated(
        &engine.pictures,
        bench.folder.join("repeated"),
        bench.quick_or(2, 6),
    )?;
    let imported = Imported::new(bench, &pictures, &[FORMAT])?;
    let all = imported.manifest.splits.train;
    let mut least = None;
    for (images, windows) in [(FEW_IMAGES, false), (all / 2, false), (all, false), (all, true)] {
        let training = Training {
            input: Input::Format(FORMAT.parse()?),
            // The net and its batches are small, so that activations do not affect the result.
            net: Net::SmallResnet {
                width: 2,
                blocks: vec![1],
            },
            batch: 8,
            seed: windows.into(),
            ..Training::new(&imported, images, engine.threads)
        };
        let ask = Ask {
            base: imported.url.clone(),
            training,
            windows,
        };
        let output = Command::new(std::env::current_exe()?)
            .args([CHILD, &serde_json::to_string(&ask)?])
            .stderr(Stdio::inherit())
            .output()?;
        anyhow::ensure!(
            output.status.success(),
            "the training exited with {}; see above",
            output.status
        );
        let (main, device, images_per_second): Answer = serde_json::from_slice(&output.stdout)?;
        let planes = 2.0 * f64::from(images + VALIDATION_IMAGES) * 3.0 * f64::from(SIDE).powi(2);
        let cells = [
            mebibytes(planes),
            mebibytes(main),
            ratio((main - *least.get_or_insert(main)) / planes),
            device.map_or("–".into(), mebibytes),
            short(images_per_second),
        ];
        let how = if windows {
            "window by window"
        } else {
            "all at once"
        };
        table.row(format!("{images} images, {how}"), cells);
    }
    Ok(vec![table])
}

/// Runs the requested training and prints one line with the answer.
pub fn child(ask: &str) -> anyhow::Result<()> {
    let ask: Ask = serde_json::from_str(ask)?;
    imgcalc_trainer::device::load(Device::Auto)?;
    let free = || imgcalc_engine::device_memory().map(|memory| memory.free_bytes as f64);
    let before = free();
    let mut context = ours::context(&ask.base, ask.training.threads)?;
    if ask.windows {
        // A window holds at least one row group.
        context = context.with_window_bytes(1);
    }
    let trained = ask.training.run(&mut context)?;
    let status = std::fs::read_to_string("/proc/self/status")?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    let kibibytes = line.and_then(|line| line.trim().strip_suffix("kB")?.trim().parse::<f64>().ok());
    let main = 1024.0 * kibibytes.context("/proc/self/status has no VmHWM")?;
    // libtorch keeps all memory that it has allocated, so the value at the end is the peak.
    let device = before.zip(free()).map(|(before, now)| before - now);
    let answer: Answer = (main, device, trained.images_per_second);
    println!("{}", serde_json::to_string(&answer)?);
    Ok(())
}
