//! Tracks the files of the write-ahead log (journal) that could not be read at startup, and decides when to give them
//! up as lost.
//!
//! An unreadable file is no proof of damage, since a network volume may return errors for a while. So the start fails,
//! and changes no data. After several failed starts the file counts as lost, because a bad block must not keep a member
//! out for ever. The file is then reported and renamed, not removed.
//!
//! No member can start without its identity, or without any of its log. If the identity or the whole log is unreadable,
//! every start fails.

use crate::disk::filesystem::FileSystem;
use crate::disk::free_space::SpaceMonitor;
use crate::types::{Finding, JournalError};
use std::collections::BTreeSet;

/// Number of starts in a row that fail because of one file. Kubernetes waits 0, 10, 20, 40, 80 and 160 s between them,
/// and each start tries to read for ten seconds. After about six minutes, a start continues without the file.
const REFUSED_STARTS: usize = 6;

/// Each failed start leaves an empty file as a mark. Its name is the unreadable file's name, this text, and a number.
const MARK: &str = ".eio";

/// Added to the name of a file that counts as lost.
const UNREAD_SUFFIX: &str = ".unread";

#[derive(Debug, Default)]
pub(crate) struct UnreadableFiles {
    /// Files that this start could not read.
    names: BTreeSet<String>,
    /// Marks left by earlier starts.
    marks: BTreeSet<String>,
}

impl UnreadableFiles {
    /// `names` are the files of the directory.
    pub(crate) fn new(names: &[String]) -> Self {
        let marks = names.iter().filter(|name| file_of(name).is_some()).cloned().collect();
        Self { names: BTreeSet::new(), marks }
    }

    pub(crate) fn record(&mut self, name: &str) {
        self.names.insert(name.to_owned());
    }

    /// Whether this start could not read the file completely.
    pub(crate) fn has(&self, name: &str) -> bool {
        self.names.contains(name)
    }

    fn next_mark(&self, name: &str) -> Option<String> {
        (1..=REFUSED_STARTS).map(|start| format!("{name}{MARK}{start}")).find(|mark| !self.marks.contains(mark))
    }

    /// Whether the file counts as lost, because enough starts have failed.
    pub(crate) fn is_given_up(&self, name: &str) -> bool {
        self.next_mark(name).is_none()
    }

    /// Fails the start unless all unreadable files count as lost.
    pub(crate) fn refuse<F: FileSystem>(&self, fs: &F, space: &mut SpaceMonitor) -> Result<(), JournalError> {
        let reasons: Vec<_> = self.names.iter().filter_map(|name| Some((name, self.next_mark(name)?))).collect();
        let Some((file, _)) = reasons.first() else { return Ok(()) };
        for mark in self.outdated() {
            fs.remove(&mark).map_err(|error| JournalError::io("remove", &mark, error))?;
        }
        for (_, mark) in &reasons {
            space.with_space(fs, || fs.create(mark, 0).map_err(|error| JournalError::io("create", mark, error)))?;
        }
        fs.sync_dir().map_err(|error| JournalError::io("sync", "the data directory", error))?;
        Err(JournalError::Unreadable { file: (*file).clone() })
    }

    /// Returns the marks of files that can be read again, or are gone.
    pub(crate) fn outdated(&self) -> Vec<String> {
        let is_outdated = |mark: &&String| file_of(mark).is_some_and(|file| !self.names.contains(file));
        self.marks.iter().filter(is_outdated).cloned().collect()
    }
}

/// The file that a mark is about; `None` if `name` is not a mark.
fn file_of(name: &str) -> Option<&str> {
    let (file, start) = name.rsplit_once(MARK)?;
    start.parse::<usize>().is_ok().then_some(file)
}

/// Renames a file that could not be read completely, and reports it. If it cannot be renamed, for example because its
/// inode is damaged, the next start tries again.
pub(crate) fn set_aside<F: FileSystem>(fs: &F, name: &str) -> Finding {
    let new_name = format!("{name}{UNREAD_SUFFIX}");
    let what = match fs.rename(name, &new_name) {
        Ok(()) => format!("it is kept as {new_name}; remove that when no data is missing"),
        Err(error) => format!("it stays where it is, because it cannot be renamed: {error}"),
    };
    Finding { file: name.to_owned(), what: format!("the disk could not read it completely; {what}") }
}
