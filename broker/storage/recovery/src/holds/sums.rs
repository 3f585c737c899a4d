//! Remembers the SHA-256 of the journal's segments from one backup to the next. Streams keep most segments for long, and
//! each backup would read them all again.

use std::collections::BTreeMap;

use holdfast_journal::{HeldFile, is_segment};
use holdfast_manifests::manifest::FileEntry;

/// A file is read again for every backup of this many. A sum that was remembered from before a disk damaged the file
/// makes each copy of that file unusable.
const READ_EVERY: u64 = 8;

/// The sums of one journal, while its process runs. A segment is only appended to, and its name is not used again.
#[derive(Clone, Debug, Default)]
pub struct KnownSums {
    /// By name and length.
    sums: BTreeMap<(String, u64), String>,
    backups: u64,
}

impl KnownSums {
    /// The sum of a file, unless it must be read. The files take turns at that.
    pub(super) fn of(&self, file: &HeldFile) -> Option<String> {
        let sum = self.sums.get(&(file.name.clone(), file.length))?;
        let turn: u64 = file.name.bytes().map(u64::from).sum();
        (!(turn + self.backups).is_multiple_of(READ_EVERY)).then(|| sum.clone())
    }

    /// Remembers the files of a backup, and no others.
    pub(super) fn keep(&mut self, files: &[FileEntry]) {
        let segments = files.iter().filter(|file| is_segment(&file.name));
        self.sums = segments.map(|file| ((file.name.clone(), file.length), file.sha256.clone())).collect();
        self.backups += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_segment_that_has_not_grown_is_known_and_not_for_ever() {
        let file = |name: &str, length| FileEntry { name: name.into(), length, file_bytes: 9, sha256: "sum".into() };
        let files = [file("segment-0000000001.log", 5), file("identity", 5)];
        let (mut known, mut spared) = (KnownSums::default(), 0);
        for _ in 0..READ_EVERY {
            known.keep(&files);
            spared += u64::from(known.of(&files[0].held()).is_some());
            assert_eq!(known.of(&files[1].held()), None);
            assert_eq!(known.of(&file("segment-0000000001.log", 6).held()), None);
        }
        assert_eq!(spared, READ_EVERY - 1);
    }
}
