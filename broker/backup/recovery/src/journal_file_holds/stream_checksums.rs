//! Records the checksums of streams for a backup, and verifies the backed-up messages against them.
//!
//! A stream's state machine has a checksum of each chunk of messages, so a backup lists the stream without reading a
//! message. A verification or a restore reads all messages and computes these checksums again.

use std::collections::BTreeMap;

use holdfast_journal::{EntryReader, Location};
use holdfast_machines::codec::Message;
use holdfast_machines::queue::{Stream, StreamDamage};
use holdfast_manifests::manifest::{QueueEntry, StreamEntry, hex};
use sha2::{Digest, Sha256};

/// Completes the entry of a stream, which has the names.
pub(super) fn listed(names: QueueEntry, stream: &Stream) -> QueueEntry {
    let stored = stream.named_consumers().map(|consumer| (consumer.name, consumer.offset.to_string()));
    let offsets = StreamEntry {
        first_offset: stream.first_offset().to_string(),
        next_offset: stream.next_offset().to_string(),
        stored_offsets: stored.collect(),
    };
    let sha256 = hex(&Sha256::digest(stream.checksum().to_le_bytes()));
    QueueEntry { messages: stream.messages(), bytes: stream.bytes(), sha256, stream: Some(offsets), ..names }
}

/// Passes each message to `visit`, and compares all with the checksums of their chunks.
pub(super) fn read<R: EntryReader>(
    stream: &Stream,
    places: &BTreeMap<u64, Location>,
    reader: &R,
    visit: &mut dyn FnMut(&Message),
) -> Result<(), StreamDamage> {
    let (first, mut unvisited) = (stream.first_offset(), stream.payloads_from(0).peekable());
    stream.check(|index| {
        let place = places.get(&index).ok_or("it is not there")?;
        let entry = reader.read(*place)?;
        while let Some(payload) = unvisited.next_if(|payload| payload.index == index) {
            let messages = payload.messages(&entry)?;
            messages.iter().filter(|one| one.offset >= first).for_each(|one| visit(&one.message));
        }
        Ok(entry)
    })
}
