//! Damages the journal files of a stopped member, as a bad disk would.
//!
//! Files consist of blocks of 4096 bytes. Each batch begins at a block, with its magic and its size. Its records follow
//! one another, each with its kind, size and group (`broker/journal/src/format/record.rs`).

use std::fs::OpenOptions;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use holdfast_journal::{InspectionDepth, RealFileSystem, inspect};
use rand::Rng as _;
use rand::rngs::StdRng;

/// Batches begin at multiples of this.
const BLOCK: usize = 4096;
/// A disk writes this many bytes atomically.
const SECTOR: usize = 512;
const BATCH_MAGIC: &[u8] = b"HFBT";
const BATCH_HEADER_BYTES: usize = 48;
const LISTED_GROUP_BYTES: usize = 72;
const RECORD_MAGIC: &[u8] = b"HF";
const RECORD_HEADER_BYTES: usize = 56;
const FOOTER_MAGIC: &[u8] = b"HFFOOTER";

/// Records whose loss has special consequences.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CriticalRecord {
    /// A term and its vote, which no peer can restore.
    Vote,
    /// A log entry of the metadata (group 0).
    Metadata,
}

impl CriticalRecord {
    fn is(self, kind: u8, group: u64) -> bool {
        match self {
            Self::Vote => kind == 2,
            Self::Metadata => kind == 1 && group == 0,
        }
    }
}

pub struct JournalFiles {
    dir: PathBuf,
}

impl JournalFiles {
    /// The journal in the data directory `dir`.
    pub fn of(dir: &Path) -> Self {
        Self { dir: dir.join("journal") }
    }

    fn named(&self, is: impl Fn(&str) -> bool) -> Result<Vec<PathBuf>> {
        let entries = std::fs::read_dir(&self.dir).with_context(|| self.dir.display().to_string())?;
        let name = |path: &PathBuf| path.file_name().is_some_and(|name| is(&name.to_string_lossy()));
        let mut files: Vec<PathBuf> = entries.filter_map(|entry| Some(entry.ok()?.path())).filter(name).collect();
        files.sort();
        Ok(files)
    }

    /// Returns the segments, oldest first.
    ///
    /// # Errors
    /// If there is none.
    pub fn segments(&self) -> Result<Vec<PathBuf>> {
        let segments = self.named(|name| name.starts_with("segment-"))?;
        ensure!(!segments.is_empty(), "no segments in {}", self.dir.display());
        Ok(segments)
    }

    /// The segments that have batches, oldest first. A preallocated segment has none.
    fn written_segments(&self) -> Result<Vec<PathBuf>> {
        let written = |segment: &PathBuf| std::fs::read(segment).is_ok_and(|bytes| !find_batches(&bytes).is_empty());
        Ok(self.segments()?.into_iter().filter(written).collect())
    }

    /// The segment that is being written.
    ///
    /// # Errors
    /// If there is none.
    pub fn open_segment(&self) -> Result<PathBuf> {
        self.written_segments()?.pop().context("an open segment")
    }

    /// The newest sealed segment.
    ///
    /// # Errors
    /// If there is none.
    pub fn sealed_segment(&self) -> Result<PathBuf> {
        let mut segments = self.written_segments()?;
        segments.pop();
        segments.pop().context("a sealed segment")
    }

    /// Returns the checkpoint files of groups. Group 0 comes first.
    ///
    /// # Errors
    /// If they cannot be listed.
    pub fn checkpoints(&self) -> Result<Vec<PathBuf>> {
        self.named(|name| name.starts_with("checkpoint-"))
    }

    /// The copies of the member's identity.
    ///
    /// # Errors
    /// If they cannot be listed.
    pub fn identities(&self) -> Result<Vec<PathBuf>> {
        self.named(|name| name.starts_with("identity-"))
    }
}

/// Returns the positions of the batches in a segment.
///
/// # Errors
/// If the segment cannot be read, or has none.
pub fn batches(segment: &Path) -> Result<Vec<Range<usize>>> {
    let found = find_batches(&std::fs::read(segment)?);
    ensure!(!found.is_empty(), "no batches in {}", segment.display());
    Ok(found)
}

fn find_batches(bytes: &[u8]) -> Vec<Range<usize>> {
    let mut found = Vec::new();
    let mut at = 0;
    while let Some(header) = bytes.get(at..at + BATCH_HEADER_BYTES) {
        // A file that is used again still has batches with the epoch of an older segment.
        if !header.starts_with(BATCH_MAGIC) || header[8..16] != bytes[32..40] {
            at += BLOCK;
            continue;
        }
        let end = records_at(header, at) + number(header, 32);
        found.push(at..end.min(bytes.len()));
        at = end.next_multiple_of(BLOCK);
    }
    found
}

/// Reads a little-endian number of four bytes.
fn number(bytes: &[u8], at: usize) -> usize {
    bytes[at..at + 4].iter().rev().fold(0, |sum, byte| sum << 8 | usize::from(*byte))
}

/// The position of the first record in the batch at `at`.
fn records_at(header: &[u8], at: usize) -> usize {
    at + BATCH_HEADER_BYTES + number(header, 44) * LISTED_GROUP_BYTES
}

/// Returns the position of the last record of the wanted kind. The segment's last batch does not count, because damage
/// there looks like a torn tail.
///
/// # Errors
/// If the segment cannot be read.
pub fn critical_record(segment: &Path, wanted: CriticalRecord) -> Result<Option<Range<usize>>> {
    Ok(find_record(&std::fs::read(segment)?, wanted))
}

fn find_record(bytes: &[u8], wanted: CriticalRecord) -> Option<Range<usize>> {
    let mut batches = find_batches(bytes);
    batches.pop();
    let mut found = None;
    for batch in batches {
        let mut at = records_at(&bytes[batch.clone()], batch.start);
        while let Some(header) = bytes[..batch.end].get(at..at + RECORD_HEADER_BYTES)
            && header.starts_with(RECORD_MAGIC)
        {
            let end = at + RECORD_HEADER_BYTES + number(header, 8);
            // Group ids are small numbers, so their first four bytes are enough.
            if wanted.is(header[2], number(header, 24) as u64) {
                found = Some(at..end.min(batch.end));
            }
            at = end;
        }
    }
    found
}

/// Returns the position of the magic at the beginning of a segment's footer. A segment that was open at a crash has no
/// footer.
///
/// # Errors
/// If the segment cannot be read.
pub fn footer(segment: &Path) -> Result<Option<Range<usize>>> {
    let end = batches(segment)?.pop().context("a last batch")?.end.next_multiple_of(BLOCK);
    let bytes = std::fs::read(segment)?;
    let is_there = bytes.get(end..).is_some_and(|rest| rest.starts_with(FOOTER_MAGIC));
    Ok(is_there.then_some(end..end + FOOTER_MAGIC.len()))
}

/// Returns the damage that the journal's own reader finds in a stopped member's files.
///
/// # Errors
/// If the files cannot be read at all, or the reader finds no damage.
pub fn findings(dir: &Path) -> Result<Vec<String>> {
    let found = inspect(&RealFileSystem::new(&dir.join("journal"))?, InspectionDepth::EveryByte)?;
    ensure!(found.is_damaged, "the journal reads as if nothing had been damaged");
    Ok(found.findings.iter().map(ToString::to_string).collect())
}

/// Flips one bit of a byte.
///
/// # Errors
/// If the file cannot be changed.
pub fn flip(path: &Path, at: usize, bit: u32) -> Result<()> {
    let file = OpenOptions::new().read(true).write(true).open(path)?;
    let mut byte = [0];
    file.read_exact_at(&mut byte, at as u64)?;
    byte[0] ^= 1 << (bit % 8);
    file.write_all_at(&byte, at as u64)?;
    Ok(file.sync_all()?)
}

/// Flips a random bit of a file.
///
/// # Errors
/// If the file is empty or cannot be changed.
pub fn flip_somewhere(path: &Path, rng: &mut StdRng) -> Result<()> {
    let size = usize::try_from(std::fs::metadata(path)?.len())?;
    ensure!(size > 0, "{} is empty", path.display());
    flip(path, rng.random_range(0..size), rng.random_range(0..8))
}

/// Overwrites a range with zeros, as if it had never been written.
///
/// # Errors
/// If the file cannot be changed.
pub fn zero(path: &Path, range: Range<usize>) -> Result<()> {
    let file = OpenOptions::new().write(true).open(path)?;
    file.write_all_at(&vec![0; range.len()], range.start as u64)?;
    Ok(file.sync_all()?)
}

/// Overwrites the last batch with zeros from a random byte on, as if the rest had not been written.
///
/// # Errors
/// If the file cannot be changed.
pub fn tear(path: &Path, rng: &mut StdRng) -> Result<String> {
    let last = batches(path)?.pop().context("a last batch")?;
    let cut = rng.random_range(last.clone());
    zero(path, cut..last.end)?;
    Ok(format!("{} of the {} bytes of the last batch written", cut - last.start, last.len()))
}

/// Overwrites sectors of the last batch with zeros, but keeps later ones, as if a disk had written the later ones
/// first.
///
/// # Errors
/// If the file cannot be changed.
pub fn tear_out_of_order(path: &Path, rng: &mut StdRng) -> Result<String> {
    let last = batches(path)?.pop().context("a last batch")?;
    let sectors = last.len().div_ceil(SECTOR);
    // At least one sector is overwritten. If the batch has several sectors, the last one is kept.
    let missing = rng.random_range(0..sectors.saturating_sub(1).max(1));
    for sector in (0..sectors).filter(|sector| *sector <= missing) {
        if sector == missing || rng.random_bool(0.5) {
            let start = last.start + sector * SECTOR;
            zero(path, start..(start + SECTOR).min(last.end.next_multiple_of(SECTOR)))?;
        }
    }
    Ok(format!("sector {missing} of {sectors} of the last batch missing, later ones there"))
}

/// Overwrites one block of the segment by another, like a misdirected write.
///
/// # Errors
/// If the file cannot be changed.
pub fn misdirect(path: &Path, rng: &mut StdRng) -> Result<String> {
    let found = batches(path)?;
    ensure!(found.len() > 4, "only {} batches in {}", found.len(), path.display());
    let from = rng.random_range(0..found.len() / 2);
    let to = rng.random_range(found.len() / 2..found.len() - 1);
    copy_block(path, found[from].start, path, found[to].start)?;
    Ok(format!("the block of batch {from} written over that of batch {to} of {}", found.len()))
}

/// Copies a block from one position to another.
///
/// # Errors
/// If the files cannot be read or changed.
pub fn copy_block(from: &Path, at: usize, to: &Path, place: usize) -> Result<()> {
    let mut block = vec![0; BLOCK];
    std::fs::File::open(from)?.read_exact_at(&mut block, at as u64)?;
    let file = OpenOptions::new().write(true).open(to)?;
    file.write_all_at(&block, place as u64)?;
    Ok(file.sync_all()?)
}

#[cfg(test)]
mod tests {
    use holdfast_journal::{Batch, BatchId, Incarnation, Journal, JournalConfig, Op, RaftGroupKey};

    use super::*;

    fn batch(records_bytes: usize, groups: usize) -> Vec<u8> {
        let mut bytes = BATCH_MAGIC.to_vec();
        bytes.resize(BATCH_HEADER_BYTES, 0);
        bytes[32..36].copy_from_slice(&u32::try_from(records_bytes).unwrap().to_le_bytes());
        bytes[44..48].copy_from_slice(&u32::try_from(groups).unwrap().to_le_bytes());
        bytes.resize(BATCH_HEADER_BYTES + records_bytes + groups * LISTED_GROUP_BYTES, 7);
        bytes
    }

    #[test]
    fn journal_batches_are_found_in_a_segment() {
        let mut segment = vec![1; BLOCK];
        segment.extend(batch(5000, 2));
        segment.resize(3 * BLOCK, 0);
        segment.extend(batch(10, 1));
        segment.resize(8 * BLOCK, 0);
        let first = BLOCK..BLOCK + 5000 + 48 + 144;
        let second = 3 * BLOCK..3 * BLOCK + 10 + 48 + 72;
        assert_eq!(find_batches(&segment), Vec::<Range<usize>>::new(), "they have another epoch than the segment");
        segment.copy_within(BLOCK + 8..BLOCK + 16, 32);
        assert_eq!(find_batches(&segment), vec![first, second]);
        assert_eq!(find_batches(&[0; 3 * BLOCK]), Vec::<Range<usize>>::new());
    }

    #[test]
    fn the_last_vote_and_metadata_records_are_found_in_the_journal() {
        let dir = tempfile::tempdir().unwrap();
        let files = RealFileSystem::new(dir.path()).unwrap();
        let (mut journal, _) = Journal::open(files, JournalConfig::default()).unwrap();
        let key = |group| RaftGroupKey { group, incarnation: Incarnation::default() };
        let text = |group, index| format!("entry {index} of group {group}");
        let entry = |group, index| Op::Entry { key: key(group), index, term: 1, payload: text(group, index).into() };
        let vote = |vote| Op::HardState { key: key(0), term: 1, vote, commit: 0 };
        let batches = [vec![entry(0, 1), entry(7, 1), vote(3)], vec![entry(7, 2)], vec![vote(4), entry(0, 2)]];
        for (id, ops) in batches.into_iter().enumerate() {
            journal.write_many(&[Batch { id: BatchId(id as u64), ops }]).unwrap();
        }
        let segment = JournalFiles { dir: dir.path().to_path_buf() }.open_segment().unwrap();
        let bytes = std::fs::read(&segment).unwrap();
        let found = |wanted| bytes[critical_record(&segment, wanted).unwrap().unwrap()].to_vec();
        assert!(
            found(CriticalRecord::Metadata).ends_with(b"entry 1 of group 0"),
            "the second one is in the last batch"
        );
        let payload = &found(CriticalRecord::Vote)[RECORD_HEADER_BYTES..];
        assert_eq!(payload[0], 3);
    }
}
