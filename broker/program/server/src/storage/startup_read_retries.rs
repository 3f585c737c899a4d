//! Retries failed disk reads while a member starts, so that a brief outage of its volume does not fail the start.
//!
//! A network volume may fail to read for some seconds, for example after its node came back. Without retries the start
//! would fail. After several such starts in a row, the unreadable data count as lost: peers must repair the replicas,
//! and without peers the data are lost for good. While the member runs, reads are not repeated, because other work
//! would wait for the thread.

use std::io;
use std::sync::atomic::{AtomicU32, Ordering};
use std::thread;
use std::time::Duration;

/// All reads of a start together have this many retries, with this pause before each. So a disk with a bad block delays
/// a start by ten seconds.
const RETRIES: u32 = 20;
const PAUSE: Duration = Duration::from_millis(500);

#[derive(Debug)]
pub struct ReadRetries {
    left: AtomicU32,
    pause: Duration,
}

impl Default for ReadRetries {
    fn default() -> Self {
        Self { left: AtomicU32::new(RETRIES), pause: PAUSE }
    }
}

impl ReadRetries {
    /// From now on errors are final.
    pub fn end(&self) {
        self.left.store(0, Ordering::Relaxed);
    }

    /// Calls `read` until it succeeds or no retries are left.
    pub fn read(&self, mut read: impl FnMut() -> io::Result<usize>) -> io::Result<usize> {
        loop {
            let error = match read() {
                Err(error) => error,
                count => return count,
            };
            let take = |left: u32| left.checked_sub(1);
            let Ok(left) = self.left.fetch_update(Ordering::Relaxed, Ordering::Relaxed, take) else {
                return Err(error);
            };
            if left == RETRIES {
                tracing::warn!(%error, "cannot read from the disk; retrying for {:?}", self.pause * RETRIES);
            }
            thread::sleep(self.pause);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn failing(times: u32) -> impl FnMut() -> io::Result<usize> {
        let mut calls = 0;
        move || {
            calls += 1;
            if calls > times { Ok(7) } else { Err(io::Error::other("no answer")) }
        }
    }

    #[test]
    fn failed_reads_are_retried_a_limited_number_of_times() {
        let retries = ReadRetries { pause: Duration::ZERO, ..ReadRetries::default() };
        assert_eq!(retries.read(failing(RETRIES - 1)).ok(), Some(7));
        assert!(retries.read(failing(2)).is_err(), "one retry was left");
        assert!(retries.read(failing(1)).is_err());
    }

    #[test]
    fn a_running_member_retries_no_reads() {
        let retries = ReadRetries::default();
        retries.end();
        assert!(retries.read(failing(1)).is_err());
    }
}
