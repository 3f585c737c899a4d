//! Lists all messages that a queue had at one moment, in the order of publishing.
//!
//! Messages move between the line and consumers during a search. So it works on a copy, which shares most records with
//! the machine, and misses none.

use std::collections::VecDeque;
use std::iter::Peekable;
use std::ops::Range;

use super::command::Pick;
use crate::ids::{MessageRef, QueueId};
use crate::queue::QueueMachine;
use crate::queue::message_record::MessageRecord;
use crate::queue::repacking::ToScan;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScannedMessage {
    pub at: MessageRef,
    /// How often it was delivered before.
    pub delivery_count: u32,
    /// A consumer had it.
    pub is_unacked: bool,
    pub pick: Pick,
}

pub struct MessageScan {
    /// Each is in the order of publishing.
    waiting: Vec<Peekable<ToScan>>,
    unacked: Peekable<ToScan>,
    ahead: VecDeque<ScannedMessage>,
}

fn sorted(messages: impl Iterator<Item = MessageRecord>, range: &Range<MessageRef>) -> ToScan {
    let mut all = Vec::from_iter(messages.filter(|message| range.contains(&message.at)));
    all.sort_unstable_by_key(|message| message.at);
    Box::new(all.into_iter())
}

impl MessageScan {
    fn read(&mut self) -> Option<ScannedMessage> {
        let sources = self.waiting.iter_mut().map(|source| (source, false)).chain([(&mut self.unacked, true)]);
        let heads = sources.filter_map(|(source, is_unacked)| Some((source.peek()?.at, source, is_unacked)));
        let (at, source, is_unacked) = heads.min_by_key(|(at, ..)| *at)?;
        let message = source.next()?;
        let pick = Pick { at, priority: message.priority, ready_ms: message.ready_ms };
        Some(ScannedMessage { at, delivery_count: message.times_delivered(), is_unacked, pick })
    }

    /// The next messages, which stay in the scan.
    pub fn upcoming(&mut self, count: usize) -> impl Iterator<Item = ScannedMessage> {
        while self.ahead.len() < count
            && let Some(message) = self.read()
        {
            self.ahead.push_back(message);
        }
        self.ahead.iter().take(count).copied()
    }

    pub fn peek(&mut self) -> Option<ScannedMessage> {
        self.upcoming(1).next()
    }

    /// Moves past the message of [`MessageScan::peek`].
    pub fn pass(&mut self) {
        self.ahead.pop_front();
    }
}

impl QueueMachine {
    /// The ready and unacknowledged messages in this range.
    pub fn scan(&self, queue: QueueId, range: Range<MessageRef>) -> Option<MessageScan> {
        let queue = self.queues.get(&queue)?;
        let waiting = queue.ready.copies_of_lines(range.clone()).chain([sorted(queue.ready.delayed(), &range)]);
        let unacked = queue.consumers.values().flat_map(|consumer| consumer.unacked.iter().map(|one| one.message));
        Some(MessageScan {
            waiting: waiting.map(Iterator::peekable).collect(),
            unacked: sorted(unacked, &range).peekable(),
            ahead: VecDeque::new(),
        })
    }

    /// False if a scanned message has left, and its content may be gone.
    pub fn keeps_content_of(&self, message: MessageRef) -> bool {
        self.live.count(self.stored_at(message).index) > 0
    }
}
