//! The management API's types for browsing a stream, trimming it, and changing its consumers' stored offsets.

use holdfast_machines::codec::Message;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StreamPage {
    pub messages: Vec<StreamPageMessage>,
    /// The offset at which the next page begins.
    pub next: u64,
    /// The offset that the stream's next message gets.
    pub end: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StreamPageMessage {
    pub offset: u64,
    /// In milliseconds since 1970.
    pub arrived_ms: u64,
    pub message: Message,
    /// The size of the whole body. `message` contains at most its first [`crate::admin::SHOWN_BYTES`].
    pub body_bytes: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StreamChange {
    /// Removes the messages before this offset. The result is their number.
    Trim { before: u64 },
    /// Moves the stored offset of a named consumer. The result is the offset that is stored: that of a message, or the
    /// stream's next one.
    SetOffset { name: String, offset: u64 },
    /// Refused while the name has consumers.
    DeleteOffset { name: String },
}
