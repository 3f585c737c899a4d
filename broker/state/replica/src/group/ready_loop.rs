//! The Ready loop: processes each `Ready` of raft-rs in the order that Raft's safety requires.
//!
//! Each Ready goes through the same steps:
//! 1. Its hard state, snapshot and entries go into the pending batch together, and into the log's index.
//! 2. raft-rs is told that they are being written (`advance_append_async`).
//! 3. A leader's messages are sent immediately. All other messages are sent after the batch is durable.
//! 4. Entries that are committed *and* durable here are applied. Followers of group 0 need not wait until they are
//!    durable, see [`Group::apply_early`].
//! 5. [`Group::written`] does the rest once the batch is durable.

use holdfast_journal::{BatchId, EntryReader, Op};
use holdfast_machines::ids::{RaftGroupId, ReplicaId};
use holdfast_machines::{ApplyMeta, Machine, invariant, planted_bug};
use raft::eraftpb::{Entry, EntryType, Message, MessageType};
use raft::{GetEntriesContext, ProgressState, Ready, StateRole};
use tracing::{debug, error, info};

use crate::elections::leader_failover::LateVotes;
use crate::group::in_flight_writes::AfterWrite;
use crate::group::{Group, Leadership};
use crate::host::context::Context;
use crate::host_inputs_and_outputs::HostOutput;
use crate::log::replay_budget::ENTRY_REPLAY_BYTES;
use crate::repair::quarantine_too_new_data::QuarantineCause;
use crate::wire_messages::{Body, entry_payload, is_sendable};

impl<M: Machine, R: EntryReader> Group<M, R> {
    pub fn process(&mut self, cx: &mut Context<M::Effect>) {
        self.commit_freed_entry();
        loop {
            while self.raw.has_ready() {
                self.process_one(cx);
                if self.outdated.is_some() {
                    return;
                }
            }
            self.announce(cx);
            // Preparing a snapshot may give raft-rs something to send, so its Ready is processed again.
            if !self.prepare_wanted_snapshot(cx) {
                break;
            }
        }
        self.raw.skip_bcast_commit(!self.machine.is_read_on_followers());
        self.report_dead(cx);
        self.evict_unneeded(cx);
        self.maybe_checkpoint(cx);
        self.release_withheld(cx);
    }

    fn process_one(&mut self, cx: &mut Context<M::Effect>) {
        let mut ready = self.raw.ready();
        let number = ready.number();
        let snapshot = (!ready.snapshot().is_empty()).then(|| ready.snapshot().get_metadata().index);
        let (write, vote) = self.collect_write(&ready, snapshot, cx);
        let mut now = ready.take_messages();
        let mut later = ready.take_persisted_messages();
        let committed = ready.take_committed_entries();
        self.raw.advance_append_async(ready);
        // A leader's messages do not wait for its entries, but for its vote in this term. With a single voter, raft-rs
        // makes this replica leader before the vote is durable. After a crash, the replica could then lead the same
        // term again, with another log.
        if self.durable_vote.0 != self.term() {
            later.append(&mut now);
        }
        planted_bug!(RepliesBeforePersisted => now.append(&mut later));
        for message in now {
            self.send_message(message, cx);
        }
        self.send_later(write, number, vote, snapshot, later, cx);
        self.apply_all(committed, cx);
        self.apply_early(cx);
    }

    /// Puts the Ready's hard state, snapshot and entries into the pending batch.
    ///
    /// If only the commit index is new, nothing is written yet. The next entry or vote is written together with the
    /// commit index.
    fn collect_write(
        &mut self,
        ready: &Ready,
        snapshot: Option<u64>,
        cx: &mut Context<M::Effect>,
    ) -> (Option<BatchId>, Option<(u64, u64)>) {
        let state = self.raw.raft.hard_state();
        let new_vote = (state.term, state.vote) != (self.written_state.term, self.written_state.vote);
        if !new_vote && snapshot.is_none() && ready.entries().is_empty() {
            return (None, None);
        }
        let mut batch = None;
        if state != self.written_state {
            batch = Some(self.push_hard_state(cx));
        }
        if snapshot.is_some() {
            batch = Some(self.collect_snapshot(ready.snapshot(), cx));
        }
        for entry in ready.entries() {
            invariant!(entry.index > self.applied, "an applied entry is never replaced");
            let payload = entry_payload(entry).clone();
            let (index, term) = (entry.index, entry.term);
            batch = Some(cx.writes.push(Op::Entry { key: self.key, index, term, payload }));
        }
        if let Some(batch) = batch {
            self.log_mut().append(ready.entries(), batch);
            self.last_write = Some(batch);
        }
        (batch, Some((state.term, state.vote)))
    }

    /// Puts raft-rs' present hard state into the pending batch.
    pub fn push_hard_state(&mut self, cx: &mut Context<M::Effect>) -> BatchId {
        let state = self.raw.raft.hard_state();
        let (term, vote, commit) = (state.term, state.vote, state.commit);
        let before = std::mem::replace(&mut self.written_state, state);
        invariant!(term >= before.term, "the term on disk never goes back");
        invariant!(term > before.term || before.vote == 0 || vote == before.vote, "a replica votes once in a term");
        invariant!(commit >= before.commit, "the commit index on disk never goes back");
        let batch = cx.writes.push(Op::HardState { key: self.key, term, vote, commit });
        self.last_write = Some(batch);
        batch
    }

    /// Waits until everything of this group that is being written is durable. Then sends `messages`, and reports the
    /// Ready to raft-rs as persisted.
    fn send_later(
        &mut self,
        write: Option<BatchId>,
        number: u64,
        vote: Option<(u64, u64)>,
        snapshot: Option<u64>,
        mut messages: Vec<Message>,
        cx: &mut Context<M::Effect>,
    ) {
        // A heartbeat response promises nothing, so it does not wait for the disk. Otherwise a slow disk would look
        // like a dead member. A new leader also needs the response before it sends more entries.
        //
        // The response may even name a term that is not on this disk yet, because the majority that elected the leader
        // has the term on disk.
        let early = |message: &mut Message| message.get_msg_type() == MessageType::MsgHeartbeatResponse;
        for message in messages.extract_if(.., early).collect::<Vec<_>>() {
            self.send_message(message, cx);
        }
        let mut after = AfterWrite::Ready { key: self.key, number, vote, snapshot, messages };
        if let Some(batch) = write.or(self.last_write) {
            match cx.writes.after(batch, after) {
                Ok(()) => return,
                Err(back) => after = back,
            }
        }
        self.last_write = None;
        self.written(after, cx);
    }

    /// Runs an action that waited for a batch. The batch is now durable.
    pub fn written(&mut self, after: AfterWrite, cx: &mut Context<M::Effect>) {
        match after {
            AfterWrite::Ready { number, vote, snapshot, messages, .. } => {
                if let Some(vote) = vote {
                    invariant!(vote.0 <= self.written_state.term, "only a term that was written becomes durable");
                    self.durable_vote = vote;
                }
                self.raw.on_persist_ready(number);
                if let Some(index) = snapshot {
                    invariant!(
                        index <= self.applied,
                        "a snapshot's machine is in place before the snapshot is durable"
                    );
                    self.installing = false;
                    self.checkpoint = index;
                    self.change_durability.here = self.change_durability.here.max(self.change_durability.in_snapshot);
                    self.raw.advance_apply_to(index);
                }
                for message in messages {
                    self.send_message(message, cx);
                }
            }
            AfterWrite::Change { index, .. } => self.change_written(index, cx),
            AfterWrite::Bodies { from, snapshot, next, last, .. } => {
                self.chunk_written(from, snapshot, next, last, cx);
            }
            AfterWrite::Born { .. } | AfterWrite::Repaired { .. } | AfterWrite::Copied { .. } => {}
        }
    }

    /// Sends a message of raft-rs. A snapshot message only starts a transfer. Messages that raft-rs would forward to
    /// the leader are dropped.
    fn send_message(&mut self, message: Message, cx: &mut Context<M::Effect>) {
        use MessageType::{MsgAppend, MsgAppendResponse, MsgRequestVote, MsgRequestVoteResponse};
        let is_binding =
            matches!(message.get_msg_type(), MsgAppend | MsgAppendResponse | MsgRequestVote | MsgRequestVoteResponse);
        invariant!(
            !is_binding || message.term <= self.durable_vote.0,
            "votes and appends leave only in a durable term"
        );
        let to = ReplicaId::from_raft_id(message.to);
        match message.get_msg_type() {
            MessageType::MsgSnapshot => self.begin_sending(to, &message, cx),
            MessageType::MsgHeartbeat => self.send_heartbeat(to, message, cx),
            kind if is_sendable(kind) => {
                if kind == MessageType::MsgAppend {
                    self.send_sample(to, cx);
                }
                self.record_probe(to, &message, cx.now);
                self.post(to, message, cx);
            }
            kind => debug!(group = %self.id, ?kind, "dropped a message that raft-rs would forward"),
        }
    }

    pub fn post(&mut self, to: ReplicaId, mut message: Message, cx: &mut Context<M::Effect>) {
        let kind = message.get_msg_type();
        let ahead = matches!(kind, MessageType::MsgRequestPreVote | MessageType::MsgRequestPreVoteResponse);
        let term = if ahead { self.term() } else { message.term };
        let header = self.header_in(term, to, cx);
        self.add_sample_to_vote(&mut message);
        self.add_history(to, &mut message);
        // The envelope's header has the sender and the receiver.
        (message.from, message.to) = (0, 0);
        cx.send(header, Body::Raft(Box::new(message)));
    }

    fn apply_all(&mut self, committed: Vec<Entry>, cx: &mut Context<M::Effect>) {
        let Some(last) = committed.last().map(|entry| entry.index) else { return };
        invariant!(last <= self.raw.raft.raft_log.persisted, "raft-rs hands out only entries that are durable here");
        let applied = self.applied;
        for entry in committed.iter().filter(|entry| entry.index > applied) {
            self.applying = true;
            match entry.get_entry_type() {
                EntryType::EntryNormal => self.apply_payload(entry, cx),
                _ => self.apply_change(entry, cx),
            }
            self.applying = false;
            if entry.index <= self.started_commit {
                cx.config.replay.add_replayed();
            }
            if self.outdated.is_some() {
                return;
            }
        }
        self.raw.advance_apply_to(last);
        self.freed_for = self.freed_beyond(last);
        self.announce(cx);
    }

    /// Lets a follower of group 0 apply committed entries before they are on its own disk. Members route messages by
    /// the metadata, and must not stop because one disk has stalled.
    ///
    /// This is safe because records that a member writes after such an entry follow the entry in the same journal.
    /// Membership changes wait until they are durable. So do all entries of other groups, whose followers serve no
    /// requests.
    fn apply_early(&mut self, cx: &mut Context<M::Effect>) {
        let raft = &self.raw.raft;
        let (next, commit) = (self.applied + 1, self.commit());
        let is_early = self.id == RaftGroupId::META && raft.state == StateRole::Follower;
        if !is_early || next > commit || self.outdated.is_some() {
            return;
        }
        let Ok(entries) = raft.raft_log.slice(next, commit + 1, None, GetEntriesContext::empty(false)) else { return };
        for entry in entries.iter().take_while(|entry| entry.get_entry_type() == EntryType::EntryNormal) {
            self.apply_payload(entry, cx);
            if self.outdated.is_some() {
                return;
            }
        }
    }

    fn apply_payload(&mut self, entry: &Entry, cx: &mut Context<M::Effect>) {
        let (index, term) = (entry.index, entry.term);
        invariant!(index == self.applied + 1, "entries are applied in order, each once");
        invariant!(index <= self.commit(), "only committed entries are applied");
        self.applied = index;
        self.add_to_history(entry, cx);
        self.applied_since.0 += 1;
        self.applied_since.1 += entry.data.len() as u64;
        self.tail.add_entry(entry.data.len() as u64);
        cx.unchecked_tail_bytes += entry.data.len() as u64 + ENTRY_REPLAY_BYTES;
        if entry.data.is_empty() {
            // This is a leader's first entry (Raft §8). Effects are carried out from here on.
            if self.is_leader() && term == self.term() {
                self.raw.advance_apply_to(index);
                self.announce(cx);
            }
            return;
        }
        let mut effects = Vec::new();
        let meta = ApplyMeta { index, term };
        let version = self.machine.version();
        match self.machine.apply(&meta, &entry.data, &mut effects) {
            // A checkpoint follows soon after the machine's version was raised. An older build that starts on this disk
            // reads the checkpoint first. It therefore fails there, and not at some entry of the log.
            Ok(()) => self.checkpoint_wanted |= self.machine.version() > version,
            Err(error) if error.is_of_newer_build() => {
                self.outdated = Some(QuarantineCause::unreadable(&format!("entry {index} of its log"), &error));
                return;
            }
            Err(error) => {
                error!(group = %self.id, index, %error, "a malformed payload was committed; it changes nothing");
            }
        }
        invariant!(self.machine.version() >= version, "no entry lowers a machine's version");
        planted_bug!(CodePanics => cx.maybe_panic(self));
        if index < self.started_commit && self.id != RaftGroupId::META && !cx.config.reports_replayed_entries {
            return;
        }
        let leading = self.announced.me_leading;
        let output = HostOutput::Applied { group: self.id, index, term, leading, effects };
        self.emit(output, cx);
    }

    /// Reports the group's leadership if it has changed.
    pub fn announce(&mut self, cx: &mut Context<M::Effect>) {
        let now = Leadership { leader: self.raw.raft.leader_id, term: self.term(), me_leading: self.is_leading() };
        if now == self.announced {
            return;
        }
        let before = std::mem::replace(&mut self.announced, now);
        self.announced_at = cx.now;
        invariant!(now.term >= before.term, "leaderships are announced in the order of their terms");
        if now.leader != 0 {
            (self.campaigns, self.late_votes) = (0, LateVotes::default());
            self.may_lack_entries = false;
        }
        if before.me_leading && (!now.me_leading || before.term != now.term) {
            self.release_as_follower(cx);
        }
        if !self.is_leader() {
            self.stop_sending_snapshots();
            self.heard.clear();
            self.unheard.clear();
            self.probed.clear();
        }
        let group = self.id;
        info!(%group, leader = now.leader, term = now.term, me_leading = now.me_leading, "leadership");
        let leader = self.leader().map(|leader| leader.member);
        let output = HostOutput::LeaderChanged { group, leader, term: now.term, me_leading: now.me_leading };
        if now.me_leading {
            self.emit(output, cx);
            self.report_change_again(cx);
        } else {
            cx.outbox.push_back(output);
        }
    }

    /// Works around a defect of raft-rs 0.7.0. It can lower the next index of a probed follower to or below the
    /// follower's matched index. The follower's answers then bring no news, and it never gets more entries. Upstream
    /// has fixed this in #557, after that release.
    pub fn correct_probe(&mut self, from: ReplicaId) {
        if let Some(progress) = self.raw.raft.mut_prs().get_mut(from.raft_id())
            && progress.state == ProgressState::Probe
            && progress.next_idx <= progress.matched
        {
            progress.next_idx = progress.matched + 1;
        }
    }
}
