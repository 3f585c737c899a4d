//! Manages the temporary directory for data that is downloaded from a backup archive, before that data is restored into
//! a running cluster.

use std::fs::{File, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use holdfast_journal::{Journal, JournalConfig, RealFileSystem};
use holdfast_server::fatal_error::{ExitKind, Failure};
use rustix::fs::{FlockOperation, flock};

const PREFIX: &str = "holdfast-restore-";
/// Small, so that a small queue needs little space.
const SEGMENT_BYTES: u64 = 16 << 20;

/// A new directory, which is removed at the end. That of a command that was killed is removed by the next one.
pub struct WorkDir {
    dir: tempfile::TempDir,
    _lock: File,
}

fn locked(dir: &Path) -> std::io::Result<File> {
    let file = File::open(dir)?;
    flock(&file, FlockOperation::NonBlockingLockExclusive)?;
    Ok(file)
}

fn unusable(dir: &Path, error: impl std::fmt::Display) -> Failure {
    Failure::new(ExitKind::Io, format!("cannot work in {}: {error}", dir.display()), "give another --work-dir")
}

impl WorkDir {
    pub fn within(parent: Option<&Path>) -> Result<Self, Failure> {
        let parent = parent.map_or_else(std::env::temp_dir, PathBuf::from);
        let make = || {
            std::fs::create_dir_all(&parent)?;
            for entry in std::fs::read_dir(&parent)?.flatten() {
                // A command creates its journal only after it has its lock.
                let is_used =
                    entry.file_name().to_string_lossy().starts_with(PREFIX) && entry.path().join("journal").is_dir();
                if is_used && locked(&entry.path()).is_ok() {
                    let _ = std::fs::remove_dir_all(entry.path());
                }
            }
            let dir = tempfile::Builder::new()
                .prefix(PREFIX)
                .permissions(Permissions::from_mode(0o700))
                .tempdir_in(&parent)?;
            Ok::<_, std::io::Error>(Self { _lock: locked(dir.path())?, dir })
        };
        make().map_err(|error| unusable(&parent, error))
    }

    /// Opens an empty journal in it.
    pub fn journal(&self) -> Result<Journal<RealFileSystem>, Failure> {
        let path = self.dir.path().join("journal");
        let files = RealFileSystem::new(&path).map_err(|error| unusable(&path, error))?;
        let config = JournalConfig { segment_bytes: SEGMENT_BYTES, ..JournalConfig::default() };
        Ok(Journal::open(files, config).map_err(|error| unusable(&path, error))?.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_a_killed_command_has_left_is_removed() {
        let parent = tempfile::tempdir().unwrap();
        let [left, other] =
            [format!("{PREFIX}killed"), "other".into()].map(|name| parent.path().join(name).join("journal"));
        let running = WorkDir::within(Some(parent.path())).unwrap();
        for dir in [&left, &other, &running.dir.path().join("journal")] {
            std::fs::create_dir_all(dir).unwrap();
        }
        drop(WorkDir::within(Some(parent.path())).unwrap());
        assert!(!left.exists() && other.exists() && running.dir.path().exists());
        assert_eq!(std::fs::read_dir(parent.path()).unwrap().count(), 2);
    }
}
