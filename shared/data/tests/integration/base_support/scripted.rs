//! A server that gives scripted responses, to imitate store behaviour that the real test server cannot produce.

use super::http::request;
use std::io::Write;
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

/// Runs until the process exits.
pub struct Scripted {
    /// The address on which it listens.
    pub address: String,
    requests: Arc<AtomicU32>,
}

impl Scripted {
    /// Answers each request with the text that `answer` returns for its head: a status such as `403 Forbidden`,
    /// header lines, an empty line, and the body.
    ///
    /// # Panics
    /// If there is no free port.
    pub fn start(answer: impl Fn(&str) -> String + Send + 'static) -> Scripted {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let address = listener
            .local_addr()
            .expect("a bound socket has an address")
            .to_string();
        let requests = Arc::new(AtomicU32::new(0));
        let count = requests.clone();
        std::thread::spawn(move || {
            for mut client in listener.incoming().flatten() {
                // The client notices a broken connection itself.
                if let Ok(Some((head, _))) = request(&mut client) {
                    count.fetch_add(1, Relaxed);
                    let _ = reply(&mut client, &head, &answer(&head));
                }
            }
        });
        Scripted { address, requests }
    }

    /// Number of requests so far.
    pub fn requests(&self) -> u32 {
        self.requests.load(Relaxed)
    }
}

fn reply(client: &mut TcpStream, request: &str, answer: &str) -> std::io::Result<()> {
    let (head, body) = answer.split_once("\n\n").unwrap_or((answer, ""));
    let head = head.replace('\n', "\r\n");
    let shown = if request.starts_with("HEAD") { "" } else { body };
    write!(
        client,
        "HTTP/1.1 {head}\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{shown}",
        body.len()
    )?;
    client.shutdown(Shutdown::Both)
}

/// S3's response to a request that it refuses.
pub fn refusal(status: &str, code: &str, more: &str) -> String {
    format!(
        "{status}\nContent-Type: application/xml\n\n<Error><Code>{code}</Code><Message>m</Message>{more}</Error>"
    )
}
