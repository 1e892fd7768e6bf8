//! `imgcalc coordinator`: runs one coordinator of a group until it is stopped.

mod candidate;

use crate::run::members::peer;
use anyhow::{Context, bail};
use candidate::Candidate;
use imgcalc_client::copy::make_original;
use imgcalc_client::target::Target;
use imgcalc_coordinator::leader::LeaseTerms;
use imgcalc_coordinator::peer::{Contents, Options, Peer, contents};
use imgcalc_coordinator::replica::stamp::{self, Origin};
use imgcalc_coordinator::replica::{Identity, PeerId, Timing};
use imgcalc_coordinator::server;
use imgcalc_program::note;
use imgcalc_proto::client::{CallError, LeaderClient};
use imgcalc_proto::v1::MembersRequest;
use imgcalc_proto::v1::peers_client::PeersClient;
use std::collections::BTreeMap;
use std::net::{SocketAddr, ToSocketAddrs};
use std::pin::pin;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};

/// Default address of a coordinator without peers.
const LISTEN_ALONE: &str = "127.0.0.1:4700";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Id of this peer, 1 or higher [default: the id in the data directory, or 1 for a coordinator
    /// without peers].
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
    id: Option<PeerId>,
    /// Ids and addresses of all initial peers of the group, including this one:
    /// 1=host:port,2=host:port,3=host:port. Must be the same on every peer.
    #[arg(long, value_delimiter = ',', value_parser = peer, value_name = "ID=HOST:PORT,…", conflicts_with = "join")]
    peers: Vec<(PeerId, String)>,
    /// Join a running group instead, given the addresses of some of its coordinators; then add this one with
    /// `imgcalc peers add`.
    #[arg(long, value_delimiter = ',', value_name = "HOST:PORT,…", requires = "id")]
    join: Vec<String>,
    /// If this coordinator's disk was replaced or restored, take its place in the group as a new member instead of
    /// refusing to start. A new group then starts only once all of its peers are running.
    #[arg(long)]
    rejoin: bool,
    /// Address to listen on [default: this peer's address in --peers, or 127.0.0.1:4700 without peers].
    #[arg(long, value_name = "HOST:PORT")]
    listen: Option<String>,
    /// Name of the group; distinguishes groups that use the same addresses at different times.
    #[arg(long, default_value = "imgcalc")]
    group: String,
    /// Milliseconds between the leader's heartbeats.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u64).range(5..=60_000))]
    heartbeat_ms: u64,
    /// Milliseconds without a heartbeat before the leader is replaced; the actual time is random, up to twice
    /// this value.
    #[arg(long, default_value_t = 500, value_parser = clap::value_parser!(u64).range(20..=600_000))]
    election_ms: u64,
    /// Seconds after a worker's last message until its lease expires.
    #[arg(long, default_value_t = 30, value_parser = clap::value_parser!(u64).range(1..=86_400))]
    lease_seconds: u64,
    /// Seconds after a lease expires until its task is given to another worker.
    #[arg(long, default_value_t = 90, value_parser = clap::value_parser!(u64).range(0..=86_400))]
    grace_seconds: u64,
    /// Seconds that workers keep working while no coordinator is responding.
    #[arg(long, default_value_t = 600, value_parser = clap::value_parser!(u64).range(1..=864_000))]
    orphan_seconds: u64,
}

pub(crate) async fn run(arguments: Args, target: &Target) -> anyhow::Result<()> {
    anyhow::ensure!(
        arguments.election_ms >= arguments.heartbeat_ms * 2,
        "--election-ms {} is too short for --heartbeat-ms {}: at least two heartbeats must be missed before a leader is \
         replaced",
        arguments.election_ms,
        arguments.heartbeat_ms
    );
    let (mut identity, listen) = identity(&arguments, target).await?;
    let data_dir = &target.data_dir;
    let what = format!("imgcalc coordinator --id {}", identity.id);
    let lock = data_dir.lock(&what)?;
    imgcalc_client::old_ledger::refuse_old(data_dir)?;
    // Listen before the peer starts, because starting a peer binds the data directory to its id for good.
    let listener = server::listen(resolve(&listen)?, target.credentials()).await?;
    let address = listener.local_addr()?;
    let announce = |identity: &Identity| {
        lock.announce(address, &what, target.credentials().is_some())?;
        note!(
            "peer {} of group {} listens on {address}; data directory {}",
            identity.id,
            identity.group,
            data_dir.0.display()
        );
        anyhow::Ok(())
    };
    let (mut interrupt, mut terminate) = (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
    let mut stop = pin!(async move {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
    });
    identity.claim(&data_dir.0, &data_dir.ledger())?;
    let contents = contents(&data_dir.0, &identity)?;
    let is_candidate = match contents {
        Contents::Empty => true,
        Contents::Standalone => false,
        Contents::Member => stamp::origin(&data_dir.0)? == Origin::Copy,
    };
    let listener = listener.into_std()?;
    if is_candidate {
        announce(&identity)?;
        let candidate = Candidate {
            identity,
            is_empty: contents == Contents::Empty,
            listen,
            arguments: &arguments,
            target,
        };
        identity = tokio::select! {
            admitted = candidate.run(TcpListener::from_std(listener.try_clone()?)?) => admitted?,
            () = &mut stop => return Ok(()),
        };
    }
    if contents != Contents::Standalone {
        stamp::renew(&data_dir.0)?;
    }
    let seconds = Duration::from_secs;
    let millis = Duration::from_millis;
    let peer = Peer::start(Options {
        data_dir: data_dir.0.clone(),
        identity: identity.clone(),
        terms: LeaseTerms {
            lease: seconds(arguments.lease_seconds),
            grace: seconds(arguments.grace_seconds),
            heartbeat: LeaseTerms::default()
                .heartbeat
                .min(seconds(arguments.lease_seconds) / 4),
            orphan: seconds(arguments.orphan_seconds),
            second_opinion: LeaseTerms::default().second_opinion,
        },
        timing: Timing::of(millis(arguments.heartbeat_ms), millis(arguments.election_ms)),
        credentials: target.credentials().cloned(),
    })?;
    if contents == Contents::Standalone {
        peer.leads().await?;
        make_original(&peer, data_dir, true).await?;
    }
    server::serve(peer.clone(), TcpListener::from_std(listener)?).await?;
    if !is_candidate {
        announce(&identity)?;
    }
    if identity.seat.is_some() {
        tokio::spawn(candidate::become_voter(peer.clone()));
    }
    tokio::select! {
        () = stop => {}
        why = peer.stopped() => bail!("{why}"),
    }
    let members = peer.members().await.map_or(Vec::new(), |view| view.members);
    let leads = members
        .iter()
        .any(|member| member.leads && member.id == identity.id);
    let how = if leads && members.len() > 1 {
        ", handing over leadership"
    } else {
        ""
    };
    note!("peer {} is shutting down{how}", identity.id);
    peer.close().await;
    Ok(())
}

/// The identity of this peer and the address to listen on.
async fn identity(arguments: &Args, target: &Target) -> anyhow::Result<(Identity, String)> {
    let known = Identity::read(&target.data_dir.0)?;
    let founders: BTreeMap<PeerId, String> = arguments.peers.iter().cloned().collect();
    anyhow::ensure!(
        founders.len() == arguments.peers.len(),
        "--peers names a peer twice; every peer needs an id of its own"
    );
    if !arguments.join.is_empty() {
        let id = arguments.id.context("--join needs --id")?;
        let listen = arguments
            .listen
            .clone()
            .context("--join needs --listen: the address at which the others reach this coordinator")?;
        // A peer that joined earlier knows its group, even if no other coordinator is responding now.
        if let Some(known) = known.filter(|known| known.seat() == id) {
            return Ok((known, listen));
        }
        let (group, founders) = group_of(arguments, target).await?;
        return Ok((
            Identity {
                group,
                id,
                founders,
                seat: None,
            },
            listen,
        ));
    }
    if founders.is_empty() {
        let identity = known.unwrap_or_else(Identity::alone);
        if let Some(id) = arguments.id {
            anyhow::ensure!(
                id == identity.seat(),
                "without --peers, the coordinator in {} is peer {}, not {id}; name all peers with --peers to start a group",
                target.data_dir.0.display(),
                identity.id
            );
        }
        let own = identity
            .founders
            .get(&identity.seat())
            .filter(|own| !own.is_empty());
        let listen = arguments.listen.clone().or_else(|| own.cloned());
        return Ok((identity, listen.unwrap_or_else(|| LISTEN_ALONE.into())));
    }
    let id = match (arguments.id, &known) {
        (Some(id), _) => id,
        (None, Some(known)) => known.seat(),
        (None, None) => bail!("--peers needs --id: which of the peers is this coordinator?"),
    };
    let own = founders.get(&id).with_context(|| {
        let ids: Vec<String> = founders.keys().map(PeerId::to_string).collect();
        format!(
            "--id {id} is not among the ids in --peers ({}); use one of them, or add this peer to --peers",
            ids.join(", ")
        )
    })?;
    let listen = arguments.listen.clone().unwrap_or_else(|| own.clone());
    let founder = Identity::new(&arguments.group, id, founders);
    let successor = known.filter(|known| known.seat == Some(id) && known.group == founder.group);
    Ok((successor.unwrap_or(founder), listen))
}

/// Asks the coordinators in `--join` for the id and the founders of their group.
async fn group_of(arguments: &Args, target: &Target) -> anyhow::Result<(String, BTreeMap<PeerId, String>)> {
    let group = LeaderClient::new(&arguments.join, target.credentials().cloned())?;
    let mut last = None;
    for address in &arguments.join {
        let mut client: PeersClient<_> = group.client_of(address)?;
        match client.members(MembersRequest {}).await {
            Ok(reply) => {
                let reply = reply.into_inner();
                let founders = imgcalc_proto::from_wire("founders", &reply.founders_json)?;
                return Ok((reply.group, founders));
            }
            Err(status) => last = Some(CallError::refused(status)),
        }
    }
    let all = arguments.join.join(", ");
    let last = last.context("no address of a coordinator was given")?;
    Err(last).with_context(|| format!("no coordinator answers (tried {all})"))
}

fn resolve(address: &str) -> anyhow::Result<SocketAddr> {
    let mut found = address
        .to_socket_addrs()
        .with_context(|| format!("{address:?} is not an address to listen on (use host:port)"))?;
    found
        .next()
        .with_context(|| format!("{address:?} resolves to no address"))
}
