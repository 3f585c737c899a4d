//! Simulates continuous backup to an archive in object storage that hangs, fails and loses responses.
//!
//! This is the profile `archive`. Standby clusters follow the archive, and take over in some runs.
//!
//! | module | holds |
//! |---|---|
//! | `fault_plan` | the kinds of runs, and their faults |
//! | `object_store` | the store and its faults |
//! | `restore_point_checker` | rebuilds every point as soon as it is stored, and compares its groups with their sources |
//! | `client_history` | when clients were told what, and what a point must therefore have |
//! | `message_history` | what `history` and a replay make of the archive, for comparison with the clients' ledgers |
//! | `standby` | a standby: the production reader on a disk of its own |
//! | `operator` | repeats requests for backups and hand-overs, and watches what members report and keep |
//! | `final_checks` | after the faults: the last point, retention, a new cluster; or one successor that has lost nothing |
//!
//! `world/archive_io.rs` carries out the members' jobs.

mod client_history;
mod fault_plan;
mod final_checks;
mod message_history;
mod object_store;
mod operator;
mod restore_point_checker;
mod standby;

pub use fault_plan::{ArchiveFault, ArchivePlan};
pub(crate) use fault_plan::{SMALL_DISK_BYTES, plan};
pub(crate) use final_checks::{earlier_and_last, has_successor, promoted_disk, restore, take_over};
pub(crate) use message_history::{Listed, MessageHistory, message_history};
pub use object_store::{Caller, StoreFault};
pub(crate) use operator::{heal, inject, reconcile};

use crate::mutants::Mutation;
use crate::rng::Rng;
use client_history::ClientHistory;
use object_store::SimStore;
use operator::DesiredState;
use restore_point_checker::PointChecker;
use standby::SimStandby;

/// Two, so that their claims race.
const STANDBYS: usize = 2;

/// Everything of a run that lies outside the members and concerns their archive.
pub struct ArchiveEnvironment {
    plan: ArchivePlan,
    pub(crate) store: SimStore,
    pub(crate) checker: PointChecker,
    pub(crate) history: ClientHistory,
    standbys: Vec<SimStandby>,
    desired: DesiredState,
    pub(crate) rng: Rng,
}

impl ArchiveEnvironment {
    #[must_use]
    pub fn new(plan: ArchivePlan, mutation: Option<Mutation>, mut rng: Rng) -> Self {
        Self {
            store: SimStore::new(mutation, rng.split(1)),
            checker: PointChecker::default(),
            history: ClientHistory::default(),
            standbys: (0..plan.standbys).map(SimStandby::new).collect(),
            desired: DesiredState::default(),
            plan,
            rng,
        }
    }
}
