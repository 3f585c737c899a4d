//! Limits the number of connections that have not authenticated yet, because anybody can open them and each takes a
//! file descriptor.
//!
//! At the limit, a new connection replaces the oldest. So somebody who opens many and sends nothing cannot keep others
//! out.

use std::collections::{BTreeMap, VecDeque};
use std::future::Future;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::task::AbortHandle;
use tokio_util::sync::CancellationToken;

/// A connection takes about 16 KiB before it has an owner, so pending logins get a sixteenth of the memory.
const MEMORY_PER_PLACE: u64 = 256 << 10;
/// Leaves the core time to end the replaced connections. New ones wait in the kernel meanwhile.
const PAUSE_WHEN_FULL: Duration = Duration::from_millis(1);

/// The unproven connections of one listener.
pub struct UnauthenticatedConnections {
    max: usize,
    open: VecDeque<(AbortHandle, AuthenticatedFlag)>,
}

/// A connection uses this to report that its peer has proven its identity.
#[derive(Clone, Default)]
pub struct AuthenticatedFlag(Arc<AtomicBool>);

impl AuthenticatedFlag {
    /// The peer has proven its identity: the connection is not replaced any more.
    pub fn mark_authenticated(&self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

impl UnauthenticatedConnections {
    /// Allows `most` connections at a time, and at least one.
    pub fn new(max: usize) -> Self {
        Self { max: max.max(1), open: VecDeque::new() }
    }

    /// Serves a connection in a task of its own.
    pub fn serve<F>(&mut self, connection: impl FnOnce(AuthenticatedFlag) -> F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        self.open.retain(|(task, known)| !task.is_finished() && !known.0.load(Ordering::Relaxed));
        while self.open.len() >= self.max {
            if let Some((oldest, _)) = self.open.pop_front() {
                oldest.abort();
            }
        }
        let known = AuthenticatedFlag::default();
        let task = tokio::spawn(connection(known.clone()));
        self.open.push_back((task.abort_handle(), known));
    }
}

/// The AMQP connections that have not logged in. They share their limit with those that have, and are asked to end,
/// since the core must be told. Sockets that linger after their connections are here too, and are replaced first.
#[derive(Clone, Default)]
pub struct PendingLogins(Arc<Mutex<BTreeMap<Place, CancellationToken>>>);

/// In the order in which connections are replaced.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Place {
    Lingering(u64),
    LoggingIn(u64),
}

/// A connection's place in the [`PendingLogins`]. It leaves when this is dropped.
pub struct PendingLoginSlot {
    pending_logins: PendingLogins,
    place: Place,
    pub replaced: CancellationToken,
}

impl PendingLogins {
    /// `number` must grow with each call.
    pub fn enter(&self, number: u64) -> PendingLoginSlot {
        self.occupy(Place::LoggingIn(number))
    }

    /// For a socket that stays open after its connection has ended. `number` must be unique.
    pub fn linger(&self, number: u64) -> PendingLoginSlot {
        self.occupy(Place::Lingering(number))
    }

    fn occupy(&self, place: Place) -> PendingLoginSlot {
        let replaced = CancellationToken::new();
        self.waiting().insert(place, replaced.clone());
        PendingLoginSlot { pending_logins: self.clone(), place, replaced }
    }

    /// Waits a moment if pending logins fill their share of `memory_bytes`, and then replaces the oldest if nobody has left.
    pub async fn keep_within(&self, memory_bytes: u64) {
        let is_full = || self.waiting().len() as u64 >= memory_bytes / MEMORY_PER_PLACE;
        if is_full() {
            tokio::time::sleep(PAUSE_WHEN_FULL).await;
            if is_full() {
                self.replace_oldest();
            }
        }
    }

    /// Asks the oldest connection to end. Returns false if there is none.
    pub fn replace_oldest(&self) -> bool {
        self.waiting().pop_first().map(|(_, replaced)| replaced.cancel()).is_some()
    }

    fn waiting(&self) -> MutexGuard<'_, BTreeMap<Place, CancellationToken>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for PendingLoginSlot {
    fn drop(&mut self) {
        self.pending_logins.waiting().remove(&self.place);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::sync::oneshot;

    /// Opens a connection that sends nothing. The receiver reports when it is dropped.
    fn silent(unauthenticated: &mut UnauthenticatedConnections, shows_itself: bool) -> oneshot::Receiver<()> {
        let (open, dropped) = oneshot::channel::<()>();
        unauthenticated.serve(|known| async move {
            if shows_itself {
                known.mark_authenticated();
            }
            let _open = open;
            std::future::pending::<()>().await;
        });
        dropped
    }

    #[tokio::test]
    async fn a_new_connection_replaces_the_oldest_unidentified_one() {
        let mut unauthenticated = UnauthenticatedConnections::new(2);
        let mut known = silent(&mut unauthenticated, true);
        tokio::task::yield_now().await;
        let oldest = silent(&mut unauthenticated, false);
        let mut others = [silent(&mut unauthenticated, false), silent(&mut unauthenticated, false)];
        assert!(oldest.await.is_err(), "it was dropped");
        for other in others.iter_mut().chain([&mut known]) {
            assert_eq!(other.try_recv(), Err(oneshot::error::TryRecvError::Empty));
        }
    }
}
