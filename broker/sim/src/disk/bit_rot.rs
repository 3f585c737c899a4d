//! Injects bit flips and unreadable sectors into the disk of a running process.

use super::{SECTOR_BYTES, SimDisk};
use crate::rng::Rng;

impl SimDisk {
    /// Flips a bit of a record, or makes a sector unreadable. Returns false, and changes nothing, if the record is in
    /// the last synced write. After a restart, a flipped bit there looks like a write that a power failure interrupted.
    /// The member would drop the records of that write, and no replica could notice.
    pub fn rot(&self, segment: u32, offset: u32, len: u32, rng: &mut Rng) -> bool {
        let mut state = self.lock();
        let state = &mut *state;
        let Some(inode) = state.names.get(&format!("segment-{segment:010}.log")) else { return false };
        let Some(file) = state.inodes.get_mut(inode) else { return false };
        let (start, end) = (offset as usize, offset as usize + len as usize);
        let sectors = start / SECTOR_BYTES..end.div_ceil(SECTOR_BYTES);
        if (sectors.end * SECTOR_BYTES) as u64 > file.last_synced || end > file.durable.len() {
            return false;
        }
        if rng.chance(20) {
            file.unreadable.insert(sectors.start + rng.index(sectors.len()), ());
            return true;
        }
        let at = rng.range(start as u64, end as u64) as usize;
        file.durable[at] ^= 1 << rng.index(8);
        file.bytes[at] = file.durable[at];
        true
    }
}
