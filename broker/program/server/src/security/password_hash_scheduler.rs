//! Decides in which order the passwords of waiting logins are hashed, so that a flood of wrong passwords does not hold
//! up other logins.
//!
//! Anybody can attempt a login, so hashes are not computed in the order of arrival:
//!
//! - One at a time for each user and login port. Wrong passwords for one user do not hold up other users.
//! - Of these, the newest first. A login does not wait for the wrong passwords that came before it.
//! - One at a time for the management API, which leaves one for AMQP.
//! - The passwords that wait have a limit. Beyond it, the longest lines lose their oldest.

use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Mutex, PoisonError};

use holdfast_machines::tenant_memory_accounts::{MemoryAccounts, Owner};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};

/// Hashes computed at the same time.
const AT_A_TIME: usize = 2;
/// For all logins that wait. Their clients may be gone, so the limit of connections does not bound them.
const MAX_WAITING_BYTES: u64 = 16 << 20;
/// What one takes besides its password.
const LOGIN_BYTES: u64 = 2 << 10;

/// Where a login has arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum LoginPort {
    Amqp,
    Http,
}

/// A door, and the hash of a user.
type Key = (LoginPort, String);
/// For each line that somebody is in front of, those who wait in it.
type WaitQueues = Arc<Mutex<Waiting>>;

#[derive(Default)]
struct Waiting {
    lines: HashMap<Key, VecDeque<Login>>,
    accounts: MemoryAccounts,
}

struct Login {
    sender: oneshot::Sender<QueueFront>,
    bytes: u64,
}

fn owner_of((_, hash): &Key) -> Owner<'_> {
    Owner { vhost: "", user: hash }
}

pub struct HashScheduler {
    queues: WaitQueues,
    of_http: Arc<Semaphore>,
    of_all: Arc<Semaphore>,
}

/// The front of a line. Dropping it lets the next one in.
pub struct QueueFront {
    queues: WaitQueues,
    key: Option<Key>,
}

/// The right to compute a hash, until it is dropped.
pub struct HashPermit {
    _permits: [Option<OwnedSemaphorePermit>; 2],
    _front: QueueFront,
}

impl Default for HashScheduler {
    fn default() -> Self {
        let permits = |count| Arc::new(Semaphore::new(count));
        Self { queues: WaitQueues::default(), of_http: permits(AT_A_TIME - 1), of_all: permits(AT_A_TIME) }
    }
}

impl HashScheduler {
    /// Waits until no other password is checked against this hash at this door.
    /// `None` if the login has had to give way.
    pub async fn front(&self, port: LoginPort, hash: &str, password_bytes: usize) -> Option<QueueFront> {
        let (sender, receiver) = oneshot::channel();
        {
            let (key, bytes) = ((port, hash.to_owned()), LOGIN_BYTES + password_bytes as u64);
            let mut waiting = self.queues.lock().unwrap_or_else(PoisonError::into_inner);
            let Waiting { lines, accounts } = &mut *waiting;
            let Some(line) = lines.get_mut(&key) else {
                lines.insert(key.clone(), VecDeque::new());
                return Some(QueueFront { queues: self.queues.clone(), key: Some(key) });
            };
            while !accounts.admits(owner_of(&key), bytes, MAX_WAITING_BYTES) {
                accounts.release(owner_of(&key), line.pop_front()?.bytes);
            }
            accounts.charge(owner_of(&key), bytes);
            line.push_back(Login { sender, bytes });
        }
        receiver.await.ok()
    }

    pub async fn permit(&self, port: LoginPort, front: QueueFront) -> HashPermit {
        let of_door = match port {
            LoginPort::Http => self.of_http.clone().acquire_owned().await.ok(),
            LoginPort::Amqp => None,
        };
        HashPermit { _permits: [of_door, self.of_all.clone().acquire_owned().await.ok()], _front: front }
    }
}

impl Drop for QueueFront {
    fn drop(&mut self) {
        while let Some(key) = self.key.take() {
            let mut waiting = self.queues.lock().unwrap_or_else(PoisonError::into_inner);
            let Some(next) = waiting.lines.get_mut(&key).and_then(VecDeque::pop_back) else {
                waiting.lines.remove(&key);
                return;
            };
            waiting.accounts.release(owner_of(&key), next.bytes);
            drop(waiting);
            if let Err(mut unwanted) = next.sender.send(Self { queues: self.queues.clone(), key: Some(key) }) {
                self.key = unwanted.key.take();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use futures::future::BoxFuture;

    fn ask<'a>(scheduler: &'a HashScheduler, port: LoginPort, user: &'a str) -> BoxFuture<'a, HashPermit> {
        async move { scheduler.permit(port, scheduler.front(port, user, 0).await.unwrap()).await }.boxed()
    }

    fn waiting<'a>(scheduler: &'a HashScheduler, port: LoginPort, user: &'a str) -> BoxFuture<'a, HashPermit> {
        let mut asked = ask(scheduler, port, user);
        assert!((&mut asked).now_or_never().is_none());
        asked
    }

    #[test]
    fn a_flood_of_logins_loses_its_oldest_and_no_other_user_does() {
        let scheduler = HashScheduler::default();
        let wait = |user, bytes| {
            let mut login = scheduler.front(LoginPort::Amqp, user, bytes).boxed();
            assert!((&mut login).now_or_never().is_none());
            login
        };
        let fronts = ["ann", "bob"].map(|user| scheduler.front(LoginPort::Amqp, user, 0).now_or_never());
        let mut flood: Vec<_> = (0..160).map(|_| wait("ann", (1 << 20) - LOGIN_BYTES as usize)).collect();
        let (newest, other) = (flood.pop().unwrap(), wait("bob", 10));
        let refused = flood.iter_mut().filter_map(FutureExt::now_or_never).count();
        assert_eq!(refused, 160 - 16);
        drop(fronts);
        assert!(newest.now_or_never().flatten().is_some() && other.now_or_never().flatten().is_some());
    }

    #[test]
    fn wrong_passwords_at_one_door_or_for_one_user_do_not_hold_up_the_others() {
        let users: Vec<String> = (0..200).map(|number| number.to_string()).collect();
        let scheduler = HashScheduler::default();
        let first = ask(&scheduler, LoginPort::Http, "guest").now_or_never().unwrap();
        let over_http: Vec<_> = users.iter().map(|user| waiting(&scheduler, LoginPort::Http, user)).collect();
        assert!(ask(&scheduler, LoginPort::Amqp, "guest").now_or_never().is_some());
        drop((over_http, first));

        let _first = ask(&scheduler, LoginPort::Amqp, "guest").now_or_never().unwrap();
        let _for_guest: Vec<_> = (0..200).map(|_| waiting(&scheduler, LoginPort::Amqp, "guest")).collect();
        assert!(ask(&scheduler, LoginPort::Amqp, "orders").now_or_never().is_some());
        assert!(ask(&scheduler, LoginPort::Http, "guest").now_or_never().is_some());
    }

    #[test]
    fn the_newest_that_still_waits_is_next() {
        let scheduler = HashScheduler::default();
        let first = ask(&scheduler, LoginPort::Amqp, "guest").now_or_never().unwrap();
        let [mut old, new, gone] = [(); 3].map(|()| waiting(&scheduler, LoginPort::Amqp, "guest"));
        drop((gone, first));
        assert!((&mut old).now_or_never().is_none());
        assert!(new.now_or_never().is_some());
        assert!(old.now_or_never().is_some());
        assert!(scheduler.queues.lock().unwrap().lines.is_empty());
    }
}
