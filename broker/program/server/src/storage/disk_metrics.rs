//! Measures the disk I/O of the write-ahead log (journal): the number and duration of syncs, and the bytes written.
//!
//! The measuring is done by a wrapper around the file system, which also retries failed reads while the member starts.

use std::fs::File;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use holdfast_journal::{DiskSpace, FileSystem, HoldingFileSystem, RealFileSystem, StoredFile};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};

use crate::storage::startup_read_retries::ReadRetries;

/// The journal asks for the free space after each write. An answer is used this long, unless files are made or removed.
const SPACE_IS_KNOWN: Duration = Duration::from_millis(50);

/// Counters of disk operations. Clones share them.
#[derive(Clone)]
pub struct DiskMeter {
    /// Time of each `fdatasync` of a file, in seconds.
    pub sync_seconds: Histogram,
    /// Time of each `fsync` of the directory, in seconds.
    pub directory_sync_seconds: Histogram,
    pub written_bytes: Counter,
    /// Bytes of the reads that may wait for the disk.
    pub read_bytes: Counter,
}

impl Default for DiskMeter {
    fn default() -> Self {
        let times = || exponential_buckets(0.000_05, 2.0, 17);
        Self {
            sync_seconds: Histogram::new(times()),
            directory_sync_seconds: Histogram::new(times()),
            written_bytes: Counter::default(),
            read_bytes: Counter::default(),
        }
    }
}

/// [`RealFileSystem`] with counters.
#[derive(Clone)]
pub struct MeasuredFiles {
    files: RealFileSystem,
    meter: Arc<DiskMeter>,
    retries: Arc<ReadRetries>,
    /// The free space, and when it was measured.
    space: Arc<Mutex<Option<(DiskSpace, Instant)>>>,
}

pub struct MeasuredFile {
    file: File,
    meter: Arc<DiskMeter>,
    retries: Arc<ReadRetries>,
}

impl MeasuredFiles {
    /// Counts in `meter`, and repeats failed reads until [`MeasuredFiles::started`].
    pub fn new(files: RealFileSystem, meter: DiskMeter) -> Self {
        Self { files, meter: Arc::new(meter), retries: Arc::default(), space: Arc::default() }
    }

    /// Call this once the member has started. From then on, failed reads are not repeated.
    pub fn started(&self) {
        self.retries.end();
    }

    fn known_space(&self) -> MutexGuard<'_, Option<(DiskSpace, Instant)>> {
        self.space.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Passes on the result of a call that has changed the free space.
    fn space_changed<T>(&self, result: T) -> T {
        *self.known_space() = None;
        result
    }

    fn measured(&self, file: File) -> MeasuredFile {
        MeasuredFile { file, meter: self.meter.clone(), retries: self.retries.clone() }
    }
}

fn timed<T>(histogram: &Histogram, call: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
    let began = Instant::now();
    let result = call();
    histogram.observe(began.elapsed().as_secs_f64());
    result
}

impl FileSystem for MeasuredFiles {
    type File = MeasuredFile;

    fn create(&self, name: &str, size_bytes: u64) -> io::Result<MeasuredFile> {
        self.space_changed(self.files.create(name, size_bytes)).map(|file| self.measured(file))
    }

    fn reserve(&self, name: &str, size_bytes: u64) -> io::Result<()> {
        self.space_changed(self.files.reserve(name, size_bytes))
    }

    fn is_reserved(&self, name: &str, size_bytes: u64) -> bool {
        self.files.is_reserved(name, size_bytes)
    }

    fn open(&self, name: &str) -> io::Result<MeasuredFile> {
        self.files.open(name).map(|file| self.measured(file))
    }

    fn open_direct(&self, name: &str) -> Option<MeasuredFile> {
        self.files.open_direct(name).map(|file| self.measured(file))
    }

    fn list(&self) -> io::Result<Vec<String>> {
        self.files.list()
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.space_changed(self.files.remove(name))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.files.rename(from, to)
    }

    fn sync_dir(&self) -> io::Result<()> {
        timed(&self.meter.directory_sync_seconds, || self.files.sync_dir())
    }

    fn space(&self) -> io::Result<DiskSpace> {
        let mut known = self.known_space();
        if let Some((space, _)) = known.filter(|(_, at)| at.elapsed() < SPACE_IS_KNOWN) {
            return Ok(space);
        }
        Ok(known.insert((self.files.space()?, Instant::now())).0)
    }
}

impl HoldingFileSystem for MeasuredFiles {
    fn holds(&self) -> io::Result<Vec<String>> {
        self.files.holds()
    }

    fn make_hold(&self, hold: &str) -> io::Result<Self> {
        Ok(Self { files: self.files.make_hold(hold)?, ..self.clone() })
    }

    fn open_hold(&self, hold: &str) -> io::Result<Self> {
        Ok(Self { files: self.files.open_hold(hold)?, ..self.clone() })
    }

    fn link(&self, name: &str, hold: &Self) -> io::Result<()> {
        self.files.link(name, &hold.files)
    }

    fn remove_hold(&self, hold: &str) -> io::Result<()> {
        self.files.remove_hold(hold)
    }
}

impl StoredFile for MeasuredFile {
    fn write_at(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.meter.written_bytes.inc_by(data.len() as u64);
        StoredFile::write_at(&self.file, offset, data)
    }

    fn write_parts_at(&self, offset: u64, parts: &[&[u8]]) -> io::Result<()> {
        self.meter.written_bytes.inc_by(parts.iter().map(|part| part.len() as u64).sum());
        self.file.write_parts_at(offset, parts)
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.retries.read(|| StoredFile::read_at(&self.file, offset, buffer))?;
        self.meter.read_bytes.inc_by(count as u64);
        Ok(count)
    }

    fn read_appending(&self, offset: u64, len: usize, buffer: &mut Vec<u8>) -> io::Result<usize> {
        let count = self.retries.read(|| self.file.read_appending(offset, len, buffer))?;
        self.meter.read_bytes.inc_by(count as u64);
        Ok(count)
    }

    fn read_cached(&self, offset: u64, buffer: &mut [u8]) -> io::Result<Option<usize>> {
        self.file.read_cached(offset, buffer)
    }

    fn will_be_read(&self, offset: u64, len: u64) {
        self.file.will_be_read(offset, len);
    }

    fn len(&self) -> io::Result<u64> {
        StoredFile::len(&self.file)
    }

    fn is_linked(&self) -> bool {
        self.file.is_linked()
    }

    fn is_private(&self) -> bool {
        self.file.is_private()
    }

    fn set_len(&self, size_bytes: u64) -> io::Result<()> {
        StoredFile::set_len(&self.file, size_bytes)
    }

    fn write_zeros(&self, offset: u64, size_bytes: usize) -> io::Result<()> {
        self.meter.written_bytes.inc_by(size_bytes as u64);
        timed(&self.meter.sync_seconds, || self.file.write_zeros(offset, size_bytes))
    }

    fn sync_data(&self) -> io::Result<()> {
        timed(&self.meter.sync_seconds, || StoredFile::sync_data(&self.file))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use holdfast_journal::filesystem_conformance::{check_all, check_holds};
    use std::cell::RefCell;

    #[test]
    fn measured_files_behave_like_any_file_system() {
        let (meter, directories) = (DiskMeter::default(), RefCell::new(Vec::new()));
        let blank = || {
            let directory = tempfile::tempdir().unwrap();
            let files = RealFileSystem::new(directory.path()).unwrap();
            directories.borrow_mut().push(directory);
            MeasuredFiles::new(files, meter.clone())
        };
        check_all(blank);
        check_holds(blank);
        assert!(meter.written_bytes.get() > 0);
    }
}
