//! Manages the segment file to which the write-ahead log (the journal) currently writes its batches, and creates the
//! next one.

use crate::compact_index_collections::large_map_alias::LargeMap;
use crate::disk::filesystem::{DIRECT_ALIGNMENT, FileSystem, StoredFile};
use crate::format::footer::FooterBuilder;
use crate::format::segment::{SealedSegment, SegmentHeader, Stamp, align_up, file_epoch, segment_name};
use crate::maintenance::background_tasks::sync_dir;
use crate::maintenance::scheduler::Scheduler;
use crate::reading::reader::{JournalReader, ReadableSegment};
use crate::types::{JournalConfig, JournalError};
use std::sync::Arc;

/// A segment that is created on a full disk has this many blocks more than its first batch needs.
const SPARE_BLOCKS: u64 = 4;

pub(crate) struct ActiveSegment<F: FileSystem> {
    pub number: u32,
    pub first_sequence: u64,
    pub segment: Arc<ReadableSegment<F::File>>,
    /// See [`FileSystem::open_direct`].
    pub direct: Option<F::File>,
    pub stamp: Stamp,
    /// The reserved size. A batch that would exceed it goes to the next segment.
    pub size_bytes: u64,
    /// Offset of the next batch.
    pub position: u64,
    pub footer: FooterBuilder,
}

/// The file for a new segment.
pub(crate) struct NewFile<F: FileSystem> {
    pub number: u32,
    pub file: F::File,
    /// Its present name, if it is the file of a dead or a cold segment. Otherwise it has its segment's name already, durably.
    pub spare_name: Option<String>,
    /// The epoch of its batches, if it is a [cold segment](crate::maintenance::cold_segment).
    pub cold_epoch: Option<u64>,
}

impl<F: FileSystem> NewFile<F> {
    pub(crate) fn empty(number: u32, file: F::File) -> Self {
        Self { number, file, spare_name: None, cold_epoch: None }
    }
}

/// Creates a file with a durable name for a segment, with space for at least `needed_bytes`. On a nearly full disk, the
/// file is smaller than usual, or gets the space of the reserve: the journal must still be able to write the records
/// with which it frees space.
pub(crate) fn create_file<F: FileSystem>(
    fs: &F,
    config: &JournalConfig,
    scheduler: &mut Scheduler<F>,
    needed_bytes: u64,
) -> Result<NewFile<F>, JournalError> {
    let number = scheduler.new_number();
    let name = segment_name(number);
    let block = u64::from(config.block_bytes);
    let min_bytes = align_up(needed_bytes, block) + SPARE_BLOCKS * block;
    let mut size_bytes =
        align_up(scheduler.space.next_segment_bytes(fs)?, block).min(config.segment_bytes).max(min_bytes);
    let file = loop {
        let create = || fs.create(&name, size_bytes).map_err(|error| JournalError::io("create", &name, error));
        match scheduler.space.with_space(fs, create) {
            Err(JournalError::NoSpace { .. }) if size_bytes > min_bytes => size_bytes = (size_bytes / 4).max(min_bytes),
            made => break made?,
        }
    };
    sync_dir(fs)?;
    Ok(NewFile::empty(number, file))
}

/// Turns a file into a segment by writing and syncing its header. A reused file gets its name only then.
///
/// No batch is written before the header is durable. An unreadable header with a batch after it is therefore damaged. A
/// file with neither was only created ahead of time.
pub(crate) fn begin_segment<F: FileSystem>(
    fs: &F,
    scheduler: &mut Scheduler<F>,
    config: &JournalConfig,
    reader: &JournalReader<F>,
    NewFile { number, file, spare_name, cold_epoch }: NewFile<F>,
    first_sequence: u64,
    older: &LargeMap<u32, SealedSegment>,
) -> Result<ActiveSegment<F>, JournalError> {
    let name = segment_name(number);
    let epoch = cold_epoch.unwrap_or_else(|| file_epoch(config.nonce, number));
    let len = file.len().map_err(|error| JournalError::io("read", &name, error))?;
    // If the next header is damaged, a start expects its file to have at least this size.
    let size_bytes = if cold_epoch.is_some() { len.min(config.segment_bytes) } else { len };
    let stamp = scheduler.reuse.stamp_of(number);
    let header = SegmentHeader {
        number,
        block_bytes: config.block_bytes,
        epoch,
        first_sequence,
        file_bytes: size_bytes,
        older: older.values().copied().collect(),
        stamp,
        is_reused: spare_name.is_some(),
    };
    let bytes = header.encode();
    let write = || file.write_at(0, &bytes).map_err(|error| JournalError::io("write", &name, error));
    scheduler.space.with_space(fs, write)?;
    file.sync_data().map_err(|error| JournalError::io("sync", &name, error))?;
    if let Some(old) = &spare_name {
        let rename = || fs.rename(old, &name).map_err(|error| JournalError::io("rename", old, error));
        scheduler.space.with_space(fs, rename)?;
        sync_dir(fs)?;
    }
    let direct = if config.block_bytes as usize >= DIRECT_ALIGNMENT { fs.open_direct(&name) } else { None };
    let segment = Arc::new(ReadableSegment::new(file, epoch));
    reader.insert(number, Arc::clone(&segment));
    let mut footer = FooterBuilder::default();
    footer.content(&bytes);
    Ok(ActiveSegment {
        number,
        first_sequence,
        segment,
        direct,
        stamp,
        size_bytes,
        position: bytes.len() as u64,
        footer,
    })
}
