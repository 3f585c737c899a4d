//! Sends this member's requests to the leader of the metadata Raft group. Each request is numbered, and resent until it
//! is confirmed.

use holdfast_machines::codec::Codec;
use holdfast_machines::ids::{MemberId, QueueId, RaftGroupId, SessionId};
use holdfast_machines::meta::{MetaCommand, MetaEffect, MetaReply, Refusal};
use holdfast_machines::time::Instant;

use crate::cluster::Cluster;
use crate::cluster::command_sequence::{Attachment, GatewaySequence};
use crate::cluster::membership::local_identity::LocalMember;
use crate::cluster::metadata::freshness::Freshness;
use crate::cluster::network::Network;
use crate::cluster::network::loopback::ToSelf;
use crate::cluster::network::peer_message::PeerMessage;
use crate::cluster::replicas::known_leaders::KnownLeaders;
use crate::command_waiters::{Tracked, Waiter};
use crate::cx::Cx;
use crate::io::{AdminRequestId, Severity};

#[derive(Default)]
pub(crate) struct MetadataRequests {
    sequence: GatewaySequence<MetaCommand, Tracked, Waiter>,
    /// Whether the sequence may have something to send.
    is_dirty: bool,
    /// Effects that have arrived before this member has applied their entries, each with the entry's index.
    early_effects: Vec<(u64, MetaEffect)>,
    /// The number of the last request that is not a declaration.
    pub(super) last_possible_deletion: u64,
}

/// The end of a session that never existed.
pub(crate) fn command_without_effect(local: &LocalMember) -> MetaCommand {
    MetaCommand::SessionEnded { session: SessionId { boot: local.boot(), conn: u64::MAX } }
}

impl MetadataRequests {
    pub(crate) fn led_by(&mut self, leader: MemberId, term: u64, freshness: &mut Freshness) {
        if self.sequence.led_by(leader, term) {
            self.is_dirty = true;
        }
        freshness.hurry();
    }

    /// The leader of the metadata that gets this member's requests, and its term.
    pub(crate) fn leader(&self) -> Option<(MemberId, u64)> {
        self.sequence.leader()
    }

    /// Whether the metadata have not applied all of this member's requests yet.
    pub(crate) fn are_pending(&self) -> bool {
        !self.sequence.is_confirmed()
    }

    pub(crate) fn detach(&mut self) {
        self.sequence.detach();
    }

    /// Called when the leader of the metadata accepts requests.
    pub(crate) fn attached(&mut self, from: MemberId, term: u64, now: Instant) {
        if self.sequence.leader() == Some((from, term)) {
            self.sequence.attached(term, now);
            self.is_dirty = true;
        }
    }

    /// Repeats the requests to a member that may have missed them.
    pub(crate) fn resend_to(&mut self, member: MemberId, freshness: &mut Freshness) {
        if self.sequence.leader().is_some_and(|(leader, _)| leader == member) {
            self.sequence.detach();
            self.is_dirty = true;
            freshness.hurry();
        }
    }

    pub(crate) fn tick(&mut self, now: Instant) {
        if self.sequence.check_overdue(now) || self.sequence.attachment() == Attachment::Detached {
            self.is_dirty = true;
        }
    }

    /// Starts a new sequence of requests for a new boot.
    pub(crate) fn forget(&mut self, leaders: &KnownLeaders) {
        self.sequence = Default::default();
        self.early_effects.clear();
        self.last_possible_deletion = 0;
        if let Some((leader, term)) = leaders.announced(RaftGroupId::META) {
            self.sequence.led_by(leader, term);
        }
    }

    /// Sends a request to the metadata. It is refused here if its encoding cannot be decoded. Such a request could
    /// never enter the log, and all later requests would wait for it.
    pub(crate) fn ask(&mut self, command: MetaCommand, waiter: Waiter, network: &mut Network) {
        if let Err(error) = MetaCommand::from_bytes(&command.to_bytes()) {
            let refusal = Refusal { code: 406, text: format!("this cannot be stored: {error}") };
            return network.send_to_self(ToSelf::Response(waiter, MetaReply::Refused { refusal }));
        }
        if let Err(refusal) = command.check_patterns() {
            return network.send_to_self(ToSelf::Response(waiter, MetaReply::Refused { refusal }));
        }
        if !command.is_declaration() {
            self.last_possible_deletion = self.sequence.next_seq();
        }
        self.sequence.push(command, 256, Some(waiter));
        self.is_dirty = true;
    }

    fn send_sequence(&mut self, local: &LocalMember, leaders: &KnownLeaders, network: &mut Network, cx: &mut Cx) {
        let (boot, now, me, group) = (local.boot(), cx.now, local.me(), RaftGroupId::META);
        let Some((leader, _)) = self.sequence.leader() else { return };
        // Unsent requests can still be withdrawn, so keep them until they can arrive. If this member was the last known
        // leader and leads no more, wait for a new leader.
        let may_arrive = match leader == me {
            true => leaders.leads(group),
            false => network.peers.is_reachable(leader),
        };
        if !may_arrive {
            return;
        }
        if self.sequence.begin_attach(false, now) {
            return network.send_or_take(leader, PeerMessage::Attach { group, boot }, cx);
        }
        while let Some(batch) = self.sequence.next_batch(boot, now) {
            if leader == me {
                network.send_to_self(ToSelf::MetadataRequests(batch));
            } else {
                network.send(leader, PeerMessage::Commands { group, batch: batch.to_bytes() }, cx);
            }
        }
    }

    /// Withdraws a request that nobody waits for any more. Otherwise, the request might be carried out long after its
    /// sender has given up. Returns false if the request was already sent.
    pub(crate) fn withdraw(&mut self, request: AdminRequestId, local: &LocalMember) -> bool {
        let is_it = |waiter: &Waiter| [Waiter::Admin(request), Waiter::AdminStep(request)].contains(waiter);
        while let Some(seq) = self.sequence.find_waiting(is_it) {
            if !self.sequence.give_up(seq, command_without_effect(local)) {
                return false; // A part of the request was sent already, so the rest is carried out too.
            }
        }
        true
    }
}

impl Cluster {
    /// Deletes a queue from the metadata after its own group has deleted it, for example by auto-delete.
    pub(crate) fn forget_deleted_queue(&mut self, queue: QueueId) {
        if self.metadata().is_some_and(|meta| meta.queue(queue).is_some()) {
            self.ask_metadata(MetaCommand::DeleteQueue { queue }, Waiter::Nobody);
        }
    }

    /// Sends the requests that can arrive now. Returns false if nothing has changed since the last call.
    pub(crate) fn send_metadata_requests(&mut self, cx: &mut Cx) -> bool {
        let any = std::mem::take(&mut self.metadata_requests.is_dirty);
        if any {
            self.metadata_requests.send_sequence(&self.local, &self.leaders, &mut self.network, cx);
        }
        any
    }

    /// Handles an effect of group 0, once this member has applied group 0 up to `index`.
    pub(crate) fn metadata_effect(&mut self, effect: MetaEffect, index: u64, cx: &mut Cx) {
        if index > self.freshness.applied() {
            self.metadata_requests.early_effects.push((index, effect));
            return;
        }
        let (now, own) = (cx.now, self.local.boot());
        match effect {
            MetaEffect::Confirm { boot, seq } if boot == own => {
                self.metadata_requests.sequence.confirmed(seq, 0, now);
            }
            MetaEffect::SequenceGap { boot, expected } if boot == own => {
                if !self.metadata_requests.sequence.gap(expected, now) {
                    self.lost_sequence(RaftGroupId::META, expected, cx);
                }
                self.metadata_requests.is_dirty = true;
            }
            MetaEffect::Ended { boot } if boot == own => self.network.send_to_self(ToSelf::BootIsOver(boot)),
            MetaEffect::Reply { boot, seq, reply } if boot == own => {
                self.freshness.visibility.response_arrived(index);
                if let Some(waiter) = self.metadata_requests.sequence.replied(seq, now) {
                    self.network.send_to_self(ToSelf::Response(waiter, reply));
                }
            }
            _ => {}
        }
    }

    /// Handles the effects that had to wait for an index.
    pub(super) fn release_early_meta_effects(&mut self, cx: &mut Cx) {
        let applied = self.freshness.applied();
        let early = std::mem::take(&mut self.metadata_requests.early_effects);
        let (ready, early): (Vec<_>, Vec<_>) = early.into_iter().partition(|(index, _)| *index <= applied);
        self.metadata_requests.early_effects = early;
        for (index, effect) in ready {
            self.metadata_effect(effect, index, cx);
        }
    }

    /// Called when a group has lost a part of its state: it expects a command that it had confirmed. This member no
    /// longer has the command, so the group can accept nothing more from this boot. The member ends all its sessions,
    /// and continues with a new boot id.
    pub(crate) fn lost_sequence(&mut self, group: RaftGroupId, expected: u64, cx: &mut Cx) {
        let text = format!("the group has lost confirmed commands from number {expected} on");
        cx.event_about(group, Severity::Error, text);
        self.network.send_to_self(ToSelf::BootIsOver(self.local.boot()));
    }
}
