//! An in-process AMQP client session, through which the management API works on messages and queues on behalf of an
//! HTTP caller.
//!
//! It publishes, gets, declares and deletes as a client would. The session has the caller's identity, so the caller's
//! permissions and all rules for clients apply.

use std::time::Duration;

use bytes::BytesMut;
use holdfast_amqp_codec::{FieldTable, FieldValue, Method, ShortStr};
use holdfast_engine::{InProcessClient, Purpose, TaggedPosition};
use holdfast_machines::ids::MessageRef;
use holdfast_server::network::clients::InProcessConnection;
use holdfast_shovel::client::{Client, Credentials, Failure, Incoming, Login};
use holdfast_shovel::uri::Password;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::time::timeout;

use crate::Management;
use crate::request_guards::authentication::Caller;
use crate::responses::errors::Refusal;
pub(crate) use holdfast_shovel::client::Content;

/// Time limit for each answer. Within this time, a queue can elect a leader.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(20);
const CHANNEL: u16 = 1;

/// An open session with one channel. It has no heartbeats, so the client's time stays 0.
pub(crate) struct AmqpSession {
    stream: DuplexStream,
    positions: UnboundedReceiver<TaggedPosition>,
    client: Client,
    /// What [`AmqpSession::arrives_within`] has already read.
    ahead: Option<Incoming>,
    /// The message that came with the last method.
    content: Content,
    /// Number of messages that this session has published.
    pub(crate) published: u64,
}

pub(crate) fn short(text: &str) -> Result<ShortStr, Refusal> {
    ShortStr::new(text.to_owned()).map_err(|error| Refusal::bad(error.to_string()))
}

/// Converts an AMQP error to an HTTP refusal, and removes the name of the reply code from its text.
fn refused(code: u16, text: &str) -> Refusal {
    let reason = text.split_once(" - ").map_or(text, |(_, reason)| reason);
    match code {
        403 | 530 => Refusal::not_authorised(format!("Access refused. {reason}")),
        404 => Refusal::new(axum::http::StatusCode::NOT_FOUND, "not_found", reason),
        320 | 541 => Refusal::unavailable(reason),
        _ => Refusal::bad(reason),
    }
}

impl AmqpSession {
    /// Logs in as the caller, and opens a channel.
    pub(crate) async fn open(management: &Management, caller: &Caller, vhost: &str) -> Result<Self, Refusal> {
        Self::open_with(management, caller, vhost, Purpose::Request).await
    }

    /// As [`AmqpSession::open`], for a particular purpose.
    pub(crate) async fn open_with(
        management: &Management,
        caller: &Caller,
        vhost: &str,
        purpose: Purpose,
    ) -> Result<Self, Refusal> {
        if caller.identity.is_admin_certificate() {
            return Err(refused(
                403,
                "This request needs a user, and a certificate names none: send a name and a password",
            ));
        }
        let connection =
            management.clients.connect_in_process(InProcessClient { identity: caller.identity.clone(), purpose });
        let InProcessConnection { stream, positions } =
            connection.ok_or_else(|| Refusal::unavailable("this member has too many connections"))?;
        let can = FieldTable::from_entries([("authentication_failure_close", FieldValue::Bool(true))]);
        let can = ("capabilities", FieldValue::Table(can.map_err(|_| Refusal::unexpected_reply())?));
        let login = Login {
            credentials: Credentials::Plain { user: "caller".into(), password: Password(b"ignored".to_vec()) },
            vhost: short(vhost)?,
            properties: vec![can],
            heartbeat_s: 0,
            frame_max: 0,
            channel_max: 0,
            max_message_bytes: u64::MAX,
        };
        let client = Client::new(login, 0);
        let mut session = Self { stream, positions, client, ahead: None, content: Content::default(), published: 0 };
        // The first thing that a client reports is the end of the handshake.
        session.incoming().await?;
        session.call(Method::ChannelOpen {}).await?;
        Ok(session)
    }

    async fn flush(&mut self) -> Result<(), Refusal> {
        let Some(bytes) = self.client.take_output(0) else { return Ok(()) };
        timeout(RESPONSE_TIMEOUT, self.stream.write_all(&bytes)).await.map_err(|_| late())?.map_err(|_| closed())
    }

    /// Returns whether a method arrives within this time. The next read returns it.
    pub(crate) async fn arrives_within(&mut self, limit: Duration) -> Result<bool, Refusal> {
        if self.ahead.is_none() {
            // After the handshake, the read can be cancelled at any point without losing bytes.
            self.ahead = timeout(limit, self.incoming()).await.ok().transpose()?;
        }
        Ok(self.ahead.is_some())
    }

    async fn incoming(&mut self) -> Result<Incoming, Refusal> {
        loop {
            match self.ahead.take().map_or_else(|| self.client.receive(), |ahead| Ok(Some(ahead))) {
                Ok(Some(Incoming::Method { method: Method::ChannelClose { reply_code, reply_text, .. }, .. })) => {
                    return Err(refused(reply_code, &reply_text.to_string()));
                }
                Ok(Some(incoming)) => return Ok(incoming),
                Ok(None) => self.flush().await?,
                Err(Failure::Closed { code, text }) => return Err(refused(code, &text)),
                Err(_) => return Err(Refusal::unexpected_reply()),
            }
            let mut bytes = BytesMut::with_capacity(64 << 10);
            match timeout(RESPONSE_TIMEOUT, self.stream.read_buf(&mut bytes)).await.map_err(|_| late())? {
                Ok(1..) => self.client.feed(0, bytes.freeze()),
                _ => return Err(closed()),
            }
        }
    }

    /// Reads the next method. If the broker closes the channel or the connection, that is an error.
    pub(crate) async fn method(&mut self) -> Result<Method, Refusal> {
        match self.incoming().await? {
            Incoming::Method { method, .. } => Ok(method),
            Incoming::Message { method, content, .. } => {
                self.content = content;
                Ok(method)
            }
            _ => Err(Refusal::unexpected_reply()),
        }
    }

    /// Sends a method on the channel, and returns the next one that arrives.
    pub(crate) async fn call(&mut self, method: Method) -> Result<Method, Refusal> {
        self.send(method).await?;
        self.method().await
    }

    /// Sends a method that has no answer.
    pub(crate) async fn send(&mut self, method: Method) -> Result<(), Refusal> {
        self.client.send(CHANNEL, &method);
        self.flush().await
    }

    pub(crate) async fn publish(&mut self, method: Method, content: &Content) -> Result<(), Refusal> {
        self.client.publish(CHANNEL, &method, content).map_err(|_| Refusal::bad("the properties are too long"))?;
        self.published += 1;
        self.flush().await
    }

    /// Takes the message that came with the last method.
    pub(crate) fn content(&mut self) -> Content {
        std::mem::take(&mut self.content)
    }

    /// Where a delivery that has just arrived is in its queue.
    pub(crate) fn position_of(&mut self, delivery_tag: u64) -> Option<MessageRef> {
        let told = std::iter::from_fn(|| self.positions.try_recv().ok()).find(|it| it.delivery_tag == delivery_tag)?;
        Some(MessageRef { index: told.position.index, sub: told.position.sub })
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
        self.client.close();
        self.flush().await?;
        while self.incoming().await? != Incoming::Closed {}
        Ok(())
    }
}

fn late() -> Refusal {
    Refusal::unavailable("no answer in time; it may still be carried out")
}

fn closed() -> Refusal {
    Refusal::unavailable("this member has closed the session")
}
