//! The file system interface of the journal, and its implementation on the operating system's files.

use crate::disk::backup_file_pinning::HoldingFileSystem;
use rustix::fs::{self, FallocateFlags, FlockOperation, SeekFrom};
use rustix::io::Errno;
use std::fs::{File, OpenOptions};
use std::io::{self, IoSlice};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// One directory of files.
///
/// Durability is as on a real disk, and `filesystem_conformance` checks it.
/// Written bytes are durable after `sync_data` of their
/// file. Created, renamed and removed names are durable after `sync_dir`. Until then a crash may keep any part of these
/// changes, in any order.
///
/// Names have no slash and at most 100 bytes.
pub trait FileSystem: Clone + Send + Sync + 'static {
    type File: StoredFile;

    /// Creates a file of `size_bytes` zero bytes, with its space reserved. Fails if the name is taken.
    fn create(&self, name: &str, size_bytes: u64) -> io::Result<Self::File>;
    /// Creates a file that only occupies space until it is removed. Its contents are never read. Fails if the name is
    /// taken.
    fn reserve(&self, name: &str, size_bytes: u64) -> io::Result<()> {
        self.create(name, size_bytes).map(drop)
    }
    /// Whether the file exists and occupies the space that [`FileSystem::reserve`] gave it.
    fn is_reserved(&self, name: &str, size_bytes: u64) -> bool {
        self.open(name).and_then(|file| file.len()).is_ok_and(|len| len == size_bytes)
    }
    /// Opens an existing file for reading and writing.
    fn open(&self, name: &str) -> io::Result<Self::File>;
    /// Opens an existing file for writes that bypass the page cache. Their address, offset and length must be multiples
    /// of 4096. They need `sync_data` like other writes. Returns `None` if the file system gains nothing from them.
    fn open_direct(&self, _name: &str) -> Option<Self::File> {
        None
    }
    /// Ascending.
    fn list(&self) -> io::Result<Vec<String>>;
    fn remove(&self, name: &str) -> io::Result<()>;
    /// Replaces `to` if it exists.
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;
    /// Makes created, renamed and removed names durable.
    fn sync_dir(&self) -> io::Result<()>;
    fn space(&self) -> io::Result<DiskSpace>;
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskSpace {
    pub total_bytes: u64,
    /// Bytes that this process can still use.
    pub free_bytes: u64,
}

/// If the file system cannot reserve space for a new file, the file is written in pieces of this size.
const PIECE_BYTES: usize = 1 << 20;

/// See [`FileSystem::open_direct`].
pub(crate) const DIRECT_ALIGNMENT: usize = 4096;

/// The directory that has a subdirectory for each hold.
const HOLDS: &str = "holds";

/// An open file. It stays readable after its name is removed.
pub trait StoredFile: Send + Sync + 'static {
    fn write_at(&self, offset: u64, data: &[u8]) -> io::Result<()>;
    /// Writes the parts one behind the other.
    fn write_parts_at(&self, offset: u64, parts: &[&[u8]]) -> io::Result<()> {
        self.write_at(offset, &parts.concat())
    }
    /// Fills `buffer` from `offset`. Returns less than its length only at the end of the file.
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize>;
    /// The same as [`StoredFile::read_at`], but appends `len` bytes to `buffer`, which saves zeroing them.
    /// After an error, `buffer` is unchanged.
    fn read_appending(&self, offset: u64, len: usize, buffer: &mut Vec<u8>) -> io::Result<usize> {
        let start = buffer.len();
        buffer.resize(start + len, 0);
        let read = self.read_at(offset, &mut buffer[start..]);
        buffer.truncate(start + read.as_ref().map_or(0, |count| *count));
        read
    }
    /// The same as [`StoredFile::read_at`], but returns `None` instead of waiting for the disk. An implementation may
    /// wait nevertheless if it cannot tell whether the data is in memory.
    fn read_cached(&self, offset: u64, buffer: &mut [u8]) -> io::Result<Option<usize>> {
        self.read_at(offset, buffer).map(Some)
    }
    /// Announces that these bytes will be read soon, so that the disk can read ahead. A `len` of 0 means all the rest.
    fn will_be_read(&self, _offset: u64, _len: u64) {}
    fn len(&self) -> io::Result<u64>;
    fn is_empty(&self) -> io::Result<bool> {
        Ok(self.len()? == 0)
    }
    /// Whether the file is known to have no second name, and not to be open for an inspection
    /// ([`RealFileSystem::to_read`]).
    fn is_private(&self) -> bool {
        false
    }
    /// Whether the file is known to have a second name, as in a hold. Removing one name then frees no space.
    fn is_linked(&self) -> bool {
        false
    }
    /// Truncates the file, or extends it with zero bytes.
    fn set_len(&self, size_bytes: u64) -> io::Result<()>;
    /// Writes zero bytes over a part of a new file that was not written yet, and syncs them. Later syncs of this part
    /// are then faster. May do nothing if the file system gains no speed from it.
    fn write_zeros(&self, offset: u64, size_bytes: usize) -> io::Result<()> {
        self.write_at(offset, &vec![0; size_bytes])?;
        self.sync_data()
    }
    /// Makes the bytes, and the length needed to read them, durable. After an error, all bytes written since the last
    /// success are in doubt, even if a later call succeeds.
    fn sync_data(&self) -> io::Result<()>;
}

/// A directory of the operating system's file system.
#[derive(Clone, Debug)]
pub struct RealFileSystem {
    root: Arc<PathBuf>,
    only_reads: bool,
}

impl RealFileSystem {
    /// Creates the directory and its parents if needed.
    pub fn new(root: &Path) -> io::Result<Self> {
        std::fs::create_dir_all(root)?;
        Ok(Self::at(root.to_owned()))
    }

    /// Opens an existing directory that is only read. A running journal does not reuse the files that are open here.
    pub fn to_read(root: &Path) -> io::Result<Self> {
        match std::fs::metadata(root)?.is_dir() {
            true => Ok(Self { only_reads: true, ..Self::at(root.to_owned()) }),
            false => Err(io::ErrorKind::NotADirectory.into()),
        }
    }

    fn at(root: PathBuf) -> Self {
        Self { root: Arc::new(root), only_reads: false }
    }

    /// Creates a file, and removes it again if `reserve_space` fails.
    fn create_with(&self, name: &str, reserve_space: impl FnOnce(&File) -> io::Result<()>) -> io::Result<File> {
        let path = self.path_to_change(name)?;
        let file = OpenOptions::new().read(true).write(true).create_new(true).open(&path)?;
        if let Err(error) = reserve_space(&file) {
            let _ = std::fs::remove_file(&path);
            return Err(error);
        }
        Ok(file)
    }

    /// Returns the path of a file that is about to be changed. Fails if the directory was opened read-only.
    fn path_to_change(&self, name: &str) -> io::Result<PathBuf> {
        match self.only_reads {
            true => Err(io::Error::new(io::ErrorKind::ReadOnlyFilesystem, "this directory was opened read-only")),
            false => Ok(self.root.join(name)),
        }
    }
}

/// Asks the file system to reserve space for a new file. Returns false if it cannot, like NFS and CephFS.
fn allocate(file: &File, size_bytes: u64) -> io::Result<bool> {
    if size_bytes == 0 {
        return Ok(true);
    }
    match fs::fallocate(file, FallocateFlags::empty(), 0, size_bytes) {
        Ok(()) => Ok(true),
        Err(error) if holdfast_os::UNSUPPORTED.contains(&error) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

/// Whether the file occupies blocks for all of its bytes. Some file systems, such as ZFS, claim to reserve space but do
/// not.
fn takes_space(file: &File, size_bytes: u64) -> io::Result<bool> {
    Ok(file.metadata()?.blocks().saturating_mul(512) >= size_bytes)
}

/// Writes a new file in pieces and syncs each piece. A network disk may report only at a sync that it is full, and one
/// huge sync would delay those of the log. `content` gets the offset of each piece.
fn fill(file: &File, size_bytes: u64, content: impl Fn(u64, &mut [u8])) -> io::Result<()> {
    let mut piece = vec![0; PIECE_BYTES];
    for offset in (0..size_bytes).step_by(PIECE_BYTES) {
        let length = (size_bytes - offset).min(PIECE_BYTES as u64) as usize;
        content(offset, &mut piece[..length]);
        file.write_all_at(&piece[..length], offset)?;
        file.sync_data()?;
    }
    Ok(())
}

/// Fills a piece with bytes that no file system can compress, and that do not begin with a zero byte.
fn fill_with_noise(offset: u64, piece: &mut [u8]) {
    let mut state = offset + 1;
    for bytes in piece.chunks_mut(8) {
        // xorshift64.
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        bytes.copy_from_slice(&state.to_le_bytes()[..bytes.len()]);
    }
}

impl FileSystem for RealFileSystem {
    type File = File;

    fn create(&self, name: &str, size_bytes: u64) -> io::Result<File> {
        self.create_with(name, |file| match allocate(file, size_bytes)? {
            true => Ok(()),
            false => fill(file, size_bytes, |_, piece| piece.fill(0)),
        })
    }

    fn reserve(&self, name: &str, size_bytes: u64) -> io::Result<()> {
        let reserve_space = |file: &File| match allocate(file, size_bytes)? && takes_space(file, size_bytes)? {
            true => Ok(()),
            // The file is emptied first, and gets its full length only with the last byte. An unfinished file therefore
            // does not count as reserved.
            false => file.set_len(0).and_then(|()| fill(file, size_bytes, fill_with_noise)),
        };
        self.create_with(name, reserve_space).map(drop)
    }

    fn is_reserved(&self, name: &str, size_bytes: u64) -> bool {
        let is_whole = |file: &File| {
            let mut first = [0; 8];
            StoredFile::read_at(file, 0, &mut first)?;
            Ok(StoredFile::len(file)? == size_bytes && (first != [0; 8] || takes_space(file, size_bytes)?))
        };
        File::open(self.root.join(name)).and_then(|file| is_whole(&file)).unwrap_or(false)
    }

    fn open(&self, name: &str) -> io::Result<File> {
        let path = self.root.join(name);
        if self.only_reads {
            let file = File::open(&path)?;
            // Where locks do not work, no file is private. A journal renames a file before it asks, so the lock has
            // come in time if the name is still there.
            let _ = fs::flock(&file, FlockOperation::NonBlockingLockShared);
            return std::fs::metadata(path).map(|_| file);
        }
        match OpenOptions::new().read(true).write(true).open(&path) {
            // A copy of a backup may be mounted read-only. Writes then fail.
            Err(error) if error.kind() == io::ErrorKind::ReadOnlyFilesystem => File::open(&path),
            opened => opened,
        }
    }

    fn open_direct(&self, name: &str) -> Option<File> {
        holdfast_os::open_direct(&self.path_to_change(name).ok()?)
    }

    fn list(&self) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in std::fs::read_dir(self.root.as_path())? {
            let entry = entry?;
            if entry.file_type()?.is_file()
                && let Ok(name) = entry.file_name().into_string()
            {
                names.push(name);
            }
        }
        names.sort_unstable();
        Ok(names)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        std::fs::remove_file(self.path_to_change(name)?)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        std::fs::rename(self.path_to_change(from)?, self.path_to_change(to)?)
    }

    fn sync_dir(&self) -> io::Result<()> {
        File::open(self.root.as_path())?.sync_all()
    }

    fn space(&self) -> io::Result<DiskSpace> {
        let found = fs::statvfs(self.root.as_path())?;
        let block = found.f_frsize;
        Ok(DiskSpace { total_bytes: found.f_blocks * block, free_bytes: found.f_bavail * block })
    }
}

fn sync_directory(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}

impl HoldingFileSystem for RealFileSystem {
    fn holds(&self) -> io::Result<Vec<String>> {
        let entries = match std::fs::read_dir(self.root.join(HOLDS)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries?,
        };
        let mut names = Vec::new();
        for entry in entries {
            let entry = entry?;
            if entry.file_type()?.is_dir()
                && let Ok(name) = entry.file_name().into_string()
            {
                names.push(name);
            }
        }
        names.sort_unstable();
        Ok(names)
    }

    fn make_hold(&self, hold: &str) -> io::Result<Self> {
        let holds = self.path_to_change(HOLDS)?;
        std::fs::create_dir_all(&holds)?;
        sync_directory(&self.root)?;
        let path = holds.join(hold);
        std::fs::create_dir(&path)?;
        sync_directory(&holds)?;
        Ok(Self::at(path))
    }

    fn open_hold(&self, hold: &str) -> io::Result<Self> {
        let path = self.root.join(HOLDS).join(hold);
        match std::fs::metadata(&path)?.is_dir() {
            true => Ok(Self { root: Arc::new(path), ..*self }),
            false => Err(io::ErrorKind::NotADirectory.into()),
        }
    }

    fn link(&self, name: &str, hold: &Self) -> io::Result<()> {
        std::fs::hard_link(self.root.join(name), hold.root.join(name))
    }

    fn remove_hold(&self, hold: &str) -> io::Result<()> {
        let holds = self.path_to_change(HOLDS)?;
        match std::fs::remove_dir_all(holds.join(hold)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed.and_then(|()| sync_directory(&holds)),
        }
    }
}

impl StoredFile for File {
    fn write_at(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.write_all_at(data, offset)
    }

    fn write_parts_at(&self, mut offset: u64, parts: &[&[u8]]) -> io::Result<()> {
        let mut slices: Vec<_> = parts.iter().filter(|part| !part.is_empty()).map(|part| IoSlice::new(part)).collect();
        let mut left = &mut slices[..];
        while !left.is_empty() {
            match rustix::io::pwritev(self, left, offset) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(count) => {
                    offset += count as u64;
                    IoSlice::advance_slices(&mut left, count);
                }
                Err(Errno::INTR) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        let mut filled = 0;
        while filled < buffer.len() {
            match FileExt::read_at(self, &mut buffer[filled..], offset + filled as u64) {
                Ok(0) => break,
                Ok(count) => filled += count,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(filled)
    }

    fn read_appending(&self, offset: u64, len: usize, buffer: &mut Vec<u8>) -> io::Result<usize> {
        let mut filled = 0;
        while filled < len {
            match holdfast_os::read_appending(self, offset + filled as u64, len - filled, buffer) {
                Ok(0) => break,
                Ok(count) => filled += count,
                Err(Errno::INTR) => {}
                Err(error) => {
                    buffer.truncate(buffer.len() - filled);
                    return Err(error.into());
                }
            }
        }
        Ok(filled)
    }

    fn read_cached(&self, offset: u64, buffer: &mut [u8]) -> io::Result<Option<usize>> {
        let mut filled = 0;
        while filled < buffer.len() {
            match holdfast_os::read_without_waiting(self, offset + filled as u64, &mut buffer[filled..]) {
                // 0 means the end of the file. Linux 5.9 and 5.10 also return it for data that is not in memory.
                Ok(0) => return Ok(None),
                Ok(count) => filled += count,
                Err(Errno::INTR) => {}
                // Some file systems do not support reading without waiting, and a container may forbid the call.
                Err(Errno::OPNOTSUPP | Errno::NOSYS | Errno::PERM) => {
                    return StoredFile::read_at(self, offset, buffer).map(Some);
                }
                // The read that waits for the disk will report the error.
                Err(_) => return Ok(None),
            }
        }
        Ok(Some(filled))
    }

    fn will_be_read(&self, offset: u64, len: u64) {
        holdfast_os::read_ahead(self, offset, len);
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.metadata()?.len())
    }

    fn is_private(&self) -> bool {
        self.metadata().is_ok_and(|found| found.nlink() == 1)
            && fs::flock(self, FlockOperation::NonBlockingLockExclusive).is_ok()
    }

    fn is_linked(&self) -> bool {
        self.metadata().is_ok_and(|found| found.nlink() > 1)
    }

    fn set_len(&self, size_bytes: u64) -> io::Result<()> {
        File::set_len(self, size_bytes)
    }

    fn write_zeros(&self, offset: u64, size_bytes: usize) -> io::Result<()> {
        // If the space was reserved by writing zeros, writing them again gains nothing.
        if fs::seek(self, SeekFrom::Data(offset)) == Ok(offset) {
            return Ok(());
        }
        StoredFile::write_at(self, offset, &vec![0; size_bytes])?;
        StoredFile::sync_data(self)
    }

    fn sync_data(&self) -> io::Result<()> {
        // `fdatasync` on Linux, and `F_FULLFSYNC` on macOS.
        File::sync_data(self)
    }
}
