//! Limits on what a client can use, so that clients that stall, vanish or lie do not harm others.

use crate::server::{HttpError, bad};
use axum::body::{Body, Bytes};
use axum::extract::Request;
use axum::http::{StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use axum_server::Server;
use futures::StreamExt;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use socket2::{SockRef, TcpKeepalive};
use std::net::{SocketAddr, TcpListener};
use std::time::Duration;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;

/// Maximum request size, in bytes.
pub const REQUEST_BYTES_MAX: usize = 256 << 20;
/// Time limit for a request, from the end of its headers to the answer.
const REQUEST_LIMIT: Duration = Duration::from_secs(60);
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
    // Accepted sockets inherit both settings.
    let listener = SockRef::from(listener);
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

/// Receives each request in full before it is answered.
pub(crate) async fn receive(request: Request, next: Next) -> Response {
    let answer = async {
        let (head, body) = request.into_parts();
        let length = head.headers.get(header::CONTENT_LENGTH);
        let length = length.and_then(|length| length.to_str().ok()?.parse().ok());
        let (body, _room) = read(body, length.unwrap_or(0)).await?;
        Ok::<_, HttpError>(next.run(Request::from_parts(head, Body::from(body))).await)
    };
    let late = |_| {
        HttpError(
            StatusCode::REQUEST_TIMEOUT,
            format!("the request took longer than {REQUEST_LIMIT:?}"),
        )
    };
    let answer = timeout(REQUEST_LIMIT, answer).await.map_err(late);
    answer.flatten().unwrap_or_else(HttpError::into_response)
}

/// Reads a body of this length. The length may be wrong, so memory is allocated only as data arrives.
async fn read(body: Body, length: u64) -> Result<(Bytes, Option<SemaphorePermit<'static>>), HttpError> {
    let too_large = || {
        let why = format!(
            "a request can have at most {REQUEST_BYTES_MAX} bytes; send the images in several requests"
        );
        HttpError(StatusCode::PAYLOAD_TOO_LARGE, why)
    };
    if length > REQUEST_BYTES_MAX as u64 {
        return Err(too_large());
    }
    let mut chunks = body.into_data_stream();
    let (mut bytes, mut room) = (Vec::new(), None::<SemaphorePermit>);
    loop {
        let silent = |_| {
            HttpError(
                StatusCode::REQUEST_TIMEOUT,
                format!("nothing arrived for {SILENCE_LIMIT:?}"),
            )
        };
        let Some(chunk) = timeout(SILENCE_LIMIT, chunks.next()).await.map_err(silent)? else {
            return Ok((bytes.into(), room));
        };
        let chunk = chunk.map_err(|error| bad(format!("the request ended prematurely: {error}")))?;
        if bytes.len() + chunk.len() > REQUEST_BYTES_MAX {
            return Err(too_large());
        }
        let is_small = bytes.len() + chunk.len() <= SMALL_BYTES;
        let taken = ROOM.try_acquire_many(chunk.len() as u32);
        let taken = taken
            .ok()
            .filter(|_| is_small || ROOM.available_permits() > ROOM_BYTES / 4);
        let taken = taken.ok_or_else(|| {
            let why = "too much data from other requests is already waiting; try again later";
            HttpError(StatusCode::SERVICE_UNAVAILABLE, why.into())
        })?;
        match &mut room {
            Some(room) => room.merge(taken),
            None => room = Some(taken),
        }
        bytes.extend_from_slice(&chunk);
    }
}
