//! The type for the lifecycle states of a member's replica of a Raft group.

use holdfast_journal::{EntryReader, RaftGroupKey};
use holdfast_machines::Machine;

use crate::forced_recovery::forced_takeover::Takeover;
use crate::group::Group;
use crate::host::replica_lifecycle::Forming;
use crate::repair::online_repair::OnlineRepair;
use crate::repair::quarantine_too_new_data::QuarantineCause;
use crate::repair::startup_repair::StartupRepair;

pub(crate) enum Replica<M: Machine, R: EntryReader> {
    /// The chosen first leader of a new group. The first entry of its log ([`crate::host::replica_lifecycle`]) is not durable yet.
    Forming(Box<Forming<M>>),
    Running(Box<Group<M, R>>),
    /// Waits at a start for records that the disk lost.
    StartRepair(Box<StartupRepair>),
    /// Has stopped because its disk lost records or its code panicked, and waits to continue.
    RunningRepair(Box<OnlineRepair<M, R>>),
    /// Becomes the first replica of the group's next incarnation.
    Succeeding(Box<Takeover<M, R>>),
    /// Takes no part until it is repaired. Its records on disk are left unchanged.
    Quarantined {
        key: RaftGroupKey,
        /// `None` if it is not known.
        generation: Option<u32>,
        unfit: QuarantineCause,
    },
}

impl<M: Machine, R: EntryReader> Replica<M, R> {
    /// As [`crate::host::Host::is_quarantined`].
    pub fn is_quarantined(&self) -> bool {
        match self {
            Replica::Quarantined { .. } => true,
            Replica::StartRepair(repair) => repair.overdue,
            Replica::RunningRepair(repair) => repair.overdue,
            _ => false,
        }
    }

    pub fn key(&self) -> RaftGroupKey {
        match self {
            Replica::Forming(forming) => forming.key(),
            Replica::StartRepair(repair) => repair.key(),
            Replica::Running(group) => group.key,
            Replica::RunningRepair(repair) => repair.group.key,
            Replica::Succeeding(takeover) => takeover.incarnation.key,
            Replica::Quarantined { key, .. } => *key,
        }
    }
}
