//! Drops duplicate messages in queues declared with `x-message-deduplication`.
//!
//! A message is a duplicate if another with the same `x-deduplication-header` is still queued or unacknowledged. The
//! publisher of a duplicate still gets a confirm.

use super::in_place_restore::Restore;
use super::message_properties::header;
use super::message_record::MessageRecord;
use super::state::Queue;
use crate::codec::Message;
use crate::ids::MessageRef;
use crate::{MachineVersion, planted_bug};
use bytes::Bytes;
use holdfast_amqp_codec::FieldValue;
use std::collections::BTreeMap;

const HEADER: &str = "x-deduplication-header";

/// The value by which messages are compared. Texts and numbers are different even if they look alike.
fn value_of(message: &Message) -> Option<Bytes> {
    Some(match header(&message.properties, HEADER)? {
        FieldValue::Void => return None,
        FieldValue::LongStr(text) => [b"S", &text[..]].concat().into(),
        value => match value.as_i64() {
            Some(number) => format!("I{number}").into(),
            None => format!("{value:?}").into(),
        },
    })
}

/// The deduplication values of the messages that a queue holds.
#[derive(Clone, Debug, Default)]
pub(super) struct DeduplicationIndex {
    pub(super) places: BTreeMap<Bytes, MessageRef>,
    values: BTreeMap<MessageRef, Bytes>,
    /// The size of all values.
    pub(super) bytes: u64,
}

impl DeduplicationIndex {
    fn add(&mut self, value: Bytes, at: MessageRef) {
        self.bytes += value.len() as u64;
        self.places.insert(value.clone(), at);
        self.values.insert(at, value);
    }

    /// Forgets the value of a message that has left the queue for good.
    pub(super) fn forget(&mut self, at: &MessageRef) {
        if !self.values.is_empty()
            && let Some(value) = self.values.remove(at)
        {
            self.bytes -= value.len() as u64;
            self.places.remove(&value);
        }
    }

    /// Forgets the values of all messages in lost entries.
    pub(super) fn forget_entries(&mut self, is_lost: &dyn Fn(MessageRef) -> bool) {
        self.values.retain(|at, _| !is_lost(*at));
        self.places.retain(|_, at| !is_lost(*at));
        self.bytes = self.values.values().map(|value| value.len() as u64).sum();
    }

    /// Each message with its value, for snapshots.
    pub(super) fn pairs(&self) -> Vec<(MessageRef, Bytes)> {
        self.values.iter().map(|(at, value)| (*at, value.clone())).collect()
    }

    /// Copies the values, because slices of a snapshot would keep the whole snapshot in memory.
    pub(super) fn of(pairs: Vec<(MessageRef, Bytes)>) -> DeduplicationIndex {
        let mut known = DeduplicationIndex::default();
        pairs.into_iter().for_each(|(at, value)| known.add(Bytes::copy_from_slice(&value), at));
        known
    }

    pub(super) fn len(&self) -> usize {
        self.values.len()
    }
}

impl Queue {
    fn value_of(&self, message: &Message) -> Option<Bytes> {
        if self.retains() { Some(Bytes::copy_from_slice(&message.routing_key)) } else { value_of(message) }
    }

    /// True if the queue has a message with the same value.
    pub(super) fn is_duplicate(&self, message: &Message) -> bool {
        planted_bug!(DuplicateStored => return false);
        self.limits.deduplicates
            && self.value_of(message).is_some_and(|value| self.deduplication_index.places.contains_key(&value))
    }

    /// Stores a message that is no duplicate.
    pub(super) fn store(&mut self, held: MessageRecord, message: &Message, now_ms: u64, version: MachineVersion) {
        // A publisher may learn that a restore is complete before the queue's leader does.
        if self.restore == Restore::Filled {
            self.start_timers(now_ms);
        }
        self.activity.published.count(now_ms);
        self.record(|_| super::MessageEvent::arrival(&held, message));
        if self.limits.deduplicates
            && let Some(value) = self.value_of(message)
        {
            self.deduplication_index.add(value, held.at);
        }
        self.notice_group(message, version);
        let held = self.ready.grouped.as_mut().map_or(held, |line| line.assign(held, message));
        self.ready.put_back(held);
    }
}
