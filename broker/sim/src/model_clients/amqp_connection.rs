//! A simulated client's AMQP connection, which dispatches frames to channels and checks that the broker obeys the
//! protocol.
//!
//! Delivery tags must ascend by one, each publish is confirmed once, a consumer receives nothing before it was started
//! or after it was cancelled, and each body is complete.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::{Bytes, BytesMut};
use holdfast_amqp_codec::{
    ContentHeader, FieldTable, FieldValue, Frame, FrameDecoder, FrameKind, LongStr, Method, PROTOCOL_HEADER, ReplyCode,
    ShortStr,
};
use holdfast_kafka::frames::Frames;

use crate::ledger::{MessageId, decode_body};
use crate::rng::Rng;

/// A message as the client received it.
#[derive(Clone, Debug)]
pub struct ReceivedMessage {
    /// The producer and number of the message.
    pub id: MessageId,
    /// Its delivery tag.
    pub tag: u64,
    /// Whether the broker has marked it as redelivered.
    pub redelivered: bool,
    /// The consumer that received the message; `None` for a `basic.get`.
    pub consumer: Option<ShortStr>,
    /// The number of messages that were left in the queue after a `basic.get`.
    pub left: u32,
    /// Its routing key.
    pub key: ShortStr,
    /// Where its answers go; empty if it wants none.
    pub reply_to: ShortStr,
    /// Its offset, if it is of a stream.
    pub offset: Option<u64>,
    pub arrived_us: u64,
}

/// What became of a publish.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It was confirmed.
    Confirmed,
    /// The message was returned as unroutable, and was confirmed.
    Returned,
    /// It was refused with a nack.
    Refused,
}

/// A publish that has no answer yet.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pending {
    pub(super) id: MessageId,
    /// True only if nobody can consume the message before the client has read its confirm.
    pub(super) stays: bool,
}

/// A method whose content has not arrived completely.
struct Partial {
    method: Method,
    header: Option<ContentHeader>,
    body: Vec<u8>,
}

/// One channel.
#[derive(Default)]
pub(super) struct Channel {
    pub(super) is_open: bool,
    /// Whether the client has closed the channel. Messages that arrive after that for a consumer or a `basic.get` are
    /// ignored.
    pub(super) is_closing: bool,
    /// The error that ended it.
    pub(super) failure: Option<(u16, String)>,
    /// Answers to synchronous methods.
    pub(super) replies: VecDeque<Method>,
    /// Messages that arrived through consumers, until the client program takes them.
    pub(super) got: VecDeque<ReceivedMessage>,
    /// The answer to a `basic.get`.
    pub(super) answer: Option<Option<ReceivedMessage>>,
    pub(super) consumers: BTreeSet<ShortStr>,
    /// Number of the last publish.
    pub(super) published: u64,
    pub(super) pending: BTreeMap<u64, Pending>,
    pub(super) outcomes: Vec<(MessageId, Outcome)>,
    /// Whether the client has asked for confirms.
    pub(super) has_confirms: bool,
    /// Messages that came back as unroutable. With confirms, each stays here until its confirm.
    pub(super) returned: BTreeSet<MessageId>,
    last_tag: u64,
    partial: Option<Partial>,
}

/// The connection.
pub(super) struct AmqpConnection {
    pub(super) id: u32,
    pub(super) now_us: u64,
    pub(super) rng: Rng,
    pub(super) is_draining: bool,
    /// Grows with each connection.
    pub(super) connection: u64,
    pub(super) is_open: bool,
    pub(super) gave_up: bool,
    /// Whether a quota may close the connection.
    pub(super) expects_quotas: bool,
    decoder: FrameDecoder,
    /// What a Kafka client has received. Such a client uses nothing of AMQP here.
    pub(super) kafka: Option<Frames>,
    pub(super) outgoing: BytesMut,
    pub(super) channels: BTreeMap<u16, Channel>,
    /// What the client program is waiting for, and since when.
    pub(super) waits: Option<(u64, String)>,
    /// What the client program last looked for without success. If the program never ends, the run's report names it.
    pub(super) lacks: String,
    /// The next message's number.
    pub(super) next_number: u64,
    pub(super) last_body_bytes: u64,
    pub(super) confirmed: u64,
    pub(super) confirms: Vec<MessageId>,
    pub(super) notes: Vec<String>,
    pub(super) complaint: Option<String>,
}

impl AmqpConnection {
    pub(super) fn new(id: u32, rng: Rng) -> Self {
        Self {
            id,
            now_us: 0,
            rng,
            is_draining: false,
            connection: 0,
            is_open: false,
            gave_up: false,
            expects_quotas: false,
            decoder: FrameDecoder::new(),
            kafka: None,
            outgoing: BytesMut::new(),
            channels: BTreeMap::new(),
            waits: None,
            lacks: String::new(),
            next_number: 1,
            last_body_bytes: 0,
            confirmed: 0,
            confirms: Vec::new(),
            notes: Vec::new(),
            complaint: None,
        }
    }

    pub(super) fn connected(&mut self, now_us: u64) {
        self.now_us = now_us;
        self.connection += 1;
        (self.is_open, self.gave_up) = (false, false);
        self.decoder = FrameDecoder::new();
        self.channels.clear();
        self.outgoing.clear();
        match &mut self.kafka {
            Some(frames) => (*frames, self.is_open) = (Frames::default(), true),
            None => self.outgoing.extend_from_slice(&PROTOCOL_HEADER),
        }
    }

    pub(super) fn disconnected(&mut self) {
        (self.is_open, self.waits) = (false, None);
        self.connection += 1;
        self.channels.clear();
        self.outgoing.clear();
    }

    pub(super) fn stuck_since(&self) -> Option<u64> {
        self.waits.as_ref().map(|(since, _)| *since)
    }

    pub(super) fn waits_for(&self) -> &str {
        self.waits.as_ref().map_or(&self.lacks, |(_, what)| what)
    }

    pub(super) fn take_outgoing(&mut self) -> Option<Bytes> {
        (!self.outgoing.is_empty()).then(|| self.outgoing.split().freeze())
    }

    /// Only the first broken promise is reported, because others may follow from it.
    pub(super) fn report_violation(&mut self, what: String) {
        self.complaint.get_or_insert(what);
    }

    pub(super) fn send(&mut self, channel: u16, method: &Method) {
        method.encode(channel, &mut self.outgoing);
    }

    pub(super) fn received(&mut self, now_us: u64, bytes: Bytes) {
        self.now_us = now_us;
        if let Some(frames) = &mut self.kafka {
            return frames.push(bytes);
        }
        self.decoder.feed(bytes);
        loop {
            match self.decoder.next_frame(0) {
                Ok(Some(frame)) => self.frame(frame),
                Ok(None) => return,
                Err(error) => return self.report_violation(format!("a frame cannot be read: {error}")),
            }
        }
    }

    fn frame(&mut self, frame: Frame) {
        let number = frame.channel;
        match frame.kind {
            FrameKind::Method => match Method::decode(frame.payload) {
                Ok(method) if number == 0 => self.of_connection(method),
                Ok(method) => self.of_channel(number, method),
                Err(error) => self.report_violation(format!("a method cannot be read: {error}")),
            },
            FrameKind::Header | FrameKind::Body => {
                let Some(channel) = self.channels.get_mut(&number) else { return };
                let Some(partial) = &mut channel.partial else { return };
                match frame.kind {
                    FrameKind::Header => {
                        partial.header = ContentHeader::decode(frame.payload).ok();
                    }
                    _ => partial.body.extend_from_slice(&frame.payload),
                }
                if partial.header.as_ref().is_some_and(|header| partial.body.len() as u64 >= header.body_bytes)
                    && let Some(whole) = channel.partial.take()
                {
                    self.content(number, whole);
                }
            }
            FrameKind::Heartbeat => {}
        }
    }

    fn of_connection(&mut self, method: Method) {
        match method {
            Method::ConnectionStart { .. } => self.send(
                0,
                &Method::ConnectionStartOk {
                    client_properties: FieldTable::default(),
                    mechanism: ShortStr::from_static("PLAIN"),
                    response: LongStr::new(&b"\0guest\0guest"[..]),
                    locale: ShortStr::from_static("en_US"),
                },
            ),
            Method::ConnectionTune { channel_max, frame_max, .. } => {
                self.send(0, &Method::ConnectionTuneOk { channel_max, frame_max, heartbeat_s: 0 });
                self.send(0, &Method::ConnectionOpen { virtual_host: ShortStr::from_static("/") });
            }
            Method::ConnectionOpenOk {} => self.is_open = true,
            Method::ConnectionCloseOk {} if self.expects_quotas => self.gave_up = true,
            Method::ConnectionClose { reply_code, reply_text, .. } => {
                // A member closes its connections with this code when it stops, or when it was out of touch for long.
                let is_quota = self.expects_quotas && reply_code == ReplyCode::ResourceError.number();
                if reply_code != ReplyCode::ConnectionForced.number() && !is_quota {
                    self.report_violation(format!("the connection is closed with {reply_code}: {reply_text:?}"));
                }
                self.gave_up = true;
            }
            other => self.report_violation(format!("{} came on channel 0", other.name())),
        }
    }

    fn of_channel(&mut self, number: u16, method: Method) {
        let Some(channel) = self.channels.get_mut(&number) else {
            return self.report_violation(format!("{} came on channel {number}, which was not opened", method.name()));
        };
        match method {
            Method::BasicAck { delivery_tag, multiple } => {
                self.answered(number, delivery_tag, multiple, Outcome::Confirmed);
            }
            Method::BasicNack { delivery_tag, multiple, .. } => {
                self.answered(number, delivery_tag, multiple, Outcome::Refused);
            }
            Method::BasicDeliver { .. } | Method::BasicReturn { .. } | Method::BasicGetOk { .. } => {
                channel.partial = Some(Partial { method, header: None, body: Vec::new() });
            }
            Method::BasicGetEmpty {} => channel.answer = Some(None),
            Method::BasicConsumeOk { ref consumer_tag } => {
                channel.consumers.insert(consumer_tag.clone());
                channel.replies.push_back(method);
            }
            Method::BasicCancelOk { ref consumer_tag } => {
                channel.consumers.remove(consumer_tag);
                channel.replies.push_back(method);
            }
            Method::ChannelClose { reply_code, reply_text, .. } => {
                channel.failure = Some((reply_code, reply_text.as_str().to_owned()));
                channel.is_open = false;
                self.notes.push(format!("channel {number} is closed with {reply_code}: {}", reply_text.as_str()));
                self.send(number, &Method::ChannelCloseOk {});
            }
            Method::ChannelOpenOk {} => {
                channel.is_open = true;
                channel.replies.push_back(method);
            }
            other => channel.replies.push_back(other),
        }
    }

    /// Handles a complete message.
    fn content(&mut self, number: u16, Partial { method, header, body }: Partial) {
        let headers = header.as_ref().and_then(|header| header.properties.headers().ok()?);
        let offset = match headers.and_then(|headers| headers.get("x-stream-offset")) {
            Some(FieldValue::I64(offset)) => u64::try_from(offset).ok(),
            _ => None,
        };
        let arrived_us = self.now_us;
        let reply_to = header.and_then(|header| header.properties.reply_to()).unwrap_or_default();
        let Some(id) = decode_body(&body) else {
            return self.report_violation(format!("a body of {} bytes arrived damaged", body.len()));
        };
        let Some(channel) = self.channels.get_mut(&number) else { return };
        let got = match method {
            Method::BasicDeliver { consumer_tag, delivery_tag, redelivered, routing_key, .. } => {
                let (tag, key, consumer) = (delivery_tag, routing_key, Some(consumer_tag));
                ReceivedMessage { id, tag, redelivered, consumer, left: 0, key, reply_to, offset, arrived_us }
            }
            Method::BasicGetOk { delivery_tag, redelivered, message_count, routing_key, .. } => {
                let (tag, key) = (delivery_tag, routing_key);
                ReceivedMessage {
                    id,
                    tag,
                    redelivered,
                    consumer: None,
                    left: message_count,
                    key,
                    reply_to,
                    offset,
                    arrived_us,
                }
            }
            _ => {
                channel.returned.insert(id);
                return;
            }
        };
        if channel.is_closing {
            return;
        }
        let expected = channel.last_tag + 1;
        channel.last_tag = got.tag;
        let is_known = got.consumer.as_ref().is_none_or(|consumer| channel.consumers.contains(consumer));
        match got.consumer {
            Some(_) => channel.got.push_back(got.clone()),
            None => channel.answer = Some(Some(got.clone())),
        }
        if got.tag != expected {
            self.report_violation(format!("delivery tag {} came after {}", got.tag, expected - 1));
        }
        if !is_known {
            self.report_violation(format!("{got:?} is for a consumer that was not begun, or was cancelled"));
        }
    }

    fn answered(&mut self, number: u16, tag: u64, multiple: bool, outcome: Outcome) {
        let Some(channel) = self.channels.get_mut(&number) else { return };
        let later = channel.pending.split_off(&(tag + 1));
        let answered = channel.pending.split_off(&if multiple { 0 } else { tag });
        channel.pending.extend(later);
        let is_known = channel.has_confirms && answered.contains_key(&tag);
        for Pending { id, stays } in answered.into_values() {
            let outcome = match outcome {
                Outcome::Confirmed if channel.returned.remove(&id) => Outcome::Returned,
                _ => outcome,
            };
            channel.outcomes.push((id, outcome));
            if outcome == Outcome::Confirmed {
                self.confirmed += 1;
                self.confirms.extend(stays.then_some(id));
            }
        }
        if !is_known {
            self.report_violation(format!("publish {tag} of channel {number} was answered, and none waits for that"));
        }
    }
}
