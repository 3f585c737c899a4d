//! The table of a member's client sessions, which tracks the active ones so that periodic work can skip idle ones.
//!
//! A member may have tens of thousands of idle sessions. Whatever can change a session wakes it, and so does its next
//! deadline.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use holdfast_machines::time::Instant;

use crate::clients::connections::deadline_queue::DeadlineQueue;
use crate::clients::connections::session_state::{Channel, Client};
use crate::io::ConnId;

#[derive(Default)]
pub(crate) struct SessionTable {
    awake: BTreeMap<ConnId, Box<Client>>,
    idle: BTreeMap<ConnId, Box<Client>>,
    /// Those of idle sessions, and of some that have woken since.
    deadlines: DeadlineQueue<ConnId>,
}

impl Client {
    /// Whether no tick has anything to do or to count for this session, until it changes or reaches its deadline.
    fn can_idle(&self) -> bool {
        let session = &self.session;
        let bytes = session.assembling_bytes() + session.waiting_bytes() + session.held_delivery_bytes();
        let waits = self.paused || self.starved || self.waits_for.is_some() || self.answer_close_by.is_some();
        let is_shared = |(channel, open): (_, &Channel)| self.is_full(channel) || !open.sharing.is_idle();
        session.is_open()
            && bytes == 0
            && self.backlog() == 0
            && !waits
            && self.held.is_empty()
            && self.wait_queue.is_empty()
            && self.gets_waiting.is_empty()
            && !self.channels.iter().map(|(channel, open)| (*channel, &**open)).any(is_shared)
    }
}

impl SessionTable {
    pub(in crate::clients) fn get(&self, conn: &ConnId) -> Option<&Client> {
        self.awake.get(conn).or_else(|| self.idle.get(conn)).map(Box::as_ref)
    }

    pub(in crate::clients) fn get_mut(&mut self, conn: &ConnId) -> Option<&mut Client> {
        Some(match self.awake.entry(*conn) {
            Entry::Occupied(awake) => &mut **awake.into_mut(),
            Entry::Vacant(place) => &mut **place.insert(self.idle.remove(conn)?),
        })
    }

    pub(in crate::clients) fn insert(&mut self, conn: ConnId, client: Client) {
        self.awake.insert(conn, client.into());
    }

    pub(in crate::clients) fn remove(&mut self, conn: &ConnId) -> Option<Box<Client>> {
        self.deadlines.remove(conn);
        self.awake.remove(conn).or_else(|| self.idle.remove(conn))
    }

    pub(in crate::clients) fn len(&self) -> usize {
        self.awake.len() + self.idle.len()
    }

    pub(in crate::clients) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// In the order of their ids.
    pub(in crate::clients) fn iter(&self) -> impl Iterator<Item = (&ConnId, &Client)> {
        let (mut awake, mut idle) = (self.awake.iter().peekable(), self.idle.iter().peekable());
        std::iter::from_fn(move || {
            let next = awake.next_if(|(conn, _)| idle.peek().is_none_or(|(other, _)| conn < other));
            next.or_else(|| idle.next()).map(|(conn, client)| (conn, &**client))
        })
    }

    pub(in crate::clients) fn values(&self) -> impl Iterator<Item = &Client> {
        self.iter().map(|(_, client)| client)
    }

    /// Wakes all sessions.
    pub(in crate::clients) fn iter_mut(&mut self) -> impl Iterator<Item = (&ConnId, &mut Client)> {
        self.awake.extend(std::mem::take(&mut self.idle));
        self.awake_mut()
    }

    /// The sessions that a tick must visit.
    pub(in crate::clients) fn awake(&self) -> &BTreeMap<ConnId, Box<Client>> {
        &self.awake
    }

    pub(in crate::clients) fn awake_mut(&mut self) -> impl Iterator<Item = (&ConnId, &mut Client)> {
        self.awake.iter_mut().map(|(conn, client)| (conn, &mut **client))
    }

    /// Lets sessions rest that have nothing to do, and wakes those whose deadline has come.
    pub(in crate::clients) fn tick(&mut self, now: Instant) {
        let rests = |_: &ConnId, client: &mut Box<Client>| {
            client.session.shrink();
            client.can_idle()
        };
        for (conn, client) in self.awake.extract_if(.., rests) {
            if let Some(due_us) = client.session.poll_timeout() {
                self.deadlines.set(conn, Instant(due_us));
            }
            self.idle.insert(conn, client);
        }
        self.awake.extend(self.deadlines.take_due(now).iter().filter_map(|conn| self.idle.remove_entry(conn)));
    }
}
