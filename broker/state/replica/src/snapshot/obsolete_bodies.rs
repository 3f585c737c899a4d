//! Frees the bodies that an incoming Raft snapshot does not need, before the snapshot is installed.
//!
//! A replica that was down may hold as many old messages as the snapshot brings new ones, and both may not fit on its
//! disk. A snapshot is committed, and a dead payload never becomes live again. So no leader will ever ask for a body that
//! the snapshot lacks.
//!
//! The steps, and what a start finds after a crash in each:
//! 1. The replica takes a checkpoint that names the snapshot's last entry ([`Group::freed_for`]). Nothing is freed yet.
//! 2. Once that is durable, one batch compacts the log up to the checkpoint, and drops the obsolete bodies. The term, the
//!    vote and the end of the log do not change, so the replica votes as before.
//! 3. The snapshot's payloads arrive. After a crash, they are copied again.
//!
//! Until the replica has applied that entry, its machine may list messages whose bodies are gone. Meanwhile it does not
//! lead, serve reads or supply backups.
//!
//! The next leader may not know yet that the entry is committed, and may need this replica to learn it. So an older
//! snapshot is installed too, without the freed bodies.

use holdfast_journal::{EntryReader, Op};
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::{Machine, MachineVersion};
use tracing::info;

use crate::group::Group;
use crate::host::Host;
use crate::host::context::Context;
use crate::host_inputs_and_outputs::EntryId;

/// How far the bodies are freed for one incoming snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Freeing {
    NotBegun,
    /// The snapshot needs everything that is here.
    Unneeded,
    /// Waits until a checkpoint can be taken.
    Due,
    /// The checkpoint with this id is being stored.
    Recording(u64),
    Recorded,
    Done,
}

impl Freeing {
    pub fn is_under_way(self) -> bool {
        matches!(self, Self::Due | Self::Recording(_) | Self::Recorded)
    }
}

impl<M: Machine, R: EntryReader> Host<M, R> {
    /// Whether the replica has freed bodies for a Raft snapshot, and has not caught up with it yet. It must not serve
    /// reads or supply backups.
    pub fn awaits_snapshot(&self, group: RaftGroupId) -> bool {
        self.running(group).is_some_and(|group| group.freed_for.is_some())
    }
}

impl<M: Machine, R: EntryReader> Group<M, R> {
    /// Takes the next step, if the state of a snapshot has arrived and the disk is more than half full.
    pub fn free_obsolete_bodies(&mut self, cx: &mut Context<M::Effect>) {
        let Some(incoming) = &self.incoming else { return };
        let Some((machine, live)) = incoming.state() else { return };
        let snapshot = incoming.last_entry();
        let is_of_use = snapshot.index > self.commit() && !self.is_leader() && self.install.is_none();
        // The usual compaction waits for the snapshot, although the journal asks for it.
        let pins_segments = self.pinning > 0 && self.applied > self.log().prefix().index;
        let is_pending = |id| self.checkpoint_pending.is_some_and(|(pending, _)| pending == id);
        // A backup does not put this checkpoint off. It cannot use this replica, and may be waiting for it to catch up.
        let may_checkpoint = self.checkpoint_pending.is_none() && !self.installing && cx.now >= self.forced_after;
        let next = match incoming.freeing {
            _ if !is_of_use || machine.version() < MachineVersion::FREED_BODIES => Freeing::Done,
            Freeing::NotBegun if !cx.disk_budget.is_half_full() => return,
            Freeing::NotBegun if self.has_obsolete_payloads(live, snapshot.index) => Freeing::Due,
            Freeing::NotBegun | Freeing::Unneeded if pins_segments => Freeing::Due,
            Freeing::NotBegun => Freeing::Unneeded,
            Freeing::Due if may_checkpoint => self.record_freeing(snapshot, cx),
            // The disk had no space for the checkpoint.
            Freeing::Recording(id) if !is_pending(id) => Freeing::Due,
            Freeing::Recorded if incoming.is_durable() => self.drop_obsolete_bodies(cx),
            _ => return,
        };
        self.incoming.iter_mut().for_each(|incoming| incoming.freeing = next);
    }

    fn has_obsolete_payloads(&self, live: &[u64], up_to: u64) -> bool {
        let log = self.log();
        let has_content = |index: &u64| log.location(*index).is_some_and(|location| location.len > 0);
        let entries = (log.prefix().index + 1..=self.applied).filter(has_content);
        let bodies = log.bodies().iter().map(|body| body.index).take_while(|index| *index <= up_to);
        entries.chain(bodies).any(|index| live.binary_search(&index).is_err())
    }

    fn record_freeing(&mut self, snapshot: EntryId, cx: &mut Context<M::Effect>) -> Freeing {
        self.freed_for = self.freed_beyond(snapshot.index).or(Some(snapshot));
        self.begin_checkpoint_interval();
        self.take_checkpoint(cx);
        self.checkpoint_pending.map_or(Freeing::Due, |(id, _)| Freeing::Recording(id))
    }

    /// Called when the checkpoint with this id is durable.
    pub fn freeing_recorded(&mut self, id: u64) {
        if let Some(incoming) = self.incoming.as_mut().filter(|it| it.freeing == Freeing::Recording(id)) {
            incoming.freeing = Freeing::Recorded;
        }
    }

    fn drop_obsolete_bodies(&mut self, cx: &mut Context<M::Effect>) -> Freeing {
        let Some(incoming) = &self.incoming else { return Freeing::Done };
        let Some((_, live)) = incoming.state() else { return Freeing::Done };
        let (key, up_to, last) = (self.key, self.checkpoint, incoming.last_entry().index);
        let kept = live[..live.partition_point(|index| *index <= up_to)].to_vec();
        // These came with earlier snapshots that were not installed.
        let received = self.log().bodies().from(up_to + 1).map(|body| body.index).take_while(|index| *index <= last);
        let indexes: Vec<u64> = received.filter(|index| live.binary_search(index).is_err()).collect();
        let before = self.log().bytes() + self.log().body_bytes();
        self.log_mut().forget(&indexes);
        let live = self.log_mut().compact(0, up_to, kept);
        cx.writes.push(Op::Compact { key, above: 0, up_to, live });
        self.last_write = Some(cx.writes.push(Op::Dead { key, indexes }));
        self.dead_but_needed.clear();
        (self.pinning, self.initial_machine, self.pins) = Default::default();
        let bytes = before - self.log().bytes() - self.log().body_bytes();
        info!(group = %self.id, bytes, "freed the messages that a raft snapshot does not need");
        Freeing::Done
    }

    /// [`Group::freed_for`], if the state at `index` may list freed bodies.
    pub fn freed_beyond(&self, index: u64) -> Option<EntryId> {
        self.freed_for.filter(|snapshot| snapshot.index > index)
    }

    /// Commits the snapshot's last entry once the log has it. Otherwise the only replica that could win an election
    /// might wait for a leader to tell it so.
    pub fn commit_freed_entry(&mut self) {
        if let Some(EntryId { index, term }) = self.freed_for {
            self.raw.raft.raft_log.maybe_commit(index, term);
        }
    }
}
