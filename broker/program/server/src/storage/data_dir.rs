//! Opens and locks the member's data directory. A marker file identifies the directory, so that a wrong one is not used
//! by mistake.

use std::fs::{File, OpenOptions};
use std::io::{self, Read, Seek, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rustix::fs::{FlockOperation, Mode, flock};
use rustix::process::umask;

use crate::fatal_error::{ExitKind, Failure};
use crate::storage::journal_replacement::{DirOperations, RealDirOperations, Replacement, finish_begun, journal_of};

/// The lock file. It contains the process id of its holder, for error messages.
const LOCK: &str = "LOCK";
/// Marks a data directory, and names its layout, or a `Replacement` that is under way.
pub const MARKER: &str = "HOLDFAST";
/// The name of a new marker while it is being written. The file remains only after a crash.
const FRESH_MARKER: &str = "HOLDFAST.new";
/// What a directory without data may hold. Git, macOS and Compose files for RabbitMQ put the hidden files there.
const WITHOUT_DATA: [&str; 8] =
    [LOCK, FRESH_MARKER, "lost+found", ".gitkeep", ".gitignore", ".keep", ".DS_Store", ".erlang.cookie"];
/// The image's mount points for data. Docker copies them into a new volume that is mounted above them.
const MOUNT_POINTS: [&str; 4] = ["mnesia", "data", "rabbitmq", "kafka"];
pub(crate) const MARKER_TEXT: &str = "Holdfast data directory, layout 1. Do not change or remove files in it.\n";

pub(crate) const JOURNAL: &str = "journal";
/// A file in the directory of a `dev` cluster. The members' data directories are beside this file.
pub const DEV_CLUSTER_ID: &str = "cluster-id";

/// A locked data directory. The lock ends with the process.
#[derive(Debug)]
pub struct DataDir {
    path: PathBuf,
    journal: PathBuf,
    _lock: File,
}

impl DataDir {
    /// Opens a member's directory: creates it if needed, waits up to `timeout` for its lock, and checks the marker.
    /// Finishes a replacement of the journal if one was under way. Never deletes anything.
    pub fn open(path: &Path, timeout: Duration) -> Result<Self, Failure> {
        refuse_dev(path)?;
        Self::take(path, timeout)
    }

    /// The same as [`DataDir::open`], for the directory of a `dev` cluster.
    pub fn open_for_dev(path: &Path, timeout: Duration) -> Result<Self, Failure> {
        let is_members = path.join(MARKER).is_file() && journal_of(path).is_ok_and(|journal| journal.is_dir());
        if is_members && !path.join(DEV_CLUSTER_ID).is_file() {
            let problem = format!("{} is the data directory of a member, not of a cluster", path.display());
            let remedy =
                "give the directory in which `dev` has put those of its members, or an empty one; nothing was changed";
            return Err(Failure::new(ExitKind::Data, problem, remedy));
        }
        Self::take(path, timeout)
    }

    fn take(path: &Path, timeout: Duration) -> Result<Self, Failure> {
        create(path).map_err(|error| unusable(path, "created", &error))?;
        refuse_foreign(path)?;
        let mut lock = OpenOptions::new()
            .create(true)
            .truncate(false)
            .read(true)
            .write(true)
            .mode(private_mode(path))
            .open(path.join(LOCK))
            .map_err(|error| unusable(path, "written", &error))?;
        wait_for(&mut lock, path, timeout, FlockOperation::NonBlockingLockExclusive)?;
        // The process id is only for messages, and a member must start on a full disk too.
        let _ = lock.set_len(0).and_then(|()| lock.rewind()).and_then(|()| write!(lock, "{}", std::process::id()));
        mark(path)
            .and_then(|()| finish_begun(&RealDirOperations, path))
            .map_err(|error| unusable(path, "written", &error))?;
        Ok(Self { path: path.to_path_buf(), journal: path.join(JOURNAL), _lock: lock })
    }

    /// The same as [`DataDir::open`], for a directory that a member has already used. Creates nothing.
    pub fn open_existing(path: &Path, timeout: Duration) -> Result<Self, Failure> {
        need_marker(path)?;
        Self::open(path, timeout)
    }

    /// The same as [`DataDir::open_existing`], for reading only. Writes nothing, so the volume may be mounted
    /// read-only, like a snapshot. Refused while a process uses the directory.
    pub fn open_to_read(path: &Path) -> Result<Self, Failure> {
        need_marker(path)?;
        refuse_foreign(path)?;
        refuse_dev(path)?;
        let lock = match File::open(path.join(LOCK)) {
            Ok(mut lock) => {
                // A shared lock: several readers are no problem, and NFS allows no other lock for a file that is opened
                // for reading.
                wait_for(&mut lock, path, Duration::ZERO, FlockOperation::NonBlockingLockShared)?;
                lock
            }
            // This directory is a copy that was made without the lock file, so no process uses it.
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
                File::open(path).map_err(|error| unusable(path, "read", &error))?
            }
            Err(error) => return Err(unusable(path, "read", &error)),
        };
        let journal = journal_of(path).map_err(|error| unusable(path, "read", &error))?;
        Ok(Self { path: path.to_path_buf(), journal, _lock: lock })
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The path of its journal, which may not exist yet.
    pub fn journal(&self) -> &Path {
        &self.journal
    }

    /// The path of its journal, which must exist.
    pub fn existing_journal(&self) -> Result<&Path, Failure> {
        match self.journal.is_dir() {
            true => Ok(&self.journal),
            false => Err(Failure::new(
                ExitKind::Data,
                format!("{} holds no member's journal", self.path.display()),
                format!("{}; nothing was changed", which_to_give(&self.path)),
            )),
        }
    }
}

/// Creates a data directory if it is missing. If it belongs to a group, so do all files that this process creates.
pub fn create(path: &Path) -> io::Result<()> {
    if is_of_group(path) {
        umask(umask(Mode::RWXO) - Mode::RWXG);
    }
    std::fs::create_dir_all(path)
}

/// Whether the directory, or the one in which it will be created, was given to a group, as Kubernetes does with
/// `fsGroup`. The next start may then have another user id, so the group must be able to write new files too.
fn is_of_group(path: &Path) -> bool {
    let mode =
        path.ancestors().find_map(|dir| rustix::fs::stat(dir).ok()).map(|found| Mode::from_raw_mode(found.st_mode));
    mode.is_some_and(|mode| mode.contains(Mode::WGRP) && (mode.contains(Mode::SGID) || !mode.contains(Mode::WOTH)))
}

/// The mode for a new file that only those who run the member may read.
pub(crate) fn private_mode(dir: &Path) -> u32 {
    if is_of_group(dir) { 0o660 } else { 0o600 }
}

/// Writes the marker into a new directory, before anything else.
fn mark(path: &Path) -> io::Result<()> {
    match path.join(MARKER).try_exists()? {
        false => set_marker(&RealDirOperations, path, MARKER_TEXT),
        // An earlier process may have ended after it wrote the marker and before the marker was durable. So it is made
        // durable now.
        true => RealDirOperations.sync(path),
    }
}

/// Replaces the marker durably and atomically. Otherwise a power loss could leave an empty marker or none, and every
/// later start would refuse the directory.
pub(crate) fn set_marker(names: &impl DirOperations, path: &Path, text: &str) -> io::Result<()> {
    let fresh = path.join(FRESH_MARKER);
    names.write(&fresh, text.as_bytes())?;
    names.rename(&fresh, &path.join(MARKER))?;
    names.sync(path)
}

/// Returns the text of the directory's marker, or `None` if there is no marker.
pub(crate) fn read_marker(path: &Path) -> io::Result<Option<String>> {
    match std::fs::read_to_string(path.join(MARKER)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        read => read.map(Some),
    }
}

fn unusable(path: &Path, verb: &str, error: &std::io::Error) -> Failure {
    Failure::new(
        ExitKind::Io,
        format!("the data directory {} cannot be {verb}: {error}", path.display()),
        "check that its volume is mounted and that this user or its group may write all files in it; nothing was changed",
    )
}

fn need_marker(path: &Path) -> Result<(), Failure> {
    if path.join(MARKER).is_file() {
        return Ok(());
    }
    let problem = match path.exists() {
        true => format!("{} is not a Holdfast data directory: it has no file {MARKER}", path.display()),
        false => format!("there is no directory {}", path.display()),
    };
    Err(Failure::new(ExitKind::Data, problem, format!("{}; nothing was changed", which_to_give(path))))
}

/// Suggests directories that the user may have meant, if the given one has no journal.
fn which_to_give(path: &Path) -> String {
    let near = data_dirs_near(&std::path::absolute(path).unwrap_or_else(|_| path.to_path_buf()));
    match near.is_empty() {
        true => "give the directory that is dataDir in the member's configuration".to_owned(),
        false => format!("give {}", near.iter().map(|dir| dir.display().to_string()).collect::<Vec<_>>().join(" or ")),
    }
}

/// Data directories that may be meant by `path`: one above it, those in it, or one whose name differs in case.
fn data_dirs_near(path: &Path) -> Vec<PathBuf> {
    if let Some(around) = path.ancestors().skip(1).find(|dir| has_journal(dir)) {
        return vec![around.to_path_buf()];
    }
    let inside = data_dirs_in(path);
    match (inside.is_empty(), path.parent()) {
        (true, Some(parent)) => {
            let is_alike = |dir: &PathBuf| dir.as_os_str().eq_ignore_ascii_case(path.as_os_str());
            data_dirs_in(parent).into_iter().filter(is_alike).collect()
        }
        _ => inside,
    }
}

fn has_journal(dir: &Path) -> bool {
    dir.join(MARKER).is_file() && journal_of(dir).is_ok_and(|journal| journal.is_dir())
}

/// Returns the data directories directly in `path`, such as those of the members in the directory of a `dev` cluster.
fn data_dirs_in(path: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(path).into_iter().flatten().flatten();
    let mut found: Vec<PathBuf> = entries.map(|entry| entry.path()).filter(|dir| has_journal(dir)).collect();
    found.sort();
    found
}

fn refuse_dev(path: &Path) -> Result<(), Failure> {
    match path.join(DEV_CLUSTER_ID).is_file() && !path.join(JOURNAL).exists() {
        false => Ok(()),
        true => Err(Failure::new(
            ExitKind::Data,
            format!("{} is the directory of a `dev` cluster, not of a member", path.display()),
            format!("{}; nothing was changed", which_to_give(path)),
        )),
    }
}

/// The name of something in the directory, unless it counts as empty.
pub fn any_content(path: &Path) -> io::Result<Option<String>> {
    for entry in std::fs::read_dir(path)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        let is_empty_mount_point = MOUNT_POINTS.contains(&name.as_str())
            && entry.file_type()?.is_dir()
            && matches!(any_content(&entry.path()), Ok(None));
        if !WITHOUT_DATA.contains(&name.as_str()) && !is_empty_mount_point {
            return Ok(Some(name));
        }
    }
    Ok(None)
}

/// Refuses a directory that has files but no marker, such as a home directory or another program's data.
fn refuse_foreign(path: &Path) -> Result<(), Failure> {
    match read_marker(path).map_err(|error| unusable(path, "read", &error))? {
        Some(text) if text == MARKER_TEXT || Replacement::of_marker(&text).is_some() => return Ok(()),
        Some(text) => {
            return Err(Failure::new(
                ExitKind::Data,
                format!(
                    "the data directory {} is marked {:?}, which this version does not know",
                    path.display(),
                    text.chars().take(80).collect::<String>()
                ),
                "start the version of holdfast-broker that wrote it; nothing was changed",
            ));
        }
        None => {}
    }
    match any_content(path).map_err(|error| unusable(path, "read", &error))? {
        None => Ok(()),
        Some(name) => Err(Failure::new(
            ExitKind::Data,
            format!("{} is not a Holdfast data directory: it holds `{name}` and no file {MARKER}", path.display()),
            "point dataDir at an empty directory or at one that Holdfast made; nothing was changed",
        )),
    }
}

fn wait_for(lock: &mut File, path: &Path, timeout: Duration, how: FlockOperation) -> Result<(), Failure> {
    let start = Instant::now();
    let mut told = false;
    loop {
        match flock(&*lock, how) {
            Ok(()) => return Ok(()),
            Err(rustix::io::Errno::WOULDBLOCK) => {}
            Err(error) => return Err(unusable(path, "locked", &error.into())),
        }
        let holder = holder(lock);
        if start.elapsed() >= timeout {
            return Err(Failure::new(
                ExitKind::Temporary,
                format!("the data directory {} is in use by {holder}", path.display()),
                "stop that process, or give this one a data directory of its own",
            ));
        }
        if !told {
            tracing::warn!("waiting for the data directory {}, which is in use by {holder}", path.display());
            told = true;
        }
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// Describes the holder of the lock, if the file names it.
fn holder(lock: &mut File) -> String {
    let mut text = String::new();
    let read = lock.rewind().and_then(|()| lock.read_to_string(&mut text));
    match (read, text.trim().parse::<u32>()) {
        (Ok(_), Ok(pid)) => format!("process {pid}"),
        _ => "another process".into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_in_use_is_refused_with_the_process_id() {
        let dir = tempfile::tempdir().unwrap();
        let first = DataDir::open(dir.path(), Duration::ZERO).unwrap();
        let failure = DataDir::open(dir.path(), Duration::from_millis(10)).unwrap_err();
        assert_eq!(failure.kind, ExitKind::Temporary);
        assert!(failure.problem.contains(&format!("process {}", std::process::id())), "{failure}");
        drop(first);
        DataDir::open(dir.path(), Duration::ZERO).unwrap();
    }

    #[test]
    fn a_directory_with_other_files_is_refused_and_not_changed() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("thesis.txt"), "years of work").unwrap();
        let failure = DataDir::open(dir.path(), Duration::ZERO).unwrap_err();
        assert!(failure.problem.contains("thesis.txt"), "{failure}");
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 1);
    }

    /// Guards against this bug: after a power loss soon after its first start, a member refused its own data for ever.
    #[test]
    fn an_interrupted_first_start_is_completed_at_the_next_one() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join(LOCK), "").unwrap();
        std::fs::write(dir.path().join(FRESH_MARKER), &MARKER_TEXT[..9]).unwrap();
        drop(DataDir::open(dir.path(), Duration::ZERO).unwrap());
        assert_eq!(std::fs::read_to_string(dir.path().join(MARKER)).unwrap(), MARKER_TEXT);
        assert!(!dir.path().join(FRESH_MARKER).exists());
        DataDir::open_existing(dir.path(), Duration::ZERO).unwrap();
    }

    #[test]
    fn a_reader_changes_nothing_and_is_refused_while_a_member_runs() {
        let dir = tempfile::tempdir().unwrap();
        let first = DataDir::open(dir.path(), Duration::ZERO).unwrap();
        assert_eq!(DataDir::open_to_read(dir.path()).unwrap_err().kind, ExitKind::Temporary);
        drop(first);
        std::fs::write(dir.path().join(LOCK), "as it was").unwrap();
        drop(DataDir::open_to_read(dir.path()).unwrap());
        assert_eq!(std::fs::read_to_string(dir.path().join(LOCK)).unwrap(), "as it was");
        std::fs::remove_file(dir.path().join(LOCK)).unwrap();
        drop(DataDir::open_to_read(dir.path()).unwrap());
        assert!(!dir.path().join(LOCK).exists());
    }

    /// Regression: `dev` bootstrapped a cluster in a member's directory, and a member created its journal in the
    /// directory of a `dev` cluster.
    #[test]
    fn directories_of_members_and_dev_clusters_are_not_interchangeable() {
        let (member, cluster) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let member_dir = DataDir::open(member.path(), Duration::ZERO).unwrap();
        std::fs::create_dir(member_dir.journal()).unwrap();
        drop(member_dir);
        drop(DataDir::open_for_dev(cluster.path(), Duration::ZERO).unwrap());
        std::fs::write(cluster.path().join(DEV_CLUSTER_ID), "dev-1").unwrap();
        let failure = DataDir::open_for_dev(member.path(), Duration::ZERO).unwrap_err();
        assert!(failure.problem.contains("the data directory of a member"), "{failure}");
        for opened in [DataDir::open(cluster.path(), Duration::ZERO), DataDir::open_to_read(cluster.path())] {
            let failure = opened.unwrap_err();
            assert!(failure.problem.contains("the directory of a `dev` cluster"), "{failure}");
        }
        DataDir::open(member.path(), Duration::ZERO).unwrap();
        DataDir::open_for_dev(cluster.path(), Duration::ZERO).unwrap();
    }

    #[test]
    fn a_directory_with_another_layout_version_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join(MARKER), "Holdfast data directory, layout 9.").unwrap();
        assert_eq!(DataDir::open(dir.path(), Duration::ZERO).unwrap_err().kind, ExitKind::Data);
    }

    #[test]
    fn a_data_directory_that_is_a_file_is_refused() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let failure = DataDir::open(file.path(), Duration::ZERO).unwrap_err();
        assert_eq!(failure.kind, ExitKind::Io);
        assert!(failure.problem.contains("cannot be created"), "{failure}");
    }
}
