//! Sends and receives bytes for the canary, the built-in client with which a member tests its own listeners.
//!
//! The bytes travel either directly on a socket or in WebSocket frames (RFC 6455).

use std::io;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};

use crate::canary::connector::Socket;
use crate::canary::probe::ProbeError;

const FINAL_BINARY_FRAME: u8 = 0x82;
const IS_CONTROL_FRAME: u8 = 0x08;
const IS_MASKED: u8 = 0x80;
/// In place of a frame's length: it follows in two bytes. A probe has no longer frames.
const TWO_BYTE_LENGTH: u8 = 126;

pub(super) struct Transport {
    socket: BufReader<Box<dyn Socket>>,
    is_websocket: bool,
    /// What was received, and is not taken yet.
    pub input: BytesMut,
}

impl Transport {
    pub fn new(socket: Box<dyn Socket>) -> Self {
        Self { socket: BufReader::new(socket), is_websocket: false, input: BytesMut::new() }
    }

    pub async fn upgrade(&mut self, subprotocol: &str) -> Result<(), ProbeError> {
        let request = format!(
            "GET /ws HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\
             Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\
             Sec-WebSocket-Protocol: {subprotocol}\r\n\r\n"
        );
        self.send(request.as_bytes()).await?;
        let mut response = String::new();
        while self.socket.read_line(&mut response).await? > "\r\n".len() {}
        self.is_websocket = response.starts_with("HTTP/1.1 101");
        let status = response.lines().next().unwrap_or("nothing");
        if self.is_websocket { Ok(()) } else { Err(ProbeError::Response(status.to_owned())) }
    }

    pub async fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        let mut out = Vec::new();
        if self.is_websocket {
            out.put_u8(FINAL_BINARY_FRAME);
            match u8::try_from(bytes.len()) {
                Ok(length @ ..TWO_BYTE_LENGTH) => out.put_u8(IS_MASKED | length),
                _ => {
                    out.put_u8(IS_MASKED | TWO_BYTE_LENGTH);
                    out.put_u16(u16::try_from(bytes.len()).map_err(io::Error::other)?);
                }
            }
            // A mask protects proxies, and there are none on loopback.
            out.put_u32(0);
        }
        out.put_slice(bytes);
        self.socket.write_all(&out).await?;
        self.socket.flush().await
    }

    /// Waits for more input.
    pub async fn receive(&mut self) -> Result<(), ProbeError> {
        if !self.is_websocket {
            return match self.socket.read_buf(&mut self.input).await? {
                0 => Err(io::Error::other("the broker has closed the socket").into()),
                _ => Ok(()),
            };
        }
        let kind = self.socket.read_u8().await?;
        let length = match self.socket.read_u8().await? {
            length @ ..TWO_BYTE_LENGTH => length.into(),
            TWO_BYTE_LENGTH => self.socket.read_u16().await?,
            _ => return Err(ProbeError::Malformed),
        };
        let mut content = vec![0; length.into()];
        self.socket.read_exact(&mut content).await?;
        if kind & IS_CONTROL_FRAME == 0 {
            self.input.put_slice(&content);
        }
        Ok(())
    }

    pub async fn take(&mut self, count: usize) -> Result<Bytes, ProbeError> {
        while self.input.len() < count {
            self.receive().await?;
        }
        Ok(self.input.split_to(count).freeze())
    }

    /// The size with which a frame of Kafka or AMQP 1.0 begins.
    pub async fn take_size(&mut self) -> Result<u32, ProbeError> {
        Ok(self.take(size_of::<u32>()).await?.get_u32())
    }

    /// Reads to the end, since unread bytes would reset the connection, and the broker would log that.
    pub async fn close(mut self) {
        let _ = self.socket.shutdown().await;
        let _ = tokio::io::copy(&mut self.socket, &mut tokio::io::sink()).await;
    }
}
