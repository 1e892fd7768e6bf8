//! A real S3 server for tests: moto, in memory, on a free port of the loopback interface.

use std::fs::File;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

/// The S3 bucket that every server has from the start. It is called a place because `bucket` has another meaning here.
pub const PLACE: &str = "place";

/// The server loads many modules before it listens, and the machine may be busy.
const START_LIMIT: Duration = Duration::from_secs(300);
const POLL: Duration = Duration::from_millis(50);
/// Number of trailing lines of output to show.
const LINES_SHOWN: usize = 40;

/// Exits when its stdin is closed, so it never outlives a test that was killed. Port 0 stands for any free
/// port. S3 checks a condition and writes in one step. Moto does not, so two writers could both create a key;
/// the lock prevents that.
const PROGRAM: &str = "
import os, sys, threading
threading.Thread(target=lambda: (sys.stdin.buffer.read(), os._exit(0)), daemon=True).start()
from moto.s3.responses import S3Response
from moto.server import main
lock, put_object = threading.Lock(), S3Response.put_object
def put_one_at_a_time(self):
    with lock:
        return put_object(self)
S3Response.put_object = put_one_at_a_time
main(['-H', '127.0.0.1', '-p', '0'])
";

/// The folder that `make setup-test-all` fills. Crates at different depths include this file.
fn packages() -> Option<PathBuf> {
    let above = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors();
    let mut folders = above.map(|folder| folder.join(".deps/python"));
    folders.find(|folder| folder.join("moto").is_dir())
}

/// A running server. Dropping it kills the process.
#[derive(Debug)]
pub struct S3Server {
    child: Child,
    port: u16,
    output: File,
}

impl S3Server {
    /// Starts a server and creates [`PLACE`].
    ///
    /// # Panics
    /// If the server is not set up or does not start.
    pub fn start() -> S3Server {
        let packages = packages().expect("the S3 server is not set up: run `make setup-test-all`");
        // The file has no name, so nothing is left behind even if the server is never dropped.
        let output = tempfile::tempfile().expect("a file for output");
        let shared = || output.try_clone().expect("a file handle can be shared");
        let mut child = Command::new("python3")
            .args(["-c", PROGRAM])
            .env("PYTHONPATH", packages)
            .env("PYTHONUNBUFFERED", "1")
            // So that a short listing has several pages.
            .env("MOTO_S3_DEFAULT_MAX_KEYS", "100")
            .stdin(Stdio::piped())
            .stdout(shared())
            .stderr(shared())
            .spawn()
            .expect("python3 can be started");
        let end = Instant::now() + START_LIMIT;
        let port = loop {
            let printed = printed(&output);
            if let Some(port) = port(&printed) {
                break port;
            }
            if Instant::now() >= end || !matches!(child.try_wait(), Ok(None)) {
                let _ = child.kill();
                panic!("the S3 server did not start:\n{printed}");
            }
            std::thread::sleep(POLL);
        };
        let server = S3Server { child, port, output };
        server.make_place(PLACE);
        server
    }

    /// The address on which the server listens.
    pub fn address(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    /// The URL of a base in [`PLACE`].
    pub fn url(&self, prefix: &str) -> String {
        format!("s3://{PLACE}/{prefix}")
    }

    /// The environment variables that a client needs.
    pub fn env(&self) -> Vec<(String, String)> {
        env(&self.address())
    }

    /// Creates an S3 bucket.
    ///
    /// # Panics
    /// If the server refuses.
    pub fn make_place(&self, name: &str) {
        let mut stream = TcpStream::connect(self.address()).expect("the S3 server is listening");
        let request = format!(
            "PUT /{name} HTTP/1.1\r\nHost: {}\r\nContent-Length: 0\r\nConnection: close\r\n\r\n",
            self.address()
        );
        stream
            .write_all(request.as_bytes())
            .expect("the S3 server accepts a request");
        let mut answer = String::new();
        stream.read_to_string(&mut answer).expect("the S3 server answers");
        assert!(
            answer.split(' ').nth(1) == Some("200"),
            "cannot create the S3 bucket {name}: {answer}"
        );
    }

    /// The last lines of the output so far.
    pub fn last_output(&self) -> String {
        let printed = printed(&self.output);
        let lines: Vec<&str> = printed.lines().collect();
        lines[lines.len().saturating_sub(LINES_SHOWN)..].join("\n")
    }
}

impl Drop for S3Server {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        if std::thread::panicking() {
            eprintln!("last output of the S3 server:\n{}", self.last_output());
        }
    }
}

/// The environment variables that a client needs to reach the store, or a proxy in front of it, at this
/// address.
pub fn env(address: &str) -> Vec<(String, String)> {
    let variables = [
        ("AWS_ENDPOINT", format!("http://{address}")),
        ("AWS_ALLOW_HTTP", "true".into()),
        ("AWS_ACCESS_KEY_ID", "test-key".into()),
        ("AWS_SECRET_ACCESS_KEY", "test-secret".into()),
        ("AWS_REGION", "us-east-1".into()),
        // If a test removes the keys, no real metadata service is asked.
        ("AWS_METADATA_ENDPOINT", "http://127.0.0.1:1".into()),
        // The environment may name an HTTP proxy, which cannot reach the loopback interface. This setting
        // replaces it, and the next one excludes this address.
        ("AWS_PROXY_URL", "http://127.0.0.1:1".into()),
        ("AWS_PROXY_EXCLUDES", "127.0.0.1".into()),
    ];
    variables
        .into_iter()
        .map(|(name, value)| (name.to_string(), value))
        .collect()
}

/// Everything that the server has printed.
fn printed(output: &File) -> String {
    // The server shares the file's offset, so reading must not move it.
    let mut bytes = vec![0; output.metadata().map_or(0, |file| file.len() as usize)];
    let length = output.read_at(&mut bytes, 0).unwrap_or(0);
    String::from_utf8_lossy(&bytes[..length]).into_owned()
}

fn port(printed: &str) -> Option<u16> {
    let (_, rest) = printed.split_once("Running on http://127.0.0.1:")?;
    // An incomplete line may contain only part of the port number.
    let (line, _) = rest.split_once('\n')?;
    line.trim().parse().ok()
}
