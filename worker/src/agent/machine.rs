//! The name and the hardware class of this machine.

use crate::gpus;
use crate::hardware::Device;
use std::path::Path;
use std::process::Stdio;
use tokio::process::Command;

/// The host name, or `localhost` if it is not known.
pub(crate) fn name() -> String {
    let name = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    match name.trim() {
        "" => "localhost".to_string(),
        name => name.to_string(),
    }
}

/// The hardware class, as printed by the program's `hardware` subcommand. If the agent itself queried the
/// GPU, it would keep some of the GPU's memory in use. `gpus` limits which GPUs the program sees.
/// If no GPU can be used, the program is not started.
pub(super) async fn hardware(
    program: &Path,
    device: Device,
    threads: u16,
    devices: u16,
    gpus: Option<&str>,
) -> std::io::Result<String> {
    if device == Device::Cpu
        || device == Device::Auto && std::env::var_os(gpus::VISIBLE).is_some_and(|visible| visible.is_empty())
    {
        return crate::hardware::class(None, threads, devices).map_err(std::io::Error::other);
    }
    let output = Command::new(program)
        .args(["hardware", "--threads", &threads.to_string()])
        .args(["--device", device.name()])
        .args(["--devices", &devices.to_string()])
        .envs(gpus.map(|gpus| (gpus::VISIBLE, gpus)))
        .stdin(Stdio::null())
        .output()
        .await?;
    let text = String::from_utf8_lossy(&output.stdout).trim().to_string();
    if output.status.success() && !text.is_empty() && text.len() <= 256 {
        return Ok(text);
    }
    let said = String::from_utf8_lossy(&output.stderr);
    Err(std::io::Error::other(match said.lines().last() {
        Some(reason) => reason.trim_start_matches("error: ").to_string(),
        None => format!("`hardware` printed no hardware class ({})", output.status),
    }))
}
