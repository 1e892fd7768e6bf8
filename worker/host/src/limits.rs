//! Limits on what a client can use, so that clients that stall, vanish or lie do not harm others.

use crate::error::{HttpError, bad};
use axum::body::{Body, Bytes, HttpBody};
use axum::http::StatusCode;
use axum_server::Server;
use futures::StreamExt;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use socket2::{SockRef, TcpKeepalive};
use std::net::{SocketAddr, TcpListener};
use std::time::{Duration, Instant};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;

/// Maximum request size, in bytes.
pub const REQUEST_BYTES_MAX: usize = 256 << 20;
/// Time limit for the body of a request to arrive.
const BODY_LIMIT: Duration = Duration::from_secs(60);
/// Time limit for the headers of a request. Idle connections are also closed after this time.
const HEADERS_LIMIT: Duration = Duration::from_secs(10);
/// A client that sends or accepts nothing for this long has probably vanished.
const SILENCE_LIMIT: Duration = Duration::from_secs(10);
/// Maximum number of open files, most of which are connections. Further connections wait until one is closed.
const FILES_MAX: u64 = 8192;
/// Memory for the headers of a connection, in bytes.
const HEADERS_BYTES_MAX: usize = 64 << 10;

/// Maximum total size of all requests that have not been answered yet, in bytes.
const ROOM_BYTES: usize = 1 << 30;
static ROOM: Semaphore = Semaphore::const_new(ROOM_BYTES);
/// Only requests up to this size may use the last quarter of `ROOM_BYTES`.
const SMALL_BYTES: usize = 1 << 20;
/// Maximum number of requests that are unpacked or decoded concurrently. Each may need about 100 MB for a large picture.
static OFFLOADED: Semaphore = Semaphore::const_new(16);

/// The body of a request.
#[derive(Default)]
pub(crate) struct Received {
    bytes: Vec<u8>,
    /// Counts the bytes towards `ROOM_BYTES`.
    room: Option<SemaphorePermit<'static>>,
}

/// Limits the number of connections, and how long a client may stop reading its answer.
pub fn prepare(listener: &TcpListener) -> anyhow::Result<()> {
    let files = getrlimit(Resource::Nofile);
    let current = files.maximum.map_or(FILES_MAX, |most| most.min(FILES_MAX));
    setrlimit(
        Resource::Nofile,
        Rlimit {
            current: Some(current),
            ..files
        },
    )?;
    // Accepted sockets inherit these settings.
    let listener = SockRef::from(listener);
    // Otherwise, the second part of an answer waits until the client acknowledges the first.
    listener.set_tcp_nodelay(true)?;
    listener.set_tcp_user_timeout(Some(SILENCE_LIMIT))?;
    listener.set_tcp_keepalive(&TcpKeepalive::new().with_time(SILENCE_LIMIT))?;
    Ok(())
}

/// Closes connections that do not send the complete headers of a request in time.
pub fn apply<A>(mut server: Server<SocketAddr, A>) -> Server<SocketAddr, A> {
    let builder = server.http_builder();
    builder
        .http1()
        .header_read_timeout(HEADERS_LIMIT)
        .max_buf_size(HEADERS_BYTES_MAX);
    builder
        .http2()
        .keep_alive_interval(SILENCE_LIMIT)
        .keep_alive_timeout(SILENCE_LIMIT);
    server.first_request_timeout(HEADERS_LIMIT)
}

/// Reads a body. Its declared length may be wrong, so memory is allocated only as data arrives.
pub(crate) async fn receive(body: Body) -> Result<Bytes, HttpError> {
    let begin = Instant::now();
    if body.size_hint().lower() > REQUEST_BYTES_MAX as u64 {
        return Err(too_large());
    }
    let (mut chunks, mut received) = (body.into_data_stream(), Received::default());
    let silent = |_| {
        HttpError(
            StatusCode::REQUEST_TIMEOUT,
            format!("nothing arrived for {SILENCE_LIMIT:?}"),
        )
    };
    while !chunks.is_end_stream()
        && let Some(chunk) = timeout(SILENCE_LIMIT, chunks.next()).await.map_err(silent)?
    {
        if begin.elapsed() > BODY_LIMIT {
            let why = format!("the request took longer than {BODY_LIMIT:?} to arrive");
            return Err(HttpError(StatusCode::REQUEST_TIMEOUT, why));
        }
        received.push(&chunk.map_err(|error| bad(format!("the request ended prematurely: {error}")))?)?;
    }
    Ok(Bytes::from_owner(received))
}

fn too_large() -> HttpError {
    let why =
        format!("a request can have at most {REQUEST_BYTES_MAX} bytes; send the images in several requests");
    HttpError(StatusCode::PAYLOAD_TOO_LARGE, why)
}

impl Received {
    pub(crate) fn push(&mut self, chunk: &[u8]) -> Result<(), HttpError> {
        let length = self.bytes.len() + chunk.len();
        if length > REQUEST_BYTES_MAX {
            return Err(too_large());
        }
        let taken = ROOM.try_acquire_many(chunk.len() as u32).ok();
        let taken = taken.filter(|_| length <= SMALL_BYTES || ROOM.available_permits() > ROOM_BYTES / 4);
        let taken = taken.ok_or_else(|| {
            let why = "too much data from other requests is already waiting; try again later";
            HttpError(StatusCode::SERVICE_UNAVAILABLE, why.into())
        })?;
        match &mut self.room {
            Some(room) => room.merge(taken),
            None => self.room = Some(taken),
        }
        self.bytes.extend_from_slice(chunk);
        Ok(())
    }
}

impl AsRef<[u8]> for Received {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// Runs work outside the threads that serve connections.
pub(crate) async fn offloaded<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, HttpError> + Send + 'static,
) -> Result<T, HttpError> {
    let turn = OFFLOADED.acquire().await;
    // Releases the permit only when the work is done, even if the client has disconnected.
    let done = tokio::task::spawn_blocking(move || (work(), drop(turn)).0).await;
    done.map_err(|error| bad(error.to_string()))?
}
