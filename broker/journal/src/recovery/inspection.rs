//! Inspects the journal of a stopped member without changing its files.

use crate::disk::filesystem::FileSystem;
use crate::reading::reader::JournalReader;
use crate::recovery::Recovery;
use crate::types::{Finding, JournalError, RecoveredGroup};
use bytes::Bytes;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InspectionDepth {
    /// Read what a start reads: only the footer of a sealed segment, and all of a segment without a valid footer.
    AsAtStart,
    /// Read every segment and footer completely.
    EveryByte,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Inspection {
    /// The member's identity; none on a blank disk.
    pub identity: Option<Bytes>,
    /// Ascending by number.
    pub segments: Vec<SegmentReport>,
    /// Ascending by key. `corruption` says what a group has lost.
    pub groups: Vec<RecoveredGroup>,
    /// Damage, and unusual but harmless findings.
    pub findings: Vec<Finding>,
    /// Durable data is unreadable.
    pub is_damaged: bool,
    /// Records were lost that may have belonged to any group. `groups` may even lack a group that was on this disk.
    pub forgetful: bool,
}

/// A segment that belongs to the log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SegmentReport {
    pub file: String,
    pub number: u32,
    /// The last segment, to which the member was writing.
    pub is_open: bool,
    /// Whether the segment has a footer. A full segment without one gets it after the next start.
    pub has_footer: bool,
    /// Without reserved space.
    pub size_bytes: u64,
    /// Numbers of the first and the last batch.
    pub batches: (u64, u64),
    /// Log entries that their group has not compacted yet.
    pub live_entries: u64,
    /// Payloads of compacted entries that are kept because a queue still holds their messages.
    pub live_bodies: u64,
    /// Approximate size of these entries and bodies.
    pub live_bytes: u64,
}

/// Reads the directory of a journal. The caller must hold the lock of the data directory, so that nobody writes there.
/// Returns an error only if a start would fail too.
pub fn inspect<F: FileSystem>(fs: &F, depth: InspectionDepth) -> Result<Inspection, JournalError> {
    Recovery::dry_run(fs, depth).map(|(found, _)| found)
}

/// As [`inspect`], but also returns a reader for the payloads.
pub fn inspect_with_reader<F: FileSystem>(
    fs: &F,
    depth: InspectionDepth,
) -> Result<(Inspection, JournalReader<F>), JournalError> {
    Recovery::dry_run(fs, depth)
}
