//! Splits a client's input into AMQP 0-9-1 frames and dispatches them.
//!
//! Checks that each frame is allowed in the current state of its connection and channel.

use bytes::Bytes;
use holdfast_amqp_codec::{Frame, FrameKind, Method, MethodId, ReplyCode};

use crate::channel::{Channel, Stage};
use crate::connection::{Connection, Phase};
use crate::frame_assembly::PUBLISH;
use crate::{AmqpError, ChannelId, LostReason, Request};

impl Connection {
    /// Handles the buffered frames for as long as the phase allows.
    pub(crate) fn process(&mut self, now_us: u64) {
        if self.driver.is_some() {
            self.set_time(now_us);
            return self.drive();
        }
        if matches!(self.phase, Phase::Header { .. }) {
            self.take_protocol_header();
        }
        self.has_stopped_decoding = false;
        while self.takes_frames() {
            match self.decoder.next_frame(self.frame_max) {
                Ok(None) => return,
                Ok(Some(frame)) => {
                    self.shared.turn.spend(1);
                    let channel = frame.channel;
                    if let Err(error) = self.handle_frame(frame, now_us) {
                        self.fail(channel, error, now_us);
                    }
                }
                Err(error) => {
                    self.framing_lost = true;
                    return self.fail(0, error.into(), now_us);
                }
            }
        }
        self.has_stopped_decoding = true;
    }

    fn takes_frames(&self) -> bool {
        match self.phase {
            Phase::Start { .. } | Phase::Tuning { .. } | Phase::Opening { .. } | Phase::Open => self.wants_input(),
            Phase::Closing { .. } => !self.framing_lost,
            _ => false,
        }
    }

    fn take_protocol_header(&mut self) {
        let Phase::Header { deadline_us } = self.phase else { return };
        match self.decoder.protocol_header() {
            None => {}
            Some(holdfast_amqp_codec::ProtocolHeader::Amqp091) => self.start(deadline_us),
            Some(holdfast_amqp_codec::ProtocolHeader::Other { received }) => {
                self.shared.out.raw(&holdfast_amqp_codec::PROTOCOL_HEADER);
                self.lose(LostReason::ProtocolHeader { received });
            }
        }
    }

    fn handle_frame(&mut self, frame: Frame, now_us: u64) -> Result<(), AmqpError> {
        if matches!(self.phase, Phase::Closing { .. }) {
            self.frame_while_closing(frame);
            return Ok(());
        }
        match (frame.kind, frame.channel) {
            (FrameKind::Heartbeat, 0) => Ok(()),
            (FrameKind::Method, 0) => self.connection_method(Method::decode(frame.payload)?, now_us),
            (FrameKind::Header | FrameKind::Body, 0) | (FrameKind::Heartbeat, _) => {
                Err(hard(ReplyCode::UnexpectedFrame, "expected method frame, got non method frame instead"))
            }
            (_, _) if self.phase != Phase::Open => {
                Err(hard(ReplyCode::UnexpectedFrame, "channel frame before connection.open"))
            }
            (_, number) => self.channel_frame(number, frame),
        }
    }

    /// Handles a frame that arrives after the broker has sent `connection.close`. Only two frames count: the client's
    /// close-ok, and a `connection.close` that the client sent at the same time.
    ///
    /// The client's close is not answered. A close-ok would say that all publishes are durable, but the broker has
    /// dropped all input since its own close.
    fn frame_while_closing(&mut self, frame: Frame) {
        if frame.kind != FrameKind::Method || frame.channel != 0 {
            return;
        }
        if let Ok(Method::ConnectionCloseOk {} | Method::ConnectionClose { .. }) = Method::decode(frame.payload) {
            self.phase = Phase::Closed;
        }
    }

    fn connection_method(&mut self, method: Method, now_us: u64) -> Result<(), AmqpError> {
        match method {
            Method::ConnectionClose { .. } => {
                self.begin_draining();
                Ok(())
            }
            Method::ConnectionUpdateSecret { new_secret, reason } if self.phase == Phase::Open => {
                self.updating_secret = true;
                self.shared.out.request(Request::UpdateSecret { secret: new_secret.into_bytes(), reason });
                Ok(())
            }
            method if self.phase == Phase::Open => Err(AmqpError::new(
                ReplyCode::ChannelError,
                "unexpected method in connection state running",
                method.id(),
            )),
            method => self.handshake_method(method, now_us),
        }
    }

    pub(crate) fn begin_draining(&mut self) {
        self.phase = Phase::Draining;
        self.finish_draining();
        if self.phase == Phase::Draining {
            self.channels.values_mut().for_each(|channel| channel.leave(&mut self.shared));
        }
    }

    /// Passes the client's `connection.close` on to the engine once no channel waits for a reply.
    pub(crate) fn finish_draining(&mut self) {
        let waits = |channel: &Channel| channel.waiting.is_some() && channel.stage == Stage::Open;
        if self.phase == Phase::Draining && !self.channels.values().map(Box::as_ref).any(waits) {
            self.phase = Phase::ClientClosing;
            self.shared.out.request(Request::CloseConnection);
        }
    }

    fn channel_frame(&mut self, number: u16, mut frame: Frame) -> Result<(), AmqpError> {
        let last = std::mem::replace(&mut self.last_channel, number);
        if last != number
            && let Some(interrupted) = self.channels.get_mut(&last)
        {
            interrupted.assembly.detach();
        }
        let Some(channel) = self.channels.get_mut(&number) else {
            return self.frame_without_channel(number, frame);
        };
        if let Stage::Ending { .. } = channel.stage {
            // The channel is about to end, and its input is ignored.
            channel.skip(frame);
            return Ok(());
        }
        if channel.stage == Stage::Failed {
            return self.frame_on_failed_channel(number, frame);
        }
        if channel.stage == Stage::Closing && is_open(&frame) {
            let text = "second 'channel.open' seen";
            return Err(AmqpError::new(ReplyCode::ChannelError, text, MethodId { class: 20, method: 10 }));
        }
        if channel.waiting.is_some() && frame.kind == FrameKind::Method {
            // The method waits too, and must not keep its receive buffer in memory.
            frame.payload = Bytes::copy_from_slice(&frame.payload);
        }
        let before_bytes = channel.assembly.held_bytes;
        let input = channel.assembly.frame(frame, &self.shared.config)?;
        self.shared.held_bytes = self.shared.held_bytes + channel.assembly.held_bytes - before_bytes;
        if let Some(input) = input {
            channel.accept(input, &mut self.shared)?;
        }
        self.check_held(number)
    }

    /// Fails if the held bytes exceed the limit and no input waits for the answer to a call. Pausing the client would
    /// not help then, because only further frames can complete the bodies.
    pub(crate) fn check_held(&self, number: u16) -> Result<(), AmqpError> {
        let backlog = |channel: &Channel| !channel.backlog.is_empty();
        if self.shared.held_bytes < self.shared.config.assembly_max_bytes
            || self.channels.values().map(Box::as_ref).any(backlog)
        {
            return Ok(());
        }
        let text = format!(
            "too much content under way on channel {number} and others: open transactions and incomplete messages of a \
             connection may take {} MiB; commit more often, or send fewer messages at a time",
            self.shared.config.assembly_max_bytes >> 20
        );
        Err(AmqpError::new(ReplyCode::ResourceError, text, PUBLISH))
    }

    fn frame_without_channel(&mut self, number: u16, frame: Frame) -> Result<(), AmqpError> {
        if frame.kind != FrameKind::Method {
            return Err(hard(ReplyCode::UnexpectedFrame, "expected method frame, got non method frame instead"));
        }
        match Method::decode(frame.payload)? {
            Method::ChannelOpen {} => self.open_channel(number),
            // The client and the broker have closed the channel at the same time. This is the answer to the broker's
            // close.
            Method::ChannelCloseOk {} => Ok(()),
            other => Err(AmqpError::new(ReplyCode::ChannelError, "expected 'channel.open'", other.id())),
        }
    }

    pub(crate) fn open_channel(&mut self, number: u16) -> Result<(), AmqpError> {
        let (count, max) = (self.channels.len(), self.channel_max);
        let text = if max != 0 && count >= usize::from(max) {
            Some(format!("number of channels opened ({count}) has reached the negotiated channel_max ({max})"))
        } else if max != 0 && number > max {
            Some(format!("channel number {number} is over the negotiated channel_max ({max})"))
        } else {
            None
        };
        if let Some(text) = text {
            return Err(AmqpError::new(ReplyCode::NotAllowed, text, MethodId { class: 20, method: 10 }));
        }
        self.generations += 1;
        let id = ChannelId { number, generation: self.generations };
        self.channels.insert(number, Channel::new(id).into());
        self.shared.out.request(Request::OpenChannel { channel: id });
        self.shared.out.method(number, &Method::ChannelOpenOk {});
        Ok(())
    }

    fn frame_on_failed_channel(&mut self, number: u16, frame: Frame) -> Result<(), AmqpError> {
        let Some(channel) = self.channels.get_mut(&number).filter(|_| frame.kind == FrameKind::Method) else {
            return Ok(());
        };
        match Method::decode(frame.payload) {
            Ok(Method::ChannelCloseOk {}) => {
                channel.is_close_answered = true;
                if !channel.is_closed_by_client {
                    self.channels.remove(&number);
                }
            }
            Ok(Method::ChannelClose { .. }) => channel.close_crossed(&mut self.shared),
            // The client has closed the channel, and has also answered the broker's close. It may open the channel
            // number again without waiting for the answer to its own close.
            Ok(Method::ChannelOpen {}) if channel.is_close_answered => {
                self.channels.remove(&number);
                return self.open_channel(number);
            }
            _ => {}
        }
        Ok(())
    }
}

fn hard(code: ReplyCode, text: &str) -> AmqpError {
    AmqpError::new(code, text, MethodId::NONE)
}

fn is_open(frame: &Frame) -> bool {
    frame.kind == FrameKind::Method && matches!(Method::decode(frame.payload.clone()), Ok(Method::ChannelOpen {}))
}
