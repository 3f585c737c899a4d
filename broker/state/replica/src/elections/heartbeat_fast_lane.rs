//! Lets Raft heartbeats overtake large log entries on the network, so that followers start no election during a long
//! transfer.
//!
//! An entry may take seconds to reach a follower. Meanwhile the follower must hear its leader, and the leader its
//! follower. So heartbeats and other small envelopes may overtake all others ([`Envelope::may_overtake`]). Raft allows
//! any order.
//!
//! But if a follower answers a heartbeat, raft-rs assumes that everything sent before the heartbeat has arrived or is
//! lost. With each answer, it may then send a large entry again that is still on its way. The link would never be free.
//!
//! So there are two kinds of heartbeat:
//! - The first kind overtakes entries. Its answer only says that the follower is alive.
//! - The second kind keeps its place behind the entries, and is sent only if the follower lacks entries. Its answer is
//!   passed to raft-rs, unless the leader has sent a *probe* since: entries for which raft-rs awaits an answer before
//!   it sends more.

use bytes::Bytes;
use holdfast_journal::EntryReader;
use holdfast_machines::Machine;
use holdfast_machines::ids::{RaftGroupId, ReplicaId};
use holdfast_machines::time::Instant;
use raft::ProgressState;
use raft::eraftpb::{Message, MessageType};

use crate::group::Group;
use crate::host::context::Context;
use crate::wire_messages::{Body, Envelope};

/// The `context` field of heartbeats that may overtake entries. In other heartbeats, this field has the time of
/// sending. Followers return the field unchanged.
const OVERTAKES: &[u8] = b"o";

impl Envelope {
    /// Tells whether this envelope, if it is small, may arrive before earlier envelopes.
    pub fn may_overtake(&self) -> bool {
        let Body::Raft(message) = &self.body else {
            // A sample stays ahead of the append that follows it.
            return matches!(self.body, Body::Quiesce { .. } | Body::Wake | Body::Resigned)
                || (matches!(self.body, Body::Sample(_)) && self.group() == RaftGroupId::META);
        };
        match message.get_msg_type() {
            MessageType::MsgHeartbeat => message.context == OVERTAKES,
            MessageType::MsgHeartbeatResponse
            | MessageType::MsgRequestVote
            | MessageType::MsgRequestVoteResponse
            | MessageType::MsgRequestPreVote
            | MessageType::MsgRequestPreVoteResponse
            // This message asks the receiver to campaign, for which the receiver does not need the earlier messages.
            // The message is urgent: until the receiver leads, the group has no leader, or a slow one.
            | MessageType::MsgTimeoutNow => true,
            // A member serves its clients only if it has applied the latest committed entries of group 0. So all
            // messages of group 0 go first.
            _ => self.group() == RaftGroupId::META,
        }
    }
}

impl<M: Machine, R: EntryReader> Group<M, R> {
    /// Sends a heartbeat of raft-rs so that it overtakes entries. A follower that lacks entries also gets a second
    /// heartbeat, which keeps its place behind the entries.
    pub fn send_heartbeat(&mut self, to: ReplicaId, message: Message, cx: &mut Context<M::Effect>) {
        self.pinged_at = cx.now;
        if self.is_overloaded(cx) && !cx.is_live(to.member) {
            return; // If it is only slow, they would pile up there.
        }
        let lacks = self.raw.raft.prs().get(to.raft_id()).is_some_and(|progress| progress.matched < self.last());
        let in_order = lacks.then(|| Bytes::copy_from_slice(&cx.now.0.to_be_bytes()));
        for context in std::iter::once(Bytes::from_static(OVERTAKES)).chain(in_order) {
            self.post(to, Message { context, ..message.clone() }, cx);
        }
    }

    /// Notes when entries are sent to a follower in raft-rs' probe state. The follower gets no more entries until it
    /// has answered.
    pub fn record_probe(&mut self, to: ReplicaId, message: &Message, now: Instant) {
        let is_probed = |id: u64| self.raw.raft.prs().get(id).is_some_and(|peer| peer.state == ProgressState::Probe);
        if !message.entries.is_empty() && is_probed(to.raft_id()) {
            self.probed.insert(to.raft_id(), now);
        }
    }

    /// Handles the answer to a heartbeat if it only says that the follower is alive. Returns false for any other
    /// message, which the caller must pass to raft-rs.
    pub fn handle_liveness_response(&mut self, from: ReplicaId, message: &Message, cx: &Context<M::Effect>) -> bool {
        let is_answer = message.get_msg_type() == MessageType::MsgHeartbeatResponse;
        if !is_answer || message.term != self.term() || !self.is_leader() {
            return false;
        }
        let sent_at = message.context.as_ref().try_into().map(|time| Instant(u64::from_be_bytes(time)));
        let probed_at = self.probed.get(&from.raft_id()).copied().unwrap_or_default();
        if sent_at.is_ok_and(|sent_at| sent_at > probed_at) && !self.waits_for_disk(from, cx) {
            return false;
        }
        if let Some(progress) = self.raw.raft.mut_prs().get_mut(from.raft_id()) {
            progress.recent_active = true;
            progress.update_committed(message.commit);
        }
        true
    }

    /// Tells whether the follower's window is full and its disk has stalled. The answers of such a follower are not
    /// passed to raft-rs. raft-rs would send another entry after each answer, and the follower would have to keep all
    /// these entries in memory.
    fn waits_for_disk(&self, follower: ReplicaId, cx: &Context<M::Effect>) -> bool {
        let is_full = |id: u64| self.raw.raft.prs().get(id).is_some_and(|peer| peer.ins.full());
        cx.stalled.contains(&follower.member) && is_full(follower.raft_id())
    }

    /// Tells whether a leader's heartbeat or append was overtaken by the message that quiesced this replica. Such a
    /// late message must not wake the group.
    pub fn is_overtaken(&self, from: ReplicaId, message: &Message, sent_at: Instant) -> bool {
        let is_tail = matches!(message.get_msg_type(), MessageType::MsgHeartbeat | MessageType::MsgAppend);
        let quiesced_at = self.echo.filter(|(leader, term, _)| (*leader, *term) == (from, message.term));
        self.quiesced && is_tail && quiesced_at.is_some_and(|(_, _, at)| sent_at < at)
    }
}
