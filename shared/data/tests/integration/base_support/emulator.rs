//! Servers for the other kinds of object store. `shared/data/tests/stores/start.py` runs them.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};

const SCRIPT: &str = "shared/data/tests/stores/start.py";

/// A running server with an empty bucket or container. Dropping it ends the server.
#[derive(Debug)]
pub struct Emulator {
    child: Child,
    scheme: &'static str,
    env: BTreeMap<String, String>,
}

impl Emulator {
    /// Microsoft's emulator of Azure Blob Storage, which checks signatures.
    pub fn azurite() -> Emulator {
        Emulator::start("azurite", "az")
    }

    /// A mock of Google Cloud Storage, which checks tokens. Those from its metadata service last two seconds.
    pub fn google() -> Emulator {
        Emulator::start("google", "gs")
    }

    /// An S3 server that checks signatures.
    pub fn seaweedfs() -> Emulator {
        Emulator::start("seaweedfs", "s3")
    }

    fn start(name: &str, scheme: &'static str) -> Emulator {
        // Crates at different depths include this file.
        let above = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors();
        let script = above
            .map(|folder| folder.join(SCRIPT))
            .find(|script| script.exists());
        let mut child = Command::new("python3")
            .arg("-B")
            .arg(script.expect("the script is in the repository"))
            .arg(name)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("python3 can be started");
        let mut line = String::new();
        let read = BufReader::new(child.stdout.take().expect("a pipe")).read_line(&mut line);
        let env = read.ok().and_then(|_| serde_json::from_str(&line).ok());
        let emulator = Emulator {
            child,
            scheme,
            env: env.unwrap_or_default(),
        };
        assert!(!emulator.env.is_empty(), "{name} did not start; see above");
        emulator
    }

    /// The URL of a base.
    pub fn url(&self, prefix: &str) -> String {
        format!("{}://place/{prefix}", self.scheme)
    }

    /// The environment variables that a client needs.
    pub fn env(&self) -> Vec<(String, String)> {
        self.env.clone().into_iter().collect()
    }
}

impl Drop for Emulator {
    fn drop(&mut self) {
        // This closes the script's stdin first, which tells it to clean up.
        let _ = self.child.wait();
    }
}
