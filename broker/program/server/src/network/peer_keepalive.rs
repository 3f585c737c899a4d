//! Sends keepalives on connections between members, and detects connections that have gone silent although TCP is
//! healthy, for example behind a hung proxy.
//!
//! Each side begins with an empty frame, and repeats it while it has nothing else to send. The socket's task does this,
//! so a busy core thread does not look like a silent connection. Older builds ignore empty frames and send none, so their
//! side is not watched.

use std::convert::Infallible;
use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use holdfast_machines::codec::Pieces;
use tokio::io::AsyncRead;
use tokio::time::{Interval, MissedTickBehavior, interval_at, sleep_until};

use crate::network::peer_framing::{FrameError, FrameReader};
use crate::network::socket_writer::Sender;
use crate::network::timer_coalescing::tick_within;

const EVERY: Duration = Duration::from_millis(500);
/// A connection is silent after this many intervals without a byte. A pause of this process counts as one interval.
const MAX_MISSED: u32 = 6;

/// Sends the frames of the core thread, and keepalives between them.
#[derive(Clone)]
pub struct FrameSender {
    out: Sender,
    /// A frame may be written in two steps, and no other frame may come between them.
    write_lock: Arc<Mutex<()>>,
}

impl FrameSender {
    pub fn new(out: Sender) -> Self {
        Self { out, write_lock: Arc::default() }
    }

    pub fn queued(&self) -> usize {
        self.out.queued()
    }

    pub fn close(&self) {
        self.out.close();
    }

    pub fn write_frames(&self, payloads: Vec<Pieces>) {
        let _guard = self.write_lock.lock().unwrap_or_else(PoisonError::into_inner);
        self.out.write_frames(payloads);
    }

    pub fn write_keepalive(&self) {
        if self.queued() == 0 {
            self.write_frames(vec![Bytes::new().into()]);
        }
    }

    pub async fn keep_alive(&self) -> Infallible {
        loop {
            let before = self.out.written();
            sleep_until(tick_within(EVERY)).await;
            if self.out.written() == before {
                self.write_keepalive();
            }
        }
    }
}

/// Reads the frames of a connection, without its keepalives.
pub struct WatchedReader<S> {
    stream: S,
    frames: FrameReader,
    checks: Interval,
    /// Known from the first frame.
    gets_keepalives: Option<bool>,
}

impl<S: AsyncRead + Unpin> WatchedReader<S> {
    pub fn new(stream: S) -> Self {
        let mut checks = interval_at(tick_within(EVERY), EVERY);
        checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Self { stream, frames: FrameReader::default(), checks, gets_keepalives: None }
    }

    /// As [`FrameReader::next`], but fails with [`io::ErrorKind::TimedOut`] if the connection is silent.
    pub async fn next(&mut self) -> Result<Option<Bytes>, FrameError> {
        let mut missed = 0;
        while missed <= MAX_MISSED {
            let before = self.frames.buffered();
            tokio::select! {
                biased;
                frame = self.frames.next(&mut self.stream) => {
                    let Some(payload) = frame? else { return Ok(None) };
                    self.gets_keepalives.get_or_insert(payload.is_empty());
                    if !payload.is_empty() {
                        return Ok(Some(payload));
                    }
                    missed = 0;
                }
                _ = self.checks.tick(), if self.gets_keepalives != Some(false) => {
                    missed = if self.frames.buffered() == before { missed + 1 } else { 0 };
                }
            }
        }
        let text = format!("nothing has arrived for {} s", (EVERY * MAX_MISSED).as_secs());
        Err(io::Error::new(io::ErrorKind::TimedOut, text).into())
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncWriteExt, duplex};

    use super::*;
    use crate::network::peer_framing::framed;

    /// Sends the frame `first`, and then a frame byte by byte, with a pause before each. Tells whether that one arrives.
    async fn arrives(first: &'static [u8], pause: Duration) -> bool {
        let frame = |payload: &'static [u8]| framed(Bytes::from_static(payload).into()).collect::<Vec<_>>().concat();
        let (mut far, near) = duplex(100);
        tokio::spawn(async move {
            far.write_all(&frame(first)).await?;
            for byte in frame(b"last") {
                tokio::time::sleep(pause).await;
                far.write_u8(byte).await?;
            }
            io::Result::Ok(())
        });
        let mut reader = WatchedReader::new(near);
        if !first.is_empty() {
            reader.next().await.unwrap();
        }
        reader.next().await.is_ok_and(|payload| payload.as_deref() == Some(b"last"))
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_connection_ends_but_not_a_slow_one_or_that_of_an_older_build() {
        assert!(!arrives(b"", Duration::from_secs(4)).await);
        assert!(arrives(b"", Duration::from_secs(2)).await);
        assert!(arrives(b"hello", Duration::from_secs(60)).await);
    }
}
