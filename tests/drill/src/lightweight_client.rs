//! A minimal AMQP client for short-lived connections. A thousand of them a second load the broker rather than the
//! machine. The ledger's clients use lapin, which needs more CPU time for a connection than the broker does.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use bytes::{Bytes, BytesMut};
use holdfast_amqp_codec::{FieldTable, FrameDecoder, FrameKind, Method, PROTOCOL_HEADER, PlainLogin, ShortStr};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

/// Time limit for each answer.
const REPLY_TIMEOUT: Duration = Duration::from_secs(10);
const FRAME_MAX: u32 = 131_072;
const CHANNEL: u16 = 1;

/// A connection with one open channel.
pub struct LightweightClient {
    socket: TcpStream,
    decoder: FrameDecoder,
}

impl LightweightClient {
    /// Connects, logs in as guest, and opens a channel.
    ///
    /// # Errors
    /// If the member does not accept it within ten seconds for each step.
    pub async fn connect(member: SocketAddr) -> Result<Self> {
        let socket = tokio::time::timeout(REPLY_TIMEOUT, TcpStream::connect(member)).await??;
        socket.set_nodelay(true)?;
        let mut visitor = Self { socket, decoder: FrameDecoder::new() };
        visitor.socket.write_all(&PROTOCOL_HEADER).await?;
        visitor.answer("connection.start").await?;
        let [start_ok, tune_ok, open] = PlainLogin { frame_max: FRAME_MAX, ..PlainLogin::guest() }.methods();
        visitor.call(0, &start_ok, "connection.tune").await?;
        visitor.send(0, &tune_ok).await?;
        visitor.call(0, &open, "connection.open-ok").await?;
        visitor.call(CHANNEL, &Method::ChannelOpen {}, "channel.open-ok").await?;
        Ok(visitor)
    }

    /// Declares and deletes a durable queue.
    ///
    /// # Errors
    /// If the broker refuses, or does not reply.
    pub async fn declare_and_delete(&mut self, queue: &str) -> Result<()> {
        let queue = ShortStr::truncated(queue);
        let declare = Method::QueueDeclare {
            queue: queue.clone(),
            passive: false,
            durable: true,
            exclusive: false,
            auto_delete: false,
            no_wait: false,
            arguments: FieldTable::default(),
        };
        self.call(CHANNEL, &declare, "queue.declare-ok").await?;
        let delete = Method::QueueDelete { queue, if_unused: false, if_empty: false, no_wait: false };
        self.call(CHANNEL, &delete, "queue.delete-ok").await
    }

    /// Closes the connection.
    ///
    /// # Errors
    /// If the broker refuses, or does not reply.
    pub async fn leave(mut self) -> Result<()> {
        let close = Method::ConnectionClose {
            reply_code: 200,
            reply_text: ShortStr::from_static("done"),
            class_id: 0,
            method_id: 0,
        };
        self.call(0, &close, "connection.close-ok").await
    }

    async fn call(&mut self, channel: u16, method: &Method, reply: &str) -> Result<()> {
        self.send(channel, method).await?;
        self.answer(reply).await
    }

    async fn send(&mut self, channel: u16, method: &Method) -> Result<()> {
        let mut out = BytesMut::new();
        method.encode(channel, &mut out);
        Ok(self.socket.write_all(&out).await?)
    }

    async fn answer(&mut self, reply: &str) -> Result<()> {
        let method = tokio::time::timeout(REPLY_TIMEOUT, self.next_method());
        let method = method.await.with_context(|| format!("no {reply} within {} s", REPLY_TIMEOUT.as_secs()))??;
        if method.name() != reply {
            bail!("instead of {reply} came {method:?}");
        }
        Ok(())
    }

    async fn next_method(&mut self) -> Result<Method> {
        loop {
            while let Some(frame) = self.decoder.next_frame(FRAME_MAX)? {
                if frame.kind == FrameKind::Method {
                    return Ok(Method::decode(frame.payload)?);
                }
            }
            let mut piece = BytesMut::with_capacity(1024);
            if self.socket.read_buf(&mut piece).await? == 0 {
                bail!("the broker closed the connection");
            }
            self.decoder.feed(Bytes::from(piece));
        }
    }
}
