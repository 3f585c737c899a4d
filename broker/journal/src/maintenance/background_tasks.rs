//! Defines the background maintenance tasks of the write-ahead log (the journal), such as creating the next segment
//! file.
//!
//! Commits do not wait for these tasks. [`crate::Journal::next_task`] returns one task at a time, which any thread may
//! run. [`crate::Journal::task_done`] takes the outcome.

use crate::disk::filesystem::{FileSystem, StoredFile};
use crate::disk::free_space::make_reserve;
use crate::format::checkpoint;
use crate::format::footer::Footer;
use crate::format::record::CheckpointMark;
use crate::format::segment::{SealedSegment, segment_name};
use crate::maintenance::cold_segment::{ColdFile, Copied};
use crate::maintenance::preallocation::{Piece, SpareSegment};
use crate::maintenance::relocate_live_bodies::LiveBody;
use crate::maintenance::scrub::{ScrubPlace, Scrubbed, scrub};
use crate::maintenance::scrub_checkpoint_files::{CheckpointPlace, CheckpointScrubbed, scrub_checkpoint};
use crate::maintenance::scrub_progress::ScrubProgress;
use crate::maintenance::segment_reuse::{Reclaimed, reclaim};
use crate::maintenance::spare_file_cleanup::shrink;
use crate::reading::reader::{Prefetched, ReadError, ReadableSegment};
use crate::recovery::set_aside;
use crate::types::{Checkpoint, Finding, JournalError, RaftGroupKey};
use bytes::Bytes;
use std::io;
use std::sync::Arc;

/// One piece of background work. It must be run: if it is dropped, the journal never returns another task. This costs
/// speed and disk space, but no data.
pub struct MaintenanceTask<F: FileSystem> {
    pub(crate) fs: F,
    pub(crate) kind: TaskKind<F>,
}

pub struct CompletedTask<F: FileSystem>(pub(crate) Outcome<F>);

type Segment<F> = Arc<ReadableSegment<<F as FileSystem>::File>>;

pub(crate) struct Sealing<F: FileSystem> {
    pub number: u32,
    pub end: u32,
    pub footer: Vec<u8>,
    pub segment: Segment<F>,
    /// Whether the footer may make the file longer.
    pub may_grow: bool,
}

pub(crate) struct CheckpointFile {
    pub name: String,
    pub key: RaftGroupKey,
    pub checkpoint: Checkpoint,
}

/// The outcome for one [`CheckpointFile`].
pub(crate) struct FileStored {
    pub name: String,
    /// False if the disk was full.
    pub is_stored: bool,
}

pub(crate) enum TaskKind<F: FileSystem> {
    /// Create the file of the next segment.
    Spare { number: u32, size_bytes: u64 },
    /// Write the next zero bytes into the file of the next segment.
    Prepare(Piece),
    /// Keep the file of a dead segment for a later one.
    Reclaim { number: u32, segment: Segment<F>, size_bytes: u64 },
    /// Free one piece of a surplus file.
    Shrink { name: String },
    /// Write the footer of a full segment, and cut off the space reserved behind it.
    Seal(Sealing<F>),
    /// Create the file [`crate::disk::free_space::RESERVE`] again, which was removed when the disk was full.
    Reserve { size_bytes: u64 },
    /// Store checkpoint files.
    Store(Vec<CheckpointFile>),
    /// Read the group's checkpoint, if it has one.
    ReadBack { key: RaftGroupKey, mark: Option<CheckpointMark> },
    /// Remove files that are no longer needed.
    Remove { names: Vec<String> },
    /// Rename segments that could not be read completely.
    SetAside { names: Vec<String> },
    /// Read the footer of the segment that is being emptied.
    Open { segment: Segment<F>, sealed: SealedSegment },
    /// Read the bodies that are to be moved.
    Read { segment: Segment<F>, bodies: Vec<LiveBody> },
    /// Load the next part of the segment that is being emptied into the page cache.
    Prefetch { segment: Segment<F>, offset: u64 },
    /// Copy bodies to a cold segment.
    Copy { segment: Segment<F>, bodies: Vec<LiveBody>, to: ColdFile },
    /// Read the next part of a segment, and check it. The scrub's progress is saved before a file's first part.
    Scrub { segment: Segment<F>, place: ScrubPlace, save: Option<ScrubProgress> },
    /// Read the next part of a checkpoint file, and check it.
    ScrubCheckpoint { place: CheckpointPlace, save: Option<ScrubProgress> },
}

pub(crate) enum Outcome<F: FileSystem> {
    Spare {
        number: u32,
        spare: Result<SpareSegment<F>, JournalError>,
    },
    Prepared {
        number: u32,
        written: Result<(), JournalError>,
    },
    Reclaimed(Result<Reclaimed, JournalError>),
    /// `footer_bytes` is 0 if there was no space for the footer.
    Sealed {
        sealing: Sealing<F>,
        footer_bytes: Result<u32, JournalError>,
    },
    Reserve(Result<(), JournalError>),
    Stored(Result<Vec<FileStored>, JournalError>),
    ReadBack {
        key: RaftGroupKey,
        mark: Option<CheckpointMark>,
        checkpoint: Option<Checkpoint>,
    },
    /// Files that could not be removed.
    Removed(Vec<Finding>),
    /// All renamed files.
    SetAside(Vec<Finding>),
    Opened(Option<Footer>),
    Read(Vec<(LiveBody, Result<Bytes, ReadError>)>),
    Prefetched(Prefetched),
    Copied(Copied),
    Scrubbed {
        number: u32,
        found: Scrubbed,
    },
    CheckpointScrubbed(CheckpointScrubbed),
}

impl<F: FileSystem> Outcome<F> {
    /// Whether a footer, a checkpoint or a copy found the disk full. With a quota, the free space does not show that.
    pub(crate) fn lacked_space(&self) -> bool {
        match self {
            Self::Sealed { footer_bytes, .. } => matches!(footer_bytes, Ok(0)),
            Self::Copied(copied) => matches!(copied.batch, Err(JournalError::NoSpace { .. })),
            Self::Stored(Ok(files)) => files.iter().any(|it| !it.is_stored),
            _ => false,
        }
    }
}

impl<F: FileSystem> MaintenanceTask<F> {
    /// Runs the task. This may take as long as writing a whole segment.
    pub fn run(self) -> CompletedTask<F> {
        let fs = self.fs;
        CompletedTask(match self.kind {
            TaskKind::Spare { number, size_bytes } => {
                Outcome::Spare { number, spare: SpareSegment::make(&fs, number, size_bytes) }
            }
            TaskKind::Prepare(piece) => Outcome::Prepared { number: piece.number, written: piece.write(&fs) },
            TaskKind::Reclaim { number, segment, size_bytes } => {
                Outcome::Reclaimed(reclaim(&fs, number, segment, size_bytes))
            }
            TaskKind::Shrink { name } => Outcome::Reclaimed(shrink(&fs, name)),
            TaskKind::Seal(sealing) => {
                let Sealing { number, end, footer, segment, may_grow } = &sealing;
                let has_space = |len| u64::from(*end) + footer.len() as u64 <= len;
                let footer = if *may_grow || segment.file.len().is_ok_and(has_space) { &footer[..] } else { &[] };
                let footer_bytes = seal(&segment.file, &segment_name(*number), *end, footer);
                Outcome::Sealed { sealing, footer_bytes }
            }
            TaskKind::Reserve { size_bytes } => Outcome::Reserve(make_reserve(&fs, size_bytes)),
            TaskKind::Store(files) => Outcome::Stored(store_all(&fs, files)),
            TaskKind::ReadBack { key, mark } => {
                let checkpoint = mark.as_ref().and_then(|mark| checkpoint::load(&fs, key, mark));
                Outcome::ReadBack { key, mark, checkpoint }
            }
            TaskKind::Remove { names } => Outcome::Removed(names.iter().filter_map(|name| remove(&fs, name)).collect()),
            TaskKind::SetAside { names } => Outcome::SetAside(names.iter().map(|name| set_aside(&fs, name)).collect()),
            TaskKind::Open { segment, sealed } => {
                let footer = Footer::load(&segment.file, sealed.end);
                Outcome::Opened(footer.filter(|footer| footer.belongs_to(&sealed)))
            }
            TaskKind::Read { segment, bodies } => {
                Outcome::Read(bodies.into_iter().map(|body| (body, segment.read(body.location))).collect())
            }
            TaskKind::Prefetch { segment, offset } => Outcome::Prefetched(segment.prefetch(offset)),
            TaskKind::Copy { segment, bodies, to } => Outcome::Copied(to.copy(&fs, &segment, bodies)),
            TaskKind::Scrub { segment, place, save } => {
                save.inspect(|progress| progress.save(&fs));
                Outcome::Scrubbed { number: place.sealed.number, found: scrub(&segment, place) }
            }
            TaskKind::ScrubCheckpoint { place, save } => {
                save.inspect(|progress| progress.save(&fs));
                Outcome::CheckpointScrubbed(scrub_checkpoint(&fs, place))
            }
        })
    }
}

/// A full disk fails only the files that do not fit.
fn store_all<F: FileSystem>(fs: &F, files: Vec<CheckpointFile>) -> Result<Vec<FileStored>, JournalError> {
    let mut outcomes = Vec::new();
    for CheckpointFile { name, key, checkpoint } in files {
        match checkpoint::store(fs, &name, key, &checkpoint) {
            Ok(()) => outcomes.push(FileStored { name, is_stored: true }),
            Err(JournalError::NoSpace { .. }) => outcomes.push(FileStored { name, is_stored: false }),
            Err(error) => return Err(error),
        }
    }
    sync_dir(fs).map(|()| outcomes)
}

pub(crate) fn sync_dir<F: FileSystem>(fs: &F) -> Result<(), JournalError> {
    fs.sync_dir().map_err(|error| JournalError::io("sync", "the data directory", error))
}

/// Removes a file that is no longer needed, if it exists. Reports a file that cannot be removed, for example because
/// its inode is damaged. The next start tries again.
pub(crate) fn remove<F: FileSystem>(fs: &F, name: &str) -> Option<Finding> {
    let error = fs.remove(name).err().filter(|error| error.kind() != io::ErrorKind::NotFound)?;
    let what = format!("it is no longer needed, and cannot be removed: {error}; the next start tries again");
    Some(Finding { file: name.to_owned(), what })
}

/// Writes the footer, and cuts off the reserved space behind it. Returns the size of the footer, or 0 if the disk has
/// no space for it.
fn seal(file: &impl StoredFile, name: &str, end: u32, footer: &[u8]) -> Result<u32, JournalError> {
    let end = u64::from(end);
    let written = file.write_at(end, footer).map_err(|error| JournalError::io("write the footer", name, error));
    let footer_bytes = match written {
        Err(JournalError::NoSpace { .. }) => 0,
        result => result.map(|()| footer.len() as u32)?,
    };
    file.set_len(end + u64::from(footer_bytes)).map_err(|error| JournalError::io("cut", name, error))?;
    file.sync_data().map_err(|error| JournalError::io("sync", name, error))?;
    Ok(footer_bytes)
}
