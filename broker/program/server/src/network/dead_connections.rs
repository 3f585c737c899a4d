//! Detects TCP connections on which nothing is acknowledged any more, because the network is partitioned or the other
//! machine is gone.
//!
//! The system repeats unacknowledged packets for a quarter of an hour, at growing intervals: after a cut of 8 s a
//! connection carries nothing for another 5 s. The system's own limit, `TCP_USER_TIMEOUT`, also ends connections whose
//! other side acknowledges packets but does not read for a while. This module therefore asks the system whether packets
//! had to be repeated.

use std::os::fd::RawFd;
use std::time::Duration;

use holdfast_os::{TcpRetransmits, tcp_retransmits};
use tokio::time::{Instant, sleep_until};

use crate::network::timer_coalescing::tick_within;

/// Number of checks within the `timeout` of [`until_dead`], once packets are repeated. Before, there are two.
const LOOKS: u32 = 8;

/// Returns once no packet has arrived for `timeout`, and sent data have been repeated for half of that time. Idle
/// connections are left to keepalives.
pub async fn until_dead(socket: RawFd, timeout: Duration) {
    let mut since: Option<Instant> = None;
    loop {
        sleep_until(tick_within(timeout / if since.is_some() { LOOKS } else { 2 })).await;
        let now = Instant::now();
        since = match tcp_retransmits(socket) {
            Some(TcpRetransmits { failed: true, last_packet }) => {
                // Any packet that has arrived is a sign of life, even if it answers an earlier attempt.
                let heard = now.checked_sub(last_packet).unwrap_or(now);
                Some(since.or(now.checked_sub(timeout / 2)).unwrap_or(now).max(heard))
            }
            _ => None,
        };
        if since.is_some_and(|since| now.duration_since(since) >= timeout) {
            return;
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use std::os::fd::AsRawFd;

    use socket2::{SockFilter, SockRef};
    use tokio::net::{TcpListener, TcpStream};
    use tokio::time::timeout;

    use super::*;

    const TIMEOUT: Duration = Duration::from_millis(250);

    async fn pair() -> (TcpStream, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (near, far) = tokio::join!(TcpStream::connect(listener.local_addr().unwrap()), listener.accept());
        (near.unwrap(), far.unwrap().0)
    }

    /// Sends until the other side has no space for more.
    fn fill(stream: &TcpStream) {
        while stream.try_write(&[0; 64 << 10]).is_ok() {}
    }

    /// Drops every packet that arrives at this end, as if the network were cut. Some kernels let only root do that.
    /// Returns false if the test must be skipped.
    pub fn cut(stream: &TcpStream) -> bool {
        const RETURN: u16 = 6;
        let Err(error) = SockRef::from(stream).attach_filter(&[SockFilter::new(RETURN, 0, 0, 0)]) else { return true };
        holdfast_support::skip(&format!("the right to filter a socket's packets: {error}"));
        false
    }

    #[tokio::test]
    async fn an_idle_or_unread_connection_does_not_count_as_cut() {
        let ((idle, _far), (full, _unread)) = (pair().await, pair().await);
        fill(&full);
        let ended = async {
            tokio::select! {
                () = until_dead(idle.as_raw_fd(), TIMEOUT) => "the idle one",
                () = until_dead(full.as_raw_fd(), TIMEOUT) => "the one that is not read",
            }
        };
        assert_eq!(timeout(12 * TIMEOUT, ended).await.ok(), None);
    }

    #[tokio::test]
    async fn a_connection_without_answers_is_given_up() {
        let ((near, far), (full, unread)) = (pair().await, pair().await);
        fill(&full);
        if !(cut(&far) && cut(&unread)) {
            return;
        }
        near.try_write(b"anybody there?").unwrap();
        let both = async { tokio::join!(until_dead(near.as_raw_fd(), TIMEOUT), until_dead(full.as_raw_fd(), TIMEOUT)) };
        timeout(Duration::from_secs(60), both).await.expect("both are given up");
    }
}
