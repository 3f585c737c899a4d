//! Creates a member's Raft replicas, loads them from disk, and destroys them.
//!
//! A new replica belongs to a new Raft group, or is added to an existing one.
//!
//! All initial replicas start in term 1, with their vote given to the chosen leader. Their log begins at index 1,
//! which stands for the creation itself. The chosen leader first makes this creation record durable. Then it becomes
//! leader of term 1 without an election.
//!
//! A replica that finds a creation record on disk starts as a follower, and never leads term 1 again. It may have led
//! this term before a crash, with entries that the crash lost.
//!
//! No log begins at index 0. A replica that is added later therefore always gets a Raft snapshot with the machine's
//! state.

use holdfast_journal::{Checkpoint, EntryReader, Op, RaftGroupKey, RecoveredGroup};
use holdfast_machines::ids::{MemberId, RaftGroupId, ReplicaId};
use holdfast_machines::{Machine, planted_bug};
use raft::eraftpb::{ConfState, HardState};
use tracing::info;

use crate::forced_recovery::unusable_replica_error::CopyError;
use crate::group::in_flight_writes::AfterWrite;
use crate::group::{Group, Start};
use crate::host::Host;
use crate::host::lifecycle_states::Replica;
use crate::host_inputs_and_outputs::{CreateError, EntryId, HostOutput, RaftGroupSpec, RaftGroupStatus, Role};
use crate::log::GroupLog;
use crate::log::fork_detection::TermHistory;
use crate::membership::encoding::StoredConf;
use crate::repair::quarantine_too_new_data::QuarantineCause;
use holdfast_machines::time::Instant;

pub(crate) const INITIAL_INDEX: u64 = 1;
pub(crate) const INITIAL_TERM: u64 = 1;

/// The chosen leader's replica. It waits until its creation record is durable.
pub(crate) struct Forming<M> {
    spec: RaftGroupSpec<M>,
}

impl<M> Forming<M> {
    pub fn key(&self) -> RaftGroupKey {
        self.spec.key
    }

    pub fn machine(&self) -> &M {
        &self.spec.machine
    }

    pub fn status(&self) -> RaftGroupStatus {
        let initial_voters = |members: &[MemberId]| members.iter().copied().map(ReplicaId::initial_voter).collect();
        RaftGroupStatus {
            key: self.spec.key,
            generation: Some(0),
            role: Role::Forming,
            term: INITIAL_TERM,
            leader: self.spec.leader,
            me_leading: false,
            commit: INITIAL_INDEX,
            applied: INITIAL_INDEX,
            last: INITIAL_INDEX,
            compacted: INITIAL_INDEX,
            checkpoint: 0,
            log_bytes: 0,
            voters: initial_voters(&self.spec.voters),
            learners: initial_voters(&self.spec.learners),
            joint: false,
            changed_at: 0,
            change_durable: true,
            peers: Vec::new(),
            quiesced: false,
            quarantined: None,
        }
    }
}

fn hard_state(term: u64, vote: u64, commit: u64) -> HardState {
    HardState { term, vote, commit, ..HardState::default() }
}

/// Returns the initial membership. Initial voters have generation 0.
fn conf_state(voters: &[MemberId], learners: &[MemberId]) -> ConfState {
    let ids = |members: &[MemberId]| members.iter().map(|member| ReplicaId::initial_voter(*member).raft_id()).collect();
    ConfState { voters: ids(voters), learners: ids(learners), ..ConfState::default() }
}

impl<M: Machine, R: EntryReader> Host<M, R> {
    /// Creates an initial replica of a new group. The disk must not hold anything of the group.
    pub fn create_group(&mut self, spec: RaftGroupSpec<M>, now: Instant) -> Result<(), CreateError> {
        self.cx.now = now;
        self.check_absent(spec.key)?;
        if spec.voters.is_empty() {
            return Err(CreateError::NoVoters);
        }
        if let Some(leader) = spec.leader.filter(|leader| !spec.voters.contains(leader)) {
            return Err(CreateError::LeaderNotAVoter { leader });
        }
        if !spec.voters.contains(&self.cx.me) && !spec.learners.contains(&self.cx.me) {
            return Err(CreateError::NotAMember);
        }
        let id = RaftGroupId(spec.key.group);
        let key = spec.key;
        let conf = conf_state(&spec.voters, &spec.learners);
        let vote = spec.leader.map_or(0, |leader| leader.0);
        info!(group = %id, leader = vote, "created a Raft group");
        let stored = StoredConf { conf: conf.clone(), ..StoredConf::default() };
        self.write_initial_record(key, INITIAL_TERM, vote, INITIAL_INDEX, &stored, &spec.machine);
        if spec.leader == Some(self.cx.me) {
            let batch = self.cx.writes.push(Op::Reset { key, index: INITIAL_INDEX, term: INITIAL_TERM });
            let _ = self.cx.writes.after(batch, AfterWrite::Born { key });
            self.replicas.insert(id, Replica::Forming(Box::new(Forming { spec })));
            return Ok(());
        }
        self.cx.writes.push(Op::Reset { key, index: INITIAL_INDEX, term: INITIAL_TERM });
        let state = hard_state(INITIAL_TERM, vote, INITIAL_INDEX);
        let log = GroupLog::new(self.reader.clone(), state, conf, EntryId { index: INITIAL_INDEX, term: INITIAL_TERM });
        // The replica need not wait for its creation record: messages that rely on the record leave only after a later
        // batch is durable, and then the record is durable too.
        let start = Start {
            key,
            generation: 0,
            changed_at: 0,
            log,
            machine: spec.machine,
            applied: INITIAL_INDEX,
            vote: (INITIAL_TERM, vote),
            commit: INITIAL_INDEX,
            missing_up_to: 0,
            freed_for: None,
            history: TermHistory::default(),
        };
        self.start(start);
        self.unpark(key);
        Ok(())
    }

    /// Creates a replica of an existing group. The replica is empty, with `machine` as its state, until the leader adds
    /// it to the group and sends it a Raft snapshot.
    ///
    /// Each generation is used at most once on a member, since a destroyed replica may have voted and acknowledged
    /// entries. Generation 0 is for an initial voter that was away when the group was created.
    pub fn join_group(
        &mut self,
        key: RaftGroupKey,
        generation: u32,
        machine: M,
        now: Instant,
    ) -> Result<(), CreateError> {
        self.join(key, generation, 0, machine, now)
    }

    /// As [`Host::join_group`], but for a partial replica, which does not get the existing messages: see
    /// `crate::group::replica_without_backlog`. The replica must not get a vote before [`Host::missing_up_to`] returns
    /// 0.
    pub fn join_partially(
        &mut self,
        key: RaftGroupKey,
        generation: u32,
        machine: M,
        now: Instant,
    ) -> Result<(), CreateError> {
        self.join(key, generation, u64::MAX, machine, now)
    }

    fn join(
        &mut self,
        key: RaftGroupKey,
        generation: u32,
        missing_up_to: u64,
        machine: M,
        now: Instant,
    ) -> Result<(), CreateError> {
        self.cx.now = now;
        self.check_absent(key)?;
        info!(group = key.group, generation, is_partial = missing_up_to > 0, "joining a group");
        let stored = StoredConf { generation, missing_up_to, ..StoredConf::default() };
        self.write_initial_record(key, 0, 0, 0, &stored, &machine);
        let log = GroupLog::new(
            self.reader.clone(),
            HardState::default(),
            ConfState::default(),
            EntryId { index: 0, term: 0 },
        );
        let (applied, vote, commit) = (0, (0, 0), 0);
        self.start(Start {
            key,
            generation,
            changed_at: 0,
            log,
            machine,
            applied,
            vote,
            commit,
            missing_up_to,
            freed_for: None,
            history: TermHistory::default(),
        });
        self.unpark(key);
        Ok(())
    }

    pub(crate) fn check_absent(&self, key: RaftGroupKey) -> Result<(), CreateError> {
        match self.replicas.get(&RaftGroupId(key.group)) {
            Some(present) => Err(CreateError::Exists { present: present.key() }),
            None => Ok(()),
        }
    }

    fn write_initial_record(
        &mut self,
        key: RaftGroupKey,
        term: u64,
        vote: u64,
        index: u64,
        conf: &StoredConf,
        machine: &M,
    ) {
        let (conf, machine) = (conf.encode(), machine.snapshot());
        self.cx.writes.push(Op::HardState { key, term, vote, commit: index });
        self.cx.writes.push(Op::Checkpoint { key, index, term, conf, machine });
    }

    /// Called when the creation record of the chosen leader's replica is durable. The replica now leads term 1.
    pub(crate) fn begin_to_lead(&mut self, id: RaftGroupId) {
        let Some(Replica::Forming(forming)) = self.replicas.remove(&id) else { return };
        let spec = forming.spec;
        let conf = conf_state(&spec.voters, &spec.learners);
        // `become_candidate` raises the term by one. The replica must therefore start from term 0 to lead term 1.
        let state = hard_state(0, 0, INITIAL_INDEX);
        let log = GroupLog::new(self.reader.clone(), state, conf, EntryId { index: INITIAL_INDEX, term: INITIAL_TERM });
        self.start(Start {
            key: spec.key,
            generation: 0,
            changed_at: 0,
            log,
            machine: spec.machine,
            applied: INITIAL_INDEX,
            vote: (INITIAL_TERM, self.cx.me.0),
            commit: INITIAL_INDEX,
            missing_up_to: 0,
            freed_for: None,
            history: TermHistory::default(),
        });
        // Parked envelopes are handled only now that this replica leads. Handled earlier, an envelope of a later term
        // would have raised this replica's term, and nobody would have led term 1.
        self.guarded(id, |group, _| {
            group.raw.raft.become_candidate();
            group.raw.raft.become_leader();
            group.raw.raft.bcast_append();
        });
        self.unpark(spec.key);
    }

    /// Starts a replica that was found on disk, as a follower. A damaged replica first gets the lost records from its
    /// peers. If they do not have the records, the replica is quarantined.
    pub fn restore_group(&mut self, recovered: RecoveredGroup, now: Instant) -> Result<(), CreateError> {
        self.cx.now = now;
        if self.is_unfinished_takeover(&recovered) {
            self.cx.writes.push_lazily(Op::Destroy { key: recovered.key }, now);
            return Ok(());
        }
        let earlier = self.key(RaftGroupId(recovered.key.group));
        let is_outlived = |key: &RaftGroupKey| key.incarnation.counter < recovered.key.incarnation.counter;
        if let Some(earlier) = earlier.filter(is_outlived).filter(|_| recovered.corruption.is_none()) {
            self.destroy_group(earlier);
        }
        self.check_absent(recovered.key)?;
        if recovered.corruption.is_none() {
            self.start_recovered(recovered);
        } else if let Err(recovered) = self.begin_startup_repair(recovered) {
            self.start_recovered(*recovered);
        }
        Ok(())
    }

    /// As [`Host::restore_group`], but quarantines a damaged replica immediately.
    pub(crate) fn start_recovered(&mut self, recovered: RecoveredGroup) {
        let key = recovered.key;
        let conf = recovered.checkpoint.as_ref().and_then(|checkpoint| StoredConf::decode(&checkpoint.conf).ok());
        let generation = conf.map(|conf| conf.generation);
        let checkpoint_size = recovered.checkpoint.as_ref().map_or(0, |checkpoint| checkpoint.machine.len() as u64);
        match self.restored_start(recovered) {
            Ok(start) => {
                self.cx.config.replay.add_total(start.commit - start.applied);
                self.start(start);
                // The size of the checkpoint decides when the next one is worthwhile. With size 0, the replica would
                // immediately take another large checkpoint for a few new entries, while clients wait for this member
                // to start.
                if let Some(Replica::Running(group)) = self.replicas.get_mut(&RaftGroupId(key.group)) {
                    group.checkpoint_size = checkpoint_size;
                }
                self.unpark(key);
            }
            Err(unfit) => {
                let (id, why) = (RaftGroupId(key.group), unfit.why.clone());
                self.replicas.insert(id, Replica::Quarantined { key, generation, unfit });
                self.cx.outbox.push_back(HostOutput::Quarantined { group: id, why });
            }
        }
    }

    fn restored_start(&mut self, recovered: RecoveredGroup) -> Result<Start<M, R>, QuarantineCause> {
        if let Some(corruption) = recovered.corruption {
            return Err(corruption.why.into());
        }
        let key = recovered.key;
        let (Some(state), Some(checkpoint)) = (recovered.hard_state, recovered.checkpoint) else {
            return Err("its hard state or its first checkpoint is not on disk".into());
        };
        let stored = StoredConf::decode(&checkpoint.conf).map_err(|_| "its membership cannot be read".to_owned())?;
        let machine =
            M::restore(&checkpoint.machine).map_err(|error| QuarantineCause::unreadable("its checkpoint", &error))?;
        let commit = state.commit.max(checkpoint.index);
        let log_state = hard_state(state.term, state.vote, commit);
        let (prefix, skip) = first_known_term(&checkpoint, recovered.compacted, &recovered.entries)?;
        let mut log = GroupLog::new(self.reader.clone(), log_state, stored.conf, prefix);
        log.set_compacted(recovered.compacted);
        let live = machine.live_indexes();
        let mut dead = Vec::new();
        // Both lists ascend, so one pass is enough. They may have ten million payloads.
        let mut listed = live.iter().peekable();
        log.push_bodies(recovered.bodies.into_iter().filter(|(index, _)| {
            while listed.next_if(|next| *next < index).is_some() {}
            let is_live = listed.next_if_eq(&index).is_some();
            if !is_live {
                dead.push(*index);
            }
            is_live
        }));
        for entry in &recovered.entries[..skip] {
            log.set_at_prefix(entry.location);
            if live.binary_search(&entry.index).is_ok() {
                log.push_body(entry.index, entry.location);
            }
        }
        let mut term = prefix.term;
        for entry in &recovered.entries[skip..] {
            if entry.index != log.last() + 1 || entry.term < term {
                return Err(format!("its log is not whole at index {}", entry.index).into());
            }
            term = entry.term;
            log.push_recovered(entry.term, entry.location);
        }
        if state.term < term {
            return Err(format!("its term {} is older than its log's {term}", state.term).into());
        }
        if commit > log.last() {
            return Err(format!("its log ends at {} although {commit} was committed", log.last()).into());
        }
        if !dead.is_empty() {
            self.cx.writes.push_lazily(Op::Dead { key, indexes: dead }, self.cx.now);
        }
        let (applied, vote) = (checkpoint.index, (state.term, state.vote));
        let StoredConf { changed_at, generation, missing_up_to, freed_for, history, .. } = stored;
        Ok(Start {
            key,
            generation,
            changed_at,
            log,
            machine,
            applied,
            vote,
            commit,
            missing_up_to,
            freed_for,
            history,
        })
    }

    pub(crate) fn start(&mut self, start: Start<M, R>) {
        let key = start.key;
        let generation = Some(start.generation);
        let id = RaftGroupId(key.group);
        match Group::new(start, &self.cx) {
            Ok(group) => {
                self.replicas.insert(id, Replica::Running(Box::new(group)));
                self.cx.active.insert(id);
                self.cx.dirty.insert(id);
            }
            Err(error) => {
                let why = format!("raft refuses what is on disk: {error}");
                self.replicas.insert(id, Replica::Quarantined { key, generation, unfit: why.clone().into() });
                self.cx.outbox.push_back(HostOutput::Quarantined { group: id, why });
            }
        }
    }

    pub(crate) fn unpark(&mut self, key: RaftGroupKey) {
        for (from, envelope) in self.parking.take(key) {
            let now = self.cx.now;
            self.handle_envelope(from, envelope, now);
        }
    }

    /// Destroys the group's replica here, and its records on disk. Does nothing if another incarnation of the group is
    /// here, or if the replica is diverged.
    pub fn destroy_group(&mut self, key: RaftGroupKey) {
        let id = RaftGroupId(key.group);
        if self.replicas.get(&id).is_none_or(|replica| replica.key() != key) || self.diverged(id).is_some() {
            return;
        }
        planted_bug!(DeletedGroupKept => return);
        info!(group = %id, "destroyed");
        if let Some(Replica::Succeeding(takeover)) = self.replicas.remove(&id) {
            // The old incarnation's copy was to become the first replica of this incarnation. It is destroyed too.
            let key = takeover.group.key;
            self.cx.writes.forget(key);
            self.cx.writes.push(Op::Destroy { key });
        }
        self.forget(id);
        self.cx.writes.forget(key);
        self.cx.writes.push(Op::Destroy { key });
    }
}

/// Returns the index and term after which the log can begin, and the number of entries at or before that index.
///
/// raft-rs needs the term at that index, but the journal keeps no term for compacted entries. So the log begins after
/// the checkpoint if the journal's log does, and otherwise after the first entry.
pub(crate) fn first_known_term(
    checkpoint: &Checkpoint,
    compacted: u64,
    entries: &[holdfast_journal::RecoveredEntry],
) -> Result<(EntryId, usize), CopyError> {
    if compacted == checkpoint.index {
        return Ok((EntryId { index: checkpoint.index, term: checkpoint.term }, 0));
    }
    match entries.first() {
        Some(first) if compacted < checkpoint.index && first.index == compacted + 1 => {
            Ok((EntryId { index: first.index, term: first.term }, 1))
        }
        _ => Err(CopyError::LogMissesCheckpoint { index: checkpoint.index }),
    }
}
