//! Lines between the parties of a group: each party is reached through a proxy. Tests cut, stall and restore
//! lines, if necessary only between two parties. The caller is identified by the process that owns its
//! socket.
//!
//! This needs no privileges. It cannot drop individual packets: a stalled line resumes where it left off, as TCP
//! does after a partition, and a cut line is reset.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

/// Maximum time until an idle line notices a change.
const POLL: Duration = Duration::from_millis(50);

/// A fault on a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trouble {
    /// Nothing gets through and no error is reported, as with a pulled cable.
    Silence,
    /// Existing and new connections are reset.
    Reset,
}

/// All lines of one test. They are closed when this is dropped.
#[derive(Debug, Default)]
pub struct Lines {
    shared: Arc<Shared>,
}

/// A proxy in front of one party. Its address stays the same when the party restarts.
#[derive(Debug)]
pub struct Line {
    address: String,
    target: Arc<Mutex<Option<String>>>,
    delay: Arc<Mutex<Duration>>,
}

#[derive(Debug, Default)]
struct Shared {
    ended: AtomicBool,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// Process ids with the names of their parties.
    parties: Vec<(i32, String)>,
    troubles: Vec<(String, Option<String>, Trouble)>,
}

/// The two parties of a connection.
#[derive(Clone, Debug)]
struct Ends {
    /// The caller; `None` for a client. It is looked up only during a fault, because that reads the table of all sockets.
    from: OnceLock<Option<String>>,
    /// The addresses of the caller and of the line.
    addresses: [SocketAddr; 2],
    to: String,
}

impl Lines {
    /// A line to a party that is not running yet.
    ///
    /// # Panics
    /// If there is no free port.
    pub fn to(&self, party: &str) -> Line {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let address = listener.local_addr().expect("a bound socket has an address");
        let (target, delay) = (Arc::new(Mutex::new(None)), Arc::new(Mutex::new(Duration::ZERO)));
        let (shared, thread_target, to) = (self.shared.clone(), target.clone(), party.to_string());
        let thread_delay = delay.clone();
        std::thread::spawn(move || {
            for client in listener.incoming().flatten() {
                if shared.ended.load(Relaxed) {
                    break;
                }
                let (shared, to) = (shared.clone(), to.clone());
                let target: Option<String> = lock(&thread_target).clone();
                let delay = *lock(&thread_delay);
                // An error on a connection affects only its caller.
                std::thread::spawn(move || {
                    std::thread::sleep(delay);
                    serve(&shared, client, to, target)
                });
            }
        });
        Line {
            address: address.to_string(),
            target,
            delay,
        }
    }

    /// Starts a party's process. Its calls wait until the process is registered under the party's name.
    pub fn start<T>(&self, party: &str, start: impl FnOnce() -> (i32, T)) -> T {
        let mut state = self.shared.state();
        let (pid, started) = start();
        state.parties.retain(|(_, known)| known != party);
        state.parties.push((pid, party.to_string()));
        started
    }

    /// Disrupts all lines of a party, or only those between it and `other`.
    pub fn trouble(&self, party: &str, other: Option<&str>, trouble: Trouble) {
        let entry = (party.to_string(), other.map(String::from), trouble);
        self.shared.state().troubles.push(entry);
    }

    /// Removes all faults that were added for this `party`, but not those in which it is `other`.
    pub fn heal(&self, party: &str) {
        self.shared
            .state()
            .troubles
            .retain(|(troubled, ..)| troubled != party);
    }
}

impl Drop for Lines {
    fn drop(&mut self) {
        self.shared.ended.store(true, Relaxed);
    }
}

impl Line {
    /// The address that callers use.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Sets the address that the party is now listening on. With `None`, callers are rejected.
    pub fn leads_to(&self, target: Option<String>) {
        *lock(&self.target) = target;
    }

    /// Delays every new connection by this duration.
    pub fn delays(&self, delay: Duration) {
        *lock(&self.delay) = delay;
    }
}

impl Drop for Line {
    fn drop(&mut self) {
        // Wakes the listener, which then checks whether the test is over.
        let _ = TcpStream::connect(&self.address);
    }
}

impl Shared {
    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    fn trouble(&self, ends: &Ends) -> Option<Trouble> {
        if self.state().troubles.is_empty() {
            return None;
        }
        let from = ends
            .from
            .get_or_init(|| self.caller(ends.addresses).expect("/proc/net/tcp can be read"));
        let between = |party: &String, other: &Option<String>| {
            let (from, to) = (from.as_ref(), Some(&ends.to));
            match other {
                None => from == Some(party) || to == Some(party),
                Some(other) => {
                    (from == Some(party) && to == Some(other)) || (from == Some(other) && to == Some(party))
                }
            }
        };
        let state = self.state();
        let found = state
            .troubles
            .iter()
            .find(|(party, other, _)| between(party, other));
        found.map(|(.., trouble)| *trouble)
    }

    /// The party at the other end of a connection.
    fn caller(&self, [caller, own]: [SocketAddr; 2]) -> io::Result<Option<String>> {
        let Some(socket) = socket(caller, own)? else {
            return Ok(None);
        };
        let state = self.state();
        let found = state.parties.iter().find(|(pid, _)| has_socket(*pid, &socket));
        Ok(found.map(|(_, party)| party.clone()))
    }
}

fn serve(shared: &Arc<Shared>, client: TcpStream, to: String, target: Option<String>) -> io::Result<()> {
    let ends = Ends {
        from: OnceLock::new(),
        addresses: [client.peer_addr()?, client.local_addr()?],
        to,
    };
    while let Some(trouble) = shared.trouble(&ends) {
        if trouble == Trouble::Reset || shared.ended.load(Relaxed) {
            return Ok(());
        }
        std::thread::sleep(POLL);
    }
    let Some(target) = target else {
        return Ok(());
    };
    let party = TcpStream::connect(target)?;
    for stream in [&client, &party] {
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(POLL))?;
    }
    let (back_from, back_to) = (party.try_clone()?, client.try_clone()?);
    let (shared, shared_back) = (shared.clone(), shared.clone());
    let ends_back = ends.clone();
    let back = std::thread::spawn(move || carry(&shared_back, &ends_back, back_from, back_to));
    let result = carry(&shared, &ends, client, party);
    let _ = back.join();
    result
}

/// Forwards data in one direction until either end closes the connection or a fault resets it.
fn carry(shared: &Shared, ends: &Ends, mut from: TcpStream, mut to: TcpStream) -> io::Result<()> {
    let mut chunk = vec![0; 64 << 10];
    let done = loop {
        if shared.ended.load(Relaxed) {
            break Ok(());
        }
        let read = match from.read(&mut chunk) {
            Ok(0) => break to.shutdown(Shutdown::Write),
            Ok(read) => read,
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => 0,
            Err(error) => break Err(error),
        };
        // Data that had already been read when a silence began is held until the silence ends.
        let mut trouble = shared.trouble(ends);
        while trouble == Some(Trouble::Silence) && !shared.ended.load(Relaxed) {
            std::thread::sleep(POLL);
            trouble = shared.trouble(ends);
        }
        if trouble == Some(Trouble::Reset) {
            break Err(ErrorKind::ConnectionReset.into());
        }
        if let Err(error) = to.write_all(&chunk[..read]) {
            break Err(error);
        }
    };
    if done.is_err() {
        let _ = from.shutdown(Shutdown::Both);
        let _ = to.shutdown(Shutdown::Both);
    }
    done
}

/// The inode of the caller's socket.
fn socket(caller: SocketAddr, own: SocketAddr) -> io::Result<Option<String>> {
    let table = std::fs::read_to_string("/proc/net/tcp")?;
    let port = |field: Option<&str>| u16::from_str_radix(field?.rsplit_once(':')?.1, 16).ok();
    let found = table.lines().find_map(|line| {
        let mut fields = line.split_whitespace().skip(1);
        let is_match = port(fields.next()) == Some(caller.port()) && port(fields.next()) == Some(own.port());
        is_match.then(|| fields.nth(6).map(String::from)).flatten()
    });
    Ok(found)
}

fn has_socket(pid: i32, socket: &str) -> bool {
    let folder = Path::new("/proc").join(pid.to_string()).join("fd");
    let wanted = format!("socket:[{socket}]");
    let Ok(entries) = std::fs::read_dir(folder) else {
        return false;
    };
    let mut links = entries.filter_map(|entry| std::fs::read_link(entry.ok()?.path()).ok());
    links.any(|link| link.as_os_str() == wanted.as_str())
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::{Child, Command, Stdio};

    /// A server that sends back every byte it receives.
    fn echo() -> String {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        std::thread::spawn(move || {
            for mut client in listener.incoming().flatten() {
                std::thread::spawn(move || {
                    let mut byte = [0];
                    while matches!(client.read(&mut byte), Ok(1)) && client.write_all(&byte).is_ok() {}
                });
            }
        });
        address
    }

    fn exchange(stream: &mut TcpStream, byte: u8) -> io::Result<u8> {
        stream.write_all(&[byte])?;
        receive(stream)
    }

    fn receive(stream: &mut TcpStream) -> io::Result<u8> {
        let mut received = [0];
        stream.read_exact(&mut received).map(|()| received[0])
    }

    /// A process that sends a byte and prints the answer.
    fn caller(port: &str) -> Child {
        let program = format!("exec 3<>/dev/tcp/127.0.0.1/{port}; printf x >&3; head -c 1 <&3 2>/dev/null");
        let mut command = Command::new("bash");
        command.args(["-c", &program]).stdout(Stdio::piped());
        command.spawn().unwrap()
    }

    #[test]
    fn a_line_carries_data_stalls_continues_and_is_cut() {
        let lines = Lines::default();
        let line = lines.to("b");
        let wait = Duration::from_millis(300);
        // The party is not listening yet.
        let mut early = TcpStream::connect(line.address()).unwrap();
        assert!(exchange(&mut early, 1).is_err());
        line.leads_to(Some(echo()));
        let mut stream = TcpStream::connect(line.address()).unwrap();
        assert_eq!(exchange(&mut stream, 2).unwrap(), 2);
        lines.trouble("b", None, Trouble::Silence);
        stream.set_read_timeout(Some(wait)).unwrap();
        assert!(exchange(&mut stream, 3).is_err());
        lines.heal("b");
        stream.set_read_timeout(None).unwrap();
        assert_eq!(receive(&mut stream).unwrap(), 3, "the waiting byte arrives");
        lines.trouble("b", Some("c"), Trouble::Reset);
        assert_eq!(
            exchange(&mut stream, 4).unwrap(),
            4,
            "the fault is between other parties"
        );
        lines.trouble("b", None, Trouble::Reset);
        let closed = exchange(&mut stream, 5);
        assert!(closed.is_err(), "{closed:?}");
    }

    #[test]
    fn a_caller_is_identified_by_its_process() {
        let lines = Lines::default();
        let line = lines.to("b");
        line.leads_to(Some(echo()));
        lines.trouble("c", Some("b"), Trouble::Reset);
        let port = line.address().rsplit_once(':').unwrap().1;
        for (party, answer_bytes) in [("a", 1), ("c", 0), ("d", 1)] {
            let mut child = lines.start(party, || {
                let child = caller(port);
                (child.id() as i32, child)
            });
            let mut printed = [0];
            let mut stdout = child.stdout.take().unwrap();
            assert_eq!(stdout.read(&mut printed).unwrap(), answer_bytes, "{party}");
            child.wait().unwrap();
        }
    }
}
