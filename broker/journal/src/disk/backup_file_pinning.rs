//! Pins the journal's files with hard links, so that a backup can copy them even if the journal removes them meanwhile.
//!
//! A *hold* has hard links to all files that make up the journal at one moment. A [`HeldView`] shows the files as they
//! were then.
//!
//! Nothing needs to be copied for a hold. Segments are only appended to, and checkpoints and identities are replaced by
//! new files. A segment that was in a hold is never used again. So a backup can copy the files slowly while the
//! journal is in use.

use crate::disk::filesystem::{DiskSpace, FileSystem, StoredFile};
use crate::disk::member_identity;
use crate::format::checkpoint::checkpoint_name;
use crate::format::segment::segment_name;
use crate::types::JournalError;
use crate::writing::writer::Journal;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

/// A file system with holds: directories with hard links to files.
pub trait HoldingFileSystem: FileSystem {
    /// Ascending.
    fn holds(&self) -> io::Result<Vec<String>>;
    /// Creates an empty hold, durably. Fails if the name is taken.
    fn make_hold(&self, hold: &str) -> io::Result<Self>;
    fn open_hold(&self, hold: &str) -> io::Result<Self>;
    /// Links the file `name` into `hold` under the same name. Durable after `sync_dir` of the hold.
    fn link(&self, name: &str, hold: &Self) -> io::Result<()>;
    /// Removes a hold with its links, if it exists.
    fn remove_hold(&self, hold: &str) -> io::Result<()>;
}

/// A held file, and how much of it belongs to the hold.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct HeldFile {
    pub name: String,
    /// Bytes from its start that belong to the hold. They never change.
    pub length: u64,
    /// Size of the file when the hold was made, including reserved space.
    pub file_bytes: u64,
}

/// Whether the held file of this name is a segment. Of the held files, only these keep their content and their name.
#[must_use]
pub fn is_segment(name: &str) -> bool {
    crate::format::segment::segment_number(name).is_some()
}

impl<F: FileSystem> Journal<F> {
    /// Whether a hold keeps the segment's file.
    pub(crate) fn is_held(&self, number: u32) -> bool {
        self.open_segment(number).is_some_and(|segment| segment.file.is_linked())
    }
}

impl<F: HoldingFileSystem> Journal<F> {
    /// Makes a hold with all files of the journal, as they are durable now. A start on the hold recovers the same as a
    /// start on the present files. Takes as long as syncing a directory.
    ///
    /// After an error the journal is unchanged, and there is no hold.
    pub fn hold(&self, hold: &str) -> Result<(F, Vec<HeldFile>), JournalError> {
        if self.is_poisoned() {
            return Err(JournalError::Poisoned);
        }
        let fs = self.file_system();
        let directory = fs.make_hold(hold).map_err(|error| JournalError::io("make the hold", hold, error))?;
        // A reader of the hold may keep its files open even after the hold was removed.
        self.scheduler.reuse.exclude_up_to(self.active_number());
        let held = self.link_all(&directory);
        if held.is_err() {
            // The first error is more useful than an error of this removal.
            let _ = fs.remove_hold(hold);
        }
        held.map(|files| (directory, files))
    }

    fn link_all(&self, hold: &F) -> Result<Vec<HeldFile>, JournalError> {
        let fs = self.file_system();
        let mut lengths: BTreeMap<String, u64> =
            self.older().keys().map(|number| (segment_name(*number), self.segment_bytes_of(*number))).collect();
        lengths.insert(segment_name(self.active_number()), self.active_bytes());
        // Background work may be removing outdated checkpoints, so only valid ones are linked.
        let checkpoints = self.accounting().marks().filter_map(|(key, mark)| checkpoint_name(key, mark));
        for name in checkpoints.chain(member_identity::COPIES.map(str::to_owned)) {
            match fs.open(&name).and_then(|file| file.len()) {
                Ok(length) => drop(lengths.insert(name, length)),
                // There is no identity until a member has joined a cluster.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => return Err(JournalError::io("open", &name, error)),
            }
        }
        let mut held = Vec::with_capacity(lengths.len());
        for (name, length) in lengths {
            fs.link(&name, hold).map_err(|error| JournalError::io("hold", &name, error))?;
            let file = hold.open(&name).and_then(|file| file.len());
            let file_bytes = file.map_err(|error| JournalError::io("open", &name, error))?.max(length);
            held.push(HeldFile { name, length, file_bytes });
        }
        hold.sync_dir().map_err(|error| JournalError::io("sync", "the hold", error))?;
        Ok(held)
    }
}

/// The files of a hold, or of a copy of it, as they were when the hold was made. Later appends and other files are
/// hidden. Read-only.
#[derive(Clone, Debug)]
pub struct HeldView<F: FileSystem> {
    fs: F,
    files: Arc<BTreeMap<String, HeldFile>>,
}

impl<F: FileSystem> HeldView<F> {
    pub fn new(fs: F, files: impl IntoIterator<Item = HeldFile>) -> Self {
        let files = files.into_iter().map(|file| (file.name.clone(), file)).collect();
        Self { fs, files: Arc::new(files) }
    }
}

pub struct HeldViewFile<T> {
    file: T,
    length: u64,
    file_bytes: u64,
}

fn read_only<T>() -> io::Result<T> {
    Err(io::Error::new(io::ErrorKind::ReadOnlyFilesystem, "held files are never changed"))
}

impl<F: FileSystem> FileSystem for HeldView<F> {
    type File = HeldViewFile<F::File>;

    fn create(&self, _name: &str, _size_bytes: u64) -> io::Result<Self::File> {
        read_only()
    }

    fn open(&self, name: &str) -> io::Result<Self::File> {
        let held = self.files.get(name).ok_or(io::ErrorKind::NotFound)?;
        Ok(HeldViewFile { file: self.fs.open(name)?, length: held.length, file_bytes: held.file_bytes })
    }

    fn list(&self) -> io::Result<Vec<String>> {
        Ok(self.files.keys().cloned().collect())
    }

    fn remove(&self, _name: &str) -> io::Result<()> {
        read_only()
    }

    fn rename(&self, _from: &str, _to: &str) -> io::Result<()> {
        read_only()
    }

    fn sync_dir(&self) -> io::Result<()> {
        Ok(())
    }

    fn space(&self) -> io::Result<DiskSpace> {
        Ok(DiskSpace::default())
    }
}

impl<T: StoredFile> StoredFile for HeldViewFile<T> {
    fn write_at(&self, _offset: u64, _data: &[u8]) -> io::Result<()> {
        read_only()
    }

    /// Bytes after the held length read as zeros. This hides later batches, and the old records of a reused file.
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        let wanted = (buffer.len() as u64).min(self.file_bytes.saturating_sub(offset)) as usize;
        let counting = (wanted as u64).min(self.length.saturating_sub(offset)) as usize;
        let found = self.file.read_at(offset, &mut buffer[..counting])?;
        buffer[found..wanted].fill(0);
        Ok(wanted)
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.file_bytes)
    }

    fn set_len(&self, _size_bytes: u64) -> io::Result<()> {
        read_only()
    }

    fn sync_data(&self) -> io::Result<()> {
        Ok(())
    }
}
