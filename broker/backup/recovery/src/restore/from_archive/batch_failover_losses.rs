//! Selects the messages that a queue lost in a failover to a standby cluster, and groups them into batches to be
//! restored.
//!
//! Messages that the new primary already has are left out.

use std::collections::BTreeMap;

use bytes::Bytes;
use holdfast_admin_types::LostProgress;
use holdfast_journal::{EntryReader, Location};
use holdfast_machines::codec::{Message, message_at};
use holdfast_machines::ids::MessageRef;
use holdfast_machines::queue::{LostBatch, LostRecord, Payload, QueueCapacity, stored_size};
use serde::Serialize;

use super::SourceError;

/// What a message takes in a batch besides its content, roughly.
const RECORD_BYTES: usize = 64;

/// Which of a stream's lost messages a restore appends. The stream keeps a position for each selection, under a source
/// to which this number is added. So a later restore can bring what an earlier one has left out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Selection {
    All = 0,
    /// Those that were written outside of Kafka's transactions.
    Plain = 1,
    Transactional = 2,
}

impl Selection {
    pub const EACH: [Selection; 3] = [Selection::All, Selection::Plain, Selection::Transactional];

    fn has(self, message: &LostMessage) -> bool {
        self == Selection::All || (self == Selection::Transactional) == message.is_transactional
    }
}

pub(super) struct LostMessage {
    pub record: LostRecord,
    pub content: Content,
    /// Above 1 for a batch of several records.
    pub count: usize,
    pub is_transactional: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub enum LostKind {
    Queue,
    Stream,
    DelayedExchange,
}

/// The lost messages of one queue, stream or delayed exchange. Their contents stay on disk.
pub struct LostQueue<R> {
    pub kind: LostKind,
    pub vhost: String,
    /// The name of the queue, stream or exchange.
    pub name: String,
    /// Whether it keeps the last value of each key: a partition of a compacted Kafka topic, or MQTT's retained messages.
    pub is_compacted: bool,
    /// Without them, the only selection is [`Selection::All`].
    pub has_had_transactions: bool,
    /// For a delayed exchange, this is the queue that holds its messages.
    pub(super) queue: String,
    pub(super) source: u64,
    pub(super) messages: Vec<LostMessage>,
    pub(super) entries: Entries<R>,
    pub(super) selected: Selected,
}

/// What a restore sends.
#[derive(Default)]
pub(super) struct Selected {
    source: u64,
    /// The records of the selection, with those that another selection has brought.
    count: usize,
    to_send: Vec<ToSend>,
}

struct ToSend {
    /// Among all lost messages.
    index: usize,
    /// The records from this message on.
    remaining: usize,
}

/// Where a message is in the log.
#[derive(Clone, Copy)]
pub(super) enum Content {
    Command(MessageRef),
    /// The message with this number among those of a stream's payload.
    OfStream(Payload, usize),
}

/// The log entries of a group that have messages.
pub(super) struct Entries<R> {
    pub places: BTreeMap<u64, Location>,
    pub reader: R,
}

pub(super) fn unreadable(index: u64, why: impl std::fmt::Display) -> SourceError {
    SourceError::Invalid(format!("the messages of log entry {index} cannot be read: {why}"))
}

impl<R: EntryReader> Entries<R> {
    pub(super) fn read(&self, index: u64) -> Result<Bytes, SourceError> {
        let place = self.places.get(&index).ok_or_else(|| unreadable(index, "it is missing"))?;
        self.reader.read(*place).map_err(|error| unreadable(index, error))
    }
}

impl<R: EntryReader> LostQueue<R> {
    /// The batch that asks for the progress of a selection.
    pub fn progress_query(&self, selection: Selection) -> LostBatch {
        let source = self.source.wrapping_add(selection as u64);
        LostBatch { vhost: self.vhost.clone(), queue: self.queue.clone(), source, messages: Vec::new() }
    }

    fn lacking(
        &self,
        selection: Selection,
        earlier: &[(Selection, LostProgress)],
    ) -> impl DoubleEndedIterator<Item = (usize, &LostMessage)> {
        let is_there = |message: &LostMessage| {
            earlier.iter().any(|(of, progress)| of.has(message) && message.record.position <= progress.position)
        };
        self.messages.iter().enumerate().filter(move |(_, message)| selection.has(message) && !is_there(message))
    }

    /// How many records of a selection the `earlier` restores have not brought.
    pub fn count_lacking(&self, selection: Selection, earlier: &[(Selection, LostProgress)]) -> usize {
        self.lacking(selection, earlier).map(|(_, message)| message.count).sum()
    }

    /// Chooses what the following methods count and send.
    pub fn select(&mut self, selection: Selection, earlier: &[(Selection, LostProgress)]) {
        let (mut to_send, mut remaining) = (Vec::new(), 0);
        for (index, message) in self.lacking(selection, earlier).rev() {
            remaining += message.count;
            to_send.push(ToSend { index, remaining });
        }
        to_send.reverse();
        self.selected = Selected {
            source: self.progress_query(selection).source,
            count: self.count_lacking(selection, &[]),
            to_send,
        };
    }

    pub fn count(&self) -> usize {
        self.selected.count
    }

    fn unsent(&self, progress: &LostProgress) -> &[ToSend] {
        let all = &self.selected.to_send;
        &all[all.partition_point(|it| self.messages[it.index].record.position <= progress.position)..]
    }

    /// How many of the messages the target does not have yet.
    pub fn pending(&self, progress: &LostProgress) -> usize {
        self.unsent(progress).first().map_or(0, |next| next.remaining)
    }

    /// The next messages for which the target has capacity, up to about `max_bytes`. The default progress has no
    /// capacity, and so gives the batch that only asks.
    ///
    /// # Errors
    /// A message cannot be read.
    pub fn batch(&self, progress: &LostProgress, max_bytes: usize) -> Result<LostBatch, SourceError> {
        let mut capacity = QueueCapacity { messages: progress.room_messages, bytes: progress.room_bytes };
        let (mut messages, mut bytes, mut cache) = (Vec::new(), 0, Cache::default());
        let mut after = progress.position;
        for LostMessage { record, content, .. } in self.unsent(progress).iter().map(|it| &self.messages[it.index]) {
            let message = cache.message(*content, &self.entries)?;
            let body = message.body.len() as u64;
            if bytes >= max_bytes || !capacity.fits(body) {
                break;
            }
            capacity = QueueCapacity { messages: capacity.messages - 1, bytes: capacity.bytes - body };
            bytes += stored_size(&message) as usize + RECORD_BYTES;
            messages.push((LostRecord { after, ..*record }, message));
            after = record.position;
        }
        Ok(LostBatch { vhost: self.vhost.clone(), queue: self.queue.clone(), source: self.selected.source, messages })
    }
}

/// What was read last, since neighbouring messages share a log entry.
#[derive(Default)]
struct Cache {
    index: u64,
    entry: Bytes,
    payload: Payload,
    of_payload: Vec<Message>,
}

impl Cache {
    fn message(&mut self, content: Content, entries: &Entries<impl EntryReader>) -> Result<Message, SourceError> {
        let (Content::Command(MessageRef { index, .. }) | Content::OfStream(Payload { index, .. }, _)) = content;
        if self.index != index {
            (self.index, self.entry) = (index, entries.read(index)?);
        }
        match content {
            Content::Command(at) => message_at(&self.entry, at.sub).map_err(|why| unreadable(index, why)),
            Content::OfStream(payload, number) => {
                if self.payload != payload {
                    let messages = payload.messages(&self.entry).map_err(|why| unreadable(index, why))?;
                    (self.payload, self.of_payload) = (payload, messages.into_iter().map(|it| it.message).collect());
                }
                self.of_payload.get(number).cloned().ok_or_else(|| unreadable(index, "it has changed"))
            }
        }
    }
}
