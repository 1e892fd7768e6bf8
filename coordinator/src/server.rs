//! The gRPC and metrics front end of a peer. The server decodes and validates requests, passes them to the peer,
//! and encodes the replies. It makes no other decisions.

pub mod auth;
mod builds;
mod metrics;
mod peers;
mod results;
mod workers;

use crate::leader::LeaderError;
use crate::peer::Peer;
use crate::replica::Identity;
use anyhow::Context;
use auth::Auth;
use axum::routing::get;
use imgcalc_proto::MESSAGE_BYTES_MAX;
use imgcalc_proto::client::LEADER_KEY;
use imgcalc_proto::security::{Credentials, may_listen, server_tls};
use imgcalc_proto::v1::builds_server::BuildsServer;
use imgcalc_proto::v1::peers_server::PeersServer;
use imgcalc_proto::v1::workers_server::WorkersServer;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::net::TcpListener;
use tonic::Status;
use tonic::service::Routes;
use tonic::transport::Server;

/// A dead connection is detected after the interval plus the limit: 15 s.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(5);
const KEEP_ALIVE_LIMIT: Duration = Duration::from_secs(10);

/// Listens on an address. Port 0 picks a free port. Without credentials, only a loopback address is allowed.
pub async fn listen(address: SocketAddr, credentials: Option<&Credentials>) -> anyhow::Result<TcpListener> {
    may_listen(address, credentials)?;
    let listener = TcpListener::bind(address).await;
    listener.with_context(|| format!("cannot listen on {address}"))
}

/// Serves in the background until the runtime shuts down. Returns the address immediately.
pub async fn serve(peer: Peer, listener: TcpListener) -> anyhow::Result<SocketAddr> {
    let credentials = peer.options().credentials.clone();
    let address = listener.local_addr()?;
    start(
        routes(peer),
        credentials.as_ref(),
        listener,
        std::future::pending(),
    )?;
    Ok(address)
}

/// Answers for a coordinator that is not a member yet, until `end` is ready. `empty` is its identity if its disk is empty.
pub fn serve_candidate(
    empty: Option<Identity>,
    credentials: Option<&Credentials>,
    listener: TcpListener,
    end: impl Future<Output = ()> + Send + 'static,
) -> anyhow::Result<()> {
    let calls = Routes::new(PeersServer::new(peers::Candidate(empty))).into_axum_router();
    let others = || async { peers::not_a_member().into_http::<axum::body::Body>() };
    start(
        Routes::from(calls.fallback(others)).prepare(),
        credentials,
        listener,
        end,
    )
}

fn start(
    routes: Routes,
    credentials: Option<&Credentials>,
    listener: TcpListener,
    end: impl Future<Output = ()> + Send + 'static,
) -> anyhow::Result<()> {
    let mut server = Server::builder()
        // Prometheus reads the metrics over HTTP/1; gRPC always uses HTTP/2.
        .accept_http1(true)
        .http2_keepalive_interval(Some(KEEP_ALIVE_INTERVAL))
        .http2_keepalive_timeout(Some(KEEP_ALIVE_LIMIT));
    if let Some(credentials) = credentials {
        server = server.tls_config(server_tls(credentials)?)?;
    }
    let guarded = Auth::of(credentials)?.guard(routes);
    // Without `TCP_NODELAY`, a small reply waits for an acknowledgement that the other side delays, by 40 ms
    // on Linux.
    let incoming = tonic::transport::server::TcpIncoming::from(listener).with_nodelay(Some(true));
    tokio::spawn(async move {
        if let Err(error) = server.serve_with_incoming_shutdown(guarded, incoming, end).await {
            tracing::error!("the gRPC server stopped: {error}");
        }
    });
    Ok(())
}

fn routes(peer: Peer) -> Routes {
    let workers = WorkersServer::new(workers::Service::new(peer.clone()))
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX);
    let builds = BuildsServer::new(builds::Service { peer: peer.clone() })
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX);
    let metrics = peer.clone();
    let peers = PeersServer::new(peers::Service { peer })
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX);
    let calls = Routes::new(workers).add_service(builds).add_service(peers);
    let page = get(move || metrics::answer(metrics.clone()));
    Routes::from(calls.into_axum_router().route(metrics::PATH, page)).prepare()
}

fn status(error: LeaderError) -> Status {
    match error {
        LeaderError::Stopped(why) => Status::unavailable(why),
        LeaderError::Refused(why) => Status::failed_precondition(why),
        LeaderError::NameTaken { .. } => Status::already_exists(error.to_string()),
        LeaderError::NotLeader { leader } => {
            let words = LeaderError::NotLeader {
                leader: leader.clone(),
            }
            .to_string();
            let mut status = Status::unavailable(words);
            // The header is sent even if no leader is known, with an empty value. It tells the client that
            // this coordinator has answered.
            if let Ok(address) = leader.unwrap_or_default().parse() {
                status.metadata_mut().insert(LEADER_KEY, address);
            }
            status
        }
    }
}
