//! A journal's directory in memory, whose process can end after any number of changes.

use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use holdfast_journal::{DiskSpace, FileSystem, StoredFile};

type Contents = Arc<Mutex<Vec<u8>>>;

#[derive(Clone, Default)]
pub struct Files {
    files: Arc<Mutex<BTreeMap<String, Contents>>>,
    counts: Arc<Counts>,
}

#[derive(Default)]
struct Counts {
    /// 1 more than the number of changes that still succeed; 0 for all.
    fuse: AtomicU64,
    written_bytes: AtomicU64,
}

pub struct File(Contents, Arc<Counts>);

impl Counts {
    fn change(&self) -> io::Result<()> {
        match self.fuse.load(Ordering::Relaxed) {
            0 => {}
            1 => return Err(io::Error::other("the process has ended")),
            left => self.fuse.store(left - 1, Ordering::Relaxed),
        }
        Ok(())
    }
}

impl Files {
    pub fn crash_after(&self, changes: Option<u64>) {
        self.counts.fuse.store(changes.map_or(0, |changes| changes + 1), Ordering::Relaxed);
    }

    pub fn used_bytes(&self) -> u64 {
        self.files.lock().unwrap().values().map(|file| file.lock().unwrap().len() as u64).sum()
    }

    pub fn written_bytes(&self) -> u64 {
        self.counts.written_bytes.load(Ordering::Relaxed)
    }

    pub fn copy(&self) -> Files {
        let copied =
            |(name, file): (&String, &Contents)| (name.clone(), Arc::new(Mutex::new(file.lock().unwrap().clone())));
        Files {
            files: Arc::new(Mutex::new(self.files.lock().unwrap().iter().map(copied).collect())),
            ..Files::default()
        }
    }
}

impl FileSystem for Files {
    type File = File;

    fn create(&self, name: &str, size_bytes: u64) -> io::Result<File> {
        self.counts.change()?;
        if self.open(name).is_ok() {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        self.files.lock().unwrap().insert(name.into(), Arc::new(Mutex::new(vec![0; size_bytes as usize])));
        self.open(name)
    }

    fn open(&self, name: &str) -> io::Result<File> {
        let contents = self.files.lock().unwrap().get(name).cloned();
        Ok(File(contents.ok_or(io::ErrorKind::NotFound)?, self.counts.clone()))
    }

    fn list(&self) -> io::Result<Vec<String>> {
        Ok(self.files.lock().unwrap().keys().cloned().collect())
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.counts.change()?;
        self.files.lock().unwrap().remove(name).map(drop).ok_or(io::ErrorKind::NotFound.into())
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.counts.change()?;
        let mut files = self.files.lock().unwrap();
        let contents = files.remove(from).ok_or(io::ErrorKind::NotFound)?;
        files.insert(to.into(), contents);
        Ok(())
    }

    fn sync_dir(&self) -> io::Result<()> {
        Ok(())
    }

    fn space(&self) -> io::Result<DiskSpace> {
        Ok(DiskSpace { total_bytes: 1 << 40, free_bytes: 1 << 40 })
    }
}

/// These files are not sparse, so their size needs a limit.
fn resize(contents: &mut Vec<u8>, len: usize) -> io::Result<()> {
    if len > 256 << 20 {
        return Err(io::ErrorKind::FileTooLarge.into());
    }
    contents.resize(len, 0);
    Ok(())
}

impl StoredFile for File {
    fn write_at(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.1.change()?;
        self.1.written_bytes.fetch_add(data.len() as u64, Ordering::Relaxed);
        let (mut contents, end) = (self.0.lock().unwrap(), offset as usize + data.len());
        let len = contents.len().max(end);
        resize(&mut contents, len)?;
        contents[offset as usize..end].copy_from_slice(data);
        Ok(())
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        io::Read::read(&mut self.0.lock().unwrap().get(offset as usize..).unwrap_or_default(), buffer)
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.0.lock().unwrap().len() as u64)
    }

    fn set_len(&self, size_bytes: u64) -> io::Result<()> {
        self.1.change()?;
        resize(&mut self.0.lock().unwrap(), size_bytes as usize)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.1.change()
    }
}
