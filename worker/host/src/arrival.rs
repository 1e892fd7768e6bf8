//! When a request arrived at this machine. A busy host reads it much later, so the kernel's timestamp is used.

use axum::http::Request;
use axum_server::accept::Accept;
use nix::sys::socket::{ControlMessageOwned, MsgFlags, recvmsg, setsockopt, sockopt};
use nix::sys::time::TimeSpec;
use std::future::{Ready, ready};
use std::io::{self, ErrorKind, IoSlice, IoSliceMut};
use std::net::TcpListener;
use std::os::fd::AsRawFd;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};
use std::time::{Duration, Instant, SystemTime};
use tokio::io::{AsyncRead, AsyncWrite, Interest, ReadBuf};
use tokio::net::TcpStream;
use tower::Service;

/// A read takes at most this many bytes, or twice as many as the one before. Its buffer must be zeroed first, and for the whole
/// buffer that would take longer than reading a small request.
const READ_BYTES_MIN: usize = 4096;

/// An extension of every request: when the kernel received the last bytes that were read together with its headers.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Arrived(pub(crate) Instant);

/// Wraps each connection and its service, so that requests get [`Arrived`].
#[derive(Clone, Copy, Debug)]
pub struct Stamping;

/// A connection, or its service.
#[derive(Clone, Debug)]
pub struct Stamped<T> {
    inner: T,
    /// The timestamp of the latest read, in nanoseconds since 1970; 0 if it had none.
    received_ns: Arc<AtomicU64>,
}

#[derive(Debug)]
pub struct Connection {
    stream: TcpStream,
    control: Vec<u8>,
    read_bytes: usize,
}

impl Stamping {
    /// Asks for timestamps on all connections of a listener, also before they are accepted.
    pub fn of(listener: &TcpListener) -> Stamping {
        if let Err(why) = setsockopt(listener, sockopt::ReceiveTimestampns, &true) {
            tracing::warn!(
                "the kernel gives no timestamps ({why}), so a timeout counts from when its request is read"
            );
        }
        Stamping
    }
}

impl<S> Accept<TcpStream, S> for Stamping {
    type Stream = Stamped<Connection>;
    type Service = Stamped<S>;
    type Future = Ready<io::Result<(Self::Stream, Self::Service)>>;

    fn accept(&self, stream: TcpStream, service: S) -> Self::Future {
        let service = Stamped {
            inner: service,
            received_ns: Arc::default(),
        };
        let inner = Connection {
            stream,
            control: nix::cmsg_space!(TimeSpec),
            read_bytes: READ_BYTES_MIN,
        };
        let received_ns = Arc::clone(&service.received_ns);
        ready(Ok((Stamped { inner, received_ns }, service)))
    }
}

impl<S: Service<Request<B>>, B> Service<Request<B>> for Stamped<S> {
    type Response = S::Response;
    type Error = S::Error;
    type Future = S::Future;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, mut request: Request<B>) -> S::Future {
        let age = match self.received_ns.load(Ordering::Relaxed) {
            0 => Duration::ZERO,
            ns => (SystemTime::UNIX_EPOCH + Duration::from_nanos(ns))
                .elapsed()
                .unwrap_or_default(),
        };
        let now = Instant::now();
        request
            .extensions_mut()
            .insert(Arrived(now.checked_sub(age).unwrap_or(now)));
        self.inner.call(request)
    }
}

/// Reads once. Returns the number of bytes and their timestamp.
fn receive(stream: &TcpStream, bytes: &mut [u8], control: &mut [u8]) -> io::Result<(usize, u64)> {
    let mut parts = [IoSliceMut::new(bytes)];
    let message = recvmsg::<()>(stream.as_raw_fd(), &mut parts, Some(control), MsgFlags::empty())?;
    let time = message
        .cmsgs()
        .into_iter()
        .flatten()
        .find_map(|control| match control {
            ControlMessageOwned::ScmTimestampns(time) => Some(Duration::from(time).as_nanos() as u64),
            _ => None,
        });
    Ok((message.bytes, time.unwrap_or(0)))
}

impl AsyncRead for Stamped<Connection> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let Stamped { inner, received_ns } = self.get_mut();
        loop {
            std::task::ready!(inner.stream.poll_read_ready(context))?;
            let (room, mut received) = (buffer.remaining().min(inner.read_bytes), None);
            let tried = inner.stream.try_io(Interest::READABLE, || {
                let (bytes, _) = *received.insert(receive(
                    &inner.stream,
                    buffer.initialize_unfilled_to(room),
                    &mut inner.control,
                )?);
                // A short read has emptied the socket. Saying so saves the system call that would find that out.
                if (1..room).contains(&bytes) {
                    Err(ErrorKind::WouldBlock.into())
                } else {
                    Ok(())
                }
            });
            if let Some((bytes, ns)) = received {
                buffer.advance(bytes);
                inner.read_bytes = READ_BYTES_MIN.max(2 * bytes);
                received_ns.store(ns, Ordering::Relaxed);
                return Poll::Ready(Ok(()));
            }
            if tried
                .as_ref()
                .is_err_and(|error| error.kind() != ErrorKind::WouldBlock)
            {
                return Poll::Ready(tried);
            }
        }
    }
}

impl AsyncWrite for Stamped<Connection> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.inner.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.inner.stream).poll_write_vectored(context, parts)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner.stream).poll_shutdown(context)
    }
}
