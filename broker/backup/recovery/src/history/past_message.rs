//! A message of the archive, with what has become of it.

use std::borrow::Cow;

use holdfast_kafka::records::amqp_conversion::{Audience, message_of};
use holdfast_kafka::records::{Record, Unpacked};
use holdfast_machines::codec::Message;
use holdfast_machines::ids::MessageRef;
use holdfast_machines::queue::Fate;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Position {
    InQueue(MessageRef),
    Offset(u64),
}

impl Position {
    pub(super) fn as_place(self) -> MessageRef {
        match self {
            Self::InQueue(at) => at,
            Self::Offset(index) => MessageRef { index, sub: 0 },
        }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct End {
    pub(super) fate: Fate,
    /// In a hole, this is any time of it that lies in the range.
    pub(super) at_ms: Option<u64>,
    pub(super) deliveries: u32,
}

#[derive(Clone, Copy)]
pub(super) enum Content<'a> {
    Message(&'a Message),
    Record(&'a Record<'a>, &'a Unpacked),
}

#[derive(Clone, Copy)]
pub struct PastMessage<'a> {
    pub queue: &'a str,
    pub position: Position,
    pub arrived_ms: u64,
    pub body_bytes: u32,
    pub(super) end: End,
    pub(super) content: Content<'a>,
}

impl PastMessage<'_> {
    pub fn fate(&self) -> Fate {
        self.end.fate
    }

    /// `None` if it has not ended, or the archive does not say when.
    pub fn ended_ms(&self) -> Option<u64> {
        self.end.at_ms.filter(|_| self.end.fate != Fate::Unknown)
    }

    /// `None` in a stream, whose log does not record reads.
    pub fn deliveries(&self) -> Option<u32> {
        matches!(self.position, Position::InQueue(_)).then_some(self.end.deliveries)
    }

    /// As AMQP clients see it. It may lack its body unless the query needs bodies.
    pub fn message(&self) -> Cow<'_, Message> {
        match self.content {
            Content::Message(message) => Cow::Borrowed(message),
            Content::Record(record, batch) => Cow::Owned(message_of(record, batch, Audience::Application)),
        }
    }
}
