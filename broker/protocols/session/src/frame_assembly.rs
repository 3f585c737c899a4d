//! Assembles the frames of a channel into methods and complete messages.

use bytes::Bytes;
use holdfast_amqp_codec::{
    BASIC_CLASS, ContentHeader, Frame, FrameKind, Method, MethodId, Properties, ReplyCode, ShortStr,
};

use crate::{AmqpError, Config};

pub(crate) const PUBLISH: MethodId = MethodId { class: 60, method: 40 };

/// A complete input of a channel: a method, or a publish with its content.
#[derive(Debug)]
pub(crate) enum Input {
    Method(Method),
    Publish(Content),
    Mqtt(Box<crate::mqtt_engine_calls::MqttCall>),
    Link(crate::adapter::amqp1_links::LinkInput),
}

#[derive(Debug)]
pub(crate) struct Content {
    pub exchange: ShortStr,
    pub routing_key: ShortStr,
    pub mandatory: bool,
    pub immediate: bool,
    pub properties: Properties,
    pub body: Bytes,
    pub mark: Option<Box<crate::mqtt_engine_calls::Mark>>,
}

/// What a kept method or message takes besides its own bytes.
const OVERHEAD_BYTES: usize = 256;
/// A larger body is no part of a receive buffer, or most of it.
const COPIED_BODY_BYTES: usize = 128 << 10;
/// The buffer for an incomplete body is at most about this many times as large as the part that has arrived. The system
/// provides its memory only when it is filled.
const GROWTH: usize = 8;

impl Content {
    /// Approximate size in memory.
    pub fn size_bytes(&self) -> usize {
        let names = self.exchange.as_bytes().len() + self.routing_key.as_bytes().len();
        OVERHEAD_BYTES + names + self.properties.as_bytes().len() + self.body.len()
    }

    /// Copies the message out of the buffers into which it was received. A small message that is kept would otherwise
    /// keep them in memory, with everything else that was in them.
    pub fn detach(&mut self) {
        let copies_body = self.body.len() <= COPIED_BODY_BYTES;
        let (exchange, key, properties) =
            (self.exchange.as_bytes(), self.routing_key.as_bytes(), self.properties.as_bytes());
        let lengths = [exchange, key, properties].map(Bytes::len);
        let body: &[u8] = if copies_body { &self.body } else { &[] };
        let mut copy = Bytes::from([&exchange[..], &key[..], &properties[..], body].concat());
        let [exchange, key, properties] = lengths.map(|length| copy.split_to(length));
        // These bytes were checked when they arrived.
        if let (Ok(exchange), Ok(key), Ok(properties)) =
            (ShortStr::new(exchange), ShortStr::new(key), Properties::parse(properties))
        {
            (self.exchange, self.routing_key, self.properties) = (exchange, key, properties);
        }
        if copies_body {
            self.body = copy;
        }
    }
}

impl Input {
    /// Approximate size in memory.
    pub fn size_bytes(&self) -> usize {
        match self {
            Input::Method(method) => OVERHEAD_BYTES + method.to_frame(0).len(),
            Input::Publish(content) => content.size_bytes(),
            Input::Mqtt(_) | Input::Link(_) => OVERHEAD_BYTES,
        }
    }
}

/// Assembles the frames of one channel (AMQP 0-9-1 §4.2.6). A `basic.publish` is followed by a content header, which
/// announces the size of the body. No other frame of the channel may come before the body is complete.
#[derive(Debug, Default)]
pub(crate) struct Assembly {
    state: State,
    /// Bytes of the incomplete message that have arrived: the values of its properties, and a part of its body.
    pub held_bytes: usize,
    /// Whether the properties of the incomplete message were copied.
    is_detached: bool,
}

#[derive(Debug, Default)]
enum State {
    #[default]
    Method,
    Header(Content),
    Body {
        content: Content,
        left_bytes: u64,
        pieces: Vec<u8>,
    },
}

impl Assembly {
    /// Returns the input that the frame completes, if any.
    pub fn frame(&mut self, frame: Frame, config: &Config) -> Result<Option<Input>, AmqpError> {
        match (std::mem::take(&mut self.state), frame.kind) {
            (State::Method, FrameKind::Method) => self.method(Method::decode(frame.payload)?),
            (State::Method, _) => {
                Err(unexpected("expected method frame, got non method frame instead".into(), MethodId::NONE))
            }
            (State::Header(content), FrameKind::Header) => self.header(content, frame.payload, config),
            (State::Header(_), _) => Err(non_header()),
            (State::Body { content, left_bytes, pieces }, FrameKind::Body) => {
                self.body(content, left_bytes, pieces, frame.payload)
            }
            (State::Body { .. }, _) => {
                Err(unexpected("expected content body, got non content body frame instead".into(), PUBLISH))
            }
        }
    }

    /// See [`Content::detach`]. Called when frames of another channel interrupt the message.
    pub fn detach(&mut self) {
        match &mut self.state {
            State::Header(content) => content.detach(),
            State::Body { content, .. } if !self.is_detached => {
                content.detach();
                self.is_detached = true;
            }
            State::Method | State::Body { .. } => {}
        }
    }

    fn method(&mut self, method: Method) -> Result<Option<Input>, AmqpError> {
        let Method::BasicPublish { exchange, routing_key, mandatory, immediate } = method else {
            return Ok(Some(Input::Method(method)));
        };
        let (properties, body) = (Properties::default(), Bytes::new());
        self.state =
            State::Header(Content { exchange, routing_key, mandatory, immediate, properties, body, mark: None });
        Ok(None)
    }

    fn header(&mut self, mut content: Content, payload: Bytes, config: &Config) -> Result<Option<Input>, AmqpError> {
        let header = ContentHeader::decode(payload)?;
        if header.weight != 0 {
            return Err(non_header());
        }
        if header.class_id != BASIC_CLASS {
            let text = format!("expected content header for class 60, got one for class {} instead", header.class_id);
            return Err(unexpected(text, PUBLISH));
        }
        if header.body_bytes > config.message_max_bytes {
            let (size, max) = (header.body_bytes, config.message_max_bytes);
            let text = format!("message size {size} is larger than configured max size {max}");
            return Err(AmqpError::new(ReplyCode::PreconditionFailed, text, PUBLISH));
        }
        content.properties = header.properties;
        if header.body_bytes == 0 {
            return Ok(Some(Input::Publish(content)));
        }
        // The first two bytes are the flags, which every message has.
        self.held_bytes = content.properties.as_bytes().len().saturating_sub(2);
        self.is_detached = false;
        self.state = State::Body { content, left_bytes: header.body_bytes, pieces: Vec::new() };
        Ok(None)
    }

    fn body(
        &mut self,
        mut content: Content,
        left_bytes: u64,
        mut pieces: Vec<u8>,
        piece: Bytes,
    ) -> Result<Option<Input>, AmqpError> {
        let Some(left_bytes) = left_bytes.checked_sub(piece.len() as u64) else {
            let text = format!("content body is {} octets longer than announced", piece.len() as u64 - left_bytes);
            return Err(AmqpError::new(ReplyCode::FrameError, text, PUBLISH));
        };
        if left_bytes == 0 {
            // A body that came in a single frame is not copied.
            content.body = if pieces.is_empty() {
                piece
            } else {
                append(&mut pieces, &piece, 0);
                pieces.into()
            };
            self.held_bytes = 0;
            return Ok(Some(Input::Publish(content)));
        }
        append(&mut pieces, &piece, left_bytes);
        self.held_bytes += piece.len();
        self.state = State::Body { content, left_bytes, pieces };
        Ok(None)
    }
}

/// Appends a piece of a body, of which `left_bytes` are still to come. The buffer grows in few steps, which end at the
/// body's size. Only a small part of a large body is thus copied again.
fn append(body: &mut Vec<u8>, piece: &[u8], left_bytes: u64) {
    let needed = body.len() + piece.len();
    if needed > body.capacity() {
        let mut capacity = needed.saturating_add(usize::try_from(left_bytes).unwrap_or(usize::MAX));
        while capacity / GROWTH >= needed {
            capacity /= GROWTH;
        }
        body.reserve_exact(capacity - body.len());
    }
    body.extend_from_slice(piece);
}

fn non_header() -> AmqpError {
    let text = "expected content header for class 60, got non content header frame instead";
    unexpected(text.into(), PUBLISH)
}

fn unexpected(text: String, method: MethodId) -> AmqpError {
    AmqpError::new(ReplyCode::UnexpectedFrame, text, method)
}
