//! The placement of replicas and leaders: moves, rebalancing and repair.
//!
//! | file | holds |
//! |---|---|
//! | `replica_lifecycle` | creates and destroys this member's replicas, and replaces damaged ones |
//! | `mover`, `rebalance` | moves a group to its target replicas; decides which groups may move, and when |
//! | `disk_capacity`, `free_space_guard` | keeps targets within the members' volumes; begins no copy that does not fit |
//! | `leadership_shedding` | a slow member, or one without a lease, hands its leaderships over |
//! | `version_upgrade` | raises the machine version of the whole cluster |
//! | `manual_replica_sync` | replicas that wait for the `sync` action (`ha-sync-mode: manual`) |

mod disk_capacity;
mod free_space_guard;
mod leadership_shedding;
mod manual_replica_sync;
mod mover;
mod rebalance;
pub(crate) mod replica_lifecycle;
mod version_upgrade;

use disk_capacity::Capacity;
use free_space_guard::CopyGuard;
use leadership_shedding::LeadershipShedding;
use manual_replica_sync::ManualSync;
use mover::Mover;
use rebalance::Rebalance;
use replica_lifecycle::Repairs;
use version_upgrade::VersionUpgrade;

#[derive(Default)]
pub(crate) struct Placer {
    mover: Mover,
    copy_guard: CopyGuard,
    capacity: Capacity,
    manual_sync: ManualSync,
    rebalance: Rebalance,
    shedding: LeadershipShedding,
    repairs: Repairs,
    versions: VersionUpgrade,
    /// Whether replicas must be created or destroyed once the metadata are proven fresh.
    creations_deferred: bool,
}
