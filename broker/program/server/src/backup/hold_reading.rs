//! Reads the files of a hold to describe them for a backup. This takes as long as reading the whole disk, so it is done
//! by a thread of its own. The thread stops soon after the hold has ended.

use std::io;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use bytes::Bytes;
use holdfast_engine::backup::GroupCut;
use holdfast_journal::{DiskSpace, FileSystem, HeldFile, StoredFile};
use holdfast_recovery::holds::{KnownSums, describe};

/// With this niceness, the reading thread gets a tenth of another thread's processor time when processor time is
/// scarce, because clients come first.
const NICENESS: i32 = 10;

/// Whether the hold ended while it was read, and why.
#[derive(Clone, Debug, Default)]
pub struct LetGo(Arc<OnceLock<&'static str>>);

impl LetGo {
    /// Ends the hold. The first reason is kept.
    pub fn because(&self, why: &'static str) {
        let _ = self.0.set(why);
    }

    /// Returns why the hold ended, or `None` while the files are held.
    #[must_use]
    pub fn why(&self) -> Option<&'static str> {
        self.0.get().copied()
    }

    fn check(&self) -> io::Result<()> {
        self.why().map_or(Ok(()), |why| Err(io::Error::other(why)))
    }
}

/// Reads a member's hold in a thread of its own, and passes the result of [`describe`] to `done`. If `let_go` is set,
/// the reading soon ends with an error: the disk frees the space of a file only when no process has it open.
///
/// # Errors
/// The thread cannot be started. `done` is not called.
pub fn read<F: FileSystem>(
    member: String,
    hold: F,
    files: Vec<HeldFile>,
    places: Vec<GroupCut>,
    let_go: LetGo,
    known: Arc<Mutex<KnownSums>>,
    done: impl FnOnce(Result<Bytes, String>) + Send + 'static,
) -> io::Result<()> {
    let work = move || {
        if let Err(error) = holdfast_os::set_thread_niceness(NICENESS) {
            tracing::debug!("the priority of reading a backup cannot be lowered: {error}");
        }
        // Several holds may be read at the same time.
        let locked = || known.lock().unwrap_or_else(PoisonError::into_inner);
        let mut sums = locked().clone();
        let part = describe(&member, &WhileHeld { files: hold, let_go }, &files, &places, &mut sums);
        *locked() = sums;
        done(part.map(|part| part.to_bytes()).map_err(|error| error.to_string()));
    };
    std::thread::Builder::new().name("hold-reader".into()).spawn(work).map(drop)
}

/// The files of a hold, read-only, until the hold ends.
#[derive(Clone)]
struct WhileHeld<F> {
    files: F,
    let_go: LetGo,
}

struct FileWhileHeld<T> {
    file: T,
    let_go: LetGo,
}

fn read_only<T>() -> io::Result<T> {
    Err(io::Error::new(io::ErrorKind::ReadOnlyFilesystem, "held files are never changed"))
}

impl<F: FileSystem> FileSystem for WhileHeld<F> {
    type File = FileWhileHeld<F::File>;

    fn create(&self, _name: &str, _size_bytes: u64) -> io::Result<Self::File> {
        read_only()
    }

    fn open(&self, name: &str) -> io::Result<Self::File> {
        self.let_go.check()?;
        Ok(FileWhileHeld { file: self.files.open(name)?, let_go: self.let_go.clone() })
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

impl<T: StoredFile> StoredFile for FileWhileHeld<T> {
    fn write_at(&self, _offset: u64, _data: &[u8]) -> io::Result<()> {
        read_only()
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        self.let_go.check()?;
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
