//! A deployment in a real host on one core, with `imgcalc classify` on another.

use anyhow::ensure;
use imgcalc_bench::Bench;
use imgcalc_tests::answers::text;
use imgcalc_tests::builds::Builds;
use imgcalc_tests::programs::{self, Running};
use imgcalc_tests::serving::started;
use serde_json::Value;
use std::path::PathBuf;
use std::process::Command;

pub struct Served {
    /// What `imgcalc deploy` has printed.
    pub deployed: Value,
    host: Running,
    address: String,
}

impl Served {
    pub fn new(bench: &Bench, builds: &Builds, name: &str, arguments: &[&str]) -> anyhow::Result<Served> {
        let out = format!("--out={}/{name}.onnx", bench.folder.display());
        let deployed: Value =
            builds.json(&[&["deploy", "--json", "--workers=2", &out], arguments].concat())?;
        std::fs::write(bench.folder.join(format!("{name}.json")), deployed.to_string())?;
        let packages = early(&deployed)
            .iter()
            .chain([&deployed])
            .map(|step| text(step, "file"));
        let (host, address) = started(
            on_core("1", "imgcalc-host")
                .arg("--listen=127.0.0.1:0")
                .args(packages),
        );
        Ok(Served {
            deployed,
            host,
            address,
        })
    }

    /// Asks an early step, or else the whole deployment.
    pub fn classify(&self, step: Option<&Value>, files: &[PathBuf]) -> anyhow::Result<Vec<Value>> {
        if files.is_empty() {
            return Ok(Vec::new());
        }
        let model = step.map_or(text(&self.deployed["package"], "name"), |step| {
            text(step, "model")
        });
        let output = on_core("0", "imgcalc")
            .args(["classify", "--json", "--host", &self.address, "--model", model])
            .args(files)
            .output()?;
        ensure!(
            output.status.success(),
            "{}",
            String::from_utf8_lossy(&output.stderr)
        );
        Ok(serde_json::from_slice(&output.stdout)?)
    }

    /// The CPU time of the host and of all clients so far.
    pub fn cpu_seconds(&self) -> anyhow::Result<f64> {
        let mut ticks = 0.0;
        // The user and system time of a process, and of its children, in proc_pid_stat(5).
        for (process, field) in [(self.host.pid().to_string(), 13), ("self".into(), 15)] {
            for count in std::fs::read_to_string(format!("/proc/{process}/stat"))?
                .split(' ')
                .skip(field)
                .take(2)
            {
                ticks += count.parse::<f64>()?;
            }
        }
        Ok(ticks / 100.0)
    }
}

pub fn early(deployed: &Value) -> &[Value] {
    deployed["incremental"]["steps"]
        .as_array()
        .map_or(&[], Vec::as_slice)
}

fn on_core(core: &str, program: &str) -> Command {
    let mut command = Command::new("taskset");
    command.args(["--cpu-list", core]).arg(programs::program(program));
    command
}
