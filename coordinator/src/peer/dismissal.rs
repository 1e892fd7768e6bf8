//! How a peer learns that it was removed, if it missed the commit: the group sends nothing more to a former member, so it asks.

use super::Options;
use super::admission::Past;
use super::input::Input;
use crate::replica::PeerId;
use imgcalc_proto::v1::MembersRequest;
use imgcalc_proto::v1::peers_client::PeersClient;
use imgcalc_proto::{from_wire, security};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};

/// A peer asks after this long without a message, and waits as long for the answers.
const SILENCE: Duration = Duration::from_secs(3);

pub(super) struct Dismissal {
    options: Options,
    inputs: mpsc::WeakSender<Input>,
    due: Instant,
}

impl Dismissal {
    pub(super) fn new(options: &Options, inputs: &mpsc::Sender<Input>) -> Dismissal {
        Dismissal {
            options: options.clone(),
            inputs: inputs.downgrade(),
            due: Instant::now() + SILENCE,
        }
    }

    /// Notes that a message has arrived or that the others have been asked.
    pub(super) fn postpone(&mut self) {
        self.due = Instant::now() + SILENCE;
    }

    /// Asks the other peers in the background, if none has been heard from for a while.
    pub(super) fn ask_if_due(&mut self, addresses: &BTreeMap<PeerId, String>) {
        if Instant::now() < self.due {
            return;
        }
        self.postpone();
        for (&peer, address) in addresses
            .iter()
            .filter(|(id, _)| **id != self.options.identity.id)
        {
            let (options, inputs, address) = (self.options.clone(), self.inputs.clone(), address.clone());
            tokio::spawn(async move {
                if timeout(SILENCE, is_removed(&options, peer, &address)).await == Ok(Some(true))
                    && let Some(inputs) = inputs.upgrade()
                {
                    let _ = inputs.send(Input::Removed).await;
                }
            });
        }
    }
}

/// Only a leader's word counts: a group without one may still need this peer's vote.
async fn is_removed(options: &Options, peer: PeerId, address: &str) -> Option<bool> {
    let endpoint = security::endpoint(address, options.credentials.as_ref()).ok()?;
    let mut client = PeersClient::new(endpoint.connect().await.ok()?);
    let reply = client.members(MembersRequest {}).await.ok()?.into_inner();
    let past: Past = from_wire("past", &reply.past_json?).ok()?;
    let own = &options.identity;
    Some(reply.group == own.group && reply.leader == Some(peer) && past.removed.contains(&own.id))
}
