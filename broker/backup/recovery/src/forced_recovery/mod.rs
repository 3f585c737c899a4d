//! Forced recovery, which restarts a cluster from its surviving disks after a majority of its disks is permanently
//! lost.
//!
//! See docs/internals/decisions.md, "Identity and incarnation".
//!
//! | module | holds |
//! |---|---|
//! | `disk_inventory` | reads what one stopped member's disk has of each group |
//! | `plan` | decides from all inventories which copy each group continues from, and what would be lost |
//! | `replica_selection`, `plan_error` | chooses one group's copy; why there is no plan |
//! | `data_loss_on_resume` | finds what was confirmed since a recovery was interrupted, and would be lost by finishing it |
//! | `rebuild_journal` | carries out one disk's part of the plan: writes a new journal beside the old one |
//!
//! The cluster is always recovered as a whole, because nothing is served without a majority of group 0. The recovery
//! begins a new epoch of the cluster, and a new incarnation of every group. Each group starts with one voter: the
//! member with the best copy, which is the one that would win an election. All other replicas are copied again from it.
//! Disks that the plan does not name, or names as stale, do not belong to the new epoch.
//!
//! # Which losses can be ruled out
//!
//! The best copy has everything that any remaining voter helped to confirm (Raft's election argument). Nothing is
//! missing if no message could be confirmed without one of the remaining voters. Half of the voters are enough for
//! this, for example one of two. With fewer, the lost voters may have confirmed more among themselves. Each membership
//! that may have been in force must be checked.
//!
//! # How two incarnations could both confirm, and what prevents it
//!
//! 1. *The "lost" members still run somewhere*, have a majority of the old incarnation, and confirm messages. The
//!    survivors cannot see that. The plan names the absent members, and the person who applies it asserts that they are
//!    off. A stale member stops as soon as it meets a member of the new epoch (`cluster/membership/forced_recovery_fencing.rs`).
//!    `minClusterEpoch` in its configuration stops it even earlier. The Kubernetes operator sets this value before it
//!    lets volumes come back.
//! 2. *The same cluster is recovered twice*, from different disks and to the same epoch. Each recovery has its own
//!    random nonce, so the members of the two refuse each other. A person must decide which one continues.
//! 3. *A copy of a recovered directory runs beside its original.* Both have the same UUID, and refuse each other.
//! 4. *A recovery was interrupted*, so that some directories are still of the old epoch. Members of the new epoch
//!    refuse them, as in 1. Applying the same plan again finishes the recovery. If that would lose messages that old
//!    members have confirmed meanwhile, the plan is refused. A new one, with another hash, names this loss, and a
//!    person must approve it.
//! 5. *A vote or acknowledgement of the old incarnation counts in the new one.* Envelopes carry the incarnation, and
//!    the new journal has no records of an old one. New replicas also have later generations than initial replicas.
//! 6. *Old metadata give a new group, queue or member the number of a lost one.* New numbers begin above the highest
//!    number on any disk, and old replicas have another incarnation.
//! 7. *The old journal comes back under the new identity*, or the reverse. This cannot happen, because both are in one
//!    directory, which is exchanged as a whole.

mod data_loss_on_resume;
mod disk_inventory;
mod plan;
mod plan_error;
mod rebuild_journal;
mod replica_selection;

pub use data_loss_on_resume::has_rejoined;
pub use disk_inventory::{
    CopyInventory, DiskInventory, InventoryError, MetadataInventory, PlacedGroup, Replica, take_inventory,
};
pub use holdfast_manifests::forced_recovery_types::{GroupIncarnation, Outcome, Position, QueueInventory};
pub use plan::{DiskPart, FoundCopy, GroupPlan, Plan, Role, name_of, plan};
pub use plan_error::PlanError;
pub use rebuild_journal::{RebuildError, rebuild};
