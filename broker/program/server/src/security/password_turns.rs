//! Whose password is hashed next. Anybody can ask for hashes, so they are not made in the order of arrival:
//!
//! - One at a time for each user and door. Wrong passwords for one user do not hold up other users.
//! - Of these, the newest first. A log-in does not wait for the wrong passwords that came before it.
//! - One at a time for the management API, which leaves one for AMQP.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::{Arc, Mutex, PoisonError};

use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};

/// Hashes computed at the same time.
const AT_A_TIME: usize = 2;

/// Where a log-in has arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Door {
    Amqp,
    Http,
}

/// A door, and the hash of a user.
type Key = (Door, String);
/// For each line that somebody is in front of, those who wait in it.
type Lines = Arc<Mutex<HashMap<Key, Vec<oneshot::Sender<Front>>>>>;

pub struct Turns {
    lines: Lines,
    of_http: Arc<Semaphore>,
    of_all: Arc<Semaphore>,
}

/// The front of a line. Dropping it lets the next one in.
pub struct Front {
    lines: Lines,
    key: Option<Key>,
}

/// The right to compute a hash, until it is dropped.
pub struct Turn {
    _permits: [Option<OwnedSemaphorePermit>; 2],
    _front: Front,
}

impl Default for Turns {
    fn default() -> Self {
        let permits = |count| Arc::new(Semaphore::new(count));
        Self { lines: Lines::default(), of_http: permits(AT_A_TIME - 1), of_all: permits(AT_A_TIME) }
    }
}

impl Turns {
    /// Waits until no other password is checked against this hash at this door.
    pub async fn front(&self, door: Door, hash: &str) -> Option<Front> {
        let (sender, receiver) = oneshot::channel();
        match self.lines.lock().unwrap_or_else(PoisonError::into_inner).entry((door, hash.to_owned())) {
            Entry::Vacant(line) => {
                let key = Some(line.key().clone());
                line.insert(Vec::new());
                return Some(Front { lines: self.lines.clone(), key });
            }
            Entry::Occupied(line) => {
                let waiting = line.into_mut();
                if waiting.len() == waiting.capacity() {
                    waiting.retain(|sender| !sender.is_closed());
                    waiting.reserve(waiting.len());
                }
                waiting.push(sender);
            }
        }
        receiver.await.ok()
    }

    pub async fn turn(&self, door: Door, front: Front) -> Turn {
        let of_door = match door {
            Door::Http => self.of_http.clone().acquire_owned().await.ok(),
            Door::Amqp => None,
        };
        Turn { _permits: [of_door, self.of_all.clone().acquire_owned().await.ok()], _front: front }
    }
}

impl Drop for Front {
    fn drop(&mut self) {
        while let Some(key) = self.key.take() {
            let mut lines = self.lines.lock().unwrap_or_else(PoisonError::into_inner);
            let Some(next) = lines.get_mut(&key).and_then(Vec::pop) else {
                lines.remove(&key);
                return;
            };
            drop(lines);
            if let Err(mut unwanted) = next.send(Self { lines: self.lines.clone(), key: Some(key) }) {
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

    fn ask<'a>(turns: &'a Turns, door: Door, user: &'a str) -> BoxFuture<'a, Turn> {
        async move { turns.turn(door, turns.front(door, user).await.unwrap()).await }.boxed()
    }

    fn waiting<'a>(turns: &'a Turns, door: Door, user: &'a str) -> BoxFuture<'a, Turn> {
        let mut asked = ask(turns, door, user);
        assert!((&mut asked).now_or_never().is_none());
        asked
    }

    #[test]
    fn wrong_passwords_at_one_door_or_for_one_user_do_not_hold_up_the_others() {
        let users: Vec<String> = (0..200).map(|number| number.to_string()).collect();
        let turns = Turns::default();
        let first = ask(&turns, Door::Http, "guest").now_or_never().unwrap();
        let over_http: Vec<_> = users.iter().map(|user| waiting(&turns, Door::Http, user)).collect();
        assert!(ask(&turns, Door::Amqp, "guest").now_or_never().is_some());
        drop((over_http, first));

        let _first = ask(&turns, Door::Amqp, "guest").now_or_never().unwrap();
        let _for_guest: Vec<_> = (0..200).map(|_| waiting(&turns, Door::Amqp, "guest")).collect();
        assert!(ask(&turns, Door::Amqp, "orders").now_or_never().is_some());
        assert!(ask(&turns, Door::Http, "guest").now_or_never().is_some());
    }

    #[test]
    fn the_newest_that_still_waits_is_next() {
        let turns = Turns::default();
        let first = ask(&turns, Door::Amqp, "guest").now_or_never().unwrap();
        let [mut old, new, gone] = [(); 3].map(|()| waiting(&turns, Door::Amqp, "guest"));
        drop((gone, first));
        assert!((&mut old).now_or_never().is_none());
        assert!(new.now_or_never().is_some());
        assert!(old.now_or_never().is_some());
        assert!(turns.lines.lock().unwrap().is_empty());
    }
}
