//! The placement of replicas and leaders: moves, rebalancing and repair.
//!
//! | file | holds |
//! |---|---|
//! | `replicas` | creates and destroys this member's replicas, and replaces damaged ones |
//! | `mover`, `rebalance` | moves a group to its target replicas; decides which groups may move, and when |
//! | `capacity`, `copy_guard` | keeps targets within the members' volumes; begins no copy that does not fit |
//! | `shedding` | a slow member hands its leaderships over |
//! | `versions` | raises the machine version of the whole cluster |
//! | `synchronising` | replicas that wait for the `sync` action (`ha-sync-mode: manual`) |

mod capacity;
mod copy_guard;
mod mover;
mod rebalance;
pub(crate) mod replicas;
mod shedding;
mod synchronising;
mod versions;

use capacity::Capacity;
use copy_guard::CopyGuard;
use mover::Mover;
use rebalance::Rebalance;
use replicas::Repairs;
use shedding::Shedding;
use synchronising::Synchronising;
use versions::Versions;

#[derive(Default)]
pub(crate) struct Placer {
    mover: Mover,
    copy_guard: CopyGuard,
    capacity: Capacity,
    synchronising: Synchronising,
    rebalance: Rebalance,
    shedding: Shedding,
    repairs: Repairs,
    versions: Versions,
    /// Whether replicas must be created or destroyed once the metadata are proven fresh.
    births_deferred: bool,
}
