//! A proxy between a client and a store. It injects faults into some requests and records the responses to the
//! others. It serves one request per connection.

use super::http::{body_start, closing, field, hand_over, request};
use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// How often a hanging connection checks whether the proxy was dropped.
const POLL: Duration = Duration::from_millis(50);

/// What happens to a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The proxy responds with this status; the store receives nothing.
    Status(u16),
    /// 503 with Retry-After; the store receives nothing.
    Overloaded,
    /// S3's refusal of expired credentials, under any plan, if the session token is `until-SECONDS` with a time since
    /// 1970 that has passed.
    Expired,
    /// The client never gets a response; the store receives nothing.
    Hang,
    /// The connection closes immediately; the store receives nothing.
    Close,
    /// The store processes the request, but its response is cut off in the middle of the body.
    CutAnswer,
    /// The store processes the request, but its response never arrives.
    LoseAnswer,
}

/// Which requests get a fault.
#[derive(Clone, Debug, Default)]
pub enum Plan {
    #[default]
    Calm,
    /// The next n requests.
    Next(u32, Fault),
    Always(Fault),
    /// All requests whose first line contains each of these words.
    Matching(&'static str, Fault),
    /// A pseudo-random share of the requests, each with one of these faults.
    Share {
        percent: u64,
        /// The same seed gives the same faults.
        seed: u64,
        faults: Vec<Fault>,
    },
}

/// A request without a fault, and the size of its response.
#[derive(Clone, Debug)]
pub struct Answered {
    /// For example `GET`.
    pub method: String,
    /// As in the first line, including the query.
    pub path: String,
    /// The requested range without `bytes=`. `None` if the whole object was requested.
    pub range: Option<String>,
    /// Number of bytes of the response body that were forwarded.
    pub bytes: usize,
}

/// The proxy. Dropping it also closes any hanging connections.
#[derive(Debug)]
pub struct FaultProxy {
    address: String,
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    store: String,
    ended: AtomicBool,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    plan: Plan,
    /// The first line of every request.
    seen: Vec<String>,
    answered: Vec<Answered>,
    spoiled: u32,
}

impl FaultProxy {
    /// Starts a proxy without faults in front of the store at this address.
    pub fn start(store: &str) -> FaultProxy {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let address = listener
            .local_addr()
            .expect("a bound socket has an address")
            .to_string();
        let shared = Arc::new(Shared {
            store: store.to_string(),
            ended: AtomicBool::new(false),
            state: Mutex::default(),
        });
        let of_thread = shared.clone();
        std::thread::spawn(move || {
            for client in listener.incoming().flatten() {
                if of_thread.ended.load(Relaxed) {
                    break;
                }
                let shared = of_thread.clone();
                // Errors are ignored: the client notices a broken connection itself.
                std::thread::spawn(move || serve(&shared, client));
            }
        });
        FaultProxy { address, shared }
    }

    pub fn address(&self) -> String {
        self.address.clone()
    }

    /// Replaces the plan for all further requests.
    pub fn set(&self, plan: Plan) {
        self.shared.state().plan = plan;
    }

    /// The first lines of all requests since the last call.
    pub fn take_seen(&self) -> Vec<String> {
        std::mem::take(&mut self.shared.state().seen)
    }

    /// The requests that were answered without a fault since the last call.
    pub fn take_answered(&self) -> Vec<Answered> {
        std::mem::take(&mut self.shared.state().answered)
    }

    /// Number of faults injected so far.
    pub fn spoiled(&self) -> u32 {
        self.shared.state().spoiled
    }
}

impl Drop for FaultProxy {
    fn drop(&mut self) {
        self.shared.ended.store(true, Relaxed);
        // Wakes the listener.
        let _ = TcpStream::connect(&self.address);
    }
}

impl Shared {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn decide(&self, line: &str) -> Option<Fault> {
        let mut state = self.state();
        let number = state.seen.len() as u64 + u64::from(state.spoiled);
        state.seen.push(line.to_string());
        let fault = match &mut state.plan {
            Plan::Calm | Plan::Next(0, _) => None,
            Plan::Next(left, fault) => {
                *left -= 1;
                Some(*fault)
            }
            Plan::Always(fault) => Some(*fault),
            Plan::Matching(text, fault) => text.split(' ').all(|word| line.contains(word)).then_some(*fault),
            Plan::Share {
                percent,
                seed,
                faults,
            } => {
                let random = mixed(*seed ^ mixed(number));
                (random % 100 < *percent).then(|| faults[(random >> 32) as usize % faults.len()])
            }
        };
        state.spoiled += u32::from(fault.is_some());
        fault
    }
}

impl Answered {
    fn new(head: &str) -> Answered {
        let mut words = head.split(' ').map(str::to_string);
        Answered {
            method: words.next().unwrap_or_default(),
            path: words.next().unwrap_or_default(),
            range: field(head, "range").map(|range| range.trim_start_matches("bytes=").to_string()),
            bytes: 0,
        }
    }
}

fn serve(shared: &Shared, mut client: TcpStream) -> io::Result<()> {
    let Some((head, body)) = request(&mut client)? else {
        return Ok(());
    };
    let fault = shared.decide(head.lines().next().unwrap_or_default());
    let fault = has_expired(&head).then_some(Fault::Expired).or(fault);
    match fault {
        Some(Fault::Expired) => {
            let body = if head.starts_with("HEAD") {
                ""
            } else {
                "<Error><Code>ExpiredToken</Code></Error>"
            };
            return refuse(&mut client, 400, "", body);
        }
        Some(Fault::Close) => return client.shutdown(Shutdown::Both),
        Some(Fault::Hang) => return hang(shared, &mut client),
        Some(Fault::Overloaded) => return refuse(&mut client, 503, "Retry-After: 1\r\n", ""),
        Some(Fault::Status(status)) => return refuse(&mut client, status, "", ""),
        Some(Fault::CutAnswer | Fault::LoseAnswer) | None => {}
    }
    let mut store = TcpStream::connect(&shared.store)?;
    store.write_all(closing(&head).as_bytes())?;
    store.write_all(&body)?;
    match fault {
        None => {
            let mut answered = Answered::new(&head);
            let handed_over = hand_over(&mut store, &mut client, &mut answered.bytes);
            shared.state().answered.push(answered);
            handed_over?;
        }
        Some(fault) => {
            let mut answer = Vec::new();
            store.read_to_end(&mut answer)?;
            if fault == Fault::CutAnswer {
                let body = body_start(&answer).unwrap_or(0);
                // If the response has no body, half of its head is sent.
                let middle = if body == answer.len() {
                    body / 2
                } else {
                    body + (answer.len() - body) / 2
                };
                client.write_all(&answer[..middle])?;
            }
        }
    }
    client.shutdown(Shutdown::Both)
}

fn has_expired(head: &str) -> bool {
    let end =
        field(head, "x-amz-security-token").and_then(|token| token.strip_prefix("until-")?.parse().ok());
    end.is_some_and(|end| UNIX_EPOCH + Duration::from_secs(end) <= SystemTime::now())
}

fn refuse(client: &mut TcpStream, status: u16, headers: &str, body: &str) -> io::Result<()> {
    let length = body.len();
    let answer = format!(
        "HTTP/1.1 {status} Fault\r\n{headers}Content-Length: {length}\r\nConnection: close\r\n\r\n{body}"
    );
    client.write_all(answer.as_bytes())?;
    client.shutdown(Shutdown::Both)
}

/// Keeps the connection open until the client closes it or the proxy is dropped.
fn hang(shared: &Shared, client: &mut TcpStream) -> io::Result<()> {
    client.set_read_timeout(Some(POLL))?;
    while !shared.ended.load(Relaxed) {
        match client.read(&mut [0; 1]) {
            Ok(0) => break,
            Err(error) if !matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut) => {
                break;
            }
            _ => {}
        }
    }
    Ok(())
}

/// The splitmix64 finaliser.
fn mixed(number: u64) -> u64 {
    let mut mixed = number.wrapping_add(0x9e37_79b9_7f4a_7c15);
    mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}
