//! Corrupts a simulated disk while its machine is off.

use holdfast_journal::{Journal, JournalConfig, JournalError, Recovered};

use super::{Inode, SECTOR_BYTES, SimDisk};
use crate::rng::Rng;

/// The number of segments that are not sealed: the one that is written to, and its prepared successor.
const OPEN_SEGMENTS: usize = 2;

/// The error code that Linux returns when a checksum or a check of the file system fails.
pub(super) const EUCLEAN: i32 = 117;

/// Maximum number of attempts to start. After some failed starts, an unreadable file counts as lost, and the member
/// continues without it. If the member needs that file, all attempts fail.
const STARTS: usize = 20;

/// Damage to the disk of a machine that is off.
///
/// The last synced write of the log stays intact. Without it, the disk would look as if it had never received that
/// write, and no replica could notice. Unreadable blocks may be anywhere, because the disk reports them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Damage {
    /// One bit of a segment is flipped.
    SegmentBit,
    /// One sector of a segment has its previous contents: a write was lost.
    StaleSector,
    /// One sector of a segment holds data that was meant for another sector.
    MisdirectedSector,
    /// A sealed segment is shorter.
    TruncatedSegment,
    /// A sealed segment is gone.
    MissingSegment,
    /// One bit of a checkpoint is flipped.
    CheckpointBit,
    /// One bit is flipped in one copy of the identity.
    IdentityBit,
    /// One bit is flipped in each of the two copies of the identity.
    IdentityBits,
    /// A sector of a segment cannot be read (EIO). If the segment has no footer, nothing after that sector can be read.
    UnreadableSector,
}

impl Damage {
    pub const ALL: [Self; 9] = [
        Self::SegmentBit,
        Self::StaleSector,
        Self::MisdirectedSector,
        Self::TruncatedSegment,
        Self::MissingSegment,
        Self::CheckpointBit,
        Self::IdentityBit,
        Self::IdentityBits,
        Self::UnreadableSector,
    ];
}

impl SimDisk {
    /// Damages the disk of a machine that is off. Returns a description, or `None` if the disk has nothing that can be
    /// damaged in this way.
    pub fn damage(&self, damage: Damage, rng: &mut Rng) -> Option<String> {
        let mut state = self.lock();
        let state = &mut *state;
        let with = |prefix: &str| -> Vec<(String, u64)> {
            let names = state.names.iter().filter(|(name, _)| name.starts_with(prefix));
            names.map(|(name, inode)| (name.clone(), *inode)).collect()
        };
        let segments = with("segment");
        let mut victims = match damage {
            Damage::CheckpointBit => with("checkpoint"),
            Damage::IdentityBit | Damage::IdentityBits => with("identity"),
            _ => segments.clone(),
        };
        if matches!(damage, Damage::TruncatedSegment | Damage::MissingSegment) {
            victims.truncate(victims.len().saturating_sub(OPEN_SEGMENTS));
        }
        if damage == Damage::IdentityBits {
            for (_, inode) in &victims {
                state.inodes.get_mut(inode)?.flip_bit(rng, u64::MAX)?;
            }
            return (!victims.is_empty()).then(|| format!("{damage:?}"));
        }
        let (name, inode) = victims.get(rng.index(victims.len()))?.clone();
        if damage == Damage::MissingSegment {
            state.names.remove(&name);
            state.durable_names.remove(&name);
            return Some(format!("{damage:?} {name}"));
        }
        let is_open = segments.iter().rev().take(OPEN_SEGMENTS).any(|(open, _)| *open == name);
        let file = state.inodes.get_mut(&inode)?;
        let cannot_be_read = damage == Damage::UnreadableSector;
        let limit = if is_open && !cannot_be_read { file.last_synced } else { u64::MAX };
        let at = file.damage(damage, limit, rng)?;
        if is_open && cannot_be_read {
            file.make_unreadable(at);
        }
        Some(format!("{damage:?} {name} at byte {at}"))
    }

    /// Makes the file unreadable (EIO) from byte `from` on.
    pub fn make_unreadable(&self, name: &str, from: u64) {
        let mut state = self.lock();
        let Some(inode) = state.names.get(name).copied() else { return };
        if let Some(file) = state.inodes.get_mut(&inode) {
            file.make_unreadable(from as usize);
        }
    }

    /// Damages the file's inode: the file cannot be opened, removed or renamed.
    pub fn damage_inode(&self, name: &str) {
        let mut state = self.lock();
        let Some(inode) = state.names.get(&self.path(name)).copied() else { return };
        if let Some(file) = state.inodes.get_mut(&inode) {
            file.is_damaged = true;
        }
    }

    /// Opens the journal as a restarted process does. If the disk cannot read, tries again, up to `STARTS` times.
    ///
    /// # Errors
    /// The error of the last attempt.
    pub fn open_journal(&self, config: JournalConfig) -> Result<(Journal<Self>, Recovered), JournalError> {
        let mut opened = Journal::open(self.clone(), config);
        for _ in 1..STARTS {
            if !matches!(opened, Err(JournalError::Unreadable { .. })) {
                break;
            }
            opened = Journal::open(self.clone(), config);
        }
        opened
    }

    /// Makes the whole file readable again.
    pub fn make_readable(&self, name: &str) {
        let mut state = self.lock();
        let Some(inode) = state.names.get(name).copied() else { return };
        if let Some(file) = state.inodes.get_mut(&inode) {
            file.unreadable.clear();
        }
    }
}

impl Inode {
    /// Flips a bit below `limit`, in the page cache and on the disk.
    fn flip_bit(&mut self, rng: &mut Rng, limit: u64) -> Option<usize> {
        let end = self.used_bytes().min(usize::try_from(limit).unwrap_or(usize::MAX));
        let at = (end > 0).then(|| rng.index(end))?;
        self.durable[at] ^= 1 << rng.index(8);
        self.bytes[at] = self.durable[at];
        Some(at)
    }

    fn make_unreadable(&mut self, from: usize) {
        let sectors = from / SECTOR_BYTES..self.bytes.len().div_ceil(SECTOR_BYTES);
        self.unreadable.extend(sectors.map(|sector| (sector, ())));
    }

    /// The number of bytes up to the last one that is not zero. The space behind it is only reserved.
    fn used_bytes(&self) -> usize {
        self.durable.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1)
    }

    /// Damages the file within its first `limit` bytes. Returns the position.
    fn damage(&mut self, damage: Damage, limit: u64, rng: &mut Rng) -> Option<usize> {
        let end = self.used_bytes().min(usize::try_from(limit).unwrap_or(usize::MAX));
        let sectors = end / SECTOR_BYTES;
        let sector = (sectors > 0).then(|| rng.index(sectors));
        let at = match damage {
            Damage::StaleSector => {
                let at = sector? * SECTOR_BYTES;
                self.durable[at..at + SECTOR_BYTES].fill(0);
                at
            }
            Damage::MisdirectedSector => {
                let (from, at) = (rng.index(sectors) * SECTOR_BYTES, sector? * SECTOR_BYTES);
                self.durable.copy_within(from..from + SECTOR_BYTES, at);
                at
            }
            Damage::TruncatedSegment => {
                let at = sector? * SECTOR_BYTES;
                self.durable.truncate(at);
                at
            }
            Damage::UnreadableSector => {
                self.unreadable.insert(sector?, ());
                sector? * SECTOR_BYTES
            }
            _ => return self.flip_bit(rng, limit),
        };
        self.bytes.clone_from(&self.durable);
        Some(at)
    }
}
