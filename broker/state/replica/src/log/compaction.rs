//! Saves local snapshots of a state machine (checkpoints), and drops the Raft log entries that they cover.
//!
//! See docs/internals/decisions.md, "Checkpoints".

use bytes::Bytes;
use holdfast_journal::{EntryReader, Op};
use holdfast_machines::time::Duration;
use holdfast_machines::{Machine, impossible, invariant};
use raft::Storage;
use raft::eraftpb::HardState;
use tracing::debug;

use crate::group::Group;
use crate::host::after_journal_maintenance::PINNED_BEYOND_MEASURE;
use crate::host::context::Context;
use crate::log::background_snapshot_codec::{Purpose, StateLabel};
use crate::log::replay_budget::{MIN_GAIN, Tail};

/// The size of an entry on disk without its payload. In memory it is smaller.
pub(crate) const ENTRY_OVERHEAD_BYTES: u64 = 64;

/// While a snapshot is being sent, the log is kept for the followers that need it. The journal reports logs that keep
/// its old segments. After this many reports, the log is compacted nevertheless.
///
/// Usually there is one report for each full segment. Eight segments of 64 MiB are as much as
/// [`crate::HostConfig::max_log_bytes`] allows by default.
const MAX_PINNED_WHILE_SENDING: u32 = 8;

/// The delay before a checkpoint that found no space is retried. A user who frees a full disk, for example by a purge,
/// waits for this retry. New entries cannot cause an earlier checkpoint, because publishers are blocked.
const NO_SPACE_RETRY: Duration = Duration::from_secs(10);

impl<M: Machine, R: EntryReader> Group<M, R> {
    /// Takes a checkpoint if enough was applied since the last one, or if `checkpoint_wanted` is set.
    pub fn maybe_checkpoint(&mut self, cx: &mut Context<M::Effect>) {
        let (entries, bytes) = self.applied_since;
        let due = entries >= cx.config.checkpoint_entries || bytes >= cx.config.checkpoint_bytes;
        // The state of a long queue is large. So it is encoded again only after entries of at least the same size were
        // applied. A stream stays long for good, so it waits for more.
        let worthwhile = match self.machine.is_stream() {
            true => self.tail.pays_for(self.checkpoint_size),
            false => bytes + entries * ENTRY_OVERHEAD_BYTES >= self.checkpoint_size,
        };
        let differs = self.checkpoint_lost || self.applied > self.checkpoint;
        let forced = self.checkpoint_wanted && differs && cx.now >= self.forced_after;
        if (forced || due && worthwhile) && self.can_checkpoint(cx) {
            self.checkpoint_wanted = false;
            self.begin_checkpoint_interval();
            self.take_checkpoint(cx);
        }
    }

    /// Takes a checkpoint only to shorten the next start. It lets no entries go, or a member that restarts would need
    /// a Raft snapshot of every group.
    pub fn checkpoint_early(&mut self, cx: &mut Context<M::Effect>) {
        self.regular_checkpoint.get_or_insert(self.checkpoint);
        self.tail = Tail::default();
        self.take_checkpoint(cx);
    }

    /// Called when the present state becomes a regular checkpoint.
    pub fn begin_checkpoint_interval(&mut self) {
        (self.applied_since, self.tail, self.regular_checkpoint) = ((0, 0), Tail::default(), None);
    }

    pub fn can_checkpoint(&self, cx: &Context<M::Effect>) -> bool {
        !cx.keeps_history() && self.checkpoint_pending.is_none() && !self.installing
    }

    pub fn take_checkpoint(&mut self, cx: &mut Context<M::Effect>) {
        let index = self.applied;
        let Ok(term) = self.log().term(index) else {
            impossible!("the log knows the term of the last applied entry");
            return;
        };
        // raft-rs panics at a start if the applied index is above the durable commit index, so the commit index is
        // written first.
        //
        // A new term or vote must not be written here. Otherwise the next Ready would find it written already, and
        // would send messages that depend on it before it is durable.
        self.push_applied_lazily(cx);
        let id = cx.next_encoding();
        self.checkpoint_pending = Some((id, index));
        let label = StateLabel { id, index, term, conf: self.stored_conf() };
        self.encode(Purpose::Checkpoint, label, cx);
    }

    /// Hands the encoded state of the pending checkpoint to the journal.
    pub fn checkpoint_encoded(&mut self, label: StateLabel, machine: Bytes, cx: &mut Context<M::Effect>) {
        self.checkpoint_size = machine.len() as u64;
        if cx.keeps_history() && self.freed_for.is_none() {
            (self.checkpoint_pending, self.checkpoint_wanted) = (None, true);
            return;
        }
        let StateLabel { id, index, term, conf } = label;
        invariant!(index <= self.written_state.commit, "a checkpoint is written after a commit index that covers it");
        debug!(group = %self.id, index, bytes = machine.len(), "checkpoint");
        let op = Op::BackgroundCheckpoint { key: self.key, id, index, term, conf: conf.encode(), machine };
        self.last_write = Some(cx.writes.push(op));
    }

    /// Called when the journal has stored the checkpoint with this id, or had no space for it. Ignores an id that is
    /// not pending: it may be from an earlier replica under the same key.
    pub fn checkpoint_stored(&mut self, id: u64, stored: bool, cx: &mut Context<M::Effect>) {
        let Some((_, index)) = self.checkpoint_pending.take_if(|(pending, _)| *pending == id) else { return };
        invariant!(index <= self.applied, "a stored checkpoint covers only applied entries");
        if stored {
            self.checkpoint = self.checkpoint.max(index);
            self.checkpoint_lost = false;
            self.freeing_recorded(id);
            self.maybe_compact(cx);
            // The next checkpoint may have become due meanwhile. A group without new entries would never notice that.
            self.maybe_checkpoint(cx);
        } else {
            self.checkpoint_wanted = true;
            self.forced_after = cx.now + NO_SPACE_RETRY;
            cx.checkpoint_retries.insert((self.forced_after, self.id));
        }
    }

    /// Compacts the log up to the index that a durable checkpoint covers and every live replica holds. If the log is
    /// too large, or has kept old segments of the journal for long, it is compacted up to the checkpoint.
    ///
    /// A replica that is being sent a snapshot counts as if it had the snapshot already. The entries after the snapshot
    /// are kept for it, up to the log's limit.
    ///
    /// Entries that an archive lacks are kept in any case, unless the log is damaged.
    pub fn maybe_compact(&mut self, cx: &mut Context<M::Effect>) {
        self.compact_if_due(cx);
        self.update_keeping(cx);
    }

    fn compact_if_due(&mut self, cx: &mut Context<M::Effect>) {
        let prefix = self.log().prefix().index;
        let checkpoint = self.regular_checkpoint.filter(|_| self.pinning == 0).unwrap_or(self.checkpoint);
        // A compaction drops all bodies between the old and the new prefix that it does not list. It would not list the
        // bodies of a snapshot that is being received, so it waits until that snapshot is installed.
        let receiving = self.incoming.is_some() || self.install.is_some() || self.installing;
        // While a snapshot is being prepared, nothing is compacted: nobody knows yet which payloads the snapshot needs.
        if checkpoint <= prefix || receiving || self.preparing.is_some() || cx.keeps_history() {
            return;
        }
        let floor = if self.is_leader() { self.held_by_live(cx) } else { self.floor };
        let too_large = self.is_log_too_large(cx);
        let up_to = if too_large { checkpoint } else { checkpoint.min(floor) };
        // A small step is not worth a compaction, unless it reaches the checkpoint.
        let worthwhile = self.pinning > 0 || up_to == checkpoint || up_to >= prefix + cx.config.checkpoint_entries;
        // The archived index rises only with a page, and may never catch up with the checkpoint. So each step counts.
        let archived = if self.pinning >= PINNED_BEYOND_MEASURE { u64::MAX } else { self.archive_floor(cx) };
        let (up_to, worthwhile) = (up_to.min(archived), worthwhile || archived < up_to);
        // A follower of group 0 may have applied more entries than raft-rs knows of. raft-rs still needs these entries,
        // so they stay.
        let up_to = up_to.min(self.raw.raft.raft_log.applied);
        if up_to <= prefix || !worthwhile || !self.log().is_durable_to(up_to) {
            return;
        }
        invariant!(up_to <= self.applied, "only applied entries are compacted");
        // Only payloads above the old prefix are listed, not those of the whole queue. The journal already knows which
        // payloads below the old prefix are dead, since each was reported when it died.
        let above = self.log().compacted();
        let mut live = self.machine.live_from(above + 1);
        let dead_but_needed = self.add_needed_by_snapshots(&mut live, above + 1..=up_to);
        self.dead_but_needed.extend(dead_but_needed);
        let live = self.log_mut().compact(above, up_to, live);
        (self.pinning, self.initial_machine) = (0, None);
        debug_assert_eq!(self.forgotten_bodies(), [0; 0], "payloads of {} that nobody will give up", self.id);
        debug!(group = %self.id, up_to, live = live.len(), too_large, "compacted");
        self.push_applied_lazily(cx);
        cx.writes.push_lazily(Op::Compact { key: self.key, above, up_to, live }, cx.now);
    }

    /// Lists payloads below the prefix that are dead, although the machine will never report them as dead. They would
    /// stay on disk for ever, so there should be none.
    fn forgotten_bodies(&self) -> Vec<u64> {
        let live = self.machine.live_indexes();
        let is_known = |index: &u64| {
            live.binary_search(index).is_ok()
                || self.dead_but_needed.contains(index)
                || self.deferred_dead.contains(index)
        };
        let below =
            self.log().bodies().iter().map(|body| body.index).take_while(|index| *index <= self.log().prefix().index);
        below.filter(|index| !is_known(index)).collect()
    }

    /// Tells whether to compact the log up to the checkpoint even if replicas still need the entries. Entries that a
    /// snapshot in transfer replaces do not count.
    fn is_log_too_large(&self, cx: &Context<M::Effect>) -> bool {
        let sent = self.snapshot_index();
        let pinned = if sent.is_some() { MAX_PINNED_WHILE_SENDING } else { 1 };
        // A large stream has this much between two checkpoints, even if no replica is behind.
        let usual = if self.machine.is_stream() { MIN_GAIN * self.checkpoint_size } else { 0 };
        let (log, limit) = (self.log(), cx.config.max_log_bytes + usual);
        let size = |(entries, bytes): (usize, u64)| bytes + entries as u64 * ENTRY_OVERHEAD_BYTES;
        let over = size((log.len(), log.bytes())) > limit;
        self.pinning > pinned || over && sent.is_none_or(|index| size(log.size_above(index)) > limit)
    }

    /// Tells whether dead payloads wait to be reported to the journal, and can be reported now.
    pub fn has_dead_left<E>(&self, cx: &Context<E>) -> bool {
        !self.deferred_dead.is_empty() && !cx.keeps_history()
    }

    /// Tells the journal which payloads below the prefix are dead. Only a limited number is reported in each tick.
    pub fn report_dead(&mut self, cx: &mut Context<M::Effect>) {
        let mut dead = self.machine.take_dead();
        // Payloads above the prefix are still needed as log entries. Compaction drops them later.
        let prefix = self.log().prefix().index;
        dead.retain(|index| *index <= prefix);
        if cx.keeps_history() {
            self.deferred_dead.append(&mut dead);
            return;
        }
        dead.append(&mut self.deferred_dead);
        // `forget` is faster if the indexes ascend.
        dead.sort_unstable();
        self.postpone(&mut dead, cx);
        self.sort_out_needed(&mut dead);
        self.postpone(&mut dead, cx);
        if dead.is_empty() {
            return;
        }
        self.log_mut().forget(&dead);
        self.push_applied_lazily(cx);
        cx.writes.push_lazily(Op::Dead { key: self.key, indexes: dead }, cx.now);
    }

    /// Keeps in `dead` only as many payloads as may be reported in one tick. The rest is left for later ticks.
    fn postpone(&mut self, dead: &mut Vec<u64>, cx: &Context<M::Effect>) {
        if dead.len() > cx.config.give_up_at_once {
            self.deferred_dead.append(&mut dead.split_off(cx.config.give_up_at_once));
        }
    }

    /// Writes the applied index as the commit index. Must be called before payloads below the applied index are given
    /// up. After a restart, the machine then applies the log up to this index before it needs any payload.
    pub fn push_applied_lazily(&mut self, cx: &mut Context<M::Effect>) {
        if self.written_state.commit < self.applied {
            invariant!(self.applied <= self.log().last(), "a commit index is written after its entries");
            self.written_state.commit = self.applied;
            let HardState { term, vote, commit, .. } = self.written_state;
            cx.writes.push_lazily(Op::HardState { key: self.key, term, vote, commit }, cx.now);
        }
    }
}
