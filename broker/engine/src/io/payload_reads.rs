//! Reads message payloads from the write-ahead log in the background, so that the member's event loop need not wait for
//! the disk.
//!
//! The engine only issues the read requests. The driver (the server or the simulator) executes them.

use bytes::Bytes;
use holdfast_journal::{EntryReader, Location, ReadError};
use holdfast_machines::ids::RaftGroupId;

/// The bit that is set in the ids of readings for the readers of streams.
pub(crate) const STREAM_LANE: u64 = 1 << 63;

/// Payloads to read from the journal, on a thread that may wait for the disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PayloadReadJob {
    pub(crate) id: u64,
    pub(crate) group: RaftGroupId,
    /// The indexes of the payloads' entries, and their places in the journal.
    pub(crate) places: Vec<(u64, Location)>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PayloadsRead {
    pub(crate) id: u64,
    pub(crate) payloads: Vec<(Location, Result<Bytes, ReadError>)>,
    /// A payload that cannot be read, with its group and the index of its entry.
    pub(crate) lost: Option<(RaftGroupId, u64, Location, ReadError)>,
}

impl PayloadsRead {
    pub(crate) fn is_for_stream(&self) -> bool {
        self.id & STREAM_LANE != 0
    }
}

impl PayloadReadJob {
    /// Other readings must not wait behind those for the readers of streams, which may replay for hours. A leader that
    /// waits too long for a queue's messages gives its leadership away.
    pub fn is_for_stream(&self) -> bool {
        self.id & STREAM_LANE != 0
    }

    /// Reads the payloads, and waits for the disk. A payload that cannot be read is tried twice.
    pub fn run(self, reader: &impl EntryReader) -> PayloadsRead {
        let locations: Vec<Location> = self.places.iter().map(|(_, location)| *location).collect();
        // A stream's payloads enter and leave the cache together. Those of a queue are dropped one by one.
        if self.is_for_stream()
            && let Some(shared) = reader.read_shared(&locations)
        {
            let payloads = locations.into_iter().zip(shared.into_iter().map(Ok)).collect();
            return PayloadsRead { id: self.id, payloads, lost: None };
        }
        let (mut payloads, mut lost) = (Vec::with_capacity(locations.len()), None);
        for (read, (index, location)) in reader.read_all(&locations).zip(self.places) {
            let read = read.or_else(|_| reader.read(location));
            lost = read.as_ref().err().map(|error| (self.group, index, location, error.clone()));
            payloads.push((location, read));
            if lost.is_some() {
                // Read no more payloads now. Each bad block may take a disk many seconds, and the other payloads are
                // not needed before this one is repaired.
                break;
            }
        }
        PayloadsRead { id: self.id, payloads, lost }
    }
}
