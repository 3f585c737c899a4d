//! The placement of replicas and leaders: moves, rebalancing and repair.
//!
//! | file | holds |
//! |---|---|
//! | `replicas` | creates and destroys this member's replicas, and replaces damaged ones |
//! | `mover`, `rebalance` | moves a group to its target replicas; decides which groups may move, and when |
//! | `shedding` | a slow member hands its leaderships over |
//! | `versions` | raises the machine version of the whole cluster |
//! | `synchronising` | replicas that wait for the `sync` action (`ha-sync-mode: manual`) |

mod mover;
mod rebalance;
pub(crate) mod replicas;
mod shedding;
mod synchronising;
mod versions;

use mover::Mover;
use rebalance::Rebalance;
use replicas::Repairs;
use shedding::Shedding;
use synchronising::Synchronising;
use versions::Versions;

#[derive(Default)]
pub(crate) struct Placer {
    mover: Mover,
    synchronising: Synchronising,
    rebalance: Rebalance,
    shedding: Shedding,
    repairs: Repairs,
    versions: Versions,
    /// Whether replicas must be created or destroyed once the metadata are proven fresh.
    births_deferred: bool,
}
