//! Limits the concurrent TLS handshakes of clients, because they use the threads that serve connected clients.

use std::io;
use std::time::Duration;

use tokio::io::Interest;
use tokio::net::TcpStream;
use tokio::sync::{Mutex, Semaphore};
use tokio::time::timeout;

const AT_ONCE: usize = 128;
/// A handshake that takes longer goes on without its place, so that slow clients do not keep others out. At most
/// `AT_ONCE` times `WITHIN / LONGEST_TURN` are therefore under way.
const MAX_PERMIT_TIME: Duration = Duration::from_secs(1);
/// The time for a client's first bytes, and that for its handshake.
const WITHIN: Duration = Duration::from_secs(10);

pub(super) struct HandshakeLimiter {
    places: Semaphore,
    beginning: Mutex<()>,
}

impl HandshakeLimiter {
    pub fn new() -> Self {
        Self { places: Semaphore::new(AT_ONCE), beginning: Mutex::new(()) }
    }

    /// Runs the handshake in its turn. A client that is silent or has given up gets none.
    pub async fn run<T, F>(&self, stream: TcpStream, handshake: impl FnOnce(TcpStream) -> F) -> io::Result<T>
    where
        F: Future<Output = io::Result<T>>,
    {
        timeout(WITHIN, stream.peek(&mut [0])).await??;
        let place = self.places.acquire().await;
        if stream.ready(Interest::READABLE).await?.is_read_closed() {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        // The first step computes a signature. All other sockets are served between two of these.
        let beginning = self.beginning.lock().await;
        tokio::task::yield_now().await;
        drop(beginning);
        let mut handshake = Box::pin(handshake(stream));
        if let Ok(ended) = timeout(MAX_PERMIT_TIME, &mut handshake).await {
            return ended;
        }
        drop(place);
        timeout(WITHIN.saturating_sub(MAX_PERMIT_TIME), handshake).await?
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::AsyncWriteExt;
    use tokio::net::TcpListener;

    #[tokio::test]
    async fn a_stalled_handshake_delays_the_next_by_one_turn_and_silent_or_gone_clients_get_none() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let connect = async |hello: &[u8]| {
            let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
            client.write_all(hello).await.unwrap();
            (client, listener.accept().await.unwrap().0)
        };
        let (silent, stalled) = (connect(b"").await, connect(b"hello").await);
        let handshakes = HandshakeLimiter { places: Semaphore::new(1), ..HandshakeLimiter::new() };
        let (start, (begin, begun)) = (std::time::Instant::now(), tokio::sync::oneshot::channel());
        let stall = async |_| -> io::Result<()> {
            begin.send(()).unwrap();
            std::future::pending().await
        };
        let others = async {
            begun.await.unwrap();
            let gone = connect(b"hello").await.1;
            assert!(handshakes.run(gone, async |_| Ok(())).await.is_err());
            let (_client, next) = connect(b"hello").await;
            handshakes.run(next, async |_| Ok(start.elapsed())).await.unwrap()
        };
        tokio::select! {
            _ = handshakes.run(silent.1, async |_| Ok(())) => panic!("the silent client had a turn"),
            _ = handshakes.run(stalled.1, stall) => panic!("the stalled handshake kept its place"),
            waited = others => assert!(waited >= MAX_PERMIT_TIME),
        }
    }
}
