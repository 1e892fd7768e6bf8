//! `imgcalc doctor`: checks this machine, and prints one line for each finding.

mod answers;
mod search;

use crate::run::gpus::{Trial, trial_command};
use crate::show::output::Exit;
use anyhow::{Context, ensure};
use imgcalc_client::target::Target;
use imgcalc_data::local_files::ignore_closed_pipe;
use imgcalc_data::{Base, dataset};
use imgcalc_program::{note, printable};
use std::collections::BTreeSet;
use std::io::Write;
use std::process::Stdio;
use std::time::Duration;
use tokio::process::Command;
use tokio::time::timeout;

/// Time limit for the base, the coordinators and the host.
const LIMIT: Duration = Duration::from_secs(20);
/// Time limit for the worker, whose trainings have their own.
const WORKER_LIMIT: Duration = Duration::from_secs(400);
/// Environment variables whose names contain one of these words hold secrets.
const SECRET_WORDS: [&str; 7] = [
    "SECRET",
    "TOKEN",
    "PASSWORD",
    "KEY",
    "SAS",
    "CREDENTIAL",
    "CONNECTION_STRING",
];
/// Shorter values are settings, and would match by chance.
const SECRET_BYTES_MIN: usize = 8;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// A base to check. A small object is written to it and deleted again.
    #[arg(long, env = "IMGCALC_BASE", hide_env_values = true)]
    base: Option<String>,
    /// Where nets run, as for a worker.
    #[arg(long, env = "IMGCALC_DEVICE", default_value = "auto", value_parser = ["auto", "cpu", "cuda"])]
    device: String,
}

struct Report {
    secrets: Vec<String>,
    has_failed: bool,
}

impl Report {
    fn line(&self, verdict: &str, name: &str, text: &str) {
        let text = printable(without_secrets(text, &self.secrets));
        let _ = ignore_closed_pipe(writeln!(std::io::stdout(), "{verdict:<8}{name:<22}{text}"));
    }

    fn add(&mut self, name: &str, found: anyhow::Result<String>) {
        self.has_failed |= found.is_err();
        match found {
            Ok(text) => self.line("ok", name, &text),
            Err(error) => self.line("FAILED", name, &format!("{error:#}")),
        }
    }

    /// For what this machine may not need.
    fn skip(&self, name: &str, why: &str) {
        self.line("skipped", name, why);
    }
}

pub(crate) async fn run(arguments: Args, target: anyhow::Result<Target>) -> anyhow::Result<()> {
    let variables = std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
    let mut report = Report {
        secrets: secrets(variables),
        has_failed: false,
    };
    let kernel = std::fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
    report.add(
        "imgcalc",
        Ok(format!("{} on Linux {}", imgcalc_version::VERSION, kernel.trim())),
    );
    if let Ok(driver) = std::fs::read_to_string("/proc/driver/nvidia/version") {
        report.add("driver", Ok(driver.lines().next().unwrap_or_default().into()));
    }
    let (gpu, gpus) = devices(&mut report, &arguments.device).await;
    let gpus = if report.has_failed { 0 } else { gpus };
    match arguments.base {
        Some(url) => report.add(
            "base",
            limited(LIMIT, async {
                tokio::task::spawn_blocking(move || base(&url)).await?
            })
            .await,
        ),
        None => report.skip("base", "name one with --base"),
    }
    match target {
        Ok(target) if !target.has_ledger().unwrap_or(true) => {
            report.skip("coordinators", "name them with --to")
        }
        target => report.add("coordinators", limited(LIMIT, coordinators(target)).await),
    }
    let devices = host(&mut report, gpu).await;
    answers::check(&mut report, &devices).await;
    search::check(&mut report, if devices.is_empty() { 0 } else { gpus }).await;
    note!("To report a bug, attach these lines. They name machines and buckets, but no secrets.");
    ensure!(!report.has_failed, Exit(1));
    Ok(())
}

/// Adds the findings of the worker program, and returns the position of the GPU on which to try the host, and the number of GPUs.
async fn devices(report: &mut Report, device: &str) -> (Option<usize>, usize) {
    let program = match imgcalc_cluster::find_program() {
        Ok(program) => program,
        Err(error) => {
            report.skip("worker", &error.to_string());
            return (None, 0);
        }
    };
    let findings = limited(WORKER_LIMIT, async {
        let printed = output(Command::new(&program).args(["doctor", "--device", device])).await?;
        Ok(serde_json::from_slice::<Vec<(String, Result<String, String>)>>(
            &printed,
        )?)
    });
    let findings = findings
        .await
        .unwrap_or_else(|error| vec![("worker".into(), Err(format!("{error:#}")))]);
    for (name, found) in findings {
        report.add(&name, found.map_err(anyhow::Error::msg));
    }
    let trials = limited(WORKER_LIMIT, async {
        let printed = output(Command::from(trial_command(&program)).args(["--device", device])).await?;
        Ok(serde_json::from_slice::<Vec<Trial>>(&printed)?)
    });
    match trials.await {
        Ok(trials) => (models_on_gpus(report, &trials), trials.len()),
        Err(error) => {
            report.add("models on GPUs", Err(error));
            (None, 0)
        }
    }
}

/// Returns the first GPU that works. If none does, this may be a machine that only trains, and the host's warning says why.
fn models_on_gpus(report: &mut Report, trials: &[Trial]) -> Option<usize> {
    let Some(usable) = trials.iter().position(|trial| trial.failure.is_none()) else {
        return trials.first().map(|_| 0);
    };
    for (position, trial) in trials.iter().enumerate() {
        let found = match &trial.failure {
            None => Ok("ONNX Runtime runs a net".into()),
            Some(why) => Err(anyhow::anyhow!("{why}")),
        };
        report.add(&format!("models on GPU {position}"), found);
    }
    Some(usable)
}

fn base(url: &str) -> anyhow::Result<String> {
    let base = Base::open_existing(url)?;
    let datasets = dataset::names(&base)?.len();
    base.check_conditions()?;
    Ok(format!(
        "{} can be read and written; datasets: {datasets}",
        base.url()
    ))
}

async fn coordinators(target: anyhow::Result<Target>) -> anyhow::Result<String> {
    let target = target?;
    let overview = target.source().await?.overview().await?;
    let classes = BTreeSet::from_iter(
        overview
            .workers
            .iter()
            .filter_map(|worker| worker.hardware.as_deref()),
    );
    let (builds, workers) = (overview.builds.len(), overview.workers.len());
    let classes = String::from_iter(classes.into_iter().map(|class| format!(", {class}")));
    Ok(format!(
        "{}; builds: {builds}; workers: {workers}{classes}",
        target.place()
    ))
}

/// Workers run models with the host's code and library. A machine that only trains needs neither. Returns the devices that work.
async fn host(report: &mut Report, gpu: Option<usize>) -> Vec<&'static str> {
    let mut devices = Vec::new();
    let Some(program) = imgcalc_cluster::find_beside("imgcalc-host") else {
        report.skip("host", "imgcalc-host is not installed");
        return devices;
    };
    let gpu = gpu.map(|position| ("cuda", format!("cuda:{position}")));
    for (device, option) in [("cpu", "cpu".into())].into_iter().chain(gpu) {
        let name = format!("host on {device}");
        match limited(
            LIMIT,
            output(Command::new(&program).args(["--check", "--device", &option])),
        )
        .await
        {
            Ok(_) => {
                devices.push(device);
                report.add(&name, Ok("ONNX Runtime runs a net".into()));
            }
            Err(error) => report.line(
                "warning",
                &name,
                &format!("no model or host can use this device: {error:#}"),
            ),
        }
    }
    devices
}

async fn limited<T>(limit: Duration, check: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<T> {
    let late = || format!("no answer within {} s", limit.as_secs());
    timeout(limit, check).await.ok().with_context(late)?
}

/// The stdout of a program. If it fails, the error is its last message.
async fn output(command: &mut Command) -> anyhow::Result<Vec<u8>> {
    let output = command.stdin(Stdio::null()).kill_on_drop(true).output().await;
    let output =
        output.with_context(|| format!("cannot start {}", command.as_std().get_program().display()))?;
    let said = String::from_utf8_lossy(&output.stderr);
    let said = said.rfind("error: ").map_or(&*said, |at| &said[at..]);
    ensure!(output.status.success(), "{} ({})", said.trim(), output.status);
    Ok(output.stdout)
}

/// The secret values among these environment variables, the longest first.
fn secrets(variables: impl Iterator<Item = (String, String)>) -> Vec<String> {
    let is_secret = |(name, value): &(String, String)| {
        value.len() >= SECRET_BYTES_MIN && SECRET_WORDS.iter().any(|word| name.to_uppercase().contains(word))
    };
    let mut secrets = Vec::from_iter(variables.filter(is_secret).map(|(_, value)| value));
    secrets.sort_by_key(|secret| std::cmp::Reverse(secret.len()));
    secrets
}

/// The text on one line, without these secrets, and without the user, password and query of any URL.
fn without_secrets(text: &str, secrets: &[String]) -> String {
    let text = secrets
        .iter()
        .fold(text.to_string(), |text, secret| text.replace(secret, "…"));
    let word = |word: &str| {
        let Some((scheme, rest)) = word.split_once("://") else {
            return word.to_string();
        };
        let (rest, query) = rest.split_once('?').map_or((rest, ""), |(rest, _)| (rest, "?…"));
        let (user, rest) = rest.rsplit_once('@').map_or(("", rest), |(_, rest)| ("…@", rest));
        format!("{scheme}://{user}{rest}{query}")
    };
    Vec::from_iter(text.split_whitespace().map(word)).join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_of_the_environment_and_of_urls_are_left_out() {
        let variables = [
            ("AWS_SECRET_ACCESS_KEY", "abcd/efgh"),
            ("AWS_REGION", "eu-north-1"),
            ("USE_KEY", "1"),
        ];
        let secrets = secrets(
            variables
                .into_iter()
                .map(|(name, value)| (name.into(), value.into())),
        );
        let text = "abcd/efgh in eu-north-1:\n GET https://me:pass@store/base?sig=123 failed";
        assert_eq!(
            without_secrets(text, &secrets),
            "… in eu-north-1: GET https://…@store/base?… failed"
        );
    }
}
