//! Restarts a single Raft replica from disk after its code has panicked, while the process keeps running.
//!
//! This works like a start of the process. Only the disk locations of the log entries are kept in memory, and each
//! entry is verified when it is read.
//!
//! This helps if the cause of the panic does not recur. If the cause is an entry of the log, the replica panics again
//! as soon as it applies that entry again. After a second panic in one run of the member, the replica is quarantined
//! and copied again from its peers.
//!
//! This is as safe as a crash of the process. The replica stops, as in [`crate::repair::online_repair`], until everything that
//! it wrote is durable. Only then is its checkpoint read back. From then on, only durable records count.
//!
//! A replica of group 0 is quarantined instead. Members act on the entries that it applies. After a restart from the
//! disk, the replica would apply entries again, and the members would act on them twice. A replica is also quarantined
//! if its log was being compacted or replaced by a snapshot when the panic came.

use holdfast_journal::{Checkpoint, EntryReader, Op, RaftGroupKey};
use holdfast_machines::Machine;
use holdfast_machines::ids::RaftGroupId;
use raft::Storage;

use crate::group::in_flight_writes::AfterWrite;
use crate::group::{Group, Start};
use crate::host::Host;
use crate::host::context::Context;
use crate::host::lifecycle_states::Replica;
use crate::host_inputs_and_outputs::HostOutput;
use crate::membership::encoding::StoredConf;
use crate::repair::online_repair::OnlineRepair;
use crate::repair::quarantine_too_new_data::QuarantineCause;

#[derive(Default)]
pub(crate) struct Rebuild {
    /// Everything that the replica wrote is durable.
    is_durable: bool,
    /// The last checkpoint, once the journal has read it back. The inner `None` means that no checkpoint on disk is
    /// intact.
    pub checkpoint: Option<Option<Checkpoint>>,
}

impl<M: Machine, R: EntryReader> Host<M, R> {
    /// Called when the replica's code has panicked. Restarts the replica from its disk. If that was done before in this
    /// run of the member, quarantines the replica.
    pub(crate) fn panicked(&mut self, id: RaftGroupId, why: String) {
        let Some(Replica::Running(group)) = self.replicas.get(&id) else { return };
        let is_installing = group.installing || group.install.is_some() || group.raw.snap().is_some();
        let (key, is_whole) = (group.key, group.log().is_intact() && !is_installing);
        if id == RaftGroupId::META || !is_whole || !self.cx.rebuilt.insert(key) {
            return self.quarantine(id, why);
        }
        self.stop_for_repair(id, why.clone());
        self.cx.outbox.push_back(HostOutput::Panicked { group: id, why });
        if let Some(Replica::RunningRepair(repair)) = self.replicas.get_mut(&id) {
            repair.rebuild = Some(Rebuild::default());
            let batch = self.cx.writes.push(Op::ReadBack { key });
            // The batch is still being filled, so `after` returns nothing to handle.
            let _ = self.cx.writes.after(batch, AfterWrite::Repaired { key });
        }
    }

    /// Tells whether the replica waits to restart after a panic.
    pub(crate) fn is_rebuilding(&self, id: RaftGroupId) -> bool {
        matches!(self.replicas.get(&id), Some(Replica::RunningRepair(repair)) if repair.rebuild.is_some())
    }

    /// Called when the journal has read a checkpoint back.
    pub(crate) fn read_back(&mut self, key: RaftGroupKey, checkpoint: Option<Checkpoint>) {
        let id = RaftGroupId(key.group);
        if let Some(Replica::RunningRepair(repair)) = self.replicas.get_mut(&id)
            && repair.group.key == key
            && let Some(rebuild) = repair.rebuild.as_mut()
        {
            rebuild.checkpoint = Some(checkpoint);
            if rebuild.is_durable {
                self.end_online_repair(id);
            }
        }
    }
}

impl<M: Machine, R: EntryReader> OnlineRepair<M, R> {
    /// Called when the last requested write is durable. Returns true if the replica can continue or restart now.
    pub fn written(&mut self) -> bool {
        self.rebuild.as_mut().is_none_or(|rebuild| {
            rebuild.is_durable = true;
            rebuild.checkpoint.is_some()
        })
    }
}

impl<M: Machine, R: EntryReader> Group<M, R> {
    /// Returns the replica as a start of the process would find it: a follower, with the machine of its checkpoint.
    ///
    /// # Errors
    /// If the records on disk are not enough.
    pub fn rebuilt<E>(mut self, checkpoint: Option<Checkpoint>, cx: &Context<E>) -> Result<Self, QuarantineCause> {
        let checkpoint = checkpoint.ok_or_else(|| "its checkpoint is not on disk".to_owned())?;
        let stored = StoredConf::decode(&checkpoint.conf).map_err(|_| "its membership cannot be read".to_owned())?;
        let machine =
            M::restore(&checkpoint.machine).map_err(|error| QuarantineCause::unreadable("its checkpoint", &error))?;
        let mut state = self.written_state.clone();
        state.commit = state.commit.max(checkpoint.index);
        let mut log = self.log_mut().take();
        let (prefix, last) = (log.prefix().index, log.last());
        let is_whole = prefix <= checkpoint.index && state.commit <= last && log.is_durable_to(last);
        if !is_whole || log.term(checkpoint.index).ok() != Some(checkpoint.term) {
            return Err(format!(
                "its log from {prefix} to {last} does not fit its checkpoint at {} and its commit index {}",
                checkpoint.index, state.commit
            )
            .into());
        }
        log.drop_cached();
        log.begin_again(state.clone(), stored.conf);
        let live = machine.live_indexes();
        let below = log.bodies().iter().map(|body| body.index).take_while(|index| *index <= prefix);
        let deferred_dead = below.filter(|index| live.binary_search(index).is_err()).collect();
        let start = Start {
            key: self.key,
            generation: stored.generation,
            changed_at: stored.changed_at,
            log,
            machine,
            applied: checkpoint.index,
            vote: (state.term, state.vote),
            commit: state.commit,
            missing_up_to: stored.missing_up_to,
            freed_for: stored.freed_for,
            history: stored.history,
        };
        let group = Group::new(start, cx).map_err(|error| format!("raft refuses to go on: {error}"))?;
        let (archived, initial_machine) = (self.archived, self.initial_machine);
        Ok(Group {
            checkpoint_size: checkpoint.machine.len() as u64,
            deferred_dead,
            archived,
            initial_machine,
            ..group
        })
    }
}
