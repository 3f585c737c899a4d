//! Recovers a Raft group from permanent quorum loss, by rebuilding the group around one surviving replica.
//!
//! The member that holds this replica keeps running. Its copy of the group becomes the first replica of the group's
//! next incarnation. `holdfast_machines::meta::NextIncarnation` describes what the metadata does for this.
//!
//! The steps, and the state of the disk after a crash in each of them:
//! 1. The replica stops taking part in the old incarnation. Its machine applies the rest of its log, committed or not
//!    (for the reason, see [`crate::RaftGroupCopy`]). Nothing is written, so a crash leaves the copy unchanged.
//! 2. The contents of live messages are written under the new incarnation, in pieces, so that other groups need not
//!    wait long. After a crash, the disk has the old copy and some of these contents. [`Host::restore_group`] drops
//!    them, since they have no checkpoint. If the disk has too little space, this step waits. Otherwise it would fill
//!    the disk and end the member, again and again.
//! 3. One batch creates the new incarnation's first replica, and destroys the old replica. After a crash, the disk has
//!    one of the two.
//!
//! Everything that the old incarnation acknowledged before step 1 is in the new one. The new incarnation acknowledges
//! nothing before the batch of step 3 is durable, since every acknowledgement is for an entry of a later batch.

use holdfast_journal::{EntryReader, Op, RaftGroupKey, RecoveredGroup, WrittenRecord};
use holdfast_machines::ids::{RaftGroupId, ReplicaId};
use holdfast_machines::time::Instant;
use holdfast_machines::{ApplyMeta, Machine};
use raft::Storage;
use raft::eraftpb::{ConfState, HardState};
use tracing::{info, warn};

use super::read_offline_replica::Tail;
use crate::forced_recovery::missing_payloads::MissingPayloads;
use crate::forced_recovery::read_offline_replica::first_records;
use crate::group::in_flight_writes::AfterWrite;
use crate::group::{Group, Start};
use crate::host::Host;
use crate::host::lifecycle_states::Replica;
use crate::host::replica_lifecycle::INITIAL_INDEX;
use crate::host_inputs_and_outputs::{CreateError, EntryId, HostOutput, RaftGroupStatus, Role, is_machine_payload};
use crate::log::GroupLog;
use crate::log::body_locations::{Bodies, PlacedBody};
use crate::log::fork_detection::TermHistory;
use crate::membership::encoding::StoredConf;
use crate::snapshot::disk_reservation::{DiskBudget, DiskReservation};

/// The bytes of message contents that are written in one piece, before other work has its turn.
const PIECE_BYTES: usize = 1 << 20;

/// The next incarnation of a group, as the metadata describe it. It begins from one replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NextIncarnation {
    pub key: RaftGroupKey,
    /// The generation of the replica that the incarnation begins from.
    pub generation: u32,
    /// Stands for the index of the last membership change as long as the incarnation has had none. Real changes have
    /// higher indexes.
    pub changed_at: u64,
    /// Above all terms of earlier incarnations.
    pub first_term: u64,
    /// With [`Tail::Sure`], the entries above the commit index count as committed even if that is not known.
    pub tail: Tail,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TakeoverError {
    /// Some of the copy's records are not durable yet. Try again soon.
    #[error("the copy is not on disk as a whole yet")]
    Busy,
    #[error("this member has no copy of the group")]
    NoCopy,
    /// The copy cannot be used, and is left unchanged.
    #[error("the copy cannot be used: {0}")]
    Unusable(String),
}

/// The size of a journal record besides its payload, rounded up.
const RECORD_BYTES: u64 = 64;

/// A copy that is becoming the first replica of the next incarnation.
pub(crate) struct Takeover<M: Machine, R: EntryReader> {
    pub incarnation: NextIncarnation,
    /// The old replica, after its machine has applied the whole log.
    pub group: Group<M, R>,
    /// The indexes of the payloads that the machine needs. The first `copied` of them were handed to the journal.
    live: Vec<u64>,
    copied: usize,
    /// The bytes that all these payloads take on disk.
    bytes: u64,
    /// The reservation of space on the disk. `None` while the copy waits for space.
    reservation: Option<DiskReservation>,
    out_of_space: bool,
    /// The places of the payloads under the new incarnation.
    pub bodies: Bodies,
}

impl<M: Machine, R: EntryReader> Takeover<M, R> {
    pub fn status(&self) -> RaftGroupStatus {
        let status = RaftGroupStatus::quarantined(self.incarnation.key, Some(self.incarnation.generation), "");
        RaftGroupStatus { role: Role::Forming, quarantined: None, ..status }
    }

    /// Tells whether the copying can go on. The disk must have space for the rest of the payloads. If all payloads are
    /// written already, no space is needed: the next step destroys the old copy, which frees space.
    fn has_space(&self, disk_budget: &DiskBudget) -> bool {
        let is_enough = match self.reservation {
            None => disk_budget.has(self.bytes) || disk_budget.fits_small(self.bytes),
            Some(_) => !disk_budget.is_low() || disk_budget.is_small(self.bytes),
        };
        is_enough || self.copied == self.live.len()
    }

    /// Called when a payload is durable.
    pub fn placed(&mut self, record: &WrittenRecord) {
        if record.key == self.incarnation.key && record.body {
            self.bodies.insert(PlacedBody { index: record.index, location: record.location });
        }
    }
}

impl<M: Machine, R: EntryReader> Group<M, R> {
    /// Tells whether everything of the replica is durable. A start would then find just what is in memory.
    fn is_fully_durable(&self) -> bool {
        let last = self.log().last();
        !self.installing && self.install.is_none() && self.last() == last && self.log().is_durable_to(last)
    }

    /// Applies the rest of the log, committed or not.
    fn take_all_in(&mut self, tail: Tail) -> Result<(), String> {
        let log = self.log();
        let read = |index| {
            let term = log.term(index).map_err(|error| error.to_string())?;
            let payload = log.payload(index).ok_or_else(|| format!("entry {index} is not there"))?;
            Ok((ApplyMeta { index, term }, payload.map_err(|error| error.to_string())?))
        };
        let rest: Vec<_> = (self.applied + 1..=log.last()).map(read).collect::<Result<_, String>>()?;
        // One of two voters has all that was committed. Otherwise a later leader may have replaced the rest.
        let (raft, conf) = (&self.raw.raft, self.conf());
        let has_all = conf.voters.len() <= 2 && conf.voters_outgoing.is_empty() && conf.voters.contains(&raft.id);
        let first_doubtful =
            (!has_all && tail == Tail::Doubtful).then(|| raft.raft_log.committed.max(self.applied) + 1);
        self.applying = true;
        for (meta, payload) in rest {
            if Some(meta.index) == first_doubtful {
                self.machine.begin_uncertain_entries();
            }
            self.applied = meta.index;
            if is_machine_payload(&payload) {
                // A malformed payload changes nothing, as in a running group.
                let _ = self.machine.apply(&meta, &payload, &mut Vec::new());
            }
        }
        self.applying = false;
        Ok(())
    }
}

impl<M: Machine, R: EntryReader> Host<M, R> {
    /// Makes this member's copy the first replica of the group's next incarnation. The old incarnation ends on this
    /// member immediately. This member leads the new incarnation once the copy is written.
    ///
    /// `renew` adapts the machine, which must continue without the messages whose payloads are missing here.
    ///
    /// # Errors
    /// The copy is missing or unusable, or some of its records are not durable yet.
    pub fn begin_next_incarnation(
        &mut self,
        incarnation: NextIncarnation,
        renew: impl FnOnce(M, &MissingPayloads) -> M,
        now: Instant,
    ) -> Result<(), TakeoverError> {
        self.cx.now = now;
        let id = RaftGroupId(incarnation.key.group);
        match self.replicas.get(&id) {
            None => return Err(TakeoverError::NoCopy),
            // The replica has joined, and received nothing from its leader yet.
            Some(Replica::Running(group)) if group.is_fully_durable() && group.last() == 0 => {
                return Err(TakeoverError::NoCopy);
            }
            Some(Replica::Running(group)) if group.is_fully_durable() => {}
            Some(Replica::Running(_) | Replica::Forming(_) | Replica::Succeeding(_)) => {
                return Err(TakeoverError::Busy);
            }
            Some(_) if self.is_rebuilding(id) => return Err(TakeoverError::Busy),
            Some(Replica::RunningRepair(_) | Replica::StartRepair(_) | Replica::Quarantined { .. }) => {
                let why = self.status(id).and_then(|status| status.quarantined).unwrap_or_default();
                return Err(TakeoverError::Unusable(why));
            }
        }
        let taken = self.guarded(id, |group, _| group.take_all_in(incarnation.tail));
        if self.is_rebuilding(id) {
            return Err(TakeoverError::Busy);
        }
        taken.unwrap_or_else(|| Err("its log cannot be read".into())).map_err(TakeoverError::Unusable)?;
        self.forget(id);
        let Some(Replica::Running(group)) = self.replicas.remove(&id) else { return Err(TakeoverError::NoCopy) };
        let mut group = *group;
        group.release_as_follower(&mut self.cx);
        group.stop_sending_snapshots();
        group.incoming = None;
        let gone = HostOutput::LeaderChanged { group: id, leader: None, term: group.term(), me_leading: false };
        self.cx.outbox.push_back(gone);
        let missing = group.missing_payloads();
        group.machine = renew(group.machine, &missing);
        // Payloads that died need no report to the journal, because the old incarnation is destroyed as a whole.
        group.machine.take_dead();
        let live = group.machine.live_indexes();
        info!(group = %id, last = group.applied, live = live.len(), "copying this replica into the next incarnation");
        // Removes the remains of an interrupted attempt.
        self.cx.writes.push(Op::Destroy { key: incarnation.key });
        let sizes = group.log().body_locations(&live).flatten().map(|location| u64::from(location.len) + RECORD_BYTES);
        let bytes = sizes.sum();
        let takeover = Takeover {
            incarnation,
            group,
            live,
            copied: 0,
            bytes,
            reservation: None,
            out_of_space: false,
            bodies: Bodies::default(),
        };
        self.replicas.insert(id, Replica::Succeeding(Box::new(takeover)));
        self.continue_copying(id);
        Ok(())
    }

    /// Begins the group's next incarnation without a copy, on a member that has no replica of the group.
    ///
    /// # Errors
    /// If the member has a replica of the group.
    pub fn begin_empty_incarnation(
        &mut self,
        incarnation: NextIncarnation,
        machine: M,
        now: Instant,
    ) -> Result<(), CreateError> {
        self.cx.now = now;
        self.check_absent(incarnation.key)?;
        self.start_first_replica(
            incarnation,
            machine,
            EntryId { index: INITIAL_INDEX, term: 1 },
            Vec::new(),
            Bodies::default(),
        );
        Ok(())
    }

    /// Tells whether `recovered` holds only payloads for a next incarnation that did not begin. If so, they can be
    /// destroyed: the old replica, from which they were copied, is still on this disk.
    pub(crate) fn is_unfinished_takeover(&self, recovered: &RecoveredGroup) -> bool {
        let present = self.replicas.get(&RaftGroupId(recovered.key.group)).map(Replica::key);
        let is_later = present.is_some_and(|key| key.incarnation.counter < recovered.key.incarnation.counter);
        is_later && recovered.hard_state.is_none() && recovered.checkpoint.is_none()
    }

    /// Writes the next piece of the payloads. Once all are durable, the new incarnation begins.
    pub(crate) fn continue_copying(&mut self, id: RaftGroupId) {
        let Some(Replica::Succeeding(takeover)) = self.replicas.get_mut(&id) else { return };
        let key = takeover.incarnation.key;
        if !takeover.has_space(&self.cx.disk_budget) {
            takeover.reservation = None;
            // Retry at each tick too. Another copy may be using the space, and no report of the journal says when that
            // copy ends.
            self.start_repairs.insert(id);
            if !std::mem::replace(&mut takeover.out_of_space, true) {
                let bytes = takeover.bytes;
                warn!(group = %id, bytes, "the copy waits for disk space: consume other queues, or enlarge the volume");
            }
            // Drops the part of the copy that is written already. No record of it is on its way to the disk, since each
            // piece waits until the previous piece is durable.
            if std::mem::take(&mut takeover.copied) > 0 {
                takeover.bodies = Bodies::default();
                self.cx.writes.push(Op::Destroy { key });
            }
            return;
        }
        takeover.out_of_space = false;
        self.start_repairs.remove(&id);
        takeover.reservation.get_or_insert_with(|| self.cx.disk_budget.reserve(takeover.bytes));
        let (mut bytes, mut batch) = (0, None);
        while bytes < PIECE_BYTES
            && let Some(index) = takeover.live.get(takeover.copied).copied()
        {
            let why = match takeover.group.log().payload(index) {
                Some(Ok(payload)) => {
                    bytes += payload.len().max(1);
                    batch = Some(self.cx.writes.push(Op::Body { key, index, payload }));
                    takeover.copied += 1;
                    continue;
                }
                Some(Err(error)) => error.to_string(),
                None => format!("the contents of entry {index} are not there"),
            };
            return self.abort_takeover(id, why);
        }
        self.cx.disk_budget.take(bytes as u64);
        match batch {
            // The batch is still being filled, so `after` returns nothing to handle.
            Some(batch) => drop(self.cx.writes.after(batch, AfterWrite::Copied { key })),
            None => self.complete_takeover(id),
        }
    }

    /// Called when the journal has reported the free space. Resumes copies that waited for space.
    pub(crate) fn resume_takeovers_with_space(&mut self) {
        let waits = |replica: &Replica<M, R>| matches!(replica, Replica::Succeeding(takeover) if takeover.out_of_space);
        let waiting: Vec<RaftGroupId> =
            self.replicas.iter().filter(|(_, replica)| waits(replica)).map(|(id, _)| *id).collect();
        waiting.into_iter().for_each(|id| self.continue_copying(id));
    }

    /// Gives up on this copy, which stays on disk unchanged. The group can perhaps continue from another member's
    /// copy.
    fn abort_takeover(&mut self, id: RaftGroupId, why: String) {
        let Some(Replica::Succeeding(takeover)) = self.replicas.remove(&id) else { return };
        let (key, generation) = (takeover.group.key, Some(takeover.group.me.generation));
        self.cx.writes.forget(takeover.incarnation.key);
        self.cx.writes.push(Op::Destroy { key: takeover.incarnation.key });
        self.replicas.insert(id, Replica::Quarantined { key, generation, unfit: why.clone().into() });
        self.cx.outbox.push_back(HostOutput::Quarantined { group: id, why });
    }

    fn complete_takeover(&mut self, id: RaftGroupId) {
        let Some(Replica::Succeeding(takeover)) = self.replicas.remove(&id) else { return };
        let Takeover { incarnation, group, live, bodies, .. } = *takeover;
        let old = group.key;
        let last = group.log().last();
        let term = group.log().term(last).unwrap_or_default();
        let incarnation = NextIncarnation { first_term: incarnation.first_term.max(group.term() + 1), ..incarnation };
        self.start_first_replica(incarnation, group.machine, EntryId { index: last, term }, live, bodies);
        self.cx.writes.forget(old);
        self.cx.writes.push(Op::Destroy { key: old });
    }

    /// Starts the new incarnation's first replica. Its log continues after `last` (index and term). It is the only
    /// voter, and leads as soon as it has elected itself.
    fn start_first_replica(
        &mut self,
        incarnation: NextIncarnation,
        machine: M,
        last: EntryId,
        live: Vec<u64>,
        bodies: Bodies,
    ) {
        let NextIncarnation { key, generation, changed_at, first_term, .. } = incarnation;
        let me = ReplicaId { member: self.cx.me, generation };
        let conf = ConfState { voters: vec![me.raft_id()], ..ConfState::default() };
        let stored = StoredConf { conf: conf.clone(), changed_at, generation, ..StoredConf::default() };
        for op in first_records(key, first_term, last, &stored, machine.snapshot(), live) {
            self.cx.writes.push(op);
        }
        let EntryId { index, term } = last;
        let state = HardState { term: first_term, vote: 0, commit: index, ..HardState::default() };
        let mut log = GroupLog::new(self.reader.clone(), state, conf, last);
        log.reset(index, term, bodies);
        let vote = (first_term, 0);
        self.start(Start {
            key,
            generation,
            changed_at,
            log,
            machine,
            applied: index,
            vote,
            commit: index,
            missing_up_to: 0,
            freed_for: None,
            history: TermHistory::default(),
        });
        self.unpark(key);
    }
}
