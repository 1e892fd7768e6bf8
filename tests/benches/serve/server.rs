//! Model servers, all on the same processor.

use crate::load::Requests;
use anyhow::{Context, ensure};
use imgcalc_bench::{Bench, fresh, root};
use imgcalc_tests::programs::program;
use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::json;
use std::fs::File;
use std::net::{SocketAddr, TcpListener};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

/// Time limit for a server to start.
const START: Duration = Duration::from_secs(120);
/// Time for a server to exit on its own, so that it can clean up.
const END: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Ours,
    LitServe,
    Mosec,
    Triton,
}

#[derive(Clone, Copy)]
pub struct Limits {
    /// The maximum batch size of a peer.
    pub batch: usize,
    /// An answer that takes longer is no longer needed.
    pub time: Duration,
}

/// A running server, stopped when dropped.
pub struct Server {
    pub name: String,
    pub is_ours: bool,
    pub requests: Requests,
    /// In each request.
    pub images: usize,
    process: Child,
    log: PathBuf,
}

impl Kind {
    pub const PEERS: [Kind; 3] = [Kind::LitServe, Kind::Mosec, Kind::Triton];

    pub fn name(self) -> &'static str {
        match self {
            Kind::Ours => "imgcalc-host",
            Kind::LitServe => "LitServe",
            Kind::Mosec => "mosec",
            Kind::Triton => "Triton",
        }
    }

    /// The command that serves nets. Peers serve only one.
    fn command(self, nets: &[&Path], port: u16, limits: Limits, processor: usize) -> anyhow::Result<Command> {
        let mut command = Command::new("taskset");
        command.args(["--cpu-list", &processor.to_string()]);
        let deps = root().canonicalize()?.join(".deps");
        if self == Kind::Ours {
            let runtime = deps.join("onnxruntime/libonnxruntime.so");
            let listen = format!("127.0.0.1:{port}");
            command.arg(program("imgcalc-host")).args(nets);
            command
                .args(["--listen", &listen])
                .arg("--onnxruntime")
                .arg(runtime);
            return Ok(command);
        }
        let packages = deps.join("servers");
        let here = root().canonicalize()?.join("tests/benches/serve/servers");
        let script = format!("{}_server.py", self.name().to_lowercase());
        command.arg("python3").arg(here.join(script)).args(nets);
        command.args([port.to_string(), limits.batch.to_string()]);
        command.env("LIMIT_MS", limits.time.as_millis().to_string());
        command.env("PYTHONPATH", std::env::join_paths([&packages, &here])?);
        command.env("PYTHONDONTWRITEBYTECODE", "1");
        // Where mosec looks for its program.
        command.env("PYTHONUSERBASE", packages);
        Ok(command)
    }

    /// A request with one image.
    fn request(self, image: &[u8], limit: Duration) -> Vec<u8> {
        let (path, head, body) = match self {
            Kind::LitServe => ("/predict", String::new(), image.to_vec()),
            Kind::Mosec => ("/inference", String::new(), image.to_vec()),
            Kind::Ours => {
                let body = [&(image.len() as u32).to_le_bytes(), image].concat();
                (
                    "/v2/models/net/infer",
                    tensor("BYTES", &[1], body.len(), limit),
                    body,
                )
            }
            Kind::Triton => {
                let head = tensor("UINT8", &[1, image.len()], image.len(), limit);
                ("/v2/models/net/infer", head, image.to_vec())
            }
        };
        let text = format!(
            "POST {path} HTTP/1.1\r\nhost: 127.0.0.1\r\ncontent-type: application/octet-stream\r\n\
             inference-header-content-length: {}\r\ncontent-length: {}\r\n\r\n{head}",
            head.len(),
            head.len() + body.len()
        );
        [text.into_bytes(), body].concat()
    }
}

/// The header that precedes a binary tensor in the Open Inference Protocol.
fn tensor(datatype: &str, shape: &[usize], bytes: usize, limit: Duration) -> String {
    let input = json!({
        "name": "image", "datatype": datatype, "shape": shape, "parameters": { "binary_data_size": bytes },
    });
    json!({ "inputs": [input], "parameters": { "timeout": limit.as_micros() as u64, "binary_data_output": true } }).to_string()
}

impl Server {
    /// Starts a server for nets on this processor. It may not be ready yet.
    pub fn start(
        bench: &Bench,
        kind: Kind,
        name: &str,
        nets: &[&Path],
        limits: Limits,
        images: &[Vec<u8>],
        processor: usize,
    ) -> anyhow::Result<Server> {
        let folder = fresh(bench.folder.join(name.replace([' ', ','], "-")))?;
        let port = TcpListener::bind("127.0.0.1:0")?.local_addr()?.port();
        let log = folder.join("log");
        let output = File::create(&log)?;
        let process = kind
            .command(nets, port, limits, processor)?
            .current_dir(&folder)
            .stdin(Stdio::null())
            .stdout(output.try_clone()?)
            .stderr(output)
            .process_group(0)
            .spawn()
            .context("cannot start taskset")?;
        let requests = Requests {
            to: SocketAddr::from(([127, 0, 0, 1], port)),
            bytes: images
                .iter()
                .map(|image| kind.request(image, limits.time))
                .collect(),
        };
        Ok(Server {
            name: name.into(),
            is_ours: kind == Kind::Ours,
            requests,
            images: 1,
            process,
            log,
        })
    }

    /// Waits until the server answers.
    pub async fn ready(&mut self) -> anyhow::Result<()> {
        let begin = Instant::now();
        while !self.requests.is_answered().await {
            let is_over = self.process.try_wait()?.is_some() || begin.elapsed() > START;
            ensure!(
                !is_over,
                "{} is not responding: see {}",
                self.name,
                self.log.display()
            );
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        Ok(())
    }

    /// Takes a measurement while the other servers are frozen, because some use the processor even without requests.
    pub fn undisturbed<T>(&self, all: &[Server], measure: impl FnOnce() -> T) -> T {
        let others = || all.iter().filter(|other| other.name != self.name);
        others().for_each(|other| other.signal(Signal::STOP));
        let measured = measure();
        others().for_each(|other| other.signal(Signal::CONT));
        measured
    }

    fn signal(&self, signal: Signal) {
        if let Some(group) = Pid::from_raw(self.process.id().cast_signed()) {
            let _ = kill_process_group(group, signal);
        }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.signal(Signal::TERM);
        let begin = Instant::now();
        while matches!(self.process.try_wait(), Ok(None)) && begin.elapsed() < END {
            std::thread::sleep(Duration::from_millis(20));
        }
        // Some servers leave child processes behind.
        self.signal(Signal::KILL);
        let _ = self.process.wait();
    }
}
