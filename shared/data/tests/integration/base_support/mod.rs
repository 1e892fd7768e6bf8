//! Helpers for the base tests: servers for all kinds of store, and a proxy that injects faults.
#![allow(dead_code)]

pub mod emulator;
pub mod faults;
pub mod http;
pub mod scripted;
pub mod server;

use imgcalc_data::Limits;
use server::S3Server;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::Duration;

/// Length of an object that is transferred in pieces under [`limits`].
pub const LARGE_BYTES: usize = 13 << 20;

static SERVER: OnceLock<S3Server> = OnceLock::new();
static COUNT: AtomicU32 = AtomicU32::new(0);

/// The server shared by all tests in one binary. It exits when the test process does.
pub fn server() -> &'static S3Server {
    SERVER.get_or_init(S3Server::start)
}

/// The URL of an empty base on the shared server.
pub fn fresh_url() -> String {
    server().url(&format!("test {}/base", COUNT.fetch_add(1, Relaxed)))
}

/// The smallest pieces that S3 accepts, so that tests do not need huge objects.
pub fn limits() -> Limits {
    Limits {
        request_bytes_max: 6 << 20,
        piece_bytes: 5 << 20,
        ..Limits::default()
    }
}

/// Like [`limits`], but with a single retry after a short pause. The time limit stays long, because a slow
/// machine may need that long for a single request.
pub fn impatient() -> Limits {
    Limits {
        retries_max: 1,
        backoff_first: Duration::from_millis(2),
        backoff_max: Duration::from_millis(20),
        ..limits()
    }
}

/// Settings with which a store of any cloud may use plain HTTP, and asks no proxy and no real metadata service. Google's
/// metadata service cannot be replaced in this way, so `more` must have credentials for a `gs://` base.
pub fn offline(more: &[(&str, &str)]) -> Vec<(String, String)> {
    let nowhere = "http://127.0.0.1:1";
    let mut settings = Vec::new();
    for cloud in ["AWS", "GOOGLE", "AZURE"] {
        let own = [
            ("ALLOW_HTTP", "true"),
            ("PROXY_URL", nowhere),
            ("PROXY_EXCLUDES", "127.0.0.1"),
        ];
        settings.extend(own.map(|(name, value)| (format!("{cloud}_{name}"), value.to_string())));
    }
    let services = [
        ("AWS_METADATA_ENDPOINT", nowhere),
        ("AZURE_MSI_ENDPOINT", nowhere),
    ];
    settings.extend(
        services
            .iter()
            .chain(more)
            .map(|(name, value)| (name.to_string(), value.to_string())),
    );
    settings
}

/// Prints the server's most recent output if the test fails.
pub struct ServerOutput;

impl Drop for ServerOutput {
    fn drop(&mut self) {
        if let (true, Some(server)) = (std::thread::panicking(), SERVER.get()) {
            eprintln!("last output of the S3 server:\n{}", server.last_output());
        }
    }
}

/// Bytes that depend on their position and on the seed.
pub fn content(seed: u32, length: usize) -> Vec<u8> {
    let words =
        (0..length.div_ceil(4) as u32).flat_map(|at| (at ^ seed.wrapping_mul(0x9e37_79b9)).to_le_bytes());
    words.take(length).collect()
}
