//! Requests to a server, and one client that waits for each answer.

use anyhow::{Context, ensure};
use imgcalc_bench::median;
use std::net::SocketAddr;
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// Requests to a server. After the last one, the first is sent again.
pub struct Requests {
    pub to: SocketAddr,
    pub bytes: Vec<Vec<u8>>,
}

struct Connection {
    stream: TcpStream,
    answer: Vec<u8>,
}

impl Connection {
    async fn open(to: SocketAddr) -> anyhow::Result<Connection> {
        let stream = TcpStream::connect(to).await?;
        stream.set_nodelay(true)?;
        Ok(Connection {
            stream,
            answer: Vec::new(),
        })
    }

    /// Sends a request and waits for the whole answer. Returns whether it was successful.
    async fn ask(&mut self, request: &[u8]) -> anyhow::Result<bool> {
        self.stream.write_all(request).await?;
        self.answer.clear();
        loop {
            let read = self.stream.read_buf(&mut self.answer).await?;
            ensure!(read > 0, "the server has closed the connection");
            if let Some(is_success) = outcome(&self.answer)? {
                return Ok(is_success);
            }
        }
    }
}

/// Whether an answer is successful; `None` while it is incomplete.
pub fn outcome(answer: &[u8]) -> anyhow::Result<Option<bool>> {
    const END: &[u8] = b"\r\n\r\n";
    let Some(end) = answer.windows(END.len()).position(|four| four == END) else {
        return Ok(None);
    };
    let head = std::str::from_utf8(&answer[..end])?.to_ascii_lowercase();
    let length = head.lines().find_map(|line| line.strip_prefix("content-length:"));
    let length: usize = length.context("no Content-Length header")?.trim().parse()?;
    Ok((answer.len() >= end + END.len() + length).then(|| answer.starts_with(b"HTTP/1.1 200")))
}

impl Requests {
    /// A GET request for one page of a server.
    pub fn page(to: SocketAddr, path: &str) -> Requests {
        let request = format!("GET {path} HTTP/1.1\r\nhost: 127.0.0.1\r\n\r\n");
        Requests {
            to,
            bytes: vec![request.into_bytes()],
        }
    }

    /// The response to the first request, including its headers.
    pub async fn response(&self) -> anyhow::Result<String> {
        let mut connection = Connection::open(self.to).await?;
        connection.ask(&self.bytes[0]).await?;
        Ok(String::from_utf8(connection.answer)?)
    }

    /// Whether the server gives a successful answer to the first of these requests.
    pub async fn is_answered(&self) -> bool {
        match Connection::open(self.to).await {
            Ok(mut connection) => matches!(connection.ask(&self.bytes[0]).await, Ok(true)),
            Err(_) => false,
        }
    }

    /// Median time in µs until an answer, for one client that waits for each answer before sending the next request.
    pub async fn alone(&self, span: Duration) -> anyhow::Result<f64> {
        let mut connection = Connection::open(self.to).await?;
        let begin = Instant::now();
        let mut times = Vec::new();
        for request in self.bytes.iter().cycle() {
            let sent = Instant::now();
            // On a busy machine, some answers exceed the servers' own time limit and come back as errors.
            if connection.ask(request).await? {
                times.push(1e6 * sent.elapsed().as_secs_f64());
            }
            if begin.elapsed() > span {
                break;
            }
        }
        Ok(median(&times))
    }
}
