//! Keeps a member up while its journal finds no space, and says how much to add.
//!
//! A process that exits would only be started again on the same full volume.

use std::path::Path;
use std::time::{Duration, Instant};

use holdfast_journal::{JournalConfig, JournalError, Space};

use crate::storage::disk_space::free_bytes;

const LOG_EVERY: Duration = Duration::from_secs(30);
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// A start reads much, so it is repeated only once more space is free, or after this time. A raised quota does not show
/// in the free space.
const RETRY_START_EVERY: Duration = Duration::from_secs(30);

/// What to do about a volume without space.
pub(crate) fn remedy(space: &Space) -> String {
    match space.missing_bytes().div_ceil(1 << 20) {
        0 => "the file system shows free space, so raise its quota or free some inodes".to_owned(),
        mib => format!("add {mib} MiB to the volume, or remove as much of what is not Holdfast's"),
    }
}

/// Logs that the journal waits, without repeating it too often.
#[derive(Default)]
pub(crate) struct SpaceWait {
    logged_at: Option<Instant>,
}

impl SpaceWait {
    pub(crate) fn log(&mut self, error: &JournalError, space: &Space) {
        if self.logged_at.is_none_or(|at| at.elapsed() >= LOG_EVERY) {
            self.logged_at = Some(Instant::now());
            tracing::error!(
                "the disk is full ({error}): {}; nothing confirmed is lost, and this member continues automatically",
                remedy(space)
            );
        }
    }

    pub(crate) fn end(self) {
        if self.logged_at.is_some() {
            tracing::info!("the journal has found space, and continues");
        }
    }
}

/// The state of a volume on which no journal could be opened.
pub(crate) fn space_before_start(data_dir: &Path, layout: &JournalConfig) -> Space {
    let (limit_bytes, full_reserve_bytes) = (layout.low_space_bytes, layout.reserve_bytes);
    Space { free_bytes: free_bytes(data_dir), limit_bytes, full_reserve_bytes, low: true, ..Space::default() }
}

/// Blocks until a start is worth another try.
pub(crate) fn until_more_is_free(data_dir: &Path, before: &Space) {
    let until = Instant::now() + RETRY_START_EVERY;
    loop {
        std::thread::sleep(LOOK_EVERY);
        if free_bytes(data_dir) > before.free_bytes || Instant::now() >= until {
            return;
        }
    }
}
