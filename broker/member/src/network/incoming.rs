//! Reads a socket in pieces whose size follows its traffic.

use std::io;

use bytes::{Bytes, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::sync::watch;

/// The size of a read starts at the minimum and grows for busy connections.
const READ_MIN_BYTES: usize = 4 << 10;
pub const READ_MAX_BYTES: usize = 512 << 10;

pub struct Reader {
    size: usize,
    buffer: BytesMut,
    /// True while the engine does not want the socket to be read.
    paused: watch::Receiver<bool>,
}

impl Reader {
    pub fn new(paused: watch::Receiver<bool>) -> Self {
        Self { size: READ_MIN_BYTES, buffer: BytesMut::new(), paused }
    }

    /// Waits for bytes. Returns `None` if the other side has closed the connection.
    pub async fn read_some(&mut self, socket: &mut (impl AsyncRead + Unpin)) -> io::Result<Option<Bytes>> {
        if self.paused.wait_for(|paused| !paused).await.is_err() {
            // The core has dropped the handle, so nothing more is read. The writer ends the connection.
            std::future::pending::<()>().await;
        }
        // Even a small message keeps the whole buffer that it was read into in memory. The free part of a buffer is
        // therefore filled before a new one is allocated.
        if self.buffer.capacity() < self.size / 8 {
            self.buffer.reserve(self.size);
        }
        let room = self.buffer.capacity();
        let count = socket.read_buf(&mut self.buffer).await?;
        self.size = if count == room { self.size * 2 } else { self.size / 2 }.clamp(READ_MIN_BYTES, READ_MAX_BYTES);
        Ok((count > 0).then(|| self.buffer.split().freeze()))
    }
}
