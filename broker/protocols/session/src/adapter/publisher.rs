//! Lets a protocol adapter, such as the one for MQTT, publish messages through an AMQP 0-9-1 session and receive the
//! confirms in publishing order.

use std::collections::VecDeque;

use holdfast_amqp_codec::Method;

use super::{Message, Routing, Session};

/// One publish without a result keeps the results of all later ones waiting.
const MAX_PENDING: usize = 8192;

/// `T` is what the adapter needs to acknowledge a publish. A connection has one publisher.
#[derive(Debug)]
pub struct Publisher<T> {
    channel: u16,
    /// The number of results that were taken.
    taken: u64,
    pending: VecDeque<(T, Option<bool>)>,
}

impl<T> Publisher<T> {
    pub fn new(channel: u16) -> Self {
        Self { channel, taken: 0, pending: VecDeque::new() }
    }

    pub fn publish(&mut self, message: Message, routing: Routing, note: T, session: &mut Session) {
        if self.taken == 0 && self.pending.is_empty() {
            session.send(self.channel, Method::ConfirmSelect { no_wait: true });
        }
        self.pending.push_back((note, None));
        session.publish_with(self.channel, message, routing);
    }

    pub fn resolve(&mut self, tag: u64, multiple: bool, is_stored: bool) {
        let end = (tag.saturating_sub(self.taken) as usize).min(self.pending.len());
        let start = if multiple { 0 } else { end.saturating_sub(1) };
        for (_, result) in self.pending.range_mut(start..end) {
            result.get_or_insert(is_stored);
        }
    }

    /// The oldest publish, once it is known whether it was stored.
    pub fn next_result(&mut self) -> Option<(T, bool)> {
        let is_stored = self.pending.front()?.1?;
        let (note, _) = self.pending.pop_front()?;
        self.taken += 1;
        if self.pending.is_empty() {
            self.pending.shrink_to(16);
        }
        Some((note, is_stored))
    }

    pub fn oldest(&self) -> Option<&T> {
        self.pending.front().map(|(note, _)| note)
    }

    /// Publishes are numbered from 1.
    pub fn note_of(&self, number: u64) -> Option<&T> {
        self.pending.get(number.checked_sub(self.taken + 1)? as usize).map(|(note, _)| note)
    }

    pub fn is_idle(&self) -> bool {
        self.pending.is_empty()
    }

    /// The adapter should read no more input while this is true.
    pub fn is_full(&self) -> bool {
        self.pending.len() >= MAX_PENDING
    }
}
