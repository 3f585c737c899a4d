//! Handles the Raft protocol messages that a running replica receives from the other replicas of its group.

use holdfast_journal::EntryReader;
use holdfast_machines::ids::{MemberId, RaftGroupId, ReplicaId};
use holdfast_machines::time::Instant;
use holdfast_machines::{Machine, planted_bug};
use raft::eraftpb::{Message, MessageType};
use tracing::trace;

use crate::group::Group;
use crate::host::context::Context;
use crate::host_inputs_and_outputs::EntryId;
use crate::wire_messages::{Body, Envelope};

impl<M: Machine, R: EntryReader> Group<M, R> {
    /// The envelope must be for this incarnation of the group.
    pub fn handle(&mut self, from: MemberId, envelope: Envelope, cx: &mut Context<M::Effect>) {
        let Envelope { generations, term, sent_at, echo, floor, body, .. } = envelope;
        if generations.to != self.me.generation {
            // The envelope is meant for an earlier or a later replica of this member.
            trace!(group = %self.id, %from, generation = generations.to, "for another replica: dropped");
            return;
        }
        let from = ReplicaId { member: from, generation: generations.from };
        if self.is_of_other_history(from, term, &body, cx) {
            return;
        }
        match body {
            Body::Raft(message) => {
                if message.get_msg_type() == MessageType::MsgHeartbeatResponse && echo > Instant(0) {
                    cx.throttle.heartbeat_answered(cx.now.since(echo));
                }
                self.step(from, *message, sent_at, cx);
            }
            Body::Quiesce { last, commit } => {
                self.quiesce_as_follower(from, term, last, commit, cx);
            }
            Body::Wake => self.wake(cx),
            Body::Sample(_) | Body::History(_) => return,
            Body::ChangeKnown { index } => self.change_known_by(from, index, cx),
            // Returns here, because the `echo` and `floor` of this envelope are from before the sender resigned. They
            // must not be used.
            Body::Resigned => return self.peer_resigned(from, term, cx),
            // The replica host answers these envelopes itself, without Raft.
            Body::Fetch { .. } | Body::Fetched { .. } => return,
            Body::SnapshotOffer(offer) => self.snapshot_offered(from, term, offer, cx),
            Body::SnapshotChunk(chunk) => self.snapshot_chunk(from, chunk, cx),
            Body::SnapshotResponse(answer) => self.snapshot_answered(from, answer.id, answer.state, cx),
        }
        if term != self.term() {
            return;
        }
        if self.leader() == Some(from) {
            let newest = match self.echo {
                Some((leader, heard_in, at)) if leader == from && heard_in == term => at.max(sent_at),
                _ => sent_at,
            };
            self.echo = Some((from, term, newest));
            self.floor = floor;
        }
        if self.is_leader() {
            planted_bug!(LeaderLeaseFromAnswer if echo > Instant(0) => let echo = cx.now);
            self.record_heard(from, echo);
            self.release_withheld(cx);
            // By its next tick, the lease may have ended again.
            if self.is_overloaded(cx) {
                self.quiesce_if_idle(cx);
            }
        }
    }

    /// Shortens an append: removes the entries that are committed here already, if other entries follow them.
    ///
    /// raft-rs stores nothing of an append that begins with such entries, and only answers with its commit index. While
    /// this replica's disk has stalled, the answer waits too. Without the answer, a new leader sends the same entries
    /// each time, and this replica gets no new ones.
    ///
    /// The shortened message means the same, since a leader has all committed entries (Raft §5.4.3).
    fn skip_committed(&self, message: &mut Message) {
        let log = &self.raw.raft.raft_log;
        let known = usize::try_from(log.committed.saturating_sub(message.index)).unwrap_or(usize::MAX);
        if known == 0 || known >= message.entries.len() {
            return;
        }
        let (index, term) = (message.entries[known - 1].index, message.entries[known - 1].term);
        if index == log.committed && log.match_term(index, term) {
            message.entries = message.take_entries().into_iter().skip(known).collect();
            (message.index, message.log_term) = (index, term);
        }
    }

    fn step(&mut self, from: ReplicaId, mut message: Message, sent_at: Instant, cx: &mut Context<M::Effect>) {
        message.from = from.raft_id();
        message.to = self.me.raft_id();
        let (kind, term) = (message.get_msg_type(), message.term);
        let successor = (kind == MessageType::MsgRequestVote && !message.context.is_empty() && !self.is_leader())
            .then_some(EntryId { index: message.index, term: message.log_term });
        if !self.is_overtaken(from, &message, sent_at) {
            self.wake_for(&message, cx);
        }
        planted_bug!(VoteReused if kind == MessageType::MsgRequestVote => self.raw.raft.vote = 0);
        match kind {
            // Only the leader may name its successor. A replica whose log is being replaced cannot campaign.
            MessageType::MsgTimeoutNow if self.leader() != Some(from) || self.installing => return,
            // A replica that lacks bodies must not lead, even if peers with older disks would elect it.
            MessageType::MsgTimeoutNow
            | MessageType::MsgRequestPreVoteResponse
            | MessageType::MsgRequestVoteResponse
                if self.freed_for.is_some() && !message.reject =>
            {
                return;
            }
            // The leader has stepped down. In a crowd, this replica would trust it for long, and refuse all votes.
            MessageType::MsgRequestPreVote
                if self.is_overloaded(cx) && self.leader() == Some(from) && term > self.term() =>
            {
                self.leader_gone(cx);
                self.set_election_timeout(cx);
            }
            MessageType::MsgRequestPreVote => {
                self.outrank(EntryId { index: message.index, term: message.log_term }, cx)
            }
            MessageType::MsgAppend => {
                self.leaders_commit = message.commit;
                self.skip_committed(&mut message);
                if self.id != RaftGroupId::META && !cx.admits_append(&message) {
                    // The rest of the message still shows that the leader is alive, and what is committed.
                    message.clear_entries();
                }
            }
            _ => {}
        }
        if !self.handle_liveness_response(from, &message, cx)
            && let Err(error) = self.raw.step(message)
        {
            trace!(group = %self.id, %from, ?kind, %error, "raft dropped a message");
        }
        // A successor that the leader has chosen asks for this replica's vote. A leader behind slow links chooses by
        // its old knowledge of the followers' logs. If this replica has a longer log than the successor, it has just
        // refused the vote. It then campaigns itself.
        if let Some(theirs) = successor {
            self.outrank(theirs, cx);
        }
        if matches!(kind, MessageType::MsgAppend | MessageType::MsgHeartbeat) && term == self.term() {
            self.heard_from_leader(from);
        }
        if matches!(kind, MessageType::MsgAppendResponse | MessageType::MsgHeartbeatResponse) {
            self.unheard.remove(&from.raft_id());
        }
        if kind == MessageType::MsgAppendResponse {
            self.correct_probe(from);
            if self.is_leader() {
                self.report_change(cx);
            }
        }
    }

    /// Wakes a quiesced group, unless the message is only a late answer from before the group quiesced. Requests for
    /// votes also wake the leader.
    fn wake_for(&mut self, message: &Message, cx: &mut Context<M::Effect>) {
        let current = message.term == self.term();
        match message.get_msg_type() {
            MessageType::MsgHeartbeat | MessageType::MsgHeartbeatResponse if !self.quiesced => {}
            MessageType::MsgHeartbeatResponse if current => {}
            MessageType::MsgAppendResponse if current && !message.reject && self.quiesced => {}
            MessageType::MsgRequestPreVote | MessageType::MsgRequestVote => self.wake_with_leader(cx),
            _ => self.wake(cx),
        }
    }
}
