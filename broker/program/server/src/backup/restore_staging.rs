//! Stores the manifest and backup files that are uploaded to an empty member for a restore, in the staging directory
//! `restore`.
//!
//! The files from one backed-up member are a *copy*. A file gets its final name only when it is complete, verified and
//! durable, so the upload can resume after a restart.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use holdfast_engine::backup::{FileEntry, Manifest, MemberEntry, is_hold_name};
use holdfast_journal::RealFileSystem;
use holdfast_recovery::restore::{Coverage, HoldCopy, usable};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::backup::open_backup_files::sha256_hex;

/// The directory within the data directory.
const RESTORE: &str = "restore";
const MANIFEST: &str = "manifest.json";
const MARKER: &str = "restore.json";
/// The name of the note while it is being written.
const FRESH_MARKER: &str = "restore.json.new";
const MEMBERS: &str = "members";
/// Files that are being received.
const INCOMING: &str = "incoming";
/// A sender that was silent for this long is not waited for: another member's copy is requested instead.
const SILENT_FOR: Duration = Duration::from_secs(5);
/// Maximum length of a file name.
const NAME_BYTES: usize = 100;

/// Identifies the restore.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct RestoreMarker {
    backup: String,
    manifest_sha256: String,
}

/// Why something was refused.
#[derive(Debug, thiserror::Error)]
pub enum StagingError {
    /// The contents are not what they must be.
    #[error("{0}")]
    Bad(String),
    /// The manifest does not list this file.
    #[error("{0}")]
    NoSuchFile(String),
    #[error("it cannot be stored: {0}")]
    Io(#[from] io::Error),
}

/// The progress of a restore.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    pub files_present: u64,
    pub bytes_present: u64,
    /// Total size of the copies that are needed: those of a few members that together have all groups.
    pub bytes_needed: u64,
    /// Groups for which no member's files are complete here.
    pub uncovered: u64,
    /// Names of some of the queues in these groups.
    pub uncovered_queues: Vec<String>,
}

/// A restore that has begun.
#[derive(Clone, Debug)]
pub struct StagedRestore {
    root: PathBuf,
    pub backup: String,
    pub manifest_sha256: String,
    pub manifest: Manifest,
    /// Received files, by member and name.
    present: BTreeSet<(String, String)>,
    /// Members whose copies are being sent, and when each sender last sent something or asked for its [`SendDecision`].
    heard: BTreeMap<String, SenderActivity>,
}

#[derive(Clone, Copy, Debug)]
struct SenderActivity {
    /// Since when it has been sending without a pause.
    since: Instant,
    last: Instant,
}

impl SenderActivity {
    fn is_silent(&self, now: Instant) -> bool {
        now.saturating_duration_since(self.last) >= SILENT_FOR
    }
}

/// What the sender of a member's copy should do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SendDecision {
    /// Send the copy.
    Now,
    /// Ask again later: the other copies have everything that is needed, if they arrive completely.
    Later,
    /// Stop: nothing of this copy is needed.
    Never,
}

static NUMBER: AtomicU64 = AtomicU64::new(0);

fn sync_dir(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}

fn write_durably(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut file = File::create(path)?;
    file.write_all(bytes)?;
    file.sync_all()
}

/// Whether `name` is a plain file name, which cannot lead to another directory.
fn is_safe(name: &str) -> bool {
    let fits = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.');
    !name.is_empty() && name.len() <= NAME_BYTES && !name.starts_with('.') && name.bytes().all(fits)
}

fn check_names(manifest: &Manifest) -> Result<(), StagingError> {
    let members = manifest.members.iter().map(|member| &member.name);
    let files = manifest.members.iter().flat_map(|member| member.files.iter().map(|file| &file.name));
    match members.chain(files).find(|name| !is_safe(name)) {
        Some(name) => {
            Err(StagingError::Bad(format!("the manifest has the name '{name}', which is not a valid backup file name")))
        }
        None => Ok(()),
    }
}

impl StagedRestore {
    /// Whether a restore has left anything in the data directory.
    #[must_use]
    pub fn is_any(data_dir: &Path) -> bool {
        data_dir.join(RESTORE).exists()
    }

    /// Removes everything. This can fail if a file is completed at the same time. The caller must then call it again.
    ///
    /// # Errors
    /// A disk error.
    pub fn remove(data_dir: &Path) -> io::Result<()> {
        let root = data_dir.join(RESTORE);
        // The note and the manifest are removed first. Without them, the rest is ignored after a crash.
        for name in [MARKER, MANIFEST] {
            match std::fs::remove_file(root.join(name)) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                _ => {}
            }
        }
        match std::fs::remove_dir_all(&root) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => sync_dir(data_dir),
        }
    }

    /// Returns what an earlier process has received. If that cannot be used, removes it and returns `None`.
    ///
    /// # Errors
    /// A disk error.
    pub fn open(data_dir: &Path) -> io::Result<Option<Self>> {
        let root = data_dir.join(RESTORE);
        if !root.exists() {
            return Ok(None);
        }
        let _ = std::fs::remove_dir_all(root.join(INCOMING));
        let read = || -> Option<Self> {
            let note: RestoreMarker = serde_json::from_slice(&std::fs::read(root.join(MARKER)).ok()?).ok()?;
            let bytes = std::fs::read(root.join(MANIFEST)).ok()?;
            if sha256_hex(&bytes) != note.manifest_sha256 {
                return None;
            }
            let manifest = Manifest::from_file(&bytes).ok()?;
            check_names(&manifest).ok()?;
            let (root, present) = (root.clone(), BTreeSet::new());
            let (backup, manifest_sha256) = (note.backup, note.manifest_sha256);
            Some(Self { root, backup, manifest_sha256, manifest, present, heard: BTreeMap::new() })
        };
        let Some(mut received) = read() else {
            Self::remove(data_dir)?;
            return Ok(None);
        };
        for member in &received.manifest.members {
            let dir = received.root.join(MEMBERS).join(&member.name);
            let is_here = |file: &&FileEntry| {
                std::fs::metadata(dir.join(&file.name)).is_ok_and(|found| found.len() == file.length)
            };
            let here = member.files.iter().filter(is_here).map(|file| (member.name.clone(), file.name.clone()));
            received.present.extend(here);
        }
        Ok(Some(received))
    }

    /// Begins a restore by storing its manifest.
    ///
    /// # Errors
    /// The manifest is invalid, or a disk error.
    pub fn begin(data_dir: &Path, backup: &str, sha256: &str, bytes: &[u8]) -> Result<Self, StagingError> {
        if !is_hold_name(backup) {
            return Err(StagingError::Bad(format!("'{backup}' cannot name a backup")));
        }
        let found = sha256_hex(bytes);
        if !found.eq_ignore_ascii_case(sha256) {
            return Err(StagingError::Bad(format!("the manifest's SHA-256 is {found}, and should be {sha256}")));
        }
        let manifest = Manifest::from_file(bytes).map_err(|why| StagingError::Bad(format!("the manifest: {why}")))?;
        usable(&manifest).map_err(|error| StagingError::Bad(error.to_string()))?;
        check_names(&manifest)?;
        Self::remove(data_dir)?;
        let root = data_dir.join(RESTORE);
        let (present, heard) = (BTreeSet::new(), BTreeMap::new());
        let received = Self { root, backup: backup.to_owned(), manifest_sha256: found, manifest, present, heard };
        if let Err(error) = received.store(data_dir, bytes) {
            // An incomplete restore would prevent a bootstrap.
            let _ = Self::remove(data_dir);
            return Err(error.into());
        }
        Ok(received)
    }

    fn store(&self, data_dir: &Path, manifest: &[u8]) -> io::Result<()> {
        let members = self.root.join(MEMBERS);
        std::fs::create_dir_all(&members)?;
        for member in &self.manifest.members {
            std::fs::create_dir_all(members.join(&member.name))?;
        }
        sync_dir(&members)?;
        write_durably(&self.root.join(MANIFEST), manifest)?;
        let note = RestoreMarker { backup: self.backup.clone(), manifest_sha256: self.manifest_sha256.clone() };
        let fresh = self.root.join(FRESH_MARKER);
        // The note comes last, since it makes the restore valid.
        write_durably(&fresh, &serde_json::to_vec(&note)?)?;
        std::fs::rename(fresh, self.root.join(MARKER))?;
        sync_dir(&self.root)?;
        sync_dir(data_dir)
    }

    fn member(&self, member: &str) -> Result<&MemberEntry, StagingError> {
        let known = self.manifest.members.iter().find(|known| known.name == member);
        known.ok_or_else(|| StagingError::NoSuchFile(format!("the manifest has no files of member '{member}'")))
    }

    /// The manifest's entry for a file.
    ///
    /// # Errors
    /// The manifest has no entry for this file.
    pub fn entry(&self, member: &str, file: &str) -> Result<&FileEntry, StagingError> {
        let known = self.member(member)?.files.iter().find(|known| known.name == file);
        known.ok_or_else(|| StagingError::NoSuchFile(format!("the manifest has no file '{file}' of member '{member}'")))
    }

    /// Begins to receive a file.
    ///
    /// # Errors
    /// The manifest does not list it, or a disk error.
    pub fn expect(&self, member: &str, file: &str) -> Result<IncomingFile, StagingError> {
        let entry = self.entry(member, file)?.clone();
        let incoming = self.root.join(INCOMING);
        std::fs::create_dir_all(&incoming)?;
        let path = incoming.join(NUMBER.fetch_add(1, Ordering::Relaxed).to_string());
        let target = self.root.join(MEMBERS).join(member).join(file);
        let out = File::create(&path)?;
        Ok(IncomingFile { entry, path, target, out, length: 0, sum: Sha256::new() })
    }

    /// Notes that a file was received completely.
    pub fn arrived(&mut self, member: &str, file: &str) {
        self.present.insert((member.to_owned(), file.to_owned()));
    }

    #[must_use]
    pub fn has(&self, member: &str, file: &str) -> bool {
        self.present.contains(&(member.to_owned(), file.to_owned()))
    }

    /// Members whose files are all here.
    #[must_use]
    pub fn complete_members(&self) -> BTreeSet<String> {
        let is_whole = |member: &&MemberEntry| member.files.iter().all(|file| self.has(&member.name, &file.name));
        self.manifest.members.iter().filter(is_whole).map(|member| member.name.clone()).collect()
    }

    /// The files of a member, and whether each is here.
    ///
    /// # Errors
    /// The manifest does not list any.
    pub fn files_of(&self, member: &str) -> Result<Vec<(FileEntry, bool)>, StagingError> {
        let files = self.member(member)?.files.iter();
        Ok(files.map(|file| (file.clone(), self.has(member, &file.name))).collect())
    }

    /// Notes that the sender of a member's copy has sent something, or has asked for its [`SendDecision`].
    pub fn record_activity(&mut self, member: &str, now: Instant) {
        let before = self.heard.get(member).filter(|heard| !heard.is_silent(now));
        let since = before.map_or(now, |heard| heard.since);
        self.heard.insert(member.to_owned(), SenderActivity { since, last: now });
    }

    /// Whether a member's copy should be sent now. A copy can be as large as the whole backup, so only the copies that
    /// are needed to have all groups are sent. The other senders wait, in case one of these copies remains incomplete.
    #[must_use]
    pub fn send_decision(&self, member: &str, now: Instant) -> SendDecision {
        let (coverage, whole) = (Coverage::of(&self.manifest), self.complete_members());
        if !coverage.is_needed(member, &whole) {
            return SendDecision::Never;
        }
        let coming = self.heard.iter().filter(|(name, heard)| !heard.is_silent(now) && !whole.contains(*name));
        let mut coming: Vec<(Instant, &String)> = coming.map(|(name, heard)| (heard.since, name)).collect();
        coming.sort();
        let mut taken = whole;
        for (_, name) in coming {
            if coverage.is_needed(name, &taken) {
                taken.insert(name.clone());
            }
        }
        match taken.contains(member) || !coverage.lacking(&taken).is_empty() {
            true => SendDecision::Now,
            false => SendDecision::Later,
        }
    }

    #[must_use]
    pub fn progress(&self) -> Progress {
        let coverage = Coverage::of(&self.manifest);
        let all = self.manifest.members.iter().map(|member| member.name.clone()).collect();
        let needed = coverage.chosen(&all);
        let lacking = coverage.lacking(&self.complete_members());
        let files = self.manifest.members.iter();
        let files = files.flat_map(|member| member.files.iter().map(move |file| (member, file)));
        let present = files.filter(|(member, file)| self.has(&member.name, &file.name));
        let queues = lacking.iter().flat_map(|group| &group.state.queues);
        Progress {
            files_present: self.present.len() as u64,
            bytes_present: present.map(|(_, file)| file.length).sum(),
            bytes_needed: needed.iter().flat_map(|member| &member.files).map(|file| file.length).sum(),
            uncovered: lacking.len() as u64,
            uncovered_queues: queues.take(5).map(|queue| format!("{}/{}", queue.vhost, queue.name)).collect(),
        }
    }

    /// The complete copies.
    ///
    /// # Errors
    /// A disk error.
    pub fn copies(&self) -> io::Result<Vec<HoldCopy<RealFileSystem>>> {
        let copy = |member: String| {
            let files = RealFileSystem::new(&self.root.join(MEMBERS).join(&member))?;
            Ok(HoldCopy { member, files })
        };
        self.complete_members().into_iter().map(copy).collect()
    }
}

/// A file that is being received. Dropping it removes what was received.
#[derive(Debug)]
pub struct IncomingFile {
    entry: FileEntry,
    path: PathBuf,
    target: PathBuf,
    out: File,
    length: u64,
    sum: Sha256,
}

impl IncomingFile {
    /// Appends bytes.
    ///
    /// # Errors
    /// There are more than the manifest says, or a disk error.
    pub fn take(&mut self, bytes: &[u8]) -> Result<(), StagingError> {
        self.length += bytes.len() as u64;
        if self.length > self.entry.length {
            return Err(self.wrong(format!("it has more than its {} bytes", self.entry.length)));
        }
        self.sum.update(bytes);
        self.out.write_all(bytes)?;
        Ok(())
    }

    fn wrong(&self, what: String) -> StagingError {
        StagingError::Bad(format!("{}: {what}", self.entry.name))
    }

    /// Verifies the complete file, and gives it its name durably.
    ///
    /// # Errors
    /// It is not what the manifest says, or a disk error.
    pub fn finish(mut self) -> Result<(), StagingError> {
        if self.length < self.entry.length {
            let what = format!("it is truncated: {} bytes received of {}", self.length, self.entry.length);
            return Err(self.wrong(what));
        }
        let found: String = std::mem::take(&mut self.sum).finalize().iter().map(|byte| format!("{byte:02x}")).collect();
        if found != self.entry.sha256 {
            let what = format!("it is changed: its SHA-256 is {found}, and should be {}", self.entry.sha256);
            return Err(self.wrong(what));
        }
        self.out.sync_all()?;
        std::fs::rename(&self.path, &self.target)?;
        sync_dir(self.target.parent().unwrap_or(&self.target))?;
        Ok(())
    }
}

impl Drop for IncomingFile {
    fn drop(&mut self) {
        // After `finish`, nothing is removed, because the file then has its final name.
        let _ = std::fs::remove_file(&self.path);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use holdfast_engine::backup::GroupEntry;

    /// A restore of members a, b and c with one file each. `holders` lists the members that hold each group.
    fn received(dir: &Path, holders: &[&[&str]]) -> StagedRestore {
        let group = |(number, holders): (usize, &&[&str])| {
            let mut group = GroupEntry::default();
            group.place.group = number as u64;
            group.holders = holders.iter().map(ToString::to_string).collect();
            group
        };
        let member = |name: &str| {
            let file = FileEntry { name: "segment".into(), ..FileEntry::default() };
            MemberEntry { name: name.into(), files: vec![file], ..MemberEntry::default() }
        };
        let manifest = Manifest {
            groups: holders.iter().enumerate().map(group).collect(),
            members: ["a", "b", "c"].map(member).to_vec(),
            ..Manifest::default()
        };
        StagedRestore {
            root: dir.to_owned(),
            backup: "b".into(),
            manifest_sha256: String::new(),
            manifest,
            present: BTreeSet::new(),
            heard: BTreeMap::new(),
        }
    }

    fn send_decisions(received: &StagedRestore, now: Instant) -> [SendDecision; 3] {
        ["a", "b", "c"].map(|member| received.send_decision(member, now))
    }

    #[test]
    fn a_second_copy_is_received_when_the_first_sender_is_silent() {
        let all: &[&str] = &["a", "b", "c"];
        let (mut received, start) = (received(Path::new("nowhere"), &[all, all]), Instant::now());
        assert_eq!(send_decisions(&received, start), [SendDecision::Now; 3], "nobody has come yet");
        received.record_activity("b", start);
        let later = start + Duration::from_secs(4);
        for member in ["a", "b", "c"] {
            received.record_activity(member, later);
        }
        assert_eq!(send_decisions(&received, later), [SendDecision::Later, SendDecision::Now, SendDecision::Later]);
        // b is silent, and c has begun later than a.
        let silent = start + Duration::from_secs(9);
        for member in ["a", "c"] {
            received.record_activity(member, silent);
        }
        assert_eq!(received.send_decision("c", silent), SendDecision::Later);
        assert_eq!(received.send_decision("a", silent), SendDecision::Now);
        received.arrived("a", "segment");
        assert_eq!(send_decisions(&received, silent), [SendDecision::Never; 3]);
    }

    #[test]
    fn as_many_copies_are_received_as_together_have_all_groups() {
        let (mut received, now) =
            (received(Path::new("nowhere"), &[&["a", "b"], &["b", "c"], &["a", "c"]]), Instant::now());
        for member in ["a", "b", "c"] {
            received.record_activity(member, now);
        }
        assert_eq!(send_decisions(&received, now), [SendDecision::Now, SendDecision::Now, SendDecision::Later]);
        received.arrived("a", "segment");
        assert_eq!(
            send_decisions(&received, now),
            [SendDecision::Never, SendDecision::Now, SendDecision::Later],
            "either of the two has the last group"
        );
    }
}
