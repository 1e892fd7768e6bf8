//! Trainings on several devices. The runner computes on the first device. For each additional device it starts a
//! companion: the same program with the same arguments, which loads the same images and trains the same net on its
//! share of each batch. Only the runner obeys the observer and writes to the base.
//!
//! ```text
//!     runner ─▶ companion    one line: its part. When stdin closes, the companion exits, even in the middle of a step.
//!     companion ─▶ runner    one line when it has loaded its images, and one if it fails
//! ```

use super::super::Context;
use imgcalc_engine::{Course, Init, Position, Team, Wish};
use imgcalc_shared::attempt::Progress;
use imgcalc_shared::task::{Failure, FailureClass, TrainTask};
use imgcalc_shared::training::Hyper;
use imgcalc_worker::runner::protocol::{self, Event};
use rustix::process::{Signal, getpid, kill_process};
use serde::{Deserialize, Serialize};
use std::convert::Infallible;
use std::io::{self, BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use std::time::Duration;

/// Argument that makes a runner a companion.
const ARGUMENT: &str = "--companion";
/// Minimum number of images per step in a process on a CPU: normalisation layers need several.
const CPU_IMAGES_MIN: u32 = 4;
/// How long to wait for a companion to report why it failed.
const REASON_LIMIT: Duration = Duration::from_secs(2);
/// Time allowed for a training to notice that a companion is gone. On a GPU, it would wait forever.
const NOTICE_LIMIT: Duration = Duration::from_secs(10);

/// What a companion does.
#[derive(Debug, Serialize, Deserialize)]
struct Part {
    task: TrainTask,
    /// See [`Team::join`].
    meeting: PathBuf,
    number: u16,
    devices: u16,
    /// The kind of device, which all processes must share.
    kind: String,
    /// Whether it may keep more than a window of images on its GPU.
    is_large: bool,
}

#[derive(Debug, Serialize, Deserialize)]
enum Report {
    Ready,
    Failed(Failure),
}

/// Number of devices to use for batches of this size.
pub(super) fn useful(devices: u16, batch: usize, is_gpu: bool) -> u16 {
    let images_min = if is_gpu {
        Hyper::GPU_IMAGES_MIN
    } else {
        CPU_IMAGES_MIN
    };
    let most = u16::try_from(batch / images_min as usize).unwrap_or(u16::MAX);
    devices.min(most).max(1)
}

/// Runs `train` in a team with a companion on each device but the first.
pub(super) fn with<T>(
    task: TrainTask,
    devices: u16,
    is_large: bool,
    train: impl FnOnce(&Team) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let failed = |error: io::Error| Failure::machine(format!("cannot use {devices} devices: {error}"));
    let folder = tempfile::tempdir().map_err(failed)?;
    let mut companions = Companions::start(task, devices, is_large, folder.path()).map_err(failed)?;
    companions.wait()?;
    let team = Team::join(&folder.path().join(MEETING), 0, devices);
    let trained = team.map_err(Failure::from).and_then(|team| {
        drop(folder);
        tracing::info!("training on {devices} devices");
        train(&team)
    });
    trained.map_err(|failure| companions.explain(failure))
}

/// Name of the file through which the processes find each other.
const MEETING: &str = "meeting";

/// The processes on all devices but the first. They are killed when this is dropped.
struct Companions {
    children: Vec<Child>,
    /// Reports, each with the index of its companion; `None` if it is gone.
    reports: Receiver<(usize, Option<Report>)>,
    dismissed: Arc<AtomicBool>,
}

impl Companions {
    fn start(task: TrainTask, devices: u16, is_large: bool, folder: &Path) -> io::Result<Companions> {
        let (sender, reports) = channel();
        let mut companions = Companions {
            children: Vec::new(),
            reports,
            dismissed: Arc::default(),
        };
        let mut part = Part {
            task,
            meeting: folder.join(MEETING),
            number: 0,
            devices,
            kind: imgcalc_engine::device_name().into(),
            is_large,
        };
        for number in 1..devices {
            part.number = number;
            let gpu = (part.kind == "cuda").then(|| imgcalc_worker::gpus::select(number..number + 1));
            let mut child = Command::new(std::env::current_exe()?)
                .args(std::env::args_os().skip(1))
                .arg(ARGUMENT)
                .envs(gpu.map(|gpu| (imgcalc_worker::gpus::VISIBLE, gpu)))
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .spawn()?;
            let pipes = child.stdin.as_mut().zip(child.stdout.take());
            let (stdin, stdout) = pipes.ok_or_else(|| io::Error::other("a pipe is missing"))?;
            stdin.write_all(&line(&part)?)?;
            let (sender, dismissed) = (sender.clone(), companions.dismissed.clone());
            let place = companions.children.len();
            thread::spawn(move || listen(stdout, place, &sender, &dismissed));
            companions.children.push(child);
        }
        Ok(companions)
    }

    /// Waits until all companions are ready.
    fn wait(&mut self) -> Result<(), Failure> {
        for _ in 0..self.children.len() {
            match self.reports.recv() {
                Ok((_, Some(Report::Ready))) => {}
                Ok((place, report)) => return Err(self.failure(place, report)),
                Err(_) => return Err(Failure::machine("no companion sent a report")),
            }
        }
        Ok(())
    }

    /// A companion's failure if that is what ended the training, otherwise the training's own failure.
    fn explain(&mut self, own: Failure) -> Failure {
        match own.class {
            FailureClass::WorkerLost => match self.reports.recv_timeout(REASON_LIMIT) {
                Ok((place, report)) => self.failure(place, report),
                Err(_) => own,
            },
            _ => own,
        }
    }

    fn failure(&mut self, place: usize, report: Option<Report>) -> Failure {
        if let Some(Report::Failed(failure)) = report {
            return failure;
        }
        let how = self.children[place].wait();
        let how = how.map_or_else(|error| error.to_string(), |status| status.to_string());
        let (number, all) = (place + 2, self.children.len() + 1);
        let message = format!("the process on device {number} of {all} is gone ({how})");
        Failure::new(FailureClass::WorkerLost, message)
    }
}

impl Drop for Companions {
    fn drop(&mut self) {
        self.dismissed.store(true, Ordering::Relaxed);
        for child in &mut self.children {
            let _ = child.kill();
        }
        for child in &mut self.children {
            let _ = child.wait();
        }
    }
}

/// Passes on what a companion reports, until it has failed or is gone. Then kills this process too, unless the
/// training ends on its own.
fn listen(
    stdout: ChildStdout,
    place: usize,
    sender: &Sender<(usize, Option<Report>)>,
    dismissed: &AtomicBool,
) {
    let lines = BufReader::new(stdout).lines().map_while(Result::ok);
    let mut reports = lines.filter_map(|line| serde_json::from_str(&line).ok());
    let failure = loop {
        let report = reports.next();
        let failure = match &report {
            Some(Report::Ready) => None,
            Some(Report::Failed(failure)) => Some(Some(failure.clone())),
            None => Some(None),
        };
        let _ = sender.send((place, report));
        if let Some(failure) = failure {
            break failure;
        }
    };
    thread::sleep(NOTICE_LIMIT);
    if !dismissed.load(Ordering::Relaxed) {
        tracing::error!(
            "the process on device {} has failed, and the training is stuck",
            place + 2
        );
        // The training is stuck, so it cannot report this itself.
        if let Some(failure) = failure {
            let _ = protocol::write_line(&mut io::stdout().lock(), &Event::Failed(failure));
        }
        end();
    }
}

fn line(message: &impl Serialize) -> io::Result<Vec<u8>> {
    let mut line = serde_json::to_vec(message)?;
    line.push(b'\n');
    Ok(line)
}

/// Not `exit()`: it would tear down libtorch while another thread is using it.
fn end() {
    let _ = kill_process(getpid(), Signal::KILL);
}

/// Takes part in the training of the runner that started this process. That runner also terminates this process.
pub fn accompany(open: impl FnOnce() -> Result<Context, Failure>) -> io::Result<()> {
    let mut received = String::new();
    io::stdin().read_line(&mut received)?;
    let part: Part = serde_json::from_str(&received)?;
    thread::spawn(|| {
        let _ = io::copy(&mut io::stdin().lock(), &mut io::sink());
        end();
    });
    let Err(failure) = train_part(&part, open);
    match failure.class {
        // The runner notices on its own that the team has broken up.
        FailureClass::WorkerLost => stay(),
        _ => report(&Report::Failed(failure)),
    }
}

/// Waits for the runner to terminate this process.
fn stay() -> ! {
    loop {
        thread::park();
    }
}

fn report(report: &Report) -> io::Result<()> {
    let mut stdout = io::stdout().lock();
    stdout.write_all(&line(report)?)?;
    stdout.flush()
}

fn train_part(part: &Part, open: impl FnOnce() -> Result<Context, Failure>) -> Result<Infallible, Failure> {
    let (task, kind) = (&part.task, imgcalc_engine::device_name());
    if kind != part.kind {
        let message = format!(
            "device {} is of kind {kind}, but the first one is of kind {}",
            part.number + 1,
            part.kind
        );
        return Err(Failure::machine(message));
    }
    imgcalc_engine::set_threads(task.threads.into());
    let mut context = open()?;
    if !part.is_large {
        context.images.use_windows();
    }

    let (mut feeds, read) = context.feeds_of(task)?;
    let net = context.definition(&task.net)?;
    report(&Report::Ready).map_err(|error| Failure::machine(error.to_string()))?;
    let team = Team::join(&part.meeting, part.number, part.devices)?;
    let course = Course {
        hyper: &task.hyper,
        leg: task.range,
        team: Some(&team),
    };
    let trained = imgcalc_engine::train(&net, course, &mut feeds, Init::Scratch, None, &mut Silent);
    trained.map_err(|error| read.failure().unwrap_or_else(|| error.into()))?;
    // The runner may not have received the last sum yet, so the team must not break up.
    stay()
}

/// For a training that reports and stores nothing. In a team, the runner alone decides when to stop and what to store.
pub(crate) struct Silent;

impl imgcalc_engine::Observer for Silent {
    fn progress(&mut self, _: &Progress) {}

    fn wish(&self, _: Position) -> Wish {
        Wish::Continue
    }

    fn checkpoint(&mut self, _: Position, _: Vec<u8>) -> Result<(), String> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_device_gets_several_images() {
        for (devices, batch, used) in [(1, 64, 1), (8, 64, 8), (8, 16, 4), (8, 3, 1)] {
            assert_eq!(useful(devices, batch, false), used, "{devices} {batch}");
        }
        assert_eq!(
            [16, 32, 127, 128].map(|batch| useful(8, batch, true)),
            [1, 2, 7, 8]
        );
    }
}
