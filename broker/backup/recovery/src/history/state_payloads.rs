//! Keeps the payloads of a state until its machine comes, which alone knows what is live in them.

use std::io;

use bytes::Bytes;
use holdfast_machines::codec::{Message, entry_time_ms, message_at};
use holdfast_machines::ids::MessageRef;
use holdfast_machines::queue::QueueMachine;

use super::spool::{Scratch, Spool};

struct Stored {
    index: u64,
    offset: u64,
}

pub(super) struct StatePayloads<S> {
    spool: Spool<S>,
    /// Ascending.
    stored: Vec<Stored>,
    /// Neighbouring messages share a payload.
    last: Option<(u64, Bytes)>,
}

/// A message, and the time of the entry that has published it.
pub(super) struct Publish {
    pub(super) arrived_ms: u64,
    pub(super) message: Message,
}

impl<S: Scratch> StatePayloads<S> {
    pub(super) fn new(scratch: S) -> Self {
        Self { spool: Spool::new(scratch), stored: Vec::new(), last: None }
    }

    pub(super) fn add(&mut self, index: u64, payload: &[u8]) -> io::Result<()> {
        self.stored.push(Stored { index, offset: self.spool.append(&[payload])? });
        Ok(())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.stored.is_empty()
    }

    pub(super) fn clear(&mut self) {
        self.spool.clear();
        (self.stored, self.last) = Default::default();
    }

    /// `None` if the state has come without it, because it is older than a hole or than the range.
    pub(super) fn get(&mut self, index: u64) -> io::Result<Option<Bytes>> {
        if self.last.as_ref().is_none_or(|(last, _)| *last != index) {
            let Ok(place) = self.stored.binary_search_by_key(&index, |it| it.index) else { return Ok(None) };
            let end = self.stored.get(place + 1).map_or(self.spool.len(), |next| next.offset);
            self.last = Some((index, self.spool.read(self.stored[place].offset..end)?));
        }
        Ok(self.last.as_ref().map(|(_, payload)| payload.clone()))
    }

    pub(super) fn publish_at(&mut self, at: MessageRef, machine: &QueueMachine) -> io::Result<Option<Publish>> {
        let MessageRef { index, sub } = machine.stored_at(at);
        let Some(payload) = self.get(index)? else { return Ok(None) };
        let arrived_ms = machine.time_of_repacked_ms(at.index).or_else(|| entry_time_ms(&payload)).unwrap_or_default();
        Ok(Some(Publish { arrived_ms, message: message_at(&payload, sub).map_err(io::Error::other)? }))
    }
}
