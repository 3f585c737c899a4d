//! An AMQP session inside this process. The management API uses it to publish, get, declare and delete as a client
//! would. The session logs in as the caller, so the caller's permissions and all rules for clients apply.

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use holdfast_engine::take_place;
use holdfast_queue::ids::MessageRef;
use holdfast_wire::{
    ContentHeader, FieldTable, FieldValue, Frame, FrameDecoder, FrameKind, LongStr, Method, Properties, ShortStr,
    body_frames, write_body_frame, write_frame_end,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::time::timeout;

use crate::Management;
use crate::answers::refusal::Refusal;
use crate::requests::caller::Caller;

/// Time limit for each answer. Within this time, a queue can elect a leader.
const ANSWER: Duration = Duration::from_secs(20);
const CHANNEL: u16 = 1;

/// An open session with one channel.
pub(crate) struct Amqp {
    stream: DuplexStream,
    decoder: FrameDecoder,
    frame_max: u32,
    /// A frame that [`Amqp::arrives_within`] has already read.
    ahead: Option<Frame>,
    /// Number of messages that this session has published.
    pub(crate) published: u64,
}

/// A message with its properties.
pub(crate) struct Content {
    pub(crate) properties: Properties,
    pub(crate) body: Bytes,
}

pub(crate) fn short(text: &str) -> Result<ShortStr, Refusal> {
    ShortStr::new(text.to_owned()).map_err(|error| Refusal::bad(error.to_string()))
}

/// Converts an AMQP error to an HTTP refusal, and removes the name of the reply code from its text.
fn refused(code: u16, text: &ShortStr) -> Refusal {
    let text = text.to_string();
    let reason = text.split_once(" - ").map_or(text.as_str(), |(_, reason)| reason);
    match code {
        403 | 530 => Refusal::not_authorised(format!("Access refused. {reason}")),
        404 => Refusal::new(axum::http::StatusCode::NOT_FOUND, "not_found", reason),
        320 | 541 => Refusal::unavailable(reason),
        _ => Refusal::bad(reason),
    }
}

impl Amqp {
    /// Logs in as the caller, and opens a channel.
    pub(crate) async fn open(management: &Management, caller: &Caller, vhost: &str) -> Result<Self, Refusal> {
        Self::open_with(management, caller, vhost, None).await
    }

    /// As [`Amqp::open`], with a further property of the client.
    pub(crate) async fn open_with(
        management: &Management,
        caller: &Caller,
        vhost: &str,
        property: Option<(&'static str, FieldValue)>,
    ) -> Result<Self, Refusal> {
        let stream = management.clients.connect_inside();
        let stream = stream.ok_or_else(|| Refusal::unavailable("this member has too many connections"))?;
        let mut session = Self { stream, decoder: FrameDecoder::new(), frame_max: 0, ahead: None, published: 0 };
        session.send(b"AMQP\x00\x00\x09\x01").await?;
        session.expect("connection.start").await?;
        let can = vec![("authentication_failure_close", FieldValue::Bool(true))];
        let table = |entries| FieldTable::from_entries(entries).map_err(|_| Refusal::surprise());
        let start = Method::ConnectionStartOk {
            client_properties: table(
                [("capabilities", FieldValue::Table(table(can)?))].into_iter().chain(property).collect(),
            )?,
            mechanism: short("PLAIN")?,
            response: LongStr::new(format!("\0{}\0{}", caller.name, caller.password)),
            locale: short("en_US")?,
        };
        session.send(&start.to_frame(0)).await?;
        let Method::ConnectionTune { channel_max, frame_max, .. } = session.expect("connection.tune").await? else {
            return Err(Refusal::surprise());
        };
        session.frame_max = frame_max;
        session.send(&Method::ConnectionTuneOk { channel_max, frame_max, heartbeat_s: 0 }.to_frame(0)).await?;
        session.send(&Method::ConnectionOpen { virtual_host: short(vhost)? }.to_frame(0)).await?;
        session.expect("connection.open-ok").await?;
        session.call(Method::ChannelOpen {}).await?;
        Ok(session)
    }

    async fn send(&mut self, bytes: &[u8]) -> Result<(), Refusal> {
        let sent = timeout(ANSWER, self.stream.write_all(bytes)).await;
        sent.map_err(|_| late())?.map_err(|_| Refusal::unavailable("this member has closed the session"))
    }

    /// Returns whether a frame arrives within this time. The next read returns this frame.
    pub(crate) async fn arrives_within(&mut self, limit: Duration) -> Result<bool, Refusal> {
        if self.ahead.is_none() {
            // The read can be cancelled at any point without losing bytes.
            self.ahead = timeout(limit, self.frame()).await.ok().transpose()?;
        }
        Ok(self.ahead.is_some())
    }

    async fn frame(&mut self) -> Result<Frame, Refusal> {
        if let Some(frame) = self.ahead.take() {
            return Ok(frame);
        }
        loop {
            let next = self.decoder.next_frame(self.frame_max).map_err(|_| Refusal::surprise())?;
            match next {
                Some(frame) if frame.kind == FrameKind::Heartbeat => {}
                Some(frame) => return Ok(frame),
                None => {
                    let mut bytes = BytesMut::with_capacity(64 << 10);
                    let read = timeout(ANSWER, self.stream.read_buf(&mut bytes)).await.map_err(|_| late())?;
                    if read.is_ok_and(|count| count > 0) {
                        self.decoder.feed(bytes.freeze());
                    } else {
                        return Err(Refusal::unavailable("this member has closed the session"));
                    }
                }
            }
        }
    }

    /// Reads the next method. If the broker closes the channel or the connection, that is an error.
    pub(crate) async fn method(&mut self) -> Result<Method, Refusal> {
        let frame = self.frame().await?;
        if frame.kind != FrameKind::Method {
            return Err(Refusal::surprise());
        }
        match Method::decode(frame.payload).map_err(|_| Refusal::surprise())? {
            Method::ChannelClose { reply_code, reply_text, .. }
            | Method::ConnectionClose { reply_code, reply_text, .. } => Err(refused(reply_code, &reply_text)),
            method => Ok(method),
        }
    }

    async fn expect(&mut self, name: &str) -> Result<Method, Refusal> {
        let method = self.method().await?;
        if method.name() == name { Ok(method) } else { Err(Refusal::surprise()) }
    }

    /// Sends a method on the channel, and returns the next one that arrives.
    pub(crate) async fn call(&mut self, method: Method) -> Result<Method, Refusal> {
        self.tell(method).await?;
        self.method().await
    }

    /// Sends a method that has no answer.
    pub(crate) async fn tell(&mut self, method: Method) -> Result<(), Refusal> {
        self.send(&method.to_frame(CHANNEL)).await
    }

    pub(crate) async fn publish(&mut self, method: Method, content: &Content) -> Result<(), Refusal> {
        let mut out = BytesMut::new();
        method.encode(CHANNEL, &mut out);
        let properties = content.properties.as_bytes();
        if self.frame_max > 0 && ContentHeader::frame_bytes(properties.len()) > self.frame_max as usize {
            return Err(Refusal::bad("the properties are too long"));
        }
        ContentHeader::encode(CHANNEL, content.body.len() as u64, properties, &mut out);
        for piece in body_frames(&content.body, self.frame_max) {
            write_body_frame(CHANNEL, piece.len(), &mut out);
            out.extend_from_slice(&piece);
            write_frame_end(&mut out);
        }
        self.published += 1;
        self.send(&out).await
    }

    /// Reads the message that follows a method.
    pub(crate) async fn content(&mut self) -> Result<Content, Refusal> {
        Ok(self.delivered_content().await?.1)
    }

    /// Reads the message that follows a delivery, and its place in the queue.
    pub(crate) async fn delivered_content(&mut self) -> Result<(Option<MessageRef>, Content), Refusal> {
        let header = ContentHeader::decode(self.frame().await?.payload).map_err(|_| Refusal::surprise())?;
        let mut body = BytesMut::new();
        while (body.len() as u64) < header.body_bytes {
            body.extend_from_slice(&self.frame().await?.payload);
        }
        let (place, properties) = take_place(header.properties);
        Ok((place, Content { properties, body: body.freeze() }))
    }

    /// Makes one call in a session of its own. The change is durable once this returns.
    pub(crate) async fn call_once(
        management: &Management,
        caller: &Caller,
        vhost: &str,
        method: Method,
    ) -> Result<(), Refusal> {
        let mut session = Self::open(management, caller, vhost).await?;
        session.call(method).await?;
        session.close().await
    }

    /// Ends the session. Once this returns, all changes that were made in it are durable: declarations and deletions,
    /// published messages, and messages that were acknowledged or rejected.
    pub(crate) async fn close(mut self) -> Result<(), Refusal> {
        let close = Method::ConnectionClose { reply_code: 200, reply_text: short("done")?, class_id: 0, method_id: 0 };
        self.send(&close.to_frame(0)).await?;
        while self.method().await?.name() != "connection.close-ok" {}
        Ok(())
    }
}

fn late() -> Refusal {
    Refusal::unavailable("no answer in time; it may still be carried out")
}
