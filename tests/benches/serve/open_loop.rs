//! Sends requests at random moments (a Poisson process), whether or not earlier ones have been answered.

use crate::load::{Requests, outcome};
use imgcalc_bench::quantile;
use imgcalc_tests::dice::Dice;
use mio::net::TcpStream;
use mio::{Events, Interest, Poll, Token};
use std::io::{ErrorKind, Read, Write};
use std::time::{Duration, Instant};

const CONNECTIONS: usize = 256;
/// Time for a server to accept the connections before a run, and the most that it gets for the remaining answers afterwards.
const SETTLE: Duration = Duration::from_millis(100);
const REST: Duration = Duration::from_secs(5);
/// The pause when there is nothing to do. Waiting for events has a resolution of only a millisecond.
const NAP: Duration = Duration::from_micros(50);

/// What became of the requests in one run, per second.
#[derive(Default)]
pub struct Tally {
    pub timely: f64,
    /// Answered after the limit, or never.
    pub late: f64,
    /// Answered with an error, or by closing the connection.
    pub refused: f64,
    /// Due while every connection was waiting for an answer.
    pub unsent: f64,
    /// 99 % of the requests left at most this long after they were due.
    pub lag_ms: f64,
    /// The share of the time in which the generator was not asleep.
    pub busy: f64,
}

struct Connection {
    stream: TcpStream,
    answer: Vec<u8>,
    /// When the request that it waits for was due.
    due: Option<Instant>,
}

impl Tally {
    pub fn offered(&self) -> f64 {
        self.timely + self.late + self.refused + self.unsent
    }
}

/// An answer is timely if it arrives at most `limit` after its request was due.
pub fn run(requests: &Requests, rate: f64, span: Duration, limit: Duration) -> anyhow::Result<Tally> {
    let (mut poll, mut events) = (Poll::new()?, Events::with_capacity(32));
    let open = |poll: &Poll, at: usize| -> anyhow::Result<Connection> {
        let stream = std::net::TcpStream::connect(requests.to)?;
        stream.set_nodelay(true)?;
        stream.set_nonblocking(true)?;
        let mut stream = TcpStream::from_std(stream);
        poll.registry()
            .register(&mut stream, Token(at), Interest::READABLE)?;
        // A full backlog would delay the next connection by a second.
        std::thread::sleep(NAP);
        Ok(Connection {
            stream,
            answer: Vec::new(),
            due: None,
        })
    };
    let mut all: Vec<Connection> = (0..CONNECTIONS)
        .map(|at| open(&poll, at))
        .collect::<Result<_, _>>()?;
    std::thread::sleep(SETTLE);

    let (mut free, mut chunk, mut lags) = (Vec::from_iter(0..CONNECTIONS), vec![0; 1 << 16], Vec::new());
    let (mut tally, one) = (
        Tally {
            busy: 1.0,
            ..Tally::default()
        },
        1.0 / span.as_secs_f64(),
    );
    let (mut dice, mut due) = (Dice::new(1), Instant::now());
    let end = due + span;
    while due < end || free.len() < CONNECTIONS && end.elapsed() < REST {
        let now = Instant::now().min(end);
        while due < now {
            if let Some(at) = free.pop() {
                // If this fails, the connection is found closed below.
                let _ = all[at]
                    .stream
                    .write_all(&requests.bytes[lags.len() % requests.bytes.len()]);
                all[at].due = Some(due);
                lags.push(1e3 * due.elapsed().as_secs_f64());
            } else {
                tally.unsent += one;
            }
            due += Duration::from_secs_f64(-(1.0 - dice.share()).ln() / rate);
        }
        poll.poll(&mut events, Some(Duration::ZERO))?;
        for Token(at) in events.iter().map(|event| event.token()) {
            let connection = &mut all[at];
            let (is_success, waiting) = match connection.stream.read(&mut chunk) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => continue,
                Ok(0) | Err(_) => (false, std::mem::replace(connection, open(&poll, at)?).due),
                Ok(length) => {
                    connection.answer.extend(&chunk[..length]);
                    let Some(is_success) = outcome(&connection.answer)? else {
                        continue;
                    };
                    connection.answer.clear();
                    (is_success, connection.due.take())
                }
            };
            match waiting {
                None => continue,
                Some(_) if !is_success => tally.refused += one,
                Some(due) if due.elapsed() > limit => tally.late += one,
                Some(_) => tally.timely += one,
            }
            free.push(at);
        }
        if events.is_empty() {
            let begin = Instant::now();
            std::thread::sleep(NAP);
            tally.busy -= one * (Instant::now().min(end) - begin).as_secs_f64();
        }
    }
    tally.late += one * (CONNECTIONS - free.len()) as f64;
    tally.lag_ms = quantile(&lags, 0.99);
    Ok(tally)
}
