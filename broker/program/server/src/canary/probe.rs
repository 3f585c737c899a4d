//! Runs a member's self-test once over AMQP 0-9-1: logs in, starts a consumer, publishes a persistent message, waits
//! for the confirm and the delivery, and disconnects.

use std::time::Instant;

use bytes::{Bytes, BytesMut};
use holdfast_amqp_codec::{BasicProperties, FieldTable, Method, ShortStr};
use holdfast_engine::admin::AdminError;
use holdfast_machines::meta::CANARY_VHOST;
use holdfast_shovel::client::{Client, Content, Failure, Incoming, Login};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::connector::Socket;
use super::{CanaryLogin, Outcome};
use crate::clock_and_randomness::wall_ms;

const CHANNEL: u16 = 1;

/// Why a probe has failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum ProbeError {
    #[error("the member is stopping")]
    Stopping,
    #[error(transparent)]
    Late(#[from] tokio::time::error::Elapsed),
    #[error("{}", .0.error)]
    Refused(AdminError),
    #[error(transparent)]
    Socket(#[from] std::io::Error),
    #[error("the broker {0}")]
    Protocol(Failure),
    #[error("{reply_text}")]
    ChannelClosed { reply_text: String },
    #[error("the broker has sent {method}")]
    Unexpected { method: &'static str },
    #[error("the broker has responded with {0}")]
    Response(String),
    #[error("the broker's response is malformed")]
    Malformed,
    #[error("the message does not fit into a frame")]
    TooLarge,
}

/// The caller limits the time. Without heartbeats, the client's clock can stay at 0.
pub(super) async fn run(
    socket: Box<dyn Socket>,
    login: &CanaryLogin,
    awaited: &mut &'static str,
) -> Result<Outcome, ProbeError> {
    let (queue, empty) = (ShortStr::truncated(&login.queue), ShortStr::from_static(""));
    let login = Login {
        credentials: login.credentials(),
        vhost: ShortStr::from_static(CANARY_VHOST),
        properties: Vec::new(),
        heartbeat_s: 0,
        frame_max: 0,
        channel_max: 0,
        max_message_bytes: 1024,
    };
    let mut session = Session { socket, client: Client::new(login, 0) };
    *awaited = "login";
    session.next().await?;
    *awaited = "consumer";
    let consume = Method::BasicConsume {
        queue: queue.clone(),
        consumer_tag: empty.clone(),
        no_local: false,
        no_ack: false,
        exclusive: false,
        no_wait: false,
        arguments: FieldTable::default(),
    };
    for method in [Method::ChannelOpen {}, Method::ConfirmSelect { no_wait: false }, consume] {
        session.client.send(CHANNEL, &method);
        session.next().await?;
    }

    let properties = BasicProperties { delivery_mode: Some(2), ..BasicProperties::default() }.encode();
    let sent = Content { properties, body: Bytes::from(wall_ms().to_string()) };
    let publish = Method::BasicPublish { exchange: empty, routing_key: queue, mandatory: false, immediate: false };
    let (began, mut is_confirmed, mut is_delivered) = (Instant::now(), false, false);
    session.client.publish(CHANNEL, &publish, &sent).map_err(|_| ProbeError::TooLarge)?;
    while !(is_confirmed && is_delivered) {
        *awaited = if is_confirmed { "delivery" } else { "confirm" };
        match session.next().await? {
            Incoming::Method { method: Method::BasicAck { .. }, .. } => is_confirmed = true,
            Incoming::Method { method: Method::ConnectionBlocked { .. }, .. } => {
                return Ok(Outcome::Blocked("a resource alarm"));
            }
            Incoming::Method { method, .. } => return Err(ProbeError::Unexpected { method: method.name() }),
            // Messages of failed probes come first.
            Incoming::Message { method: Method::BasicDeliver { delivery_tag, .. }, content, .. } => {
                session.client.send(CHANNEL, &Method::BasicAck { delivery_tag, multiple: false });
                is_delivered |= content.body == sent.body;
            }
            _ => {}
        }
    }
    let latency = began.elapsed();
    *awaited = "response to connection.close";
    session.client.close();
    while session.next().await? != Incoming::Closed {}
    let _ = session.socket.shutdown().await;
    Ok(Outcome::Passed(latency))
}

struct Session {
    socket: Box<dyn Socket>,
    client: Client,
}

impl Session {
    async fn next(&mut self) -> Result<Incoming, ProbeError> {
        loop {
            match self.client.receive().map_err(ProbeError::Protocol)? {
                Some(Incoming::Method { method: Method::ChannelClose { reply_text, .. }, .. }) => {
                    return Err(ProbeError::ChannelClosed { reply_text: self.client.text_of(&reply_text) });
                }
                Some(incoming) => return Ok(incoming),
                None => self.exchange().await?,
            }
        }
    }

    async fn exchange(&mut self) -> std::io::Result<()> {
        self.socket.write_all(&self.client.take_output(0).unwrap_or_default()).await?;
        self.socket.flush().await?;
        let mut bytes = BytesMut::with_capacity(4096);
        if self.socket.read_buf(&mut bytes).await? == 0 {
            return Err(std::io::Error::other("the broker has closed the socket"));
        }
        self.client.feed(0, bytes.freeze());
        Ok(())
    }
}
