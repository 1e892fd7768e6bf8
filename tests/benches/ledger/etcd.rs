//! etcd with its default settings, which its documentation recommends for a local network, and the two v3 API calls
//! that the benchmark needs (etcd 3.4, `rpc.proto`).

use crate::group::Timeouts;
use std::path::Path;
use std::process::Command;
use tonic::client::Grpc;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::transport::Channel;
use tonic_prost::ProstCodec;

/// The same length as a ledger command.
const VALUE: [u8; 130] = [b'a'; 130];

#[derive(Clone, PartialEq, prost::Message)]
struct PutRequest {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    value: Vec<u8>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Nothing {}

#[derive(Clone, PartialEq, prost::Message)]
struct StatusResponse {
    #[prost(message, optional, tag = "1")]
    header: Option<Header>,
    #[prost(uint64, tag = "4")]
    leader: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Header {
    #[prost(uint64, tag = "2")]
    member_id: u64,
}

/// Commits a value under a proposer's own key.
pub async fn put(channel: &Channel, proposer: usize) -> anyhow::Result<()> {
    let request = PutRequest {
        key: format!("key-{proposer}").into_bytes(),
        value: VALUE.to_vec(),
    };
    let _: Nothing = call(channel, "/etcdserverpb.KV/Put", request).await?;
    Ok(())
}

/// Whether this member is the leader.
pub async fn leads(channel: &Channel) -> anyhow::Result<bool> {
    let status: StatusResponse = call(channel, "/etcdserverpb.Maintenance/Status", Nothing {}).await?;
    Ok(status.leader != 0 && status.leader == status.header.unwrap_or_default().member_id)
}

/// The command that starts a member. Each member has a port for clients and one for the other members.
pub fn command(index: usize, clients: &[u16], peers: &[u16], folder: &Path, timeouts: Timeouts) -> Command {
    let url = |port: u16| format!("http://127.0.0.1:{port}");
    let group: Vec<String> = (0..)
        .zip(peers)
        .map(|(name, port)| format!("e{name}={}", url(*port)))
        .collect();
    let mut command = Command::new(imgcalc_bench::root().join(".deps/etcd/etcd"));
    command.args([
        format!("--name=e{index}"),
        format!("--data-dir={}", folder.join(format!("e{index}")).display()),
        format!("--listen-client-urls={}", url(clients[index])),
        format!("--advertise-client-urls={}", url(clients[index])),
        format!("--listen-peer-urls={}", url(peers[index])),
        format!("--initial-advertise-peer-urls={}", url(peers[index])),
        format!("--initial-cluster={}", group.join(",")),
        format!("--heartbeat-interval={}", timeouts.heartbeat_ms),
        format!("--election-timeout={}", timeouts.election_ms),
        // The default since 3.5.
        "--pre-vote".into(),
        "--log-level=error".into(),
    ]);
    command
}

async fn call<Q, A>(channel: &Channel, path: &'static str, request: Q) -> anyhow::Result<A>
where
    Q: prost::Message + Send + Sync + 'static,
    A: prost::Message + Default + Send + Sync + 'static,
{
    let mut grpc = Grpc::new(channel.clone());
    grpc.ready().await?;
    let codec: ProstCodec<Q, A> = ProstCodec::default();
    let path = PathAndQuery::from_static(path);
    let reply = grpc.unary(tonic::Request::new(request), path, codec).await?;
    Ok(reply.into_inner())
}
