//! Connections without a session keep their requests themselves. A ticket takes their place among those who wait.

use holdfast_queue::holdings::Owner;
use holdfast_queue::time::{Duration, Instant};

use super::{Quotas, Turn, Verdict};
use crate::cx::Cx;
use crate::protocol::quotas::Amount;
use crate::seam::ConnId;

/// A session publishes one message in a turn. To be fair, a batch takes one turn for each message, up to this many.
const MOST_TURNS: u64 = 256;
/// A connection asks at each tick, unless it is closed.
const ABANDONED_AFTER: Duration = Duration::from_secs(1);
/// What a client is told after a wait, even if no debt is left. The buckets keep the tokens of this time.
const LEAST_THROTTLE: Duration = Duration::from_millis(50);

pub(super) struct Ticket {
    vhost: String,
    user: String,
    amount: Amount,
    /// At 0, the amount is charged and the request may go on.
    turns_left: u64,
    asked_at: Instant,
}

impl Quotas {
    /// Charges a request, and returns how long its client should pause afterwards. With `None`, the request must wait and
    /// ask again at each tick. In a full virtual host nothing waits: see [`Quotas::rejection`].
    pub(crate) fn ask(&mut self, conn: ConnId, owner: Owner<'_>, amount: Amount, cx: &mut Cx) -> Option<Duration> {
        if let Some(ticket) = self.tickets.get_mut(&conn) {
            ticket.asked_at = cx.now;
            if ticket.turns_left > 0 {
                return None;
            }
            self.tickets.remove(&conn);
            return Some(self.rates.debt(owner).max(LEAST_THROTTLE));
        }
        match self.verdict(owner) {
            _ if amount.messages == 0 => return Some(Duration::ZERO),
            Verdict::Full => {}
            Verdict::Allowed(_) => self.charge(owner, amount, 1),
            Verdict::Wait => {
                let (vhost, user) = (owner.vhost.to_owned(), owner.user.to_owned());
                let turns_left = amount.messages.min(MOST_TURNS);
                self.tickets.insert(conn, Ticket { vhost, user, amount, turns_left, asked_at: cx.now });
                self.enqueue(conn, owner, cx);
                return None;
            }
        }
        Some(self.rates.debt(owner))
    }

    pub(crate) fn has_ticket(&self, conn: ConnId) -> bool {
        self.tickets.contains_key(&conn)
    }

    /// `None` if the connection has no ticket.
    pub(in crate::clients) fn turn_of_ticket(&mut self, conn: ConnId) -> Option<Turn> {
        let mut ticket = self.tickets.remove(&conn)?;
        let owner = Owner { vhost: &ticket.vhost, user: &ticket.user };
        let turn = match self.verdict(owner) {
            Verdict::Wait => Turn::Missed,
            Verdict::Allowed(_) if ticket.turns_left > 1 => Turn::Taken,
            Verdict::Allowed(_) => {
                self.charge(owner, ticket.amount, 1);
                Turn::Last
            }
            Verdict::Full => Turn::Last,
        };
        match turn {
            Turn::Missed => {}
            Turn::Taken => ticket.turns_left -= 1,
            Turn::Last => ticket.turns_left = 0,
        }
        self.tickets.insert(conn, ticket);
        Some(turn)
    }

    pub(super) fn drop_abandoned_tickets(&mut self, now: Instant) {
        self.tickets.retain(|_, ticket| now.since(ticket.asked_at) < ABANDONED_AFTER);
    }
}
