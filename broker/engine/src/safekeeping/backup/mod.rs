//! Backups that are consistent over the whole cluster (docs/decisions.md, "A barrier without a write").
//!
//! | module | holds |
//! |---|---|
//! | `attempt` | one attempt at a cut: which members to ask, and when the places are valid |
//! | `coordinator` | runs a barrier from the request to the answer: attempts, the members' files, the manifest |
//! | `sealing` | a member's part: makes a hold of the files that the cut needs |
//! | `files`, `manifest` | the files of a hold, what they contain, and how a copy is checked |
//! | `message` | the messages between members about a barrier |
//!
//! The cut is one place in the log of each group: the leader's commit index after the gate was closed. The gate
//! ([`crate::cluster::gate`]) is closed on all members together, and holds back confirms, deliveries and all other
//! effects. No entry marks the place, which saves a write in every group.
//!
//! The result is consistent for two reasons. Everything that was confirmed before the gate was closed is in the backup.
//! No effect of a later entry is sent before all groups have their places. Clients can react only to effects, so their
//! reactions come after the places of all groups.

mod attempt;
mod coordinator;
pub mod files;
mod manifest;
mod message;
mod sealing;

use bytes::Bytes;

pub(crate) use coordinator::Coordination;
pub use coordinator::{BarrierRequest, is_hold_name};
pub use manifest::{
    FORMAT, FileEntry, GroupEntry, IncompleteGroup, Manifest, MemberEntry, MemberPart, MissingGroup, PlaceEntry,
    QueueEntry, StateEntry, Totals,
};
pub use message::Place;
#[cfg(test)]
pub(crate) use message::samples;
pub(crate) use message::{BarrierMessage, Led};
pub(crate) use sealing::Sealing;

#[derive(Default)]
pub(crate) struct Backup {
    /// The barrier that this member coordinates.
    coordination: Option<Coordination>,
    /// The cuts whose files this member holds or is about to hold, at most one for each coordinator.
    sealings: Vec<Sealing>,
}

/// The result of a barrier, for the admin API.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BarrierReport {
    /// Sorted by group.
    pub places: Vec<Place>,
    /// SHA-256 of the manifest's file, which is in the hold of every member that it lists.
    pub manifest_sha256: String,
    pub manifest: Manifest,
}

/// An order to the member's driver ([`crate::seam`]) about a hold. Orders, and batches for the journal, must be carried
/// out in sequence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HoldOrder {
    /// Hold the journal's files as they are once all earlier batches are durable ([`holdfast_journal::Journal::hold`]),
    /// and report [`HoldNews::Held`]. After that, on another thread, write the note ([`files::set_note`]), read the
    /// files ([`files::describe`]), and report [`HoldNews::Described`].
    Make {
        barrier: u64,
        hold: String,
        /// This member's name.
        member: String,
        /// In milliseconds since 1970.
        expires_at_ms: u64,
        places: Vec<Place>,
    },
    /// Store the manifest in a hold, durably.
    Store { barrier: u64, hold: String, manifest: Bytes },
    /// Remove the hold if this barrier made it.
    Release { barrier: u64, hold: String },
}

/// The driver's report on an order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HoldNews {
    /// The files are held.
    Held { barrier: u64 },
    /// The files were read. The part is a [`MemberPart`] as JSON, or the reason why no files are held.
    Described { barrier: u64, part: Result<Bytes, String> },
    /// The manifest is durable, or the reason why it is not.
    Stored { barrier: u64, outcome: Result<(), String> },
}
