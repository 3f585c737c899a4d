//! This member's requests to the leader of the metadata. Their sequence numbers them and repeats them until they are
//! confirmed.

use holdfast_queue::codec::Codec;
use holdfast_queue::ids::{GroupId, MemberId, SessionId};
use holdfast_queue::meta::{MetaCommand, MetaEffect, MetaReply, Refusal};
use holdfast_queue::time::Instant;

use crate::cluster::Cluster;
use crate::cluster::peer_message::PeerMessage;
use crate::cluster::sequence::Attachment;
use crate::cluster::to_self::ToSelf;
use crate::cx::Cx;
use crate::seam::{AdminRequestId, Severity};
use crate::waiting::Waiter;

impl Cluster {
    pub(crate) fn metadata_led_by(&mut self, leader: MemberId, term: u64) {
        if self.meta_sequence.led_by(leader, term) {
            self.meta_dirty = true;
        }
        self.lease.hurry();
    }

    /// The leader of the metadata that gets this member's requests, and its term.
    pub(crate) fn asked_metadata_of(&self) -> Option<(MemberId, u64)> {
        self.meta_sequence.leader()
    }

    /// Whether the metadata have not applied all of this member's requests yet.
    pub(crate) fn has_questions(&self) -> bool {
        !self.meta_sequence.is_confirmed()
    }

    pub(crate) fn detach_from_metadata(&mut self) {
        self.meta_sequence.detach();
    }

    /// Called when the leader of the metadata accepts requests.
    pub(crate) fn attached_to_metadata(&mut self, from: MemberId, term: u64, now: Instant) {
        if self.meta_sequence.leader() == Some((from, term)) {
            self.meta_sequence.attached(term, now);
            self.meta_dirty = true;
        }
    }

    /// Repeats the requests to a member that may have missed them.
    pub(crate) fn ask_anew_from(&mut self, member: MemberId) {
        if self.meta_sequence.leader().is_some_and(|(leader, _)| leader == member) {
            self.meta_sequence.detach();
            self.meta_dirty = true;
            self.lease.hurry();
        }
    }

    pub(crate) fn tick_questions(&mut self, now: Instant) {
        if self.meta_sequence.check_overdue(now) || self.meta_sequence.attachment() == Attachment::Detached {
            self.meta_dirty = true;
        }
    }

    /// Starts a new sequence of requests for a new boot.
    pub(crate) fn forget_questions(&mut self) {
        self.meta_sequence = Default::default();
        self.early_meta_effects.clear();
        if let Some((leader, term)) = self.announced.get(&GroupId::META).copied() {
            self.meta_sequence.led_by(leader, term);
        }
    }
}

impl Cluster {
    /// Sends a request to the metadata. It is refused here if its encoding cannot be decoded. Such a request could
    /// never enter the log, and all later requests would wait for it.
    pub(crate) fn ask_metadata(&mut self, command: MetaCommand, waiter: Waiter) {
        if let Err(error) = MetaCommand::from_bytes(&command.to_bytes()) {
            let refusal = Refusal { code: 406, text: format!("this cannot be stored: {error}") };
            return self.to_self.push_back(ToSelf::Answer(waiter, MetaReply::Refused { refusal }));
        }
        if let Err(refusal) = command.check_patterns() {
            return self.to_self.push_back(ToSelf::Answer(waiter, MetaReply::Refused { refusal }));
        }
        self.meta_sequence.push(command, 256, Some(waiter));
        self.meta_dirty = true;
    }

    /// Sends the requests that can arrive now. Returns false if nothing has changed since the last call.
    pub(crate) fn send_questions(&mut self, cx: &mut Cx) -> bool {
        let any = std::mem::take(&mut self.meta_dirty);
        if any {
            self.send_meta_sequence(cx);
        }
        any
    }

    fn send_meta_sequence(&mut self, cx: &mut Cx) {
        let (boot, now, me, group) = (self.boot, cx.now, self.me(), GroupId::META);
        let Some((leader, _)) = self.meta_sequence.leader() else { return };
        // Unsent requests can still be withdrawn, so keep them until they can arrive. If this member was the last known
        // leader and leads no more, wait for a new leader.
        let may_arrive = match leader == me {
            true => self.led.contains_key(&group),
            false => self.peers.is_reachable(leader),
        };
        if !may_arrive {
            return;
        }
        if self.meta_sequence.begin_attach(false, now) {
            return self.send_or_take(leader, PeerMessage::Attach { group, boot }, cx);
        }
        while let Some(batch) = self.meta_sequence.next_batch(boot, now) {
            if leader == me {
                self.to_self.push_back(ToSelf::Questions(batch));
            } else {
                self.send(leader, PeerMessage::Commands { group, batch: batch.to_bytes() }, cx);
            }
        }
    }

    /// Handles an effect of group 0, once this member has applied group 0 up to `index`.
    pub(crate) fn metadata_effect(&mut self, effect: MetaEffect, index: u64, cx: &mut Cx) {
        if index > self.meta_applied {
            self.early_meta_effects.push((index, effect));
            return;
        }
        let (now, own) = (cx.now, self.boot);
        match effect {
            MetaEffect::Confirm { boot, seq } if boot == own => {
                self.meta_sequence.confirmed(seq, 0, now);
            }
            MetaEffect::SequenceGap { boot, expected } if boot == own => {
                if !self.meta_sequence.gap(expected, now) {
                    self.lost_sequence(GroupId::META, expected, cx);
                }
                self.meta_dirty = true;
            }
            MetaEffect::Ended { boot } if boot == own => self.to_self.push_back(ToSelf::BootIsOver(boot)),
            MetaEffect::Reply { boot, seq, reply } if boot == own => {
                if let Some(waiter) = self.meta_sequence.replied(seq, now) {
                    self.to_self.push_back(ToSelf::Answer(waiter, reply));
                }
            }
            _ => {}
        }
    }

    /// Handles the effects that had to wait for an index.
    pub(crate) fn release_early_meta_effects(&mut self, cx: &mut Cx) {
        let applied = self.meta_applied;
        let early = std::mem::take(&mut self.early_meta_effects);
        let (ready, early): (Vec<_>, Vec<_>) = early.into_iter().partition(|(index, _)| *index <= applied);
        self.early_meta_effects = early;
        for (index, effect) in ready {
            self.metadata_effect(effect, index, cx);
        }
    }

    /// Called when a group has lost a part of its state: it expects a command that it had confirmed. This member no
    /// longer has the command, so the group can accept nothing more from this boot. The member ends all its sessions,
    /// and continues with a new boot id.
    pub(crate) fn lost_sequence(&mut self, group: GroupId, expected: u64, cx: &mut Cx) {
        let text = format!("the group has lost confirmed commands from number {expected} on");
        cx.event_about(group, Severity::Error, text);
        self.to_self.push_back(ToSelf::BootIsOver(self.boot));
    }

    /// Withdraws a request that nobody waits for any more. Otherwise, the request might be carried out long after its
    /// sender has given up. Returns false if the request was already sent.
    pub(crate) fn withdraw(&mut self, request: AdminRequestId) -> bool {
        let is_it = |waiter: &Waiter| [Waiter::Admin(request), Waiter::AdminStep(request)].contains(waiter);
        // Replace the command by one without effect: the end of a session that never existed.
        let session = SessionId { boot: self.boot, conn: u64::MAX };
        while let Some(seq) = self.meta_sequence.find_waiting(is_it) {
            if !self.meta_sequence.give_up(seq, MetaCommand::SessionEnded { session }) {
                return false; // A part of the request was sent already, so the rest is carried out too.
            }
        }
        true
    }
}
