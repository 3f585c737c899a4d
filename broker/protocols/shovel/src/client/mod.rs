//! The AMQP 0-9-1 client with which a shovel or federation link talks to a broker.
//!
//! It handles one connection's handshake, heartbeats and message frames.
//!
//! The caller opens channels and matches replies. Whatever a peer sends, the client keeps no more than one frame and one
//! message, both of a limited size.

mod handshake;
mod message_assembly;

use bytes::{Bytes, BytesMut};
use holdfast_amqp_codec::{
    ContentHeader, FieldTable, Frame, FrameDecoder, FrameKind, Method, PROTOCOL_HEADER, ShortStr, WireError,
    body_frames, write_body_frame, write_frame_end, write_heartbeat,
};
use thiserror::Error;

pub use self::handshake::{Credentials, Login};
use self::message_assembly::Assembly;
pub use self::message_assembly::Content;

/// Frames up to this size are read whatever was agreed: RabbitMQ sends headers that do not fit into `frame_max`.
const TOLERATED_FRAME_BYTES: u32 = 1 << 20;

/// What a broker has sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Incoming {
    /// The handshake is complete.
    Open,
    /// A method without content. If it is `channel.close`, it has been answered.
    Method {
        channel: u16,
        method: Method,
    },
    Message {
        channel: u16,
        method: Method,
        content: Content,
    },
    /// A message whose body is over [`Login::max_message_bytes`]. The body is skipped.
    TooLarge {
        channel: u16,
        method: Method,
        body_bytes: u64,
    },
    /// The answer to [`Client::close`].
    Closed,
}

/// Why a connection cannot go on. No text has bytes of a peer that is not AMQP.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum Failure {
    #[error("does not speak AMQP 0-9-1")]
    NotAmqp,
    #[error("does not offer the login mechanism {0}")]
    NoMechanism(&'static str),
    #[error("has sent bad AMQP: {0}")]
    Malformed(#[from] WireError),
    #[error("has sent {0} out of turn")]
    Unexpected(&'static str),
    #[error("has closed the connection: {code} {text}")]
    Closed { code: u16, text: String },
    #[error("has sent nothing for {0} s")]
    Silent(u64),
}

/// The properties of a message do not fit into a frame of this connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PropertiesTooLong;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    AwaitsStart,
    AwaitsTune,
    AwaitsOpen,
    Open,
}

pub struct Client {
    login: Login,
    phase: Phase,
    server_properties: FieldTable,
    /// 0 for no limit.
    frame_max: u32,
    decoder: FrameDecoder,
    assembly: Assembly,
    out: BytesMut,
    heard_us: u64,
    sent_us: u64,
    /// While the caller does not read, silence means nothing.
    is_paused: bool,
}

impl Client {
    /// Begins the handshake. The caller limits its time.
    pub fn new(login: Login, now_us: u64) -> Self {
        Self {
            assembly: Assembly::new(login.max_message_bytes),
            login,
            phase: Phase::AwaitsStart,
            server_properties: FieldTable::default(),
            frame_max: TOLERATED_FRAME_BYTES,
            decoder: FrameDecoder::new(),
            out: BytesMut::from(&PROTOCOL_HEADER[..]),
            heard_us: now_us,
            sent_us: now_us,
            is_paused: false,
        }
    }

    pub fn is_open(&self) -> bool {
        self.phase == Phase::Open
    }

    pub fn server_properties(&self) -> &FieldTable {
        &self.server_properties
    }

    /// 0 for no limit.
    pub fn frame_max(&self) -> u32 {
        self.frame_max
    }

    /// Takes bytes of the broker. Call [`Client::receive`] until it has nothing more.
    pub fn feed(&mut self, now_us: u64, bytes: Bytes) {
        self.heard_us = now_us;
        self.decoder.feed(bytes);
    }

    /// After a failure, write what [`Client::take_output`] has, and close the connection.
    pub fn receive(&mut self) -> Result<Option<Incoming>, Failure> {
        loop {
            let limit = if self.frame_max == 0 { 0 } else { self.frame_max.max(TOLERATED_FRAME_BYTES) };
            let incoming = match self.decoder.next_frame(limit) {
                Ok(None) => return Ok(None),
                Ok(Some(frame)) => self.frame(frame),
                Err(error) => Err(error.into()),
            };
            match incoming {
                Ok(None) => {}
                Err(Failure::Malformed(_) | Failure::Unexpected(_)) if self.phase == Phase::AwaitsStart => {
                    return Err(Failure::NotAmqp);
                }
                other => return other,
            }
        }
    }

    fn frame(&mut self, Frame { kind, channel, payload }: Frame) -> Result<Option<Incoming>, Failure> {
        let method = match kind {
            FrameKind::Heartbeat => return Ok(None),
            FrameKind::Header => return self.assembly.header(channel, payload),
            FrameKind::Body => return self.assembly.body(channel, payload),
            FrameKind::Method => Method::decode(payload)?,
        };
        match method {
            Method::ConnectionClose { reply_code, reply_text, .. } if self.phase != Phase::AwaitsStart => {
                self.send(0, &Method::ConnectionCloseOk {});
                Err(Failure::Closed { code: reply_code, text: self.text_of(&reply_text) })
            }
            method if self.phase != Phase::Open => self.shake_hands(method),
            Method::ConnectionCloseOk {} => Ok(Some(Incoming::Closed)),
            Method::ChannelClose { .. } => {
                self.assembly.forget(channel);
                self.send(channel, &Method::ChannelCloseOk {});
                Ok(Some(Incoming::Method { channel, method }))
            }
            method => self.assembly.method(channel, method),
        }
    }

    /// A broker's text for people to read, in one line. A peer may repeat the password in it, which is taken out.
    pub fn text_of(&self, text: &ShortStr) -> String {
        let text = text.to_string();
        let text = match &self.login.credentials {
            // A password that is also the user's name, or very short, would give itself away by the gaps that it leaves.
            Credentials::Plain { user, password } if password.0.len() >= 8 && password.0 != user.as_bytes() => {
                text.replace(&*String::from_utf8_lossy(&password.0), "…")
            }
            _ => text,
        };
        text.replace(char::is_control, " ")
    }

    pub fn send(&mut self, channel: u16, method: &Method) {
        method.encode(channel, &mut self.out);
    }

    /// Sends a method with content. After an error nothing of it is sent.
    pub fn publish(&mut self, channel: u16, method: &Method, content: &Content) -> Result<(), PropertiesTooLong> {
        let properties = content.properties.as_bytes();
        if self.frame_max > 0 && ContentHeader::frame_bytes(properties.len()) > self.frame_max as usize {
            return Err(PropertiesTooLong);
        }
        method.encode(channel, &mut self.out);
        ContentHeader::encode(channel, content.body.len() as u64, properties, &mut self.out);
        for piece in body_frames(&content.body, self.frame_max) {
            write_body_frame(channel, piece.len(), &mut self.out);
            self.out.extend_from_slice(&piece);
            write_frame_end(&mut self.out);
        }
        Ok(())
    }

    /// Asks the broker to end the connection. It answers once it has carried out all that was sent before.
    pub fn close(&mut self) {
        let reply_text = ShortStr::from_static("done");
        self.send(0, &Method::ConnectionClose { reply_code: 200, reply_text, class_id: 0, method_id: 0 });
    }

    /// The bytes for the broker. An idle client keeps no buffer.
    pub fn take_output(&mut self, now_us: u64) -> Option<Bytes> {
        if self.out.is_empty() {
            return None;
        }
        self.sent_us = now_us;
        Some(std::mem::take(&mut self.out).freeze())
    }

    pub fn output_bytes(&self) -> usize {
        self.out.len()
    }

    /// The bytes of a frame and a message that have arrived in part.
    pub fn input_bytes(&self) -> usize {
        self.decoder.buffered_bytes() + self.assembly.bytes()
    }

    /// Tells the client that the caller stops reading, or goes on.
    pub fn pause(&mut self, now_us: u64, is_paused: bool) {
        self.is_paused = is_paused;
        self.heard_us = now_us;
    }

    fn heartbeat_us(&self) -> Option<u64> {
        Some(u64::from(self.login.heartbeat_s) * 1_000_000).filter(|interval| *interval > 0 && self.is_open())
    }

    /// Sends a heartbeat after half of the interval, and gives the broker up after two intervals.
    pub fn tick(&mut self, now_us: u64) -> Result<(), Failure> {
        let Some(interval_us) = self.heartbeat_us() else { return Ok(()) };
        if !self.is_paused && now_us >= self.heard_us + 2 * interval_us {
            return Err(Failure::Silent(2 * u64::from(self.login.heartbeat_s)));
        }
        if now_us >= self.sent_us + interval_us / 2 && self.out.is_empty() {
            write_heartbeat(&mut self.out);
        }
        Ok(())
    }

    /// When [`Client::tick`] has something to do.
    pub fn next_deadline(&self) -> Option<u64> {
        let interval_us = self.heartbeat_us()?;
        let silent_us = if self.is_paused { u64::MAX } else { self.heard_us + 2 * interval_us };
        Some(silent_us.min(self.sent_us + interval_us / 2))
    }
}
