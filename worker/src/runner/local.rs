//! Runs the tasks of a prediction or a conversion for a command on this machine, without an agent, on all cores or GPUs.
//!
//! Each line of stdin is a task. Stdout gets its [`Event::Progress`], and then [`Event::Done`] or [`Event::Failed`]. The process ends
//! with its input, after a failure, or with its parent. On SIGTERM, the task first saves its work. SIGINT is left to the command.

use super::inbox::Ending;
use super::protocol::{self, BadLine, Event};
use super::{Reporter, guarded, panic_failure};
use crate::gpus::VISIBLE;
use crate::hardware::{self, Device};
use crate::stages::jobs::{JobContext, JobTask};
use crate::stages::predict::Resources;
use anyhow::{Context, bail};
use imgcalc_data::local_files::ignore_closed_pipe;
use imgcalc_shared::task::Task;
use rustix::process::{Signal, set_parent_process_death_signal};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, sync_channel};
use std::{io, thread};
use tokio::signal::unix::{SignalKind, signal};

/// `choose` makes the process compute on a device, and returns the number of its GPUs. Models use those in `gpus`, or all if that is empty.
pub fn run<S: super::Stages>(
    device: Device,
    mut gpus: Vec<u8>,
    choose: impl FnOnce(Device) -> anyhow::Result<usize>,
) -> anyhow::Result<()> {
    set_parent_process_death_signal(Some(Signal::KILL))?;
    let ending = Arc::new(Ending::default());
    let tasks = listen(ending.clone()).context("cannot handle signals")?;
    if device == Device::Cuda {
        crate::onnx_runtime::require_gpu();
    }
    let count = choose(device)?;
    if let Some(number) = gpus.iter().find(|number| usize::from(**number) >= count) {
        bail!(
            "--device names cuda:{number}, but the driver offers only {count} GPUs, which are numbered from 0; check {VISIBLE}"
        );
    }
    if gpus.is_empty() {
        gpus.extend((0..=u8::MAX).take(count));
    }
    crate::onnx_runtime::set_gpus(gpus.clone());
    let resources = Resources {
        threads: hardware::cores(),
        gpus: gpus.len(),
        learn: S::LEARN,
    };
    let mut observer = Reporter { ending, seat: None };
    let mut context = JobContext::default();
    while let Ok(Some(task)) = tasks.recv() {
        let task =
            task.context("cannot read the task; install imgcalc and imgcalc-worker from one release")?;
        let step = JobTask::of(&task).with_context(|| format!("only a worker of a group can run {task}"))?;
        let result = guarded(|| context.run(step, 0, resources, &mut observer))
            .unwrap_or_else(|panic| Err(panic_failure::<S>(&task, &panic)));
        let has_failed = result.is_err();
        ignore_closed_pipe(protocol::write_line(
            &mut io::stdout().lock(),
            &Event::from(result),
        ))?;
        if has_failed {
            break;
        }
    }
    Ok(())
}

/// Receives the lines of stdin, and `None` at its end or on SIGTERM.
fn listen(ending: Arc<Ending>) -> io::Result<Receiver<Option<Result<Task, BadLine>>>> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let mut terminate = runtime.block_on(async { signal(SignalKind::terminate()) })?;
    super::ignore_signals()?;
    let (sender, receiver) = sync_channel(0);
    let on_signal = sender.clone();
    thread::spawn(move || {
        runtime.block_on(terminate.recv());
        ending.raise(true);
        let _ = on_signal.send(None);
    });
    thread::spawn(move || {
        let mut stdin = io::stdin().lock();
        while sender
            .send(protocol::read_line(&mut stdin).ok().flatten())
            .is_ok()
        {}
    });
    Ok(receiver)
}
