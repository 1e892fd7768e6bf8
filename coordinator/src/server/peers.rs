//! The service for messages between coordinators, and for clients that view or change the membership.

use super::status;
use crate::leader::LeaderError;
use crate::peer::Peer;
use crate::peer::admission::Standing;
use crate::replica::{Identity, Message, PeerId};
use imgcalc_proto::v1::peers_server::Peers;
use imgcalc_proto::v1::*;
use imgcalc_proto::{PROTOCOL, from_wire, to_wire};
use std::collections::BTreeMap;
use tonic::{Request, Response, Status, Streaming};

/// Maximum message size in bytes; enough for a snapshot of a ledger with millions of tasks.
const MESSAGE_BYTES_MAX: usize = 4 << 30;

pub(super) struct Service {
    pub(super) peer: Peer,
}

#[tonic::async_trait]
impl Peers for Service {
    async fn deliver(
        &self,
        request: Request<Streaming<PeerFrame>>,
    ) -> Result<Response<DeliverReply>, Status> {
        let mut frames = request.into_inner();
        let mut partial: BTreeMap<PeerId, Vec<u8>> = BTreeMap::new();
        while let Some(frame) = frames.message().await? {
            self.check(&frame)?;
            let bytes = partial.entry(frame.from).or_default();
            if bytes.len() + frame.piece.len() > MESSAGE_BYTES_MAX {
                return Err(Status::out_of_range(format!(
                    "a message from peer {} is longer than {MESSAGE_BYTES_MAX} bytes",
                    frame.from
                )));
            }
            bytes.extend_from_slice(&frame.piece);
            if !frame.more {
                let bytes = partial.remove(&frame.from).unwrap_or_default();
                let message = Message::decode(&bytes, frame.from, frame.to)
                    .map_err(|error| Status::invalid_argument(error.to_string()))?;
                let greeting = frame
                    .greeting
                    .ok_or(Status::invalid_argument("the peer runs a release before 0.6.0"))?
                    .into();
                self.peer.message(message, greeting).await.map_err(status)?;
            }
        }
        Ok(Response::new(DeliverReply {}))
    }

    async fn members(&self, _: Request<MembersRequest>) -> Result<Response<MembersReply>, Status> {
        let standing = self.peer.standing().await.map_err(status)?;
        Ok(Response::new(members_reply(
            &standing,
            &self.peer.options().identity,
        )))
    }

    async fn change(&self, request: Request<ChangeRequest>) -> Result<Response<ChangeReply>, Status> {
        let change = from_wire("change_json", &request.into_inner().change_json)?;
        self.peer.change(change).await.map_err(status)?;
        Ok(Response::new(ChangeReply {}))
    }
}

/// The service of a coordinator that is not a member yet. It holds the identity of one whose disk is empty; one with
/// a restored disk must not answer at all.
pub(super) struct Candidate(pub(super) Option<Identity>);

#[tonic::async_trait]
impl Peers for Candidate {
    async fn deliver(&self, _: Request<Streaming<PeerFrame>>) -> Result<Response<DeliverReply>, Status> {
        Err(not_a_member())
    }

    async fn members(&self, _: Request<MembersRequest>) -> Result<Response<MembersReply>, Status> {
        let identity = self.0.as_ref().ok_or_else(not_a_member)?;
        Ok(Response::new(members_reply(&Standing::empty(identity), identity)))
    }

    async fn change(&self, _: Request<ChangeRequest>) -> Result<Response<ChangeReply>, Status> {
        Err(not_a_member())
    }
}

/// Makes callers try another coordinator.
pub(super) fn not_a_member() -> Status {
    status(LeaderError::NotLeader { leader: None })
}

fn members_reply(standing: &Standing, identity: &Identity) -> MembersReply {
    let Standing { members, past } = standing;
    let leader = members.members.iter().find(|member| member.leads);
    MembersReply {
        group: members.group.clone(),
        leader: leader.map(|leader| leader.id),
        founders_json: to_wire(&identity.founders),
        members_json: to_wire(members),
        past_json: Some(to_wire(past)),
    }
}

impl Service {
    fn check(&self, frame: &PeerFrame) -> Result<(), Status> {
        let own = &self.peer.options().identity;
        if frame.protocol != PROTOCOL {
            return Err(Status::failed_precondition(format!(
                "peer {} speaks protocol {}, but peer {} speaks {PROTOCOL}; use the same release",
                frame.from, frame.protocol, own.id
            )));
        }
        if frame.group != own.group {
            return Err(Status::failed_precondition(format!(
                "peer {} belongs to group {}, but this peer belongs to {}; check --peers and --group",
                frame.from, frame.group, own.group
            )));
        }
        // A peer that lags behind still sends to the former self of one that has rejoined.
        if frame.to != own.id && own.seat.is_some() {
            return Err(not_a_member());
        }
        if frame.to != own.id {
            return Err(Status::failed_precondition(format!(
                "this is peer {}, not peer {}; check the addresses in --peers",
                own.id, frame.to
            )));
        }
        if frame.from == own.id {
            return Err(Status::failed_precondition(format!(
                "another coordinator also claims to be peer {}; every peer needs its own id",
                own.id
            )));
        }
        Ok(())
    }
}
