//! The journal's public types: operations, results, configuration and errors.

use bytes::Bytes;
use rustix::io::Errno;
use std::fmt;
use std::io;
use std::ops::RangeInclusive;

/// Distinguishes the incarnations of a group, which all have the group's number (docs/internals/decisions.md, "Identity and
/// incarnation"). Replicas compare incarnations before Raft terms. A replica with a lower counter is outdated. Replicas
/// with equal counters but different nonces refuse each other.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Incarnation {
    /// Grows when the group is created again, or recovered by force.
    pub counter: u32,
    /// Random.
    pub nonce: u64,
}

/// Group 0 holds the metadata.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RaftGroupKey {
    pub group: u64,
    pub incarnation: Incarnation,
}

impl fmt::Display for RaftGroupKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "group {} ({}.{:016x})", self.group, self.incarnation.counter, self.incarnation.nonce)
    }
}

/// Chosen by the caller, and returned in [`Written`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BatchId(pub u64);

/// Operations that become durable together. An empty batch is durable when everything before it is.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Batch {
    pub id: BatchId,
    /// Applied in this order, now and at every replay.
    pub ops: Vec<Op>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Op {
    /// A Raft log entry. It replaces the group's entries from its index on (Raft §5.3). `index` is above the prefix.
    Entry { key: RaftGroupKey, index: u64, term: u64, payload: Bytes },
    /// Replaces the group's hard state (Raft §5.2: term and vote are durable before any reply).
    HardState { key: RaftGroupKey, term: u64, vote: u64, commit: u64 },
    /// The payload of a compacted entry, received with a Raft snapshot. The log does not change. If the log still has
    /// an entry at this index, the body replaces the entry's payload once the entry is compacted.
    Body { key: RaftGroupKey, index: u64, payload: Bytes },
    /// The state of the group's machine at `index`, without message bodies, and the membership at `index`.
    ///
    /// The checkpoint replaces the previous one when the batch is durable. Records that need it (`Compact`, `Reset`)
    /// may be in the same batch. A hard state with a commit index of at least `index` must be in this batch or an
    /// earlier one.
    Checkpoint { key: RaftGroupKey, index: u64, term: u64, conf: Bytes, machine: Bytes },
    /// The same as [`Op::Checkpoint`], but stored in the background, so that no commit waits for it. `index` must not be
    /// below the index of the previous checkpoint.
    ///
    /// The checkpoint is valid once [`MaintenanceReport::checkpoints`] reports its `id`. Operations that need it must not be
    /// written earlier. The journal drops the checkpoint without a report if another checkpoint, a `Reset` or a
    /// `Destroy` of the group comes first.
    BackgroundCheckpoint { key: RaftGroupKey, id: u64, index: u64, term: u64, conf: Bytes, machine: Bytes },
    /// Compacts the log, which then begins after `up_to`. A checkpoint at or above `up_to` must be durable or in this
    /// batch.
    ///
    /// `live` lists the indexes in `above + 1..=up_to` whose payloads are still needed, ascending. All bodies at or
    /// below `above` stay, so that the caller need not list a whole long queue each time. `above` is 0, or at most the
    /// `up_to` of the previous compaction.
    Compact { key: RaftGroupKey, above: u64, up_to: u64, live: Vec<u64> },
    /// Drops bodies that are no longer needed. Unknown indexes are ignored.
    ///
    /// Above the prefix, only bodies of committed entries may be dropped. A restart may find a dropped body again, and
    /// use it instead of the log entry at the same index. Both must therefore be the same entry.
    Dead { key: RaftGroupKey, indexes: Vec<u64> },
    /// A Raft snapshot at `index` was installed. The log is now empty and begins after `index`, which must not be below
    /// its previous beginning.
    ///
    /// Log entries at or below `index` become bodies, unless there is a body at their index already. The `Compact` that
    /// follows says which bodies are live.
    Reset { key: RaftGroupKey, index: u64, term: u64 },
    /// Ends the group's [`Corruption`]. Each missing record ([`Corruption::missing`]) is in this batch or an earlier
    /// one, or is not needed any more.
    Repaired { key: RaftGroupKey },
    /// Removes the group with everything that was written under this key.
    Destroy { key: RaftGroupKey },
    /// The caller uses the new locations of all bodies up to this [`Moves::id`]. The old segments may now be removed.
    /// Not stored.
    MovesTaken { id: u64 },
    /// Requests the checkpoint that a start would find for the group after this batch. [`MaintenanceReport::read_back`] returns it
    /// later. Not stored.
    ReadBack { key: RaftGroupKey },
    /// Allows the journal to use the files of dead segments again, until it is closed. Segments then have a format that
    /// builds before machine version 9 refuse. Not stored.
    ReuseSegments,
    /// Replaces the member's identity. Ends [`Recovered::forgetful`].
    Identity(Bytes),
}

impl Op {
    /// `None` for operations that are not about one group.
    pub fn key(&self) -> Option<RaftGroupKey> {
        match self {
            Op::Entry { key, .. }
            | Op::HardState { key, .. }
            | Op::Body { key, .. }
            | Op::Checkpoint { key, .. }
            | Op::BackgroundCheckpoint { key, .. }
            | Op::Compact { key, .. }
            | Op::Dead { key, .. }
            | Op::Reset { key, .. }
            | Op::Repaired { key }
            | Op::ReadBack { key }
            | Op::Destroy { key } => Some(*key),
            Op::Identity(_) | Op::MovesTaken { .. } | Op::ReuseSegments => None,
        }
    }
}

/// Where a payload is on this member's disk. Never part of replicated state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Location {
    /// Number of the segment file.
    pub segment: u32,
    /// Bytes from the start of the file to the record's header.
    pub offset: u32,
    /// Size of the payload in bytes.
    pub len: u32,
}

/// Proof that a batch is durable.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Written {
    pub batch: BatchId,
    /// The number of the journal's write that made it durable. These numbers only grow, also across restarts.
    pub sequence: u64,
    /// The `Entry` and `Body` operations of the batch, in order.
    pub records: Vec<WrittenRecord>,
    /// The checkpoints of the batch, with their indexes.
    pub checkpoints: Vec<(RaftGroupKey, u64)>,
}

/// Results of background work, and findings; see [`crate::Journal::maintenance_report`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MaintenanceReport {
    /// Set after a start, and whenever the free space has changed notably.
    pub space: Option<Space>,
    /// Comes with `space`: the garbage that the journal will free if it runs short of space.
    pub collectable_bytes: u64,
    /// Bodies that were moved durably. Answer with [`Op::MovesTaken`] when the new locations are in use.
    pub moves: Option<Moves>,
    /// Groups whose log entries keep mostly unneeded segments on disk. Each group should take a checkpoint and compact
    /// its log now. Groups that still keep such a segment are listed again when another segment is full. Groups
    /// that have begun to keep one since are also listed when the journal becomes idle.
    ///
    /// On a nearly full disk, every group whose log reaches into a full segment is listed, and again after a while.
    pub pinning: Vec<RaftGroupKey>,
    /// Payloads that are needed but unreadable. The replica must stop serving, as after a start that found
    /// [`Corruption`].
    pub damaged: Vec<Damage>,
    /// Groups whose checkpoint is damaged. They should take a new one while their state is in memory.
    pub lost_checkpoints: Vec<RaftGroupKey>,
    /// Checkpoints of [`Op::BackgroundCheckpoint`] that are now valid, or for which there was no space.
    pub checkpoints: Vec<CheckpointStored>,
    /// The checkpoints that [`Op::ReadBack`] requested. `None` means that a start would find no valid checkpoint.
    pub read_back: Vec<(RaftGroupKey, Option<Checkpoint>)>,
    pub findings: Vec<Finding>,
}

/// What the segments hold; see [`crate::Journal::usage`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// Log entries and bodies that are still needed, with their headers. An estimate.
    pub live_bytes: u64,
    /// The rest of the segments: dead records, and also padding, headers and footers.
    pub reclaimable_bytes: u64,
    /// Bodies that were moved to another segment since the journal was opened.
    pub relocated_bytes: u64,
}

/// The outcome of an [`Op::BackgroundCheckpoint`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CheckpointStored {
    pub key: RaftGroupKey,
    pub id: u64,
    /// False if the disk was full. The previous checkpoint stays valid.
    pub stored: bool,
}

/// Bodies that were moved to another segment, so that the old one can be removed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Moves {
    /// Grows with each report.
    pub id: u64,
    pub bodies: Vec<MovedBody>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MovedBody {
    pub key: RaftGroupKey,
    pub index: u64,
    /// The previous location. If the caller knows another location, the body was replaced meanwhile, and the move does
    /// not apply.
    pub from: Location,
    pub to: Location,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Damage {
    pub key: RaftGroupKey,
    pub index: u64,
    /// The file and position, for log messages.
    pub why: String,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Space {
    /// Size of the file system.
    pub total_bytes: u64,
    /// Available to this process, without the reserve. Includes the files that wait to be used again.
    pub free_bytes: u64,
    /// [`JournalConfig::low_space_bytes`].
    pub limit_bytes: u64,
    /// [`JournalConfig::reserve_bytes`], or 0 while the reserve is used up.
    pub reserve_bytes: u64,
    /// [`JournalConfig::reserve_bytes`].
    pub full_reserve_bytes: u64,
    /// What is left in the open segment and in the next one, whose files have their space already.
    pub unwritten_bytes: u64,
    /// Less than [`JournalConfig::low_space_bytes`] is free, or the reserve is used up. `low` becomes false only a
    /// quarter above the threshold, so that it does not flap. While the journal frees space, it may borrow up
    /// to two segments or half of the threshold, whichever is less.
    ///
    /// While `low` is true, publishers must be blocked, on this member and for all groups that need this member for a
    /// majority. Elections, acknowledgements, purges, deletes and log-ins continue.
    pub low: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WrittenRecord {
    pub key: RaftGroupKey,
    pub index: u64,
    /// 0 for a body.
    pub term: u64,
    pub body: bool,
    pub location: Location,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HardState {
    pub term: u64,
    /// The member that got this member's vote in `term`; 0 for none.
    pub vote: u64,
    pub commit: u64,
}

/// The state of a group's machine at an index.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Checkpoint {
    pub index: u64,
    pub term: u64,
    /// The membership at `index`, as encoded by the replica.
    pub conf: Bytes,
    pub machine: Bytes,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecoveredEntry {
    pub index: u64,
    pub term: u64,
    pub location: Location,
}

/// What the disk has of a group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecoveredGroup {
    pub key: RaftGroupKey,
    /// `commit` is at least the checkpoint's index, since only committed state is checkpointed.
    pub hard_state: Option<HardState>,
    pub checkpoint: Option<Checkpoint>,
    /// The log begins after this index.
    pub compacted: u64,
    /// Ascending, without gaps other than those in `corruption`.
    pub entries: Vec<RecoveredEntry>,
    /// Bodies below the prefix, ascending by index. Some may not be needed any more.
    pub bodies: Vec<(u64, Location)>,
    /// If set, this replica must neither campaign, vote nor acknowledge (docs/internals/decisions.md, "A torn tail is not
    /// corruption").
    pub corruption: Option<Corruption>,
}

/// What a damaged disk has lost of a group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Corruption {
    /// Indexes of unreadable entries or bodies.
    pub missing: Vec<RangeInclusive<u64>>,
    /// The latest term and vote may be lost. Only tests set this; the journal sets `unknown` instead.
    pub hard_state: bool,
    /// The checkpoint is missing or damaged.
    pub checkpoint: bool,
    /// Other records of this group may be lost too, because a batch header is unreadable or a segment is missing.
    pub unknown: bool,
    /// The cause, for log messages.
    pub why: String,
}

/// Something about the disk that the people who run the cluster may want to know.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// The file, or the group.
    pub file: String,
    pub what: String,
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.file, self.what)
    }
}

/// What was on disk when the journal was opened. All of it is durable.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recovered {
    /// The latest [`Op::Identity`]; `None` on an empty disk.
    pub identity: Option<Bytes>,
    /// The number of the last write that was found; see [`Written::sequence`].
    pub sequence: u64,
    /// Ascending by key.
    pub groups: Vec<RecoveredGroup>,
    /// Records were lost that may have belonged to any group. `groups` may even lack a group that was on this disk,
    /// with its votes and acknowledgements.
    ///
    /// If there is an identity, every start reports this again, with all groups damaged, until an [`Op::Identity`] is
    /// durable. The caller writes the identity after it has recorded the loss.
    pub forgetful: bool,
    pub findings: Vec<Finding>,
}

#[derive(Clone, Copy, Debug)]
pub struct JournalConfig {
    /// Reserved size of a segment. A larger batch gets a larger segment.
    pub segment_bytes: u64,
    /// Batches begin at multiples of this number, a power of two. It must be at least as large as the disk's atomic
    /// write: 4096 is right for any disk and page cache.
    pub block_bytes: u32,
    /// Random at each start. Each new segment gets a number derived from it, its `epoch`, which each of its records
    /// contains. A record with another number is left over from an older file.
    pub nonce: u64,
    /// [`Space::low`] is set if less is free; 0 for never.
    pub low_space_bytes: u64,
    /// Size of the reserve for a full disk, one or two segments; 0 for none.
    pub reserve_bytes: u64,
    /// Checkpoints up to this size are stored in the log instead of a file. They are also kept in memory, and written
    /// again when their segment is removed.
    pub small_checkpoint_bytes: usize,
}

impl Default for JournalConfig {
    fn default() -> Self {
        Self {
            segment_bytes: 64 << 20,
            block_bytes: 4096,
            nonce: 0,
            low_space_bytes: 0,
            reserve_bytes: 0,
            small_checkpoint_bytes: 1024,
        }
    }
}

/// Errors are final and end the process, except [`JournalError::BatchTooLarge`] and those for which
/// [`crate::Journal::may_retry`] is true.
#[derive(Debug, thiserror::Error)]
pub enum JournalError {
    #[error("no space left for {operation} of {file}")]
    NoSpace { operation: &'static str, file: String },
    #[error("{operation} of {file} failed: {source}")]
    Io { operation: &'static str, file: String, source: io::Error },
    #[error("an earlier write failed, so nothing more is written until the process is restarted")]
    Poisoned,
    #[error("a batch of {bytes} bytes is over the limit of {limit}")]
    BatchTooLarge { bytes: u64, limit: u64 },
    #[error("both copies of the identity are damaged; it is unknown which member this disk belongs to")]
    IdentityDamaged,
    /// A member with an identity had a log. Without it the member would forget votes and confirmed messages.
    #[error("the identity of a member is there, but no segment of its log is, or only damaged ones")]
    LogMissing,
    /// The disk may be able to read the file later.
    #[error(
        "the disk could not read {file}; nothing was changed, and the data may become readable again (a part of the log that \
         several starts in a row cannot read counts as lost)"
    )]
    Unreadable { file: String },
    #[error("{file} has format version {version}, this program knows {known}")]
    UnknownVersion { file: String, version: u16, known: u16 },
}

impl JournalError {
    pub(crate) fn io(operation: &'static str, file: &str, source: io::Error) -> Self {
        let is_full = matches!(source.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded);
        // If space is lacking, the journal frees some and tries again. Nothing may be tried again after a failed sync,
        // so a failed sync never counts as lack of space (docs/internals/decisions.md, "Nothing is retried after a failed sync").
        if is_full && operation != "sync" {
            return Self::NoSpace { operation, file: file.to_owned() };
        }
        Self::Io { operation, file: file.to_owned(), source }
    }

    /// Whether this process or machine has too many open files. Such an error says nothing about the disk.
    pub fn lacks_descriptors(&self) -> bool {
        let Self::Io { source, .. } = self else { return false };
        matches!(Errno::from_io_error(source), Some(Errno::MFILE | Errno::NFILE))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Regression: a network volume reported an exceeded quota only at a sync. The journal took this for a full disk,
    /// and kept writing to its old segment. The next start took the half-created segment for the newest one, and
    /// dropped confirmed messages.
    #[test]
    fn a_sync_over_quota_is_a_failed_sync_not_a_full_disk() {
        let of = |operation| JournalError::io(operation, "a file", io::ErrorKind::QuotaExceeded.into());
        assert!(matches!(of("write"), JournalError::NoSpace { .. }));
        assert!(matches!(of("sync"), JournalError::Io { .. }));
    }
}
