//! Takes backups that are consistent across the whole cluster.
//!
//! See docs/internals/decisions.md, "A barrier without a write".
//!
//! | module | holds |
//! |---|---|
//! | `attempt` | one attempt at a cut: which members to ask, and when the places are valid |
//! | `coordinator` | runs a barrier from the request to the answer: attempts, the members' files, the manifest |
//! | `idle_leaders` | proves the leaders of idle groups by the terms of their replicas |
//! | `pin_journal_files` | a member's part: makes a hold of the files that the cut needs |
//!
//! The cut is one place in the log of each group: the leader's commit index after the effect barrier was closed. The
//! effect barrier (`crate::cluster::backup_effect_barrier`) is closed on all members together, and holds back confirms,
//! deliveries and all other effects. No entry marks the place, which saves a write in every group.
//!
//! The result is consistent for two reasons. Everything that was confirmed before the effect barrier was closed is in
//! the backup. No effect of a later entry is sent before all groups have their places. Clients can react only to
//! effects, so their reactions come after the places of all groups.

mod attempt;
mod coordinator;
mod idle_leaders;
mod pin_journal_files;

pub use crate::api::backup_barrier::{BarrierReport, BarrierRequest};
pub use crate::io::backup_pin_types::{HoldCommand, HoldResult};
pub use crate::peer_protocol::backup_barrier::RaftGroupCut;
pub(crate) use coordinator::Coordination;
pub use coordinator::is_hold_name;
pub use holdfast_manifests::manifest::{
    FORMAT, FileEntry, GroupEntry, IncompleteGroup, Manifest, MemberEntry, MemberPart, MissingRaftGroup, PlaceEntry,
    QueueEntry, StateEntry, StreamEntry, Totals,
};
pub(crate) use pin_journal_files::Sealing;

#[derive(Default)]
pub(crate) struct Backup {
    /// The barrier that this member coordinates.
    coordination: Option<Coordination>,
    /// The cuts whose files this member holds or is about to hold, at most one for each coordinator.
    sealings: Vec<Sealing>,
}
