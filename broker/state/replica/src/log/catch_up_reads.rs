//! Reads old log entries for a lagging Raft follower, using a background thread if they are not in the operating
//! system's cache.
//!
//! Waiting for the disk would stall all Raft groups of the member.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use holdfast_journal::{EntryReader, Location, ReadError};
use holdfast_machines::Machine;
use holdfast_machines::time::Instant;
use raft::GetEntriesContext;

use crate::group::Group;
use crate::host::context::Context;
use crate::host_inputs_and_outputs::HostOutput;
use crate::log::background_snapshot_codec::Encoding;

/// A result is dropped if it arrives while the replica is being repaired.
const READ_AGAIN_AFTER: Duration = Duration::from_secs(5);

/// The entries of one append message, and the follower that waits for them.
struct Missed {
    places: Vec<Location>,
    append: GetEntriesContext,
}

pub(crate) struct EntriesRead {
    missed: Missed,
    /// Those before the first one that could not be read.
    pub payloads: Vec<Bytes>,
}

#[derive(Default)]
pub(crate) struct CatchUp {
    missed: Vec<Missed>,
    /// When each reading began, by its first place.
    in_flight: BTreeMap<Location, Instant>,
    /// Filled only while raft-rs builds the append message. `None` for a payload that could not be read.
    arrived: BTreeMap<Location, Option<Bytes>>,
}

impl CatchUp {
    /// Returns `None` instead of waiting for the disk.
    pub(super) fn payload(&mut self, place: Location, reader: &impl EntryReader) -> Option<Result<Bytes, ReadError>> {
        match self.arrived.remove(&place) {
            Some(Some(payload)) => Some(Ok(payload)),
            // Only a second failure counts as damage.
            Some(None) => Some(reader.read(place)),
            None => reader.read_now(place),
        }
    }

    pub(super) fn miss(&mut self, places: Vec<Location>, append: GetEntriesContext) {
        self.missed.push(Missed { places, append });
    }
}

impl<M: Machine, R: EntryReader> Group<M, R> {
    /// Begins to read what raft-rs has asked for in vain.
    pub fn read_missed_entries(&self, cx: &mut Context<M::Effect>) {
        let Some(catch_up) = &mut *self.log().catch_up.borrow_mut() else { return };
        for missed in std::mem::take(&mut catch_up.missed) {
            catch_up.in_flight.retain(|_, began| cx.now.since(*began) < READ_AGAIN_AFTER);
            let Some(first) = missed.places.first().filter(|it| !catch_up.in_flight.contains_key(it)) else { continue };
            catch_up.in_flight.insert(*first, cx.now);
            let reader = self.log().reader().clone();
            let work = move || {
                let payloads = reader.read_all(&missed.places).map_while(Result::ok).collect();
                EntriesRead { missed, payloads }
            };
            cx.outbox.push_back(HostOutput::Encode(Encoding::of_entries(self.key, work)));
        }
    }

    /// Payloads are found by their place, so an entry that was replaced meanwhile gets none of them.
    pub fn missed_entries_read(&mut self, EntriesRead { missed, payloads }: EntriesRead) {
        if let Some(catch_up) = &mut *self.log().catch_up.borrow_mut() {
            catch_up.in_flight.retain(|first, _| Some(first) != missed.places.first());
            catch_up.arrived = missed.places.into_iter().zip(payloads.into_iter().map(Some).chain([None])).collect();
        }
        self.raw.on_entries_fetched(missed.append);
        if let Some(catch_up) = &mut *self.log().catch_up.borrow_mut() {
            catch_up.arrived.clear();
        }
    }
}
