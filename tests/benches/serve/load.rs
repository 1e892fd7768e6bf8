//! Load on a server: from one client, or on a schedule that does not wait for answers.

use anyhow::{Context, ensure};
use imgcalc_bench::median;
use imgcalc_tests::dice::Dice;
use std::cell::{Cell, RefCell};
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::task::{LocalSet, spawn_local};
use tokio::time::sleep;

/// An answer is in time if it arrives at most this long after its request was due.
const LIMIT: Duration = Duration::from_millis(10);
/// Number of open connections. If all of them are waiting for answers, further requests are not sent and count as late,
/// since their answers could not arrive in time.
const CONNECTIONS: usize = 256;
/// Time for a server to answer the remaining requests after a run.
const REST: Duration = Duration::from_secs(5);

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
        const END: &[u8] = b"\r\n\r\n";
        self.stream.write_all(request).await?;
        self.answer.clear();
        let mut bytes = None;
        while bytes.is_none_or(|bytes| self.answer.len() < bytes) {
            let read = self.stream.read_buf(&mut self.answer).await?;
            ensure!(read > 0, "the server has closed the connection");
            if bytes.is_none()
                && let Some(end) = self.answer.windows(END.len()).position(|four| four == END)
            {
                bytes = Some(end + END.len() + content_length(&self.answer[..end])?);
            }
        }
        Ok(self.answer.starts_with(b"HTTP/1.1 200"))
    }
}

fn content_length(head: &[u8]) -> anyhow::Result<usize> {
    let head = std::str::from_utf8(head)?.to_ascii_lowercase();
    let length = head.lines().find_map(|line| line.strip_prefix("content-length:"));
    Ok(length.context("no Content-Length header")?.trim().parse()?)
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

    /// Sends requests at random moments (a Poisson process), whether or not earlier ones have been answered. Returns
    /// the share of answers that arrive in time.
    pub async fn in_time(&self, rate: f64, span: Duration) -> anyhow::Result<f64> {
        LocalSet::new().run_until(self.planned(rate, span)).await
    }

    async fn planned(&self, rate: f64, span: Duration) -> anyhow::Result<f64> {
        let mut open = Vec::new();
        for _ in 0..CONNECTIONS {
            open.push(Connection::open(self.to).await?);
        }
        let free = Rc::new(RefCell::new(open));
        let in_time = Rc::new(Cell::new(0));
        let requests: Vec<Rc<[u8]>> = self.bytes.iter().map(|bytes| bytes.as_slice().into()).collect();
        let (mut plan, mut count) = (plan(rate, span), 0);
        while let Some(due) = plan.recv().await {
            count += 1;
            let Some(mut connection) = free.borrow_mut().pop() else {
                continue;
            };
            let request = Rc::clone(&requests[count % requests.len()]);
            let (free, in_time, to) = (Rc::clone(&free), Rc::clone(&in_time), self.to);
            spawn_local(async move {
                let answered = connection.ask(&request).await;
                if matches!(answered, Ok(true)) && due.elapsed() <= LIMIT {
                    in_time.set(in_time.get() + 1);
                }
                let connection = match answered {
                    Ok(_) => Ok(connection),
                    Err(_) => Connection::open(to).await,
                };
                free.borrow_mut().extend(connection);
            });
        }
        // Outstanding requests must not slow down the next run.
        let begin = Instant::now();
        while free.borrow().len() < CONNECTIONS && begin.elapsed() < REST {
            sleep(LIMIT).await;
        }
        Ok(f64::from(in_time.get()) / count as f64)
    }
}

/// Random instants, each sent on the channel when it is reached. A separate thread waits for them, because tokio's
/// timers are accurate only to a millisecond.
fn plan(rate: f64, span: Duration) -> UnboundedReceiver<Instant> {
    let (now, moments) = unbounded_channel();
    std::thread::spawn(move || {
        let (mut dice, mut due) = (Dice::new(1), Instant::now());
        let end = due + span;
        loop {
            let pause = -(1.0 - dice.share()).ln() / rate;
            due += Duration::from_secs_f64(pause);
            std::thread::sleep(due.saturating_duration_since(Instant::now()));
            if due > end || now.send(due).is_err() {
                return;
            }
        }
    });
    moments
}
