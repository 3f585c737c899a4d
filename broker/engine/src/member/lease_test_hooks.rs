//! Hooks that show the test simulator which time-limited leases, such as Raft leader leases, a member believes it
//! holds.
//!
//! They also expose the peer messages that prove or use a lease. The member itself uses none of this.

use bytes::Bytes;
use holdfast_machines::ids::{BootId, MemberId, RaftGroupId};
use holdfast_machines::queue::QueueEffect;

use crate::cluster::network::frame_compression::overheard;
use crate::cluster::network::peer_message::{Frame, GatewayEffect, PeerMessage};
use crate::member::Member;
use crate::peer_protocol::payload_references::ReferenceMessage;
use crate::peer_protocol::queue_counts::CountMessage;

/// A message between two members that proves a lease, or needs one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LeaseMessage {
    /// An encoded [`holdfast_replica::Envelope`]. Those of followers prove their leader's lease.
    Envelope(Bytes),
    /// A leader sends an effect of its group, or has repeated all effects that a gateway missed.
    Effect { group: RaftGroupId },
    /// A member requests a lease of the metadata.
    Request { round: u64 },
    /// Group 0's leader asks a voter whether it still follows.
    Probe { round: u64 },
    /// The voter's answer, with its term.
    ProbeAck { round: u64, term: u64 },
    /// The answer to the request of `round`.
    Grant { round: u64, commit: u64, fenced: Vec<RaftGroupId> },
}

/// A [`LeaseMessage`] with its first sender and its last receiver. A third member may pass it on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObservedLeaseMessage {
    pub from: MemberId,
    pub to: MemberId,
    pub message: LeaseMessage,
}

/// Finds the messages about leases in a frame that `from` sends to `to`.
pub fn observe_lease_messages(from: MemberId, to: MemberId, frame: Bytes) -> Vec<ObservedLeaseMessage> {
    let mut found = Vec::new();
    for message in Frame::new(overheard(frame).unwrap_or_default()).map_while(Result::ok) {
        let message = match message {
            PeerMessage::Relay { from, to, messages } => {
                found.extend(observe_lease_messages(from, to, messages));
                continue;
            }
            PeerMessage::Envelope(bytes) => LeaseMessage::Envelope(bytes),
            // That a boot has ended is known from the metadata, not from the group.
            PeerMessage::QueueEffect { effect: GatewayEffect { effect: QueueEffect::Ended { .. }, .. }, .. } => {
                continue;
            }
            PeerMessage::QueueEffect { group, .. }
            | PeerMessage::Reference(ReferenceMessage::Deliver { group, .. })
            | PeerMessage::Attached { group, .. } => LeaseMessage::Effect { group },
            PeerMessage::Count(CountMessage::Response { query, stats: Some(_) }) => {
                LeaseMessage::Effect { group: query.group }
            }
            PeerMessage::LeaseRequest { round, .. } => LeaseMessage::Request { round },
            PeerMessage::LeaseProbe { round } => LeaseMessage::Probe { round },
            PeerMessage::LeaseProbeAck { round, term } => LeaseMessage::ProbeAck { round, term },
            PeerMessage::LeaseGrant { round, commit, fenced } => LeaseMessage::Grant { round, commit, fenced },
            _ => continue,
        };
        found.push(ObservedLeaseMessage { from, to, message });
    }
    found
}

impl Member {
    /// The boots that this member takes for the present ones of the other members.
    pub fn believed_boots(&self) -> impl Iterator<Item = BootId> {
        self.cluster.network.peers.iter().filter_map(|(_, peer)| peer.heard_boot())
    }

    /// Tells whether the member took its view of the metadata for fresh in its last round.
    pub fn has_lease(&self) -> bool {
        self.cluster.lease_fresh(&self.cx)
    }

    /// As [`Member::has_lease`], but false if the group is fenced.
    pub fn has_lease_for(&self, group: RaftGroupId) -> bool {
        self.cluster.freshness.lease_fresh_for(group, &self.cx)
    }

    /// Tells whether the member, as the group's leader, might have sent effects in its last round.
    pub fn has_leader_lease(&self, group: RaftGroupId) -> bool {
        self.host().is_some_and(|host| host.has_lease(group, self.cx.now))
    }
}
