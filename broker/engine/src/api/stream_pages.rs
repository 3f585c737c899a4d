//! Messages of a stream, as people see them.

use holdfast_queue::codec::Message;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StreamPage {
    pub messages: Vec<ShownMessage>,
    /// The offset at which the next page begins.
    pub next: u64,
    /// The offset that the stream's next message gets.
    pub end: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ShownMessage {
    pub offset: u64,
    /// In milliseconds since 1970.
    pub arrived_ms: u64,
    pub message: Message,
    /// The size of the whole body. `message` contains at most its first [`crate::admin::SHOWN_BYTES`].
    pub body_bytes: u64,
}
