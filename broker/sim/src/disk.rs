//! A simulated disk, with crashes and injected I/O errors.
//!
//! File contents and directory entries survive a crash if they were synced. Each unsynced sector may be kept or lost.

mod backup_hard_links;
mod bit_rot;
mod offline_corruption;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use holdfast_journal::{DiskSpace, FileSystem, StoredFile};

use crate::rng::Rng;
use backup_hard_links::directory_of;
pub use offline_corruption::Damage;

/// The unit that a disk writes whole.
const SECTOR_BYTES: usize = 512;

#[derive(Clone, Debug, Default)]
struct Inode {
    /// The contents of the page cache, which readers see.
    bytes: Vec<u8>,
    /// The contents of the disk itself, which survive a power loss.
    durable: Vec<u8>,
    /// Sectors written since the last sync.
    dirty: BTreeMap<usize, ()>,
    /// After a failed sync, clean sectors in the page cache may differ from those on the disk.
    is_cache_ahead: bool,
    /// Offset of the last write.
    last_write: u64,
    /// Offset of the last synced write.
    last_synced: u64,
    /// Sectors that give EIO.
    unreadable: BTreeMap<usize, ()>,
    /// See [`SimDisk::damage_inode`].
    is_damaged: bool,
}

#[derive(Clone, Debug)]
enum NameChange {
    Set { name: String, inode: u64 },
    Remove { name: String },
    Rename { from: String, to: String },
}

#[derive(Clone, Debug, Default)]
struct State {
    inodes: BTreeMap<u64, Inode>,
    names: BTreeMap<String, u64>,
    durable_names: BTreeMap<String, u64>,
    pending: Vec<NameChange>,
    next_inode: u64,
    /// The process dies in the middle of a write or sync: each one fails from now on.
    dying: bool,
    /// The number of calls that succeed before the disk dies; `None` for no limit.
    calls_left: Option<u64>,
    syncs: u64,
    written_bytes: u64,
    /// Syncs of the log succeed and do nothing.
    skips_syncs: bool,
    /// The number of syncs that succeed before one fails.
    fails_sync: Option<u64>,
    /// The bytes that all files together may take; `None` for no limit.
    capacity: Option<u64>,
    /// The limit is a quota, which the reported free space does not show.
    hides_capacity: bool,
    /// A planted bug: a sync that failed is called again, which succeeds.
    retries_syncs: bool,
    /// The number of reads that will fail.
    failing_reads: u64,
    /// Some cached reads find nothing, as if they had to wait for the disk. The number of reads so far, in
    /// `cold_reads`, decides which reads these are.
    is_cold: bool,
    cold_reads: u64,
    holds: BTreeSet<String>,
    /// A planted bug: a file with several names counts as private.
    hides_links: bool,
    /// The number of files that have become a segment for the second time.
    reused: u64,
}

/// One member's directory, or the directory of one of its holds. Clones are the same directory.
#[derive(Clone, Debug, Default)]
pub struct SimDisk {
    state: Arc<Mutex<State>>,
    /// The prefix of all names in this directory: empty, or a hold's name.
    directory: String,
}

#[derive(Debug)]
pub struct SimFile {
    disk: SimDisk,
    inode: u64,
}

impl SimDisk {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// `fdatasync` calls so far.
    #[must_use]
    pub fn syncs(&self) -> u64 {
        self.lock().syncs
    }

    /// Bytes written so far, without the zeros that prepare a new segment.
    #[must_use]
    pub fn written_bytes(&self) -> u64 {
        self.lock().written_bytes
    }

    /// Makes the next sync of a file fail (EIO). As on Linux, its unwritten pages then count as clean.
    pub fn fail_next_sync(&self) {
        self.fail_sync_after(0);
    }

    /// As [`Self::fail_next_sync`], but `others` syncs succeed first.
    pub fn fail_sync_after(&self, others: u64) {
        self.lock().fails_sync = Some(others);
    }

    /// Limits the bytes that all files together may take. Larger writes and new files fail (ENOSPC).
    pub fn set_capacity(&self, bytes: Option<u64>) {
        let mut state = self.lock();
        (state.capacity, state.hides_capacity) = (bytes, false);
    }

    /// As [`Self::set_capacity`], but with a quota (EDQUOT), which the reported free space does not show.
    pub fn set_quota(&self, bytes: Option<u64>) {
        let mut state = self.lock();
        (state.capacity, state.hides_capacity) = (bytes, true);
    }

    #[must_use]
    pub fn used_bytes(&self) -> u64 {
        self.lock().used_bytes()
    }

    /// Plants a bug: the caller repeats a failed sync.
    pub fn retry_syncs(&self) {
        self.lock().retries_syncs = true;
    }

    /// Plants a bug: the journal does not see that a hold links to a file.
    pub fn hide_links(&self) {
        self.lock().hides_links = true;
    }

    /// How often the file of a dead segment was used again.
    #[must_use]
    pub fn reused_segments(&self) -> u64 {
        self.lock().reused
    }

    /// Makes the next `count` reads fail (EIO).
    pub fn fail_reads(&self, count: u64) {
        self.lock().failing_reads = count;
    }

    /// Sets whether `read_cached` returns `None` for some reads, as if their data were no longer in the page cache.
    pub fn set_cold(&self, is_cold: bool) {
        self.lock().is_cold = is_cold;
    }

    #[must_use]
    pub fn capacity(&self) -> Option<u64> {
        self.lock().capacity
    }

    /// Plants a bug, or removes it: syncs of the log succeed without doing anything.
    pub fn skip_syncs(&self, skip: bool) {
        self.lock().skips_syncs = skip;
    }

    /// Makes all writes and syncs fail after `calls` more calls. The disk then looks as if the process was killed
    /// there.
    pub fn die_after(&self, calls: u64) {
        self.lock().calls_left = Some(calls);
    }

    /// Another disk with the present contents, like a volume snapshot.
    #[must_use]
    pub fn copy(&self) -> Self {
        let copy = Self { state: Arc::new(Mutex::new(self.lock().clone())), directory: self.directory.clone() };
        copy.process_crash();
        copy
    }

    /// Ends the process but not the machine. The page cache survives, so nothing is lost.
    pub fn process_crash(&self) {
        let mut state = self.lock();
        state.restart();
        state.forget_unnamed();
    }

    /// Cuts the power. `rng` decides for each unsynced sector and each unsynced name whether it survives.
    pub fn power_loss(&self, rng: &mut Rng) {
        let mut state = self.lock();
        state.restart();
        let kept_percent = rng.range(0, 101);
        for inode in state.inodes.values_mut() {
            inode.tear(rng, kept_percent);
        }
        let pending = std::mem::take(&mut state.pending);
        let mut names = state.durable_names.clone();
        for change in pending {
            if rng.chance(kept_percent) {
                apply(&mut names, &change);
            }
        }
        state.durable_names.clone_from(&names);
        state.names = names;
        state.forget_unnamed();
    }
}

impl Inode {
    fn tear(&mut self, rng: &mut Rng, kept_percent: u64) {
        let is_cache_ahead = std::mem::take(&mut self.is_cache_ahead);
        if !is_cache_ahead && self.dirty.is_empty() && self.bytes.len() == self.durable.len() {
            return;
        }
        let dirty = std::mem::take(&mut self.dirty);
        for sector in dirty.into_keys() {
            if rng.chance(kept_percent) {
                self.persist(sector);
            }
        }
        self.bytes.clone_from(&self.durable);
    }

    fn persist(&mut self, sector: usize) {
        let start = sector * SECTOR_BYTES;
        let end = (start + SECTOR_BYTES).min(self.bytes.len());
        if start >= end {
            return;
        }
        if self.durable.len() < end {
            resize(&mut self.durable, end);
        }
        self.durable[start..end].copy_from_slice(&self.bytes[start..end]);
    }

    fn sync(&mut self) {
        self.last_synced = self.last_write;
        let dirty = std::mem::take(&mut self.dirty);
        for sector in dirty.into_keys() {
            self.persist(sector);
        }
        resize(&mut self.durable, self.bytes.len());
    }

    fn mark(&mut self, start: usize, end: usize) {
        for sector in start / SECTOR_BYTES..end.div_ceil(SECTOR_BYTES) {
            self.dirty.insert(sector, ());
        }
    }
}

/// Cuts the bytes or appends zeros. In a test build, `Vec::resize` writes one byte at a time.
fn resize(bytes: &mut Vec<u8>, len: usize) {
    bytes.truncate(len);
    bytes.extend_from_slice(&vec![0; len - bytes.len()]);
}

fn apply(names: &mut BTreeMap<String, u64>, change: &NameChange) {
    match change {
        NameChange::Set { name, inode } => {
            names.insert(name.clone(), *inode);
        }
        NameChange::Remove { name } => {
            names.remove(name);
        }
        NameChange::Rename { from, to } => {
            if let Some(inode) = names.remove(from) {
                names.insert(to.clone(), inode);
            }
        }
    }
}

impl State {
    /// Resets the faults that end when a process restarts.
    fn restart(&mut self) {
        self.dying = false;
        self.fails_sync = None;
        self.retries_syncs = false;
        self.failing_reads = 0;
        self.calls_left = None;
    }

    /// Drops the files without a name, which disappear when no process has them open.
    fn forget_unnamed(&mut self) {
        let pending = self.pending.iter().filter_map(|change| match change {
            NameChange::Set { inode, .. } => Some(*inode),
            _ => None,
        });
        let named = self.names.values().chain(self.durable_names.values()).copied();
        let named: BTreeSet<u64> = named.chain(pending).collect();
        self.inodes.retain(|inode, _| named.contains(inode));
    }

    fn spend(&mut self) -> io::Result<()> {
        match &mut self.calls_left {
            Some(0) => self.dying = true,
            Some(left) => *left -= 1,
            None => {}
        }
        if self.dying { Err(io::Error::other("the process was killed here")) } else { Ok(()) }
    }

    fn used_bytes(&self) -> u64 {
        let named: BTreeSet<&u64> = self.names.values().collect();
        named.into_iter().filter_map(|inode| self.inodes.get(inode)).map(|inode| inode.bytes.len() as u64).sum()
    }

    fn ensure_space(&self, bytes: usize) -> io::Result<()> {
        match self.capacity {
            Some(capacity) if bytes > 0 && self.used_bytes() + bytes as u64 > capacity => {
                let is_quota = self.hides_capacity;
                Err(if is_quota { io::ErrorKind::QuotaExceeded } else { io::ErrorKind::StorageFull }.into())
            }
            _ => Ok(()),
        }
    }

    fn change(&mut self, change: NameChange) {
        apply(&mut self.names, &change);
        self.pending.push(change);
    }

    fn find(&self, name: &str) -> io::Result<u64> {
        let inode = *self.names.get(name).ok_or_else(|| io::Error::from(io::ErrorKind::NotFound))?;
        match self.inodes.get(&inode).is_some_and(|inode| inode.is_damaged) {
            true => Err(io::Error::from_raw_os_error(offline_corruption::EUCLEAN)),
            false => Ok(inode),
        }
    }

    fn inode(&mut self, number: u64) -> io::Result<&mut Inode> {
        self.inodes.get_mut(&number).ok_or_else(|| io::Error::from(io::ErrorKind::NotFound))
    }
}

impl FileSystem for SimDisk {
    type File = SimFile;

    fn create(&self, name: &str, size_bytes: u64) -> io::Result<SimFile> {
        let name = &self.path(name);
        let mut state = self.lock();
        state.spend()?;
        if state.names.contains_key(name) {
            return Err(io::Error::from(io::ErrorKind::AlreadyExists));
        }
        // Even an empty file needs some space, for its name.
        state.ensure_space(size_bytes.max(1) as usize)?;
        state.next_inode += 1;
        let inode = state.next_inode;
        state.inodes.insert(inode, Inode { bytes: vec![0; size_bytes as usize], ..Inode::default() });
        state.change(NameChange::Set { name: name.to_owned(), inode });
        Ok(SimFile { disk: self.clone(), inode })
    }

    fn open(&self, name: &str) -> io::Result<SimFile> {
        let inode = self.lock().find(&self.path(name))?;
        Ok(SimFile { disk: self.clone(), inode })
    }

    fn open_direct(&self, name: &str) -> Option<SimFile> {
        self.open(name).ok()
    }

    fn list(&self) -> io::Result<Vec<String>> {
        let state = self.lock();
        let here = state.names.keys().filter(|name| directory_of(name) == self.directory);
        Ok(here.map(|name| name[self.directory.len()..].to_owned()).collect())
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        let name = &self.path(name);
        let mut state = self.lock();
        state.spend()?;
        state.find(name)?;
        state.change(NameChange::Remove { name: name.to_owned() });
        Ok(())
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let (from, to) = (&self.path(from), &self.path(to));
        let mut state = self.lock();
        state.spend()?;
        state.find(from)?;
        state.reused += u64::from(from.starts_with("spare"));
        state.change(NameChange::Rename { from: from.to_owned(), to: to.to_owned() });
        Ok(())
    }

    fn sync_dir(&self) -> io::Result<()> {
        let mut state = self.lock();
        state.spend()?;
        let is_here = |change: &NameChange| change.is_in(&self.directory);
        let (pending, others): (Vec<_>, Vec<_>) = std::mem::take(&mut state.pending).into_iter().partition(is_here);
        state.pending = others;
        for change in &pending {
            apply(&mut state.durable_names, change);
        }
        Ok(())
    }

    fn space(&self) -> io::Result<DiskSpace> {
        let state = self.lock();
        let shown = state.capacity.filter(|_| !state.hides_capacity);
        let total_bytes = shown.unwrap_or(1 << 40);
        let used_bytes = if shown.is_some() { state.used_bytes() } else { 0 };
        Ok(DiskSpace { total_bytes, free_bytes: total_bytes.saturating_sub(used_bytes) })
    }
}

impl StoredFile for SimFile {
    fn write_at(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        let mut state = self.disk.lock();
        let dies_here = state.calls_left == Some(0) && !state.dying;
        let spent = state.spend();
        // A process that dies during this write has written only a part.
        let data = if dies_here { &data[..data.len() / 2] } else { data };
        if spent.is_err() && !dies_here {
            return spent;
        }
        let (start, end) = (offset as usize, offset as usize + data.len());
        let grows_by = end.saturating_sub(state.inode(self.inode)?.bytes.len());
        state.ensure_space(grows_by)?;
        state.written_bytes += data.len() as u64;
        let inode = state.inode(self.inode)?;
        inode.last_write = offset;
        if inode.bytes.len() < end {
            resize(&mut inode.bytes, end);
        }
        inode.bytes[start..end].copy_from_slice(data);
        inode.mark(start, end);
        spent
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        let mut state = self.disk.lock();
        if state.failing_reads > 0 {
            state.failing_reads -= 1;
            return Err(io::Error::other("the disk could not read"));
        }
        let inode = state.inode(self.inode)?;
        let start = (offset as usize).min(inode.bytes.len());
        let end = (start + buffer.len()).min(inode.bytes.len());
        if inode.unreadable.range(start / SECTOR_BYTES..end.div_ceil(SECTOR_BYTES)).next().is_some() {
            return Err(io::Error::other("the disk could not read"));
        }
        buffer[..end - start].copy_from_slice(&inode.bytes[start..end]);
        Ok(end - start)
    }

    fn read_cached(&self, offset: u64, buffer: &mut [u8]) -> io::Result<Option<usize>> {
        let mut state = self.disk.lock();
        state.cold_reads += u64::from(state.is_cold);
        let misses = state.is_cold && (state.cold_reads / 3).is_multiple_of(3);
        drop(state);
        if misses { Ok(None) } else { self.read_at(offset, buffer).map(Some) }
    }

    /// Does nothing, because a new file already reads as zero bytes here. The simulated disk is not faster for blocks
    /// that were written before.
    fn write_zeros(&self, _offset: u64, _size_bytes: usize) -> io::Result<()> {
        Ok(())
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.disk.lock().inode(self.inode)?.bytes.len() as u64)
    }

    fn is_linked(&self) -> bool {
        !self.is_private()
    }

    fn is_private(&self) -> bool {
        let state = self.disk.lock();
        state.hides_links || state.names.values().filter(|inode| **inode == self.inode).count() == 1
    }

    fn set_len(&self, size_bytes: u64) -> io::Result<()> {
        let mut state = self.disk.lock();
        state.spend()?;
        let grows_by = (size_bytes as usize).saturating_sub(state.inode(self.inode)?.bytes.len());
        state.ensure_space(grows_by)?;
        let inode = state.inode(self.inode)?;
        let (old, new) = (inode.bytes.len(), size_bytes as usize);
        resize(&mut inode.bytes, new);
        inode.mark(old.min(new), old.max(new));
        // If the file grows again, its new end is in other blocks, which can be read.
        inode.unreadable.retain(|sector, ()| *sector < new.div_ceil(SECTOR_BYTES));
        Ok(())
    }

    fn sync_data(&self) -> io::Result<()> {
        let mut state = self.disk.lock();
        state.spend()?;
        state.syncs += 1;
        let left = state.fails_sync;
        state.fails_sync = left.and_then(|left| left.checked_sub(1));
        if left == Some(0) {
            let inode = state.inode(self.inode)?;
            inode.dirty.clear();
            inode.is_cache_ahead = true;
            if state.retries_syncs {
                return Ok(());
            }
            return Err(io::Error::other("the disk could not write"));
        }
        let is_log = state.names.iter().any(|(name, inode)| *inode == self.inode && name.starts_with("segment"));
        if state.skips_syncs && is_log {
            return Ok(());
        }
        state.inode(self.inode)?.sync();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn synced_bytes_and_names_survive_a_power_loss() {
        for seed in 0..200 {
            let disk = SimDisk::default();
            let file = disk.create("a", 0).unwrap();
            file.write_at(0, b"kept").unwrap();
            file.sync_data().unwrap();
            disk.sync_dir().unwrap();
            file.write_at(600, &[7; 600]).unwrap();
            disk.create("b", 0).unwrap();
            disk.power_loss(&mut Rng::new(seed));
            let mut bytes = [0; 4];
            assert_eq!(disk.open("a").unwrap().read_at(0, &mut bytes).unwrap(), 4);
            assert_eq!(&bytes, b"kept");
        }
    }

    #[test]
    fn a_power_loss_may_keep_later_sectors_without_earlier_ones() {
        let torn_out_of_order = (0..200).any(|seed| {
            let disk = SimDisk::default();
            let file = disk.create("a", 0).unwrap();
            file.write_at(0, &[1; 4 * SECTOR_BYTES]).unwrap();
            disk.sync_dir().unwrap();
            disk.power_loss(&mut Rng::new(seed));
            let mut bytes = [0; 4 * SECTOR_BYTES];
            let count = disk.open("a").unwrap().read_at(0, &mut bytes).unwrap();
            count > SECTOR_BYTES && bytes[0] == 0
        });
        assert!(torn_out_of_order);
    }

    #[test]
    fn a_killed_process_loses_nothing_that_it_wrote() {
        let disk = SimDisk::default();
        disk.create("a", 0).unwrap().write_at(0, b"cached").unwrap();
        disk.process_crash();
        assert_eq!(disk.open("a").unwrap().len().unwrap(), 6);
    }
}
