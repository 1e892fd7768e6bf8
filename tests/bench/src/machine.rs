//! The machine and the commit on which figures were measured.

use crate::root;
use std::fs::read_to_string;
use std::process::Command;
use std::time::Duration;

/// Processor, threads available to this program, and memory.
pub fn described() -> String {
    let processor = field("/proc/cpuinfo", "model name").unwrap_or_else(|| "an unknown processor".into());
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let memory = field("/proc/meminfo", "MemTotal")
        .and_then(|text| text.split(' ').next()?.parse::<f64>().ok())
        .map_or(String::new(), |kib| format!(", {:.0} GiB", kib / 1048576.0));
    format!("{processor}, {threads} threads{memory}")
}

fn field(file: &str, wanted: &str) -> Option<String> {
    let text = read_to_string(file).ok()?;
    text.lines().find_map(|line| {
        let (name, value) = line.split_once(':')?;
        (name.trim() == wanted).then(|| value.trim().to_string())
    })
}

/// Share of processor capacity that is in use while this program waits for one second. Includes time that a
/// hypervisor gives to other machines.
pub fn busy() -> f64 {
    let [before, after] = [Duration::ZERO, Duration::from_secs(1)].map(|pause| {
        std::thread::sleep(pause);
        ticks()
    });
    let [idle, all] = [after[0] - before[0], after[1] - before[1]];
    if all > 0.0 { 1.0 - idle / all } else { 0.0 }
}

/// Idle ticks and all ticks since the machine started; 0 if the kernel does not count them.
fn ticks() -> [f64; 2] {
    let text = read_to_string("/proc/stat").unwrap_or_default();
    let line = text.lines().next().unwrap_or_default();
    // user, nice, system, idle, iowait, irq, softirq, steal; guest time is included in user.
    let ticks: Vec<f64> = line
        .split_whitespace()
        .skip(1)
        .take(8)
        .filter_map(|word| word.parse().ok())
        .collect();
    [ticks.iter().skip(3).take(2).sum(), ticks.iter().sum()]
}

/// The commit that is checked out, and whether any file other than documentation differs from it.
pub fn commit() -> String {
    let commit = printed("git", &["rev-parse", "--short", "HEAD"]);
    let changes = printed(
        "git",
        &[
            "status",
            "--porcelain",
            "--untracked-files=no",
            "--",
            ":!*.md",
            ":!docs/benchmarks",
        ],
    );
    match changes.is_empty() {
        true => format!("commit {commit}"),
        false => format!("commit {commit} with changes"),
    }
}

/// Today's date in UTC, as YYYY-MM-DD.
pub fn date() -> String {
    printed("date", &["-u", "+%Y-%m-%d"])
}

fn printed(program: &str, arguments: &[&str]) -> String {
    let output = Command::new(program).args(arguments).current_dir(root()).output();
    output.map_or("unknown".into(), |output| {
        String::from_utf8_lossy(&output.stdout).trim().to_string()
    })
}
