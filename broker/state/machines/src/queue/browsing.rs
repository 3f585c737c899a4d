//! Lists a queue's ready messages without consuming them, with pagination.
//!
//! The cursor names a message instead of a count, so a client skips and repeats nothing while consumers take other
//! messages.

use super::machine::QueueMachine;
use super::message_rates::Ready;
use crate::codec::codec_struct;
use crate::ids::{MessageRef, QueueId};

/// A message's place in the order of a queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bookmark {
    pub priority: u8,
    pub at: MessageRef,
}

/// The page that a browser wants.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WantedPage {
    pub queue: QueueId,
    pub after: Option<Bookmark>,
    pub count: u32,
}

codec_struct! {
    Bookmark { priority, at }
    WantedPage { queue, after, count }
}

impl QueueMachine {
    /// As [`QueueMachine::ready`]. A message without a group has no place while it waits for a retry, and is left out.
    pub fn ready_after(&self, queue: QueueId, after: Option<Bookmark>) -> impl Iterator<Item = Ready> {
        let from = match after {
            Some(Bookmark { priority, at }) => {
                Bookmark { priority, at: MessageRef { sub: at.sub.saturating_add(1), ..at } }
            }
            None => Bookmark { priority: u8::MAX, at: MessageRef::default() },
        };
        self.queues.get(&queue).into_iter().flat_map(move |queue| queue.ready.in_order_from(from)).map(Ready::of)
    }
}
