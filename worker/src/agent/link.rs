//! The link to the coordinators. The worker keeps its id when another coordinator takes over, and for up to
//! [`Intervals::orphan`] while none is responding.
//!
//! Running workers must have different names. If a worker's name is taken, it chooses another one, unless it has just
//! started and was named explicitly: in that case it waits for the other worker to exit.

use imgcalc_proto::client::{Backoff, CallError, LeaderClient, MissedCall, Service};
use imgcalc_proto::security::{Credentials, LineError};
use imgcalc_proto::v1::workers_client::WorkersClient;
use imgcalc_proto::v1::{LeaveRequest, RegisterRequest};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};
use tonic::{Code, Response, Status};

/// Time limit for a call that does not wait for work.
pub(super) const CALL_LIMIT: Duration = Duration::from_secs(30);
/// Time limit for signing off.
const LEAVE_LIMIT: Duration = Duration::from_secs(2);
const BACKOFF_MAX: Duration = Duration::from_secs(5);
/// A silence longer than this is logged.
const SILENCE_LOGGED: Duration = Duration::from_secs(5);

/// How long a worker waits before it gives up.
#[derive(Clone, Copy, Debug)]
pub(super) struct Patience {
    /// For the first response from a coordinator.
    pub(super) connect: Duration,
    /// For any later response. Overrides the coordinator's setting.
    pub(super) orphan: Option<Duration>,
    /// For another worker with the same name to exit. `None` if this worker was not given a name, so any name will do.
    pub(super) name: Option<Duration>,
}

/// Settings that a coordinator sends at registration.
#[derive(Clone, Copy, Debug)]
pub(super) struct Intervals {
    /// Maximum interval between updates on an attempt.
    pub(super) heartbeat: Duration,
    /// How long a worker continues without a coordinator.
    pub(super) orphan: Duration,
}

#[derive(Debug)]
pub(super) struct Link {
    pub(super) client: LeaderClient,
    identity: RegisterRequest,
    patience: Patience,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    worker: Option<String>,
    name: String,
    /// When the name was first found to be taken.
    name_taken_since: Option<Instant>,
    /// Whether the coordinators' silence has been logged.
    silence_logged: bool,
    /// Whether a coordinator has ever accepted this worker. Its credentials are then known to be valid.
    served: bool,
    intervals: Intervals,
}

/// Backoff between tries to reach a coordinator.
pub(super) fn backoff() -> Backoff {
    Backoff::up_to(BACKOFF_MAX)
}

impl Link {
    /// Prepares a link to these coordinators without connecting. Must be called within a tokio runtime.
    pub(super) fn new(
        addresses: &[String],
        credentials: Option<Credentials>,
        identity: RegisterRequest,
        patience: Patience,
    ) -> Result<Self, LineError> {
        // Defaults until a coordinator sends its own.
        let intervals = Intervals {
            heartbeat: Duration::from_secs(2),
            orphan: patience.connect,
        };
        Ok(Link {
            client: LeaderClient::new(addresses, credentials)?,
            patience,
            state: Mutex::new(State {
                worker: None,
                name: identity.name.clone(),
                name_taken_since: None,
                silence_logged: false,
                served: false,
                intervals,
            }),
            identity,
        })
    }

    pub(super) fn intervals(&self) -> Intervals {
        self.with(|state| state.intervals)
    }

    /// Calls a method until a coordinator answers, and registers first if necessary. `request` builds the
    /// request from the worker's id, once for every try.
    pub(super) async fn call<S: Service, Q, A>(
        &self,
        limit: Duration,
        method: impl AsyncFn(&mut S, Q) -> Result<Response<A>, Status>,
        request: impl Fn(String) -> Q,
    ) -> Result<A, CallError> {
        let mut backoff = backoff();
        loop {
            let reply = match self.worker().await {
                Ok(worker) => self.client.call_once(limit, &method, request(worker)).await,
                Err(status) => Err(status),
            };
            match reply {
                Ok(reply) => return Ok(reply),
                Err(status) => self.missed(status, &mut backoff).await?,
            }
        }
    }

    /// Tells the coordinators that this worker is shutting down, if it is registered and one of them answers
    /// in time.
    pub(super) async fn leave(&self) {
        let Some(worker) = self.with(|state| state.worker.clone()) else {
            return;
        };
        let signing_off = self.client.call(WorkersClient::leave, LeaveRequest { worker });
        match tokio::time::timeout(LEAVE_LIMIT, signing_off).await {
            Ok(Ok(_)) => tracing::info!("signed off"),
            Ok(Err(error)) => tracing::info!("cannot sign off: {error}"),
            Err(_) => tracing::info!("cannot sign off: no coordinator responded"),
        }
    }

    /// Handles the error of a failed call: waits until another try makes sense. Fails if a coordinator
    /// refuses, or if all of them have been silent for longer than a worker may continue without them.
    pub(super) async fn missed(&self, status: Status, backoff: &mut Backoff) -> Result<(), CallError> {
        if status.code() == Code::NotFound {
            self.forget_worker();
            backoff.wait().await;
            return Ok(());
        }
        if status.code() == Code::AlreadyExists && self.waits_for_name(&status) {
            backoff.wait().await;
            return Ok(());
        }
        let missed = self.client.missed(status)?;
        let (served, orphan) = self.with(|state| (state.served, state.intervals.orphan));
        // Wrong credentials are not an outage: they are reported immediately, not just when the worker gives up.
        if let (Some(why), true, false) = (&missed.explained, missed.silent.is_zero(), served) {
            tracing::warn!("{why}");
        }
        if missed.silent >= orphan {
            let silent = missed.silent;
            return Err(missed.give_up(silent));
        }
        self.log_silence(&missed, served, orphan);
        missed.pause(backoff).await;
        Ok(())
    }

    /// Logs once that no coordinator is responding, as a warning if none has ever accepted this worker.
    fn log_silence(&self, missed: &MissedCall, served: bool, orphan: Duration) {
        let is_long = missed.silent >= SILENCE_LOGGED;
        let was_logged = self.with(|state| std::mem::replace(&mut state.silence_logged, is_long));
        if was_logged || !is_long {
            return;
        }
        let silence = missed.clone().give_up(missed.silent);
        let limit = orphan.as_secs();
        if served {
            tracing::info!("{silence}; this worker will continue for up to {limit} s");
        } else {
            tracing::warn!("{silence}; this worker will give up after {limit} s");
        }
    }

    /// Whether it makes sense to register again even though another worker has the name.
    fn waits_for_name(&self, status: &Status) -> bool {
        self.with(|state| {
            let patience = self.patience.name.filter(|_| !state.served);
            let Some(patience) = patience else {
                // Another call may have changed the name already.
                let before = &self.identity.name;
                if state.name == *before {
                    state.name = format!("{before}-{:08x}", self.identity.process);
                    let name = &state.name;
                    tracing::info!(
                        name,
                        "another running worker is called {before}; renaming this one"
                    );
                }
                return true;
            };
            let first = state.name_taken_since.is_none();
            let since = state.name_taken_since.get_or_insert_with(Instant::now);
            if first {
                let (reason, seconds) = (status.message(), patience.as_secs());
                tracing::warn!("{reason}; waiting up to {seconds} s for that worker to exit");
            }
            since.elapsed() < patience
        })
    }

    /// Forgets a worker id that the coordinators do not know, or no longer know. The next call registers
    /// again.
    pub(super) fn forget_worker(&self) {
        if self.with(|state| state.worker.take()).is_some() {
            tracing::info!("the coordinator does not know this worker; registering again");
        }
    }

    /// The id of this worker. Registers the worker if it has none.
    pub(super) async fn worker(&self) -> Result<String, Status> {
        if let Some(worker) = self.with(|state| state.worker.clone()) {
            return Ok(worker);
        }
        let name = self.with(|state| state.name.clone());
        let identity = RegisterRequest {
            name: name.clone(),
            ..self.identity.clone()
        };
        let reply = self
            .client
            .call_once(CALL_LIMIT, WorkersClient::register, identity);
        let reply = reply.await?;
        // A heartbeat interval of 0 would cause a busy loop.
        let intervals = Intervals {
            heartbeat: Duration::from_millis(reply.heartbeat_ms.max(10)),
            orphan: self
                .patience
                .orphan
                .unwrap_or(Duration::from_millis(reply.orphan_ms)),
        };
        tracing::info!(
            worker = reply.worker,
            name,
            hardware = self.identity.hardware,
            "registered"
        );
        self.with(|state| {
            state.worker = Some(reply.worker.clone());
            (state.served, state.intervals) = (true, intervals);
        });
        Ok(reply.worker)
    }

    fn with<T>(&self, action: impl FnOnce(&mut State) -> T) -> T {
        action(&mut self.state.lock().unwrap_or_else(PoisonError::into_inner))
    }
}
