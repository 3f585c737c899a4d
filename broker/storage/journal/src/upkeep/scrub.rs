//! Reads sealed segments again in the background, to find damage while other replicas can still repair it. Checkpoint
//! files are read after the segments ([`crate::upkeep::scrub_checkpoints`]).

use crate::disk::filesystem::{FileSystem, StoredFile};
use crate::format::footer::Footer;
use crate::format::record::Kind;
use crate::format::segment::{SealedSegment, segment_name};
use crate::reading::reader::ReadableSegment;
use crate::types::{Damage, Finding, GroupKey, Location};
use crate::upkeep::chore::Task;
use crate::upkeep::scrub_checkpoints::CheckpointPlace;
use crate::writing::writer::Journal;
use std::collections::{BTreeMap, VecDeque};

/// Bytes read by one chore ([`crate::upkeep::chore`]).
pub(crate) const STEP_BYTES: u64 = 1 << 20;

/// How far a segment was read.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ScrubPlace {
    pub sealed: SealedSegment,
    offset: u64,
    crc: u32,
}

pub(crate) enum Scrubbed {
    Further(ScrubPlace),
    Sound,
    Damaged { what: String, records: Vec<BadRecord> },
}

/// A record with an invalid payload. It is the segment's last record with this group, kind and index.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BadRecord {
    kind: Kind,
    key: GroupKey,
    index: u64,
    location: Location,
}

#[derive(Default)]
pub(crate) struct Scrub {
    todo: VecDeque<u32>,
    at: Option<ScrubPlace>,
    /// Groups whose checkpoints are read after the segments.
    pub(crate) checkpoints: VecDeque<GroupKey>,
    pub(crate) checkpoint: Option<CheckpointPlace>,
    /// The number of bytes that may be read now.
    credit: u64,
}

impl Scrub {
    pub(crate) fn grant(&mut self, bytes: u64) {
        self.credit = self.credit.saturating_add(bytes).min(2 * STEP_BYTES);
    }

    pub(crate) fn is_under_way(&self) -> bool {
        let segments = self.at.is_some() || !self.todo.is_empty();
        segments || self.checkpoint.is_some() || !self.checkpoints.is_empty()
    }
}

pub(crate) fn scrub<F: StoredFile>(segment: &ReadableSegment<F>, mut place: ScrubPlace) -> Scrubbed {
    let sealed = place.sealed;
    let Some(footer) = Footer::load(&segment.file, sealed.end).filter(|footer| footer.belongs_to(&sealed)) else {
        let what = "its footer is damaged; the next start reads the whole segment".to_owned();
        return Scrubbed::Damaged { what, records: Vec::new() };
    };
    let content_bytes = u64::from(footer.content_bytes);
    let mut buffer = vec![0; STEP_BYTES.min(content_bytes - place.offset) as usize];
    let trouble = match segment.file.read_at(place.offset, &mut buffer) {
        Ok(count) if count == buffer.len() => None,
        Ok(_) => Some("it was truncated".to_owned()),
        Err(error) => Some(format!("reading it at byte {} failed: {error}", place.offset)),
    };
    if let Some(what) = trouble {
        return Scrubbed::Damaged { what, records: bad_records(segment, &footer) };
    }
    place.crc = crc32c::crc32c_append(place.crc, &buffer);
    place.offset += buffer.len() as u64;
    if place.offset < content_bytes {
        return Scrubbed::Further(place);
    }
    match place.crc == footer.content_crc {
        true => Scrubbed::Sound,
        false => Scrubbed::Damaged {
            what: "its contents have changed since they were written".to_owned(),
            records: bad_records(segment, &footer),
        },
    }
}

fn bad_records<F: StoredFile>(segment: &ReadableSegment<F>, footer: &Footer) -> Vec<BadRecord> {
    let mut bad = BTreeMap::new();
    for (record, location) in footer.records().filter(|(record, _)| matches!(record.kind, Kind::Entry | Kind::Body)) {
        let (kind, key, index) = (record.kind, record.key, record.index);
        let place = (key, index, kind as u8);
        match segment.read(location) {
            Ok(_) => bad.remove(&place),
            Err(_) => bad.insert(place, BadRecord { kind, key, index, location }),
        };
    }
    bad.into_values().collect()
}

impl<F: FileSystem> Journal<F> {
    /// Starts comparing all sealed segments and checkpoints with their checksums, at the rate that [`Journal::grant`]
    /// allows. [`Journal::upkeep`] reports damage. Does nothing while a scrub is under way.
    pub fn begin_scrub(&mut self) {
        if !self.keeper.scrub.is_under_way() {
            self.keeper.scrub.todo = self
                .older()
                .keys()
                .copied()
                .filter(|number| self.accounting().usage(*number).footer_bytes > 0)
                .collect();
            self.keeper.scrub.checkpoints = self.checkpoints_in_files().collect();
        }
    }

    pub fn is_scrubbing(&self) -> bool {
        self.keeper.scrub.is_under_way()
    }

    pub(crate) fn scrub_task(&mut self) -> Option<Task<F>> {
        if self.keeper.scrub.credit < STEP_BYTES {
            return None;
        }
        let task = self.scrub_segment_task().or_else(|| self.scrub_checkpoint_task())?;
        self.keeper.scrub.credit -= STEP_BYTES;
        Some(task)
    }

    fn scrub_segment_task(&mut self) -> Option<Task<F>> {
        let place = loop {
            match self.keeper.scrub.at.take() {
                Some(place) => break place,
                None => {
                    let number = self.keeper.scrub.todo.pop_front()?;
                    let sealed = self.older().get(&number).copied();
                    self.keeper.scrub.at = sealed.map(|sealed| ScrubPlace { sealed, offset: 0, crc: 0 });
                }
            }
        };
        let segment = self.open_segment(place.sealed.number)?;
        self.keeper.scrub.at = Some(place);
        Some(Task::Scrub { segment, place })
    }

    pub(crate) fn scrub_done(&mut self, number: u32, found: Scrubbed) {
        match found {
            Scrubbed::Further(place) => self.keeper.scrub.at = Some(place),
            Scrubbed::Sound => self.keeper.scrub.at = None,
            Scrubbed::Damaged { what, records } => {
                self.keeper.scrub.at = None;
                // The segment may have been removed meanwhile.
                if self.older().contains_key(&number) {
                    self.report_damage(number, what, records);
                }
            }
        }
    }

    fn report_damage(&mut self, number: u32, what: String, records: Vec<BadRecord>) {
        self.keeper.reuse.exclude_up_to(number);
        let file = segment_name(number);
        for bad in records {
            let BadRecord { kind, key, index, location } = bad;
            if self.accounting().is_live(kind, key, index, number) {
                let why = format!("entry {index} in {file} at byte {} has a wrong checksum", location.offset);
                self.keeper.news.damaged.push(Damage { key, index, why });
            }
        }
        self.keeper.news.findings.push(Finding { file, what });
    }
}
