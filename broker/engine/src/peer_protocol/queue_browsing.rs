//! The response that a queue's leader sends to another member when a client browses the queue (reads messages without
//! consuming them).
//!
//! Each response contains one batch of messages, and is sent with [`holdfast_machines::queue::QueueReply::Page`].

use holdfast_machines::codec::{Codec, DecodeError, Message};
use holdfast_machines::codec_struct;
use holdfast_machines::queue::Bookmark;

pub(crate) struct BrowsedMessage {
    pub(crate) place: Bookmark,
    pub(crate) delivery_count: u32,
    pub(crate) message: Message,
}

/// It is empty only at the end of the queue.
pub(crate) struct BrowsedPage {
    pub(crate) messages: Vec<BrowsedMessage>,
}

codec_struct! {
    BrowsedMessage { place, delivery_count, message }
    BrowsedPage { messages }
}

impl BrowsedPage {
    /// An effect carries one message, so the page is its body.
    pub(crate) fn to_content(&self) -> Message {
        Message { body: self.to_bytes(), ..Message::default() }
    }

    pub(crate) fn from_content(content: &Message) -> Result<Self, DecodeError> {
        Self::from_bytes(&content.body)
    }
}
