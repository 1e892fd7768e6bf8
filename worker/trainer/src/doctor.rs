//! The checks of `imgcalc doctor` that need libtorch. Each training runs in a child process with a time limit, because a
//! broken GPU may hang, and a process cannot change its device.

mod trial;

use imgcalc_worker::gpus;
use imgcalc_worker::hardware::{self, Device};
use std::io::{Read, Seek};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use trial::Trained;
pub use trial::{TrialArgs, train};

/// Time limit for trainings that were started together.
const LIMIT: Duration = Duration::from_secs(120);
/// A GPU rounds differently, so the loss of its first epoch may differ by this share from that of the CPU.
const LOSS_TOLERANCE: f64 = 0.05;
const ACCURACY_TOLERANCE: f64 = 0.1;
/// With more, a process would have too few images in a batch.
const TEAM_MAX: u16 = 16;

/// What was checked, and what was found or is wrong.
pub type Finding = (String, Result<String, String>);

pub fn check(device: Device, threads: u16) -> Vec<Finding> {
    let (mut findings, mut gpus) = (Vec::<Finding>::new(), Vec::new());
    let mut add = |name: &str, found| findings.push((name.into(), found));
    match crate::device::load(device) {
        Ok(cuda) => {
            let found = match &cuda {
                Some((cuda, built)) => format!(
                    "the driver supports {}; libtorch was built for {built}",
                    cuda.driver.cuda
                ),
                None if device == Device::Cpu => "not used, as requested".into(),
                None => "this process was given no GPU".into(),
            };
            add("CUDA", Ok(found));
            let cuda = cuda.map(|(cuda, _)| cuda);
            add(
                "hardware class",
                hardware::class(cuda.as_ref(), threads, 1).map_err(|error| error.to_string()),
            );
            gpus = cuda.map(|cuda| cuda.driver.gpus).unwrap_or_default();
        }
        Err(refusal) => add("CUDA", Err(refusal.to_string())),
    }
    add("libtorch", Ok(imgcalc_engine::fingerprint()));
    let cpu = finish(Trial::start(None, &[]), Instant::now());
    add(
        "training on the CPU",
        cpu.as_ref().map(Trained::words).map_err(String::clone),
    );
    let Ok(cpu) = cpu else {
        return findings;
    };
    let (count, since) = (gpus.len() as u16, Instant::now());
    let trials = Vec::from_iter((0..count).map(|position| Trial::start(Some(position), &[])));
    for (position, (gpu, trial)) in gpus.iter().zip(trials).enumerate() {
        let found = finish(trial, since).and_then(|trained| like_cpu(&trained, &cpu));
        add(
            &format!("training on GPU {position}"),
            found.map(|words| format!("{gpu}: {words}")),
        );
    }
    match count {
        0 => add("2 processes together", together(&[None; 2], &cpu)),
        1 => {}
        _ => {
            let team = Vec::from_iter((0..count.min(TEAM_MAX)).map(Some));
            add(&format!("{} GPUs together", team.len()), together(&team, &cpu));
        }
    }
    findings
}

fn like_cpu(trained: &Trained, cpu: &Trained) -> Result<String, String> {
    let is_close = (trained.first_loss / cpu.first_loss - 1.0).abs() <= LOSS_TOLERANCE;
    if !is_close || trained.accuracy < cpu.accuracy - ACCURACY_TOLERANCE {
        return Err(format!("{}, but the CPU has {}", trained.words(), cpu.words()));
    }
    Ok(trained.words())
}

/// Trains one net on these devices. Its loss differs from that of one device, because each normalises its own images.
fn together(gpus: &[Option<u16>], cpu: &Trained) -> Result<String, String> {
    let folder = tempfile::tempdir().map_err(|error| error.to_string())?;
    let start = |(number, gpu): (usize, &Option<u16>)| {
        let meeting = format!("--meeting={}", folder.path().join("meeting").display());
        Trial::start(
            *gpu,
            &[
                meeting,
                format!("--number={number}"),
                format!("--size={}", gpus.len()),
            ],
        )
    };
    let (mut trials, since) = (
        gpus.iter()
            .enumerate()
            .map(start)
            .collect::<Result<Vec<_>, _>>()?,
        Instant::now(),
    );
    // If one fails, the others may wait for it forever.
    let mut all = Vec::new();
    while !trials.is_empty() {
        match trials.iter_mut().position(|trial| trial.is_due(since)) {
            Some(at) => all.push(trials.remove(at).result()?),
            None => std::thread::sleep(POLL),
        }
    }
    let first = &all[0];
    if all.iter().any(|trained| trained.weights != first.weights) {
        return Err("the processes ended with different weights".into());
    }
    if first.accuracy < cpu.accuracy - ACCURACY_TOLERANCE {
        return Err(format!("{}, but the CPU has {}", first.words(), cpu.words()));
    }
    Ok(format!("{}, the same weights in all", first.words()))
}

const POLL: Duration = Duration::from_millis(20);

fn finish(trial: Result<Trial, String>, since: Instant) -> Result<Trained, String> {
    let mut trial = trial?;
    while !trial.is_due(since) {
        std::thread::sleep(POLL);
    }
    trial.result()
}

/// A process that trains. It is killed when this is dropped.
struct Trial {
    child: Child,
    /// Its stdout and stderr.
    output: std::fs::File,
}

impl Trial {
    /// Starts it on the GPU at this position, or on the CPU.
    fn start(gpu: Option<u16>, arguments: &[String]) -> Result<Trial, String> {
        let start = || {
            let output = tempfile::tempfile()?;
            let child = Command::new(std::env::current_exe()?)
                .args([
                    "trial",
                    "--device",
                    gpu.map_or(Device::Cpu, |_| Device::Cuda).name(),
                ])
                .args(arguments)
                .envs(gpu.map(|gpu| (gpus::VISIBLE, gpus::select(gpu..gpu + 1))))
                .stdin(Stdio::null())
                .stdout(output.try_clone()?)
                .stderr(output.try_clone()?)
                .spawn()?;
            Ok(Trial { child, output })
        };
        start().map_err(|error: std::io::Error| format!("cannot start a process: {error}"))
    }

    fn is_due(&mut self, since: Instant) -> bool {
        since.elapsed() > LIMIT || !matches!(self.child.try_wait(), Ok(None))
    }

    fn result(mut self) -> Result<Trained, String> {
        let Ok(Some(status)) = self.child.try_wait() else {
            return Err(format!(
                "no result after {} s; NCCL_DEBUG=INFO may show why in a worker's log",
                LIMIT.as_secs()
            ));
        };
        let mut text = String::new();
        let read = self
            .output
            .rewind()
            .and_then(|()| self.output.read_to_string(&mut text));
        read.map_err(|error| error.to_string())?;
        let trained = text.lines().find_map(|line| serde_json::from_str(line).ok());
        trained.ok_or_else(|| format!("{} ({status})", text.lines().last().unwrap_or("no output")))
    }
}

impl Drop for Trial {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use imgcalc_shared::digest::Digest;

    #[test]
    fn a_gpu_may_round_differently_but_not_compute_something_else() {
        let trained = |first_loss, accuracy| Trained {
            first_loss,
            accuracy,
            weights: Digest::of(b""),
        };
        for (loss, accuracy, is_fine) in [
            (1.01, 0.98, true),
            (1.2, 1.0, false),
            (1.0, 0.5, false),
            (f64::NAN, 1.0, false),
        ] {
            assert_eq!(
                like_cpu(&trained(loss, accuracy), &trained(1.0, 1.0)).is_ok(),
                is_fine,
                "{loss} {accuracy}"
            );
        }
    }
}
