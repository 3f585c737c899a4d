//! Reads from a socket, with a buffer size that adapts to its traffic.

use std::io;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

/// The size of a read starts at the minimum and grows for busy connections.
const READ_MIN_BYTES: usize = 4 << 10;
pub const READ_MAX_BYTES: usize = 512 << 10;
/// A socket that is silent for this long gives up a buffer that is larger than the minimum.
const QUIET: Duration = Duration::from_secs(1);
/// After a pause this long, as for a quota, the socket's buffer is full and the next pause is near. Reads start small
/// again, and the first ones leave the core time to order that pause. Otherwise megabytes would wait in memory.
const LONG_PAUSE: Duration = Duration::from_millis(250);
const CAUTIOUS_READS: u8 = 8;
const CAUTION: Duration = Duration::from_millis(1);

/// The buffers of busy clients share this size, so many of them each read less at a time.
const SHARED_BYTES: usize = 16 << 20;

/// Counts the readers that have a large buffer.
#[derive(Clone, Default)]
pub struct BusyReaders(Arc<()>);

pub struct Reader {
    among: Option<BusyReaders>,
    /// Present while this one counts among them.
    busy: Option<Weak<()>>,
    size: usize,
    buffer: BytesMut,
    is_large: bool,
    last_count: usize,
    cautious_reads: u8,
    /// True while the engine does not want the socket to be read.
    paused: watch::Receiver<bool>,
}

impl Reader {
    pub fn new(paused: watch::Receiver<bool>) -> Self {
        Self {
            among: None,
            busy: None,
            size: READ_MIN_BYTES,
            buffer: BytesMut::new(),
            is_large: false,
            last_count: 0,
            cautious_reads: 0,
            paused,
        }
    }

    #[must_use]
    pub fn among(self, readers: BusyReaders) -> Self {
        Self { among: Some(readers), ..self }
    }

    fn largest_read(&self) -> usize {
        let busy = self.among.as_ref().map_or(1, |readers| Arc::weak_count(&readers.0).max(1));
        (SHARED_BYTES / busy).clamp(READ_MIN_BYTES, READ_MAX_BYTES)
    }

    /// Waits for bytes. Returns `None` if the other side has closed the connection.
    pub async fn read_some(&mut self, socket: &mut (impl AsyncRead + Unpin)) -> io::Result<Option<Bytes>> {
        self.until_resumed().await;
        self.read_now(socket).await
    }

    pub fn is_resumed(&self) -> bool {
        self.cautious_reads == 0 && !*self.paused.borrow()
    }

    pub async fn until_resumed(&mut self) {
        if self.cautious_reads > 0 {
            self.cautious_reads -= 1;
            sleep(CAUTION).await;
        }
        let began = Instant::now();
        if self.busy.is_some() && timeout(QUIET, self.paused.wait_for(|paused| !paused)).await.is_err() {
            (self.buffer, self.size, self.busy) = (BytesMut::new(), READ_MIN_BYTES, None);
        }
        if self.paused.wait_for(|paused| !paused).await.is_err() {
            // The core has dropped the handle, so nothing more is read. The writer ends the connection.
            std::future::pending::<()>().await;
        }
        if began.elapsed() >= LONG_PAUSE {
            (self.buffer, self.size, self.cautious_reads) = (BytesMut::new(), READ_MIN_BYTES, CAUTIOUS_READS);
        }
    }

    /// As [`Reader::read_some`], but also during a pause.
    pub async fn read_now(&mut self, socket: &mut (impl AsyncRead + Unpin)) -> io::Result<Option<Bytes>> {
        // Even a small message keeps the whole buffer that it was read into in memory. The free part of a buffer is
        // therefore filled before a new one is allocated.
        let (capacity, count) = loop {
            // A message like the last one should not take two reads.
            if self.buffer.capacity() <= self.last_count.clamp(self.size / 8, self.size / 2) {
                self.buffer.reserve(self.size);
                self.is_large = self.buffer.capacity() > READ_MIN_BYTES;
                self.busy = self.among.as_ref().filter(|_| self.is_large).map(|readers| Arc::downgrade(&readers.0));
            }
            let (capacity, read) = (self.buffer.capacity(), socket.read_buf(&mut self.buffer));
            match if self.is_large { timeout(QUIET, read).await } else { Ok(read.await) } {
                Ok(count) => break (capacity, count?),
                Err(_) => (self.buffer, self.size) = (BytesMut::new(), READ_MIN_BYTES),
            }
        };
        self.last_count = count;
        self.size =
            if count == capacity { self.size * 2 } else { self.size / 2 }.clamp(READ_MIN_BYTES, self.largest_read());
        Ok((count > 0).then(|| self.buffer.split().freeze()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::AsyncWriteExt;

    #[tokio::test]
    async fn a_silent_socket_keeps_no_large_buffer() {
        let (mut near, mut far) = tokio::io::duplex(2 << 20);
        let (_pause, paused) = watch::channel(false);
        let mut reader = Reader::new(paused);
        near.write_all(&vec![7; 2 << 20]).await.unwrap();
        let mut left = 2 << 20;
        while left > 0 {
            left -= reader.read_some(&mut far).await.unwrap().unwrap().len();
        }
        assert!(reader.buffer.capacity() > READ_MIN_BYTES);
        assert!(timeout(QUIET + QUIET / 2, reader.read_some(&mut far)).await.is_err());
        assert_eq!(reader.buffer.capacity(), READ_MIN_BYTES);
        near.write_all(b"more").await.unwrap();
        assert_eq!(reader.read_some(&mut far).await.unwrap().unwrap(), "more");
    }
}
