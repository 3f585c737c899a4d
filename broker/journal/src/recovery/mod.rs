//! Opens the journal of a stopped or crashed member, so that it can be written to again.
//!
//! 1. The header of the newest segment lists the older ones. A file that is not listed was removed earlier, and came
//!    back after a power loss.
//! 2. Segments are read in order. Of a sealed segment, only the footer is read. A damaged batch that was durable is
//!    corruption of its groups. A damaged last batch in the newest segment is a torn write, and the log is truncated
//!    there.
//! 3. The last batch is written again to a new segment, together with the known corruption. Its first copy may be in
//!    the page cache only, if its sync failed or never happened. Later starts read only the new copy.
//! 4. Files that are not needed any more are removed. Empty files are removed before step 3, which may need their
//!    space.
//!
//! If a file could not be read, the start fails before step 3 ([`unreadable_files`]).
//!
//! | file | holds |
//! |---|---|
//! | `newest_segment` | the newest segment, which may end in a torn write |
//! | `older_segment_fallback` | what older segments can tell about damage |
//! | `unreadable_files` | files that the disk could not read |
//! | `exhausted_disk` | the space for a start on a full volume |
//! | `replay` | finds what each group has on disk |
//! | `dry_run` | the steps of a start that change nothing |
//! | `inspection` | reports on the files of a stopped member |

mod dry_run;
mod exhausted_disk;
pub(crate) mod inspection;
mod newest_segment;
mod older_segment_fallback;
pub(crate) mod replay;
mod unreadable_files;

pub(crate) use self::unreadable_files::{UnreadableFiles, set_aside};

use self::newest_segment::{NewestSegment, removed_segments};
use crate::compact_index_collections::consecutive_entries::EntryRun;
use crate::compact_index_collections::large_map_alias::LargeMap;
use crate::disk::filesystem::{FileSystem, StoredFile};
use crate::disk::free_space::SpaceMonitor;
use crate::disk::member_identity::{self, StoredIdentity};
use crate::format::checkpoint::{self, checkpoint_name, is_checkpoint_name};
use crate::format::footer::{Footer, is_elsewhere};
use crate::format::record::{CheckpointMark, Record, corrupt_record};
use crate::format::segment::{SealedSegment, SegmentHeader, segment_name, segment_number};
use crate::maintenance::accounting::{Accounting, JOURNAL_KEY};
use crate::maintenance::background_tasks;
use crate::maintenance::keep_orphan_checkpoints;
use crate::reading::best_effort_segment_read::{self, WholeSegment};
use crate::reading::low_memory_scan::{CondensedScan, ScanRest};
use crate::reading::reader::{JournalReader, ReadableSegment, Segments};
use crate::reading::segment_scan::{ScanLimit, ScanPlan, Scanned, ScannedBatch};
use crate::recovery::inspection::InspectionDepth;
use crate::recovery::replay::Replay;
use crate::types::{Finding, JournalConfig, JournalError, Location, RaftGroupKey, Recovered, RecoveredGroup};
use crate::writing::writer::{Journal, Resume, Unsealed, batch_bytes};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

/// Number of footers that the disk reads ahead during the replay. A footer has about 5 MiB.
const FOOTERS_AHEAD: usize = 4;

/// The ending of temporary names. Files are renamed when they are complete.
const UNFINISHED: &str = ".tmp";

pub(crate) fn open<F: FileSystem>(fs: F, config: JournalConfig) -> Result<(Journal<F>, Recovered), JournalError> {
    let names = fs.list().map_err(|error| JournalError::io("list", "the data directory", error))?;
    let mut findings = Vec::new();
    let mut unread = UnreadableFiles::new(&names);
    let identity = member_identity::load(&fs, &names, &mut findings, &mut unread)?;
    let mut recovery = Recovery::new(&fs, config, &names, identity, findings);
    recovery.unread_files = unread;
    recovery.run(&names)
}

pub(crate) struct Recovery<F: FileSystem> {
    fs: F,
    config: JournalConfig,
    space: SpaceMonitor,
    identity: Option<StoredIdentity>,
    findings: Vec<Finding>,
    replay: Replay,
    accounting: Accounting,
    segments: Segments<F::File>,
    /// Segments that stay. The new header will list them.
    kept: LargeMap<u32, SealedSegment>,
    /// The sizes of valid footers, by segment.
    footers: BTreeMap<u32, u32>,
    /// Intact segments without a valid footer.
    unsealed: Vec<Unsealed<F>>,
    /// Files to remove once the new segment is durable.
    leftovers: Vec<String>,
    /// Files without contents, which may be removed before the new segment is durable.
    unused: Vec<String>,
    /// A segment after the newest intact one, without a readable header or batch. The number is the end of what was
    /// written to it.
    begun: Option<(String, u64)>,
    /// Unreadable segments after the newest intact one. They may have had batches.
    unread: Vec<String>,
    unread_files: UnreadableFiles,
    /// Files to rename once the new segment is durable.
    set_aside: Vec<String>,
    /// The records of the last batch if it may not be durable. They will be written again to the new segment, and count
    /// as its records.
    tail: Vec<(Record, Location)>,
    /// Files to truncate once the new segment is durable, with their new lengths.
    cuts: Vec<(String, u64)>,
    /// Durable data are unreadable.
    is_damaged: bool,
    /// Set for an inspection, which changes and syncs nothing.
    inspects: Option<InspectionDepth>,
}

impl<F: FileSystem> Recovery<F> {
    fn new(
        fs: &F,
        config: JournalConfig,
        names: &[String],
        identity: Option<StoredIdentity>,
        findings: Vec<Finding>,
    ) -> Self {
        Self {
            fs: fs.clone(),
            space: SpaceMonitor::new(fs, &config),
            config,
            identity,
            findings,
            replay: Replay::default(),
            accounting: Accounting::default(),
            segments: Segments::new(),
            kept: LargeMap::default(),
            footers: BTreeMap::new(),
            unsealed: Vec::new(),
            leftovers: Vec::new(),
            unused: names.iter().filter(|name| name.ends_with(UNFINISHED)).cloned().collect(),
            begun: None,
            unread: Vec::new(),
            unread_files: UnreadableFiles::default(),
            set_aside: Vec::new(),
            tail: Vec::new(),
            cuts: Vec::new(),
            is_damaged: false,
            inspects: None,
        }
    }

    fn run(mut self, names: &[String]) -> Result<(Journal<F>, Recovered), JournalError> {
        let numbers: BTreeSet<u32> = names.iter().filter_map(|name| segment_number(name)).collect();
        let mut checkpoints: Vec<String> = names.iter().filter(|name| is_checkpoint_name(name)).cloned().collect();
        let mut present = numbers.clone();
        let newest = self.find_newest(&mut present)?;
        let is_blank = newest.is_none();
        let mut last_sequence = 0;
        if let Some(newest) = newest {
            last_sequence = self.replay_all(newest, present)?;
        }
        let replay = std::mem::take(&mut self.replay);
        let forgetful = replay.has_unattributed_loss();
        let marks = replay.marks();
        let mut groups = replay.finish(&self.fs);
        self.record_unreadable_checkpoints(&groups, &marks)?;
        self.unread_files.refuse(&self.fs, &mut self.space)?;
        if is_blank {
            self.expect_new_disk()?;
        }
        self.leftovers.extend(self.unread_files.outdated());
        // Unused files are removed first. The new segment may need their space, and an unfinished file would prevent
        // another file from being created under its name.
        let unused = std::mem::take(&mut self.unused);
        self.remove_all(unused);
        self.store_loss(forgetful)?;
        let mut records = self.first_records(&groups);
        let marked: BTreeSet<String> = marks.iter().filter_map(|(key, mark)| checkpoint_name(*key, mark)).collect();
        checkpoints.retain(|name| !marked.contains(name));
        let orphans = keep_orphan_checkpoints::take_needed(&mut checkpoints, &groups);
        self.leftovers.extend(checkpoints);
        let reader = JournalReader::new(std::mem::take(&mut self.segments));
        let is_unread = |number: &u32| self.unread_files.has(&segment_name(*number));
        let unread = self.kept.keys().copied().filter(is_unread).collect();
        let mut journal = Journal::resume(Resume {
            fs: self.fs.clone(),
            config: self.config,
            space: std::mem::take(&mut self.space),
            reader,
            accounting: std::mem::take(&mut self.accounting),
            older: std::mem::take(&mut self.kept),
            unsealed: std::mem::take(&mut self.unsealed),
            next_segment: numbers.last().map_or(1, |number| number + 1),
            next_sequence: last_sequence + 1,
            first_bytes: batch_bytes(&records),
            identity_changes: self.identity.as_ref().map_or(0, |identity| identity.changes),
            orphans,
            unread,
        })?;
        let locations = journal.append(&mut records, false)?;
        self.relocate_tail(&mut groups, &locations);
        self.clean_up()?;
        if let Some(identity) = &self.identity {
            member_identity::repair(&self.fs, identity)?;
        }
        let identity = self.identity.map(|identity| identity.bytes);
        Ok((journal, Recovered { identity, sequence: last_sequence, groups, forgetful, findings: self.findings }))
    }

    /// Fails unless the disk is new. Called when there is no readable segment. This is normal only on a new disk, where
    /// the first segment is created before the identity.
    fn expect_new_disk(&mut self) -> Result<(), JournalError> {
        if self.identity.is_some() {
            // An unreadable segment may become readable again. Without any other segment, every start is refused until
            // then.
            let unread = self.unread.pop().map(|file| JournalError::Unreadable { file });
            return Err(unread.unwrap_or(JournalError::LogMissing));
        }
        self.set_aside.append(&mut self.unread);
        self.unused.extend(self.begun.take().map(|(name, _)| name));
        Ok(())
    }

    /// Returns the first records of the new segment: the last batch again, and the known corruption.
    fn first_records(&mut self, groups: &[RecoveredGroup]) -> Vec<Record> {
        let mut records: Vec<Record> = self.tail.iter().map(|(record, _)| record.clone()).collect();
        for group in groups {
            let Some(corruption) = &group.corruption else { continue };
            let what = format!("this replica is damaged and must not serve: {}", corruption.why);
            self.findings.push(Finding { file: group.key.to_string(), what });
            records.push(corrupt_record(group.key, corruption));
        }
        records
    }

    /// Adds unreadable checkpoint files to `unread_files`, so that the start fails for now. Otherwise these checkpoints
    /// would count as damaged, although the error may be temporary.
    fn record_unreadable_checkpoints(
        &mut self,
        groups: &[RecoveredGroup],
        marks: &BTreeMap<RaftGroupKey, CheckpointMark>,
    ) -> Result<(), JournalError> {
        for group in groups.iter().filter(|group| group.checkpoint.is_none()) {
            // A checkpoint below the start of the log is useless anyway.
            let mark = marks.get(&group.key).filter(|mark| mark.index >= group.compacted);
            let Some(mark) = mark else { continue };
            let Some(name) = checkpoint_name(group.key, mark) else { continue };
            let read = checkpoint::read_file(&self.fs, &name).map_err(|error| JournalError::io("read", &name, error));
            let is_unread = match read {
                Err(error) if error.lacks_descriptors() => return Err(error),
                Err(JournalError::Io { source, .. }) => source.kind() != io::ErrorKind::NotFound,
                Err(_) => true,
                Ok(_) => checkpoint::load(&self.fs, group.key, mark).is_some(),
            };
            if is_unread {
                self.unread_files.record(&name);
            }
        }
        Ok(())
    }

    /// Stores that records were lost which may have belonged to any group. Otherwise, the next start would not notice
    /// the loss, because the missing file is not in the new segment's header.
    ///
    /// Without an identity there is no member yet, so nothing is stored.
    fn store_loss(&mut self, forgetful: bool) -> Result<(), JournalError> {
        let Some(identity) = self.identity.as_mut().filter(|identity| forgetful && !identity.forgetful) else {
            return Ok(());
        };
        identity.changes += 1;
        identity.forgetful = true;
        self.space.with_space(&self.fs, || member_identity::store(&self.fs, identity))
    }

    /// Returns the sequence number of the last batch.
    fn replay_all(&mut self, newest: NewestSegment, present: BTreeSet<u32>) -> Result<u64, JournalError> {
        let removed = removed_segments(&newest.scanned.found, &present);
        let listed = match &newest.older {
            Some(older) => older.clone(),
            None => self.list_older(&newest, &present)?,
        };
        let listed: BTreeMap<u32, SealedSegment> = listed
            .into_iter()
            .filter(|sealed| !removed.contains(&sealed.number))
            .map(|sealed| (sealed.number, sealed))
            .collect();
        for name in present.iter().filter(|number| !listed.contains_key(number)).map(|number| segment_name(*number)) {
            if self.unread_files.is_given_up(&name) {
                // An earlier start gave this file up, but ended before it had renamed it. The file still counts as
                // unreadable.
                self.unread_files.record(&name);
                self.set_aside.push(name);
            } else {
                self.leftovers.push(name);
            }
        }
        self.borrow_space_of_footers(&listed);
        let mut ahead = listed.values().filter(|sealed| present.contains(&sealed.number));
        ahead.by_ref().take(FOOTERS_AHEAD).for_each(|sealed| self.read_ahead(sealed));
        let uncopied = self.uncopied(&newest, &listed, &present)?;
        let before_gaps = self.before_unexplained_gaps(&newest, &listed);
        for sealed in listed.values() {
            if present.contains(&sealed.number) {
                ahead.by_ref().take(1).for_each(|sealed| self.read_ahead(sealed));
                let is_uncopied = uncopied.contains(&sealed.last_sequence);
                let copied_up_to = if is_uncopied { sealed.last_sequence } else { sealed.proven };
                self.replay_sealed(*sealed, copied_up_to, uncopied.first() == Some(&sealed.last_sequence))?;
            } else {
                let name = segment_name(sealed.number);
                self.damage(&name, "the file is missing");
                self.replay.lost(&format!("{name} is missing"));
            }
            if before_gaps.contains(&sealed.number) {
                self.replay.suspect_all();
            }
        }
        let last_sequence = self.replay_newest(newest);
        if self.identity.as_ref().is_some_and(|identity| identity.forgetful) {
            let why =
                "an earlier start found that parts of the log are lost, and the member has not reacted to that yet";
            self.damage("the log", why);
            self.replay.lost(why);
        }
        Ok(last_sequence)
    }

    /// Asks the disk to read the segment's footer ahead. Errors are ignored, since they will appear again when the
    /// footer is read.
    fn read_ahead(&self, sealed: &SealedSegment) {
        if let Ok(file) = self.fs.open(&segment_name(sealed.number)) {
            file.will_be_read(u64::from(sealed.end), 0);
        }
    }

    /// Replays the segment up to the batch `last_sequence`. `is_first` is true for the oldest segment whose last batch
    /// has no copy in a later one.
    fn replay_sealed(&mut self, sealed: SealedSegment, last_sequence: u64, is_first: bool) -> Result<(), JournalError> {
        let number = sealed.number;
        let name = segment_name(number);
        // The footer lists only batches that a later header proves to be durable. If these are all, it is enough.
        if last_sequence <= sealed.proven && self.replay_footer(sealed)? {
            return Ok(());
        }
        let Some(mut whole) = self.read_segment(number)? else {
            self.replay.lost(&format!("the disk cannot open {name}"));
            self.set_aside.push(name);
            return Ok(());
        };
        // Unreadable blocks after the last batch are no loss. They only contained the footer.
        let spared = whole.leave_out_from(u64::from(sealed.end));
        self.record_unreadable(&name, &whole, spared);
        let WholeSegment { file, bytes, unreadable } = whole;
        let header = SegmentHeader::decode(&bytes, &name)?.filter(|header| header.epoch == sealed.epoch);
        if header.is_none() {
            self.damage(&name, "the header is damaged; the batches are searched for");
        }
        let plan = ScanPlan {
            number,
            epoch: sealed.epoch,
            block_bytes: header.as_ref().map_or(self.config.block_bytes, |header| header.block_bytes),
            start: header.as_ref().map(SegmentHeader::stored_bytes),
            first_sequence: sealed.first_sequence,
            limit: ScanLimit::Sealed { last_sequence, proven: sealed.proven },
        };
        let (mut scanned, found) = CondensedScan::of(&plan, &bytes);
        scanned.complete_footer(&bytes, sealed.proven, found.cut);
        // A footer at an absurd offset would make the file huge, and a later start may read all of it.
        let has_place_for_footer = u64::from(sealed.end) <= bytes.len() as u64 + self.config.segment_bytes;
        drop(bytes);
        let segment = Arc::new(ReadableSegment::new(file, sealed.epoch));
        let has_batches = scanned.found.iter().any(|found| matches!(found, Scanned::Batch(_)));
        let rest = self.take_condensed(number, scanned);
        if let Some(footer) = rest.footer.filter(|_| header.is_some() && has_place_for_footer) {
            self.unsealed.push(Unsealed { sealed, segment: Arc::clone(&segment), footer });
        }
        for found in rest.found {
            let is_unproven = matches!(&found, Scanned::Batch(batch) if batch.sequence > sealed.proven);
            self.take(number, found, is_unproven);
        }
        if is_first && unreadable.last().is_some_and(|block| block.end > found.cut) {
            // A crash leaves no unreadable block, so this is no torn write.
            let why = format!("{name} is unreadable at its end, where the last write was");
            self.damage(&name, &why);
            self.replay.lost(&why);
        }
        if !unreadable.is_empty() && !has_batches {
            // The file is renamed and not removed, since it may become readable. A file with readable batches is
            // renamed later, when nothing in it is live.
            self.set_aside.push(name);
            return Ok(());
        }
        if spared > 0 {
            // The file is truncated after its last batch. The new footer then gets other blocks than the unreadable
            // ones.
            self.cuts.push((name, u64::from(sealed.end)));
        }
        self.segments.insert(number, segment);
        self.keep(sealed);
        Ok(())
    }

    /// Replays the segment's footer. Returns false if the caller must read the batches instead: the segment has no
    /// valid footer, or an inspection reads every byte. Such an inspection needs the footer only if the segment's
    /// contents are damaged ([`Recovery::matches_footer`]).
    ///
    /// The footer lists only batches that a later header proves to be durable. A batch that may not have reached the
    /// disk is replayed from its copy in the next segment. The copy was durable before the footer was written.
    fn replay_footer(&mut self, sealed: SealedSegment) -> Result<bool, JournalError> {
        let number = sealed.number;
        let name = segment_name(number);
        let Some(file) = best_effort_segment_read::open(&self.fs, &name)? else { return Ok(false) };
        let Some(footer) = Footer::load(&file, sealed.end).filter(|footer| footer.belongs_to(&sealed)) else {
            return Ok(false);
        };
        self.footers.insert(number, footer.stored_bytes);
        let looks_closely = self.inspects == Some(InspectionDepth::EveryByte);
        if looks_closely && self.matches_footer(&footer, &file, &name) {
            return Ok(false);
        }
        let segment = Arc::new(ReadableSegment::new(file, sealed.epoch));
        let mut records = footer.records();
        let mut run = EntryRun::default();
        for (record, location) in records.by_ref() {
            if looks_closely && is_elsewhere(record.kind) && segment.read(location).is_err() {
                self.take_run(&mut run, number);
                self.replay.unreadable(&record);
                continue;
            }
            if run.add(&record, location) {
                continue;
            }
            self.take_run(&mut run, number);
            if !run.add(&record, location) {
                self.replay.apply(&record, location);
                self.accounting.apply(&record, number, location.len);
            }
        }
        self.take_run(&mut run, number);
        if !records.is_complete() {
            self.damage(&name, "the footer has a valid checksum, but invalid contents");
            self.replay.lost(&format!("the footer of {name} has invalid contents"));
        }
        self.segments.insert(number, segment);
        self.keep(sealed);
        Ok(true)
    }

    fn take_run(&mut self, run: &mut EntryRun, segment: u32) {
        if !run.is_empty() {
            self.replay.entries(run);
            self.accounting.entries(run, segment);
            run.clear();
        }
    }

    /// Whether the segment's contents match the checksum in its footer. If not, the caller checks each record that the
    /// footer lists, because a damaged batch header would hide the intact records of its batch.
    fn matches_footer(&mut self, footer: &Footer, file: &F::File, name: &str) -> bool {
        let mut content = vec![0; footer.content_bytes as usize];
        let is_sound =
            file.read_at(0, &mut content).is_ok() && holdfast_checksum::crc32c(&content) == footer.content_crc;
        if !is_sound {
            self.damage(name, "its contents do not match the checksum in its footer");
        }
        is_sound
    }

    /// Replays the intact batches at the beginning of a segment. The caller passes the rest to [`Self::take`].
    fn take_condensed(&mut self, segment: u32, scanned: CondensedScan) -> ScanRest {
        if matches!(scanned.found.first(), Some(Scanned::Batch(_))) {
            self.account_for_tail();
        }
        scanned.replay(segment, |record, location| {
            self.replay.apply(record, location);
            self.accounting.apply(record, segment, location.len);
        })
    }

    /// Replays a batch, or notes lost batches. `is_tail` means that the batch may not be durable.
    fn take(&mut self, segment: u32, found: Scanned, is_tail: bool) {
        let name = segment_name(segment);
        match found {
            Scanned::Lost { first_sequence, offset } => {
                let why = format!("batch {first_sequence} in {name} at byte {offset} is unreadable");
                self.damage(&name, &format!("{why}; it was durable, so this is no torn write"));
                self.replay.lost(&why);
            }
            Scanned::Batch(ScannedBatch { sequence, offset, records, damaged, rest }) => {
                self.account_for_tail();
                for listed in &damaged {
                    let why = format!("batch {sequence} in {name} at byte {offset} is damaged");
                    let what = match listed.key {
                        JOURNAL_KEY => "the record of removed segments has a wrong checksum".to_owned(),
                        key => format!("records of {key} have wrong checksums"),
                    };
                    self.damage(&name, &format!("{why}: {what}"));
                    self.replay.damaged(listed, &why);
                    // Only an inspection uses the valid records of a damaged group. After a start, the peers send all
                    // records of the batch again, so that the log is written without gaps.
                    if self.inspects.is_some() {
                        self.replay.take_rest(listed, &rest);
                    }
                    self.accounting.damaged(listed, segment);
                }
                records.iter().for_each(|(record, location)| self.replay.apply(record, *location));
                self.tail = records;
                if !is_tail {
                    self.account_for_tail();
                }
                // Records about removed segments need no copy. The header of the new segment lists the remaining
                // segments.
                self.tail.retain(|(record, _)| record.key != JOURNAL_KEY);
            }
        }
    }

    /// Counts the records of the last batch, at the locations from which they were read.
    fn account_for_tail(&mut self) {
        for (record, location) in std::mem::take(&mut self.tail) {
            self.accounting.apply(&record, location.segment, location.len);
        }
    }

    /// Replaces the locations of the last batch by those of its copy in the new segment.
    fn relocate_tail(&self, groups: &mut [RecoveredGroup], locations: &[Location]) {
        let old = self.tail.iter().map(|(_, location)| *location);
        let moved: BTreeMap<Location, Location> = old.zip(locations.iter().copied()).collect();
        let keys: BTreeSet<RaftGroupKey> = self.tail.iter().map(|(record, _)| record.key).collect();
        let segment = self.tail.first().map(|(_, location)| location.segment);
        for group in groups.iter_mut().filter(|group| keys.contains(&group.key)) {
            let entries = group.entries.iter_mut().map(|entry| &mut entry.location);
            let all = entries.chain(group.bodies.iter_mut().map(|(_, location)| location));
            // There may be millions of locations. Only those in the segment of the last batch can have changed, so only
            // these are looked up.
            for location in all.filter(|location| Some(location.segment) == segment) {
                if let Some(new) = moved.get(location) {
                    *location = *new;
                }
            }
        }
    }

    fn remove_all(&mut self, unneeded: Vec<String>) {
        self.findings.extend(unneeded.iter().filter_map(|name| background_tasks::remove(&self.fs, name)));
    }

    fn clean_up(&mut self) -> Result<(), JournalError> {
        let leftovers = std::mem::take(&mut self.leftovers);
        self.remove_all(leftovers);
        self.findings.extend(std::mem::take(&mut self.set_aside).iter().map(|name| set_aside(&self.fs, name)));
        for (name, end) in std::mem::take(&mut self.cuts) {
            let file = self.fs.open(&name).map_err(|error| JournalError::io("open", &name, error))?;
            file.set_len(end).map_err(|error| JournalError::io("cut", &name, error))?;
        }
        self.fs.sync_dir().map_err(|error| JournalError::io("sync", "the data directory", error))
    }

    /// Lists the segment in the next header, and registers it in the accounting, even if it has no valid record.
    /// Otherwise the journal would never remove the segment, and every start would report it as damaged.
    fn keep(&mut self, sealed: SealedSegment) {
        self.accounting.sealed(&sealed);
        self.accounting.set_footer(sealed.number, self.footers.get(&sealed.number).copied().unwrap_or(0));
        if let Some(segment) = self.segments.get(&sealed.number) {
            segment.set_sorted(self.accounting.is_sorted(sealed.number));
        }
        self.kept.insert(sealed.number, sealed);
    }

    fn damage(&mut self, file: &str, what: &str) {
        self.is_damaged = true;
        self.find(file, what);
    }

    fn find(&mut self, file: &str, what: &str) {
        self.findings.push(Finding { file: file.to_owned(), what: what.to_owned() });
    }

    /// Returns `None` if the disk cannot open the file.
    fn read_segment(&mut self, number: u32) -> Result<Option<WholeSegment<F::File>>, JournalError> {
        let whole = WholeSegment::read(&self.fs, number, self.config.block_bytes)?;
        if whole.is_none() {
            let name = segment_name(number);
            self.damage(&name, "the disk cannot open it");
            self.unread_files.record(&name);
        }
        Ok(whole)
    }

    /// Reports the unreadable blocks of a segment. `spared` counts unreadable blocks outside the log, which are no
    /// damage.
    fn record_unreadable(&mut self, name: &str, whole: &WholeSegment<F::File>, spared: usize) {
        if spared > 0 {
            self.find(name, &format!("the disk cannot read {spared} blocks of it, which were not in use"));
        }
        if !whole.unreadable.is_empty() {
            self.damage(name, &format!("the disk cannot read {} blocks of it", whole.unreadable.len()));
            self.unread_files.record(name);
        }
    }
}
