//! Reads entries and states from the journal, packs them into parts, and stores these.

use holdfast_archive::{Archive, Error, Salt};
use holdfast_journal::EntryReader;

use super::archive::ArchiveLane;

#[derive(Debug)]
pub struct ShipJob {
    pub(crate) lane: ArchiveLane,
}

#[derive(Debug)]
pub struct ShipNews {}

impl ShipJob {
    pub(super) fn lane(&self) -> ArchiveLane {
        self.lane
    }

    pub(super) fn perform(
        self,
        _archive: Result<&Archive, Error>,
        _reader: &impl EntryReader,
        _salts: &mut dyn FnMut() -> Salt,
    ) -> ShipNews {
        ShipNews {}
    }
}
