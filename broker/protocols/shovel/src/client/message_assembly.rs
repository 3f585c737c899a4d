//! Assembles the AMQP 0-9-1 frames that a shovel or federation link receives into complete messages.

use bytes::{Bytes, BytesMut};
use holdfast_amqp_codec::{ContentHeader, Method, Properties};

use super::{Failure, Incoming};

/// A message with its properties.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Content {
    pub properties: Properties,
    pub body: Bytes,
}

/// Only one channel at a time may be in the middle of a message.
pub(super) struct Assembly {
    max_bytes: u64,
    channel: u16,
    awaits: Awaits,
}

enum Awaits {
    Method,
    Header(Method),
    Body {
        method: Method,
        properties: Properties,
        body: BytesMut,
        missing: u64,
    },
    /// The rest of a body that is too large.
    Skipped(u64),
}

impl Assembly {
    pub(super) fn new(max_bytes: u64) -> Self {
        Self { max_bytes, channel: 0, awaits: Awaits::Method }
    }

    pub(super) fn bytes(&self) -> usize {
        if let Awaits::Body { body, .. } = &self.awaits { body.len() } else { 0 }
    }

    pub(super) fn forget(&mut self, channel: u16) {
        if channel == self.channel {
            self.awaits = Awaits::Method;
        }
    }

    pub(super) fn method(&mut self, channel: u16, method: Method) -> Result<Option<Incoming>, Failure> {
        let has_content = method.id().has_content();
        if !matches!(self.awaits, Awaits::Method) && (has_content || channel == self.channel) {
            return Err(Failure::Unexpected(method.name()));
        }
        if !has_content {
            return Ok(Some(Incoming::Method { channel, method }));
        }
        (self.channel, self.awaits) = (channel, Awaits::Header(method));
        Ok(None)
    }

    pub(super) fn header(&mut self, channel: u16, payload: Bytes) -> Result<Option<Incoming>, Failure> {
        let method = match std::mem::replace(&mut self.awaits, Awaits::Method) {
            Awaits::Header(method) if channel == self.channel => method,
            _ => return Err(Failure::Unexpected("a content header")),
        };
        let ContentHeader { body_bytes, properties, .. } = ContentHeader::decode(payload)?;
        if body_bytes == 0 {
            return Ok(Some(Incoming::Message {
                channel,
                method,
                content: Content { properties, body: Bytes::new() },
            }));
        }
        if body_bytes > self.max_bytes {
            self.awaits = Awaits::Skipped(body_bytes);
            return Ok(Some(Incoming::TooLarge { channel, method, body_bytes }));
        }
        self.awaits = Awaits::Body { method, properties, body: BytesMut::new(), missing: body_bytes };
        Ok(None)
    }

    pub(super) fn body(&mut self, channel: u16, piece: Bytes) -> Result<Option<Incoming>, Failure> {
        let (length, is_its_channel) = (piece.len() as u64, channel == self.channel);
        match std::mem::replace(&mut self.awaits, Awaits::Method) {
            Awaits::Skipped(missing) if is_its_channel && length == missing => {}
            Awaits::Skipped(missing) if is_its_channel && length < missing => {
                self.awaits = Awaits::Skipped(missing - length);
            }
            Awaits::Body { method, properties, mut body, missing } if is_its_channel && length == missing => {
                // A body of one frame is not copied.
                let body = if body.is_empty() {
                    piece
                } else {
                    body.extend_from_slice(&piece);
                    body.freeze()
                };
                return Ok(Some(Incoming::Message { channel, method, content: Content { properties, body } }));
            }
            Awaits::Body { method, properties, mut body, missing } if is_its_channel && length < missing => {
                body.extend_from_slice(&piece);
                self.awaits = Awaits::Body { method, properties, body, missing: missing - length };
            }
            _ => return Err(Failure::Unexpected("a piece of a body")),
        }
        Ok(None)
    }
}
