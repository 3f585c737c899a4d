//! Implements the archive's store on a local directory, with a file for each object.

use std::fs::{self, File, Permissions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::Bytes;
use holdfast_archive::{Creation, Store, StoreError};

/// Files are written here, and then moved to their name.
const UNFINISHED: &str = "unfinished";
/// An unfinished file of this age is left from a crash.
const ABANDONED_AFTER: Duration = Duration::from_secs(24 * 60 * 60);

/// It never creates its root: that a volume is not mounted must not look like an empty archive.
pub(crate) struct Directory {
    root: PathBuf,
}

impl Directory {
    pub fn new(root: PathBuf) -> Directory {
        Directory { root }
    }

    /// Turns "not found" into `None`, unless it is the root that is not there.
    fn found<T>(&self, outcome: io::Result<T>) -> io::Result<Option<T>> {
        match outcome {
            Err(error) if error.kind() == ErrorKind::NotFound => self.root.metadata().map(|_| None),
            outcome => outcome.map(Some),
        }
    }

    fn failed(&self, verb: &str, name: &str, error: &io::Error) -> StoreError {
        use ErrorKind::*;
        let text = format!("{verb} {name} in the directory {}: {error}", self.root.display());
        match error.kind() {
            NotFound | NotADirectory | IsADirectory | PermissionDenied | ReadOnlyFilesystem | StorageFull
            | QuotaExceeded | Unsupported => StoreError::Refused(text),
            _ => StoreError::Unreachable(text),
        }
    }

    fn write(&self, path: &Path, bytes: &[u8]) -> io::Result<Creation> {
        let (folder, unfinished) = (path.parent().unwrap_or(&self.root), self.root.join(UNFINISHED));
        for folder in [&unfinished, folder] {
            match fs::create_dir(folder) {
                Err(error) if error.kind() != ErrorKind::AlreadyExists => return Err(error),
                _ => {}
            }
        }
        let mut file = tempfile::Builder::new().permissions(Permissions::from_mode(0o640)).tempfile_in(unfinished)?;
        file.write_all(bytes)?;
        file.as_file().sync_all()?;
        let outcome = match file.persist_noclobber(path) {
            Ok(_) => Creation::Created,
            Err(failure) if failure.error.kind() == ErrorKind::AlreadyExists => Creation::Exists,
            Err(failure) => return Err(failure.error),
        };
        // Also if it exists: the attempt that wrote it may have ended before this step.
        File::open(folder)?.sync_all()?;
        File::open(&self.root)?.sync_all()?;
        Ok(outcome)
    }

    fn names(&self, folder: &str, after: &str) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in self.found(self.root.join(folder).read_dir())?.into_iter().flatten() {
            let name = format!("{folder}{}", entry?.file_name().to_string_lossy());
            if name.as_str() > after {
                names.push(name);
            }
        }
        names.sort_unstable();
        Ok(names)
    }

    fn remove_abandoned(&self) {
        for entry in self.root.join(UNFINISHED).read_dir().into_iter().flatten().flatten() {
            let written = entry.metadata().and_then(|metadata| metadata.modified());
            if written.is_ok_and(|time| time.elapsed().is_ok_and(|age| age > ABANDONED_AFTER)) {
                // The next deletion tries again.
                let _ = fs::remove_file(entry.path());
            }
        }
    }
}

impl Store for Directory {
    fn get(&self, name: &str) -> Result<Option<Bytes>, StoreError> {
        self.found(fs::read(self.root.join(name)).map(Bytes::from))
            .map_err(|error| self.failed("reading", name, &error))
    }

    fn create(&self, name: &str, bytes: Bytes) -> Result<Creation, StoreError> {
        self.write(&self.root.join(name), &bytes).map_err(|error| self.failed("writing", name, &error))
    }

    fn list(&self, folder: &str, after: &str, limit: usize) -> Result<Vec<String>, StoreError> {
        let mut names = self.names(folder, after).map_err(|error| self.failed("listing", folder, &error))?;
        names.truncate(limit);
        Ok(names)
    }

    fn delete(&self, names: &[String]) -> Result<(), StoreError> {
        let mut all = Ok(());
        for name in names {
            let removed = self.found(fs::remove_file(self.root.join(name)));
            all = all.and(removed.map(drop).map_err(|error| self.failed("deleting", name, &error)));
        }
        self.remove_abandoned();
        all
    }
}
