//! The command and result types for pinning the write-ahead log's files, so that they are not deleted while a backup
//! copies them.
//!
//! Another command releases the files afterwards. A set of pinned files is a *hold*. The driver executes the commands.

use bytes::Bytes;

use crate::peer_protocol::backup_barrier::RaftGroupCut;

/// An order to the member's driver ([`crate::io`]) about a hold. Orders, and batches for the journal, must be carried
/// out in sequence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HoldCommand {
    /// Hold the journal's files as they are once all earlier batches are durable ([`holdfast_journal::Journal::hold`]),
    /// and report [`HoldResult::Held`]. After that, on another thread, write the note
    /// (`holdfast_recovery::journal_file_holds::write_record`), read the files (`holdfast_recovery::journal_file_holds::describe`), and report
    /// [`HoldResult::Described`].
    Make {
        barrier: u64,
        hold: String,
        /// This member's name.
        member: String,
        /// In milliseconds since 1970.
        expires_at_ms: u64,
        places: Vec<RaftGroupCut>,
    },
    /// Store the manifest in a hold, durably.
    Store { barrier: u64, hold: String, manifest: Bytes },
    /// Remove the hold if this barrier made it.
    Release { barrier: u64, hold: String },
}

/// The driver's report on an order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HoldResult {
    /// The files are held.
    Held { barrier: u64 },
    /// The files were read. The part is a [`crate::backup::MemberPart`] as JSON, or the reason why no files are held.
    Described { barrier: u64, part: Result<Bytes, String> },
    /// The manifest is durable, or the reason why it is not.
    Stored { barrier: u64, outcome: Result<(), String> },
}
