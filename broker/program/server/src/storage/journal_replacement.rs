//! Replaces the write-ahead log (journal) in a data directory with a new one, in steps that are safe against a crash.
//!
//! This takes two renames, since some file systems, such as NFS and CephFS, cannot exchange two names. Between the
//! renames there is no journal, and a member that started at that moment would begin with an empty one. So the
//! directory's marker names the replacement until it is done, and every process that opens the directory first finishes
//! the replacement. Versions that do not know such a marker refuse the directory.
//!
//! | step | marker | `journal` is |
//! |---|---|---|
//! | the new journal is complete, beside the old one | normal | the old one |
//! | the marker names the replacement, which will be finished from here on | replacement | the old one |
//! | the old journal is renamed | replacement | missing |
//! | the new journal is renamed to `journal` | replacement | the new one |
//! | done | normal | the new one |

use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::fatal_error::{ExitKind, Failure};
use crate::storage::data_dir::{JOURNAL, MARKER_TEXT, read_marker, set_marker};

/// The first line of the marker during a replacement. The second line is the [`Replacement`] as JSON.
const FIRST_LINE: &str = "Holdfast data directory whose journal is being replaced. Start holdfast-broker to finish it.";

/// The names of two directories beside the journal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Replacement {
    /// The new journal, which is renamed to `journal`.
    new: String,
    /// The new name of the old journal.
    old: String,
}

/// Changes of names on the disk. Tests interrupt them after each operation.
pub(crate) trait DirOperations {
    /// Creates a file with this content, durably. Its name is durable after [`DirOperations::sync`].
    fn write(&self, path: &Path, content: &[u8]) -> io::Result<()>;
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    /// Makes the names in a directory durable.
    fn sync(&self, dir: &Path) -> io::Result<()>;
}

pub(crate) struct RealDirOperations;

impl DirOperations for RealDirOperations {
    fn write(&self, path: &Path, content: &[u8]) -> io::Result<()> {
        let mut file = File::create(path)?;
        file.write_all(content)?;
        file.sync_all()
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        std::fs::rename(from, to)
    }

    fn sync(&self, dir: &Path) -> io::Result<()> {
        File::open(dir)?.sync_all()
    }
}

/// Replaces the journal by `new`, and renames the present one to `old`. Both are in the data directory.
///
/// # Errors
/// A disk error. The message says whether nothing has changed, or the next start will finish the replacement.
pub(crate) fn replace_journal(data_dir: &Path, new: &Path, old: &Path) -> Result<(), Failure> {
    replace(&RealDirOperations, data_dir, new, old).map_err(|error| {
        let (place, is_begun) = (data_dir.display(), matches!(Replacement::begun_in(data_dir), Ok(Some(_))));
        let problem = format!("{place}: the journal cannot be replaced: {error}");
        let remedy = match is_begun {
            false => "check the volume; the directory is unchanged",
            true => "check the volume, and start the member or repeat the command, which finishes it",
        };
        Failure::new(ExitKind::Io, problem, remedy)
    })
}

fn replace(names: &impl DirOperations, data_dir: &Path, new: &Path, old: &Path) -> io::Result<()> {
    for (path, is_expected) in [(new, true), (old, false)] {
        if path.try_exists()? != is_expected {
            let what = if is_expected { "is missing" } else { "is there already" };
            return Err(io::Error::other(format!("{} {what}", path.display())));
        }
    }
    let name = |path: &Path| path.file_name().unwrap_or_default().to_string_lossy().into_owned();
    let replacement = Replacement { new: name(new), old: name(old) };
    set_marker(names, data_dir, &replacement.marker())?;
    replacement.finish(names, data_dir)
}

/// Finishes a replacement that an earlier process has begun.
///
/// # Errors
/// A disk error. The call can be repeated.
pub(crate) fn finish_begun(names: &impl DirOperations, data_dir: &Path) -> io::Result<()> {
    match Replacement::begun_in(data_dir)? {
        None => Ok(()),
        Some(begun) => {
            tracing::info!(data_dir = %data_dir.display(), new = begun.new, "finishing the replacement of the journal");
            begun.finish(names, data_dir)
        }
    }
}

impl Replacement {
    fn marker(&self) -> String {
        let names = serde_json::to_string(self).expect("two texts");
        format!("{FIRST_LINE}\n{names}\n")
    }

    /// Reads the text of a marker. Returns `None` if it names no replacement.
    pub(crate) fn of_marker(text: &str) -> Option<Self> {
        let names = text.strip_prefix(FIRST_LINE)?;
        let found: Self = serde_json::from_str(names).ok()?;
        let is_name = |name: &String| Path::new(name).file_name().is_some_and(|last| last == name.as_str());
        (is_name(&found.new) && is_name(&found.old)).then_some(found)
    }

    /// The replacement that the directory's marker names.
    fn begun_in(data_dir: &Path) -> io::Result<Option<Self>> {
        Ok(read_marker(data_dir)?.as_deref().and_then(Self::of_marker))
    }

    fn finish(&self, names: &impl DirOperations, data_dir: &Path) -> io::Result<()> {
        let [journal, new, old] = [JOURNAL, &self.new, &self.old].map(|name| data_dir.join(name));
        if new.try_exists()? {
            // If `old` exists, an interrupted attempt has renamed the old journal already. If there is a `journal`
            // nevertheless, leave it: the rename of `new` replaces an empty directory, and fails if it is not empty.
            if journal.try_exists()? && !old.try_exists()? {
                names.rename(&journal, &old)?;
                names.sync(data_dir)?;
            }
            names.rename(&new, &journal)?;
            names.sync(data_dir)?;
        } else if !journal.try_exists()? {
            return Err(io::Error::other(format!("neither {} nor {JOURNAL} exists", self.new)));
        }
        set_marker(names, data_dir, MARKER_TEXT)
    }
}

/// The path of the journal, for readers that do not finish a replacement.
pub(crate) fn journal_of(data_dir: &Path) -> io::Result<PathBuf> {
    let begun = Replacement::begun_in(data_dir)?.map(|begun| data_dir.join(begun.new));
    Ok(match begun {
        Some(new) if new.try_exists()? => new,
        _ => data_dir.join(JOURNAL),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::storage::data_dir::DataDir;
    use std::cell::Cell;
    use std::time::Duration;

    const NEW: &str = "journal-new";
    const OLD: &str = "journal-old";

    /// Fails after a number of operations, as if the process ended or the machine lost power.
    struct CutOff {
        left: Cell<usize>,
        /// The last operation is not synced, and a power loss may undo it. Later operations must not rely on it.
        is_unsynced: Cell<bool>,
    }

    impl CutOff {
        fn after(operations: usize) -> Self {
            Self { left: Cell::new(operations), is_unsynced: Cell::new(false) }
        }

        fn operate(&self) -> io::Result<()> {
            let left = self.left.get().checked_sub(1).ok_or_else(|| io::Error::other("cut off"))?;
            self.left.set(left);
            Ok(())
        }
    }

    impl DirOperations for CutOff {
        fn write(&self, path: &Path, content: &[u8]) -> io::Result<()> {
            if let Err(cut) = self.operate() {
                std::fs::write(path, &content[..content.len() / 2]).unwrap();
                return Err(cut);
            }
            RealDirOperations.write(path, content)
        }

        fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
            self.operate()?;
            assert!(!self.is_unsynced.replace(true), "{} is renamed before the last rename is durable", from.display());
            RealDirOperations.rename(from, to)
        }

        fn sync(&self, dir: &Path) -> io::Result<()> {
            self.operate()?;
            self.is_unsynced.set(false);
            RealDirOperations.sync(dir)
        }
    }

    /// A data directory with a new journal, and with an old one if `is_there`.
    fn prepared(is_there: bool) -> tempfile::TempDir {
        let dir = tempfile::tempdir().unwrap();
        drop(DataDir::open(dir.path(), Duration::ZERO).unwrap());
        for (name, content) in [(JOURNAL, "old"), (NEW, "new")].iter().skip(usize::from(!is_there)) {
            std::fs::create_dir(dir.path().join(name)).unwrap();
            std::fs::write(dir.path().join(name).join("segment"), content).unwrap();
        }
        dir
    }

    fn replace_until(operations: usize, dir: &Path) -> io::Result<()> {
        replace(&CutOff::after(operations), dir, &dir.join(NEW), &dir.join(OLD))
    }

    fn content(journal: &Path) -> Option<String> {
        std::fs::read_to_string(journal.join("segment")).ok()
    }

    /// Interrupts a replacement after each of its operations. If `first_cut` is given, the replacement is always
    /// interrupted there, and the attempt to finish it is interrupted after each operation. Returns the number of
    /// operations.
    fn cut_off_at_each_operation(is_there: bool, first_cut: Option<usize>) -> usize {
        let old = is_there.then(|| "old".to_owned());
        for cut in 0.. {
            let dir = prepared(is_there);
            let (replaced, finished) = match first_cut {
                None => (replace_until(cut, dir.path()), None),
                Some(first) => {
                    let replaced = replace_until(first, dir.path());
                    (replaced, Some(finish_begun(&CutOff::after(cut), dir.path())))
                }
            };
            let is_begun = Replacement::begun_in(dir.path()).unwrap().is_some();
            let read = content(DataDir::open_to_read(dir.path()).unwrap().journal());
            let opened = DataDir::open(dir.path(), Duration::ZERO).unwrap();
            let found = content(opened.journal());
            let place = format!("cut off after {first_cut:?}, {cut}: {replaced:?}, {finished:?}");
            assert_eq!(found, read, "a reader is shown another journal than a member, {place}");
            assert!(found == old || found.as_deref() == Some("new"), "{found:?}, {place}");
            assert!(!is_begun || found.as_deref() == Some("new"), "what was begun is finished, {place}");
            assert_eq!(read_marker(dir.path()).unwrap().as_deref(), Some(MARKER_TEXT));
            if found.as_deref() == Some("new") {
                assert_eq!(content(&dir.path().join(OLD)), old, "the old journal is kept, {place}");
            }
            if finished.unwrap_or(replaced).is_ok() {
                return cut;
            }
        }
        unreachable!("a replacement has an end")
    }

    #[test]
    fn an_interrupted_replacement_leaves_one_complete_journal() {
        for is_there in [true, false] {
            let operations = cut_off_at_each_operation(is_there, None);
            assert!(operations >= 8, "the marker, the renames and the marker again: {operations}");
            for first in 0..operations {
                cut_off_at_each_operation(is_there, Some(first));
            }
        }
    }

    #[test]
    fn older_versions_refuse_a_directory_during_a_replacement() {
        let dir = prepared(true);
        replace_until(5, dir.path()).unwrap_err();
        assert!(!dir.path().join(JOURNAL).exists());
        let marker = read_marker(dir.path()).unwrap().unwrap();
        assert_ne!(marker, "Holdfast data directory, layout 1. Do not change or remove files in it.\n");
        assert!(marker.chars().take(80).collect::<String>().contains("journal is being replaced"), "they show so much");
    }

    #[test]
    fn a_directory_that_lost_both_journals_does_not_start_blank() {
        let dir = prepared(true);
        replace_until(5, dir.path()).unwrap_err();
        std::fs::rename(dir.path().join(NEW), dir.path().join("elsewhere")).unwrap();
        let failure = DataDir::open(dir.path(), Duration::ZERO).unwrap_err();
        assert!(failure.problem.contains(NEW), "{failure}");
        assert!(!dir.path().join(JOURNAL).exists());
    }

    #[test]
    fn a_replacement_cannot_name_paths_outside_the_directory() {
        for (new, old) in [("../other", "old"), ("new", "/etc"), ("..", "old"), ("", "old"), ("new/", "old")] {
            let marker = Replacement { new: new.into(), old: old.into() }.marker();
            assert_eq!(Replacement::of_marker(&marker), None, "{marker}");
        }
    }
}
