//! Prefetches queued messages from disk while a Raft snapshot is being sent to another replica.
//!
//! Their contents are read on a background thread, unless the operating system has them cached. Most of a large stream
//! is not cached, and waiting for the disk would stall all Raft groups of the member.

use std::collections::BTreeMap;

use bytes::Bytes;
use holdfast_journal::{EntryReader, Location};
use holdfast_machines::Machine;

use crate::group::Group;
use crate::host::context::Context;
use crate::host_inputs_and_outputs::{HostOutput, PayloadError};
use crate::log::GroupLog;
use crate::log::background_snapshot_codec::Encoding;

/// One reading fills the window of a transfer this many times.
const WINDOWS: usize = 2;

/// What was read for one transfer.
#[derive(Default)]
pub(crate) struct ReadAhead {
    /// The id of the reading that is under way.
    pub in_flight: Option<u64>,
    /// By index. `None` for a payload that could not be read: it is damaged, or has moved meanwhile.
    pub payloads: BTreeMap<u64, Option<Bytes>>,
}

/// The result of a reading.
pub(crate) struct Read {
    pub id: u64,
    /// The bytes that were asked for.
    pub bytes: usize,
    pub payloads: BTreeMap<u64, Option<Bytes>>,
}

/// Why a chunk cannot be built now.
pub(crate) enum NoChunk {
    /// Its first payload, which has this number among the live ones, must be read from the disk.
    OnDisk(usize),
    Unreadable,
}

impl ReadAhead {
    /// The payload at `index`, which has this `number` among the live ones.
    pub fn payload<R: EntryReader>(&self, log: &GroupLog<R>, number: usize, index: u64) -> Result<Bytes, NoChunk> {
        match self.payloads.get(&index) {
            Some(Some(payload)) => Ok(payload.clone()),
            // The log knows the present place, and reports damage.
            Some(None) => log.payload(index).and_then(Result::ok).ok_or(NoChunk::Unreadable),
            None => log.payload_now(index).map_err(|error| match error {
                PayloadError::OnDisk(_) => NoChunk::OnDisk(number),
                _ => NoChunk::Unreadable,
            }),
        }
    }
}

impl<M: Machine, R: EntryReader> Group<M, R> {
    /// Has the first of these payloads read, and returns the id of the reading.
    pub fn read_ahead(&self, indexes: &[u64], cx: &mut Context<M::Effect>) -> u64 {
        let max = cx.config.snapshot_chunk_bytes * cx.config.snapshot_window * WINDOWS;
        let (mut wanted, mut places, mut bytes) = (Vec::new(), Vec::<Location>::new(), 0);
        for (index, place) in indexes.iter().map_while(|index| Some((*index, self.log().location(*index)?))) {
            wanted.push(index);
            places.push(place);
            bytes += place.len as usize;
            if bytes >= max {
                break;
            }
        }
        // Until they are read, the bytes count as sent. Otherwise the transfers of all groups would read at once.
        cx.snapshot_rate_limiter.sent(bytes);
        let (id, reader) = (cx.next_encoding(), self.log().reader().clone());
        let work = move || {
            let mut payloads = BTreeMap::new();
            for (index, read) in wanted.into_iter().zip(reader.read_all(&places)) {
                let is_bad = read.is_err();
                payloads.insert(index, read.ok());
                if is_bad {
                    // Each bad block may take a disk many seconds.
                    break;
                }
            }
            Read { id, bytes, payloads }
        };
        cx.outbox.push_back(HostOutput::Encode(Encoding::of_payloads(self.key, work)));
        id
    }
}
