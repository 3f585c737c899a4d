//! Reads checkpoint files again in the background, as [`crate::upkeep::scrub`] does with segments. While a replica runs, its
//! state is in memory, so a damaged checkpoint can be replaced. The next start would find the damage too late.

use crate::disk::filesystem::{FileSystem, StoredFile};
use crate::format::checkpoint::{CHECKPOINT_CRC_AT, checkpoint_name};
use crate::types::{Finding, GroupKey};
use crate::upkeep::chore::Task;
use crate::upkeep::scrub::STEP_BYTES;
use crate::writing::writer::Journal;
use std::io;

/// How far a checkpoint file was read.
#[derive(Clone, Debug)]
pub(crate) struct CheckpointPlace {
    key: GroupKey,
    name: String,
    offset: u64,
    crc: u32,
    /// The checksum in the file's header.
    stated: u32,
}

pub(crate) enum CheckpointScrubbed {
    Further(CheckpointPlace),
    Sound,
    Damaged { key: GroupKey, name: String, what: String },
}

pub(crate) fn scrub_checkpoint<F: FileSystem>(fs: &F, mut place: CheckpointPlace) -> CheckpointScrubbed {
    let (read, len) = match read_on(fs, &place) {
        Ok(found) => found,
        Err(error) => {
            let what = format!("reading it at byte {} failed: {error}", place.offset);
            return place.damaged(what);
        }
    };
    let mut rest = &read[..];
    if place.offset == 0 {
        let Some((before, [a, b, c, d, after @ ..])) = read.split_at_checked(CHECKPOINT_CRC_AT) else {
            return place.damaged("it was truncated".to_owned());
        };
        place.stated = u32::from_le_bytes([*a, *b, *c, *d]);
        place.crc = crc32c::crc32c(before);
        rest = after;
    }
    place.crc = crc32c::crc32c_append(place.crc, rest);
    place.offset += read.len() as u64;
    match place.offset >= len || read.is_empty() {
        false => CheckpointScrubbed::Further(place),
        true if place.crc == place.stated => CheckpointScrubbed::Sound,
        true => place.damaged("its contents have changed since they were written".to_owned()),
    }
}

/// Returns the next bytes, and the size of the file.
fn read_on<F: FileSystem>(fs: &F, place: &CheckpointPlace) -> io::Result<(Vec<u8>, u64)> {
    let file = fs.open(&place.name)?;
    let len = file.len()?;
    let mut buffer = vec![0; len.saturating_sub(place.offset).min(STEP_BYTES) as usize];
    let count = file.read_at(place.offset, &mut buffer)?;
    buffer.truncate(count);
    Ok((buffer, len))
}

impl CheckpointPlace {
    fn damaged(self, what: String) -> CheckpointScrubbed {
        CheckpointScrubbed::Damaged { key: self.key, name: self.name, what }
    }
}

impl<F: FileSystem> Journal<F> {
    pub(crate) fn checkpoints_in_files(&self) -> impl Iterator<Item = GroupKey> {
        let in_file = |(key, mark)| checkpoint_name(key, mark).map(|_| key);
        self.accounting().marks().filter_map(in_file)
    }

    /// Continues with the present checkpoint, or begins the next one.
    pub(crate) fn scrub_checkpoint_task(&mut self) -> Option<Task<F>> {
        let place = match self.keeper.scrub.checkpoint.take() {
            Some(place) => place,
            None => loop {
                let key = self.keeper.scrub.checkpoints.pop_front()?;
                // The checkpoint may be in the log now, or its group may be gone.
                let name = self.accounting().mark(key).and_then(|mark| checkpoint_name(key, mark));
                if let Some(name) = name {
                    break CheckpointPlace { key, name, offset: 0, crc: 0, stated: 0 };
                }
            },
        };
        self.keeper.scrub.checkpoint = Some(place.clone());
        Some(Task::ScrubCheckpoint(place))
    }

    pub(crate) fn checkpoint_scrubbed(&mut self, found: CheckpointScrubbed) {
        self.keeper.scrub.checkpoint = None;
        match found {
            CheckpointScrubbed::Further(place) => self.keeper.scrub.checkpoint = Some(place),
            CheckpointScrubbed::Sound => {}
            CheckpointScrubbed::Damaged { key, name, what } => {
                // A newer checkpoint may have replaced this one meanwhile.
                let counts = self.accounting().mark(key).and_then(|mark| checkpoint_name(key, mark));
                if counts.as_ref() == Some(&name) {
                    self.keeper.news.lost_checkpoints.push(key);
                    self.keeper.news.findings.push(Finding { file: name, what });
                }
            }
        }
    }
}
