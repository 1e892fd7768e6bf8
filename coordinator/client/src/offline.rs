//! Opens the ledger of a data directory on which no coordinator is running.

use crate::data_dir::DataDir;
use imgcalc_coordinator::leader::LeaseTerms;
use imgcalc_coordinator::peer::{NodeError, Options, Peer, StartError};
use imgcalc_coordinator::replica::log::LogError;
use imgcalc_coordinator::replica::{Identity, Timing};
use imgcalc_proto::security::Credentials;
use std::time::{Duration, Instant};

/// How long to wait while another subcommand is reading the ledger.
const LEDGER_WAIT: Duration = Duration::from_secs(5);

/// Starts a peer on the ledger of a data directory that has no other peers.
pub async fn open_alone(data_dir: &DataDir) -> anyhow::Result<Peer> {
    open_with(data_dir, terms_alone(), None).await
}

/// If all workers are on this machine, a failed task need not wait for a worker on another one.
pub fn terms_alone() -> LeaseTerms {
    LeaseTerms {
        second_opinion: Duration::ZERO,
        ..LeaseTerms::default()
    }
}

/// Like [`open_alone`], for workers on any machine.
pub async fn open_with(
    data_dir: &DataDir,
    terms: LeaseTerms,
    credentials: Option<Credentials>,
) -> anyhow::Result<Peer> {
    crate::old_ledger::refuse_old(data_dir)?;
    let since = Instant::now();
    loop {
        let options = Options {
            data_dir: data_dir.0.clone(),
            identity: Identity::alone(),
            terms,
            timing: Timing::default(),
            credentials: credentials.clone(),
        };
        match Peer::start(options) {
            Err(StartError::Node(NodeError::Log(LogError::Busy { .. }))) if since.elapsed() < LEDGER_WAIT => {
                tokio::time::sleep(Duration::from_millis(50)).await
            }
            started => {
                let peer = started?;
                peer.leads().await?;
                crate::copy::make_original(&peer, data_dir, false).await?;
                return Ok(peer);
            }
        }
    }
}
