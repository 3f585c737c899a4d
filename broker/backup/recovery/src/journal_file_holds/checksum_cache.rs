//! Caches the SHA-256 checksums of write-ahead log files (journal segments), so that a backup need not reread the files
//! that an earlier backup has hashed.
//!
//! The cache survives restarts. It matters for streams, which keep most of their segments for a long time.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use holdfast_journal::{FileSystem, HeldFile, StoredFile, is_segment};
use holdfast_manifests::manifest::{FileEntry, hex};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::read_file;

/// In the journal's directory: the SHA-256 of some JSON, and that JSON. It is only a cache, which older builds ignore.
const FILE: &str = "backup-checksums";
/// A file is read again for every backup of this many. A sum that was remembered from before a disk damaged the file
/// makes each copy of that file unusable, and the damage may not be known yet.
const READ_EVERY: u64 = 16;
/// So much of a segment's start has its random epoch, and so much of its end the last checksums.
const EDGE_BYTES: u64 = 4096;

#[derive(Clone, Debug, Serialize, Deserialize)]
struct CachedChecksum {
    length: u64,
    /// The SHA-256 of the first and the last bytes. It tells the segment from that of another journal.
    edges: String,
    sha256: String,
}

/// The sums of one journal. A segment is only appended to, and its name is not used again.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ChecksumCache {
    /// By name.
    sums: BTreeMap<String, CachedChecksum>,
    backups: u64,
    /// The segments that are known to be damaged. Each backup reads them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    damaged: BTreeSet<String>,
}

fn edges_of<F: FileSystem>(hold: &F, name: &str, length: u64) -> io::Result<String> {
    let (file, mut sum) = (hold.open(name)?, Sha256::new());
    let mut edge = vec![0; length.min(EDGE_BYTES) as usize];
    for at in [0, length.saturating_sub(EDGE_BYTES)] {
        let count = file.read_at(at, &mut edge)?;
        sum.update(&edge[..count]);
    }
    Ok(hex(&sum.finalize()))
}

impl ChecksumCache {
    /// Knows nothing if the file is missing or damaged.
    pub fn load<F: FileSystem>(journal: &F) -> ChecksumCache {
        let bytes = read_file(journal, FILE).unwrap_or_default();
        let whole = bytes.split_first_chunk::<32>().filter(|(sum, json)| Sha256::digest(json)[..] == sum[..]);
        whole.and_then(|(_, json)| serde_json::from_slice(json).ok()).unwrap_or_default()
    }

    /// It syncs nothing: a file that is torn or lost only costs the next backup time.
    ///
    /// # Errors
    /// Fails if the disk reports an error.
    pub fn save<F: FileSystem>(&self, journal: &F) -> io::Result<()> {
        match journal.remove(FILE) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ if self.sums.is_empty() && self.damaged.is_empty() => return Ok(()),
            _ => {}
        }
        let json = serde_json::to_vec(self)?;
        journal.create(FILE, 0)?.write_at(0, &[&Sha256::digest(&json)[..], &json].concat())
    }

    /// Forgets the sums of these files for good, also on the disk.
    ///
    /// # Errors
    /// Fails if the disk reports an error.
    pub fn record_damage<F: FileSystem>(&mut self, journal: &F, files: &[String]) -> io::Result<()> {
        let before = self.damaged.len();
        self.damaged.extend(files.iter().filter(|name| is_segment(name)).cloned());
        if self.damaged.len() == before {
            return Ok(());
        }
        self.sums.retain(|name, _| !self.damaged.contains(name));
        self.damaged.retain(|name| !journal.open(name).is_err_and(|error| error.kind() == io::ErrorKind::NotFound));
        self.save(journal)?;
        journal.sync_dir()
    }

    /// Takes the sums of a clone with which a backup was read. False if one of them is of a file that was found damaged
    /// meanwhile: that backup must be read again.
    #[must_use]
    pub fn adopt(&mut self, mut read: ChecksumCache) -> bool {
        let outdated = read.sums.extract_if(.., |name, _| self.damaged.contains(name)).count();
        (self.sums, self.backups) = (read.sums, read.backups);
        outdated == 0
    }

    /// The sum of a file, unless it must be read. The files take turns at that, by their numbers.
    pub(super) fn of<F: FileSystem>(&self, hold: &F, file: &HeldFile) -> Option<String> {
        let known = self.sums.get(&file.name).filter(|known| known.length == file.length)?;
        let number: u64 = file.name.trim_matches(|it: char| !it.is_ascii_digit()).parse().ok()?;
        let is_due = (number + self.backups).is_multiple_of(READ_EVERY);
        (!is_due && edges_of(hold, &file.name, file.length).ok()? == known.edges).then(|| known.sha256.clone())
    }

    /// Remembers the files of a backup, and no others.
    pub(super) fn keep<F: FileSystem>(&mut self, hold: &F, files: &[FileEntry]) {
        let known = |FileEntry { name, length, sha256, .. }: FileEntry| {
            let edges = edges_of(hold, &name, length).ok()?;
            Some((name, CachedChecksum { length, edges, sha256 }))
        };
        let sound = files.iter().filter(|file| is_segment(&file.name) && !self.damaged.contains(&file.name));
        self.sums = sound.cloned().filter_map(known).collect();
        self.backups += 1;
    }
}

#[cfg(test)]
mod tests {
    use holdfast_journal::RealFileSystem;

    use super::*;

    fn file(fs: &RealFileSystem, name: &str) -> FileEntry {
        fs.create(name, 0).unwrap().write_at(0, &[1; 10_001]).unwrap();
        FileEntry { name: name.into(), length: 10_000, file_bytes: 10_001, sha256: "sum".into() }
    }

    #[test]
    fn after_a_restart_a_backup_reads_under_a_tenth_of_the_segments_and_each_in_its_turn() {
        for count in [16, 160] {
            let dir = tempfile::tempdir().unwrap();
            let fs = RealFileSystem::new(dir.path()).unwrap();
            let files: Vec<_> = (0..count).map(|number| file(&fs, &format!("segment-{number:010}.log"))).collect();
            let (mut known, mut ever_read) = (ChecksumCache::default(), std::collections::BTreeSet::new());
            for _ in 0..READ_EVERY {
                known.keep(&fs, &files);
                known.save(&fs).unwrap();
                known = ChecksumCache::load(&fs);
                let read: Vec<_> = files.iter().filter(|file| known.of(&fs, &file.held()).is_none()).collect();
                assert!(read.len() * 10 < count, "{} of {count}", read.len());
                ever_read.extend(read.iter().map(|file| &file.name));
            }
            assert_eq!(ever_read.len(), count);
        }
    }

    #[test]
    fn damage_outlasts_a_restart_and_a_backup_that_is_being_read() {
        let dir = tempfile::tempdir().unwrap();
        let (fs, mut known) = (RealFileSystem::new(dir.path()).unwrap(), ChecksumCache::default());
        let files = [1, 2].map(|number| file(&fs, &format!("segment-{number:010}.log")));
        known.keep(&fs, &files);
        let being_read = known.clone();
        known.record_damage(&fs, &[files[0].name.clone()]).unwrap();
        assert!(!known.adopt(being_read));
        for mut known in [known, ChecksumCache::load(&fs)] {
            known.keep(&fs, &files);
            assert_eq!(files.each_ref().map(|file| known.of(&fs, &file.held()).is_some()), [false, true]);
            assert!(known.adopt(known.clone()));
        }
    }

    #[test]
    fn only_the_same_segment_is_known_and_only_from_a_whole_file() {
        const SEGMENT: &str = "segment-0000000001.log";
        // The last one is in the text "sum", so that the JSON stays valid.
        for (changed, from_end) in [(SEGMENT, 10_001), (SEGMENT, 2), (FILE, 18)] {
            let dir = tempfile::tempdir().unwrap();
            let (fs, mut known) = (RealFileSystem::new(dir.path()).unwrap(), ChecksumCache::default());
            let files = [file(&fs, SEGMENT), file(&fs, "identity")];
            known.keep(&fs, &files);
            known.save(&fs).unwrap();
            let sum = |file: HeldFile| ChecksumCache::load(&fs).of(&fs, &file);
            assert_eq!(sum(files[0].held()).as_deref(), Some("sum"));
            assert_eq!(sum(files[1].held()), None);
            assert_eq!(sum(HeldFile { length: 10_001, ..files[0].held() }), None);
            let (file, mut byte) = (fs.open(changed).unwrap(), [0]);
            let at = file.len().unwrap() - from_end;
            file.read_at(at, &mut byte).unwrap();
            file.write_at(at, &[byte[0] ^ 1]).unwrap();
            assert_eq!(sum(files[0].held()), None, "{changed} at {at}");
        }
    }
}
