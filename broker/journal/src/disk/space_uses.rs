//! Decides who may use the last space of a volume. Everything that writes to it is a row of one table.
//!
//! See docs/internals/decisions.md, "A full disk".

use crate::types::Space;

/// Work that takes disk space, in the order in which it has to stop. Acknowledgements, purges, deletions and elections
/// are not listed, because they never stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SpaceUse {
    /// Keeping the files of dead segments, to use them again.
    SpareFiles,
    /// A copy of a replica that has run out of space before, or that can wait.
    DeferrableCopy,
    /// Logs that wait for an archive whose object storage is slow or unavailable.
    StalledArchive,
    /// Repacking without a shortage, which must not raise the alarm.
    Repacking,
    /// Logs that wait for an archive that works.
    ArchiveBacklog,
    /// Publishing after an alarm. This is where the alarm ends.
    ResumedPublishing,
    /// During an alarm, the message with which a connection becomes blocked.
    FirstMessage,
    /// During an alarm, a dead letter or delayed message for a queue that has a backlog.
    MoveToBacklog,
    /// Any message while there is no alarm, which comes first unless much is under way at once. Also a definition with
    /// much content, such as a session with a long will.
    Message,
    /// Repacking, packing and compaction that are to end an alarm.
    UrgentRepacking,
    /// The log entries and Raft snapshots that a replica has missed.
    CatchUp,
    /// A pass of garbage collection.
    GarbageCollection,
    /// During an alarm, a dead letter or delayed message for a queue whose consumers keep up.
    MoveToConsumer,
    /// The same, and compaction, once there is no other space. Garbage collection must keep pace with it.
    SlowMove,
    /// A new queue, exchange, binding or session.
    Definition,
    /// A log entry with anything above, which was admitted when there was more space.
    Entry,
}

/// What a use leaves for those after it.
#[derive(Clone, Copy)]
enum Floor {
    /// This many eighths of the alarm's limit stay free on the volume.
    Free { limit_eighths: u64 },
    /// The journal can still write this much, if it also uses its reserve and the rest of its segments.
    Writable { limit_eighths: u64, reserve_quarters: u64 },
}

/// A large limit is no reason to stop messages on their way to a consumer.
const MAX_KEPT_FROM_CONSUMERS: u64 = 64 << 20;
/// A write is small if it takes at most this part of the alarm's limit.
const SMALL_PART: u64 = 64;

impl SpaceUse {
    fn floor(self) -> Floor {
        use Floor::{Free, Writable};
        match self {
            Self::SpareFiles | Self::DeferrableCopy | Self::StalledArchive => Free { limit_eighths: 16 },
            Self::Repacking => Free { limit_eighths: 12 },
            Self::ArchiveBacklog | Self::ResumedPublishing => Free { limit_eighths: 10 },
            Self::FirstMessage => Writable { limit_eighths: 8, reserve_quarters: 4 },
            Self::MoveToBacklog => Free { limit_eighths: 6 },
            Self::Message => Writable { limit_eighths: 5, reserve_quarters: 4 },
            Self::UrgentRepacking => Writable { limit_eighths: 4, reserve_quarters: 4 },
            Self::CatchUp | Self::GarbageCollection => Free { limit_eighths: 4 },
            Self::MoveToConsumer => Free { limit_eighths: 2 },
            Self::SlowMove | Self::Definition => Writable { limit_eighths: 0, reserve_quarters: 2 },
            Self::Entry => Writable { limit_eighths: 0, reserve_quarters: 1 },
        }
    }

    /// The part of the alarm's limit that this use leaves.
    pub fn kept_bytes(self, limit_bytes: u64) -> u64 {
        let (Floor::Free { limit_eighths } | Floor::Writable { limit_eighths, .. }) = self.floor();
        let kept = u64::try_from(u128::from(limit_bytes) * u128::from(limit_eighths) / 8).unwrap_or(u64::MAX);
        if self == Self::MoveToConsumer { kept.min(MAX_KEPT_FROM_CONSUMERS) } else { kept }
    }
}

impl Space {
    /// All that the journal can still write.
    pub fn writable_bytes(&self) -> u64 {
        self.free_bytes.saturating_add(self.unwritten_bytes).saturating_add(self.reserve_bytes)
    }

    /// What this use may still take. Unlimited if the file system does not tell its size.
    pub fn spare_bytes(&self, by: SpaceUse) -> u64 {
        let kept = by.kept_bytes(self.limit_bytes);
        match by.floor() {
            _ if self.total_bytes == 0 => u64::MAX,
            Floor::Free { .. } => self.free_bytes.saturating_sub(kept),
            Floor::Writable { reserve_quarters, .. } => {
                let kept = kept.saturating_add(self.full_reserve_bytes / 4 * reserve_quarters);
                self.writable_bytes().saturating_sub(kept)
            }
        }
    }

    /// Whether a write is too small to do harm during an alarm. The caller must check that it fits.
    pub fn is_small(&self, bytes: u64) -> bool {
        bytes <= self.limit_bytes / SMALL_PART
    }

    /// How much larger the volume must be to end its alarm, with a reserve and a new segment.
    pub fn missing_bytes(&self) -> u64 {
        let for_journal = self.full_reserve_bytes.saturating_sub(self.reserve_bytes) + self.full_reserve_bytes / 2;
        let needed = SpaceUse::ResumedPublishing.kept_bytes(self.limit_bytes).saturating_add(for_journal);
        needed.saturating_sub(self.free_bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::SpaceUse::*;
    use super::*;

    const MIB: u64 = 1 << 20;

    /// With the default segments of 64 MiB.
    fn space(free_mib: u64, reserve_mib: u64) -> Space {
        Space {
            total_bytes: 10 << 30,
            free_bytes: free_mib * MIB,
            limit_bytes: 256 * MIB,
            reserve_bytes: reserve_mib * MIB,
            full_reserve_bytes: 128 * MIB,
            unwritten_bytes: 0,
            low: free_mib < 256,
        }
    }

    #[test]
    fn each_use_stops_at_its_floor() {
        let table = [
            (StalledArchive, 512),
            (Repacking, 384),
            (ArchiveBacklog, 320),
            (FirstMessage, 256),
            (MoveToBacklog, 192),
            (Message, 160),
            (UrgentRepacking, 128),
            (CatchUp, 128),
            (GarbageCollection, 128),
            (MoveToConsumer, 64),
        ];
        for (by, free_mib) in table {
            assert_eq!([0, 1].map(|more| space(free_mib + more, 128).spare_bytes(by)), [0, MIB], "{by:?}");
        }
    }

    #[test]
    fn only_the_last_uses_get_a_part_of_the_reserve() {
        for space in [space(0, 128), space(128, 0)] {
            let spare_mib = [FirstMessage, Message, SlowMove, Definition, Entry].map(|by| space.spare_bytes(by) / MIB);
            assert_eq!(spare_mib, [0, 0, 64, 64, 96]);
        }
    }

    #[test]
    fn a_limit_of_zero_still_keeps_the_reserve_from_publishers() {
        assert_eq!(Space { limit_bytes: 0, ..space(100, 0) }.spare_bytes(FirstMessage), 0);
    }

    #[test]
    fn the_missing_bytes_end_the_alarm_and_replace_the_reserve() {
        assert_eq!([space(200, 128), space(0, 0)].map(|it| it.missing_bytes() / MIB), [184, 512]);
    }
}
