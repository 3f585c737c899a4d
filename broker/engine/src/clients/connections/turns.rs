//! Shares the work of a round among the client connections of all protocols.
//!
//! Each connection gets one [`Turn`] in a round. One that uses it up waits in a queue, and so does its input. Each
//! round gives these connections one more turn together, and their users take it in rotation. So a round stays short,
//! however many connections a user keeps busy.

use std::collections::{BTreeMap, VecDeque};

use holdfast_session::Turn;

use crate::clients::connections::connection_info::Endpoint;
use crate::cx::Cx;
use crate::io::ConnId;

/// Enough to decode the largest read of small messages: a few milliseconds. It shrinks while ticks are late.
const FULL_TURN: usize = 24_000;
/// After the work of so many full turns, the other connections of a round get a short one.
const FULL_TURNS_PER_ROUND: usize = 4;
/// Enough for a few calls, or for some dozens of messages.
const SHORT_TURN: usize = 256;

/// What [`Turns`] knows of one connection.
#[derive(Debug, Default)]
pub(crate) struct TurnState {
    /// The round in which its turn began.
    round: Option<u64>,
    /// The part of the turn's work that the round has counted.
    counted: usize,
    is_waiting: bool,
}

impl TurnState {
    pub(in crate::clients) fn is_waiting(&self) -> bool {
        self.is_waiting
    }
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct User {
    vhost: String,
    name: String,
}

#[derive(Debug)]
pub(crate) struct Turns {
    round: u64,
    full_turn: usize,
    /// The work of this round.
    spent: usize,
    /// The part of it that connections have caused after they waited.
    spent_after_waiting: usize,
    waiting: BTreeMap<User, VecDeque<ConnId>>,
    /// The keys of `waiting`, the next one first.
    rotation: VecDeque<User>,
}

impl Default for Turns {
    fn default() -> Self {
        Self {
            round: 0,
            full_turn: FULL_TURN,
            spent: 0,
            spent_after_waiting: 0,
            waiting: BTreeMap::new(),
            rotation: VecDeque::new(),
        }
    }
}

impl Turns {
    pub(in crate::clients) fn begin_round(&mut self, cx: &Cx) {
        self.round += 1;
        self.full_turn = cx.window.scale(FULL_TURN).max(SHORT_TURN);
        (self.spent, self.spent_after_waiting) = (0, 0);
    }

    pub(in crate::clients) fn has_waiting(&self) -> bool {
        !self.rotation.is_empty()
    }

    pub(in crate::clients) fn full_turn(&self) -> usize {
        self.full_turn
    }

    /// Call it before a connection works. Begins its turn of this round, unless it has had that or waits.
    #[inline]
    pub(in crate::clients) fn enter(&self, endpoint: &mut Endpoint, turn: &mut Turn) {
        if endpoint.turn.round != Some(self.round) && !endpoint.turn.is_waiting {
            let is_busy = self.spent >= FULL_TURNS_PER_ROUND * self.full_turn;
            self.begin(if is_busy { SHORT_TURN } else { self.full_turn }, endpoint, turn);
        }
    }

    /// Call it after a connection has worked. If its turn is over, it waits for the next.
    #[inline]
    pub(in crate::clients) fn leave(&mut self, conn: ConnId, endpoint: &mut Endpoint, turn: &Turn) {
        let counted = std::mem::replace(&mut endpoint.turn.counted, turn.spent());
        self.spent = self.spent.saturating_add(turn.spent().saturating_sub(counted));
        if turn.is_over() && !std::mem::replace(&mut endpoint.turn.is_waiting, true) {
            let owner = endpoint.owner();
            let user = User { vhost: owner.vhost.to_owned(), name: owner.user.to_owned() };
            if !self.waiting.contains_key(&user) {
                self.rotation.push_back(user.clone());
            }
            self.waiting.entry(user).or_default().push_back(conn);
        }
    }

    /// Begins a turn at once.
    pub(in crate::clients) fn begin(&self, limit: usize, endpoint: &mut Endpoint, turn: &mut Turn) {
        (endpoint.turn.round, endpoint.turn.counted, *turn) = (Some(self.round), 0, Turn::of(limit));
    }

    /// Takes the next connection out of the queue, if this round has work left for it. It may have closed. Otherwise call
    /// [`Turns::resume`].
    pub(in crate::clients) fn next_waiting(&mut self) -> Option<ConnId> {
        if self.spent_after_waiting >= self.full_turn {
            return None;
        }
        let user = self.rotation.pop_front()?;
        let mut conns = self.waiting.remove(&user)?;
        let conn = conns.pop_front();
        if !conns.is_empty() {
            self.rotation.push_back(user.clone());
            self.waiting.insert(user, conns);
        }
        conn
    }

    /// Begins the turn of a connection that has waited. What its last request took beyond its last turn counts now.
    /// Otherwise many connections could each make one expensive request in every round.
    pub(in crate::clients) fn resume(&mut self, endpoint: &mut Endpoint, turn: &mut Turn) {
        self.count_resumed(turn.excess());
        endpoint.turn.is_waiting = false;
        self.begin(self.full_turn, endpoint, turn);
    }

    /// Counts the work of a connection after [`Turns::resume`].
    pub(in crate::clients) fn count_resumed(&mut self, units: usize) {
        self.spent_after_waiting = self.spent_after_waiting.saturating_add(units);
    }
}
