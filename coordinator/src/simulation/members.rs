//! The operator of the group, who occasionally replaces a peer with a new one, or its disk with an empty one.

use super::World;
use super::ask::{Answer, Ask};
use super::peers::address;
use super::world::{Caller, Event};
use crate::leader::LeaderError;
use crate::peer::admission::Admission;
use crate::replica::{Change, PeerId, Step};

const CALL_LIMIT_MS: u64 = 3_000;
/// How long a removed peer keeps running, so that the others can leave the joint configuration.
const RETIRING_MS: u64 = 5_000;

pub(super) struct Operator {
    members: Vec<PeerId>,
    next_id: PeerId,
    at: PeerId,
    call: Option<u64>,
    job: Job,
    /// Peers that joined as new members after their disk was wiped.
    pub(super) rejoined: usize,
}

enum Job {
    Nothing,
    Learn {
        new: PeerId,
        old: PeerId,
    },
    Vote {
        new: PeerId,
        old: PeerId,
    },
    Remove {
        new: PeerId,
        old: PeerId,
    },
    Retire {
        old: PeerId,
        at_ms: u64,
    },
    /// The steps of a peer whose disk was wiped, in order.
    Admit {
        old: PeerId,
    },
    Expel {
        old: PeerId,
    },
    Rejoin {
        new: PeerId,
    },
    Promote {
        new: PeerId,
    },
}

impl Operator {
    pub(super) fn new(founders: u64) -> Operator {
        Operator {
            members: (1..=founders).collect(),
            next_id: founders + 1,
            at: 1,
            call: None,
            job: Job::Nothing,
            rejoined: 0,
        }
    }

    /// The members, as far as the operator knows.
    pub(super) fn members(&self) -> &[PeerId] {
        &self.members
    }

    /// Whether the new peer replaces the old one in a single change. This is not possible for the only peer of a group,
    /// because no other peer could remove it.
    fn at_once(&self, new: PeerId) -> bool {
        new.is_multiple_of(2) && self.members.len() > 1
    }

    pub(super) fn is_idle(&self) -> bool {
        matches!(self.job, Job::Nothing)
    }
}

impl World {
    pub(super) fn operate(&mut self) {
        let wait = self.dice.between(100, 1_000);
        self.after(wait, Event::Operator);
        if self.operator.call.is_some() {
            return;
        }
        let step = match self.operator.job {
            Job::Nothing => {
                if !self.healed && self.options.members && self.dice.chance(60) {
                    let old = self.dice.pick(&self.operator.members);
                    let new = self.operator.next_id;
                    self.operator.next_id += 1;
                    self.operator.job = Job::Learn { new, old };
                } else if !self.healed && self.has_wipes() && self.survives_a_wipe() && self.dice.chance(100)
                {
                    let old = self.dice.pick(&self.operator.members);
                    self.wipe(old);
                    self.operator.job = Job::Admit { old };
                }
                return;
            }
            Job::Admit { old } => {
                match self.admission(old) {
                    Admission::Wait(_) => {}
                    Admission::Former => self.operator.job = Job::Expel { old },
                    Admission::First => {
                        self.peers.get_mut(&old).expect("the peer exists").is_wiped = false;
                        self.start_peer(old);
                        self.operator.job = Job::Nothing;
                    }
                }
                return;
            }
            Job::Learn { new, .. } | Job::Rejoin { new } => vec![Step::Learn {
                peer: new,
                address: address(new),
            }],
            // Either one change through a joint configuration, or two changes.
            Job::Vote { new, old } if self.operator.at_once(new) => {
                vec![Step::Vote { peer: new }, Step::Remove { peer: old }]
            }
            Job::Vote { new, .. } | Job::Promote { new } => vec![Step::Vote { peer: new }],
            Job::Remove { old, .. } | Job::Expel { old } => vec![Step::Remove { peer: old }],
            Job::Retire { old, at_ms } => {
                if at_ms <= self.now {
                    self.retire(old);
                }
                return;
            }
        };
        let (caller, ask) = (Caller::Operator, Ask::Change(Change { steps: step }));
        let call = self.call(caller, self.operator.at, ask, CALL_LIMIT_MS);
        self.operator.call = Some(call);
    }

    pub(super) fn operator_answered(&mut self, call: u64, answer: Result<Answer, LeaderError>) {
        if self.operator.call != Some(call) {
            return;
        }
        self.operator.call = None;
        let done = match answer {
            Ok(_) => true,
            Err(LeaderError::Refused(why)) => match self.operator.job {
                Job::Learn { .. } | Job::Rejoin { .. } => why.contains("is a member already"),
                Job::Vote { .. } | Job::Promote { .. } => why.contains("is not a learner"),
                _ => why.contains("there is no peer"),
            },
            Err(_) => {
                let peers = self.living_peers();
                self.operator.at = self.dice.pick(&peers);
                false
            }
        };
        if !done {
            return;
        }
        self.operator.job = match self.operator.job {
            Job::Learn { new, old } => {
                self.add_peer(new);
                Job::Vote { new, old }
            }
            Job::Vote { new, old } if !self.operator.at_once(new) => Job::Remove { new, old },
            Job::Vote { new, old } | Job::Remove { new, old } => {
                self.operator.members.retain(|peer| *peer != old);
                self.operator.members.push(new);
                let at_ms = self.now + RETIRING_MS;
                Job::Retire { old, at_ms }
            }
            Job::Expel { old } => {
                self.operator.members.retain(|peer| *peer != old);
                self.retire(old);
                self.operator.next_id += 1;
                Job::Rejoin {
                    new: self.operator.next_id - 1,
                }
            }
            Job::Rejoin { new } => {
                self.add_peer(new);
                Job::Promote { new }
            }
            Job::Promote { new } => {
                self.operator.members.push(new);
                self.operator.rejoined += 1;
                Job::Nothing
            }
            Job::Nothing | Job::Retire { .. } | Job::Admit { .. } => Job::Nothing,
        };
    }

    fn retire(&mut self, old: PeerId) {
        let peer = self.peers.get_mut(&old).expect("the peer was a member");
        (peer.node, peer.gone) = (None, true);
        self.drop_calls(old);
        self.operator.job = Job::Nothing;
    }
}
