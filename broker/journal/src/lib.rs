//! The write-ahead log of one member: all its Raft groups write to it, and it is also the message store.
//!
//! The *prefix* of a group's log ends at the last compacted entry. Entries are *above* the prefix, bodies *below* it. A
//! *body* is the payload of a compacted entry, kept because a queue still holds the message. A record is *live* as long
//! as a start needs it.
//!
//! The log is a sequence of segment files. The caller passes everything that arrived during the last sync to
//! [`Journal::write_many`]. The journal writes it as one batch, with one contiguous write and one `fdatasync`. The
//! returned [`Written`] is the only proof of durability that the rest of the broker uses.
//!
//! ```text
//!  segment file        ┌────────┬─────────┬─────────┬─────────┬───────┬────────┐
//!                      │ header │ batch 7 │ batch 8 │ batch 9 │ (pad) │ footer │   sealed: immutable
//!                      └────────┴─────────┴─────────┴─────────┴───────┴────────┘
//!  batch               ┌──────────────────────────────┬────────┬────────┬────────┬─────┐
//!  (starts on a block) │ header: epoch, sequence,     │ record │ record │ record │ pad │
//!                      │ durable, groups listed, crc  │  crc   │  crc   │  crc   │     │
//!                      └──────────────────────────────┴────────┴────────┴────────┴─────┘
//! ```
//!
//! | folder | holds |
//! |---|---|
//! | `writing` | The path of a commit: one batch, one write, one sync. |
//! | `reading` | Reads payloads and segments. |
//! | `recovery` | Opens the journal after a stop or a crash. |
//! | `maintenance` | Background work, which commits do not wait for: freeing space, checkpoints, scrubbing. |
//! | `format` | The bytes of the journal's files. |
//! | `disk` | The volume that the journal is on. |
//! | `compact_index_collections` | Compact collections of Raft indexes. A journal may have many millions of records. |
//!
//! Invariants, each with the module that keeps it:
//! - A batch starts on a block of its own, so a torn write cannot damage an older batch ([`writer`](Journal)).
//! - A write is synced before the next one starts. So damage in the last batch of the log is a torn write, and damage
//!   in an earlier batch is corruption (`recovery`). When nothing is written for a while, an empty batch becomes the
//!   last one (`durability_marker`).
//! - At a start, the last batch may be in the page cache only. The start writes it again, to a new file if there is
//!   space, and syncs it before it reports anything (`recovery`).
//! - A full segment is never written to again, except for its footer. The footer lists the records, so that a start
//!   need not read them. It also has a checksum of the segment for scrubbing (`footer`, `scrub`).
//! - A body that was moved to another segment stays readable at its old place until the caller uses the new one
//!   (`relocation_reports`).
//! - A segment of relocated bodies is complete and durable before it gets a segment's name (`attach_gc_segment`).
//! - After a failed write or sync the journal refuses everything. It retries nothing (`writer`). A full disk is noticed
//!   before the write begins, and that write can be repeated (`make_room`).
//! - A segment is removed only when no later replay can need a record in it (`accounting`).
//! - Old records in a file that is used again are never taken for new ones, and nobody else reads that file
//!   (`segment_reuse`).
//! - The files of a hold stay readable as they were, even if the journal changes or removes its own (`backup_file_pinning`).

mod compact_index_collections;
mod disk;
pub mod filesystem_conformance;
mod format;
mod maintenance;
mod reading;
mod recovery;
#[cfg(test)]
mod scalability_tests;
mod types;
mod writing;

pub use disk::backup_file_pinning::{HeldFile, HeldView, HeldViewFile, HoldingFileSystem, is_segment};
pub use disk::filesystem::{DiskSpace, FileSystem, RealFileSystem, StoredFile};
pub use disk::space_uses::SpaceUse;
pub use maintenance::background_tasks::{CompletedTask, MaintenanceTask};
pub use reading::reader::{EntryReader, JournalReader, ReadError};
pub use reading::type_erased_reader::AnyReader;
pub use recovery::inspection::{Inspection, InspectionDepth, SegmentReport, inspect, inspect_with_reader};
pub use types::{
    Batch, BatchId, Checkpoint, CheckpointStored, Corruption, Damage, Finding, HardState, Incarnation, JournalConfig,
    JournalError, Location, MaintenanceReport, MovedBody, Moves, Op, RaftGroupKey, Recovered, RecoveredEntry,
    RecoveredGroup, Space, Usage, Written, WrittenRecord,
};
pub use writing::writer::Journal;
