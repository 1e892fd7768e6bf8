//! The protocol between the agent and its runner: one JSON value per line. Requests go to the runner, events
//! come back.
//!
//! Each [`Request::Job`] is answered by any number of other events and then exactly one [`Event::Done`] or
//! [`Event::Failed`]. A line that is not a request is answered by a failure. The other requests get no
//! answer.
//!
//! Jobs that run side by side each have a seat. Their requests and events are wrapped in `Seat`, and follow these rules within it.

use imgcalc_shared::attempt::{Progress, Reads, Warnings};
use imgcalc_shared::dataset::ObjectRef;
use imgcalc_shared::task::{Failure, Outcome, Task};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::io::{self, BufRead, Write};

/// Maximum length of a line, in bytes. The outcome of the largest family's access profile is far shorter.
pub const LINE_BYTES_MAX: usize = 8 << 20;

/// The most jobs that a runner does side by side on its GPU.
pub const SEATS: u8 = 8;

/// From the agent to the runner.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Request {
    Job(Box<Job>),
    /// Stops the most recent job at its next step.
    Stop,
    /// Like [`Request::Stop`], but a training first writes a checkpoint, so that it can continue elsewhere.
    Drain,
    /// A request for the job in this seat, which is below [`SEATS`].
    Seat(u8, Box<Request>),
}

/// One attempt at a task.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Job {
    pub task: Task,
    /// Fencing token. Everything the job writes is stored under it.
    pub token: u64,
    /// If the task starts from another one: the weights of that task, or its state if this task continues its training.
    pub weights: Option<ObjectRef>,
}

/// From the runner to the agent.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[expect(
    clippy::large_enum_variant,
    reason = "the large variant ends a job, so it is rare"
)]
pub enum Event {
    Progress(Progress),
    /// What the job has read so far. The last of these events comes before the job ends.
    Reads(Reads),
    /// Replaces the job's earlier warnings.
    Warnings(Warnings),
    /// Ends the job with its outcome.
    Done {
        outcome: Outcome,
    },
    /// Ends the job with a failure.
    Failed(Failure),
    /// An event of the job in this seat.
    Seat(u8, Box<Event>),
}

impl Event {
    /// Writes it to stdout, for the job in this seat or else for the only job.
    pub(super) fn send(self, seat: Option<u8>) -> io::Result<()> {
        let event = match seat {
            Some(seat) => Event::Seat(seat, self.into()),
            None => self,
        };
        write_line(&mut io::stdout().lock(), &event)
    }
}

impl From<Result<Outcome, Failure>> for Event {
    fn from(result: Result<Outcome, Failure>) -> Self {
        match result {
            Ok(outcome) => Event::Done { outcome },
            Err(failure) => Event::Failed(failure),
        }
    }
}

/// Why a line is not a message.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BadLine {
    #[error("a line is longer than {LINE_BYTES_MAX} bytes")]
    TooLong,
    #[error("a line is not a message: {0}")]
    Content(String),
}

/// Writes one message with a line break, and flushes.
pub fn write_line<T: Serialize>(writer: &mut impl Write, message: &T) -> io::Result<()> {
    let mut line = serde_json::to_vec(message)?;
    line.push(b'\n');
    writer.write_all(&line)?;
    writer.flush()
}

/// Reads one message; `None` at the end of the input. A bad line is consumed completely, so that the next one can be
/// read.
pub fn read_line<T: DeserializeOwned>(reader: &mut impl BufRead) -> io::Result<Option<Result<T, BadLine>>> {
    let mut line = Vec::new();
    let mut too_long = false;
    loop {
        let available = match reader.fill_buf() {
            Ok(available) => available,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            Err(error) => return Err(error),
        };
        if available.is_empty() {
            // A line without a line break was cut off: its sender is gone.
            return Ok(None);
        }
        let end = available.iter().position(|&byte| byte == b'\n');
        let taken = end.unwrap_or(available.len());
        too_long |= line.len() + taken > LINE_BYTES_MAX;
        if !too_long {
            line.extend_from_slice(&available[..taken]);
        }
        reader.consume(end.map_or(taken, |end| end + 1));
        if end.is_some() {
            break;
        }
    }
    if too_long {
        return Ok(Some(Err(BadLine::TooLong)));
    }
    Ok(Some(parse_line(&line)))
}

pub fn parse_line<T: DeserializeOwned>(line: &[u8]) -> Result<T, BadLine> {
    serde_json::from_slice(line).map_err(|error| BadLine::Content(error.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read_all(bytes: &[u8]) -> Vec<Result<Request, BadLine>> {
        let mut reader = io::BufReader::with_capacity(16, bytes);
        std::iter::from_fn(|| read_line(&mut reader).unwrap()).collect()
    }

    #[test]
    fn a_message_is_read_back_from_its_line() {
        let mut bytes = Vec::new();
        write_line(&mut bytes, &Request::Stop).unwrap();
        assert_eq!(bytes, b"\"stop\"\n");
        assert_eq!(read_all(&bytes), [Ok(Request::Stop)]);
    }

    #[test]
    fn a_bad_or_too_long_line_does_not_hide_the_next() {
        let mut bytes = b"garbage \xff\n\n".to_vec();
        bytes.extend(vec![b' '; LINE_BYTES_MAX + 1]);
        bytes.extend(b"\n\"stop\"\n\"sto");
        let read = read_all(&bytes);
        assert!(matches!(read[0], Err(BadLine::Content(_))));
        assert!(matches!(read[1], Err(BadLine::Content(_))));
        assert_eq!(read[2..], [Err(BadLine::TooLong), Ok(Request::Stop)]);
    }
}
