//! A client that follows the leader. Only one coordinator in a group is the leader and serves calls.
//!
//! An unreachable coordinator is not an error. A call is retried on each coordinator in turn until one
//! serves it, one rejects it, or the time limit has passed. A follower names the leader in its reply, and
//! the client then calls the leader immediately.

use crate::MESSAGE_BYTES_MAX;
use crate::security::{Bearer, Credentials, Line, LineError, endpoint, explain};
use crate::v1::builds_client::BuildsClient;
use crate::v1::peers_client::PeersClient;
use crate::v1::workers_client::WorkersClient;
use backon::{BackoffBuilder, ExponentialBackoff, ExponentialBuilder};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};
use tonic::transport::Channel;
use tonic::{Code, Response, Status};

/// Metadata key under which a follower names the leader as host:port. The value is empty if no leader is known.
pub const LEADER_KEY: &str = "imgcalc-leader";
/// Metadata key that the client adds to the status of a failed call: the index of the coordinator that it called.
const CALLED_KEY: &str = "imgcalc-called";

/// Maximum number of coordinators that a client remembers. A real group has only a few.
const COORDINATORS_MAX: usize = 64;
/// Maximum number of redirects followed in a row without a pause. During an election, coordinators may point
/// at each other.
const HINTS_MAX: u32 = 3;
/// How long a call is retried. An election takes about a second and a machine restart somewhat longer; neither
/// should force users to repeat a command.
const PATIENCE: Duration = Duration::from_secs(30);
/// Time limit for one answer. The view of a large build takes a while to send.
const ANSWER_LIMIT: Duration = Duration::from_secs(60);
/// Time without an answer after which a warning is logged.
const SILENCE_LOGGED: Duration = Duration::from_secs(3);
const BACKOFF_FIRST: Duration = Duration::from_millis(100);
const BACKOFF_MAX: Duration = Duration::from_millis(200);
/// How many times in a row each coordinator may close the connection before the client blames the certificates.
const BREAKS_MAX: usize = 2;

/// A generated client for one service.
pub trait Service {
    /// Creates the client on this connection.
    fn over(line: Line) -> Self;
}

macro_rules! services {
    ($($client:ident),*) => {$(
        impl Service for $client<Line> {
            fn over(line: Line) -> Self {
                $client::new(line)
                    .max_decoding_message_size(MESSAGE_BYTES_MAX)
                    .max_encoding_message_size(MESSAGE_BYTES_MAX)
            }
        }
    )*};
}

services!(BuildsClient, PeersClient, WorkersClient);

/// Why a call failed permanently.
#[derive(Debug, thiserror::Error)]
pub enum CallError {
    /// A coordinator rejected the call. Retrying it would not help.
    #[error("{}", .0.message())]
    Refused(Box<Status>),
    /// Every coordinator closed the connection: the certificates are missing or wrong.
    #[error("{0}")]
    Credentials(String),
    /// No coordinator served the call in time.
    #[error(
        "no leader has answered for {seconds} s (tried {coordinators}; last error: {last}); \
         check the addresses, and that a majority of the coordinators are running"
    )]
    Silent {
        /// Addresses of all known coordinators, separated by commas.
        coordinators: String,
        /// Time since the first try, in seconds.
        seconds: u64,
        /// Result of the last try.
        last: String,
    },
}

impl CallError {
    /// Wraps the status with which a coordinator rejected a call.
    pub fn refused(status: impl Into<Box<Status>>) -> CallError {
        CallError::Refused(status.into())
    }
}

/// A client that finds and follows the leader: see the module documentation. Clones share what they know
/// about the coordinators.
#[derive(Clone, Debug)]
pub struct LeaderClient {
    credentials: Option<Credentials>,
    state: Arc<Mutex<State>>,
}

#[derive(Debug)]
struct State {
    /// The initial coordinators, and those that were later named as the leader: the members of a group can change.
    coordinators: Vec<(String, Channel)>,
    /// Index of the coordinator that gets the next call.
    at: usize,
    /// Time of the first failed call since a coordinator last answered.
    silent_since: Option<Instant>,
    /// Number of redirects followed since a call last succeeded or a redirect was last ignored.
    hints: u32,
}

/// A call that no coordinator has served and that can be retried.
#[derive(Clone, Debug)]
pub struct MissedCall {
    /// Time since the first failed call after the last answer; 0 if this call is the first.
    pub silent: Duration,
    /// What is wrong with the connection and what to do about it, if certificates may be the cause.
    pub explained: Option<String>,
    /// Whether the call was redirected to the leader. The next try then starts without a pause.
    redirected: bool,
    last: String,
    coordinators: String,
}

impl MissedCall {
    /// Waits before the next try, unless the call was redirected.
    pub async fn pause(&self, backoff: &mut Backoff) {
        if !self.redirected {
            backoff.wait().await;
        }
    }

    /// Creates the error for a caller that has tried for this long.
    pub fn give_up(self, after: Duration) -> CallError {
        CallError::Silent {
            coordinators: self.coordinators,
            seconds: after.as_secs(),
            last: self.explained.unwrap_or(self.last),
        }
    }
}

/// Pauses between tries: up to 100 ms at first, doubling with every failure in a row. Random jitter prevents
/// clients that lost the same coordinator at the same moment from all retrying together.
#[derive(Debug)]
pub struct Backoff(ExponentialBackoff);

impl Backoff {
    /// No pause is longer than `longest`.
    pub fn up_to(longest: Duration) -> Backoff {
        // Jitter can double each delay.
        let steps = ExponentialBuilder::new()
            .with_min_delay(BACKOFF_FIRST / 2)
            .with_max_delay(longest / 2)
            .without_max_times()
            .with_jitter();
        Backoff(steps.build())
    }

    /// Sleeps for the length of the next pause.
    pub async fn wait(&mut self) {
        tokio::time::sleep(self.0.next().unwrap_or(BACKOFF_MAX)).await;
    }
}

impl LeaderClient {
    /// Creates a client for the coordinators at these addresses; a subset of the group is enough. Sends
    /// nothing yet. Must be called within a tokio runtime.
    pub fn new(addresses: &[String], credentials: Option<Credentials>) -> Result<LeaderClient, LineError> {
        let named = addresses.iter();
        let coordinators =
            named.map(|address| Ok((address.clone(), connect(address, credentials.as_ref())?)));
        let coordinators: Vec<_> = coordinators.collect::<Result<_, LineError>>()?;
        if coordinators.is_empty() {
            let address = String::new();
            return Err(LineError::BadAddress { address });
        }
        Ok(LeaderClient {
            credentials,
            state: Arc::new(Mutex::new(State {
                coordinators,
                at: 0,
                silent_since: None,
                hints: 0,
            })),
        })
    }

    /// Addresses of all known coordinators.
    pub fn addresses(&self) -> Vec<String> {
        self.with(|state| state.addresses())
    }

    /// Calls a method on the leader, for example `BuildsClient::get`. Searches for a leader for up to 30 s.
    pub async fn call<S: Service, Q: Clone, A>(
        &self,
        method: impl AsyncFn(&mut S, Q) -> Result<Response<A>, Status>,
        request: Q,
    ) -> Result<A, CallError> {
        let start = Instant::now();
        let mut backoff = Backoff::up_to(BACKOFF_MAX);
        let (mut breaks, mut is_logged) = (0, false);
        loop {
            let status = match self.call_once(ANSWER_LIMIT, &method, request.clone()).await {
                Ok(reply) => return Ok(reply),
                Err(status) => status,
            };
            let missed = self.missed(status)?;
            // A coordinator that crashes closes the connection just like one that rejects the certificate,
            // but it does so only once, and not all coordinators crash together.
            breaks = missed.explained.as_ref().map_or(0, |_| breaks + 1);
            if start.elapsed() >= SILENCE_LOGGED && !std::mem::replace(&mut is_logged, true) {
                let left = PATIENCE.saturating_sub(start.elapsed()).as_secs();
                tracing::warn!(
                    "no leader is answering (tried {}); retrying for {left} s",
                    missed.coordinators
                );
            }
            let breaks_max = BREAKS_MAX * self.with(|state| state.coordinators.len());
            match missed.explained {
                Some(why) if breaks >= breaks_max => return Err(CallError::Credentials(why)),
                _ if start.elapsed() >= PATIENCE => return Err(missed.give_up(start.elapsed())),
                _ => missed.pause(&mut backoff).await,
            }
        }
    }

    /// Calls the presumed leader once. Pass any error to [`LeaderClient::missed`].
    pub async fn call_once<S: Service, Q, A>(
        &self,
        limit: Duration,
        method: impl AsyncFnOnce(&mut S, Q) -> Result<Response<A>, Status>,
        request: Q,
    ) -> Result<A, Status> {
        let (at, channel) = self.with(|state| (state.at, state.coordinators[state.at].1.clone()));
        let mut client = self.over(channel);
        let reply = tokio::time::timeout(limit, method(&mut client, request)).await;
        let silence = |_| Err(Status::deadline_exceeded(format!("no answer within {limit:?}")));
        let reply = reply.unwrap_or_else(silence).map_err(|mut status| {
            status.metadata_mut().insert(CALLED_KEY, at.into());
            status
        })?;
        self.heard();
        Ok(reply.into_inner())
    }

    /// Creates a client for one coordinator, whether or not it is the leader.
    pub fn client_of<S: Service>(&self, address: &str) -> Result<S, LineError> {
        let known = self.with(|state| {
            let at = state.position(address)?;
            Some(state.coordinators[at].1.clone())
        });
        let connected = known.map_or_else(|| connect(address, self.credentials.as_ref()), Ok);
        Ok(self.over(connected?))
    }

    /// Reports a failed call. The next call goes to the leader if the status names it, otherwise to the next
    /// coordinator in turn. Returns an error if the call was rejected.
    pub fn missed(&self, status: Status) -> Result<MissedCall, CallError> {
        let called = self.with(|state| state.called(&status));
        let leader = status.metadata().get(LEADER_KEY);
        let leader = leader.and_then(|leader| leader.to_str().ok());
        let redirected = leader.is_some_and(|leader| self.follow(leader, called));
        if !redirected && is_refusal(status.code()) {
            self.heard();
            return Err(CallError::refused(status));
        }
        self.with(|state| {
            let address = &state.coordinators[called].0;
            let explained = explain(&status, address, self.credentials.as_ref());
            let coordinators = state.addresses().join(", ");
            let silent = state.silent_since.map_or(Duration::ZERO, |since| since.elapsed());
            if !redirected {
                tracing::debug!(coordinator = address, %status, "a call failed");
                state.silent_since.get_or_insert_with(Instant::now);
                // Another call may have moved on already.
                if state.at == called {
                    state.at = (called + 1) % state.coordinators.len();
                }
            }
            Ok(MissedCall {
                silent,
                explained,
                redirected,
                last: status.message().to_string(),
                coordinators,
            })
        })
    }

    /// Reports that a stream has received a message. A coordinator is therefore reachable, and the time
    /// without an answer is reset to 0.
    pub fn heard(&self) {
        let silent_since = self.with(|state| {
            state.hints = 0;
            state.silent_since.take()
        });
        if let Some(since) = silent_since {
            tracing::info!(
                seconds = since.elapsed().as_secs_f32(),
                "a coordinator is answering again"
            );
        }
    }

    /// Switches to the leader named by the `called` coordinator. Returns false if no leader was
    /// named, if the coordinator named itself, or after too many redirects in a row. The next coordinator in turn is
    /// then called after a pause.
    fn follow(&self, leader: &str, called: usize) -> bool {
        self.with(|state| {
            // A coordinator has answered, so the silence is over.
            state.silent_since = None;
            let at = state.position(leader).or_else(|| {
                if leader.is_empty() || state.coordinators.len() >= COORDINATORS_MAX {
                    return None;
                }
                let channel = connect(leader, self.credentials.as_ref()).ok()?;
                state.coordinators.push((leader.to_string(), channel));
                Some(state.coordinators.len() - 1)
            });
            match at {
                // Another call has already switched to it.
                Some(at) if at != called && at == state.at => true,
                Some(at) if at != called && state.hints < HINTS_MAX => {
                    state.hints += 1;
                    state.at = at;
                    tracing::debug!(leader, "switching to the leader");
                    true
                }
                _ => {
                    state.hints = 0;
                    false
                }
            }
        })
    }

    fn over<S: Service>(&self, channel: Channel) -> S {
        S::over(Line::new(channel, Bearer::of(self.credentials.as_ref())))
    }

    fn with<T>(&self, action: impl FnOnce(&mut State) -> T) -> T {
        action(&mut self.state.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl State {
    fn addresses(&self) -> Vec<String> {
        self.coordinators
            .iter()
            .map(|(address, _)| address.clone())
            .collect()
    }

    fn position(&self, address: &str) -> Option<usize> {
        self.coordinators.iter().position(|(known, _)| known == address)
    }

    /// Index of the coordinator that a failed call went to. A stream that breaks after it was opened does not report the
    /// index, so the current coordinator is assumed.
    fn called(&self, status: &Status) -> usize {
        let noted = status.metadata().get(CALLED_KEY);
        let called: Option<usize> = noted.and_then(|at| at.to_str().ok()?.parse().ok());
        let called = called.filter(|at| *at < self.coordinators.len());
        called.unwrap_or(self.at)
    }
}

fn connect(address: &str, credentials: Option<&Credentials>) -> Result<Channel, LineError> {
    Ok(endpoint(address, credentials)?.connect_lazy())
}

/// Whether a coordinator understood the call and rejected it, as every other one would too.
fn is_refusal(code: Code) -> bool {
    matches!(
        code,
        Code::InvalidArgument
            | Code::NotFound
            | Code::AlreadyExists
            | Code::FailedPrecondition
            | Code::OutOfRange
            | Code::PermissionDenied
            | Code::Unauthenticated
            | Code::Unimplemented
    )
}

#[cfg(test)]
mod tests;
