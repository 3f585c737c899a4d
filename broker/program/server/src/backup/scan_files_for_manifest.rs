//! Scans the files that a member keeps for a backup, to describe them in the backup's manifest.
//!
//! This takes as long as reading the whole disk, so it runs on its own thread. The thread stops soon after the files
//! (the *hold*) are no longer kept.

use std::io;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use bytes::Bytes;
use holdfast_engine::backup::RaftGroupCut;
use holdfast_journal::{DiskSpace, FileSystem, HeldFile, StoredFile};
use holdfast_recovery::journal_file_holds::{ChecksumCache, describe};

/// With this niceness, the reading thread gets a tenth of another thread's processor time when processor time is
/// scarce, because clients come first.
const NICENESS: i32 = 10;

/// Whether the hold ended while it was read, and why.
#[derive(Clone, Debug, Default)]
pub struct HoldRelease(Arc<OnceLock<&'static str>>);

impl HoldRelease {
    /// Ends the hold. The first reason is kept.
    pub fn release(&self, why: &'static str) {
        let _ = self.0.set(why);
    }

    /// Returns why the hold ended, or `None` while the files are held.
    #[must_use]
    pub fn reason(&self) -> Option<&'static str> {
        self.0.get().copied()
    }

    fn check(&self) -> io::Result<()> {
        self.reason().map_or(Ok(()), |why| Err(io::Error::other(why)))
    }
}

/// Reads a member's hold in a thread of its own, and passes the result of [`describe`] to `done`. If `hold_release` is set,
/// the reading soon ends with an error: the disk frees the space of a file only when no process has it open.
///
/// # Errors
/// The thread cannot be started. `done` is not called.
pub fn read<F: FileSystem>(
    member: String,
    hold: F,
    files: Vec<HeldFile>,
    places: Vec<RaftGroupCut>,
    hold_release: HoldRelease,
    known: Arc<Mutex<ChecksumCache>>,
    done: impl FnOnce(Result<Bytes, String>) + Send + 'static,
) -> io::Result<()> {
    let work = move || {
        if let Err(error) = holdfast_os::set_thread_niceness(NICENESS) {
            tracing::debug!("the priority of reading a backup cannot be lowered: {error}");
        }
        // Several holds may be read at the same time.
        let locked = || known.lock().unwrap_or_else(PoisonError::into_inner);
        let hold = HoldFileSystem { files: hold, release: hold_release };
        let part = loop {
            let mut sums = locked().clone();
            let part = describe(&member, &hold, &files, &places, &mut sums);
            if locked().adopt(sums) {
                break part;
            }
        };
        done(part.map(|part| part.to_bytes()).map_err(|error| error.to_string()));
    };
    std::thread::Builder::new().name("hold-reader".into()).spawn(work).map(drop)
}

/// The files of a hold, read-only, until the hold ends.
#[derive(Clone)]
struct HoldFileSystem<F> {
    files: F,
    release: HoldRelease,
}

struct HoldFileHandle<T> {
    file: T,
    release: HoldRelease,
}

fn read_only<T>() -> io::Result<T> {
    Err(io::Error::new(io::ErrorKind::ReadOnlyFilesystem, "held files are never changed"))
}

impl<F: FileSystem> FileSystem for HoldFileSystem<F> {
    type File = HoldFileHandle<F::File>;

    fn create(&self, _name: &str, _size_bytes: u64) -> io::Result<Self::File> {
        read_only()
    }

    fn open(&self, name: &str) -> io::Result<Self::File> {
        self.release.check()?;
        Ok(HoldFileHandle { file: self.files.open(name)?, release: self.release.clone() })
    }

    fn list(&self) -> io::Result<Vec<String>> {
        self.files.list()
    }

    fn remove(&self, _name: &str) -> io::Result<()> {
        read_only()
    }

    fn rename(&self, _from: &str, _to: &str) -> io::Result<()> {
        read_only()
    }

    fn sync_dir(&self) -> io::Result<()> {
        read_only()
    }

    fn space(&self) -> io::Result<DiskSpace> {
        self.files.space()
    }
}

impl<T: StoredFile> StoredFile for HoldFileHandle<T> {
    fn write_at(&self, _offset: u64, _data: &[u8]) -> io::Result<()> {
        read_only()
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        self.release.check()?;
        self.file.read_at(offset, buffer)
    }

    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }

    fn set_len(&self, _size_bytes: u64) -> io::Result<()> {
        read_only()
    }

    fn sync_data(&self) -> io::Result<()> {
        read_only()
    }
}
