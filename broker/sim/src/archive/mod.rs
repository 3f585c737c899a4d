//! Runs with an archive (the profile `archive`): the members write to a store that hangs, fails and loses answers,
//! while standbys follow it, and claim it in some runs.
//!
//! | module | holds |
//! |---|---|
//! | `plan` | the kinds of runs, and their strikes |
//! | `store` | the store and its faults |
//! | `audit` | rebuilds every point as soon as it is stored, and compares its groups with their sources |
//! | `history` | when clients were told what, and what a point must therefore have |
//! | `standby` | a standby: the production reader on a disk of its own |
//! | `operator` | repeats requests for backups and hand-overs, and watches what members report and keep |
//! | `ending` | after the faults: the last point, retention, a new cluster; or one successor that has lost nothing |
//!
//! `world/archive.rs` carries out the members' jobs.

mod audit;
mod ending;
mod history;
mod operator;
mod plan;
mod standby;
mod store;

pub(crate) use ending::{earlier_and_last, has_successor, restore, succeed};
pub(crate) use operator::{heal, look, strike};
pub use plan::{ArchivePlan, ArchiveStrike};
pub(crate) use plan::{SMALL_DISK_BYTES, plan};
pub use store::{Caller, Weather};

use crate::mutants::Mutation;
use crate::rng::Rng;
use audit::Audit;
use history::History;
use operator::Wishes;
use standby::SimStandby;
use store::SimStore;

/// Two, so that their claims race.
const STANDBYS: usize = 2;

/// Everything of a run that lies outside the members and concerns their archive.
pub struct Archived {
    plan: ArchivePlan,
    pub(crate) store: SimStore,
    pub(crate) audit: Audit,
    pub(crate) history: History,
    standbys: Vec<SimStandby>,
    wishes: Wishes,
    pub(crate) rng: Rng,
}

impl Archived {
    #[must_use]
    pub fn new(plan: ArchivePlan, mutation: Option<Mutation>, mut rng: Rng) -> Self {
        Self {
            store: SimStore::new(mutation, rng.split(1)),
            audit: Audit::default(),
            history: History::default(),
            standbys: (0..plan.standbys).map(SimStandby::new).collect(),
            wishes: Wishes::default(),
            plan,
            rng,
        }
    }
}
