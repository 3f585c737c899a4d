//! Repairs damaged records in a replica's Raft log without restarting the broker. The replica pauses, fetches the lost
//! records from its peers, and resumes.
//!
//! For other members, this looks like a restart of the process, so it is safe:
//! - While the replica is stopped, it neither votes, campaigns, acknowledges nor leads.
//! - It continues as a follower with its old term, vote, log and machine. All of them are durable by then, since the
//!   repair is written after everything else of the group.
//! - Entries from peers are provably the lost ones, as in [`crate::repair::startup_repair`]. Entries that were never reported as
//!   persisted are forgotten, as in a crash.
//! - The machine is kept, so nothing is applied twice.
//!
//! Entries at or below `applied` need not return to the log. A checkpoint covers them, and they are compacted. Only the
//! payloads that the machine needs are fetched. Entries above `applied` are written again, up to the end of the log.
//!
//! If a peer has dropped a payload, the payload is dead in the committed state of the group, and need not be fetched.
//! Any later leader applies the log up to that state before it serves clients (Raft §5.4). So nobody will ask this
//! replica for the payload.
//!
//! If every peer has compacted a lost entry above `applied`, the entry cannot be recovered. The replica then
//! immediately asks to be replaced.
//!
//! Some replicas are not repaired in this way: those of group 0, those without peers, and those whose log is being
//! replaced by a snapshot.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use holdfast_journal::{EntryReader, Op};
use holdfast_machines::ids::{RaftGroupId, ReplicaId};
use holdfast_machines::time::Instant;
use holdfast_machines::{Machine, invariant, planted_bug};
use raft::Storage;
use raft::eraftpb::HardState;
use tracing::{info, warn};

use crate::group::in_flight_writes::AfterWrite;
use crate::group::{Group, Start};
use crate::host::Host;
use crate::host::context::Context;
use crate::host::lifecycle_states::Replica;
use crate::host::panic_guard::guarded;
use crate::host_inputs_and_outputs::HostOutput;
use crate::repair::panic_restart::Rebuild;
use crate::repair::quarantine_too_new_data::QuarantineCause;
use crate::repair::startup_repair::{
    ASK_EVERY, Compacted, FoundEntry, MAX_ASKED, MAX_MISSING, MAX_REWRITTEN_BYTES, TIMEOUT, WantedEntry,
};
use crate::wire_messages::{Body, entry};

/// A replica that has stopped. It waits for lost records, or for its restart after a panic.
pub(crate) struct OnlineRepair<M: Machine, R: EntryReader> {
    /// The replica as it stopped. Its raft-rs state is not used any more.
    pub group: Group<M, R>,
    pub why: String,
    since: Instant,
    ask_at: Instant,
    /// The repair takes too long, and the replica has asked to be replaced.
    pub overdue: bool,
    /// The indexes of all damaged records.
    lost: BTreeSet<u64>,
    wanted: BTreeMap<u64, WantedEntry>,
    compacted: Compacted,
    /// The terms and payloads of recovered entries, by index.
    found: BTreeMap<u64, (u64, Bytes)>,
    writing: bool,
    /// Indexes of further damage, found while the repair was written.
    again: BTreeSet<u64>,
    /// Set if the replica has lost nothing, but restarts from its disk because its code panicked.
    pub rebuild: Option<Rebuild>,
}

impl<M: Machine, R: EntryReader> OnlineRepair<M, R> {
    fn new(group: Group<M, R>, why: String, now: Instant) -> Self {
        Self {
            group,
            why,
            since: now,
            ask_at: now,
            overdue: false,
            lost: BTreeSet::new(),
            wanted: BTreeMap::new(),
            compacted: Compacted::default(),
            found: BTreeMap::new(),
            writing: false,
            again: BTreeSet::new(),
            rebuild: None,
        }
    }

    fn add(&mut self, indexes: &BTreeSet<u64>) {
        if self.writing || self.rebuild.is_some() {
            self.again.extend(indexes);
            return;
        }
        let (log, applied) = (self.group.log(), self.group.applied);
        let live = self.group.machine.live_indexes();
        for index in indexes.iter().copied().filter(|index| !self.lost.contains(index)) {
            let is_body = index <= applied;
            if is_body && live.binary_search(&index).is_err() {
                continue;
            }
            planted_bug!(RepairedWithHoles if is_body => continue);
            let term = if is_body { 0 } else { log.term(index).unwrap_or(0) };
            match log.cached(index) {
                Some(payload) => drop(self.found.insert(index, (term, payload))),
                None => {
                    let committed = index <= applied.max(self.group.written_state.commit);
                    self.wanted.insert(index, WantedEntry { terms: term..=term, is_body, committed });
                }
            }
        }
        self.lost.extend(indexes);
    }

    /// Handles the journal's report on a checkpoint as a running group does, but compacts nothing. A checkpoint that
    /// found no space is retried once the group runs.
    pub fn checkpoint_stored(&mut self, id: u64, stored: bool) {
        match self.group.checkpoint_pending.take_if(|(pending, _)| *pending == id) {
            Some((_, index)) if stored => self.group.checkpoint = self.group.checkpoint.max(index),
            Some(_) => self.group.checkpoint_wanted = true,
            None => {}
        }
    }

    /// Handles a peer's answer. Returns true if the answer brought something that was wanted.
    pub fn take(&mut self, peer: ReplicaId, entries: Vec<FoundEntry>, gone: &[u64]) -> bool {
        self.compacted.handle_response(peer, entries, gone, &mut self.wanted, &mut self.found)
    }

    fn ask<E>(&self, to: ReplicaId, cx: &mut Context<E>) {
        let indexes = self.wanted.keys().copied().take(MAX_ASKED).collect();
        cx.send(self.group.header(to, cx), Body::Fetch { indexes });
    }

    /// Writes the repair if everything was recovered, and updates the log in memory. Returns false if more records
    /// turned out to be missing, or if the repair must wait.
    ///
    /// # Errors
    /// If the replica cannot be repaired.
    fn repair<E>(&mut self, cx: &mut Context<E>) -> Result<bool, String> {
        let (key, applied, prefix) = (self.group.key, self.group.applied, self.group.log().prefix().index);
        let below = self.lost.range(prefix + 1..).take_while(|index| **index <= applied).last().copied();
        // A repair at or below `applied` compacts the log. So it waits while a backup is about to hold the journal's
        // files. This wait is short.
        if self.writing || self.rebuild.is_some() || (below.is_some() && cx.keeps_history()) {
            return Ok(false);
        }
        let rewritten = match self.lost.range(applied + 1..).next().copied() {
            Some(first) => self.rewritten(first)?,
            None => Vec::new(),
        };
        if !self.wanted.is_empty() {
            return Ok(false);
        }
        let HardState { term, vote, commit, .. } = self.group.written_state;
        // Before payloads are given up, the commit index must cover everything that was applied: see
        // `push_applied_lazily`.
        self.group.written_state.commit = commit.max(applied);
        let batch = cx.writes.push(Op::HardState { key, term, vote, commit: commit.max(applied) });
        for (index, (_, payload)) in self.found.range(..=applied) {
            cx.writes.push(Op::Body { key, index: *index, payload: payload.clone() });
        }
        if let Some(last) = below {
            self.fold(last, cx)?;
        }
        if !self.compacted.dead.is_empty() {
            let indexes: Vec<u64> = self.compacted.dead.iter().copied().collect();
            self.group.log_mut().forget(&indexes);
            cx.writes.push(Op::Dead { key, indexes });
        }
        for (index, term, payload) in &rewritten {
            cx.writes.push(Op::Entry { key, index: *index, term: *term, payload: payload.clone() });
        }
        let entries: Vec<_> = rewritten.into_iter().map(|(index, term, payload)| entry(index, term, payload)).collect();
        self.group.log_mut().append(&entries, batch);
        let waits = cx.writes.after(batch, AfterWrite::Repaired { key }).is_ok();
        invariant!(waits, "a batch that is being filled is not finished");
        self.writing = true;
        Ok(true)
    }

    /// Returns all entries from `first` on. They must be written again, because the journal drops all later entries
    /// when it writes an entry.
    fn rewritten(&mut self, first: u64) -> Result<Vec<(u64, u64, Bytes)>, String> {
        let mut entries = Vec::new();
        let mut bytes = 0;
        for index in first..=self.group.log().last() {
            let term = self.group.log().term(index).map_err(|_| format!("its log is not whole at index {index}"))?;
            let payload = match self.found.get(&index) {
                Some((_, payload)) => payload.clone(),
                None => match self.group.log().payload(index) {
                    Some(Ok(payload)) => payload,
                    _ => {
                        self.lost.insert(index);
                        let committed = index <= self.group.written_state.commit;
                        self.wanted.insert(index, WantedEntry { terms: term..=term, is_body: false, committed });
                        continue;
                    }
                },
            };
            bytes += payload.len();
            entries.push((index, term, payload));
        }
        match bytes > MAX_REWRITTEN_BYTES {
            true => Err(format!("{bytes} bytes of the log would have to be written again")),
            false => Ok(entries),
        }
    }

    /// Compacts the log up to a checkpoint at or above `last`, so that it begins above the damaged entries.
    fn fold<E>(&mut self, last: u64, cx: &mut Context<E>) -> Result<(), String> {
        let group = &mut self.group;
        let key = group.key;
        if group.checkpoint < last {
            let index = group.applied;
            let term = group.log().term(index).map_err(|error| error.to_string())?;
            let (conf, machine) = (group.stored_conf().encode(), group.machine.snapshot());
            group.checkpoint_size = machine.len() as u64;
            cx.writes.push(Op::Checkpoint { key, index, term, conf, machine });
            (group.checkpoint, group.checkpoint_pending) = (index, None);
            group.begin_checkpoint_interval();
        }
        let up_to = group.checkpoint;
        if !group.log().is_durable_to(up_to) {
            return Err(format!("its log is not durable up to index {up_to}"));
        }
        let live = group.machine.live_indexes();
        let live = group.log_mut().compact(0, up_to, live);
        group.pinning = 0;
        cx.writes.push(Op::Compact { key, above: 0, up_to, live });
        Ok(())
    }

    /// Returns the replica as it continues: a follower, with the machine as it was.
    ///
    /// # Errors
    /// If the replica cannot continue.
    fn restarted<E>(self, cx: &Context<E>) -> Result<Group<M, R>, String> {
        let mut before = self.group;
        let (state, conf) = (before.written_state.clone(), before.conf());
        if state.commit > before.log().last() {
            return Err(format!("its log ends at {} although {} was committed", before.log().last(), state.commit));
        }
        // Everything that was applied is on disk by now, including the last membership change.
        before.change_durability.here = before.changed_at;
        let mut log = before.log_mut().take();
        log.begin_again(state.clone(), conf);
        let start = Start {
            key: before.key,
            generation: before.me.generation,
            changed_at: before.changed_at,
            log,
            machine: before.machine,
            applied: before.applied,
            vote: (state.term, state.vote),
            commit: state.commit,
            missing_up_to: before.missing_up_to,
            freed_for: before.freed_for,
            history: before.history,
        };
        let group = Group::new(start, cx).map_err(|error| format!("raft refuses to go on: {error}"))?;
        Ok(Group {
            change_durability: before.change_durability,
            checkpoint: before.checkpoint,
            checkpoint_pending: before.checkpoint_pending,
            checkpoint_size: before.checkpoint_size,
            applied_since: before.applied_since,
            tail: before.tail,
            regular_checkpoint: before.regular_checkpoint,
            pinning: before.pinning,
            checkpoint_lost: before.checkpoint_lost,
            checkpoint_wanted: before.checkpoint_wanted,
            archived: before.archived,
            initial_machine: before.initial_machine,
            deferred_dead: before.deferred_dead,
            ..group
        })
    }
}

impl<M: Machine, R: EntryReader> Host<M, R> {
    /// Repairs a replica here whose records at `indexes` cannot be read, or quarantines it if a repair is impossible.
    /// `broken` means that raft-rs panicked, so that the replica must start again in any case.
    pub(crate) fn begin_online_repair(&mut self, id: RaftGroupId, indexes: &BTreeSet<u64>, why: String, broken: bool) {
        if !broken && self.outgrows(id, indexes) {
            return;
        }
        let (can, lost) = match self.replicas.get(&id) {
            Some(Replica::Running(group)) => {
                let lost: BTreeSet<u64> = indexes.iter().copied().filter(|index| group.log().is_lost(*index)).collect();
                if lost.is_empty() && !broken {
                    return; // The records were moved, are not needed any more, or can be read after all.
                }
                let whole = !group.installing && group.install.is_none();
                let can = id != RaftGroupId::META && whole && !group.peers().is_empty();
                (can && lost.len() as u64 <= MAX_MISSING, lost)
            }
            Some(Replica::RunningRepair(repair)) => {
                let lost = indexes.iter().copied().filter(|index| repair.group.log().is_lost(*index)).collect();
                (true, lost)
            }
            _ => return,
        };
        if !can {
            return self.quarantine(id, format!("a payload cannot be read: {why}"));
        }
        if let Some(Replica::Running(_)) = self.replicas.get(&id) {
            self.stop_for_repair(id, why.clone());
            self.cx.outbox.push_back(HostOutput::Repairing { group: id, why });
        }
        if let Some(Replica::RunningRepair(repair)) = self.replicas.get_mut(&id) {
            repair.add(&lost);
            self.drive_online_repairs(id);
        }
    }

    /// Handles damage of a replica that its peers cannot repair, because it has no peers or belongs to group 0. If it
    /// does not need the damaged records any more, it compacts its log above them, and continues to serve. Returns
    /// false in all other cases.
    fn outgrows(&mut self, id: RaftGroupId, indexes: &BTreeSet<u64>) -> bool {
        let Some(Replica::Running(group)) = self.replicas.get(&id) else { return false };
        let live = group.machine.live_indexes();
        let is_needed = |index: &u64| *index > group.applied || live.binary_search(index).is_ok();
        let is_alone = id == RaftGroupId::META || group.peers().is_empty();
        if !is_alone || indexes.iter().any(is_needed) {
            return false;
        }
        warn!(group = %id, ?indexes, "damaged records are not needed any more: compacting the log");
        self.guarded(id, |group, cx| group.checkpoint_and_compact(cx));
        true
    }

    /// Stops the replica. From now on it behaves as if its member were down.
    pub(crate) fn stop_for_repair(&mut self, id: RaftGroupId, why: String) {
        self.resign(id);
        let Some(Replica::Running(mut group)) = self.replicas.remove(&id) else { return };
        warn!(group = %id, why, "the replica has stopped and takes no part in its group until it is repaired");
        let cx = &mut self.cx;
        group.release_as_follower(cx);
        group.stop_sending_snapshots();
        (group.incoming, group.received) = (None, None);
        let leader_gone = HostOutput::LeaderChanged { group: id, leader: None, term: group.term(), me_leading: false };
        cx.outbox.push_back(leader_gone);
        let repair = OnlineRepair::new(*group, why, cx.now);
        self.replicas.insert(id, Replica::RunningRepair(Box::new(repair)));
        self.start_repairs.insert(id);
    }

    /// Repeats unanswered requests to peers, and writes the repair once everything was recovered.
    pub(crate) fn drive_online_repairs(&mut self, id: RaftGroupId) {
        let Some(Replica::RunningRepair(repair)) = self.replicas.get_mut(&id) else { return };
        let cx = &mut self.cx;
        let now = cx.now;
        if repair.wanted.is_empty()
            && let Err(why) = repair.repair(cx)
        {
            return self.quarantine(id, why);
        }
        if now >= repair.ask_at && !repair.wanted.is_empty() {
            repair.ask_at = now + ASK_EVERY;
            for peer in repair.group.peers() {
                repair.ask(peer, cx);
            }
        }
        // Only peers can make the repair overdue, not the disk or a backup that delays it.
        if now.since(repair.since) >= TIMEOUT && !repair.wanted.is_empty() {
            self.abort_online_repair(id, "no peer has what it lost");
        }
    }

    /// Asks to be replaced. Meanwhile the replica continues to ask its peers.
    fn abort_online_repair(&mut self, id: RaftGroupId, why: &str) {
        let Some(Replica::RunningRepair(repair)) = self.replicas.get_mut(&id) else { return };
        if !std::mem::replace(&mut repair.overdue, true) {
            let why = format!("{why}: {}", repair.why);
            self.cx.outbox.push_back(HostOutput::Quarantined { group: id, why });
        }
    }

    pub(crate) fn take_found(&mut self, id: RaftGroupId, peer: ReplicaId, entries: Vec<FoundEntry>, gone: &[u64]) {
        let Some(Replica::RunningRepair(repair)) = self.replicas.get_mut(&id) else { return };
        let has_progress = repair.take(peer, entries, gone);
        if repair.compacted.is_unrecoverable(&repair.wanted, repair.group.peers()) {
            self.abort_online_repair(id, "its peers have compacted what it lost");
        }
        let Some(Replica::RunningRepair(repair)) = self.replicas.get_mut(&id) else { return };
        if has_progress && !repair.wanted.is_empty() {
            repair.ask(peer, &mut self.cx);
        } else if has_progress {
            self.drive_online_repairs(id);
        }
    }

    /// Called when all writes of the stopped replica are durable. The replica then takes part again, unless it still
    /// waits for its checkpoint after a panic.
    pub(crate) fn end_online_repair(&mut self, id: RaftGroupId) {
        let Some(Replica::RunningRepair(repair)) = self.replicas.get_mut(&id) else { return };
        if !repair.written() {
            return;
        }
        let Some(Replica::RunningRepair(mut repair)) = self.replicas.remove(&id) else { return };
        self.start_repairs.remove(&id);
        let (key, generation, entries) = (repair.group.key, repair.group.me.generation, repair.found.len());
        let again = std::mem::take(&mut repair.again);
        let (begun, has_progress) = match repair.rebuild.take() {
            Some(rebuild) => {
                let begin = || repair.group.rebuilt(rebuild.checkpoint.flatten(), &self.cx);
                (guarded(begin).unwrap_or_else(|panic| Err(panic.message.into())), HostOutput::Rebuilt { group: id })
            }
            None => {
                let begun = repair.restarted(&self.cx).map_err(QuarantineCause::from);
                (begun, HostOutput::Repaired { group: id, entries })
            }
        };
        match begun {
            Ok(group) => {
                info!(group = %id, entries, "the replica is repaired and takes part in its group again");
                self.resigned.remove(&id);
                // A quiesced leader sends nothing. So this replica wakes its peers, to hear from the leader.
                for peer in group.peers() {
                    self.cx.send(group.header(peer, &self.cx), Body::Wake);
                }
                self.replicas.insert(id, Replica::Running(Box::new(group)));
                self.cx.active.insert(id);
                self.cx.dirty.insert(id);
                self.cx.outbox.push_back(has_progress);
                self.begin_online_repair(
                    id,
                    &again,
                    "damage was found while other damage was repaired".to_owned(),
                    false,
                );
            }
            Err(unfit) => {
                let why = unfit.why.clone();
                self.replicas.insert(id, Replica::Quarantined { key, generation: Some(generation), unfit });
                self.cx.outbox.push_back(HostOutput::Quarantined { group: id, why });
            }
        }
    }
}
