//! Applies quotas to connections without an AMQP session, such as Kafka's.
//!
//! Such a connection buffers its own requests, so a ticket keeps its place among the connections that wait.

use holdfast_machines::tenant_memory_accounts::Owner;
use holdfast_machines::time::{Duration, Instant};

use super::{Quotas, SlotOutcome, Verdict};
use crate::cx::Cx;
use crate::io::ConnId;
use crate::peer_protocol::quotas::Amount;

/// A session publishes one message in a turn. To be fair, a batch takes one turn for each message, up to this many.
const MAX_SLOTS: u64 = 256;
/// A connection asks at each tick, unless it is closed.
const ABANDONED_AFTER: Duration = Duration::from_secs(1);
/// What a client is told after a wait, even if no debt is left. The buckets keep the tokens of this time.
const MIN_THROTTLE: Duration = Duration::from_millis(50);

pub(super) struct ThrottleTicket {
    vhost: String,
    user: String,
    amount: Amount,
    /// At 0, the amount is charged and the request may go on.
    slots_left: u64,
    asked_at: Instant,
}

impl Quotas {
    /// Charges a request, and returns how long its client should pause afterwards. With `None`, the request must wait and
    /// ask again at each tick. In a full virtual host nothing waits: see [`Quotas::rejection`].
    pub(crate) fn ask(&mut self, conn: ConnId, owner: Owner<'_>, amount: Amount, cx: &mut Cx) -> Option<Duration> {
        if let Some(ticket) = self.tickets.get_mut(&conn) {
            ticket.asked_at = cx.now;
            if ticket.slots_left > 0 {
                return None;
            }
            self.tickets.remove(&conn);
            return Some(self.rates.debt(owner).max(MIN_THROTTLE));
        }
        match self.verdict(owner) {
            _ if amount.messages == 0 => return Some(Duration::ZERO),
            Verdict::Full => {}
            Verdict::Allowed(_) => self.charge(owner, amount, 1),
            Verdict::Wait => {
                let (vhost, user) = (owner.vhost.to_owned(), owner.user.to_owned());
                let slots_left = amount.messages.min(MAX_SLOTS);
                self.tickets.insert(conn, ThrottleTicket { vhost, user, amount, slots_left, asked_at: cx.now });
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
    pub(in crate::clients) fn serve_ticket_slot(&mut self, conn: ConnId) -> Option<SlotOutcome> {
        let mut ticket = self.tickets.remove(&conn)?;
        let owner = Owner { vhost: &ticket.vhost, user: &ticket.user };
        let slot = match self.verdict(owner) {
            Verdict::Wait => SlotOutcome::Missed,
            Verdict::Allowed(_) if ticket.slots_left > 1 => SlotOutcome::Taken,
            Verdict::Allowed(_) => {
                self.charge(owner, ticket.amount, 1);
                SlotOutcome::Last
            }
            Verdict::Full => SlotOutcome::Last,
        };
        match slot {
            SlotOutcome::Missed => {}
            SlotOutcome::Taken => ticket.slots_left -= 1,
            SlotOutcome::Last => ticket.slots_left = 0,
        }
        self.tickets.insert(conn, ticket);
        Some(slot)
    }

    pub(super) fn drop_abandoned_tickets(&mut self, now: Instant) {
        self.tickets.retain(|_, ticket| now.since(ticket.asked_at) < ABANDONED_AFTER);
    }
}
