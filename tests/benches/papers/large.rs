//! Imports made-up images in 1,000 classes and trains a net on them, to see how memory grows with their number.

use anyhow::{Context, ensure};
use imgcalc_bench::{Bench, Table, fresh, short};
use imgcalc_planning::explore::ChainLink;
use imgcalc_tests::processes::{MARK_VARIABLE, Role, marked};
use imgcalc_tests::programs;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

/// Number of ImageNet's training images.
const IMAGENET: u32 = 1_281_167;
const SIDE: u32 = 8;
const POLL: Duration = Duration::from_millis(50);
const MIB: f64 = (1 << 20) as f64;
/// One epoch on one format. The window holds 32,768 of its images, so every training streams.
const SPEC: &str = r#"
name = "large"
base = "base"
dataset = "large"
space = { samplings = ["1x1"], blocks = [8], keeps = { list = [4] }, quants = [20] }
net = { name = "small_resnet", width = 32, blocks = [1] }
training = { preset = "small-images", epochs = 1, optimizer = "adamw", learning_rate = 0.02, batch_size = 128, window_mib = 1 }
buckets = { count = 1, sampled = 1, formats_per_bucket = 1 }
baselines = { files = [] }
workers = { count = 1, threads = 1 }
"#;

#[derive(Deserialize)]
struct Status {
    chain: Vec<ChainLink>,
}

/// What a command and its child processes have used.
struct Used {
    seconds: f64,
    /// Peak resident memory in bytes.
    peaks: BTreeMap<Role, f64>,
}

pub fn run(bench: &Bench) -> anyhow::Result<Vec<Table>> {
    let counts = bench.quick_or([50_000, 100_000, 200_000], [80_000, 320_000, IMAGENET]);
    let mut rows = Vec::new();
    for images in counts {
        bench.progress(&format!("{images} images"));
        let folder = fresh(bench.folder.join("large"))?;
        let row = measure(&folder, images);
        std::fs::remove_dir_all(&folder)?;
        rows.push(row?);
    }
    let title = format!(
        "Synthetic images of {SIDE}×{SIDE} pixels in 1,000 classes; one epoch with a window of 1 MiB; peak resident memory"
    );
    let head = [
        "import, MiB",
        "coordinator, MiB",
        "training, MiB",
        "top-1, %",
        "top-5, %",
        "import, s",
        "build, s",
    ];
    let mut table = Table::new(title, head);
    for (images, row) in counts.iter().zip(rows) {
        table.row(format!("{images} images"), row.map(short));
    }
    Ok(vec![table])
}

/// The figures of one row.
fn measure(folder: &Path, images: u32) -> anyhow::Result<[f64; 7]> {
    write_images(&fresh(folder.join("source"))?, images)?;
    std::fs::write(folder.join("large.toml"), SPEC)?;
    let imgcalc = |words: &str| {
        let mut command = programs::imgcalc();
        command
            .current_dir(folder)
            .arg("--data-dir")
            .arg(folder)
            .args(words.split(' '));
        command
    };
    let import = watch(imgcalc(
        "data import source --base base --name large --split 96/4",
    ))?;
    let build = watch(imgcalc("build large.toml"))?;
    let status: Status = serde_json::from_slice(&imgcalc("status --json").output()?.stdout)?;
    let trained = status.chain.first().context("the build has trained nothing")?;
    let peak = |used: &Used, role| used.peaks.get(&role).map_or(f64::NAN, |bytes| bytes / MIB);
    Ok([
        peak(&import, Role::Coordinator),
        peak(&build, Role::Coordinator),
        peak(&build, Role::Runner),
        100.0 * trained.accuracy,
        100.0 * trained.top5_accuracy.unwrap_or(f64::NAN),
        import.seconds,
        build.seconds,
    ])
}

/// Writes IDX files. An image has three noisy bands, whose brightness gives the three digits of its label.
fn write_images(folder: &Path, images: u32) -> anyhow::Result<()> {
    let create = |name: &str, header: &[u32]| -> anyhow::Result<BufWriter<File>> {
        let mut file = BufWriter::new(File::create(folder.join(name))?);
        for number in header {
            file.write_all(&number.to_be_bytes())?;
        }
        Ok(file)
    };
    let mut pixels = create("train-images-idx3-ubyte", &[0x0803, images, SIDE, SIDE])?;
    let mut labels = create("train-labels-idx1-ubyte", &[0x0B01, images])?;
    // Knuth's linear congruential generator.
    let mut state = 1_u64;
    for image in 0..images {
        let label = image % 1000;
        labels.write_all(&(label as u16).to_be_bytes())?;
        for pixel in 0..SIDE * SIDE {
            state = state
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1_442_695_040_888_963_407);
            let digit = label / 10_u32.pow(pixel / SIDE / 3) % 10;
            pixels.write_all(&[21 * digit as u8 + (state >> 58) as u8])?;
        }
    }
    pixels.flush()?;
    Ok(labels.flush()?)
}

/// Runs a command to its end.
fn watch(mut command: Command) -> anyhow::Result<Used> {
    let mark = format!("large-{}", std::process::id());
    let start = Instant::now();
    let mut child = command.env(MARK_VARIABLE, &mark).stdout(Stdio::null()).spawn()?;
    let mut peaks: BTreeMap<Role, f64> = BTreeMap::new();
    while child.try_wait()?.is_none() {
        for process in marked(&mark) {
            let peak = peaks.entry(process.role).or_default();
            *peak = peak.max(peak_bytes(process.pid).unwrap_or(0.0));
        }
        std::thread::sleep(POLL);
    }
    ensure!(child.wait()?.success(), "{command:?} failed");
    let seconds = start.elapsed().as_secs_f64();
    Ok(Used { seconds, peaks })
}

/// The most resident memory that a process has had, according to the kernel; `None` if it has exited.
fn peak_bytes(pid: i32) -> Option<f64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"))?;
    let kibibytes: f64 = line.split_whitespace().next()?.parse().ok()?;
    Some(1024.0 * kibibytes)
}
